"""Replay of pod group scenarios, and conversion of each cycle to the golden format."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from msgspec import Struct, field

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.conformance.golden_format import GoldenResult, filter_statuses
from kschedctl.conformance.scenario import GoldenScenario
from kschedctl.objects.pod_groups import CompositePodGroup, PodGroup, Workload
from kschedctl.scheduler.cache.pod_group_members import pod_group_key
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.scheduler.cycle.options import Sampling, SchedulingOptions, TieBreak
from kschedctl.scheduler.framework.configuration import SchedulerConfiguration
from kschedctl.scheduler.framework.versions import GroupCycle
from kschedctl.scheduler.gangs.decision import GroupDecision, GroupVerdict, MemberDecision
from kschedctl.scheduler.gangs.queue_run import DecisionEffects, QueueRun
from kschedctl.scheduler.gangs.result import PlacementResult
from kschedctl.simulation.session import Session

UPSTREAM_OPTIONS = SchedulingOptions(tie_break=TieBreak.UPSTREAM, sampling=Sampling.UPSTREAM)
"""Select nodes exactly as kube-scheduler does."""

_MAX_CYCLES = 400
"""An upper bound on the number of cycles in a scenario."""


def has_groups(scenario: GoldenScenario, configuration: SchedulerConfiguration) -> bool:
    """Return whether a scenario has pod groups and group scheduling is enabled."""
    if configuration.gates.group_cycle is GroupCycle.NONE:
        return False
    kinds = (PodGroup, CompositePodGroup, Workload)
    return any(isinstance(o, kinds) for o in scenario.objects) or any(
        pod.spec.scheduling_group is not None for pod in scenario.pods
    )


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
    output = _ReplayOutput()
    run = QueueRun(session.scheduler, session.cluster, filter_statuses)
    queued: list[PodRecord] = []
    for pod in scenario.pods:
        record = session.add_candidate(pod)
        if isinstance(record, AdmissionRejection):
            output.results[pod.full_name] = {"outcome": str(Outcome.INVALID), "error": str(record)}
        elif session.scheduler.framework(record.pod.spec.scheduler_name) is None:
            output.results[pod.full_name] = {"outcome": str(Outcome.NO_PROFILE)}
        else:
            queued.append(record)
            run.add(record)
    for cycle in range(1, _MAX_CYCLES):
        entity = run.pop()
        if entity is None:
            break
        decision = run.decide(entity)
        statuses = _capture_statuses(decision)
        effects = run.settle(decision)
        _CycleRecorder(session, output, cycle, effects).record(decision, statuses)
    _record_gated(session, output, queued)
    results = [{"pod": pod.full_name} | output.results[pod.full_name] for pod in scenario.pods]
    extra_output = {"groups": output.groups, "order": output.order}
    return {"results": results} | {name: part for name, part in extra_output.items() if part}


def _capture_statuses(decision: Decision | GroupDecision) -> GoldenResult:
    """Capture a pod decision's node statuses before the decision is applied."""
    return filter_statuses(decision) if isinstance(decision, Decision) else {}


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
            for member in verdict.members:
                self._record_member(member)

    def _record_pod(self, decision: Decision, statuses: GoldenResult) -> None:
        pod = decision.pod
        if pod.id in self.effects.bound:
            self._store_result(pod, {"outcome": str(Outcome.SCHEDULED), "selected": decision.selected_node})
        elif decision.outcome is Outcome.ERROR:
            self._store_result(pod, {"outcome": str(Outcome.ERROR), "error": decision.message})
        else:
            text = decision.event
            nominated = {"nominated": node} if (node := self._nominated_node(decision)) else {}
            self._store_result(
                pod, {"outcome": str(Outcome.UNSCHEDULABLE), "event": text} | statuses | nominated
            )
            if self.effects.evicted:
                self.output.results[pod.full_name]["victims"] = self._pod_names(self.effects.evicted)

    def _nominated_node(self, decision: Decision) -> str:
        preemption = decision.preemption
        return (
            ""
            if preemption is None or preemption.nominated is None
            else self._node_name(preemption.nominated)
        )

    def _record_member(self, member: MemberDecision) -> None:
        pod = member.pod
        row = self.effects.bound.get(pod.id)
        if row is not None:
            self._store_result(pod, {"outcome": str(Outcome.SCHEDULED), "selected": self._node_name(row)})
            return
        if member.error:
            self._store_result(pod, {"outcome": str(Outcome.ERROR), "error": member.message})
            return
        result: GoldenResult = {"outcome": str(Outcome.UNSCHEDULABLE), "event": member.message}
        if member.is_own_failure and member.attempt is not None:
            result |= member.attempt.inspected or {}
        if member.nomination:
            result["nominated"] = member.nomination
        self._store_result(pod, result)

    def _store_result(self, pod: PodRecord, result: GoldenResult) -> None:
        """Store a pod's latest result, keeping the victims of earlier attempts."""
        previous = self.output.results.get(pod.full_name, {})
        earlier_victims = {"victims": previous["victims"]} if "victims" in previous else {}
        self.output.results[pod.full_name] = result | earlier_victims

    def _group_result(self, decision: GroupDecision, verdict: GroupVerdict, *, is_root: bool) -> GoldenResult:
        result: GoldenResult = {
            "group": verdict.group.full_name,
            "kind": "CompositePodGroup" if verdict.group.is_composite else "",
            "root": "" if is_root else decision.root.full_name,
            "cycle": self.number,
            "outcome": str(verdict.outcome),
            "message": verdict.message,
            "placement": verdict.placement if is_root else "",
            "placements": [_golden_placement(placement_result) for placement_result in verdict.placements]
            if is_root
            else [],
            "order": [member.pod.full_name for member in verdict.members],
            "preemption": decision.preemption_message or "",
            "victims": self._pod_names(self.effects.evicted) if is_root else [],
            "nominated": {m.pod.full_name: m.nomination for m in verdict.members if m.nomination},
        }
        if verdict.members:
            result["pods"] = {member.pod.full_name: self._bound_node(member) for member in verdict.members}
        if verdict.condition is not None:
            condition = verdict.condition
            result["condition"] = {
                "type": self.session.scheduler.configuration.version.facts.group_condition,
                "status": condition.status,
                "reason": condition.reason,
                "message": condition.message,
            }
        return result

    def _bound_node(self, member: MemberDecision) -> str | None:
        row = self.effects.bound.get(member.pod.id)
        return None if row is None else self._node_name(row)

    def _node_name(self, row: int) -> str:
        return self.session.cluster.nodes.names[row]

    def _pod_names(self, pods: Iterable[int]) -> list[str]:
        records = self.session.cluster.pods.records
        return sorted(records[pod].full_name for pod in pods)


