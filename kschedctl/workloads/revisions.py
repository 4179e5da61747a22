"""Which pods of a workload are from an earlier revision, if the cluster is in the middle of a rollout."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from kschedctl.objects.apps import DaemonSet, Deployment, ReplicaSet, StatefulSet
from kschedctl.objects.go import parse_int
from kschedctl.objects.pod import Pod
from kschedctl.workloads.daemon_set import pinned_node
from kschedctl.workloads.daemon_set_update import replaces_on_delete
from kschedctl.workloads.deletion_order import replica_deletion_order
from kschedctl.workloads.paused import is_paused
from kschedctl.workloads.replicated import is_owned, is_same_template
from kschedctl.workloads.stateful_set import REVISION_LABEL, ordinal_of, ordinals_of
from kschedctl.workloads.stateful_set_update import is_replaced
from kschedctl.workloads.workload import Workload

_GENERATION_LABEL: Final = "pod-template-generation"


def outdated_pods(
    workload: Workload, replica_sets: Sequence[ReplicaSet], pods_of: Callable[[Workload], Sequence[Pod]]
) -> list[Pod]:
    """Return the pods that a live workload's controller has yet to replace, as far as the input shows."""
    pods: list[Pod] = []
    match workload:
        case Deployment() if not is_paused(workload) and (old := _old_replica_sets(workload, replica_sets)):
            pods = [p for p in pods_of(workload) if (owner := p.metadata.controller) and owner.name in old]
        case StatefulSet() if latest := workload.status.update_revision:
            pods = [
                pod
                for pod in _of_other_revisions(pods_of(workload), latest)
                if (ordinal := ordinal_of(pod.name)) in ordinals_of(workload)
                and is_replaced(workload, ordinal)
            ]
        case DaemonSet() if not replaces_on_delete(workload):
            newest = max(own := pods_of(workload), key=_generation, default=None)
            if newest is not None and _generation(newest):
                pods = _of_other_revisions(own, newest.metadata.labels.get(REVISION_LABEL, ""))
    return [pod for pod in pods if not pod.is_terminating]


def remaining_rollout(
    workload: Workload, pods: Sequence[Pod], outdated: Sequence[Pod], desired: Sequence[Pod]
) -> tuple[Sequence[Pod], Sequence[Pod]]:
    """Return the `desired` pods that have yet to be created, and the existing `pods` that cover the others."""
    names = {pod.name for pod in outdated}
    updated = [pod for pod in pods if pod.name not in names and not pod.is_terminating]
    if not updated or isinstance(workload, Deployment):
        return desired[len(updated) :], replica_deletion_order(updated)[::-1][: len(desired)]
    slot: Callable[[Pod], str] = pinned_node if isinstance(workload, DaemonSet) else lambda pod: pod.name
    filled = set(map(slot, updated)) & set(map(slot, desired))
    return [p for p in desired if slot(p) not in filled], [p for p in updated if slot(p) in filled]


def _old_replica_sets(deployment: Deployment, replica_sets: Sequence[ReplicaSet]) -> set[str]:
    """Name the ReplicaSets that are being scaled down. Among equivalent templates, the newest is current."""
    owned = [known for known in replica_sets if is_owned(known, deployment)]
    active = {known.name for known in owned if known.spec.replicas != 0}
    owned.sort(
        key=lambda known: (known.name in active, known.metadata.creation_timestamp or ""), reverse=True
    )
    for known in owned if len(owned) > 1 else ():
        if is_same_template(deployment.spec.template, known.spec.template):
            return active - {known.name}
    return set()


def _of_other_revisions(pods: Sequence[Pod], latest: str) -> list[Pod]:
    """Skip simulated pods, which have no creation time. Their revision labels differ from the real ones."""
    return [
        pod
        for pod in pods
        if pod.metadata.creation_timestamp and pod.metadata.labels.get(REVISION_LABEL, latest) != latest
    ]


def _generation(pod: Pod) -> int:
    return parse_int(pod.metadata.labels.get(_GENERATION_LABEL, ""), 64) or 0
