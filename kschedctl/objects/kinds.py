"""The table of kinds. Decoding, live reads, RBAC, snapshots and command-line names derive from it."""

from __future__ import annotations

import re
from enum import Enum, auto
from functools import partial
from typing import Any

from msgspec import Struct

from kschedctl.objects import (
    admission_policies,
    apps,
    core,
    dra,
    extensions,
    karpenter,
    kueue,
    platforms,
    pod_groups,
    storage,
    workload_autoscalers,
)
from kschedctl.objects.cluster_autoscaler import AutoscalerConfigMap
from kschedctl.objects.events import CoreEvent
from kschedctl.objects.leases import Lease
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.references import ObjectNames


class RedactedName(Enum):
    """How redaction replaces the names of a kind's objects."""

    OBJECT = auto()
    KEPT = auto()
    """Not at all, because new pods and PVCs refer to the name, or because it is fixed."""
    LABEL_VALUE = auto()
    """Like a label value, because nodes refer to the object by label."""
    QUEUE = auto()
    """Like the value of Kueue's queue label."""
    NAMESPACE = auto()
    NODE = auto()
    VOLUME = auto()
    SLICE = auto()


class Kind(Struct, frozen=True):
    """One kind of the API, identified by its group and kind."""

    type: type[TopLevel]
    group: str
    kind: str
    plural: str
    namespaced: bool
    versions: tuple[str, ...] = ("v1",)
    """The API versions that match `type` in all the fields that it declares."""
    auxiliary: bool = False
    """Whether it only refines results, so that a cluster is usable if its objects are missing or malformed."""
    is_workload: bool = False
    """Whether its objects create pods, so that commands accept them by name."""
    short_names: tuple[str, ...] = ()
    """kubectl's abbreviations."""
    if_missing: str = ""
    """The effect on results if its objects could not be read; empty if there is none."""
    redacted_as: RedactedName = RedactedName.OBJECT
    stored_since: tuple[int, ...] = (0, 1, 0)
    """The first release whose snapshots store it. A fourth number orders releases that report the same version."""

    @property
    def resource(self) -> str:
        """The name that kubectl gives it: `csinodes.storage.k8s.io`."""
        return f"{self.plural}.{self.group}" if self.group else self.plural

    @property
    def is_add_on(self) -> bool:
        """Whether it is a custom resource, which most clusters do not have."""
        return self.auxiliary and "." in self.group and self.group not in _EXTENSION_GROUPS

    def is_in_group_of(self, api_version: str) -> bool:
        """Return whether a kind of this name in an API version is this kind."""
        return kind_of(api_version, self.kind) == self

    @property
    def api_versions(self) -> tuple[str, ...]:
        """`group/version` for each version, plain `version` for the core group."""
        return tuple(f"{self.group}/{version}" if self.group else version for version in self.versions)


_EXTENSION_GROUPS = ("admissionregistration.k8s.io", "apiextensions.k8s.io")
"""The built-in groups that configure extensions of the API server."""

DRA_VERSIONS = ("v1", "v1beta2")
"""The DRA versions that share one schema. v1beta1 has a different structure."""

_E71F75C = (0, 1, 0, 1)
"""The second release that reports version 0.1.0."""

_SPREADING_EFFECT = "default topology spreading cannot use their selectors"
_VOLUMES_EFFECT = "results for pods with volumes may be wrong"
_DEVICES_EFFECT = "results for pods that request devices may be wrong"


def _kind(
    type_: type[TopLevel], resource: str, *short_names: str, namespaced: bool, kind: str = "", **traits: Any
) -> Kind:
    """Describe a resource, given as `plural.group`. Its kind defaults to the name of its type."""
    plural, _, group = resource.partition(".")
    return Kind(type_, group, kind or type_.__name__, plural, namespaced, short_names=short_names, **traits)


_namespaced = partial(_kind, namespaced=True)
_cluster_scoped = partial(_kind, namespaced=False)


def _kueue_kind(
    type_: type[TopLevel], plural: str, *short_names: str, namespaced: bool = False, **traits: Any
) -> Kind:
    return Kind(
        type_,
        kueue.KUEUE_GROUP,
        type_.__name__.removeprefix("Kueue"),
        plural,
        namespaced,
        ("v1beta2", "v1beta1"),
        auxiliary=True,
        short_names=short_names,
        if_missing="Kueue's admission is not simulated",
        stored_since=(0, 4, 0),
        **traits,
    )


