"""Replay timed pod arrivals and cluster changes, and measure how long pods wait."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from functools import partial
from typing import Any, Final, TypeGuard

from msgspec import Struct
from msgspec.structs import replace as with_fields

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.start_times import NO_START, start_of
from kschedctl.framework.plugin import AnyPlugin
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.run.entries import Entry
from kschedctl.run.queued_pod import Pool
from kschedctl.run.story import Happening, RunEvent
from kschedctl.run.written_entries import carry_out
from kschedctl.scheduling.decision import Outcome
from kschedctl.simulation.apply import delete_workload, release
from kschedctl.simulation.informer import Informer
from kschedctl.simulation.nodes import add_nodes, remove_nodes
from kschedctl.simulation.scheduler.arrivals import Arrival
from kschedctl.simulation.scheduler.in_flight import InFlightLoop
from kschedctl.simulation.scheduler.loop import Reporting
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Key, pod_key
from kschedctl.simulation.task import PodOrigin, Task
from kschedctl.workloads import WORKLOADS, Workload

_NANOSECONDS: Final = 1_000_000_000


class Replay(Struct, frozen=True):
    """Replay options.

    Attributes:
        arrivals: Timed changes, in addition to the cluster's pending pods.
        until: When to stop, in seconds. None runs until no events remain.
    """

    arrivals: Sequence[Arrival] = ()
    until: float | None = None


class QueueLength(Struct, frozen=True):
    """The number of queued pods at a moment when the scheduler is idle.

    Attributes:
        at: Seconds since the start.
        backoff: Pods in the backoff queue.
        unschedulable: Pods waiting for a cluster event.
        gated: Pods held by a PreEnqueue plugin.
    """

    at: float
    backoff: int
    unschedulable: int
    gated: int


class PodWait(Struct, frozen=True):
    """How long a pod waited.

    Attributes:
        task: The pod.
        arrived: When it arrived, in seconds since the start.
        scheduled: When it was first bound, if ever.
        attempts: The number of scheduling attempts.
    """

    task: Task
    arrived: float
    scheduled: float | None
    attempts: int


class Waiting(Struct, frozen=True):
    """A pod that is still queued when the replay ends.

    Attributes:
        task: The pod.
        pool: The part of the queue that holds it.
        gated: Whether a PreEnqueue plugin holds it.
        plugins: The plugins that rejected or gated it. Empty after an error.
    """

    task: Task
    pool: Pool
    gated: bool
    plugins: tuple[AnyPlugin, ...]


class QueueResult(Struct, frozen=True):
    """The result of a replay.

    Attributes:
        waits: The waiting time of each pod, in order of arrival.
        lengths: The queue lengths after each change.
        waiting: The pods still queued at the end.
        to_come: The number of changes and pod terminations that were due after the end.
        seconds: The simulated duration.
    """

    waits: Sequence[PodWait]
    lengths: Sequence[QueueLength]
    waiting: Sequence[Waiting]
    to_come: int
    seconds: float


class _Times(Struct):
    arrived: float
    scheduled: float | None = None
    attempts: int = 0


class ReplayLoop(InFlightLoop):
    """Creates pods at their times.

    Pending pods arrive at their `creationTimestamp`. Pods from manifests and changes arrive with the last of them.
    """

    skips_futile_retries = False  # the report counts attempts

    def __init__(self, replay: Replay, informer: Informer, reporting: Reporting) -> None:
        world, cluster = informer.world, informer.session.cluster
        self._times: dict[Task, _Times] = {}
        self._durations: dict[Task, float] = {}
        self._lengths: list[QueueLength] = []
        self._recorded = {
            (arrival.pod.namespace, name)
            for arrival in replay.arrivals
            if arrival.pod and (owner := arrival.pod.metadata.controller)
            for name in (owner.name, owner.name.rpartition("-")[0])  # the owner's own Deployment or CronJob
        }
        self._began = _began(informer.session, replay.arrivals)
        delayed, world.watch.created = [task for task in world.watch.created if not task.withdrawn], []
        super().__init__(informer, reporting, datetime.fromtimestamp(int(self._began), UTC))
        self._until, informer.bind = replay.until, self._bind
        for record in cluster.pods.records:  # an arrival may refer to any pod
            if record.pod.node_name:
                self._run.adopt(record)
        for arrival in replay.arrivals:
            self._at(arrival.at.since(self._began), partial(self._arrive, arrival))
        ages = {task: self._created(task) for task in delayed}
        last = max(filter(None, ages.values()), default=0.0)
        for task, age in ages.items():
            del world.tasks[task]
            if task.record is not None:
                cluster.drop_nomination(task.record.id)
            self._at(last if age is None else age, partial(self._submit, task))

    def _at(self, seconds: float, action: Callable[[], None]) -> None:
        self._run.later(Entry(max(seconds, self._run.clock.seconds), lambda _: action()))

    def _created(self, task: Task) -> float | None:
        at = start_of(task.pod.metadata.creation_timestamp) if task.was_pending else NO_START
        return None if at == NO_START else at / _NANOSECONDS - self._began

    def _submit(self, task: Task) -> None:
        if not task.withdrawn:
            self._world.tasks[task] = None
            self._world.watch.created.append(task)

    def _sync(self) -> None:
        for task in self._world.watch.created:
            if task.origin is not PodOrigin.PREEMPTED:
                self._times.setdefault(task, _Times(self._run.clock.seconds))
        super()._sync()

    def _arrive(self, arrival: Arrival) -> None:
        world, pod = self._world, arrival.pod
        if pod is None:
            self._write(arrival.action)
        elif world.pod(pod_key(pod)) is not None:
            exists = f"pods {pod.name!r} already exists"
            world.tasks[
                Task(pod, None, world.workload_of(pod), PodOrigin.NEW, Outcome.INVALID, None, exists)
            ] = None
        else:
            task = world.create_pod(pod)
            if arrival.duration is not None:
                self._durations[task] = arrival.duration
            if arrival.end is not None:
                self._at(arrival.end.since(self._began), partial(self._end, task, task.key))

    def _write(self, action: Mapping[str, Any]) -> None:
        """Apply a create, update, patch or delete entry. Everything except a pod goes through the world."""
        api, world = self._run.api, self._world
        carry_out(action, api, self._session.admission)
        for write in list(api.changes):
            match write.old, write.new:
                case (AdmittedPod(), _) | (_, AdmittedPod()):
                    continue
                case None, Node() as node:
                    add_nodes(world, node, 1)
                case Node() as node, None:
                    remove_nodes(world, [node])
                case (_, Node() as new) | (None, PersistentVolume() | PersistentVolumeClaim() as new):
                    release(world, new)
                case _, new if self._has_controller(new):
                    release(world, new)
                case old, None if self._has_controller(old):
                    delete_workload(world, old)
                case _, TopLevel() as new:
                    world.put(new)
                case TopLevel() as old, None:
                    world.drop(old)
            api.changes.remove(write)
        for reconcile in self._informer.reconcilers:
            reconcile(world)

    def _has_controller(self, obj: object) -> TypeGuard[Workload]:
        """Return whether an object is a workload whose pods are not among the arrivals, as they are in a recording."""
        return isinstance(obj, WORKLOADS) and (obj.namespace, obj.name) not in self._recorded

    def _end(self, task: Task, key: Key) -> None:
        """Complete a running pod, or delete one that is still pending. Its task stays in the report."""
        world, pod = self._world, self._world.pod(key)
        if pod is None or world.task_of.get(key) is not task:
            return
        if not task.placed:
            task.message = (
                f"it was still pending at its end time, {self._run.clock.seconds:g} s after the start"
            )
        world.finish_pod(pod)

    def _on_event(self, event: RunEvent) -> None:
        if (task := self._task(event.pod)) is not None and task in self._times:
            self._times[task].attempts += event.happening in (Happening.SCHEDULED, Happening.FAILED)
        super()._on_event(event)

    def _bind(self, task: Task, record: PodRecord, node: str) -> None:
        now, times = self._run.clock.seconds, self._times.get(task) or _Times(0)
        times.scheduled = now if times.scheduled is None else times.scheduled
        if task in self._durations:
            self._at(now + self._durations[task], partial(self._end, task, task.key))
        self._world.bind(task, record, node)

    def _on_rest(self) -> None:
        queue, gated = self._run.queue, self._run.kept_out
        now = QueueLength(self._run.clock.seconds, queue.backing_off, queue.unschedulable - gated, gated)
        before = self._lengths[-1] if self._lengths else None
        if before is not None and with_fields(now, at=before.at) == before:
            return
        if before is not None and before.at == now.at:
            self._lengths.pop()
        self._lengths.append(now)

    @property
    def queue_result(self) -> QueueResult:
        """The waiting times and queue lengths."""
        waits = [
            PodWait(task, times.arrived, times.scheduled, times.attempts)
            for task in self._world.tasks
            if (times := self._times.get(task)) is not None and task.outcome is not Outcome.INVALID
        ]
        until = self.seconds if self._until is None else self._until
        return QueueResult(waits, self._lengths, list(self._waiting()), self._run.to_come, until)

    def _waiting(self) -> Iterable[Waiting]:
        for task in self._world.tasks:
            queued = self._run.queue.find("/".join(task.key))
            if queued is None or queued.pool is None:
                continue
            framework = self._session.scheduler.frameworks[queued.record.pod.spec.scheduler_name]
            plugins = tuple(plugin for plugin in framework.plugins if plugin.name in queued.rejectors)
            yield Waiting(task, queued.pool, bool(queued.gate), plugins)


def _began(session: Session, arrivals: Sequence[Arrival]) -> float:
    """Return the replay's start in Unix time: the earliest timestamp of a pending pod or an arrival."""
    dates = [arrival.at.seconds for arrival in arrivals if arrival.at.dated]
    pending = (start_of(record.pod.metadata.creation_timestamp) for record in session.pending())
    dates += [at / _NANOSECONDS for at in pending if at != NO_START]
    at = session.cluster.looked_at
    return min(dates, default=0.0 if at is None else at / _NANOSECONDS)
