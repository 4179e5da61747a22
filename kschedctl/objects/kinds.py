"""The kinds that affect scheduling, and the type that decodes each `apiVersion` and `kind`."""

from __future__ import annotations

from msgspec import Struct

from kschedctl.objects import apps, autoscaling, core, groups, karpenter, platforms, resource, storage
from kschedctl.objects.cluster_autoscaler import AutoscalerConfigMap
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod


class Kind(Struct, frozen=True):
    """One kind of the API."""

    type: type[TopLevel]
    group: str
    kind: str
    plural: str
    namespaced: bool
    versions: tuple[str, ...] = ("v1",)
    """The API versions that match `type` in all the fields that it declares."""
    auxiliary: bool = False
    """Whether it only refines results, so that a cluster is usable if its objects are missing or malformed."""

    @property
    def is_add_on(self) -> bool:
        """Whether it is a custom resource, which most clusters do not have."""
        return self.auxiliary and "." in self.group

    def is_in_group_of(self, api_version: str) -> bool:
        """Return whether a kind of this name in an API version is this kind. Built-in kinds have changed groups."""
        return api_version.startswith(f"{self.group}/") or is_upstream_group(api_version)

    @property
    def api_versions(self) -> tuple[str, ...]:
        """`group/version` for each version, plain `version` for the core group."""
        return tuple(f"{self.group}/{v}" if self.group else v for v in self.versions)


DRA_VERSIONS = ("v1", "v1beta2")
"""The DRA versions that share one schema. v1beta1 has a different structure."""

KINDS: tuple[Kind, ...] = (
    Kind(Node, "", "Node", "nodes", False),
    Kind(Pod, "", "Pod", "pods", True),
    Kind(core.Namespace, "", "Namespace", "namespaces", False),
    Kind(core.Service, "", "Service", "services", True),
    Kind(core.LimitRange, "", "LimitRange", "limitranges", True),
    Kind(core.ResourceQuota, "", "ResourceQuota", "resourcequotas", True),
    Kind(core.PriorityClass, "scheduling.k8s.io", "PriorityClass", "priorityclasses", False),
    Kind(core.RuntimeClass, "node.k8s.io", "RuntimeClass", "runtimeclasses", False),
    Kind(core.PodDisruptionBudget, "policy", "PodDisruptionBudget", "poddisruptionbudgets", True),
    Kind(apps.ReplicationController, "", "ReplicationController", "replicationcontrollers", True),
    Kind(apps.ReplicaSet, "apps", "ReplicaSet", "replicasets", True),
    Kind(apps.Deployment, "apps", "Deployment", "deployments", True),
    Kind(apps.StatefulSet, "apps", "StatefulSet", "statefulsets", True),
    Kind(apps.DaemonSet, "apps", "DaemonSet", "daemonsets", True),
    Kind(apps.Job, "batch", "Job", "jobs", True),
    Kind(apps.CronJob, "batch", "CronJob", "cronjobs", True),
    Kind(storage.PersistentVolumeClaim, "", "PersistentVolumeClaim", "persistentvolumeclaims", True),
    Kind(storage.PersistentVolume, "", "PersistentVolume", "persistentvolumes", False),
    Kind(storage.StorageClass, "storage.k8s.io", "StorageClass", "storageclasses", False),
    Kind(storage.CsiNode, "storage.k8s.io", "CSINode", "csinodes", False),
    Kind(storage.CsiDriver, "storage.k8s.io", "CSIDriver", "csidrivers", False),
    Kind(storage.CsiStorageCapacity, "storage.k8s.io", "CSIStorageCapacity", "csistoragecapacities", True),
    Kind(storage.VolumeAttachment, "storage.k8s.io", "VolumeAttachment", "volumeattachments", False),
    Kind(
        storage.VolumeAttributesClass,
        "storage.k8s.io",
        "VolumeAttributesClass",
        "volumeattributesclasses",
        False,
        ("v1", "v1beta1"),
    ),
    Kind(resource.DeviceClass, "resource.k8s.io", "DeviceClass", "deviceclasses", False, DRA_VERSIONS),
    Kind(resource.ResourceClaim, "resource.k8s.io", "ResourceClaim", "resourceclaims", True, DRA_VERSIONS),
    Kind(
        resource.ResourceClaimTemplate,
        "resource.k8s.io",
        "ResourceClaimTemplate",
        "resourceclaimtemplates",
        True,
        DRA_VERSIONS,
    ),
    Kind(resource.ResourceSlice, "resource.k8s.io", "ResourceSlice", "resourceslices", False, DRA_VERSIONS),
    Kind(
        resource.DeviceTaintRule,
        "resource.k8s.io",
        "DeviceTaintRule",
        "devicetaintrules",
        False,
        ("v1", "v1beta2", "v1alpha3"),
    ),
    Kind(
        groups.PodGroup,
        "scheduling.k8s.io",
        "PodGroup",
        "podgroups",
        True,
        ("v1beta1", "v1alpha3", "v1alpha2"),
    ),
    Kind(
        groups.CompositePodGroup,
        "scheduling.k8s.io",
        "CompositePodGroup",
        "compositepodgroups",
        True,
        ("v1beta1", "v1alpha3"),
    ),
    Kind(
        groups.Workload,
        "scheduling.k8s.io",
        "Workload",
        "workloads",
        True,
        ("v1beta1", "v1alpha3", "v1alpha2", "v1alpha1"),
    ),
    Kind(
        autoscaling.HorizontalPodAutoscaler,
        "autoscaling",
        "HorizontalPodAutoscaler",
        "horizontalpodautoscalers",
        True,
        ("v2", "v1"),
        auxiliary=True,
    ),
    Kind(
        autoscaling.ScaledObject,
        "keda.sh",
        "ScaledObject",
        "scaledobjects",
        True,
        ("v1alpha1",),
        auxiliary=True,
    ),
    Kind(
        autoscaling.VerticalPodAutoscaler,
        "autoscaling.k8s.io",
        "VerticalPodAutoscaler",
        "verticalpodautoscalers",
        True,
        ("v1", "v1beta2"),
        auxiliary=True,
    ),
    Kind(
        platforms.OpenShiftScheduler, "config.openshift.io", "Scheduler", "schedulers", False, auxiliary=True
    ),
    Kind(
        platforms.AksScheduler,
        "aks.azure.com",
        "SchedulerConfiguration",
        "schedulerconfigurations",
        False,
        ("v1alpha1",),
        auxiliary=True,
    ),
    Kind(karpenter.NodePool, "karpenter.sh", "NodePool", "nodepools", False, auxiliary=True),
    Kind(karpenter.NodeClaim, "karpenter.sh", "NodeClaim", "nodeclaims", False, auxiliary=True),
    Kind(
        karpenter.NodeOverlay,
        "karpenter.sh",
        "NodeOverlay",
        "nodeoverlays",
        False,
        ("v1alpha1",),
        auxiliary=True,
    ),
    Kind(
        karpenter.Ec2NodeClass, "karpenter.k8s.aws", "EC2NodeClass", "ec2nodeclasses", False, auxiliary=True
    ),
    Kind(
        karpenter.CapacityBuffer,
        "autoscaling.x-k8s.io",
        "CapacityBuffer",
        "capacitybuffers",
        True,
        ("v1beta1", "v1alpha1"),
        auxiliary=True,
    ),
)

