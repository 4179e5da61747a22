"""A scheduler loop in which no time passes, for `--effects immediate` and `--single-pass`."""

from __future__ import annotations

from functools import partial
from heapq import heappop, heappush
from typing import Any

from kschedctl.control_plane.scheduler.cycle.apply_decision import update_nomination_after_failure
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.simulation.informer import Informer
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.scheduler.loop import ReportingOptions, SchedulerLoop
from kschedctl.simulation.scheduler.scheduling_cycle import CycleResult, nominated_candidate, run_cycle
from kschedctl.simulation.state.api_state import ApiState, ShutdownMode


def record_cycle(api_state: ApiState, tracked_pod: TrackedPod, cycle_result: CycleResult) -> None:
    """Write the evictions and the binding of an immediate cycle to the API objects."""
    cluster = cycle_result.decision.cluster
    preemption_candidate = cycle_result.preempted
    if preemption_candidate is not None:
        node = cluster.nodes.names[preemption_candidate.row]
        for victim in preemption_candidate.unique_victims:
            violates_pdb = victim in preemption_candidate.violating_victims
            victim_record = cluster.pods.records[victim]
            api_state.preempt(victim_record, node, tracked_pod, ShutdownMode.IMMEDIATE, violates_pdb=violates_pdb)
    if cycle_result.node is None:
        tracked_pod.record_failure(cycle_result.decision)
    else:
        api_state.bind(tracked_pod, cluster.pods.records[cycle_result.decision.pod.id], cycle_result.node)


class ImmediateLoop(SchedulerLoop):
    """Schedules pods one at a time in queue order, and repeats as long as a pass changes something."""

    single_pass = False

    def __init__(self, informer: Informer, reporting_options: ReportingOptions) -> None:
        super().__init__(informer, reporting_options)
        self._queue: list[tuple[tuple[Any, ...], int, TrackedPod]] = []
        self._unschedulable_pods: list[TrackedPod] = []
        self._push_count = 0

    def run_until_idle(self) -> None:
        """Schedule until a pass changes nothing."""
        api_state = self._api_state
        while api_state.watch.terminating:
            terminating_pods = api_state.watch.terminating
            api_state.watch.terminating = {}
            for pod in filter(None, map(api_state.pod, terminating_pods)):
                api_state.evict_pod(pod)
        self._sync()
        self._preempt_for_resizes()
        while self._queue or self._unschedulable_pods:
            for tracked_pod in self._unschedulable_pods:
                self._push_to_queue(tracked_pod)
            self._unschedulable_pods = []
            made_progress = False
            self.passes += 1
            while self._queue:
                if self._is_pending(tracked_pod := heappop(self._queue)[2]):
                    made_progress |= self._attempt_scheduling(tracked_pod)
                    self._sync()
            if self.single_pass or not made_progress:
                return

    def explain(self, tracked_pod: TrackedPod) -> None:
        """Record why a pod is unschedulable. After a single pass, keep the result of its only attempt."""
        if not self.single_pass:
            super().explain(tracked_pod)

    def _preempt_for_resizes(self) -> None:
        cluster = self._session.cluster
        for pod in self._informer.deferred_resizes():
            if (candidate := nominated_candidate(self._session.scheduler.decide(pod, cluster))) is None:
                continue
            node = pod.pod.node_name
            for victim in candidate.unique_victims:
                record = cluster.pods.records[victim]
                violates_pdb = victim in candidate.violating_victims
                self._api_state.preempt(record, node, pod.full_name, ShutdownMode.IMMEDIATE, violates_pdb=violates_pdb)
            self._sync()

    def _sync(self) -> None:
        self._informer.sync()
        for tracked_pod, _ in self._new_pods():
            self._push_to_queue(tracked_pod)

    def _push_to_queue(self, tracked_pod: TrackedPod) -> None:
        if tracked_pod.record is not None:
            self._push_count += 1
            queue_sort_key = self._session.scheduler.queue_order(tracked_pod.record, self._session.cluster)
            heappush(self._queue, (queue_sort_key, self._push_count, tracked_pod))

    def _attempt_scheduling(self, tracked_pod: TrackedPod) -> bool:
        """Run one cycle, and return whether it changed anything that other pods may be waiting for."""
        assert tracked_pod.record is not None
        on_decision = partial(self._on_cycle, tracked_pod, queue_length=self._queue.__len__)
        session = self._session
        cycle_result = run_cycle(session.scheduler, session.cluster, tracked_pod.record, on_decision=on_decision)
        if cycle_result.node is None and self.single_pass:
            self._record_failure(tracked_pod, cycle_result.decision)
        record_cycle(self._api_state, tracked_pod, cycle_result)
        if tracked_pod.outcome is Outcome.UNSCHEDULABLE:
            self._unschedulable_pods.append(tracked_pod)
        return (
            tracked_pod.placed
            or update_nomination_after_failure(cycle_result.decision)
            or cycle_result.preempted is not None
        )


class SinglePassLoop(ImmediateLoop):
    """Tries each pod once."""

    single_pass = True
