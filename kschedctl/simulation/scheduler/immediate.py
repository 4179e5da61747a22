"""A scheduler loop in which no time passes, for `--effects immediate` and `--single-pass`."""

from __future__ import annotations

from heapq import heappop, heappush
from typing import Any

from kschedctl.scheduling.decision import Outcome
from kschedctl.scheduling.effects import settle_nomination
from kschedctl.simulation.informer import Informer
from kschedctl.simulation.placement import CycleResult, nominated_candidate, run_cycle
from kschedctl.simulation.scheduler.loop import Reporting, SchedulerLoop
from kschedctl.simulation.task import Task
from kschedctl.simulation.world import Shutdown, World


def record_cycle(world: World, task: Task, result: CycleResult) -> None:
    """Write the evictions and the binding of an immediate cycle to the API objects."""
    cluster, preempted = result.decision.cluster, result.preempted
    if preempted is not None:
        node = cluster.nodes.names[preempted.row]
        for victim in preempted.evicted:
            breaks = victim in preempted.breaking
            world.preempt(cluster.pods.records[victim], node, task, Shutdown.IMMEDIATE, breaks=breaks)
    if result.node is None:
        task.fail(result.decision)
    else:
        world.bind(task, cluster.pods.records[result.decision.pod.id], result.node)


class ImmediateLoop(SchedulerLoop):
    """Schedules pods one at a time in queue order, and repeats as long as a pass changes something."""

    single_pass = False

    def __init__(self, informer: Informer, reporting: Reporting) -> None:
        super().__init__(informer, reporting)
        self._queue: list[tuple[tuple[Any, ...], int, Task]] = []
        self._unschedulable: list[Task] = []
        self._arrivals = 0

    def run_until_idle(self) -> None:
        """Schedule until a pass changes nothing."""
        world = self._world
        while world.watch.terminating:
            terminating, world.watch.terminating = world.watch.terminating, {}
            for pod in filter(None, map(world.pod, terminating)):
                world.evict_pod(pod)
        self._sync()
        self._preempt_for_resizes()
        while self._queue or self._unschedulable:
            for task in self._unschedulable:
                self._push(task)
            self._unschedulable, changed = [], False
            self.passes += 1
            while self._queue:
                if self._is_pending(task := heappop(self._queue)[2]):
                    changed |= self._attempt(task)
                    self._sync()
            if self.single_pass or not changed:
                return

    def explain(self, task: Task) -> None:
        """Record why a pod is unschedulable. After a single pass, keep the result of its only attempt."""
        if not self.single_pass:
            super().explain(task)

    def _preempt_for_resizes(self) -> None:
        cluster = self._session.cluster
        for pod in self._informer.open_resizes():
            if (chosen := nominated_candidate(self._session.scheduler.decide(pod, cluster))) is None:
                continue
            for victim in chosen.evicted:
                self._world.preempt(
                    cluster.pods.records[victim],
                    pod.pod.node_name,
                    pod.full_name,
                    Shutdown.IMMEDIATE,
                    breaks=victim in chosen.breaking,
                )
            self._sync()

    def _sync(self) -> None:
        self._informer.sync()
        for task, _ in self._new_pods():
            self._push(task)

    def _push(self, task: Task) -> None:
        if task.record is not None:
            self._arrivals += 1
            order = self._session.scheduler.queue_order(task.record, self._session.cluster)
            heappush(self._queue, (order, self._arrivals, task))

    def _attempt(self, task: Task) -> bool:
        """Run one cycle, and return whether it changed anything that other pods may be waiting for."""
        assert task.record is not None
        result = run_cycle(
            self._session.scheduler,
            self._session.cluster,
            task.record,
            on_decision=lambda decision: self._on_cycle(task, decision, self._queue.__len__),
        )
        if result.node is None and self.single_pass:
            self._record_failure(task, result.decision)
        record_cycle(self._world, task, result)
        if task.outcome is Outcome.UNSCHEDULABLE:
            self._unschedulable.append(task)
        return task.placed or settle_nomination(result.decision) or result.preempted is not None


class SinglePassLoop(ImmediateLoop):
    """Tries each pod once."""

    single_pass = True
