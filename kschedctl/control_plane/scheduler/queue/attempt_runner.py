"""One scheduling attempt and its API writes: a binding, or a failure with victims and nominations."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_group_members import pod_group_key
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.undo_journal import Mark
from kschedctl.control_plane.scheduler.cycle.apply_decision import (
    PermitOutcome,
    apply_post_filter_changes,
    assume_and_reserve,
    decision_after_rejection,
    run_permit_plugins,
    run_pre_bind_plugins,
    unreserve_and_forget,
)
from kschedctl.control_plane.scheduler.cycle.batching import OpportunisticBatch
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, Resource
from kschedctl.control_plane.scheduler.framework.configuration.duration import Duration
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.gangs.decision import GroupDecision, GroupOutcome, MemberDecision
from kschedctl.control_plane.scheduler.queue.api_server import ApiServer
from kschedctl.control_plane.scheduler.queue.claim_writes import changed_claims, unreserve_claims, write_claims
from kschedctl.control_plane.scheduler.queue.clock import Clock
from kschedctl.control_plane.scheduler.queue.event_factory import ClusterEventFactory
from kschedctl.control_plane.scheduler.queue.event_log import EventLog, EventType, RunEvent
from kschedctl.control_plane.scheduler.queue.pod_groups import GANG_PLUGIN, PodGroupTracker
from kschedctl.control_plane.scheduler.queue.queued_pod import QueuedPod
from kschedctl.control_plane.scheduler.queue.scheduler_cache import SchedulerCache
from kschedctl.control_plane.scheduler.queue.scheduling_queue import SchedulingQueue
from kschedctl.control_plane.scheduler.queue.waiting_pods import WaitingPod, WaitingPods
from kschedctl.parallel.meter import count_cycle

_NANOSECONDS_PER_SECOND: Final = 10**9
ATTEMPT_FAILED: Final = "ScheduleAttemptFailure"
"""The event name under which a failed pod returns to the queue."""

BINDING_FAILED: Final = 'running Bind plugin "DefaultBinder": etcdserver: request timed out'
NO_PLUGINS: Final[frozenset[str]] = frozenset()


class AttemptRunner:
    """Runs scheduling and binding cycles.

    `on_decision` is called with each single-pod decision before it takes effect. `groups` is None unless group
    scheduling is enabled.
    """

    def __init__(
        self,
        scheduler: Scheduler,
        api: ApiServer,
        cache: SchedulerCache,
        queue: SchedulingQueue,
        event_factory: ClusterEventFactory,
        clock: Clock,
        event_log: EventLog,
        on_decision: Callable[[Decision], object] | None = None,
        groups: PodGroupTracker | None = None,
    ) -> None:
        self._scheduler = scheduler
        self._api = api
        self._cache = cache
        self._queue = queue
        self._event_factory = event_factory
        self._clock = clock
        self._event_log = event_log
        self._on_decision = on_decision
        self._groups = groups
        configuration = scheduler.configuration
        gates = scheduler.configuration.gates
        is_batching = gates.enabled("OpportunisticBatching") and not configuration.extenders
        self._batching = OpportunisticBatch(configuration.version.facts, is_batching)
        self._cycle_count = 0
        self.waiting_pods = WaitingPods()
        self._async_preemption = gates.enabled("SchedulerAsyncPreemption")
        self._nominates_before_binding = gates.enabled("NominatedNodeNameForExpectation")

    @property
    def batched_pod_count(self) -> int:
        """How many pods reused the scores of an equivalent pod (OpportunisticBatching)."""
        return self._batching.hinted_pod_count

    def schedule_one(self, pod: QueuedPod) -> None:
        """Run one cycle for a popped pod, together with its group if it has one."""
        count_cycle()
        is_resize = bool(pod.record.pod.node_name)
        if self._groups is not None and not is_resize and pod_group_key(pod.record) is not None:
            self._schedule_pod_group(self._groups, pod)
            return
        decision = self._schedule_pod(pod.record)
        if self._on_decision is not None:
            self._on_decision(decision)
        if is_resize and decision.outcome is Outcome.SCHEDULED:
            self._queue.done(pod)
            self._api.mark_resize_evaluated(pod.key)
            self._log_event(EventType.RESIZE_FITS, pod.key, decision.selected_node)
        elif decision.outcome is Outcome.SCHEDULED:
            self._reserve_and_bind(pod, decision)
        elif decision.outcome is Outcome.TERMINATING:
            self._queue.done(pod)
            self._log_event(EventType.FAILED, pod.key, message=decision.message)
        else:
            self._handle_failed_decision(pod, decision)

    def _schedule_pod(self, pod: PodRecord) -> Decision:
        """Decide where a pod goes, using a batching hint from an earlier cycle if there is one."""
        self._cycle_count += 1
        self._cache.update_snapshot()
        cluster = self._cache.cluster
        nominated_node = pod.pod.nominated_node_name
        framework = self._scheduler.frameworks.get(pod.pod.spec.scheduler_name)
        signature = None if framework is None else self._batching.sign_pod(framework, pod, cluster)
        if framework is None or signature is None:
            decision = self._scheduler.decide(pod, cluster, nominated=nominated_node, queued=True)
            self._batching.store_schedule_results(decision, None, "", self._cycle_count)
            return decision
        node_hint = self._batching.get_node_hint(framework, pod, cluster, signature, self._cycle_count)
        decision = self._scheduler.decide(pod, cluster, nominated=nominated_node, queued=True, hint=node_hint)
        self._batching.store_schedule_results(decision, signature, node_hint, self._cycle_count)
        return decision

    def _log_event(
        self,
        event_type: EventType,
        pod: str,
        node: str | None = None,
        *,
        message: str = "",
        plugins: Sequence[str] = (),
        queue: str = "",
        trigger: str = "",
    ) -> None:
        now = self._clock.seconds
        self._event_log.record(RunEvent(now, event_type, pod, node, message, tuple(plugins), queue, trigger))

    # Groups

    def _schedule_pod_group(self, groups: PodGroupTracker, first_member: QueuedPod) -> None:
        """Run a group's cycle, then bind or requeue each member."""
        popped_members = {pod.record.id: pod for pod in groups.pop_group_members(self._queue, first_member)}
        for pod_id in [pod_id for pod_id, pod in popped_members.items() if pod.record.pod.is_terminating]:
            self._queue.done(popped_members.pop(pod_id))
        if not popped_members:
            return
        self._cache.update_snapshot()
        decision = groups.schedule_group(list(popped_members.values()))
        if decision.apply_side_effects is not None:
            decision.apply_side_effects()
            for pod in popped_members.values():
                write_claims(changed_claims(pod.record, self._cache.cluster, self._api), self._api)
        group_scheduled = groups.queues_groups_as_one and decision.root_verdict.outcome is GroupOutcome.SCHEDULED
        unhandled_members = dict(popped_members)
        failed_members: list[QueuedPod] = []
        for verdict in decision.verdicts:
            for member in verdict.members:
                pod = unhandled_members.pop(member.pod.id)
                if member.selected_row is not None:
                    assert member.attempt is not None
                    self._reserve_and_bind(pod, member.attempt.decision)
                    if not groups.queues_groups_as_one and decision.waits_on_permit(verdict.group):
                        for failed_member in failed_members:
                            self._queue.activate(failed_member.key)
                    continue
                failed_members.append(pod)
                self._fail_member(pod, member, skip_backoff=group_scheduled)
        for pod in unhandled_members.values():  # an ancestor group was deleted in the meantime
            self._queue.done(pod)
        self._evict_group_victims(decision)

    def _fail_member(self, pod: QueuedPod, member: MemberDecision, *, skip_backoff: bool) -> None:
        pod_record = self._cache.records[pod.key]
        subqueue = self._queue.requeue_group_member(
            pod, pod_record, ATTEMPT_FAILED, skip_backoff=skip_backoff, error=member.error
        )
        if member.nomination is not None:
            self._cache.nominate(pod_record, member.nomination)
        rejecting_plugins = NO_PLUGINS if member.attempt is None else member.attempt.decision.unschedulable_plugins
        plugins = () if member.error else sorted(rejecting_plugins or {GANG_PLUGIN})
        queue = subqueue.value if subqueue else ""
        reasons = member.attempt.decision.event_reasons if member.attempt and member.is_own_failure else ()
        self._event_log.record(
            RunEvent(
                self._clock.seconds,
                EventType.FAILED,
                pod.key,
                message=member.message,
                plugins=tuple(plugins),
                queue=queue,
                member_reasons=reasons,
            )
        )
        if member.nomination is not None:
            self._write_nomination(pod_record, member.nomination)

    def _evict_group_victims(self, decision: GroupDecision) -> None:
        """Evict a group's victims. If a member preempts on its own, clear lower-priority nominations there."""
        cluster = self._cache.cluster
        for nominee in decision.lower_priority_nominated_pods():
            self._write_nomination(nominee, "")
        for member in decision.members():
            attempt = member.attempt
            if attempt is not None and attempt.preempts and attempt.placed_row is not None:
                self._clear_lower_nominations(cluster.nodes.names[attempt.placed_row], member.pod.priority)
        skips_terminating = self._scheduler.configuration.version.facts.terminating_victims_are_left_alone
        for victim in decision.victims:
            pod_record = cluster.pods.records[victim]
            row = int(cluster.pods.node[victim])
            if row < 0 or (skips_terminating and pod_record.pod.is_terminating):
                continue
            preemptor = f"group {decision.root.full_name}"
            self._evict(pod_record, cluster.nodes.names[row], preemptor)

    def _clear_lower_nominations(self, node: str, priority: int) -> None:
        cluster = self._cache.cluster
        for nominated_id in list(cluster.nominations.get(node, ())):
            if (pod_record := cluster.pods.records[nominated_id]).priority < priority:
                self._write_nomination(pod_record, "")

    def _evict(self, victim: PodRecord, node: str, preemptor: str) -> None:
        self.track_running_pod(victim)
        self._log_event(EventType.PREEMPTED, victim.full_name, node, trigger=preemptor)
        self._api.evict(victim.full_name)

    def track_running_pod(self, pod_record: PodRecord) -> None:
        """Make a running pod of the cache known by name, if it is not yet."""
        if (pod_key := pod_record.full_name) not in self._cache.records:
            cluster = self._cache.cluster
            if not pod_record.pod.node_name:  # assumed outside this run
                node = cluster.nodes.names[cluster.pods.node[pod_record.id]]
                pod_record = PodRecord(pod_record.id, replace(pod_record.pod, node_name=node), pod_record.pod_class)
            self._api.pods[pod_key] = pod_record.pod
            self._cache.records[pod_key] = pod_record

    # Binding

    def _reserve_and_bind(self, pod: QueuedPod, decision: Decision) -> None:
        cluster = self._cache.cluster
        undo_mark = cluster.mark()
        self._cache.touch(decision.selected_node or "")
        permit_outcome = PermitOutcome()
        rejection = assume_and_reserve(decision)
        if rejection is None:
            permit_outcome = run_permit_plugins(decision, self.waiting_pods.waiting_on)
            # A pod waiting in Permit holds its resources and claims as if it were bound.
            rejection = permit_outcome.status or run_pre_bind_plugins(decision)
        if rejection is not None:
            cluster.undo_to(undo_mark)
            self._handle_plugin_rejection(pod, decision, rejection)
        elif permit_outcome.waits:
            wait_reason = ", ".join(wait.reason for wait in permit_outcome.waits.values() if wait.reason)
            self.waiting_pods.add(pod, decision, permit_outcome.waits, self._clock.seconds)
            plugins = sorted(permit_outcome.waits)
            self._log_event(EventType.WAITS, pod.key, decision.selected_node, message=wait_reason, plugins=plugins)
        else:
            self._write_binding(pod, decision, undo_mark)
        for other_pod_id in permit_outcome.pods_to_activate:
            self._queue.activate(cluster.pods.records[other_pod_id].full_name)
        for plugin, other_pod_id in permit_outcome.allowed_pods:
            if (allowed_pod := self.waiting_pods.allow(other_pod_id, plugin)) is not None:
                self._write_binding(allowed_pod.queued, allowed_pod.decision, None)
        for plugin, other_pod_id in permit_outcome.rejected_pods:
            if other_pod_id in self.waiting_pods:
                status = Status(Code.UNSCHEDULABLE, (f'rejected by plugin "{plugin}"',), plugin)
                self._reject_waiting_pod(self.waiting_pods.remove(other_pod_id), status)

    def _handle_plugin_rejection(self, pod: QueuedPod, decision: Decision, rejection: Status) -> None:
        failed_decision = decision_after_rejection(decision, rejection)
        is_plugin_rejection = failed_decision.outcome is not Outcome.ERROR and bool(rejection.plugin)
        plugins = frozenset((rejection.plugin,)) if is_plugin_rejection else NO_PLUGINS
        self._handle_scheduling_failure(pod, failed_decision.event or failed_decision.message, plugins, "")

    def _write_binding(self, pod: QueuedPod, decision: Decision, undo_mark: Mark | None) -> None:
        """Bind a pod, and release its reservations if that fails.

        `undo_mark` marks the state before Reserve. It is None for a pod that waited in Permit, because later
        changes must not be undone.
        """
        cluster = self._cache.cluster
        node = decision.selected_node
        assert node is not None
        claims = changed_claims(pod.record, cluster, self._api)
        if self._nominates_before_binding and _has_work_before_binding(decision):
            self._write_nomination(pod.record, node)
        write_claims(claims, self._api)
        if self._api.bind(pod.key, node):
            self._queue.done(pod)
            self._log_event(EventType.SCHEDULED, pod.key, node)
            return
        if undo_mark is None:
            unreserve_and_forget(decision)
        else:
            cluster.undo_to(undo_mark)
        cluster.drop_nomination(pod.record.id)
        unreserve_claims(claims, self._api)
        self._queue.done(pod)
        self._requeue_after_forget(pod, node)
        self._handle_scheduling_failure(pod, BINDING_FAILED, NO_PLUGINS, "")

    def _requeue_after_forget(self, pod: QueuedPod, node: str) -> None:
        """Requeue the pods that may fit now that an assumed pod has left its node."""
        self._cache.touch(node)
        assumed_pod = PodRecord(pod.record.id, replace(pod.record.pod, node_name=node), pod.record.pod_class)
        event = self._event_factory.event(Resource.ASSIGNED_POD, Action.DELETE, assumed_pod)
        self._queue.move_all_to_active_or_backoff_queue(event)

    # Pods waiting on Permit

    def reject_timed_out_pods(self, now: float) -> bool:
        """Reject the pods whose Permit wait has timed out, and return whether there were any."""
        timed_out_pods = self.waiting_pods.pop_timed_out(now)
        for waiting_pod in timed_out_pods:
            _, timeout, plugin = waiting_pod.earliest_deadline
            duration = Duration(round(timeout * _NANOSECONDS_PER_SECOND))
            timeout_text = f"rejected due to timeout after waiting {duration} at plugin {plugin}"
            self._reject_waiting_pod(waiting_pod, Status(Code.UNSCHEDULABLE, (timeout_text,), plugin))
        return bool(timed_out_pods)

    def _reject_waiting_pod(self, waiting_pod: WaitingPod, status: Status) -> None:
        """Unreserve and requeue a waiting pod, then requeue the pods that it may have blocked."""
        node = waiting_pod.decision.selected_node
        assert node is not None
        unreserve_and_forget(waiting_pod.decision)
        self._handle_plugin_rejection(waiting_pod.queued, waiting_pod.decision, status)
        self._requeue_after_forget(waiting_pod.queued, node)

    def lose(self, pod_key: str) -> None:
        """Forget a pod that is deleted while it waits in Permit."""
        waiting_pod = self.waiting_pods.by_key(pod_key)
        if waiting_pod is None:
            return
        self.waiting_pods.remove(waiting_pod.decision.pod.id)
        unreserve_and_forget(waiting_pod.decision)
        self._queue.done(waiting_pod.queued)
        self._requeue_after_forget(waiting_pod.queued, waiting_pod.decision.selected_node or "")

    # Failures

    def _handle_failed_decision(self, pod: QueuedPod, decision: Decision) -> None:
        if decision.outcome is not Outcome.UNSCHEDULABLE:
            self._handle_scheduling_failure(pod, decision.message, NO_PLUGINS, "")
            return
        if apply_post_filter_changes(decision):
            write_claims(changed_claims(pod.record, self._cache.cluster, self._api), self._api)
        if decision.nominated_by_preemption:
            self._preempt(decision)
        nomination = nomination_after_failure(decision)
        self._handle_scheduling_failure(pod, decision.event, decision.unschedulable_plugins, nomination)

    def _preempt(self, decision: Decision) -> None:
        """Evict the victims, and clear lower-priority nominations on the node."""
        preemption = decision.preemption
        cluster = self._cache.cluster
        assert preemption is not None
        assert preemption.nominated is not None
        node = cluster.nodes.names[preemption.nominated]
        victims = [cluster.pods.records[victim] for victim in preemption.candidates[preemption.nominated].victims]
        skips_terminating = self._scheduler.configuration.version.facts.terminating_victims_are_left_alone
        to_evict = [victim for victim in victims if not (skips_terminating and victim.pod.is_terminating)]
        if to_evict or not self._async_preemption:
            self._clear_lower_nominations(node, decision.pod.priority)
        for victim in to_evict:
            if victim.id in self.waiting_pods:
                status = Status(Code.UNSCHEDULABLE, ("preempted",))
                self._reject_waiting_pod(self.waiting_pods.remove(victim.id), status)
            else:
                self._evict(victim, node, decision.pod.full_name)

    def _handle_scheduling_failure(
        self, pod: QueuedPod, message: str, rejecting_plugins: frozenset[str], nomination: str | None
    ) -> None:
        """Return a pod to the queue and record a FailedScheduling event.

        Args:
            pod: The pod.
            message: The event message.
            rejecting_plugins: The plugins that rejected it. Empty after an error.
            nomination: The new nominated node, "" to clear it, or None to keep it.
        """
        pod_record = self._cache.records[pod.key]
        subqueue = self._queue.add_unschedulable_if_not_present(pod, pod_record, rejecting_plugins, ATTEMPT_FAILED)
        if pod_record.pod.node_name:  # a resize is never nominated
            nomination = None
        else:
            self._cache.nominate(pod_record, pod_record.pod.nominated_node_name if nomination is None else nomination)
        queue = subqueue.value if subqueue else ""
        self._log_event(EventType.FAILED, pod.key, message=message, plugins=sorted(rejecting_plugins), queue=queue)
        if nomination is not None:
            self._write_nomination(pod_record, nomination)

    def _write_nomination(self, pod: PodRecord, node: str) -> None:
        """Write `status.nominatedNodeName`, unless the scheduler's copy of the pod already has that value."""
        if pod.pod.nominated_node_name != node and self._api.nominate(pod.full_name, node):
            self._log_event(EventType.NOMINATED, pod.full_name, node)


def _has_work_before_binding(decision: Decision) -> bool:
    """Return whether a PreBind plugin has work to do."""
    framework = decision.framework
    phase = decision.pre_filter_phase
    assert framework is not None
    assert phase is not None
    return any(
        plugin.works_before_binding(phase.states.get(plugin.name))
        for plugin in framework.plugins_at(ExtensionPoint.PRE_BIND)
        if plugin.name not in phase.skipped
    )


def nomination_after_failure(decision: Decision) -> str | None:
    """Return the nominated node after a failure: "" to clear it, or None to keep it."""
    preemption = decision.preemption
    if preemption is not None and preemption.nominated is not None:
        return decision.cluster.nodes.names[preemption.nominated]
    return None if decision.keeps_nomination else ""
