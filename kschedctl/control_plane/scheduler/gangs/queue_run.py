"""A scheduling loop that pops pods and groups from the queue and applies each decision."""

from __future__ import annotations

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupKey, GroupMembers
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.apply_decision import (
    apply_post_filter_changes,
    place_pod,
    update_nomination_after_failure,
)
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.framework.versions import GroupCycle
from kschedctl.control_plane.scheduler.gangs import group_cycle, member_cycle
from kschedctl.control_plane.scheduler.gangs.context import DecisionInspector, GroupContext
from kschedctl.control_plane.scheduler.gangs.decision import GroupCondition, GroupDecision, GroupOutcome, GroupVerdict
from kschedctl.control_plane.scheduler.gangs.group import QueuedGroup
from kschedctl.control_plane.scheduler.gangs.group_queue import GroupQueue
from kschedctl.control_plane.scheduler.gangs.member_queue import MemberQueue

PodOrGroup = PodRecord | QueuedGroup


class DecisionEffects(Struct):
    """What a decision did.

    Attributes:
        bound: Pod id -> row.
        failed: Pods that are back in the queue, in order.
        evicted: Ids of the pods that were evicted.
    """

    bound: dict[int, int] = field(default_factory=dict)
    failed: list[PodRecord] = field(default_factory=list)
    evicted: list[int] = field(default_factory=list)


class QueueRun:
    """One pass over the queue. A failed pod or group is retried only once, after its own preemption.

    Args:
        scheduler: The configuration and its options.
        cluster: The cluster, which the run modifies.
        inspect: Called with the decision for each unschedulable member.
    """

    def __init__(self, scheduler: Scheduler, cluster: ClusterState, inspect: DecisionInspector | None = None) -> None:
        self._scheduler = scheduler
        self._cluster = cluster
        self._inspect = inspect
        queues_whole_groups = scheduler.configuration.gates.group_cycle is GroupCycle.OF_GROUPS
        self._queue = (GroupQueue if queues_whole_groups else MemberQueue)(scheduler, cluster)
        self._decide_group = group_cycle.schedule_pod_group if queues_whole_groups else member_cycle.schedule_pod_group
        self._group_conditions: dict[GroupKey, GroupCondition] = {}
        self._retried_pod_ids: set[int] = set()

    def add(self, pod: PodRecord) -> None:
        """Queue a pod. A terminating pod counts as a group member but is not scheduled."""
        GroupMembers.for_cluster(self._cluster).add_queued_pod(pod)
        if not pod.pod.is_terminating:
            self._queue.add(pod)

    def pop(self) -> PodOrGroup | None:
        """Remove and return the next pod or group, or None if none is active."""
        return self._queue.pop()

    def decide(self, pod_or_group: PodOrGroup) -> Decision | GroupDecision:
        """Return kube-scheduler's decision. Only the cluster's search start index changes."""
        if isinstance(pod_or_group, PodRecord):
            return self._scheduler.decide(pod_or_group, self._cluster)
        first_pod = next(iter(pod_or_group.pods()))
        framework = self._scheduler.framework(first_pod.pod.spec.scheduler_name)
        assert framework is not None
        context = GroupContext(self._scheduler, framework, self._cluster, self._group_conditions, self._inspect)
        return self._decide_group(context, pod_or_group)

    def settle(self, decision: Decision | GroupDecision) -> DecisionEffects:
        """Apply a decision. Cluster changes are journaled, but queue changes are not."""
        decision_effects = DecisionEffects()
        if isinstance(decision, Decision):
            self._apply_pod_decision(decision, decision_effects)
        else:
            self._apply_group_decision(decision, decision_effects)
        for pod in decision_effects.evicted:
            self._cluster.remove(pod)
        if decision_effects.evicted:
            pods_to_retry = [pod for pod in decision_effects.failed if pod.id not in self._retried_pod_ids]
            self._retried_pod_ids.update(pod.id for pod in pods_to_retry)
            self._queue.activate(pods_to_retry)
        return decision_effects

    def _apply_pod_decision(self, decision: Decision, decision_effects: DecisionEffects) -> None:
        if decision.outcome is Outcome.SCHEDULED and place_pod(decision) is None:
            assert decision.selected is not None
            decision_effects.bound[decision.pod.id] = decision.selected
            return
        decision_effects.failed.append(decision.pod)
        self._queue.requeue_failed(decision.pod)
        preemption = decision.preemption
        if preemption is None or preemption.nominated is None:
            update_nomination_after_failure(decision)
            apply_post_filter_changes(decision)
            return
        self._record_preemption(decision, preemption.nominated, decision_effects)
        self._cluster.nominate(decision.pod.id, self._cluster.nodes.names[preemption.nominated])

    def _record_preemption(self, decision: Decision, row: int, decision_effects: DecisionEffects) -> None:
        """Record a pod's victims, and clear lower-priority nominations on its node."""
        assert decision.preemption is not None
        decision_effects.evicted += decision.preemption.candidates[row].unique_victims
        for nominated_pod_id in list(self._cluster.nominations.get(self._cluster.nodes.names[row], ())):
            if self._cluster.pods.records[nominated_pod_id].priority < decision.pod.priority:
                self._cluster.drop_nomination(nominated_pod_id)

    def _apply_group_decision(self, decision: GroupDecision, decision_effects: DecisionEffects) -> None:
        if decision.apply_side_effects is not None:
            decision.apply_side_effects()
        for verdict in decision.verdicts:
            if verdict.condition is not None:
                self._group_conditions[verdict.group.key] = verdict.condition
            self._apply_member_decisions(decision, verdict, decision_effects)
        for verdict in decision.verdicts:
            for member in verdict.members:
                if member.attempt is not None and member.attempt.preempts:
                    row = member.attempt.placed_row
                    assert row is not None
                    self._record_preemption(member.attempt.decision, row, decision_effects)
        for nominee in decision.lower_priority_nominated_pods():
            self._cluster.drop_nomination(nominee.id)
        decision_effects.evicted = list(dict.fromkeys([*decision_effects.evicted, *decision.victims]))
        self._queue.on_cycle_end(succeeded=decision.root_verdict.outcome is GroupOutcome.SCHEDULED)

    def _apply_member_decisions(
        self, decision: GroupDecision, verdict: GroupVerdict, decision_effects: DecisionEffects
    ) -> None:
        group = verdict.group
        for member in verdict.members:
            if member.selected_row is not None:
                assert member.attempt is not None
                if place_pod(member.attempt.decision) is None:
                    decision_effects.bound[member.pod.id] = member.selected_row
                    if decision.waits_on_permit(group):
                        self._queue.on_permit_wait(group)
                    continue
            decision_effects.failed.append(member.pod)
            self._queue.requeue_failed(member.pod)
            if member.nomination is not None:
                self._cluster.drop_nomination(member.pod.id)
            if member.nomination:
                self._cluster.nominate(member.pod.id, member.nomination)
            if member.attempt is not None and verdict.outcome is not GroupOutcome.ERROR:
                apply_post_filter_changes(member.attempt.decision)
