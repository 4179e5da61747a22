"""Evaluate a pod that is scheduled together with its pod group."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_groups import CompositePodGroup, PodGroup
from kschedctl.scheduler.cache.pod_group_members import (
    GroupKey,
    GroupMembers,
    pod_group_key,
    workload_gang_key,
)
from kschedctl.scheduler.cache.pod_group_tree import AnyGroup, group_and_ancestors, leaf_groups
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.cycle.apply_decision import place_pod
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.scheduler.cycle.group_summary import GroupPlacementSummary, GroupSummary, MemberSummary
from kschedctl.scheduler.gangs.decision import GroupDecision, GroupOutcome, MemberDecision
from kschedctl.scheduler.gangs.group import QueuedGroup
from kschedctl.scheduler.gangs.queue_run import QueueRun
from kschedctl.scheduler.plugins.gang_scheduling import GangScheduling
from kschedctl.simulation.gang_cycle import evaluate_gang_member, pending_gang_members
from kschedctl.simulation.new_pods import NewPods
from kschedctl.simulation.pod_groups import GROUP_GATED_MESSAGE
from kschedctl.simulation.session import Session
from kschedctl.simulation.tracked_pod import BlockedDecision


@contextmanager
def evaluate_new_member(
    session: Session, pod: Pod, new_pods: Sequence[Pod]
) -> Iterator[Decision | AdmissionRejection]:
    """Like `evaluate_member`, for a new pod. Yield `AdmissionRejection` if the API server would reject it.

    `new_pods` lists the pods that are created with it, in order, and may include the pod itself.
    """
    with session.cluster.fork():
        pods = new_pods if pod in new_pods else (*new_pods, pod)
        records = NewPods(session).enter(pods)
        if not isinstance(own := records[pods.index(pod)], PodRecord):
            yield own.updated() if isinstance(own, BlockedDecision) else own
            return
        for record in records:
            if isinstance(record, PodRecord):
                GroupMembers.for_cluster(session.cluster).add_queued_pod(record)
        blocked = [
            d
            for d in records
            if isinstance(d, BlockedDecision) and d.pod.pod.spec.pod_group == own.pod.spec.pod_group
        ]
        with evaluate_member(session, own) as decision:
            # A group that lacks members is kept out of the queue by whatever blocks them.
            yield blocked[0].updated(pod=own) if blocked and decision.outcome is Outcome.GATED else decision


@contextmanager
def evaluate_member(session: Session, pod: PodRecord) -> Iterator[Decision]:
    """Yield the decision for an unbound member. Inside the block, the members before it are placed."""
    cluster = session.cluster
    with cluster.fork():
        GroupMembers.for_cluster(cluster).add_queued_pod(pod)
        if (
            workload_gang_key(pod) is not None
            and pod_group_key(pod) is None
            and not _is_not_queued(session, pod)
        ):
            with evaluate_gang_member(session, pod) as gang_decision:
                yield gang_decision
            return
        decision = _decide_for_group(session, pod)
        if decision is None:
            yield _gated_decision(session, pod)
            return
        group_result = summarize_group(decision)  # before the earlier members are placed
        for member in decision.members():
            if member.pod.id == pod.id:
                yield _member_decision(member, decision).updated(group=group_result)
                return
            if member.attempt is not None and member.attempt.placed_row is not None:
                place_pod(member.attempt.decision)


def _is_not_queued(session: Session, pod: PodRecord) -> bool:
    """Return whether a member stays out of the scheduling queue."""
    framework = session.scheduler.framework(pod.pod.spec.scheduler_name)
    return framework is None or pod.pod.is_terminating or bool(framework.pre_enqueue(pod, session.cluster))


def pending_members(session: Session, pod: PodRecord) -> list[PodRecord]:
    """Return the pending pods of a pod's gang or top-level group, including the pod."""
    if (key := pod_group_key(pod)) is None:
        return pending_gang_members(session, pod)
    cluster, members = session.cluster, GroupMembers.for_cluster(session.cluster)
    root = group_and_ancestors(cluster, key)[-1:]
    with cluster.fork():
        members.add_queued_pod(pod)
        return [
            record
            for record in cluster.pods.records
            if (group_key := pod_group_key(record)) is not None
            and (group_key == key or group_and_ancestors(cluster, group_key)[-1:] == root)
            if record.id in members.known_pod_ids(group_key)
            and cluster.pods.node[record.id] < 0
            and not record.pod.node_name
        ]


def _decide_for_group(session: Session, pod: PodRecord) -> GroupDecision | None:
    """Decide for a pod's group, ignoring other pending pods. Return None if the group is not attempted."""
    if pod_group_key(pod) is None:
        return None
    run = QueueRun(session.scheduler, session.cluster)
    for record in pending_members(session, pod):
        if session.scheduler.framework(record.pod.spec.scheduler_name) is not None:
            run.add(record)
    entity = run.pop()
    if not isinstance(entity, QueuedGroup) or all(member.id != pod.id for member in entity.pods()):
        return None
    decision = run.decide(entity)
    return decision if isinstance(decision, GroupDecision) else None