def _policy_kind(type_: type[TopLevel], plural: str, *older_versions: str) -> Kind:
    return _cluster_scoped(
        type_,
        f"{plural}.admissionregistration.k8s.io",
        versions=("v1", "v1beta1", *older_versions),
        auxiliary=True,
        if_missing="assuming that no admission policy applies",
        stored_since=(0, 7, 0),
    )


KINDS: tuple[Kind, ...] = (
    _cluster_scoped(Node, "nodes", "no", if_missing="any result may be wrong", redacted_as=RedactedName.NODE),
    _namespaced(Pod, "pods", "po", if_missing="any result may be wrong"),
    _cluster_scoped(
        core.Namespace,
        "namespaces",
        "ns",
        if_missing="affinity terms with a namespaceSelector select nothing",
        redacted_as=RedactedName.NAMESPACE,
    ),
    _namespaced(core.Service, "services", "svc", if_missing=_SPREADING_EFFECT),
    _namespaced(
        core.LimitRange,
        "limitranges",
        "limits",
        if_missing="new pods do not get the default requests of their namespace",
    ),
    _namespaced(
        core.ResourceQuota, "resourcequotas", "quota", if_missing="quotas are not enforced", stored_since=_E71F75C
    ),
    _cluster_scoped(
        core.PriorityClass,
        "priorityclasses.scheduling.k8s.io",
        "pc",
        if_missing="new pods that set priorityClassName are rejected",
        redacted_as=RedactedName.KEPT,
    ),
    _cluster_scoped(
        core.RuntimeClass,
        "runtimeclasses.node.k8s.io",
        if_missing="new pods that set runtimeClassName are rejected",
        redacted_as=RedactedName.KEPT,
    ),
    _namespaced(
        core.PodDisruptionBudget,
        "poddisruptionbudgets.policy",
        "pdb",
        if_missing="assuming that no PDB protects any pod",
    ),
    _namespaced(
        apps.ReplicationController, "replicationcontrollers", "rc", is_workload=True, if_missing=_SPREADING_EFFECT
    ),
    _namespaced(apps.ReplicaSet, "replicasets.apps", "rs", is_workload=True, if_missing=_SPREADING_EFFECT),
    _namespaced(apps.Deployment, "deployments.apps", "deploy", is_workload=True),
    _namespaced(apps.StatefulSet, "statefulsets.apps", "sts", is_workload=True, if_missing=_SPREADING_EFFECT),
    _namespaced(
        apps.DaemonSet, "daemonsets.apps", "ds", is_workload=True, if_missing="new nodes get no DaemonSet pods"
    ),
    _namespaced(apps.Job, "jobs.batch", is_workload=True),
    _namespaced(apps.CronJob, "cronjobs.batch", "cj", is_workload=True),
    _namespaced(
        storage.PersistentVolumeClaim,
        "persistentvolumeclaims",
        "pvc",
        if_missing="pods that use PVCs appear unschedulable",
    ),
    _cluster_scoped(
        storage.PersistentVolume,
        "persistentvolumes",
        "pv",
        if_missing=_VOLUMES_EFFECT,
        redacted_as=RedactedName.VOLUME,
    ),
    _cluster_scoped(
        storage.StorageClass,
        "storageclasses.storage.k8s.io",
        "sc",
        if_missing=_VOLUMES_EFFECT,
        redacted_as=RedactedName.KEPT,
    ),
    _cluster_scoped(
        storage.CsiNode,
        "csinodes.storage.k8s.io",
        kind="CSINode",
        if_missing="volume attachment limits are not checked",
        redacted_as=RedactedName.NODE,
    ),
    _cluster_scoped(
        storage.CsiDriver,
        "csidrivers.storage.k8s.io",
        kind="CSIDriver",
        if_missing="storage capacity is not checked",
        redacted_as=RedactedName.KEPT,
    ),
    _namespaced(
        storage.CsiStorageCapacity,
        "csistoragecapacities.storage.k8s.io",
        kind="CSIStorageCapacity",
        if_missing="new volumes may appear not to fit",
    ),
    _cluster_scoped(
        storage.VolumeAttachment,
        "volumeattachments.storage.k8s.io",
        if_missing="volumes still attached without a pod are not counted",
    ),
    _cluster_scoped(
        storage.VolumeAttributesClass,
        "volumeattributesclasses.storage.k8s.io",
        "vac",
        versions=("v1", "v1beta1"),
        if_missing=_VOLUMES_EFFECT,
        redacted_as=RedactedName.KEPT,
    ),
    _cluster_scoped(
        dra.DeviceClass,
        "deviceclasses.resource.k8s.io",
        versions=DRA_VERSIONS,
        if_missing=_DEVICES_EFFECT,
        redacted_as=RedactedName.KEPT,
    ),
    _namespaced(
        dra.ResourceClaim, "resourceclaims.resource.k8s.io", versions=DRA_VERSIONS, if_missing=_DEVICES_EFFECT
    ),
    _namespaced(
        dra.ResourceClaimTemplate,
        "resourceclaimtemplates.resource.k8s.io",
        versions=DRA_VERSIONS,
        if_missing="new pods that use a ResourceClaimTemplate are rejected",
    ),
    _cluster_scoped(
        dra.ResourceSlice,
        "resourceslices.resource.k8s.io",
        versions=DRA_VERSIONS,
        if_missing=_DEVICES_EFFECT,
        redacted_as=RedactedName.SLICE,
    ),
    _cluster_scoped(
        dra.DeviceTaintRule,
        "devicetaintrules.resource.k8s.io",
        versions=("v1", "v1beta2", "v1alpha3"),
        if_missing="device taints from rules are ignored",
    ),
    _namespaced(
        pod_groups.PodGroup,
        "podgroups.scheduling.k8s.io",
        versions=("v1beta1", "v1alpha3", "v1alpha2"),
        if_missing="pods in a group stay pending",
        stored_since=_E71F75C,
    ),
    _namespaced(
        pod_groups.CompositePodGroup,
        "compositepodgroups.scheduling.k8s.io",
        versions=("v1beta1", "v1alpha3"),
        if_missing="pods in child groups stay pending",
        stored_since=_E71F75C,
    ),
    _namespaced(
        pod_groups.Workload,
        "workloads.scheduling.k8s.io",
        versions=("v1beta1", "v1alpha3", "v1alpha2", "v1alpha1"),
        if_missing="on 1.35, gang pods stay pending",
        stored_since=_E71F75C,
    ),
    _cluster_scoped(
        extensions.ValidatingWebhookConfiguration,
        "validatingwebhookconfigurations.admissionregistration.k8s.io",
        auxiliary=True,
        if_missing="assuming that no webhook intercepts evictions",
        stored_since=(0, 4, 0),
    ),
    _cluster_scoped(
        extensions.MutatingWebhookConfiguration,
        "mutatingwebhookconfigurations.admissionregistration.k8s.io",
        auxiliary=True,
        if_missing="assuming that no webhook intercepts evictions",
        stored_since=(0, 4, 0),
    ),
    _policy_kind(admission_policies.ValidatingAdmissionPolicy, "validatingadmissionpolicies"),
    _policy_kind(admission_policies.ValidatingAdmissionPolicyBinding, "validatingadmissionpolicybindings"),
    _policy_kind(admission_policies.MutatingAdmissionPolicy, "mutatingadmissionpolicies", "v1alpha1"),
    _policy_kind(admission_policies.MutatingAdmissionPolicyBinding, "mutatingadmissionpolicybindings", "v1alpha1"),
    _namespaced(
        workload_autoscalers.HorizontalPodAutoscaler,
        "horizontalpodautoscalers.autoscaling",
        "hpa",
        versions=("v2", "v1"),
        auxiliary=True,
        if_missing="their replica bounds are not applied",
        stored_since=(0, 2, 0),
    ),
    _namespaced(
        workload_autoscalers.ScaledObject,
        "scaledobjects.keda.sh",
        "so",
        versions=("v1alpha1",),
        auxiliary=True,
        if_missing="their replica bounds are not applied",
        stored_since=(0, 2, 0),
    ),
    _namespaced(
        workload_autoscalers.VerticalPodAutoscaler,
        "verticalpodautoscalers.autoscaling.k8s.io",
        "vpa",
        versions=DRA_VERSIONS,
        auxiliary=True,
        if_missing="requests are learned from running pods instead",
        stored_since=(0, 2, 0),
    ),
    _cluster_scoped(
        platforms.OpenShiftScheduler,
        "schedulers.config.openshift.io",
        kind="Scheduler",
        auxiliary=True,
        if_missing="assuming the default scheduler configuration",
        redacted_as=RedactedName.KEPT,
        stored_since=(0, 2, 0),
    ),
    _cluster_scoped(
        platforms.AksScheduler,
        "schedulerconfigurations.aks.azure.com",
        kind="SchedulerConfiguration",
        versions=("v1alpha1",),
        auxiliary=True,
        if_missing="assuming the default scheduler configuration",
        redacted_as=RedactedName.KEPT,
        stored_since=(0, 2, 0),
    ),
    _cluster_scoped(
        karpenter.NodePool,
        "nodepools.karpenter.sh",
        auxiliary=True,
        if_missing="the nodes that Karpenter would launch are unknown",
        redacted_as=RedactedName.LABEL_VALUE,
        stored_since=(0, 2, 0),
    ),
    _cluster_scoped(
        karpenter.NodeClaim,
        "nodeclaims.karpenter.sh",
        auxiliary=True,
        if_missing="the nodes that Karpenter is already launching are unknown",
        stored_since=(0, 2, 0),
    ),
    _cluster_scoped(
        karpenter.NodeOverlay,
        "nodeoverlays.karpenter.sh",
        versions=("v1alpha1",),
        auxiliary=True,
        if_missing="assuming that none changes Karpenter's instance types",
        stored_since=(0, 2, 0),
    ),
    _cluster_scoped(
        karpenter.Ec2NodeClass,
        "ec2nodeclasses.karpenter.k8s.aws",
        kind="EC2NodeClass",
        auxiliary=True,
        if_missing="assuming default kubelet settings and the zones of existing nodes",
        redacted_as=RedactedName.LABEL_VALUE,
        stored_since=(0, 2, 0),
    ),
    _namespaced(
        karpenter.CapacityBuffer,
        "capacitybuffers.autoscaling.x-k8s.io",
        versions=("v1beta1", "v1alpha1"),
        auxiliary=True,
        if_missing="assuming that autoscalers keep no spare capacity",
        stored_since=(0, 2, 0),
    ),
    _kueue_kind(kueue.ResourceFlavor, "resourceflavors", "rf"),
    _kueue_kind(kueue.Cohort, "cohorts"),
    _kueue_kind(kueue.ClusterQueue, "clusterqueues", "cq"),
    _kueue_kind(kueue.LocalQueue, "localqueues", "lq", namespaced=True, redacted_as=RedactedName.QUEUE),
    _kueue_kind(kueue.WorkloadPriorityClass, "workloadpriorityclasses", redacted_as=RedactedName.KEPT),
    _kueue_kind(kueue.KueueWorkload, "workloads", "kwl", namespaced=True),
)
"""If two groups have a kind of the same name, the name alone means the earlier one."""