def _golden_placement(placement_result: PlacementResult) -> GoldenResult:
    result: GoldenResult = {
        "name": placement_result.placement.name,
        "feasible": placement_result.feasible,
        "message": placement_result.message,
    }
    if placement_result.scores is not None:
        result |= {"scores": dict(placement_result.scores), "total": placement_result.total}
    return result


def _record_gated(session: Session, output: _ReplayOutput, queued: Sequence[PodRecord]) -> None:
    """Record the pods and groups that never had a cycle, with their PreEnqueue messages."""
    messages_by_group: dict[tuple[str, str], str] = {}
    unattempted = [pod for pod in queued if pod.full_name not in output.results]
    for pod in unattempted:
        framework = session.scheduler.framework(pod.pod.spec.scheduler_name)
        assert framework is not None
        text = framework.pre_enqueue(pod, session.cluster) or ""
        output.results[pod.full_name] = {"outcome": str(Outcome.GATED), "gated": text}
        if (key := pod_group_key(pod)) is not None:
            messages_by_group[key] = messages_by_group.get(key) or text
    for pod in unattempted:
        result = output.results[pod.full_name]
        if not result["gated"] and (key := pod_group_key(pod)) is not None:
            result["gated"] = messages_by_group[key]
    seen = {group["group"] for group in output.groups}
    for key, text in messages_by_group.items():
        name = "/".join(key)
        if name not in seen:
            pods = {pod.full_name: None for pod in queued if pod_group_key(pod) == key}
            output.groups.append(
                {"group": name, "cycle": 0, "outcome": "Gated", "message": text, "pods": pods}
            )
