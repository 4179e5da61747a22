"""The permissions needed to read a cluster, and the effect of each missing kind."""

from __future__ import annotations

from typing import Any

import msgspec

from kschedctl.objects.cluster_autoscaler import PRIORITY_CONFIG_MAP, STATUS_CONFIG_MAP
from kschedctl.objects.kinds import AUTOSCALER_CONFIG_MAPS, KINDS, Kind
from kschedctl.sources.snapshot import MissingKind, PolicyRule

NOT_COLLECTED = "NotCollected"
ROLE_NAME = "kschedctl-reader"
VERBS = ("list",)
"""The verbs for every kind except ConfigMaps."""
_CONFIG_MAP_RULE = PolicyRule(
    api_groups=("",),
    resources=("configmaps",),
    verbs=("get",),
    resource_names=(PRIORITY_CONFIG_MAP, STATUS_CONFIG_MAP),
)

_SPREADING = "default topology spreading cannot use their selectors"
_VOLUMES = "results for pods with volumes may be wrong"
_DEVICES = "results for pods that request devices may be wrong"

_WITHOUT: dict[str, str] = {
    "Node": "any result may be wrong",
    "Pod": "any result may be wrong",
    "Namespace": "affinity terms with a namespaceSelector select nothing",
    "Service": _SPREADING,
    "LimitRange": "new pods do not get the default requests of their namespace",
    "ResourceQuota": "quotas are not enforced",
    "PriorityClass": "new pods that set priorityClassName are rejected",
    "RuntimeClass": "new pods that set runtimeClassName are rejected",
    "PodDisruptionBudget": "assuming no PDB limits preemption or drains",
    "ReplicationController": _SPREADING,
    "ReplicaSet": _SPREADING,
    "StatefulSet": _SPREADING,
    "DaemonSet": "new nodes get no DaemonSet pods",
    "PersistentVolumeClaim": "pods that use PVCs appear unschedulable",
    "PersistentVolume": _VOLUMES,
    "StorageClass": _VOLUMES,
    "CSINode": "volume attachment limits are not checked",
    "CSIDriver": "storage capacity is not checked",
    "CSIStorageCapacity": "new volumes may appear not to fit",
    "VolumeAttachment": "volumes still attached without a pod are not counted",
    "VolumeAttributesClass": _VOLUMES,
    "DeviceClass": _DEVICES,
    "ResourceClaim": _DEVICES,
    "ResourceClaimTemplate": "new pods that use a ResourceClaimTemplate are rejected",
    "ResourceSlice": _DEVICES,
    "DeviceTaintRule": "device taints from rules are ignored",
    "PodGroup": "pods in a group stay pending",
    "CompositePodGroup": "pods in child groups stay pending",
    "Workload": "on 1.35, gang pods stay pending",
    "HorizontalPodAutoscaler": "their replica bounds are not applied",
    "ScaledObject": "their replica bounds are not applied",
    "VerticalPodAutoscaler": "requests are learned from running pods instead",
    "NodePool": "the nodes that Karpenter would launch are unknown",
    "NodeClaim": "the nodes that Karpenter is already launching are unknown",
    "NodeOverlay": "assuming that none changes Karpenter's instance types",
    "EC2NodeClass": "assuming default kubelet settings and the zones of existing nodes",
    "CapacityBuffer": "assuming that autoscalers keep no spare capacity",
    "ConfigMap": "Cluster Autoscaler's node groups, if any, are unknown",
    "Scheduler": "assuming the default scheduler configuration",
    "SchedulerConfiguration": "assuming the default scheduler configuration",
}
"""The effect on results if a kind's objects are missing."""

_ASKED_BY_NAME = (
    "ReplicationController",
    "ReplicaSet",
    "StatefulSet",
    "Deployment",
    "DaemonSet",
    "Job",
    "CronJob",
)


def without(kind: Kind) -> str:
    """Describe the effect of a missing kind; return an empty string if there is none."""
    return _WITHOUT.get(kind.kind, "")


def _weakens(kind: Kind) -> str:
    lost = [without(kind), "they cannot be looked up by name" if kind.kind in _ASKED_BY_NAME else ""]
    return "; ".join(filter(None, lost))


def resource_of(kind: Kind) -> str:
    """Return the name that kubectl gives a kind: `csinodes.storage.k8s.io`."""
    return f"{kind.plural}.{kind.group}" if kind.group else kind.plural


def forbidden(kind: Kind, message: str) -> MissingKind:
    """Describe a kind that the user is not allowed to read."""
    listing = PolicyRule(api_groups=(kind.group,), resources=(kind.plural,), verbs=VERBS)
    return MissingKind(
        resource=resource_of(kind),
        reason="Forbidden",
        message=message,
        weakens=_weakens(kind),
        rule=_CONFIG_MAP_RULE if kind is AUTOSCALER_CONFIG_MAPS else listing,
    )


def unavailable(kind: Kind, message: str) -> MissingKind:
    """Record a kind that could not be listed, for example because its aggregated API server is down."""
    return MissingKind(
        resource=resource_of(kind), reason="Unavailable", message=message, weakens=_weakens(kind)
    )


def not_collected(kind: Kind) -> MissingKind:
    """Record a kind that the tool that dumped the cluster does not collect."""
    return MissingKind(resource=resource_of(kind), reason=NOT_COLLECTED, weakens=_weakens(kind))


def not_served(kind: Kind) -> MissingKind:
    """Record a kind that the cluster does not serve, which does not affect results."""
    return MissingKind(resource=resource_of(kind), reason="NotServed")


def other_version(kind: Kind, versions: tuple[str, ...]) -> MissingKind:
    """Describe a kind that the cluster serves only in unsupported API versions."""
    served, read = ", ".join(versions), ", ".join(kind.versions)
    return MissingKind(
        resource=resource_of(kind),
        reason="OtherVersion",
        message=f"served as {served}; supported: {read}",
        weakens=_weakens(kind),
    )


def cluster_role() -> dict[str, Any]:
    """Return the minimal ClusterRole for reading a whole cluster."""
    groups: dict[str, list[str]] = {}
    for kind in KINDS:
        groups.setdefault(kind.group, []).append(kind.plural)
    return {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "ClusterRole",
        "metadata": {"name": ROLE_NAME},
        "rules": [
            {"apiGroups": [group], "resources": sorted(groups[group]), "verbs": list(VERBS)}
            for group in sorted(groups)
        ]
        + [{key: list(values) for key, values in msgspec.to_builtins(_CONFIG_MAP_RULE).items()}],
    }
