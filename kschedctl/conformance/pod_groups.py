"""Replay of pod group scenarios, and conversion of each cycle to the golden format."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec import Struct, field

from kschedctl.conformance.golden_format import GoldenResult, filter_statuses
from kschedctl.conformance.scenario import GoldenScenario
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_group_members import pod_group_key
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.control_plane.scheduler.framework.configuration import SchedulerConfiguration
from kschedctl.control_plane.scheduler.framework.versions import GroupCycle
from kschedctl.control_plane.scheduler.gangs.decision import GroupDecision, GroupVerdict, MemberDecision
from kschedctl.control_plane.scheduler.gangs.queue_run import DecisionEffects, QueueRun
from kschedctl.control_plane.scheduler.gangs.result import PlacementResult
from kschedctl.objects.pod_groups import CompositePodGroup, PodGroup, Workload
from kschedctl.simulation.session import Session

UPSTREAM_OPTIONS = SchedulingOptions(tie_break=TieBreak.UPSTREAM, sampling=Sampling.UPSTREAM)
"""Select nodes exactly as kube-scheduler does."""

_MAX_CYCLES = 400
"""An upper bound on the number of cycles in a scenario."""


def has_groups(scenario: GoldenScenario, configuration: SchedulerConfiguration) -> bool:
    """Return whether a scenario has pod groups and group scheduling is enabled."""
    if configuration.gates.group_cycle is GroupCycle.NONE:
        return False
    group_kinds = (PodGroup, CompositePodGroup, Workload)
    has_group_objects = any(isinstance(obj, group_kinds) for obj in scenario.objects)
    return has_group_objects or any(pod.spec.scheduling_group is not None for pod in scenario.pods)


class _ReplayOutput(Struct):
    """The output accumulated for a scenario.

    Attributes:
        results: Results by pod name.
        groups: One entry per group and cycle.
        order: The pods and groups in the order they were scheduled.
    """

    results: dict[str, GoldenResult] = field(default_factory=dict)
    groups: list[GoldenResult] = field(default_factory=list)
    order: list[str] = field(default_factory=list)


def replay_groups(scenario: GoldenScenario, session: Session) -> GoldenResult:
    """Queue all candidates, then schedule until the queue is empty."""
    replay_output = _ReplayOutput()
    queue_run = QueueRun(session.scheduler, session.cluster, filter_statuses)
    queued_pods: list[PodRecord] = []
    for pod in scenario.pods:
        pod_record = session.add_candidate(pod)
        if isinstance(pod_record, AdmissionRejection):
            replay_output.results[pod.full_name] = {"outcome": str(Outcome.INVALID), "error": str(pod_record)}
        elif session.scheduler.framework(pod_record.pod.spec.scheduler_name) is None:
            replay_output.results[pod.full_name] = {"outcome": str(Outcome.NO_PROFILE)}
        else:
            queued_pods.append(pod_record)
            queue_run.add(pod_record)
    for cycle in range(1, _MAX_CYCLES):
        queue_entity = queue_run.pop()
        if queue_entity is None:
            break
        decision = queue_run.decide(queue_entity)
        # Capture the node statuses before the decision is applied.
        statuses = filter_statuses(decision) if isinstance(decision, Decision) else {}
        cycle_effects = queue_run.settle(decision)
        _CycleRecorder(session, replay_output, cycle, cycle_effects).record(decision, statuses)
    _record_gated(session, replay_output, queued_pods)
    pod_results = [{"pod": pod.full_name} | replay_output.results[pod.full_name] for pod in scenario.pods]
    extra_output = {"groups": replay_output.groups, "order": replay_output.order}
    return {"results": pod_results} | {name: section for name, section in extra_output.items() if section}


class _CycleRecorder(Struct, frozen=True):
    session: Session
    output: _ReplayOutput
    number: int
    effects: DecisionEffects

    def record(self, decision: Decision | GroupDecision, statuses: GoldenResult) -> None:
        """Record the cycle's outcome."""
        if isinstance(decision, Decision):
            self.output.order.append(f"pod {decision.pod.full_name}")
            self._record_pod(decision, statuses)
            return
        self.output.order.append(f"group {decision.root.full_name}")
        for index, verdict in enumerate(decision.verdicts):
            self.output.groups.append(self._group_result(decision, verdict, is_root=index == 0))
            for member_decision in verdict.members:
                self._record_member(member_decision)

    def _record_pod(self, decision: Decision, statuses: GoldenResult) -> None:
        pod = decision.pod
        if pod.id in self.effects.bound:
            self._store_result(pod, {"outcome": str(Outcome.SCHEDULED), "selected": decision.selected_node})
        elif decision.outcome is Outcome.ERROR:
            self._store_result(pod, {"outcome": str(Outcome.ERROR), "error": decision.message})
        else:
            golden_fields: GoldenResult = {"outcome": str(Outcome.UNSCHEDULABLE), "event": decision.event, **statuses}
            if decision.preemption is not None and decision.preemption.nominated is not None:
                golden_fields["nominated"] = self._node_name(decision.preemption.nominated)
            self._store_result(pod, golden_fields)
            if self.effects.evicted:
                self.output.results[pod.full_name]["victims"] = self._pod_names(self.effects.evicted)

    def _record_member(self, member_decision: MemberDecision) -> None:
        pod = member_decision.pod
        row = self.effects.bound.get(pod.id)
        if row is not None:
            self._store_result(pod, {"outcome": str(Outcome.SCHEDULED), "selected": self._node_name(row)})
            return
        if member_decision.error:
            self._store_result(pod, {"outcome": str(Outcome.ERROR), "error": member_decision.message})
            return
        golden_fields: GoldenResult = {"outcome": str(Outcome.UNSCHEDULABLE), "event": member_decision.message}
        if member_decision.is_own_failure and member_decision.attempt is not None:
            golden_fields |= member_decision.attempt.inspected or {}
        if member_decision.nomination:
            golden_fields["nominated"] = member_decision.nomination
        self._store_result(pod, golden_fields)

    def _store_result(self, pod: PodRecord, golden_fields: GoldenResult) -> None:
        """Store a pod's latest result, keeping the victims of earlier attempts."""
        previous_result = self.output.results.get(pod.full_name, {})
        earlier_victims = {"victims": previous_result["victims"]} if "victims" in previous_result else {}
        self.output.results[pod.full_name] = golden_fields | earlier_victims

    def _group_result(self, decision: GroupDecision, verdict: GroupVerdict, *, is_root: bool) -> GoldenResult:
        fields: GoldenResult = {
            "group": verdict.group.full_name,
            "kind": "CompositePodGroup" if verdict.group.is_composite else "",
            "root": "" if is_root else decision.root.full_name,
            "cycle": self.number,
            "outcome": str(verdict.outcome),
            "message": verdict.message,
            "placement": verdict.placement if is_root else "",
            "placements": [_golden_placement(result) for result in verdict.placements] if is_root else [],
            "order": [member.pod.full_name for member in verdict.members],
            "preemption": decision.preemption_message or "",
            "victims": self._pod_names(self.effects.evicted) if is_root else [],
            "nominated": {member.pod.full_name: member.nomination for member in verdict.members if member.nomination},
        }
        if verdict.members:
            fields["pods"] = {member.pod.full_name: self._bound_node(member) for member in verdict.members}
        if verdict.condition is not None:
            condition = verdict.condition
            fields["condition"] = {
                "type": self.session.scheduler.configuration.version.facts.group_condition,
                "status": condition.status,
                "reason": condition.reason,
                "message": condition.message,
            }
        return fields

    def _bound_node(self, member_decision: MemberDecision) -> str | None:
        row = self.effects.bound.get(member_decision.pod.id)
        return None if row is None else self._node_name(row)

    def _node_name(self, row: int) -> str:
        return self.session.cluster.nodes.names[row]

    def _pod_names(self, pods: Iterable[int]) -> list[str]:
        pod_records = self.session.cluster.pods.records
        return sorted(pod_records[pod].full_name for pod in pods)