BY_GROUP_KIND: dict[tuple[str, str], Kind] = {(k.group, k.kind): k for k in KINDS}
"""`(group, kind)` -> Kind."""

_FIRST_BY_KIND: dict[str, Kind] = {k.kind: k for k in reversed(KINDS)}

KIND_BY_GVK: dict[tuple[str, str], Kind] = {(version, k.kind): k for k in KINDS for version in k.api_versions}
"""`(apiVersion, kind)` -> Kind."""

AUTOSCALER_CONFIG_MAPS = _namespaced(
    AutoscalerConfigMap,
    "configmaps",
    kind="ConfigMap",
    auxiliary=True,
    if_missing="Cluster Autoscaler's node groups, if any, are unknown",
    stored_since=(0, 2, 0),
)
"""Not in `KINDS`, because only two ConfigMaps are read, by name."""

CUSTOM_RESOURCE_DEFINITIONS = _cluster_scoped(
    extensions.CustomResourceDefinition,
    "customresourcedefinitions.apiextensions.k8s.io",
    auxiliary=True,
    stored_since=(0, 4, 0),
)
"""Not in `KINDS`, because a live read uses API discovery, which is far smaller and needs no permission."""

EVENTS = _namespaced(
    CoreEvent,
    "events",
    kind="Event",
    auxiliary=True,
    if_missing="failures that only Events record are not reported",
    stored_since=(0, 4, 0),
)
"""Not in `KINDS`, because only the latest relevant ones are kept, and none from manifests."""

