"""The 1.37 queue, in which all pending members of a top-level group form one entry."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupKey, pod_group_key
from kschedctl.control_plane.scheduler.cache.pod_group_tree import AnyGroup, group_and_ancestors, missing_ancestor
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup, build_group_hierarchy
from kschedctl.control_plane.scheduler.gangs.queue_state import MemberState


class _Member(Struct, eq=False):
    """A queued pod.

    Attributes:
        pod: The pod.
        timestamp: When it arrived or last failed, on a logical clock.
        attempts: The number of cycles that it has been in.
    """

    pod: PodRecord
    timestamp: int
    attempts: int = 0


class _QueueEntry(Struct, eq=False):
    """A queue entry: a single pod, or the members of a top-level group.

    Attributes:
        root: The group, or None for an ungrouped pod.
        timestamp: When its first member arrived or it last failed.
        members: The members, unordered.
        state: The subqueue that it is in.
    """

    root: AnyGroup | None
    timestamp: int
    members: list[_Member] = field(default_factory=list)
    state: MemberState = MemberState.GATED

    @property
    def priority(self) -> int:
        """The group's priority, or the pod's if it has no group."""
        return self.members[0].pod.priority if self.root is None else self.root.spec.priority or 0


_EntryKey = tuple[str, ...]


def _entry_key(root: AnyGroup) -> _EntryKey:
    return type(root).__name__, root.namespace, root.name


def _member_order(member: _Member) -> tuple[int, int, int, str]:
    return -member.pod.priority, -member.attempts, member.timestamp, member.pod.name


class GroupQueue:
    """A queue of pods and groups, ordered by priority and then by waiting time."""

    def __init__(self, scheduler: Scheduler, cluster: ClusterState) -> None:
        self._scheduler = scheduler
        self._cluster = cluster
        self._queue_entries: dict[_EntryKey, _QueueEntry] = {}
        self._members: dict[int, _Member] = {}
        self._in_flight_entry: _QueueEntry | None = None
        self._failed_members: list[_Member] = []
        self._clock = 0

    def _tick(self) -> int:
        self._clock += 1
        return self._clock

    def add(self, pod: PodRecord) -> None:
        """Add a pod to its top-level group's entry. If any ancestor group is missing, hold the pod back."""
        if node := pod.pod.nominated_node_name:
            self._cluster.nominate(pod.id, node)
        member = self._members[pod.id] = _Member(pod, self._tick())
        group_key = pod_group_key(pod)
        if group_key is not None and missing_ancestor(self._cluster, group_key) is not None:
            return
        queue_entry = self._get_or_create_entry(member, group_key)
        queue_entry.members.append(member)
        self._run_pre_enqueue(queue_entry)

    def _get_or_create_entry(self, member: _Member, group_key: GroupKey | None) -> _QueueEntry:
        if group_key is None:
            queue_entry = self._queue_entries[("", str(member.pod.id))] = _QueueEntry(None, member.timestamp)
            return queue_entry
        root = group_and_ancestors(self._cluster, group_key)[-1]
        return self._queue_entries.setdefault(_entry_key(root), _QueueEntry(root, member.timestamp))

    def _run_pre_enqueue(self, queue_entry: _QueueEntry) -> None:
        """Run PreEnqueue for all members. One gated member gates the whole entry."""
        has_gated_member = any(self._is_gated(member.pod) for member in queue_entry.members)
        queue_entry.state = MemberState.GATED if has_gated_member else MemberState.ACTIVE

    def _is_gated(self, pod: PodRecord) -> bool:
        framework = self._scheduler.framework(pod.pod.spec.scheduler_name)
        assert framework is not None
        return framework.pre_enqueue(pod, self._cluster) is not None

    def pop(self) -> PodRecord | QueuedGroup | None:
        """Remove and return the next pod or group, or None if none is active."""
        entries = self._queue_entries
        active_keys = [key for key, entry in entries.items() if entry.state is MemberState.ACTIVE]
        if not active_keys:
            return None
        next_entry = entries.pop(min(active_keys, key=lambda key: (-entries[key].priority, entries[key].timestamp)))
        for member in next_entry.members:
            member.attempts += 1
        if next_entry.root is None:
            return next_entry.members[0].pod
        self._in_flight_entry = next_entry
        ordered_members = sorted(next_entry.members, key=_member_order)
        return build_group_hierarchy(next_entry.root, [member.pod for member in ordered_members], self._cluster)

    def requeue_failed(self, pod: PodRecord) -> None:
        """Requeue a failed pod. Group members are requeued together when their cycle ends."""
        member = self._members[pod.id]
        member.timestamp = self._tick()
        if self._in_flight_entry is not None:
            self._failed_members.append(member)
            return
        queue_entry = self._queue_entries[("", str(pod.id))] = _QueueEntry(None, self._tick(), [member])
        queue_entry.state = MemberState.BACKING_OFF

    def on_cycle_end(self, *, succeeded: bool) -> None:
        """Requeue the failed members: immediately if the group succeeded, and otherwise with backoff."""
        finished_entry = self._in_flight_entry
        self._in_flight_entry = None
        if finished_entry is None or not self._failed_members:
            return
        assert finished_entry.root is not None
        timestamp = finished_entry.timestamp if succeeded else self._tick()
        queue_entry = _QueueEntry(finished_entry.root, timestamp, self._failed_members, MemberState.BACKING_OFF)
        self._failed_members = []
        self._queue_entries[_entry_key(finished_entry.root)] = queue_entry
        if succeeded:
            self._run_pre_enqueue(queue_entry)

    def activate(self, pods: Iterable[PodRecord]) -> None:
        """Activate every waiting entry that contains one of `pods`."""
        pod_ids = {pod.id for pod in pods}
        for queue_entry in self._queue_entries.values():
            has_pod = any(member.pod.id in pod_ids for member in queue_entry.members)
            if has_pod and queue_entry.state is not MemberState.ACTIVE:
                self._run_pre_enqueue(queue_entry)

    def on_permit_wait(self, group: QueuedGroup) -> None:
        """Do nothing. Members are submitted together, so none has been requeued when one waits at Permit."""
