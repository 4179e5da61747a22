"""The 1.37 queue, in which all pending members of a top-level group form one entry."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import Struct, field

from kschedctl.scheduler.cache.pod_group_members import GroupKey, pod_group_key
from kschedctl.scheduler.cache.pod_group_tree import AnyGroup, group_and_ancestors, missing_ancestor
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.cycle.schedule_one import Scheduler
from kschedctl.scheduler.gangs.group import QueuedGroup, build_group_hierarchy
from kschedctl.scheduler.gangs.queue_state import MemberState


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


class GroupQueue:
    """A queue of pods and groups, ordered by priority and then by waiting time."""

    def __init__(self, scheduler: Scheduler, cluster: ClusterState) -> None:
        self._scheduler = scheduler
        self._cluster = cluster
        self._entries: dict[_EntryKey, _QueueEntry] = {}
        self._members: dict[int, _Member] = {}
        self._in_flight: _QueueEntry | None = None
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
        key = pod_group_key(pod)
        if key is not None and missing_ancestor(self._cluster, key) is not None:
            return
        entry = self._get_or_create_entry(member, key)
        entry.members.append(member)
        self._run_pre_enqueue(entry)

    def _get_or_create_entry(self, member: _Member, key: GroupKey | None) -> _QueueEntry:
        if key is None:
            entry = self._entries[("", str(member.pod.id))] = _QueueEntry(None, member.timestamp)
            return entry
        root = group_and_ancestors(self._cluster, key)[-1]
        return self._entries.setdefault(
            (type(root).__name__, root.namespace, root.name), _QueueEntry(root, member.timestamp)
        )

    def _run_pre_enqueue(self, entry: _QueueEntry) -> None:
        """Run PreEnqueue for all members. One gated member gates the whole entry."""
        gated = any(self._is_gated(member.pod) for member in entry.members)
        entry.state = MemberState.GATED if gated else MemberState.ACTIVE

    def _is_gated(self, pod: PodRecord) -> bool:
        framework = self._scheduler.framework(pod.pod.spec.scheduler_name)
        assert framework is not None
        return framework.pre_enqueue(pod, self._cluster) is not None

    def pop(self) -> PodRecord | QueuedGroup | None:
        """Remove and return the next pod or group, or None if none is active."""
        ready = [(key, entry) for key, entry in self._entries.items() if entry.state is MemberState.ACTIVE]
        if not ready:
            return None
        key, first = min(ready, key=lambda item: (-item[1].priority, item[1].timestamp))
        del self._entries[key]
        for member in first.members:
            member.attempts += 1
        if first.root is None:
            return first.members[0].pod
        self._in_flight = first
        ordered = sorted(first.members, key=lambda m: (-m.pod.priority, -m.attempts, m.timestamp, m.pod.name))
        return build_group_hierarchy(first.root, [member.pod for member in ordered], self._cluster)

    def requeue_failed(self, pod: PodRecord) -> None:
        """Requeue a failed pod. Group members are requeued together when their cycle ends."""
        member = self._members[pod.id]
        member.timestamp = self._tick()
        if self._in_flight is not None:
            self._failed_members.append(member)
            return
        entry = self._entries[("", str(pod.id))] = _QueueEntry(None, self._tick(), [member])
        entry.state = MemberState.BACKING_OFF

    def on_cycle_end(self, *, succeeded: bool) -> None:
        """Requeue the failed members: immediately if the group succeeded, and otherwise with backoff."""
        finished, self._in_flight = self._in_flight, None
        if finished is None or not self._failed_members:
            return
        assert finished.root is not None
        entry = _QueueEntry(
            finished.root, finished.timestamp if succeeded else self._tick(), self._failed_members
        )
        self._failed_members = []
        self._entries[(type(finished.root).__name__, finished.root.namespace, finished.root.name)] = entry
        entry.state = MemberState.BACKING_OFF
        if succeeded:
            self._run_pre_enqueue(entry)

    def activate(self, pods: Iterable[PodRecord]) -> None:
        """Activate every waiting entry that contains one of `pods`."""
        pod_ids = {pod.id for pod in pods}
        for entry in self._entries.values():
            has_pod = any(member.pod.id in pod_ids for member in entry.members)
            if has_pod and entry.state is not MemberState.ACTIVE:
                self._run_pre_enqueue(entry)

    def on_permit_wait(self, group: QueuedGroup) -> None:
        """Do nothing. Members are submitted together, so none has been requeued when one waits at Permit."""
