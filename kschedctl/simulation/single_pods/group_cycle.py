"""Evaluate a pod that is scheduled together with its pod group."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_group_members import (
    GroupKey,
    GroupMembers,
    pod_group_key,
    workload_gang_key,
)
from kschedctl.control_plane.scheduler.cache.pod_group_tree import AnyGroup, group_and_ancestors, leaf_groups
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.apply_decision import place_pod
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.group_summary import GroupPlacementSummary, GroupSummary, MemberSummary
from kschedctl.control_plane.scheduler.gangs.decision import GroupDecision, GroupOutcome, MemberDecision
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.queue_run import QueueRun
from kschedctl.control_plane.scheduler.plugins.gang_scheduling import GangScheduling
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_groups import CompositePodGroup, PodGroup
from kschedctl.simulation.pods.tracked_pod import BlockedDecision
from kschedctl.simulation.scheduler.pod_groups import GROUP_GATED_MESSAGE
from kschedctl.simulation.session import Session
from kschedctl.simulation.single_pods.gang_cycle import evaluate_gang_member, pending_gang_members
from kschedctl.simulation.single_pods.new_pods import NewPods


@contextmanager
def evaluate_new_member(
    session: Session, pod: Pod, new_pods: Sequence[Pod]
) -> Iterator[Decision | AdmissionRejection]:
    """Like `evaluate_member`, for a new pod. Yield `AdmissionRejection` if the API server would reject it.

    `new_pods` lists the pods that are created with it, in order, and may include the pod itself.
    """
    with session.cluster.fork():
        pods = new_pods if pod in new_pods else (*new_pods, pod)
        pod_records = NewPods(session).enter(pods)
        if not isinstance(own_record := pod_records[pods.index(pod)], PodRecord):
            yield own_record.updated() if isinstance(own_record, BlockedDecision) else own_record
            return
        for pod_record in pod_records:
            if isinstance(pod_record, PodRecord):
                GroupMembers.for_cluster(session.cluster).add_queued_pod(pod_record)
        blocked = (result for result in pod_records if isinstance(result, BlockedDecision))
        blocked_members = [
            result for result in blocked if result.pod.pod.spec.pod_group == own_record.pod.spec.pod_group
        ]
        with evaluate_member(session, own_record) as decision:
            # A group that lacks members is kept out of the queue by whatever blocks them.
            is_blocked = blocked_members and decision.outcome is Outcome.GATED
            yield blocked_members[0].updated(pod=own_record) if is_blocked else decision


@contextmanager
def evaluate_member(session: Session, pod: PodRecord) -> Iterator[Decision]:
    """Yield the decision for an unbound member. Inside the block, the members before it are placed."""
    cluster = session.cluster
    with cluster.fork():
        GroupMembers.for_cluster(cluster).add_queued_pod(pod)
        if workload_gang_key(pod) is not None and pod_group_key(pod) is None and not _is_not_queued(session, pod):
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
    if (own_group_key := pod_group_key(pod)) is None:
        return pending_gang_members(session, pod)
    cluster = session.cluster
    members = GroupMembers.for_cluster(session.cluster)
    root_group = group_and_ancestors(cluster, own_group_key)[-1:]
    with cluster.fork():
        members.add_queued_pod(pod)
        return [
            pod_record
            for pod_record in cluster.pods.records
            if (group_key := pod_group_key(pod_record)) is not None
            and (group_key == own_group_key or group_and_ancestors(cluster, group_key)[-1:] == root_group)
            if pod_record.id in members.known_pod_ids(group_key)
            and cluster.pods.node[pod_record.id] < 0
            and not pod_record.pod.node_name
        ]


def _decide_for_group(session: Session, pod: PodRecord) -> GroupDecision | None:
    """Decide for a pod's group, ignoring other pending pods. Return None if the group is not attempted."""
    if pod_group_key(pod) is None:
        return None
    queue_run = QueueRun(session.scheduler, session.cluster)
    for pod_record in pending_members(session, pod):
        if session.scheduler.framework(pod_record.pod.spec.scheduler_name) is not None:
            queue_run.add(pod_record)
    queued_entity = queue_run.pop()
    if not isinstance(queued_entity, QueuedGroup) or all(member.id != pod.id for member in queued_entity.pods()):
        return None
    decision = queue_run.decide(queued_entity)
    return decision if isinstance(decision, GroupDecision) else None


def _member_decision(member: MemberDecision, group_decision: GroupDecision) -> Decision:
    """Return a member's decision, adjusted for the outcome of its group."""
    if member.attempt is None:
        outcome = Outcome.ERROR if member.error else Outcome.UNSCHEDULABLE
        message = member.message if member.error else ""
        event = "" if member.error else member.message
        return Decision(member.pod, group_decision.cluster, outcome, message, group_decision.framework, event=event)
    decision = member.attempt.decision
    if member.selected_row is not None or (member.is_own_failure and not member.error):
        return decision
    if member.error:
        return decision.updated(outcome=Outcome.ERROR, message=member.message, selected=None)
    return decision.updated(
        outcome=Outcome.UNSCHEDULABLE, event=member.message, event_reasons=(), selected=None, tied=None, scores=None
    )