BY_GVK: dict[tuple[str, str], Kind] = {(v, k.kind): k for k in KINDS for v in k.api_versions}
"""`(apiVersion, kind)` -> Kind."""

AUTOSCALER_CONFIG_MAPS = Kind(AutoscalerConfigMap, "", "ConfigMap", "configmaps", True, auxiliary=True)
"""Not in `KINDS`, because only two ConfigMaps are read, by name."""

STORED_KINDS: tuple[Kind, ...] = (*KINDS, AUTOSCALER_CONFIG_MAPS)
"""The kinds that a snapshot can hold."""

BY_TYPE: dict[type[TopLevel], Kind] = {k.type: k for k in STORED_KINDS}


def object_key(obj: TopLevel) -> tuple[str, str]:
    """Return `(namespace, name)`, which is unique within a kind. The namespace is empty if cluster-scoped."""
    metadata = obj.metadata
    return (metadata.namespace or "default") if BY_TYPE[type(obj)].namespaced else "", metadata.name


_PODLESS: dict[str, frozenset[str]] = {
    "": frozenset(
        (
            *("Binding", "ComponentStatus", "ConfigMap", "Endpoints", "Event", "PodTemplate", "Secret"),
            "ServiceAccount",
        )
    ),
    "apps": frozenset(("ControllerRevision",)),
    "batch": frozenset(),
    "policy": frozenset(("Eviction", "PodSecurityPolicy")),
    "autoscaling": frozenset(("Scale",)),
}
"""Ignored kinds that create no pods, for each built-in API group without a domain suffix."""

_FOREIGN = frozenset(("sparkoperator.k8s.io",))
"""Third-party API groups whose names look built-in."""


def is_upstream_group(api_version: str) -> bool:
    """Return whether the API group is built in, like `apps/v1` and unlike `batch.volcano.sh/v1alpha1`."""
    group = api_version.rpartition("/")[0]
    return "." not in group or (group.endswith(".k8s.io") and group not in _FOREIGN)


def may_make_pods(api_version: str, kind: str) -> bool:
    """Return whether an ignored kind might create pods: a custom resource, or unknown in a built-in group."""
    podless = _PODLESS.get(api_version.rpartition("/")[0])
    if podless is None:
        return not is_upstream_group(api_version)
    return kind not in podless and kind not in {known.kind for known in KINDS}
