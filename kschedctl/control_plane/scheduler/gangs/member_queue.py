"""The 1.36 queue. Members are queued individually, and popping one also pops the rest of its group."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupMembers, pod_group_key
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.queue_state import MemberState
from kschedctl.objects.pod_groups import PodGroup


class _QueuedMember(Struct, eq=False):
    """A queued pod.

    Attributes:
        pod: The pod.
        timestamp: When it arrived or last failed, on a logical clock.
        first_active_at: When it first became active, if it has.
        state: The subqueue that it is in.
    """

    pod: PodRecord
    timestamp: int
    first_active_at: int | None = None
    state: MemberState = MemberState.GATED


class MemberQueue:
    """A queue of pods, ordered by priority and then by waiting time."""

    def __init__(self, scheduler: Scheduler, cluster: ClusterState) -> None:
        self._scheduler = scheduler
        self._cluster = cluster
        self._group_members = GroupMembers.for_cluster(cluster)
        self._queued_members: dict[int, _QueuedMember] = {}
        self._clock = 0

    def _tick(self) -> int:
        self._clock += 1
        return self._clock

    def add(self, pod: PodRecord) -> None:
        """Add a pod and rerun PreEnqueue for its gated siblings, since it may complete the gang."""
        self._queued_members[pod.id] = queued_member = _QueuedMember(pod, self._tick())
        self._run_pre_enqueue(queued_member)
        group_key = pod_group_key(pod)
        if group_key is not None:
            for member in self._members_in_states(group_key, MemberState.GATED):
                self._run_pre_enqueue(member)

    def _members_in_states(self, group_key: tuple[str, str], *states: MemberState) -> list[_QueuedMember]:
        """Return a group's queued members in `states`, longest waiting first."""
        members = map(self._queued_members.get, self._group_members.known_pod_ids(group_key))
        matching_members = (member for member in members if member is not None and member.state in states)
        return sorted(matching_members, key=lambda member: member.timestamp)

    def _run_pre_enqueue(self, member: _QueuedMember) -> bool:
        framework = self._scheduler.framework(member.pod.pod.spec.scheduler_name)
        assert framework is not None
        if framework.pre_enqueue(member.pod, self._cluster) is not None:
            member.state = MemberState.GATED
            return False
        if member.first_active_at is None:
            member.first_active_at = self._tick()
            if node := member.pod.pod.nominated_node_name:
                self._cluster.nominate(member.pod.id, node)
        member.state = MemberState.ACTIVE
        return True

    def pop(self) -> PodRecord | QueuedGroup | None:
        """Remove and return the next pod or group, or None if none is active."""
        active_members = [member for member in self._queued_members.values() if member.state is MemberState.ACTIVE]
        if not active_members:
            return None
        next_member = min(active_members, key=lambda member: (-member.pod.priority, member.timestamp))
        group_key = pod_group_key(next_member.pod)
        if group_key is None:
            next_member.state = MemberState.OUT
            return next_member.pod
        candidates = self._members_in_states(group_key, MemberState.ACTIVE, MemberState.GATED, MemberState.BACKING_OFF)
        members = [
            queued for queued in candidates if queued.state is MemberState.ACTIVE or self._run_pre_enqueue(queued)
        ]
        members.sort(key=lambda member: (-member.pod.priority, member.first_active_at or 0))
        for member in members:
            member.state = MemberState.OUT
        pod_group = self._cluster.objects.find(PodGroup, group_key[1], group_key[0])
        return QueuedGroup(group_key, pod_group, tuple(member.pod for member in members))

    def requeue_failed(self, pod: PodRecord) -> None:
        """Requeue a failed pod with backoff."""
        queued_member = self._queued_members[pod.id]
        queued_member.timestamp = self._tick()
        queued_member.state = MemberState.BACKING_OFF

    def activate(self, pods: Iterable[PodRecord]) -> None:
        """Activate gated or backing-off pods that pass PreEnqueue."""
        for pod in pods:
            queued_member = self._queued_members[pod.id]
            if queued_member.state in (MemberState.GATED, MemberState.BACKING_OFF):
                self._run_pre_enqueue(queued_member)

    def on_permit_wait(self, group: QueuedGroup) -> None:
        """Activate the group's requeued members because a placed member is waiting at Permit."""
        requeued_members = self._members_in_states(group.key, MemberState.BACKING_OFF, MemberState.GATED)
        self.activate(member.pod for member in requeued_members)

    def on_cycle_end(self, *, succeeded: bool) -> None:
        """Do nothing, because failed members were already requeued individually."""
