"""One scheduling attempt and its API writes: a binding, or a failure with victims and nominations."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.cluster.group_members import group_of
from kschedctl.cluster.journal import Mark
from kschedctl.cluster.pods import PodRecord
from kschedctl.framework.cluster_event import Action, Resource
from kschedctl.framework.configuration.duration import Duration
from kschedctl.framework.extension_points import ExtensionPoint
from kschedctl.framework.status import Code, Status
from kschedctl.gangs.decision import GroupDecision, GroupOutcome, MemberDecision
from kschedctl.run.api_server import ApiServer
from kschedctl.run.claim_writes import changed_claims, write_claims, write_unreserved
from kschedctl.run.clock import Clock
from kschedctl.run.event_names import EventNames
from kschedctl.run.groups import GANGS, RunGroups
from kschedctl.run.permits import WaitingPod, WaitingPods
from kschedctl.run.queue import SchedulingQueue
from kschedctl.run.queued_pod import QueuedPod
from kschedctl.run.scheduler_view import SchedulerView
from kschedctl.run.story import Happening, RunEvent, Story
from kschedctl.scheduling.batching import Batching
from kschedctl.scheduling.cycle import Scheduler
from kschedctl.scheduling.decision import Decision, Outcome
from kschedctl.scheduling.effects import (
    Permission,
    after_refusal,
    carry_out_post_filter,
    give_back,
    permit,
    prepare_binding,
    reserve,
)

_NANOSECONDS: Final = 10**9
ATTEMPT_FAILED: Final = "ScheduleAttemptFailure"
"""The event name under which a failed pod returns to the queue."""

BINDING_FAILED: Final = 'running Bind plugin "DefaultBinder": etcdserver: request timed out'
NONE: Final[frozenset[str]] = frozenset()


class Attempts:
    """Runs scheduling and binding cycles.

    `decided` is called with each single-pod decision before it takes effect. `groups` is None unless group
    scheduling is enabled.
    """

    def __init__(
        self,
        scheduler: Scheduler,
        api: ApiServer,
        view: SchedulerView,
        queue: SchedulingQueue,
        names: EventNames,
        clock: Clock,
        story: Story,
        decided: Callable[[Decision], object] | None = None,
        groups: RunGroups | None = None,
    ) -> None:
        self._scheduler = scheduler
        self._api = api
        self._view = view
        self._queue = queue
        self._names = names
        self._clock = clock
        self._story = story
        self._decided = decided
        self._groups = groups
        configuration, gates = scheduler.configuration, scheduler.configuration.gates
        self._batching = Batching(
            configuration.version.facts,
            gates.enabled("OpportunisticBatching") and not configuration.extenders,
        )
        self._cycles = 0
        self.waiting = WaitingPods()
        self._preempts_in_background = gates.enabled("SchedulerAsyncPreemption")
        self._tells_expected_node = gates.enabled("NominatedNodeNameForExpectation")

    @property
    def hints_taken(self) -> int:
        """How many pods reused the scores of an equivalent pod (OpportunisticBatching)."""
        return self._batching.taken

    def attempt(self, pod: QueuedPod) -> None:
        """Run one cycle for a popped pod, together with its group if it has one."""
        resize = bool(pod.record.pod.node_name)
        if self._groups is not None and not resize and group_of(pod.record) is not None:
            self._attempt_group(self._groups, pod)
            return
        decision = self._decide(pod.record)
        if self._decided is not None:
            self._decided(decision)
        if resize and decision.outcome is Outcome.SCHEDULED:
            self._queue.done(pod)
            self._api.mark_resize_evaluated(pod.key)
            self._tell(Happening.RESIZE_FITS, pod.key, decision.selected_node)
        elif decision.outcome is Outcome.SCHEDULED:
            self._bind(pod, decision)
        elif decision.outcome is Outcome.TERMINATING:
            self._queue.done(pod)
            self._tell(Happening.FAILED, pod.key, message=decision.message)
        else:
            self._reject(pod, decision)

    def _decide(self, pod: PodRecord) -> Decision:
        """Decide where a pod goes, using a batching hint from an earlier cycle if there is one."""
        self._cycles += 1
        self._view.begin_cycle()
        cluster, nominated = self._view.cluster, pod.pod.nominated_node_name
        framework = self._scheduler.frameworks.get(pod.pod.spec.scheduler_name)
        signature = None if framework is None else self._batching.signature(framework, pod, cluster)
        if framework is None or signature is None:
            decision = self._scheduler.decide(pod, cluster, nominated=nominated, queued=True)
            self._batching.keep(decision, None, "", self._cycles)
            return decision
        hint = self._batching.hint(framework, pod, cluster, signature, self._cycles)
        decision = self._scheduler.decide(pod, cluster, nominated=nominated, queued=True, hint=hint)
        self._batching.keep(decision, signature, hint, self._cycles)
        return decision

    def _tell(
        self,
        happening: Happening,
        pod: str,
        node: str | None = None,
        *,
        message: str = "",
        plugins: Sequence[str] = (),
        queue: str = "",
        by: str = "",
    ) -> None:
        at = self._clock.seconds
        self._story.tell(RunEvent(at, happening, pod, node, message, tuple(plugins), queue, by))

    # Groups

    def _attempt_group(self, groups: RunGroups, first: QueuedPod) -> None:
        """Run a group's cycle, then bind or requeue each member."""
        taken = {pod.record.id: pod for pod in groups.taken_along(self._queue, first)}
        for key in [key for key, pod in taken.items() if pod.record.pod.is_terminating]:
            self._queue.done(taken.pop(key))
        if not taken:
            return
        self._view.begin_cycle()
        decision = groups.decide(list(taken.values()))
        if decision.carry_out is not None:
            decision.carry_out()
            for pod in taken.values():
                write_claims(changed_claims(pod.record, self._view.cluster, self._api), self._api)
        succeeded = groups.as_one and decision.verdict.outcome is GroupOutcome.SCHEDULED
        left = dict(taken)
        failed: list[QueuedPod] = []
        for verdict in decision.verdicts:
            for member in verdict.members:
                pod = left.pop(member.pod.id)
                if member.selected is not None:
                    assert member.attempt is not None
                    self._bind(pod, member.attempt.decision)
                    if not groups.as_one and decision.waits_on_permit(verdict.group):
                        for other in failed:
                            self._queue.activate(other.key)
                    continue
                failed.append(pod)
                self._fail_member(pod, member, at_once=succeeded)
        for pod in left.values():  # an ancestor group was deleted in the meantime
            self._queue.done(pod)
        self._evict_for(decision)

    def _fail_member(self, pod: QueuedPod, member: MemberDecision, *, at_once: bool) -> None:
        record = self._view.records[pod.key]
        pool = self._queue.come_back(pod, record, ATTEMPT_FAILED, at_once=at_once, error=member.error)
        if member.nomination is not None:
            self._view.nominate(record, member.nomination)
        rejectors = NONE if member.attempt is None else member.attempt.decision.rejectors
        self._tell(
            Happening.FAILED,
            pod.key,
            message=member.text,
            plugins=() if member.error else sorted(rejectors or {GANGS}),
            queue=pool.value if pool is not None else "",
        )
        if member.nomination is not None:
            self._write_nomination(record, member.nomination)

    def _evict_for(self, decision: GroupDecision) -> None:
        """Evict a group's victims. If a member preempts on its own, clear lower-priority nominations there."""
        cluster = self._view.cluster
        for nominee in decision.outranked_nominees():
            self._write_nomination(nominee, "")
        for member in decision.members():
            attempt = member.attempt
            if attempt is None or not attempt.preempts or attempt.placed is None:
                continue
            for rival in list(cluster.nominations.get(cluster.nodes.names[attempt.placed], ())):
                if cluster.pods.records[rival].priority < member.pod.priority:
                    self._write_nomination(cluster.pods.records[rival], "")
        spared = self._scheduler.configuration.version.facts.terminating_victims_are_left_alone
        for victim in decision.victims:
            record, row = cluster.pods.records[victim], int(cluster.pods.node[victim])
            if row < 0 or (spared and record.pod.is_terminating):
                continue
            by = f"group {decision.root.full_name}"
            self._evict(record, cluster.nodes.names[row], by)

    def _evict(self, victim: PodRecord, node: str, by: str) -> None:
        self.adopt(victim)
        self._tell(Happening.PREEMPTED, victim.full_name, node, by=by)
        self._api.evict(victim.full_name)

    def adopt(self, record: PodRecord) -> None:
        """Make a running pod of the cache known by name, if it is not yet."""
        if (key := record.full_name) not in self._view.records:
            cluster = self._view.cluster
            if not record.pod.node_name:  # assumed outside this run
                node = cluster.nodes.names[cluster.pods.node[record.id]]
                record = PodRecord(record.id, replace(record.pod, node_name=node), record.pod_class)
            self._api.pods[key], self._view.records[key] = record.pod, record

    # Binding

    def _bind(self, pod: QueuedPod, decision: Decision) -> None:
        cluster = self._view.cluster
        start = cluster.mark()
        self._view.touch(decision.selected_node or "")
        permission = Permission()
        refused = reserve(decision)
        if refused is None:
            permission = permit(decision, self.waiting.of)
            # A pod waiting in Permit holds its resources and claims as if it were bound.
            refused = permission.status or prepare_binding(decision)
        if refused is not None:
            cluster.undo_to(start)
            self._refuse(pod, decision, refused)
        elif permission.waits:
            why = ", ".join(wait.reason for wait in permission.waits.values() if wait.reason)
            self.waiting.hold(pod, decision, permission.waits, self._clock.seconds)
            plugins = sorted(permission.waits)
            self._tell(Happening.WAITS, pod.key, decision.selected_node, message=why, plugins=plugins)
        else:
            self._write_binding(pod, decision, start)
        for other in permission.activates:
            self._queue.activate(cluster.pods.records[other].full_name)
        for plugin, other in permission.lets_go:
            if (freed := self.waiting.let_go(other, plugin)) is not None:
                self._write_binding(freed.queued, freed.decision, None)
        for plugin, other in permission.turns_away:
            if other in self.waiting:
                status = Status(Code.UNSCHEDULABLE, (f'rejected by plugin "{plugin}"',), plugin)
                self._turn_away(self.waiting.take(other), status)

    def _refuse(self, pod: QueuedPod, decision: Decision, refused: Status) -> None:
        ended = after_refusal(decision, refused)
        rejected = ended.outcome is not Outcome.ERROR and bool(refused.plugin)
        blamed = frozenset((refused.plugin,)) if rejected else NONE
        self._fail(pod, ended.event or ended.message, blamed, "")

    def _write_binding(self, pod: QueuedPod, decision: Decision, start: Mark | None) -> None:
        """Bind a pod, and release its reservations if that fails.

        `start` marks the state before Reserve. It is None for a pod that waited in Permit, because later
        changes must not be undone.
        """
        cluster, node = self._view.cluster, decision.selected_node
        assert node is not None
        claims = changed_claims(pod.record, cluster, self._api)
        if self._tells_expected_node and _has_work_before_binding(decision):
            self._write_nomination(pod.record, node)
        write_claims(claims, self._api)
        if self._api.bind(pod.key, node):
            self._queue.done(pod)
            self._tell(Happening.SCHEDULED, pod.key, node)
            return
        if start is None:
            give_back(decision)
        else:
            cluster.undo_to(start)
        cluster.drop_nomination(pod.record.id)
        write_unreserved(claims, self._api)
        self._queue.done(pod)
        self._free(pod, node)
        self._fail(pod, BINDING_FAILED, NONE, "")

    def _free(self, pod: QueuedPod, node: str) -> None:
        """Requeue the pods that may fit now that an assumed pod has left its node."""
        self._view.touch(node)
        was = PodRecord(pod.record.id, replace(pod.record.pod, node_name=node), pod.record.pod_class)
        self._queue.move(self._names.event(Resource.ASSIGNED_POD, Action.DELETE, was))

    # Pods waiting on Permit

    def time_out(self, now: float) -> bool:
        """Reject the pods whose Permit wait has timed out, and return whether there were any."""
        over = self.waiting.overdue(now)
        for waiting in over:
            _, after, plugin = waiting.ends
            text = f"rejected due to timeout after waiting {Duration(round(after * _NANOSECONDS))} at plugin {plugin}"
            self._turn_away(waiting, Status(Code.UNSCHEDULABLE, (text,), plugin))
        return bool(over)

    def _turn_away(self, waiting: WaitingPod, status: Status) -> None:
        """Unreserve and requeue a waiting pod, then requeue the pods that it may have blocked."""
        node = waiting.decision.selected_node
        assert node is not None
        give_back(waiting.decision)
        self._refuse(waiting.queued, waiting.decision, status)
        self._free(waiting.queued, node)

    def lose(self, key: str) -> None:
        """Forget a pod that is deleted while it waits in Permit."""
        waiting = self.waiting.by_key(key)
        if waiting is None:
            return
        self.waiting.take(waiting.decision.pod.id)
        give_back(waiting.decision)
        self._queue.done(waiting.queued)
        self._free(waiting.queued, waiting.decision.selected_node or "")

    # Failures

    def _reject(self, pod: QueuedPod, decision: Decision) -> None:
        if decision.outcome is not Outcome.UNSCHEDULABLE:
            self._fail(pod, decision.message, NONE, "")
            return
        if carry_out_post_filter(decision):
            write_claims(changed_claims(pod.record, self._view.cluster, self._api), self._api)
        if decision.makes_room:
            self._preempt(decision)
        self._fail(pod, decision.event, decision.rejectors, nomination_after(decision))

    def _preempt(self, decision: Decision) -> None:
        """Evict the victims, and clear lower-priority nominations on the node."""
        preemption, cluster = decision.preemption, self._view.cluster
        assert preemption is not None
        assert preemption.nominated is not None
        node = cluster.nodes.names[preemption.nominated]
        victims = [cluster.pods.records[v] for v in preemption.candidates[preemption.nominated].victims]
        spared = self._scheduler.configuration.version.facts.terminating_victims_are_left_alone
        staying = [victim for victim in victims if not (spared and victim.pod.is_terminating)]
        if staying or not self._preempts_in_background:
            for rival in list(cluster.nominations.get(node, ())):
                record = cluster.pods.records[rival]
                if record.priority < decision.pod.priority:
                    self._write_nomination(record, "")
        for victim in staying:
            if victim.id in self.waiting:
                self._turn_away(self.waiting.take(victim.id), Status(Code.UNSCHEDULABLE, ("preempted",)))
                continue
            self._evict(victim, node, decision.pod.full_name)

    def _fail(self, pod: QueuedPod, message: str, rejectors: frozenset[str], nomination: str | None) -> None:
        """Return a pod to the queue and record a FailedScheduling event.

        Args:
            pod: The pod.
            message: The event message.
            rejectors: The plugins that rejected it. Empty after an error.
            nomination: The new nominated node, "" to clear it, or None to keep it.
        """
        record = self._view.records[pod.key]
        pool = self._queue.fail(pod, record, rejectors, ATTEMPT_FAILED)
        if record.pod.node_name:  # a resize is never nominated
            nomination = None
        else:
            self._view.nominate(record, record.pod.nominated_node_name if nomination is None else nomination)
        self._tell(
            Happening.FAILED,
            pod.key,
            message=message,
            plugins=sorted(rejectors),
            queue=pool.value if pool is not None else "",
        )
        if nomination is not None:
            self._write_nomination(record, nomination)

    def _write_nomination(self, pod: PodRecord, node: str) -> None:
        """Write `status.nominatedNodeName`, unless the scheduler's copy of the pod already has that value."""
        if pod.pod.nominated_node_name != node and self._api.nominate(pod.full_name, node):
            self._tell(Happening.NOMINATED, pod.full_name, node)


def _has_work_before_binding(decision: Decision) -> bool:
    """Return whether a PreBind plugin has work to do."""
    framework, phase = decision.framework, decision.phase
    assert framework is not None
    assert phase is not None
    return any(
        plugin.works_before_binding(phase.states.get(plugin.name))
        for plugin in framework.at(ExtensionPoint.PRE_BIND)
        if plugin.name not in phase.skipped
    )


def nomination_after(decision: Decision) -> str | None:
    """Return the nominated node after a failure: "" to clear it, or None to keep it."""
    preemption = decision.preemption
    if preemption is not None and preemption.nominated is not None:
        return decision.cluster.nodes.names[preemption.nominated]
    return None if decision.keeps_nomination else ""
