"""The event loop: advance the clock, deliver changes, and schedule until the queue is idle."""

from __future__ import annotations

import math
from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import datetime
from functools import partial
from heapq import heappop, heappush
from typing import Final

from msgspec import Struct

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.errors import EndlessError
from kschedctl.framework.cluster_event import Action, Resource
from kschedctl.framework.extension_points import ExtensionPoint
from kschedctl.objects.meta import TopLevel
from kschedctl.run.api_server import ApiServer, Controllers
from kschedctl.run.attempts import ATTEMPT_FAILED, Attempts
from kschedctl.run.backoff import Backoff
from kschedctl.run.clock import EPOCH, SECOND, Clock
from kschedctl.run.delivery import Delivery
from kschedctl.run.entries import Entry
from kschedctl.run.event_names import EventNames
from kschedctl.run.groups import GANGS, RunGroups
from kschedctl.run.queue import SchedulingQueue
from kschedctl.run.queued_pod import Pool, QueuedPod
from kschedctl.run.scheduler_view import SchedulerView
from kschedctl.run.story import Happening, RunEvent, Story
from kschedctl.run.wakes import PluginWakes
from kschedctl.scheduling.cycle import Scheduler
from kschedctl.scheduling.decision import Decision

MAX_CYCLES: Final = 3000
"""Cycles at one instant after which the run counts as endless, plus `CYCLES_A_POD` for each pod."""
CYCLES_A_POD: Final = 100
MOST_EVICTIONS: Final = 1000
"""Preemptions without an external change after which the run counts as endless, plus some for each pod."""
EVICTIONS_A_POD: Final = 20
_FLUSH_UNSCHEDULABLE: Final = 30
_CIRCLES: Final = "Look for pods that preempt each other's replacements. Add capacity or equalize priorities."


class RunOptions(Struct, frozen=True):
    """The behavior of the cluster around the scheduler, and the run's callbacks.

    Attributes:
        controllers: Creates replacement pods. If None, pods are not replaced.
        exit_after: Seconds after which a deleted pod exits, if that is within its grace period.
        shortest_end: The minimum seconds that a bound pod takes to terminate. At 0, a pod without a grace
            period is gone before the next cycle, whereas a real deletion usually outlasts several cycles.
        refused_bindings: The keys of pods whose first binding fails.
        rebuilt: Called when the volume and ResourceClaim caches are reset.
        waiting: The initially queued pods, in order. None queues all unbound pods, sorted by key.
        hears: Called with each event as it happens.
        keeps: Whether to record the event log.
        decided: Called with each single-pod decision before it takes effect.
        rested: Called whenever the scheduler becomes idle.
        epoch: The start time.
        known: The only pods to index at the start, none of which is queued. The caller adds others with `add`
            and `adopt`, so that a run costs only what it touches. None means all pods.
        on_delivered: Called whenever the scheduler has seen all writes. It may write again.
        skips_futile_retries: Do not retry a pod just because capacity was freed on a cordoned node that it cannot
            use, or on a timeout while it still fits nowhere. kube-scheduler does, for every pending pod of a drain.
    """

    controllers: Controllers | None = None
    exit_after: float | None = None
    shortest_end: float = 0.0
    refused_bindings: Iterable[str] = ()
    rebuilt: Callable[[ClusterState], None] | None = None
    waiting: Sequence[PodRecord] | None = None
    hears: Callable[[RunEvent], None] | None = None
    keeps: bool = True
    decided: Callable[[Decision], object] | None = None
    rested: Callable[[], object] | None = None
    epoch: datetime = EPOCH
    known: Sequence[PodRecord] | None = None
    on_delivered: Callable[[], None] | None = None
    skips_futile_retries: bool = False