def summarize_group(decision: GroupDecision) -> GroupSummary:
    """Summarize a group's scheduling attempt."""
    root_group = decision.root
    node_names = decision.cluster.nodes.names
    pod_records = decision.cluster.pods.records
    members = GroupMembers.for_cluster(decision.cluster)
    leaf_pod_groups = list(root_group.leaves())
    is_group_waiting = any(verdict.outcome is GroupOutcome.WAITING for verdict in decision.verdicts)
    return GroupSummary(
        kind="CompositePodGroup" if root_group.is_composite else "PodGroup",
        name=root_group.full_name,
        exists=root_group.api_object is not None,
        minimum=root_group.min_count if _enforces_min_count(decision) else None,
        topology_key=root_group.topology_key,
        member_count=sum(len(members.known_pod_ids(leaf_group.key)) for leaf_group in leaf_pod_groups),
        running_count=sum(len(members.scheduled_pod_ids(leaf_group.key)) for leaf_group in leaf_pod_groups),
        outcome=decision.root_verdict.outcome.value,
        message=decision.root_verdict.message,
        placement=decision.root_verdict.placement,
        placements=tuple(
            GroupPlacementSummary(placement.placement.name, placement.feasible, placement.message, placement.total)
            for placement in decision.root_verdict.placements
        ),
        members=tuple(
            _summarize_member(member, verdict.group, node_names, is_group_waiting=is_group_waiting)
            for verdict in decision.verdicts
            for member in verdict.members
        ),
        victims=tuple(sorted(pod_records[pod].full_name for pod in decision.victims)),
    )


def _enforces_min_count(decision: GroupDecision) -> bool:
    """Return whether minCount is enforced. A profile can disable the GangScheduling plugin."""
    return decision.framework is None or decision.framework.has_plugin(GangScheduling.spec.name)


def _summarize_member(
    member: MemberDecision, group: QueuedGroup, node_names: Sequence[str], *, is_group_waiting: bool
) -> MemberSummary:
    attempt = member.attempt
    node_row = member.selected_row
    if node_row is None and attempt is not None:
        node_row = attempt.placed_row
    node = None if node_row is None else node_names[node_row]
    return MemberSummary(
        pod=member.pod.full_name,
        group=group.full_name,
        node=member.nomination or node if is_group_waiting else node,
        bound=member.selected_row is not None,
        tried=attempt is not None,
        text="" if member.selected_row is not None else member.message,
    )


def _gated_decision(session: Session, pod: PodRecord) -> Decision:
    """Return the decision for a member whose group is not attempted because it or another member is gated."""
    decision = session.scheduler.decide(pod, session.cluster)
    group_key = pod_group_key(pod)
    if group_key is None or decision.outcome in (Outcome.NO_PROFILE, Outcome.TERMINATING):
        return decision
    if decision.outcome is not Outcome.GATED:
        decision = Decision(pod, session.cluster, Outcome.GATED, GROUP_GATED_MESSAGE, decision.framework)
    return replace(decision, group=_summarize_gated_group(session.cluster, group_key, decision.message))


def _summarize_gated_group(cluster: ClusterState, group_key: GroupKey, gated_message: str) -> GroupSummary:
    """Summarize a gated group: its topmost existing ancestor, or the group itself if it is missing."""
    members = GroupMembers.for_cluster(cluster)
    ancestor_groups = group_and_ancestors(cluster, group_key)
    root_group = ancestor_groups[-1] if ancestor_groups else None
    leaf_pod_groups = list(leaf_groups(cluster, root_group)) if root_group is not None else []
    leaf_keys = [(leaf_group.namespace, leaf_group.name) for leaf_group in leaf_pod_groups] or [group_key]
    is_composite = isinstance(root_group, CompositePodGroup)
    return GroupSummary(
        kind="CompositePodGroup" if is_composite else "PodGroup",
        name="/".join(group_key) if root_group is None else root_group.full_name,
        exists=root_group is not None,
        minimum=None if root_group is None else _min_count(root_group),
        topology_key=None if root_group is None else root_group.spec.topology_key,
        member_count=sum(len(members.known_pod_ids(leaf_key)) for leaf_key in leaf_keys),
        running_count=sum(len(members.scheduled_pod_ids(leaf_key)) for leaf_key in leaf_keys),
        outcome=GroupOutcome.GATED.value,
        message=gated_message,
    )


def _min_count(group: AnyGroup) -> int | None:
    return group.spec.min_count if isinstance(group, PodGroup) else group.spec.min_group_count
