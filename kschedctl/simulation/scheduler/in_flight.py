"""kube-scheduler's real loop: pods terminate over time, and cluster events requeue pending pods."""

from __future__ import annotations

from collections.abc import Collection
from datetime import UTC, datetime
from typing import Final

import numpy as np

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.cluster.group_members import group_of
from kschedctl.cluster.start_times import NO_START, start_of
from kschedctl.framework.fit_error import NO_NODES
from kschedctl.run.clock import EPOCH
from kschedctl.run.groups import GANGS
from kschedctl.run.run import Run, RunOptions
from kschedctl.run.story import Happening, RunEvent
from kschedctl.scheduling.decision import Decision, Outcome
from kschedctl.simulation.informer import Informer
from kschedctl.simulation.placement import nominated_candidate
from kschedctl.simulation.pod_groups import OTHERS_GATED
from kschedctl.simulation.replacement import running_pod
from kschedctl.simulation.scheduler.loop import Reporting, SchedulerLoop
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.task import Task
from kschedctl.simulation.world import OVERDUE, Shutdown

SHORTEST_END: Final = 1.0
"""The minimum seconds that a pod takes to terminate. A real deletion outlasts several scheduling cycles."""


class InFlightLoop(SchedulerLoop):
    """Connects a `Run` to the API objects of a simulation."""

    skips_futile_retries = True

    def __init__(self, informer: Informer, reporting: Reporting, epoch: datetime | None = None) -> None:
        super().__init__(informer, reporting)
        informer.sync()  # cheaper before there is a queue to notify
        cluster, scheduler = self._session.cluster, self._session.scheduler
        indexes = np.flatnonzero(cluster.pods.terminating)
        terminating = [cluster.pods.records[i] for i in indexes[cluster.pods.node[indexes] >= 0].tolist()]
        self._until: float | None = None
        self._breaking: Collection[int] = ()
        self._failed_alone: set[Task] = set()
        self._saw_no_nodes: dict[str, None] = {}
        options = RunOptions(
            controllers=self,
            shortest_end=SHORTEST_END,
            known=terminating,
            hears=self._on_event,
            keeps=reporting.record_events,
            decided=self._on_decision,
            epoch=epoch or _epoch(cluster.looked_at, [record.pod for record in terminating]),
            rested=self._on_rest,
            on_delivered=self._sync,
            skips_futile_retries=self.skips_futile_retries,
        )
        self._run = informer.run = Run(cluster, scheduler, options)
        self.events = self._run.story.events
        for record in informer.open_resizes():
            self._run.add_resize(record)
        if self._run.groups is not None:
            self.group_messages = self._run.groups.messages
        elif scheduler.configuration.gates.enabled("GenericWorkload"):
            self.group_messages = {}  # 1.35 tries members one at a time, and they wait for each other in Permit

    def run_until_idle(self) -> None:
        """Advance time until no pod is terminating or can be scheduled."""
        run = self._run
        run.run(until=self._until)
        if self._saw_no_nodes and self._world.scale_up.nodes:
            # No plugin rejected these pods, so a new node does not requeue them. They wait out a backoff.
            names, self._saw_no_nodes = self._saw_no_nodes, {}
            for name in names:
                run.queue.activate(name)
            run.run(until=self._until)
        self.passes, self.seconds, self.hints_taken = run.passes, run.clock.seconds, run.hints_taken

    def explain(self, task: Task) -> None:
        """Record why a pod is unschedulable. Keep the last message if its group or a Permit plugin is the cause."""
        assert task.record is not None
        if self._run.waits(task.record.full_name):
            return
        if (
            self._run.groups is not None
            and group_of(task.record) is not None
            and task not in self._failed_alone
        ):
            alone = self._session.scheduler.decide(task.record, self._session.cluster).outcome
            if task.outcome is None and alone is Outcome.SCHEDULED:
                task.outcome, task.message = Outcome.GATED, OTHERS_GATED
            if alone is not Outcome.GATED and task.outcome is not None:
                return
        super().explain(task)

    def _sync(self) -> None:
        world, informer = self._world, self._informer
        while world.watch.terminating:
            terminating, world.watch.terminating = world.watch.terminating, {}
            for pod, grace in terminating.values():
                if (record := informer.record_of(pod)) is not None:
                    self._run.adopt(record)
                    self._run.api.delete_pod(record.full_name, grace)
                elif (stored := world.pod(pod_key(pod))) is not None and stored.is_terminating:
                    world.evict_pod(stored)  # its node is not in the input
        informer.sync()
        for _, record in self._new_pods() if informer.creation.schedulable else ():
            self._run.add(record)

    def replacements(self, pod: AdmittedPod, *, gone: bool) -> tuple[()]:
        """Report a deletion to the world, which creates the replacement itself."""
        key = (pod.namespace, pod.name)
        if (stored := self._world.pod(key)) is None and pod.node_name:
            stored = self._world.remember(running_pod(pod, pod.node_name))
        if stored is not None and key not in self._world.requested and (gone or not stored.is_terminating):
            if gone and pod.node_name:
                self._informer.terminated.add(key)
            self._world.evict_pod(stored, Shutdown.IMMEDIATE if gone else Shutdown.STARTED)
        return ()

    def _task(self, name: str) -> Task | None:
        namespace, _, name = name.partition("/")
        return self._world.task_of.get((namespace, name))

    def _queued(self) -> int:
        return self._run.queue.waiting

    def _on_decision(self, decision: Decision) -> None:
        task = self._world.task_of.get((decision.pod.pod.namespace, decision.pod.pod.metadata.name))
        self._on_cycle(task, decision, self._queued)
        if task is not None and decision.event:
            task.post_filter = decision.message
        if decision.preemption is not None and (chosen := nominated_candidate(decision)) is not None:
            self._breaking = chosen.breaking
            for victim in (self._session.cluster.pods.records[index].pod for index in chosen.victims):
                # The input does not say when such a pod will be gone, but the preemptor depends on it.
                if victim.is_terminating and victim.metadata.deletion_timestamp != OVERDUE:
                    self._run.api.end_at_last(victim.full_name)

    def _on_event(self, event: RunEvent) -> None:
        happening = event.happening
        if happening is Happening.PREEMPTED:
            victim, by = self._run.view.records[event.pod], self._task(event.by) or event.by
            self._world.preempt(
                victim, event.node or "", by, Shutdown.STARTED, breaks=victim.id in self._breaking
            )
        elif happening is Happening.QUEUED or (task := self._task(event.pod)) is None:
            return
        elif happening is Happening.SCHEDULED:
            record = self._session.cluster.pods.records[self._run.view.records[event.pod].id]
            self._informer.bind(task, record, event.node or "")
        elif happening is Happening.WAITS:
            waits = f"waits for {', '.join(event.plugins)}, with {event.node} reserved"
            task.outcome, task.message = (
                Outcome.UNSCHEDULABLE,
                ": ".join(filter(None, (waits, event.message))),
            )
        elif happening is Happening.FAILED:
            task.outcome, task.message = (
                Outcome.UNSCHEDULABLE if event.plugins else Outcome.ERROR,
                event.message,
            )
            if event.message == NO_NODES:
                task.outcome, self._saw_no_nodes[event.pod] = Outcome.UNSCHEDULABLE, None
            alone = event.plugins and GANGS not in event.plugins
            (self._failed_alone.add if alone else self._failed_alone.discard)(task)

    def _on_rest(self) -> None:
        """Let a subclass observe the queue whenever nothing is left to do at an instant."""


def _epoch(snapshot_time: int | None, terminating: Collection[AdmittedPod]) -> datetime:
    """Return the start time. Without a snapshot time, choose one at which terminating pods are overdue and stay."""
    stamps = [pod.metadata.deletion_timestamp for pod in terminating]
    ends = [end for stamp in stamps if stamp != OVERDUE and (end := start_of(stamp)) != NO_START]
    start = max(ends, default=None) if snapshot_time is None else snapshot_time
    return EPOCH if start is None else datetime.fromtimestamp(start // 1_000_000_000, UTC)