def _member_decision(member: MemberDecision, group: GroupDecision) -> Decision:
    """Return a member's decision, adjusted for the outcome of its group."""
    if member.attempt is None:
        outcome = Outcome.ERROR if member.error else Outcome.UNSCHEDULABLE
        message = member.message if member.error else ""
        return Decision(
            member.pod,
            group.cluster,
            outcome,
            message,
            group.framework,
            event="" if message else member.message,
        )
    decision = member.attempt.decision
    if member.selected_row is not None or (member.is_own_failure and not member.error):
        return decision
    if member.error:
        return decision.updated(outcome=Outcome.ERROR, message=member.message, selected=None)
    return decision.updated(
        outcome=Outcome.UNSCHEDULABLE, event=member.message, selected=None, tied=None, scores=None
    )


def summarize_group(decision: GroupDecision) -> GroupSummary:
    """Summarize a group's scheduling attempt."""
    root, names, records = decision.root, decision.cluster.nodes.names, decision.cluster.pods.records
    members = GroupMembers.for_cluster(decision.cluster)
    leaves = list(root.leaves())
    waiting = any(verdict.outcome is GroupOutcome.WAITING for verdict in decision.verdicts)
    return GroupSummary(
        kind="CompositePodGroup" if root.is_composite else "PodGroup",
        name=root.full_name,
        exists=root.api_object is not None,
        minimum=root.min_count if _enforces_min_count(decision) else None,
        topology_key=root.topology_key,
        member_count=sum(len(members.known_pod_ids(leaf.key)) for leaf in leaves),
        running_count=sum(len(members.scheduled_pod_ids(leaf.key)) for leaf in leaves),
        outcome=decision.root_verdict.outcome.value,
        message=decision.root_verdict.message,
        placement=decision.root_verdict.placement,
        placements=tuple(
            GroupPlacementSummary(
                placement.placement.name, placement.feasible, placement.message, placement.total
            )
            for placement in decision.root_verdict.placements
        ),
        members=tuple(
            _summarize_member(member, verdict.group, names, waiting=waiting)
            for verdict in decision.verdicts
            for member in verdict.members
        ),
        victims=tuple(sorted(records[pod].full_name for pod in decision.victims)),
    )


def _enforces_min_count(decision: GroupDecision) -> bool:
    """Return whether minCount is enforced. A profile can disable the GangScheduling plugin."""
    return decision.framework is None or decision.framework.has_plugin(GangScheduling.spec.name)


def _summarize_member(
    member: MemberDecision, group: QueuedGroup, names: Sequence[str], *, waiting: bool
) -> MemberSummary:
    attempt = member.attempt
    row = member.selected_row
    if row is None and attempt is not None:
        row = attempt.placed_row
    node = None if row is None else names[row]
    return MemberSummary(
        pod=member.pod.full_name,
        group=group.full_name,
        node=member.nomination or node if waiting else node,
        bound=member.selected_row is not None,
        tried=attempt is not None,
        text="" if member.selected_row is not None else member.message,
    )


def _gated_decision(session: Session, pod: PodRecord) -> Decision:
    """Return the decision for a member whose group is not attempted because it or another member is gated."""
    decision = session.scheduler.decide(pod, session.cluster)
    key = pod_group_key(pod)
    if key is None or decision.outcome in (Outcome.NO_PROFILE, Outcome.TERMINATING):
        return decision
    if decision.outcome is not Outcome.GATED:
        decision = Decision(pod, session.cluster, Outcome.GATED, GROUP_GATED_MESSAGE, decision.framework)
    return replace(decision, group=_summarize_gated_group(session.cluster, key, decision.message))


def _summarize_gated_group(cluster: ClusterState, key: GroupKey, text: str) -> GroupSummary:
    """Summarize a gated group: its topmost existing ancestor, or the group itself if it is missing."""
    members = GroupMembers.for_cluster(cluster)
    ancestors = group_and_ancestors(cluster, key)
    root = ancestors[-1] if ancestors else None
    leaves = list(leaf_groups(cluster, root)) if root is not None else []
    keys = [(leaf.namespace, leaf.name) for leaf in leaves] or [key]
    composite = isinstance(root, CompositePodGroup)
    return GroupSummary(
        kind="CompositePodGroup" if composite else "PodGroup",
        name="/".join(key) if root is None else root.full_name,
        exists=root is not None,
        minimum=None if root is None else _min_count(root),
        topology_key=None if root is None else root.spec.topology_key,
        member_count=sum(len(members.known_pod_ids(leaf_key)) for leaf_key in keys),
        running_count=sum(len(members.scheduled_pod_ids(leaf_key)) for leaf_key in keys),
        outcome=GroupOutcome.GATED.value,
        message=text,
    )


def _min_count(group: AnyGroup) -> int | None:
    return group.spec.min_count if isinstance(group, PodGroup) else group.spec.min_group_count