LEASES = _namespaced(
    Lease, "leases.coordination.k8s.io", auxiliary=True, redacted_as=RedactedName.KEPT, stored_since=(0, 7, 0)
)
"""Not in `KINDS`, because only those of the control plane are read, by name."""

OBJECT_NAMES = _namespaced(
    ObjectNames,
    "objectnames.kschedctl.dev",
    versions=("v1alpha1",),
    auxiliary=True,
    redacted_as=RedactedName.KEPT,
    stored_since=(0, 7, 0),
)
NAMED_KINDS = tuple(
    _namespaced(ObjectNames, f"{kind.lower()}s", kind=kind, auxiliary=True) for kind in ("ServiceAccount", "ConfigMap")
)
"""Only the names of their objects are read. They are stored as `OBJECT_NAMES`."""

STORED_KINDS = (*KINDS, AUTOSCALER_CONFIG_MAPS, CUSTOM_RESOURCE_DEFINITIONS, EVENTS, LEASES, OBJECT_NAMES)
"""The kinds that a snapshot can hold."""

KIND_BY_TYPE: dict[type[TopLevel], Kind] = {k.type: k for k in STORED_KINDS}


def kind_of(api_version: str, kind: str) -> Kind | None:
    """Return the supported kind that an object is of, even if its version is unsupported.

    Built-in kinds have changed groups, so any built-in group matches if the object's own has no such kind.
    """
    known_kind = BY_GROUP_KIND.get((api_version.rpartition("/")[0], kind))
    return _FIRST_BY_KIND.get(kind) if known_kind is None and is_upstream_group(api_version) else known_kind


