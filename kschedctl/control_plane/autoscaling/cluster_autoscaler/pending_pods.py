"""Select the pending pods that need a new node."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from heapq import heappop, heappush

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.autoscaling.cluster_autoscaler.cluster_snapshot import ClusterSnapshot
from kschedctl.control_plane.scheduler.cache.pod_group_members import pod_group_key
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.objects.autoscaler_flags import AutoscalerFlags
from kschedctl.objects.cluster_autoscaler import DAEMON_SET_POD
from kschedctl.objects.pod import Pod


class PodSelection(Struct, frozen=True):
    """Classes of equivalent pods that need a node, and why each other pod triggers no scale-up."""

    equivalence_groups: list[list[PodRecord]]
    ignored: list[tuple[PodRecord, str]]


def counts_as_daemon_set_pod(pod: Pod | AdmittedPod) -> bool:
    """Return whether the autoscaler treats a pod as a DaemonSet pod."""
    return is_daemon_set_pod(pod) or pod.metadata.annotations.get(DAEMON_SET_POD) == "true"


def is_expendable(pod: Pod | AdmittedPod, flags: AutoscalerFlags) -> bool:
    """Return whether the autoscaler neither adds nor keeps a node for a pod."""
    priority = pod.spec.priority
    return priority is not None and priority < flags.expendable_pods_priority_cutoff


def remove_expendable_pods(snapshot: ClusterSnapshot, flags: AutoscalerFlags) -> dict[int, int]:
    """Free the resources of the running pods that are expendable. Return their highest priority by node row."""
    pods = snapshot.cluster.pods
    priority_by_row = dict[int, int]()
    is_below_cutoff = pods.classes.priority[pods.pod_class] < flags.expendable_pods_priority_cutoff
    for pod_id in np.flatnonzero(is_below_cutoff & (pods.node >= 0)).tolist():
        if is_expendable(pods.records[pod_id].pod, flags):
            row = int(pods.node[pod_id])
            priority = pods.records[pod_id].priority
            priority_by_row[row] = max(priority, priority_by_row.get(row, priority))
            snapshot.cluster.remove(pod_id)
    return priority_by_row


def _below_cutoff(priority: int, flags: AutoscalerFlags) -> str:
    return f"priority {priority} is below --expendable-pods-priority-cutoff={flags.expendable_pods_priority_cutoff}"


def _model_difference(pod: PodRecord, expendable_priority: int | None, flags: AutoscalerFlags) -> str:
    """Name what the autoscaler overlooks on a node that the scheduler does not give to a pod."""
    if pod_group_key(pod) is not None:
        return "ignores gangs"
    if expendable_priority is not None:
        return f"ignores the expendable pods there: their {_below_cutoff(expendable_priority, flags)}"
    return "runs only the filters of the default scheduler profile"


def select_unschedulable_pods(
    snapshot: ClusterSnapshot, pods: Sequence[PodRecord], flags: AutoscalerFlags
) -> PodSelection:
    """Put the pods that fit existing nodes into the trial, highest priority first, and group the others."""
    expendable_by_row = remove_expendable_pods(snapshot, flags)
    pods_by_class: dict[tuple[int, int], list[PodRecord]] = {}
    ignored_pods = []
    allowed_schedulers = flags.allowed_scheduler_names
    for pod in sorted(pods, key=lambda pod: -pod.priority):
        class_key = _class_key(pod)
        if is_expendable(pod.pod, flags):
            ignored_pods.append((pod, _below_cutoff(pod.priority, flags)))
        elif allowed_schedulers and pod.pod.spec.scheduler_name not in allowed_schedulers:
            ignored_pods.append((pod, "its scheduler is not in --allowed-scheduler-names"))
        elif snapshot.cluster.pods.node[pod.id] >= 0 or (
            class_key not in pods_by_class and snapshot.place_anywhere(pod)
        ):
            difference = _model_difference(pod, expendable_by_row.get(int(snapshot.cluster.pods.node[pod.id])), flags)
            ignored_pods.append((pod, f"fits an existing node in its model, which {difference}"))
        elif counts_as_daemon_set_pod(pod.pod):
            ignored_pods.append((pod, f"it is annotated {DAEMON_SET_POD}"))
        else:
            pods_by_class.setdefault(class_key, []).append(pod)
    return PodSelection(list(pods_by_class.values()), ignored_pods)


class PodsWithoutNode:
    """Pods that wait for nodes, in the order in which the autoscaler packs them."""

    def __init__(self, pods: Iterable[PodRecord]) -> None:
        self._queue_by_class: dict[tuple[int, int], list[PodRecord]] = {}
        self._position_by_id: dict[int, int] = {}
        for position, pod in enumerate(pods):
            self._queue_by_class.setdefault(_class_key(pod), []).append(pod)
            self._position_by_id[pod.id] = position

    def pack(self, snapshot: ClusterSnapshot) -> list[list[PodRecord]]:
        """Place pods on existing and upcoming nodes (upstream filterOutSchedulableByPacking), and group the others.

        A class is not tried again once one of its pods does not fit, so a round costs only what it places.
        """
        unplaced_groups = []
        heads = sorted((self._position_by_id[queue[0].id], 0, queue) for queue in self._queue_by_class.values())
        while heads:
            _, index, queue = heappop(heads)
            if not snapshot.place_anywhere(queue[index], in_turns=True):
                unplaced_groups.append(queue[index:])
            elif index + 1 < len(queue):
                heappush(heads, (self._position_by_id[queue[index + 1].id], index + 1, queue))
        self._queue_by_class = {_class_key(pods[0]): pods for pods in unplaced_groups}
        return unplaced_groups


def _class_key(pod: PodRecord) -> tuple[int, int]:
    return pod.pod_class.index, pod.id if pod.pod_class.has_own_claims else -1
