"""Detect a new-revision pod that is unschedulable only because old pods of its own workload are still running."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec import Struct

from kschedctl.objects.apps import Deployment, ReplicaSet
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod, remove_existing_pod
from kschedctl.workloads import Workload, WorkloadKey
from kschedctl.workloads.ownership import Ownership
from kschedctl.workloads.replica_sets import is_same_template

_MAX_SINGLE_TRIALS: Final = 3


class BlockedPod(Struct, frozen=True):
    """An unschedulable pod, the `other_members` of its group, and whether it or its workload is from the cluster."""

    session: Session
    pod: Pod | PodRecord
    other_members: Sequence[Pod]
    in_cluster: bool


class OldPods(Struct, frozen=True):
    """The old `pods` of a workload without which the new pod fits on `node`."""

    key: WorkloadKey
    workload: Workload | None
    pods: list[PodRecord]
    node: str


def blocking_old_pods(blocked: BlockedPod) -> OldPods | None:
    """Return the old-revision pods without which an unschedulable pod fits, verified by scheduling it again."""
    pod = blocked.pod.pod.source if isinstance(blocked.pod, PodRecord) else blocked.pod
    owner = None if pod is None else pod.metadata.controller
    if pod is None or owner is None or owner.kind not in ("ReplicaSet", "DaemonSet"):
        return None
    objects = blocked.session.cluster.objects
    ownership = Ownership([*objects.all(Deployment).values(), *objects.all(ReplicaSet).values()])
    key = next((key for key in ownership.owner_chain(pod) if key.kind in ("Deployment", "DaemonSet")), None)
    if key is None:
        return None
    old_pods = _old_pods(blocked, pod, key, ownership)
    node = _node_without(blocked, old_pods) if old_pods else None
    if node is None:
        return None
    return OldPods(key, ownership.workload(key), *_smallest_blocking_set(blocked, old_pods, node))


def pod_revision(pod: Pod) -> tuple[str, str]:
    """Identify the revision of its workload that a pod belongs to."""
    owner = pod.metadata.controller
    return owner.name if owner else "", pod.metadata.labels.get("controller-revision-hash", "")


def _old_pods(blocked: BlockedPod, pod: Pod, key: WorkloadKey, ownership: Ownership) -> list[PodRecord]:
    """List the workload's bound pods from earlier revisions than `pod`."""
    table = blocked.session.cluster.pods
    workload_pods = [
        (record, source)
        for record in table.records
        if record.namespace == pod.namespace
        and (source := record.pod.source) is not None
        and key in ownership.owner_chain(source)
    ]
    revision = pod_revision(pod)
    if blocked.in_cluster and all(pod_revision(source) != revision for _, source in workload_pods):
        return []  # one more replica of a workload that is not being rolled out
    other_revisions = [
        record
        for record, source in workload_pods
        if pod_revision(source) != revision and table.node[record.id] >= 0
    ]
    workload, replica_set = ownership.workload(key), ownership.workload(ownership.owner_chain(pod)[0])
    if isinstance(workload, Deployment) and isinstance(replica_set, ReplicaSet):
        return other_revisions if is_same_template(workload.spec.template, replica_set.spec.template) else []
    created = pod.metadata.creation_timestamp
    return [r for r in other_revisions if not created or (r.pod.metadata.creation_timestamp or "") <= created]


def _smallest_blocking_set(
    blocked: BlockedPod, old_pods: list[PodRecord], node: str
) -> tuple[list[PodRecord], str]:
    """Look for a smaller set of old pods whose removal is enough, preferring those already terminating."""
    terminating = [record for record in old_pods if record.pod.is_terminating]
    on_node = [record for record in old_pods if record.pod.node_name == node]
    singles = [[record] for record in (on_node or old_pods)[:_MAX_SINGLE_TRIALS]]
    for subset in (terminating, *singles, on_node):
        if 0 < len(subset) < len(old_pods) and (target := _node_without(blocked, subset)) is not None:
            return subset, target
    return old_pods, node


def _node_without(blocked: BlockedPod, records: Sequence[PodRecord]) -> str | None:
    session = blocked.session
    with session.cluster.fork():
        for record in records:
            remove_existing_pod(session, record)
        with evaluate_pod(session, blocked.pod, blocked.other_members) as decision:
            return decision.selected_node if isinstance(decision, Decision) else None