def object_key(obj: TopLevel) -> tuple[str, str]:
    """Return `(namespace, name)`, which is unique within a kind. The namespace is empty if cluster-scoped."""
    metadata = obj.metadata
    return (metadata.namespace or "default") if KIND_BY_TYPE[type(obj)].namespaced else "", metadata.name


_KINDS_WITHOUT_PODS: dict[str, frozenset[str]] = {
    "": frozenset(
        ("Binding", "ComponentStatus", "ConfigMap", "Endpoints", "Event", "PodTemplate", "Secret", "ServiceAccount")
    ),
    "apps": frozenset(("ControllerRevision",)),
    "batch": frozenset(),
    "policy": frozenset(("Eviction", "PodSecurityPolicy")),
    "autoscaling": frozenset(("Scale",)),
}
"""Ignored kinds that create no pods, for each built-in API group without a domain suffix."""

_THIRD_PARTY_GROUPS = frozenset(("sparkoperator.k8s.io",))
"""Third-party API groups whose names look built-in."""
_BUILT_IN_GROUPS = (
    "admissionregistration apiextensions apiregistration authentication authorization certificates coordination "
    "discovery events flowcontrol.apiserver internal.apiserver networking node rbac.authorization resource "
    "scheduling storage storagemigration"
)


def is_upstream_group(api_version: str) -> bool:
    """Return whether the API group is built in, like `apps/v1` and unlike `batch.volcano.sh/v1alpha1`."""
    group = api_version.rpartition("/")[0]
    return "." not in group or (group.endswith(".k8s.io") and group not in _THIRD_PARTY_GROUPS)


def is_built_in_group(api_version: str) -> bool:
    """Return whether kube-apiserver itself has the API group. Others under k8s.io, like the Gateway API, need CRDs."""
    group = api_version.rpartition("/")[0]
    return "." not in group or group.removesuffix(".k8s.io") in _BUILT_IN_GROUPS.split()


def may_create_pods(api_version: str, kind: str) -> bool:
    """Return whether an ignored kind might create pods: a custom resource, or unknown in a built-in group."""
    podless_kinds = _KINDS_WITHOUT_PODS.get(api_version.rpartition("/")[0])
    if podless_kinds is None:
        return not is_upstream_group(api_version)
    return kind not in podless_kinds and kind_of(api_version, kind) is None


_UNSIMULATED_NAMESPACED_KINDS = {
    "v1": ("ConfigMap", "Endpoints", "Secret", "ServiceAccount"),
    "networking.k8s.io/v1": ("Ingress", "NetworkPolicy"),
    "rbac.authorization.k8s.io/v1": ("Role", "RoleBinding"),
}


def is_known_namespaced(api_version: str, kind: str) -> bool:
    """Return whether a kind is known to need a namespace. The scope of most custom resources is not known."""
    if known_kind := kind_of(api_version, kind):
        return known_kind.namespaced
    return kind in _UNSIMULATED_NAMESPACED_KINDS.get(api_version, ())


def usual_plural(kind: str) -> str:
    """Guess the resource name of a kind that is not known."""
    return re.sub(r"(?<=[^aeiou])ys$", "ies", re.sub(r"(?<=s)s$", "es", f"{kind.lower()}s"))
