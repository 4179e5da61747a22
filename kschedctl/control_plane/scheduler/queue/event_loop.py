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

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, Resource
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.queue.api_server import ApiServer, Controllers
from kschedctl.control_plane.scheduler.queue.attempt_runner import ATTEMPT_FAILED, AttemptRunner
from kschedctl.control_plane.scheduler.queue.backoff import Backoff
from kschedctl.control_plane.scheduler.queue.clock import EPOCH, SECOND, Clock
from kschedctl.control_plane.scheduler.queue.event_factory import ClusterEventFactory
from kschedctl.control_plane.scheduler.queue.event_handlers import EventHandlers
from kschedctl.control_plane.scheduler.queue.event_log import EventLog, EventType, RunEvent
from kschedctl.control_plane.scheduler.queue.pod_groups import GANG_PLUGIN, PodGroupTracker
from kschedctl.control_plane.scheduler.queue.queued_pod import QueuedPod, Subqueue
from kschedctl.control_plane.scheduler.queue.queueing_hints import PluginQueueingHints
from kschedctl.control_plane.scheduler.queue.scheduler_cache import SchedulerCache
from kschedctl.control_plane.scheduler.queue.scheduling_queue import SchedulingQueue
from kschedctl.control_plane.scheduler.queue.timed_changes import TimedChange
from kschedctl.errors import EndlessError
from kschedctl.objects.meta import TopLevel

MAX_CYCLES: Final = 3000
"""Cycles at one instant after which the run counts as endless, plus `MAX_CYCLES_PER_POD` for each pod."""
MAX_CYCLES_PER_POD: Final = 100
MAX_EVICTIONS: Final = 1000
"""Preemptions without an external change after which the run counts as endless, plus some for each pod."""
MAX_EVICTIONS_PER_POD: Final = 20
_UNSCHEDULABLE_FLUSH_SECONDS: Final = 30
_PREEMPTION_LOOP_HINT: Final = (
    "Look for pods that preempt each other's replacements. Add capacity or equalize priorities."
)


class RunOptions(Struct, frozen=True):
    """The behavior of the cluster around the scheduler, and the run's callbacks.

    Attributes:
        controllers: Creates replacement pods. If None, pods are not replaced.
        exit_after: Seconds after which a deleted pod exits, if that is within its grace period.
        min_termination_seconds: The minimum seconds that a bound pod takes to terminate. At 0, a pod without a grace
            period is gone before the next cycle, whereas a real deletion usually outlasts several cycles.
        failing_bindings: The keys of pods whose first binding fails.
        on_cache_reset: Called when the volume and ResourceClaim caches are reset.
        initial_queue: The initially queued pods, in order. None queues all unbound pods, sorted by key.
        on_event: Called with each event as it happens.
        record_events: Whether to record the event log.
        on_decision: Called with each single-pod decision before it takes effect.
        on_idle: Called whenever the scheduler becomes idle.
        epoch: The start time.
        indexed_pods: The only pods to index at the start, none of which is queued. The caller adds others with `add`
            and `track_running_pod`, so that a run costs only what it touches. None means all pods.
        on_delivered: Called whenever the scheduler has seen all writes. It may write again.
        skips_futile_retries: Do not retry a pod just because capacity was freed on a cordoned node that it cannot
            use, or on a timeout while it still fits nowhere. kube-scheduler does, for every pending pod of a drain.
    """

    controllers: Controllers | None = None
    exit_after: float | None = None
    min_termination_seconds: float = 0.0
    failing_bindings: Iterable[str] = ()
    on_cache_reset: Callable[[ClusterState], None] | None = None
    initial_queue: Sequence[PodRecord] | None = None
    on_event: Callable[[RunEvent], None] | None = None
    record_events: bool = True
    on_decision: Callable[[Decision], object] | None = None
    on_idle: Callable[[], object] | None = None
    epoch: datetime = EPOCH
    indexed_pods: Sequence[PodRecord] | None = None
    on_delivered: Callable[[], None] | None = None
    skips_futile_retries: bool = False


