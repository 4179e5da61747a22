"""Gang scheduling in Kubernetes 1.35: members of a Workload's gang are bound once minCount of them fit."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from itertools import takewhile

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_group_members import GangKey, GroupMembers, workload_gang_key
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.apply_decision import place_pod
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.group_summary import GroupSummary, MemberSummary
from kschedctl.control_plane.scheduler.gangs.decision import GroupOutcome
from kschedctl.control_plane.scheduler.plugins.gang_scheduling import (
    PERMIT_TIMEOUT_SECONDS,
    REASON_TOO_FEW_AT_PERMIT,
    GangScheduling,
)
from kschedctl.objects.pod_groups import Workload
from kschedctl.simulation.session import Session

_PERMIT_TIMEOUT_MESSAGE = (
    f"rejected due to timeout after waiting {PERMIT_TIMEOUT_SECONDS // 60:.0f}m0s at plugin {GangScheduling.spec.name}"
)


@contextmanager
def evaluate_gang_member(session: Session, pod: PodRecord) -> Iterator[Decision]:
    """Yield the decision for an unbound, ungated gang member, with the members before it already placed.

    The caller undoes those placements.
    """
    cluster = session.cluster
    gang_key = workload_gang_key(pod)
    assert gang_key is not None
    min_count = _min_count(session, gang_key)
    if min_count is None:
        yield session.scheduler.decide(pod, cluster)
        return
    running_count = len(GroupMembers.for_cluster(cluster).scheduled_pod_ids(gang_key))
    pending_members = pending_gang_members(session, pod)
    with cluster.fork():
        member_results = [_schedule_member(session, pod_record) for pod_record in pending_members]
    has_quorum = running_count + sum(member_result.node is not None for member_result in member_results) >= min_count
    message = "" if has_quorum else REASON_TOO_FEW_AT_PERMIT
    group_summary = GroupSummary(
        kind="Workload",
        name="/".join(key_segment for key_segment in gang_key if key_segment),
        exists=True,
        minimum=min_count,
        topology_key=None,
        member_count=running_count + len(member_results),
        running_count=running_count,
        outcome=(GroupOutcome.SCHEDULED if has_quorum else GroupOutcome.UNSCHEDULABLE).value,
        message=message,
        members=tuple(
            member_summary if member_summary.node is None else replace(member_summary, bound=has_quorum, text=message)
            for member_summary in member_results
        ),
    )
    for earlier_member in takewhile(lambda pod_record: pod_record.id != pod.id, pending_members):
        _schedule_member(session, earlier_member)
    decision = session.scheduler.decide(pod, cluster)
    if decision.outcome is Outcome.SCHEDULED and not has_quorum:
        decision = decision.updated(
            outcome=Outcome.UNSCHEDULABLE, event=_PERMIT_TIMEOUT_MESSAGE, selected=None, tied=None, scores=None
        )
    yield decision.updated(group=group_summary)


def _min_count(session: Session, gang_key: GangKey) -> int | None:
    """Return minCount, or None if the group has no gang policy."""
    workload = session.cluster.objects.find(Workload, gang_key[1], gang_key[0])
    pod_groups = () if workload is None else workload.spec.pod_groups
    group_policy = next((pod_group.policy for pod_group in pod_groups if pod_group.name == gang_key[2]), None)
    return None if group_policy is None or group_policy.gang is None else group_policy.gang.min_count


def pending_gang_members(session: Session, pod: PodRecord) -> list[PodRecord]:
    """Return the pending members of a pod's gang, if it has one, in scheduling order."""
    if (gang_key := workload_gang_key(pod)) is None:
        return []
    members = GroupMembers.for_cluster(session.cluster)
    pending_pod_ids = set(members.known_pod_ids(gang_key)).difference(members.scheduled_pod_ids(gang_key))
    return sorted(
        (session.cluster.pods.records[i] for i in pending_pod_ids), key=lambda record: (-record.priority, record.id)
    )


def _schedule_member(session: Session, pod: PodRecord) -> MemberSummary:
    """Try to schedule a member, and reserve its node if it fits."""
    decision = session.scheduler.decide(pod, session.cluster)
    node = None
    if decision.outcome is Outcome.SCHEDULED and place_pod(decision) is None:
        node = decision.selected_node
    failure_text = "" if node is not None else decision.event or decision.message
    return MemberSummary(pod.full_name, pod.pod.spec.pod_group, node, bound=False, tried=True, text=failure_text)