class Run:
    """Runs a scheduler over simulated time. It modifies the cluster that it is given.

    Attributes:
        api: The API server.
        queue: The scheduling queue.
        view: The scheduler's cache.
        story: The event log.
        clock: The simulated clock.
        groups: The pod groups, if group scheduling is enabled.
        passes: The number of instants at which pods were attempted.
    """

    def __init__(
        self, cluster: ClusterState, scheduler: Scheduler, options: RunOptions | None = None
    ) -> None:
        options = options or RunOptions()
        configuration = scheduler.configuration
        self.clock = Clock(options.epoch)
        self.passes = 0
        self.story = Story(options.hears, options.keeps)
        self.api = ApiServer(
            cluster,
            self.clock,
            options.controllers,
            known=options.known,
            exit_after=options.exit_after,
            shortest_end=options.shortest_end,
            clears_nomination=configuration.gates.enabled("ClearingNominatedNodeNameAfterBinding"),
            refused_bindings=options.refused_bindings,
        )
        self.view = SchedulerView(cluster, options.rebuilt, options.known)
        self._on_delivered = options.on_delivered
        self._unindexed = len(cluster.pods) - len(self.api.pods)
        self._scheduler = scheduler
        self._is_futile = (
            partial(scheduler.cannot_succeed, cluster=cluster) if options.skips_futile_retries else None
        )
        facts = configuration.version.facts
        self._names = EventNames(facts.target_pod_event, facts.unscheduled_pod_event)
        self._gated: dict[str, str] = {}
        self._entries: list[tuple[float, int, Entry]] = []
        self._entered = 0
        self._rested = options.rested
        wakes = PluginWakes(
            scheduler.frameworks,
            cluster,
            taints_wake_whom_nodes_wake=facts.taints_wake_whom_nodes_wake,
            skips_futile_retries=options.skips_futile_retries,
        )
        self.groups = RunGroups.of(scheduler, self.view)
        self.queue = SchedulingQueue(
            self.clock,
            Backoff.of(configuration),
            self._gate_of,
            wakes,
            lambda pod: scheduler.queue_order(pod, cluster),
            self,
            wakes,
        )
        self._delivery = Delivery(
            self.api,
            self.view,
            self.queue,
            self._names,
            scheduler.frameworks.keys(),
            groups=self.groups,
            binding_frees_nomination=facts.binding_frees_nomination,
            gated_are_nominated=facts.gated_pods_are_nominated,
            lost=self._lost,
            resize_schedulers={name for name, f in scheduler.frameworks.items() if f.queues_resizes},
        )
        self._attempts = Attempts(
            scheduler,
            self.api,
            self.view,
            self.queue,
            self._names,
            self.clock,
            self.story,
            options.decided,
            self.groups,
        )
        if options.known is None:
            self._forget_nominations()
            self.enter(_by_key(cluster.pods.records) if options.waiting is None else options.waiting)

    def _forget_nominations(self) -> None:
        """Clear all nominations. Each is restored when its pod enters the queue."""
        cluster = self.view.cluster
        for pod in [pod for nominated in cluster.nominations.values() for pod in nominated]:
            cluster.drop_nomination(pod)

    def enter(self, pods: Iterable[PodRecord]) -> None:
        """Queue the unbound pods and deferred resizes among some records of the cache, in order."""
        self._settle()
        for record in pods:
            if not record.pod.node_name:
                self.add(record)
            elif record.pod.awaits_resize_evaluation:
                self.add_resize(record)
        self.story.end_step()

    def add(self, record: PodRecord) -> None:
        """Queue an unbound pod of the cache, or start it on the node in its `spec.nodeName`."""
        self.clock.tick()
        key = record.full_name
        self.api.pods[key], self.view.records[key] = record.pod, record
        if record.pod.node_name:
            self._delivery.start(record)
            return
        if record.pod.status.nominated_node_name:
            self.view.cluster.drop_nomination(record.id)
        self._delivery.enter(record)

    def add_resize(self, record: PodRecord) -> None:
        """Queue a running pod of the cache for its deferred resize, if its profile evaluates resizes."""
        self.clock.tick()
        self.adopt(record)
        self._delivery.queue_resize(record)

    def adopt(self, record: PodRecord) -> None:
        """Index a running pod of the cache, so that the API server can delete or update it."""
        self._attempts.adopt(record)

    def remove(self, record: PodRecord) -> bool:
        """Force-delete a running or queued pod of the cache. Return False if it is neither."""
        if self.view.cluster.pods.node[record.id] >= 0:
            self.adopt(record)
        if record.full_name not in self.api.pods:
            return False
        self.api.force_delete(record.full_name)
        self._deliver()
        return True

    def observe(self, changes: Iterable[tuple[TopLevel | None, TopLevel | None]]) -> None:
        """Requeue pods after the caller has changed nodes or other objects directly in the cache."""
        self.api.reload()
        for old, new in changes:
            self.clock.tick()
            self._delivery.requeue(old, new)

    def run(self, timeline: Sequence[Entry] = (), until: float | None = None) -> None:
        """Deliver outstanding writes, then advance time and schedule.

        Args:
            timeline: External changes. Those with equal times are applied in this order.
            until: When to stop, in seconds. None runs until no change, termination or schedulable pod
                remains.

        Raises:
            EndlessError: Scheduling does not converge.
        """
        for entry in timeline:
            self.later(entry)
        self._settle()
        if not self._entries or self._entries[0][0] > self.clock.seconds:
            self._schedule()
        while (instant := self._next_instant(until)) is not None:
            self.clock.move_to(instant)
            self._flush(instant)
            while self.api.terminations and self.api.terminations[0].at <= instant:
                if gone := self.api.end_next():
                    self.story.tell(RunEvent(instant, Happening.GONE, gone))
                self._settle()
            while self._entries and self._entries[0][0] <= instant:
                heappop(self._entries)[2].apply(self.api)
                self.api.evicted.clear()
                self._settle()
            if self._attempts.time_out(instant):
                self._settle()
            self._schedule()

    def later(self, entry: Entry) -> None:
        """Add an external change, after any others with the same time."""
        self._entered += 1
        heappush(self._entries, (entry.at, self._entered, entry))

    @property
    def to_come(self) -> int:
        """The number of outstanding external changes and pod terminations."""
        return len(self._entries) + len(self.api.terminations)

    @property
    def kept_out(self) -> int:
        """The number of gated pods."""
        return len(self._gated)

    def _next_instant(self, until: float | None) -> float | None:
        """Return the time of the next event, or None if there is none up to `until`."""
        now = self.clock.seconds
        times = [entry[0] for entry in self._entries[:1]] + [end.at for end in self.api.terminations[:1]]
        wait = self._attempts.waiting.next_end(for_ever=until is None)
        next_ = min(times if wait is None else [*times, wait], default=math.inf)
        if self.queue.backing_off and (until is not None or next_ < math.inf):
            next_ = min(next_, math.floor(now) + 1)
        if self.queue.unschedulable and until is not None:
            next_ = min(next_, (math.floor(now / _FLUSH_UNSCHEDULABLE) + 1) * _FLUSH_UNSCHEDULABLE)
        if next_ == math.inf and until is None and (end := self.queue.next_worthwhile()) is not None:
            next_ = max(math.ceil(end / SECOND), math.floor(now) + 1)
        return None if next_ == math.inf or (until is not None and next_ > until) else next_

    def _flush(self, instant: float) -> None:
        if instant == math.floor(instant):
            self.queue.flush_backoff()
            if instant % _FLUSH_UNSCHEDULABLE == 0:
                self.queue.flush_unschedulable(self._is_futile)
            self.story.end_step()

    def _schedule(self) -> None:
        """Run cycles until no pod can be popped."""
        tried: dict[str, int] = {}
        cycles = 0
        while (pod := self._pop()) is not None:
            self.passes += not cycles
            tried[pod.key] = tried.get(pod.key, 0) + 1
            cycles += 1
            if cycles > MAX_CYCLES + CYCLES_A_POD * (len(self.api.pods) + self._unindexed):
                raise _endless(tried, self.clock.seconds)
            self._attempts.attempt(pod)
            self._settle()
        if self.api.evicted.total() > MOST_EVICTIONS + EVICTIONS_A_POD * (
            len(self.api.pods) + self._unindexed
        ):
            raise _endless_evictions(self.api.evicted, self.clock.seconds)
        if self._rested is not None:
            self._rested()

    def _pop(self) -> QueuedPod | None:
        self.clock.tick()
        return self.queue.pop()

    def _settle(self) -> None:
        """Deliver all writes to the scheduler, including those that the deliveries cause."""
        while True:
            self._deliver()
            if self._on_delivered is not None:
                self._on_delivered()
            if not self.api.changes:
                self.story.end_step()
                return

    def _deliver(self) -> None:
        while self.api.changes:
            change = self.api.changes.popleft()
            self.clock.tick()
            if isinstance(change.old, AdmittedPod) and change.new is None:
                self._gated.pop(change.old.full_name, None)
            self._delivery.deliver(change)

    @property
    def hints_taken(self) -> int:
        """How many pods reused the scores of an equivalent pod (OpportunisticBatching)."""
        return self._attempts.hints_taken

    def waits(self, key: str) -> bool:
        """Return whether a pod is waiting in Permit."""
        return self._attempts.waiting.by_key(key) is not None

    def _lost(self, key: str) -> None:
        self._attempts.lose(key)

    # Queue callbacks

    def _gate_of(self, pod: PodRecord, known: str) -> str:
        """Return the plugin that gates a pod, or "". The one that gated it before is checked first."""
        if pod.pod.node_name:  # a resize
            return ""
        plugins = self._scheduler.frameworks[pod.pod.spec.scheduler_name].at(ExtensionPoint.PRE_ENQUEUE)
        for plugin in sorted(plugins, key=lambda plugin: plugin.name != known) if known else plugins:
            if plugin.pre_enqueue(pod, self.view.cluster):
                return plugin.name
        return "" if self.groups is None else self._gate_of_group(pod, self.groups)

    def _gate_of_group(self, pod: PodRecord, groups: RunGroups) -> str:
        """Return the plugin that gates a pod because its group is missing or another member is gated."""
        if groups.is_set_aside(pod):
            return GANGS
        if not groups.as_one:
            return ""
        for other in groups.companions(pod):
            framework = self._scheduler.framework(other.pod.spec.scheduler_name)
            if self.view.cluster.pods.node[other.id] >= 0 or framework is None:
                continue
            for plugin in framework.at(ExtensionPoint.PRE_ENQUEUE):
                if plugin.pre_enqueue(other, self.view.cluster):
                    return plugin.name
        return ""

    def queued(self, pod: QueuedPod, pool: Pool, by: str) -> None:
        """Log a move to the active or backoff queue, and register a new pod's nomination."""
        if by == ATTEMPT_FAILED:
            return
        self._gated.pop(pod.key, None)
        new = by == self._names.name(Resource.UNSCHEDULED_POD, Action.ADD)
        if new:
            self.view.nominate(pod.record, pod.record.pod.nominated_node_name)
        event = RunEvent(self.clock.seconds, Happening.QUEUED, pod.key, queue=pool.value, by=by)
        self.story.tell(event, new=new)

    def gated(self, pod: QueuedPod) -> None:
        """Log that a pod is gated, unless the same plugin already gated it."""
        if self._gated.get(pod.key) != pod.gate:
            self._gated[pod.key] = pod.gate
            self.story.tell(RunEvent(self.clock.seconds, Happening.GATED, pod.key, plugins=(pod.gate,)))


def _by_key(pods: Iterable[PodRecord]) -> list[PodRecord]:
    return sorted(pods, key=lambda record: record.full_name)


def _endless_evictions(evicted: Counter[str], at: float) -> EndlessError:
    most = ", ".join(f"pods of {who} ({times} times)" for who, times in evicted.most_common(3))
    return EndlessError(
        f"preemption does not converge after {at:g} s; most often preempted: {most}",
        hint=_CIRCLES,
    )


def _endless(tried: Mapping[str, int], at: float) -> EndlessError:
    most = ", ".join(f"{key} ({times} times)" for key, times in Counter(tried).most_common(3))
    return EndlessError(
        f"scheduling does not converge after {at:g} s; most often attempted: {most}",
        hint=_CIRCLES,
    )