class SchedulerRun:
    """Runs a scheduler over simulated time. It modifies the cluster that it is given.

    Attributes:
        api: The API server.
        queue: The scheduling queue.
        cache: The scheduler's cache.
        event_log: The event log.
        clock: The simulated clock.
        groups: The pod groups, if group scheduling is enabled.
        scheduling_passes: The number of instants at which pods were attempted.
    """

    def __init__(self, cluster: ClusterState, scheduler: Scheduler, options: RunOptions | None = None) -> None:
        options = options or RunOptions()
        configuration = scheduler.configuration
        self.clock = Clock(options.epoch)
        self.scheduling_passes = 0
        self.event_log = EventLog(options.on_event, options.record_events)
        self.api = ApiServer(
            cluster,
            self.clock,
            options.controllers,
            initial_pods=options.indexed_pods,
            exit_after=options.exit_after,
            min_termination_seconds=options.min_termination_seconds,
            clears_nomination=configuration.gates.enabled("ClearingNominatedNodeNameAfterBinding"),
            failing_bindings=options.failing_bindings,
        )
        self.cache = SchedulerCache(cluster, options.on_cache_reset, options.indexed_pods)
        self._on_delivered = options.on_delivered
        self._unindexed_pod_count = len(cluster.pods) - len(self.api.pods)
        self._scheduler = scheduler
        self._is_futile = (
            partial(scheduler.is_known_unschedulable, cluster=cluster) if options.skips_futile_retries else None
        )
        facts = configuration.version.facts
        self._event_factory = ClusterEventFactory(facts.target_pod_event, facts.unscheduled_pod_event)
        self._gating_plugin_by_pod: dict[str, str] = {}
        self._timed_changes: list[tuple[float, int, TimedChange]] = []
        self._timed_change_count = 0
        self._on_idle = options.on_idle
        queueing_hints = PluginQueueingHints(
            scheduler.frameworks,
            cluster,
            node_add_implies_taint_event=facts.taints_wake_whom_nodes_wake,
            skips_futile_retries=options.skips_futile_retries,
        )
        self.groups = PodGroupTracker.create_if_enabled(scheduler, self.cache)
        self.queue = SchedulingQueue(
            self.clock,
            Backoff.from_configuration(configuration),
            self._find_gating_plugin,
            queueing_hints,
            lambda pod: scheduler.queue_order(pod, cluster),
            self,
            queueing_hints,
        )
        self._event_handlers = EventHandlers(
            self.api,
            self.cache,
            self.queue,
            self._event_factory,
            scheduler.frameworks.keys(),
            groups=self.groups,
            binding_frees_nomination=facts.binding_frees_nomination,
            gated_are_nominated=facts.gated_pods_are_nominated,
            on_assumed_pod_deleted=self._on_assumed_pod_deleted,
            resize_schedulers={name for name, framework in scheduler.frameworks.items() if framework.queues_resizes},
        )
        self._attempt_runner = AttemptRunner(
            scheduler,
            self.api,
            self.cache,
            self.queue,
            self._event_factory,
            self.clock,
            self.event_log,
            options.on_decision,
            self.groups,
        )
        if options.indexed_pods is None:
            self._forget_nominations()
            pods = options.initial_queue
            self.enqueue_pending(sorted(cluster.pods.records, key=lambda pod: pod.full_name) if pods is None else pods)

    def _forget_nominations(self) -> None:
        """Clear all nominations. Each is restored when its pod enters the queue."""
        cluster = self.cache.cluster
        for pod in [pod for nominated_pod_ids in cluster.nominations.values() for pod in nominated_pod_ids]:
            cluster.drop_nomination(pod)

    def enqueue_pending(self, pods: Iterable[PodRecord]) -> None:
        """Queue the unbound pods and deferred resizes among some records of the cache, in order."""
        self._deliver_until_quiet()
        for pod_record in pods:
            if not pod_record.pod.node_name:
                self.add(pod_record)
            elif pod_record.pod.awaits_resize_evaluation:
                self.add_resize(pod_record)
        self.event_log.end_step()

    def add(self, pod_record: PodRecord) -> None:
        """Queue an unbound pod of the cache, or start it on the node in its `spec.nodeName`."""
        self.clock.tick()
        pod_key = pod_record.full_name
        self.api.pods[pod_key] = pod_record.pod
        self.cache.records[pod_key] = pod_record
        if pod_record.pod.node_name:
            self._event_handlers.start(pod_record)
            return
        if pod_record.pod.status.nominated_node_name:
            self.cache.cluster.drop_nomination(pod_record.id)
        self._event_handlers.add_pod_to_scheduling_queue(pod_record)

    def add_resize(self, pod_record: PodRecord) -> None:
        """Queue a running pod of the cache for its deferred resize, if its profile evaluates resizes."""
        self.clock.tick()
        self.track_running_pod(pod_record)
        self._event_handlers.queue_resize(pod_record)

    def track_running_pod(self, pod_record: PodRecord) -> None:
        """Index a running pod of the cache, so that the API server can delete or update it."""
        self._attempt_runner.track_running_pod(pod_record)

    def remove(self, pod_record: PodRecord) -> bool:
        """Force-delete a running or queued pod of the cache. Return False if it is neither."""
        if self.cache.cluster.pods.node[pod_record.id] >= 0:
            self.track_running_pod(pod_record)
        if pod_record.full_name not in self.api.pods:
            return False
        self.api.force_delete(pod_record.full_name)
        self._deliver_watch_events()
        return True

    def requeue_for_changes(self, changes: Iterable[tuple[TopLevel | None, TopLevel | None]]) -> None:
        """Requeue pods after the caller has changed nodes or other objects directly in the cache."""
        self.api.reload()
        for old_object, new_object in changes:
            self.clock.tick()
            self._event_handlers.requeue(old_object, new_object)

    def run(self, timeline: Sequence[TimedChange] = (), until: float | None = None) -> None:
        """Deliver outstanding writes, then advance time and schedule.

        Args:
            timeline: External changes. Those with equal times are applied in this order.
            until: When to stop, in seconds. None runs until no change, termination or schedulable pod
                remains.

        Raises:
            EndlessError: Scheduling does not converge.
        """
        for change in timeline:
            self.add_timed_change(change)
        self._deliver_until_quiet()
        if not self._timed_changes or self._timed_changes[0][0] > self.clock.seconds:
            self._schedule_until_idle()
        while (event_time := self.next_event_time(until)) is not None:
            self.clock.advance_to(event_time)
            self._flush_queues(event_time)
            while self.api.terminations and self.api.terminations[0].end_time <= event_time:
                if removed_pod := self.api.finish_next_termination():
                    self.event_log.record(RunEvent(event_time, EventType.GONE, removed_pod))
                self._deliver_until_quiet()
            while self._timed_changes and self._timed_changes[0][0] <= event_time:
                heappop(self._timed_changes)[2].apply(self.api)
                self.api.preemptions_by_controller.clear()
                self._deliver_until_quiet()
            if self._attempt_runner.reject_timed_out_pods(event_time):
                self._deliver_until_quiet()
            self._schedule_until_idle()

    def add_timed_change(self, change: TimedChange) -> None:
        """Add an external change, after any others with the same time."""
        self._timed_change_count += 1
        heappush(self._timed_changes, (change.at, self._timed_change_count, change))

    def drop_timed_changes(self) -> None:
        """Forget the external changes that are not due yet."""
        self._timed_changes.clear()

    @property
    def outstanding_change_count(self) -> int:
        """The number of outstanding external changes and pod terminations."""
        return len(self._timed_changes) + len(self.api.terminations)

    @property
    def gated_count(self) -> int:
        """The number of gated pods."""
        return len(self._gating_plugin_by_pod)

    def next_event_time(self, until: float | None) -> float | None:
        """Return the time of the next event, or None if there is none up to `until`."""
        now = self.clock.seconds
        upcoming_times = [at for at, _, _ in self._timed_changes[:1]]
        upcoming_times += [termination.end_time for termination in self.api.terminations[:1]]
        if (deadline := self._attempt_runner.waiting_pods.next_deadline(has_no_end_time=until is None)) is not None:
            upcoming_times.append(deadline)
        next_time = min(upcoming_times, default=math.inf)
        if self.queue.backoff_count and (until is not None or next_time < math.inf):
            next_time = min(next_time, math.floor(now) + 1)
        if self.queue.unschedulable_count and until is not None:
            next_flush = (math.floor(now / _UNSCHEDULABLE_FLUSH_SECONDS) + 1) * _UNSCHEDULABLE_FLUSH_SECONDS
            next_time = min(next_time, next_flush)
        if next_time == math.inf and until is None and (retry_time := self.queue.next_group_retry_time()) is not None:
            next_time = max(math.ceil(retry_time / SECOND), math.floor(now) + 1)
        return None if next_time == math.inf or (until is not None and next_time > until) else next_time

    def _flush_queues(self, event_time: float) -> None:
        if event_time == math.floor(event_time):
            self.queue.flush_backoff_q_completed()
            if event_time % _UNSCHEDULABLE_FLUSH_SECONDS == 0:
                self.queue.flush_unschedulable_pods_leftover(self._is_futile)
            self.event_log.end_step()

    def _schedule_until_idle(self) -> None:
        """Run cycles until no pod can be popped."""
        attempts_by_pod: dict[str, int] = {}
        cycle_count = 0
        while (pod := self._pop()) is not None:
            self.scheduling_passes += not cycle_count
            attempts_by_pod[pod.key] = attempts_by_pod.get(pod.key, 0) + 1
            cycle_count += 1
            if cycle_count > MAX_CYCLES + MAX_CYCLES_PER_POD * (len(self.api.pods) + self._unindexed_pod_count):
                raise _endless_scheduling_error(attempts_by_pod, self.clock.seconds)
            self._attempt_runner.schedule_one(pod)
            self._deliver_until_quiet()
        pod_count = len(self.api.pods) + self._unindexed_pod_count
        if self.api.preemptions_by_controller.total() > MAX_EVICTIONS + MAX_EVICTIONS_PER_POD * pod_count:
            raise _endless_preemption_error(self.api.preemptions_by_controller, self.clock.seconds)
        if self._on_idle is not None:
            self._on_idle()

    def _pop(self) -> QueuedPod | None:
        self.clock.tick()
        return self.queue.pop()

    def _deliver_until_quiet(self) -> None:
        """Deliver all writes to the scheduler, including those that the deliveries cause."""
        while True:
            self._deliver_watch_events()
            if self._on_delivered is not None:
                self._on_delivered()
            if not self.api.watch_events:
                self.event_log.end_step()
                return

    def _deliver_watch_events(self) -> None:
        while self.api.watch_events:
            watch_event = self.api.watch_events.popleft()
            self.clock.tick()
            if isinstance(watch_event.old, AdmittedPod) and watch_event.new is None:
                self._gating_plugin_by_pod.pop(watch_event.old.full_name, None)
            self._event_handlers.handle(watch_event)

    @property
    def batched_pod_count(self) -> int:
        """How many pods reused the scores of an equivalent pod (OpportunisticBatching)."""
        return self._attempt_runner.batched_pod_count

    def is_waiting_on_permit(self, pod_key: str) -> bool:
        """Return whether a pod is waiting in Permit."""
        return self._attempt_runner.waiting_pods.by_key(pod_key) is not None

    def _on_assumed_pod_deleted(self, pod_key: str) -> None:
        self._attempt_runner.lose(pod_key)

    # Queue callbacks

    def _find_gating_plugin(self, pod: PodRecord, previous_gate: str) -> str:
        """Return the plugin that gates a pod, or "". The one that gated it before is checked first."""
        if pod.pod.node_name:  # a resize
            return ""
        plugins = self._scheduler.frameworks[pod.pod.spec.scheduler_name].plugins_at(ExtensionPoint.PRE_ENQUEUE)
        for plugin in sorted(plugins, key=lambda plugin: plugin.name != previous_gate) if previous_gate else plugins:
            if plugin.pre_enqueue(pod, self.cache.cluster):
                return plugin.name
        return "" if self.groups is None else self._find_group_gating_plugin(pod, self.groups)

    def _find_group_gating_plugin(self, pod: PodRecord, groups: PodGroupTracker) -> str:
        """Return the plugin that gates a pod because its group is missing or another member is gated."""
        if groups.has_missing_group(pod):
            return GANG_PLUGIN
        if not groups.queues_groups_as_one:
            return ""
        for other_member in groups.other_members(pod):
            framework = self._scheduler.framework(other_member.pod.spec.scheduler_name)
            if self.cache.cluster.pods.node[other_member.id] >= 0 or framework is None:
                continue
            for plugin in framework.plugins_at(ExtensionPoint.PRE_ENQUEUE):
                if plugin.pre_enqueue(other_member, self.cache.cluster):
                    return plugin.name
        return ""

    def on_queued(self, pod: QueuedPod, subqueue: Subqueue, event_name: str) -> None:
        """Log a move to the active or backoff queue, and register a new pod's nomination."""
        if event_name == ATTEMPT_FAILED:
            return
        self._gating_plugin_by_pod.pop(pod.key, None)
        is_new_pod = event_name == self._event_factory.name(Resource.UNSCHEDULED_POD, Action.ADD)
        if is_new_pod:
            self.cache.nominate(pod.record, pod.record.pod.nominated_node_name)
        event = RunEvent(self.clock.seconds, EventType.QUEUED, pod.key, queue=subqueue.value, trigger=event_name)
        self.event_log.record(event, is_new_pod=is_new_pod)

    def on_gated(self, pod: QueuedPod) -> None:
        """Log that a pod is gated, unless the same plugin already gated it."""
        if self._gating_plugin_by_pod.get(pod.key) != pod.gating_plugin:
            self._gating_plugin_by_pod[pod.key] = pod.gating_plugin
            self.event_log.record(RunEvent(self.clock.seconds, EventType.GATED, pod.key, plugins=(pod.gating_plugin,)))


def _endless_preemption_error(evictions: Counter[str], seconds: float) -> EndlessError:
    most_frequent = ", ".join(
        f"pods of {controller} ({count} times)" for controller, count in evictions.most_common(3)
    )
    message = f"preemption does not converge after {seconds:g} s; most often preempted: {most_frequent}"
    return EndlessError(message, hint=_PREEMPTION_LOOP_HINT)


def _endless_scheduling_error(attempts: Mapping[str, int], seconds: float) -> EndlessError:
    most_frequent = ", ".join(f"{pod_key} ({count} times)" for pod_key, count in Counter(attempts).most_common(3))
    message = f"scheduling does not converge after {seconds:g} s; most often attempted: {most_frequent}"
    return EndlessError(message, hint=_PREEMPTION_LOOP_HINT)
