"""Conversion of a decision to the golden format."""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.framework.scoring import ScorePhase
from kschedctl.control_plane.scheduler.framework.status import Status
from kschedctl.control_plane.scheduler.preemption.result import PreemptionResult

GoldenResult = dict[str, Any]


def golden_result(decision: Decision, *, uses_native_cycle: bool = False) -> GoldenResult:
    """Convert a decision to a golden result, omitting empty fields."""
    golden_fields: GoldenResult = {"pod": decision.pod.full_name, "outcome": str(decision.outcome)}
    if decision.outcome is Outcome.GATED:
        return golden_fields | {"gated": decision.message}
    if decision.outcome not in (Outcome.SCHEDULED, Outcome.UNSCHEDULABLE):
        return golden_fields | ({"error": decision.message} if decision.message else {})
    return golden_fields | (_native_result(decision) if uses_native_cycle else _full_result(decision))


def _native_result(decision: Decision) -> GoldenResult:
    if decision.outcome is Outcome.UNSCHEDULABLE:
        return {"event": decision.event}
    assert decision.feasible is not None
    return {
        "selected": decision.selected_node,
        "evaluated": decision.evaluated,
        "feasibleCount": len(decision.feasible),
    }


def filter_statuses(decision: Decision) -> GoldenResult:
    """Return the statuses of a pod and of the nodes that it does not fit on."""
    golden_fields: GoldenResult = {}
    if decision.pre_filter is not None:
        golden_fields["preFilter"] = _golden_status(decision.pre_filter)
    if decision.filters is not None and decision.examined is not None and decision.feasible is not None:
        node_names = decision.cluster.nodes.names
        rejected_rows = (decision.examined & (decision.filters.codes != 0)).nonzero()[0].tolist()
        failures = {node_names[row]: _golden_status(decision.row_status(row)) for row in rejected_rows}
        extender_statuses = {} if decision.extender_result is None else decision.extender_result.statuses
        failures |= {node: _golden_status(replace(status, plugin="")) for node, status in extender_statuses.items()}
        if failures:
            golden_fields["failed"] = failures
        if decision.absent_nodes_status is not None:
            golden_fields["absent"] = _golden_status(decision.absent_nodes_status)
    return golden_fields


def _full_result(decision: Decision) -> GoldenResult:
    golden_fields = filter_statuses(decision)
    if decision.feasible is not None and len(decision.feasible):
        golden_fields["feasible"] = sorted(decision.node_names[node_row] for node_row in decision.feasible.tolist())
    if decision.scores is not None:
        golden_fields |= _golden_scores(decision.scores, decision)
    if decision.selected is not None:
        golden_fields["selected"] = decision.selected_node
    if decision.event:
        golden_fields["event"] = decision.event
    if decision.preemption is not None:
        golden_fields["preemption"] = _golden_preemption(decision.preemption, decision)
    return golden_fields


def _golden_status(status: Status | None) -> GoldenResult | None:
    if status is None:
        return None
    return {"code": status.code.upstream, "plugin": status.plugin, "reasons": list(status.reasons)}


def _golden_scores(scores: ScorePhase, decision: Decision) -> GoldenResult:
    node_names = [decision.node_names[row] for row in scores.feasible.tolist()]
    node_scores: list[dict[str, int]] = [{} for _ in node_names]
    for column in scores.columns:
        for i, score in enumerate(column.weighted.tolist()):
            if column.scored is None or column.scored[i]:
                node_scores[i][column.plugin] = node_scores[i].get(column.plugin, 0) + score
    return {
        "scores": dict(zip(node_names, node_scores, strict=True)),
        "totals": dict(zip(node_names, scores.totals.tolist(), strict=True)),
        "ties": [decision.node_names[row] for row in decision.ties],
    }


def _golden_preemption(preemption: PreemptionResult, decision: Decision) -> GoldenResult:
    node_names = decision.cluster.nodes.names
    pod_records = decision.cluster.pods.records
    fields: GoldenResult = {"eligible": preemption.eligible}
    if preemption.candidates:
        fields["candidates"] = {
            node_names[row]: {
                "pods": [pod_records[pod].full_name for pod in candidate.victims],
                "pdbViolations": candidate.num_pdb_violations,
            }
            for row, candidate in preemption.candidates.items()
        }
    if preemption.failed:
        fields["failed"] = {node_names[row]: _golden_status(status) for row, status in preemption.failed.items()}
    if preemption.best_rows:
        fields["chosen"] = [node_names[row] for row in preemption.best_rows]
    if preemption.nominated is not None:
        fields["nominated"] = node_names[preemption.nominated]
    if preemption.nominated is None and decision.message:
        fields["message"] = decision.message
    return fields
