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


def blocking_old_pods(blocked_pod: BlockedPod) -> OldPods | None:
    """Return the old-revision pods without which an unschedulable pod fits, verified by scheduling it again."""
    pod = blocked_pod.pod.pod.source if isinstance(blocked_pod.pod, PodRecord) else blocked_pod.pod
    owner = None if pod is None else pod.metadata.controller
    if pod is None or owner is None or owner.kind not in ("ReplicaSet", "DaemonSet"):
        return None
    objects = blocked_pod.session.cluster.objects
    ownership = Ownership([*objects.all(Deployment).values(), *objects.all(ReplicaSet).values()])
    owner_key = next(
        (owner_key for owner_key in ownership.owner_chain(pod) if owner_key.kind in ("Deployment", "DaemonSet")), None
    )
    if owner_key is None:
        return None
    old_pods = _old_pods(blocked_pod, pod, owner_key, ownership)
    node = _node_if_pods_removed(blocked_pod, old_pods) if old_pods else None
    if node is None:
        return None
    return OldPods(owner_key, ownership.workload(owner_key), *_smallest_blocking_set(blocked_pod, old_pods, node))


def pod_revision(pod: Pod) -> tuple[str, str]:
    """Identify the revision of its workload that a pod belongs to."""
    owner = pod.metadata.controller
    return owner.name if owner else "", pod.metadata.labels.get("controller-revision-hash", "")


def _old_pods(blocked_pod: BlockedPod, pod: Pod, owner_key: WorkloadKey, ownership: Ownership) -> list[PodRecord]:
    """List the workload's bound pods from earlier revisions than `pod`."""
    pod_table = blocked_pod.session.cluster.pods
    workload_pods = [
        (pod_record, source_pod)
        for pod_record in pod_table.records
        if pod_record.namespace == pod.namespace
        and (source_pod := pod_record.pod.source) is not None
        and owner_key in ownership.owner_chain(source_pod)
    ]
    revision = pod_revision(pod)
    if blocked_pod.in_cluster and all(pod_revision(source_pod) != revision for _, source_pod in workload_pods):
        return []  # one more replica of a workload that is not being rolled out
    other_revision_pods = [
        pod_record
        for pod_record, source_pod in workload_pods
        if pod_revision(source_pod) != revision and pod_table.node[pod_record.id] >= 0
    ]
    workload, replica_set = ownership.workload(owner_key), ownership.workload(ownership.owner_chain(pod)[0])
    if isinstance(workload, Deployment) and isinstance(replica_set, ReplicaSet):
        return other_revision_pods if is_same_template(workload.spec.template, replica_set.spec.template) else []
    creation_timestamp = pod.metadata.creation_timestamp
    return [
        r
        for r in other_revision_pods
        if not creation_timestamp or (r.pod.metadata.creation_timestamp or "") <= creation_timestamp
    ]


def _smallest_blocking_set(
    blocked_pod: BlockedPod, old_pods: list[PodRecord], node: str
) -> tuple[list[PodRecord], str]:
    """Look for a smaller set of old pods whose removal is enough, preferring those already terminating."""
    terminating_pods = [pod_record for pod_record in old_pods if pod_record.pod.is_terminating]
    pods_on_node = [pod_record for pod_record in old_pods if pod_record.pod.node_name == node]
    single_pod_sets = [[pod_record] for pod_record in (pods_on_node or old_pods)[:_MAX_SINGLE_TRIALS]]
    for pod_subset in (terminating_pods, *single_pod_sets, pods_on_node):
        if (
            0 < len(pod_subset) < len(old_pods)
            and (target_node := _node_if_pods_removed(blocked_pod, pod_subset)) is not None
        ):
            return pod_subset, target_node
    return old_pods, node


def _node_if_pods_removed(blocked_pod: BlockedPod, removed_records: Sequence[PodRecord]) -> str | None:
    session = blocked_pod.session
    with session.cluster.fork():
        for pod_record in removed_records:
            remove_existing_pod(session, pod_record)
        with evaluate_pod(session, blocked_pod.pod, blocked_pod.other_members) as decision:
            return decision.selected_node if isinstance(decision, Decision) else None
