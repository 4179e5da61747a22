"""Evaluate a pod that is scheduled together with its pod group."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from msgspec.structs import replace

from kschedctl.admission.invalid import Invalid
from kschedctl.cluster.group_members import GroupKey, GroupMembers, gang_of, group_of
from kschedctl.cluster.group_tree import AnyGroup, ancestry, leaves_below
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.gangs.decision import GroupDecision, GroupOutcome, MemberDecision
from kschedctl.gangs.group import Group
from kschedctl.gangs.run import QueueRun
from kschedctl.objects.groups import CompositePodGroup, PodGroup
from kschedctl.objects.pod import Pod
from kschedctl.plugins.gang_scheduling import GangScheduling
from kschedctl.scheduling.decision import Decision, Outcome
from kschedctl.scheduling.effects import place
from kschedctl.scheduling.group_answer import GroupAnswer, GroupPlacementAnswer, MemberAnswer
from kschedctl.simulation.gang_cycle import gang_members, judging_gang_member
from kschedctl.simulation.new_pods import NewPods
from kschedctl.simulation.pod_groups import OTHERS_GATED
from kschedctl.simulation.session import Session
from kschedctl.simulation.task import BlockedDecision


@contextmanager
def judging_new_member(session: Session, pod: Pod, asked: Sequence[Pod]) -> Iterator[Decision | Invalid]:
    """Like `judging_member`, for a new pod. Yield `Invalid` if the API server would reject it.

    `asked` lists the pods that are created with it, in order, and may include the pod itself.
    """
    with session.cluster.fork():
        pods = asked if pod in asked else (*asked, pod)
        entered = NewPods(session).enter(pods)
        if not isinstance(own := entered[pods.index(pod)], PodRecord):
            yield own.with_() if isinstance(own, BlockedDecision) else own
            return
        for record in entered:
            if isinstance(record, PodRecord):
                GroupMembers.of(session.cluster).arrive(record)
        blocked = [
            d
            for d in entered
            if isinstance(d, BlockedDecision) and d.pod.pod.spec.pod_group == own.pod.spec.pod_group
        ]
        with judging_member(session, own) as decision:
            # A group that lacks members is kept out of the queue by whatever blocks them.
            yield blocked[0].with_(pod=own) if blocked and decision.outcome is Outcome.GATED else decision


@contextmanager
def judging_member(session: Session, pod: PodRecord) -> Iterator[Decision]:
    """Yield the decision for an unbound member. Inside the block, the members before it are placed."""
    cluster = session.cluster
    with cluster.fork():
        GroupMembers.of(cluster).arrive(pod)
        if gang_of(pod) is not None and group_of(pod) is None and not _is_kept_out(session, pod):
            with judging_gang_member(session, pod) as found:
                yield found
            return
        decision = _decide_for_group(session, pod)
        if decision is None:
            yield _without_cycle(session, pod)
            return
        answer = group_answer(decision)  # before the earlier members are placed
        for member in decision.members():
            if member.pod.id == pod.id:
                yield _in_group(member, decision).with_(group=answer)
                return
            if member.attempt is not None and member.attempt.placed is not None:
                place(member.attempt.decision)


def _is_kept_out(session: Session, pod: PodRecord) -> bool:
    """Return whether a member stays out of the scheduling queue."""
    framework = session.scheduler.framework(pod.pod.spec.scheduler_name)
    return framework is None or pod.pod.is_terminating or bool(framework.pre_enqueue(pod, session.cluster))


def waiting_members(session: Session, pod: PodRecord) -> list[PodRecord]:
    """Return the pending pods of a pod's gang or top-level group, including the pod."""
    if (key := group_of(pod)) is None:
        return gang_members(session, pod)
    cluster, members = session.cluster, GroupMembers.of(session.cluster)
    root = ancestry(cluster, key)[-1:]
    with cluster.fork():
        members.arrive(pod)
        return [
            record
            for record in cluster.pods.records
            if (own := group_of(record)) is not None and (own == key or ancestry(cluster, own)[-1:] == root)
            if record.id in members.known(own)
            and cluster.pods.node[record.id] < 0
            and not record.pod.node_name
        ]


def _decide_for_group(session: Session, pod: PodRecord) -> GroupDecision | None:
    """Decide for a pod's group, ignoring other pending pods. Return None if the group is not attempted."""
    if group_of(pod) is None:
        return None
    run = QueueRun(session.scheduler, session.cluster)
    for record in waiting_members(session, pod):
        if session.scheduler.framework(record.pod.spec.scheduler_name) is not None:
            run.enter(record)
    entity = run.pop()
    if not isinstance(entity, Group) or all(member.id != pod.id for member in entity.pods()):
        return None
    decision = run.decide(entity)
    return decision if isinstance(decision, GroupDecision) else None


