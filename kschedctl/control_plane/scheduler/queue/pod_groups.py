"""Queue and schedule pod groups during a run."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupKey, GroupMembers, pod_group_key
from kschedctl.control_plane.scheduler.cache.pod_group_tree import group_and_ancestors, leaf_groups, missing_ancestor
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.framework.versions import GroupCycle
from kschedctl.control_plane.scheduler.gangs.decision import GroupCondition, GroupDecision
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup, build_group_hierarchy
from kschedctl.control_plane.scheduler.plugins.gang_scheduling import GangScheduling
from kschedctl.control_plane.scheduler.queue.queued_pod import QueuedPod
from kschedctl.control_plane.scheduler.queue.scheduler_cache import SchedulerCache
from kschedctl.control_plane.scheduler.queue.scheduling_queue import SchedulingQueue
from kschedctl.objects.pod_groups import PodGroup

GANG_PLUGIN: Final = GangScheduling.spec.name


class PodGroupTracker:
    """The state of pod groups in a run. It exists only if group scheduling is enabled.

    Attributes:
        messages: The last status message of each attempted group. Empty if the group was scheduled.
    """

    def __init__(self, scheduler: Scheduler, cache: SchedulerCache) -> None:
        self._scheduler = scheduler
        self._cache = cache
        self._group_conditions: dict[GroupKey, GroupCondition] = {}
        self.messages: dict[GroupKey, str] = {}
        self.queues_groups_as_one: Final = scheduler.configuration.gates.group_cycle is GroupCycle.OF_GROUPS
        """Whether all members of a top-level group are queued as one entity."""

    @classmethod
    def create_if_enabled(cls, scheduler: Scheduler, cache: SchedulerCache) -> PodGroupTracker | None:
        """Return the group state, or None if the scheduler handles pods one at a time."""
        return None if scheduler.configuration.gates.group_cycle is GroupCycle.NONE else cls(scheduler, cache)

    @property
    def _cluster(self) -> ClusterState:
        return self._cache.cluster

    def has_missing_group(self, pod: PodRecord) -> bool:
        """Return whether a pod stays out of the queue because its group or an ancestor is missing."""
        if not self.queues_groups_as_one or (group_key := pod_group_key(pod)) is None:
            return False
        return missing_ancestor(self._cluster, group_key) is not None

    def other_members(self, pod: PodRecord) -> Iterator[PodRecord]:
        """Yield the other known pods that are attempted together with a pod."""
        group_key = pod_group_key(pod)
        if group_key is None:
            return
        members = GroupMembers.for_cluster(self._cluster)
        pod_records = self._cluster.pods.records
        for leaf in self._leaf_group_keys(group_key):
            for member in members.known_pod_ids(leaf):
                if member != pod.id:
                    yield pod_records[member]

    def _leaf_group_keys(self, group_key: GroupKey) -> list[GroupKey]:
        group_lineage = group_and_ancestors(self._cluster, group_key) if self.queues_groups_as_one else []
        if not group_lineage:
            return [group_key]
        return [(leaf.namespace, leaf.name) for leaf in leaf_groups(self._cluster, group_lineage[-1])]

    def retry_gated_members(self, queue: SchedulingQueue, pod: PodRecord) -> None:
        """Retry the gated members of a pod's group after the pod was added or updated."""
        if pod_group_key(pod) is not None:
            self._activate_gated(queue, self.other_members(pod))

    def retry_all_gated_members(self, queue: SchedulingQueue) -> None:
        """Retry all gated members after a group was added or updated."""
        self._activate_gated(queue, [pod for pod in self._cache.records.values() if pod_group_key(pod) is not None])

    def _activate_gated(self, queue: SchedulingQueue, pods: Iterator[PodRecord] | Sequence[PodRecord]) -> None:
        for pod in list(pods):
            queued_pod = queue.find(pod.full_name)
            if queued_pod is not None and queued_pod.gating_plugin:
                queue.activate(pod.full_name)

    def pop_group_members(self, queue: SchedulingQueue, first_member: QueuedPod) -> list[QueuedPod]:
        """Remove a popped pod's ungated group members from the queue, and return them with the pod."""
        popped_members = [first_member]
        for pod in self.other_members(first_member.record):
            queued_pod = queue.find(pod.full_name)
            if queued_pod is not None and not queued_pod.gating_plugin:
                popped_members.append(queue.pop_specific_pod(queued_pod))
        return popped_members

    def schedule_group(self, pods: Sequence[QueuedPod]) -> GroupDecision:
        """Run the group cycle for pods that are attempted together."""
        first_member = pods[0].record
        framework = self._scheduler.framework(first_member.pod.spec.scheduler_name)
        assert framework is not None
        from kschedctl.control_plane.scheduler.gangs import group_cycle, member_cycle  # most runs have no groups
        from kschedctl.control_plane.scheduler.gangs.context import GroupContext

        context = GroupContext(self._scheduler, framework, self._cluster, self._group_conditions)
        group_key = pod_group_key(first_member)
        assert group_key is not None
        if self.queues_groups_as_one:
            root = group_and_ancestors(self._cluster, group_key)[-1]
            members = sorted(
                pods, key=lambda pod: (-pod.record.priority, -pod.attempts, pod.timestamp, pod.record.name)
            )
            group = build_group_hierarchy(root, [pod.record for pod in members], self._cluster)
            decision = group_cycle.schedule_pod_group(context, group)
        else:
            pod_group = self._cluster.objects.find(PodGroup, group_key[1], group_key[0])
            members = sorted(pods, key=lambda pod: (-pod.record.priority, pod.initial_attempt_timestamp))
            group = QueuedGroup(group_key, pod_group, tuple(pod.record for pod in members))
            decision = member_cycle.schedule_pod_group(context, group)
        for verdict in decision.verdicts:
            self.messages[verdict.group.key] = verdict.message
            if verdict.condition is not None:
                self._group_conditions[verdict.group.key] = verdict.condition
        return decision
