"""Kueue's queues, cache and Workload controller together: add Workloads, then let admission settle.

Victims give back their quota right after the cycle that preempts them. Workloads that were set aside are tried again
once nothing else can be admitted, because Kueue delays that by a second.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from typing import Final, Protocol, TypeVar

from msgspec.structs import replace

from kschedctl.control_plane.kueue.cycle import Entry, EntryStatus, process_entries
from kschedctl.control_plane.kueue.flavor_assigner import Assignment, FlavorAssigner
from kschedctl.control_plane.kueue.pending_queue import PendingQueue
from kschedctl.control_plane.kueue.pod_resources import PodResources
from kschedctl.control_plane.kueue.preemption import IN_CLUSTER_QUEUE
from kschedctl.control_plane.kueue.quota_tree import QueueNode, QuotaNode, build_queues
from kschedctl.control_plane.kueue.waiting import WaitCode, Waiting
from kschedctl.control_plane.kueue.workload_info import (
    NOT_TRIED,
    AssignedPodSet,
    WorkloadInfo,
    WorkloadPreemption,
    to_seconds,
    total_usage,
)
from kschedctl.objects.core import LimitRange, Namespace, RuntimeClass
from kschedctl.objects.kueue import ClusterQueue, Cohort, KueueWorkload, LocalQueue, ResourceFlavor
from kschedctl.objects.meta import TopLevel

T = TypeVar("T", bound=TopLevel)

_MAX_REPEATED_PREEMPTIONS: Final = 20
"""How often one workload may preempt the same victim before that counts as endless."""


class ObjectLister(Protocol):
    """The objects of a cluster."""

    def all(self, kind: type[T]) -> list[T]:
        """Return the objects of a kind."""

    def find(self, kind: type[T], name: str, namespace: str = "") -> T | None:
        """Return an object, or None."""


class QueueManager:
    """The state of Kueue.

    Args:
        objects: The cluster.
        workloads: The Workloads to start from. By default, those among the objects.
        may_preempt: Whether the preemption policies apply.
        retries_early: Try the workloads that were set aside in the very next cycle, as if cycles were slow.

    Attributes:
        workloads: The unfinished Workloads by namespace and name.
        changed: Those that were added, admitted or evicted since the caller last cleared it, as an ordered set.
        evicted: Likewise, those that lost their quota.
        endless: The victims that are preempted and admitted again without end. They are taken out of the queues.
    """

    def __init__(
        self,
        objects: ObjectLister,
        workloads: Iterable[KueueWorkload] | None = None,
        *,
        may_preempt: bool = True,
        retries_early: bool = False,
    ) -> None:
        self.objects = objects
        self._may_preempt = may_preempt
        self._retries_early = retries_early
        self.flavors = {flavor.name: flavor for flavor in objects.all(ResourceFlavor)}
        self.queues = build_queues(objects.all(ClusterQueue), objects.all(Cohort), self.flavors)
        self.pending = {queue: PendingQueue() for queue in self.queues.values()}
        self.pod_resources = PodResources(objects.all(LimitRange), objects.all(RuntimeClass))
        self.workloads: dict[tuple[str, str], WorkloadInfo] = {}
        self.changed: dict[WorkloadInfo, None] = {}
        self.evicted: dict[WorkloadInfo, None] = {}
        self.endless: list[WorkloadInfo] = []
        self._active_queues: dict[QuotaNode, list[QueueNode]] = defaultdict(list)
        for queue in self.queues.values():
            if not queue.inactive_reason:
                self._active_queues[queue.root].append(queue)
        self._unsettled: dict[QuotaNode, bool] = {}
        """The trees to run cycles for, and whether quota was freed in them."""
        workloads = objects.all(KueueWorkload) if workloads is None else workloads
        workloads = [workload for workload in workloads if not workload.condition("Finished")]
        self._now = max((to_seconds(time, 0) for time in _timestamps(workloads)), default=0) + 60
        for workload in workloads:
            self.add(workload)
        self.changed = dict(self.evicted)

    def add(self, source: KueueWorkload) -> WorkloadInfo:
        """Queue a Workload, or charge the quota that it holds. Without a creation time, it is the newest."""
        self._now = max(self._now + 1, to_seconds(source.metadata.creation_timestamp, 0))
        workload = self.workloads[source.namespace, source.name] = WorkloadInfo(source, self.pod_resources, self._now)
        self.changed[workload] = None
        if (admission := source.status.admission) is None:
            self._enqueue(workload)
            return workload
        reservation = source.condition("QuotaReserved")
        workload.cluster_queue = admission.cluster_queue
        workload.reserved_at = to_seconds(reservation.last_transition_time if reservation else None, self._now)
        self._reserve(workload, workload.recorded_assignment(admission))
        queue = self.queues.get(workload.cluster_queue)
        local_queue = self.local_queue(source)
        is_drained = any(holder and holder.spec.stop_policy == "HoldAndDrain" for holder in (queue, local_queue))
        if is_drained or not source.spec.active or source.condition("Evicted"):
            self._evict(workload)
        return workload

    def remove(self, workload: WorkloadInfo) -> None:
        """Delete a Workload and free its quota."""
        del self.workloads[workload.source.namespace, workload.source.name]
        self._release(workload)
        self.changed.pop(workload, None)
        if (queue := self.queues.get(workload.cluster_queue)) is not None:
            self.pending[queue].remove(workload)
            self._unsettled.setdefault(queue.root, False)

    def local_queue(self, source: KueueWorkload) -> LocalQueue | None:
        """Return the LocalQueue that a Workload names, if it exists."""
        return self.objects.find(LocalQueue, source.spec.queue_name, source.namespace)

    def pods_that_fit(self, workload: WorkloadInfo) -> int:
        """Return how many pods of a Workload with one pod set fit the unused quota, if that is why it waits."""
        queue = self.queues.get(workload.cluster_queue)
        source = workload.source
        if queue is None or workload.assigned or not workload.waiting.problems or len(source.spec.pod_sets) != 1:
            return 0
        spec = replace(source.spec, pod_sets=(replace(source.spec.pod_sets[0], min_count=1),))
        smaller = WorkloadInfo(replace(source, spec=spec), self.pod_resources, self._now)
        assignment = FlavorAssigner(smaller, queue, may_preempt=False).get_initial_assignments()
        return 0 if assignment.waiting else assignment.pod_sets[0].count

    def settle(self) -> None:
        """Run cycles until nothing changes. Trees share no quota, so each runs by itself."""
        while self._unsettled:
            root = next(iter(self._unsettled))
            self._run_until_idle(root)
            while self._unsettled[root]:
                self._retry_inadmissible(root)
                self._run_until_idle(root)
            del self._unsettled[root]

    def endless_with_other_timing(self) -> list[WorkloadInfo]:
        """Return the victims that would be preempted without end if set-aside workloads were retried at once."""
        reasons = {preemption.reason for workload in self.workloads.values() for preemption in workload.preemptions}
        if reasons <= {IN_CLUSTER_QUEUE}:  # within one queue, the preemptor stays first in line
            return []
        sources = [workload.source for workload in self.workloads.values()]
        trial = QueueManager(self.objects, sources, retries_early=True)
        trial.settle()
        return [self.workloads[victim.source.namespace, victim.source.name] for victim in trial.endless]

    def _retry_inadmissible(self, root: QuotaNode) -> None:
        self._unsettled[root] = False
        for queue in self._active_queues[root]:
            self.pending[queue].retry_inadmissible()

    def _run_until_idle(self, root: QuotaNode) -> None:
        """Run cycles until the queues are empty or their heads repeat themselves."""
        queues = [(queue, self.pending[queue]) for queue in self._active_queues[root]]
        seen_states: set[object] = set()
        while heads := [(queue, pending.pop()) for queue, pending in queues if pending]:
            if self._schedule(heads):
                seen_states.clear()
                if self._retries_early and self._unsettled[root]:
                    self._retry_inadmissible(root)
                continue
            state = tuple((head, head.waiting, *head.last_tried.items()) for _, head in heads)
            if state in seen_states:
                break
            seen_states.add(state)

    def _schedule(self, heads: list[tuple[QueueNode, WorkloadInfo]]) -> bool:
        """Run one cycle, and return whether a workload was admitted, preempted or set aside."""
        self._now += 1
        entries = [Entry(head, queue, self._nominate(head, queue)) for queue, head in heads]
        process_entries(entries)
        has_progressed = False
        for entry in entries:
            if entry.status is EntryStatus.ADMITTED:
                self._admit(entry)
            has_progressed |= entry.status is EntryStatus.ADMITTED or not self._requeue(entry)
        for entry in entries:
            for target in entry.assignment.targets if entry.status is EntryStatus.PREEMPTS else ():
                victim = target.workload
                has_progressed = True
                victim.preemptions.append(WorkloadPreemption(entry.workload, target.reason))
                if sum(earlier.by is entry.workload for earlier in victim.preemptions) > _MAX_REPEATED_PREEMPTIONS:
                    self.endless.append(victim)
                self._evict(victim)
        return has_progressed

    def _nominate(self, workload: WorkloadInfo, queue: QueueNode) -> Assignment:
        name = workload.source.namespace
        namespace = self.objects.find(Namespace, name)
        labels = {**(namespace.metadata.labels if namespace else {}), "kubernetes.io/metadata.name": name}
        if not queue.namespace_selector.matches(labels):
            return Assignment(has_flavors=False, waiting=Waiting(WaitCode.NAMESPACE_MISMATCH))
        for pod_set in workload.pod_sets:
            if pod_set.problem is not None:
                return Assignment(has_flavors=False, waiting=pod_set.problem)
        return FlavorAssigner(workload, queue, may_preempt=self._may_preempt).get_initial_assignments()

    def _admit(self, entry: Entry) -> None:
        workload = entry.workload
        pending = self.pending[entry.queue]
        self._reserve(workload, entry.assignment.pod_sets)
        workload.reserved_at = self._now
        workload.borrows = not entry.queue.is_within_nominal(workload.usage)
        pending.sticky = None if pending.sticky is workload else pending.sticky
        self.changed[workload] = None

    def _requeue(self, entry: Entry) -> bool:
        """Follow requeueAndUpdate. Return whether the workload stays in line instead of being set aside."""
        workload = entry.workload
        pending = self.pending[entry.queue]
        status = entry.status
        waiting = Waiting(WaitCode.SKIPPED) if status is EntryStatus.SKIPPED else entry.assignment.waiting
        assert waiting is not None
        last_tried = entry.assignment.last_tried if status is EntryStatus.NOT_NOMINATED else {}
        # A new message updates the Workload, which makes the queue forget the flavors that were tried.
        workload.last_tried = last_tried if waiting == workload.waiting else {}
        workload.waiting = waiting
        if entry.queue.spec.queueing_strategy == "StrictFIFO":
            stays = waiting.code is not WaitCode.NAMESPACE_MISMATCH
        else:
            stays = status is not EntryStatus.NOT_NOMINATED or bool(last_tried)
            pending.sticky = workload if status is EntryStatus.PREEMPTS else pending.sticky
        if stays:
            pending.push(workload)
        elif waiting.code is not WaitCode.NAMESPACE_MISMATCH:
            pending.inadmissible.append(workload)
        return stays

    def _reserve(self, workload: WorkloadInfo, pod_sets: list[AssignedPodSet]) -> None:
        workload.assigned = pod_sets
        workload.usage = total_usage(pod_sets)
        if (queue := self.queues.get(workload.cluster_queue)) is not None:
            queue.admitted[workload] = None
            queue.add_usage(workload.usage)

    def _release(self, workload: WorkloadInfo) -> None:
        if workload.assigned is not None and (queue := self.queues.get(workload.cluster_queue)) is not None:
            del queue.admitted[workload]
            queue.remove_usage(workload.usage)
            self._unsettled[queue.root] = True
        workload.assigned = None
        workload.usage = {}
        workload.borrows = False

    def _evict(self, workload: WorkloadInfo) -> None:
        self._release(workload)
        self.changed[workload] = self.evicted[workload] = None
        self._enqueue(workload)

    def _enqueue(self, workload: WorkloadInfo) -> None:
        local_queue = self.local_queue(workload.source)
        workload.cluster_queue = local_queue.spec.cluster_queue if local_queue else ""
        workload.last_tried = {}
        queue = self.queues.get(workload.cluster_queue)
        if workload in self.endless:
            workload.waiting = Waiting(WaitCode.ENDLESS_PREEMPTION)
        elif not workload.source.spec.active:
            workload.waiting = Waiting(WaitCode.DEACTIVATED)
        elif local_queue is None:
            workload.waiting = Waiting(WaitCode.NO_LOCAL_QUEUE)
        elif local_queue.spec.stop_policy != "None":
            workload.waiting = Waiting(WaitCode.LOCAL_QUEUE_INACTIVE, local_queue.spec.stop_policy)
        elif queue is None:
            workload.waiting = Waiting(WaitCode.NO_CLUSTER_QUEUE)
        elif queue.inactive_reason:
            workload.waiting = Waiting(WaitCode.CLUSTER_QUEUE_INACTIVE, queue.inactive_reason)
        else:
            workload.waiting = NOT_TRIED
            self.pending[queue].push(workload)
            self._unsettled.setdefault(queue.root, False)


def _timestamps(workloads: Iterable[KueueWorkload]) -> Iterable[str | None]:
    for workload in workloads:
        yield workload.metadata.creation_timestamp
        yield from (condition.last_transition_time for condition in workload.status.conditions)