def _golden_placement(result: PlacementResult) -> GoldenResult:
    fields: GoldenResult = {"name": result.placement.name, "feasible": result.feasible, "message": result.message}
    if result.scores is not None:
        fields |= {"scores": dict(result.scores), "total": result.total}
    return fields


def _record_gated(session: Session, output: _ReplayOutput, queued_pods: Sequence[PodRecord]) -> None:
    """Record the pods and groups that never had a cycle, with their PreEnqueue messages."""
    messages_by_group: dict[tuple[str, str], str] = {}
    unattempted_pods = [pod for pod in queued_pods if pod.full_name not in output.results]
    for pod in unattempted_pods:
        framework = session.scheduler.framework(pod.pod.spec.scheduler_name)
        assert framework is not None
        message = framework.pre_enqueue(pod, session.cluster) or ""
        output.results[pod.full_name] = {"outcome": str(Outcome.GATED), "gated": message}
        if (group_key := pod_group_key(pod)) is not None:
            messages_by_group[group_key] = messages_by_group.get(group_key) or message
    for pod in unattempted_pods:
        golden_fields = output.results[pod.full_name]
        if not golden_fields["gated"] and (group_key := pod_group_key(pod)) is not None:
            golden_fields["gated"] = messages_by_group[group_key]
    recorded_groups = {group["group"] for group in output.groups}
    for group_key, message in messages_by_group.items():
        name = "/".join(group_key)
        if name not in recorded_groups:
            pods = {pod.full_name: None for pod in queued_pods if pod_group_key(pod) == group_key}
            output.groups.append({"group": name, "cycle": 0, "outcome": "Gated", "message": message, "pods": pods})
