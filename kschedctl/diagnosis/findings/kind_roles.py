"""The parts of a question in which each kind has a say.

A list that failed for a passing reason may hide any object, so this errs on the side of "it matters".
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Flag, auto
from typing import Final

from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.objects import core, karpenter, platforms, pod_groups, workload_autoscalers
from kschedctl.objects.cluster_autoscaler import AutoscalerConfigMap
from kschedctl.objects.events import CoreEvent
from kschedctl.objects.kinds import Kind
from kschedctl.objects.kueue import KUEUE_GROUP
from kschedctl.objects.leases import Lease
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.references import ObjectNames
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim


class Activity(Flag):
    """What a question does."""

    NONE = 0
    LISTS_WORKLOADS = auto()
    """It looks for the workloads that lack pods now."""
    APPLIES_MANIFESTS = auto()
    CHANGES_CLUSTER = auto()
    SCHEDULES_PODS = auto()
    CREATES_PODS = auto()
    CREATES_REPLICAS = auto()
    """It creates pods of a workload that already exists."""
    EVICTS_PODS = auto()
    SIZES_WORKLOADS = auto()
    """It updates an existing workload, or counts on the replicas that one can reach."""
    SCALES_NODES = auto()
    """It counts on what a node autoscaler does."""
    RETIRES_NODES = auto()
    """It deletes nodes permanently, as an upgrade or a smaller pool does."""
    QUEUES_JOBS = auto()
    SCHEDULES_GROUPS = auto()


_ADMISSION: Final = Activity.APPLIES_MANIFESTS | Activity.CREATES_PODS
_EVIDENCE: Final = Activity.SCHEDULES_PODS | Activity.LISTS_WORKLOADS
_NODE_AUTOSCALING: Final = Activity.SCALES_NODES | Activity.RETIRES_NODES
_OWNERSHIP: Final = Activity.CHANGES_CLUSTER | Activity.CREATES_REPLICAS | Activity.EVICTS_PODS
_ONLY_IF_USED: Final = Activity.NONE
"""For kinds that matter only to the pods and manifests that refer to them."""

_ROLES_BY_GROUP: Final[Mapping[str, Activity]] = {
    "admissionregistration.k8s.io": _ADMISSION | Activity.CHANGES_CLUSTER,
    "karpenter.sh": _NODE_AUTOSCALING,
    "karpenter.k8s.aws": _NODE_AUTOSCALING,
    "resource.k8s.io": _ONLY_IF_USED,
    "storage.k8s.io": _ONLY_IF_USED,
    KUEUE_GROUP: Activity.QUEUES_JOBS | Activity.LISTS_WORKLOADS,
}
_ROLES_BY_TYPE: Final[Mapping[type[TopLevel], Activity]] = {
    **dict.fromkeys(WORKLOAD_TYPES, _OWNERSHIP | Activity.LISTS_WORKLOADS),
    core.Namespace: _ADMISSION,
    core.LimitRange: _ADMISSION,
    core.ResourceQuota: _ADMISSION,
    core.PriorityClass: Activity.CREATES_PODS,  # one may be the default
    core.PodDisruptionBudget: Activity.EVICTS_PODS,
    core.RuntimeClass: _ONLY_IF_USED,
    core.Service: _ONLY_IF_USED,
    ObjectNames: _ONLY_IF_USED,
    PersistentVolume: Activity.RETIRES_NODES,  # a local one is lost even if no pod uses it
    PersistentVolumeClaim: Activity.RETIRES_NODES,
    pod_groups.PodGroup: Activity.SCHEDULES_GROUPS,
    pod_groups.CompositePodGroup: Activity.SCHEDULES_GROUPS,
    pod_groups.Workload: Activity.SCHEDULES_GROUPS,
    workload_autoscalers.HorizontalPodAutoscaler: Activity.SIZES_WORKLOADS,
    workload_autoscalers.ScaledObject: Activity.SIZES_WORKLOADS,
    # A VPA can also give other pods the capacity that a new one needs.
    workload_autoscalers.VerticalPodAutoscaler: Activity.SIZES_WORKLOADS | Activity.CREATES_PODS,
    platforms.AksScheduler: Activity.SCHEDULES_PODS,
    platforms.OpenShiftScheduler: Activity.SCHEDULES_PODS,
    karpenter.CapacityBuffer: _NODE_AUTOSCALING,
    AutoscalerConfigMap: _NODE_AUTOSCALING,
    CoreEvent: _EVIDENCE,
    Lease: _EVIDENCE,
}


def roles_of(kind: Kind) -> Activity:
    """Return the activities whose result a kind can change. A kind without a row can change all."""
    return _ROLES_BY_TYPE.get(kind.type, _ROLES_BY_GROUP.get(kind.group, ~Activity.NONE))
