"""Gang scheduling in Kubernetes 1.35: members of a Workload's gang are bound once minCount of them fit."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from itertools import takewhile

from msgspec.structs import replace

from kschedctl.cluster.group_members import GangKey, GroupMembers, gang_of
from kschedctl.cluster.pods import PodRecord
from kschedctl.gangs.decision import GroupOutcome
from kschedctl.objects.groups import Workload
from kschedctl.plugins.gang_scheduling import PATIENCE, TOO_FEW_PLACED, GangScheduling
from kschedctl.scheduling.decision import Decision, Outcome
from kschedctl.scheduling.effects import place
from kschedctl.scheduling.group_answer import GroupAnswer, MemberAnswer
from kschedctl.simulation.session import Session

_TIMED_OUT = (
    f"rejected due to timeout after waiting {PATIENCE // 60:.0f}m0s at plugin {GangScheduling.spec.name}"
)


@contextmanager
def judging_gang_member(session: Session, pod: PodRecord) -> Iterator[Decision]:
    """Yield the decision for an unbound, ungated gang member, with the members before it already placed.

    The caller undoes those placements.
    """
    cluster, key = session.cluster, gang_of(pod)
    assert key is not None
    minimum = _minimum(session, key)
    if minimum is None:
        yield session.scheduler.decide(pod, cluster)
        return
    running, pending = len(GroupMembers.of(cluster).scheduled(key)), gang_members(session, pod)
    with cluster.fork():
        answers = [_schedule_member(session, record) for record in pending]
    complete = running + sum(answer.node is not None for answer in answers) >= minimum
    message = "" if complete else TOO_FEW_PLACED
    group = GroupAnswer(
        kind="Workload",
        name="/".join(part for part in key if part),
        exists=True,
        minimum=minimum,
        topology_key=None,
        known=running + len(answers),
        running=running,
        outcome=(GroupOutcome.SCHEDULED if complete else GroupOutcome.UNSCHEDULABLE).value,
        message=message,
        members=tuple(a if a.node is None else replace(a, bound=complete, text=message) for a in answers),
    )
    for earlier in takewhile(lambda record: record.id != pod.id, pending):
        _schedule_member(session, earlier)
    own = session.scheduler.decide(pod, cluster)
    if own.outcome is Outcome.SCHEDULED and not complete:
        own = own.with_(
            outcome=Outcome.UNSCHEDULABLE, event=_TIMED_OUT, selected=None, tied=None, scores=None
        )
    yield own.with_(group=group)


def _minimum(session: Session, key: GangKey) -> int | None:
    """Return minCount, or None if the group has no gang policy."""
    workload = session.cluster.objects.find(Workload, key[1], key[0])
    groups = () if workload is None else workload.spec.pod_groups
    policy = next((group.policy for group in groups if group.name == key[2]), None)
    return None if policy is None or policy.gang is None else policy.gang.min_count


def gang_members(session: Session, pod: PodRecord) -> list[PodRecord]:
    """Return the pending members of a pod's gang, if it has one, in scheduling order."""
    if (key := gang_of(pod)) is None:
        return []
    members = GroupMembers.of(session.cluster)
    pending = set(members.known(key)).difference(members.scheduled(key))
    return sorted((session.cluster.pods.records[i] for i in pending), key=lambda r: (-r.priority, r.id))


def _schedule_member(session: Session, pod: PodRecord) -> MemberAnswer:
    """Try to schedule a member, and reserve its node if it fits."""
    decision = session.scheduler.decide(pod, session.cluster)
    node = None
    if decision.outcome is Outcome.SCHEDULED and place(decision) is None:
        node = decision.selected_node
    text = "" if node is not None else decision.event or decision.message
    return MemberAnswer(pod.full_name, pod.pod.spec.pod_group, node, bound=False, tried=True, text=text)