def _in_group(member: MemberDecision, group: GroupDecision) -> Decision:
    """Return a member's decision, adjusted for the outcome of its group."""
    if member.attempt is None:
        outcome = Outcome.ERROR if member.error else Outcome.UNSCHEDULABLE
        message = member.text if member.error else ""
        return Decision(
            member.pod, group.cluster, outcome, message, group.framework, event="" if message else member.text
        )
    own = member.attempt.decision
    if member.selected is not None or (member.own and not member.error):
        return own
    if member.error:
        return own.with_(outcome=Outcome.ERROR, message=member.text, selected=None)
    return own.with_(outcome=Outcome.UNSCHEDULABLE, event=member.text, selected=None, tied=None, scores=None)


def group_answer(decision: GroupDecision) -> GroupAnswer:
    """Summarize a group's scheduling attempt."""
    root, names, records = decision.root, decision.cluster.nodes.names, decision.cluster.pods.records
    members = GroupMembers.of(decision.cluster)
    leaves = list(root.leaves())
    waiting = any(verdict.outcome is GroupOutcome.WAITING for verdict in decision.verdicts)
    return GroupAnswer(
        kind="CompositePodGroup" if root.is_composite else "PodGroup",
        name=root.full_name,
        exists=root.spec_of is not None,
        minimum=root.minimum if _enforces_minimum(decision) else None,
        topology_key=root.topology_key,
        known=sum(len(members.known(leaf.key)) for leaf in leaves),
        running=sum(len(members.scheduled(leaf.key)) for leaf in leaves),
        outcome=decision.verdict.outcome.value,
        message=decision.verdict.message,
        placement=decision.verdict.placement,
        placements=tuple(
            GroupPlacementAnswer(found.placement.name, found.feasible, found.message, found.total)
            for found in decision.verdict.placements
        ),
        members=tuple(
            _member_answer(member, verdict.group, names, waiting=waiting)
            for verdict in decision.verdicts
            for member in verdict.members
        ),
        victims=tuple(sorted(records[pod].full_name for pod in decision.victims)),
    )


def _enforces_minimum(decision: GroupDecision) -> bool:
    """Return whether minCount is enforced. A profile can disable the GangScheduling plugin."""
    return decision.framework is None or decision.framework.has(GangScheduling.spec.name)


def _member_answer(
    member: MemberDecision, group: Group, names: Sequence[str], *, waiting: bool
) -> MemberAnswer:
    attempt = member.attempt
    row = member.selected
    if row is None and attempt is not None:
        row = attempt.placed
    node = None if row is None else names[row]
    return MemberAnswer(
        pod=member.pod.full_name,
        group=group.full_name,
        node=member.nomination or node if waiting else node,
        bound=member.selected is not None,
        tried=attempt is not None,
        text="" if member.selected is not None else member.text,
    )


def _without_cycle(session: Session, pod: PodRecord) -> Decision:
    """Return the decision for a member whose group is not attempted because it or another member is gated."""
    alone = session.scheduler.decide(pod, session.cluster)
    key = group_of(pod)
    if key is None or alone.outcome in (Outcome.NO_PROFILE, Outcome.TERMINATING):
        return alone
    if alone.outcome is not Outcome.GATED:
        alone = Decision(pod, session.cluster, Outcome.GATED, OTHERS_GATED, alone.framework)
    return replace(alone, group=_gated_answer(session.cluster, key, alone.message))


def _gated_answer(cluster: ClusterState, key: GroupKey, text: str) -> GroupAnswer:
    """Summarize a gated group: its topmost existing ancestor, or the group itself if it is missing."""
    members = GroupMembers.of(cluster)
    above = ancestry(cluster, key)
    root = above[-1] if above else None
    leaves = list(leaves_below(cluster, root)) if root is not None else []
    keys = [(leaf.namespace, leaf.name) for leaf in leaves] or [key]
    composite = isinstance(root, CompositePodGroup)
    return GroupAnswer(
        kind="CompositePodGroup" if composite else "PodGroup",
        name="/".join(key) if root is None else root.full_name,
        exists=root is not None,
        minimum=None if root is None else _minimum(root),
        topology_key=None if root is None else root.spec.topology_key,
        known=sum(len(members.known(one)) for one in keys),
        running=sum(len(members.scheduled(one)) for one in keys),
        outcome=GroupOutcome.GATED.value,
        message=text,
    )


def _minimum(group: AnyGroup) -> int | None:
    return group.spec.min_count if isinstance(group, PodGroup) else group.spec.min_group_count
