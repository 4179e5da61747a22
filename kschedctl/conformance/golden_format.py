"""Conversion of a decision to the golden format."""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.scheduler.framework.scoring import ScorePhase
from kschedctl.scheduler.framework.status import Status
from kschedctl.scheduler.preemption.result import PreemptionResult

GoldenResult = dict[str, Any]


def golden_result(decision: Decision, *, native: bool = False) -> GoldenResult:
    """Convert a decision to a golden result, omitting empty fields."""
    result: GoldenResult = {"pod": decision.pod.full_name, "outcome": str(decision.outcome)}
    if decision.outcome is Outcome.GATED:
        return result | {"gated": decision.message}
    if decision.outcome not in (Outcome.SCHEDULED, Outcome.UNSCHEDULABLE):
        return result | ({"error": decision.message} if decision.message else {})
    return result | (_native_result(decision) if native else _full_result(decision))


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
    result: GoldenResult = {}
    if decision.pre_filter is not None:
        result["preFilter"] = _golden_status(decision.pre_filter)
    if decision.filters is not None and decision.examined is not None and decision.feasible is not None:
        names = decision.cluster.nodes.names
        rejected = decision.examined & (decision.filters.codes != 0)
        failed = {names[r]: _golden_status(decision.row_status(r)) for r in rejected.nonzero()[0].tolist()}
        extender_statuses = {} if decision.extender_result is None else decision.extender_result.statuses
        failed |= {
            node: _golden_status(replace(status, plugin="")) for node, status in extender_statuses.items()
        }
        if failed:
            result["failed"] = failed
        if decision.absent_nodes_status is not None:
            result["absent"] = _golden_status(decision.absent_nodes_status)
    return result


def _full_result(decision: Decision) -> GoldenResult:
    result = filter_statuses(decision)
    if decision.feasible is not None and len(decision.feasible):
        result["feasible"] = sorted(decision.node_names[r] for r in decision.feasible.tolist())
    if decision.scores is not None:
        result |= _golden_scores(decision.scores, decision)
    if decision.selected is not None:
        result["selected"] = decision.selected_node
    if decision.event:
        result["event"] = decision.event
    if decision.preemption is not None:
        result["preemption"] = _golden_preemption(decision.preemption, decision)
    return result


def _golden_status(status: Status | None) -> GoldenResult | None:
    if status is None:
        return None
    return {"code": status.code.upstream, "plugin": status.plugin, "reasons": list(status.reasons)}


def _golden_scores(scores: ScorePhase, decision: Decision) -> GoldenResult:
    names = [decision.node_names[r] for r in scores.feasible.tolist()]
    table: list[dict[str, int]] = [{} for _ in names]
    for column in scores.columns:
        for i, value in enumerate(column.weighted.tolist()):
            if column.scored is None or column.scored[i]:
                table[i][column.plugin] = table[i].get(column.plugin, 0) + value
    return {
        "scores": dict(zip(names, table, strict=True)),
        "totals": dict(zip(names, scores.totals.tolist(), strict=True)),
        "ties": [decision.node_names[r] for r in decision.ties],
    }


def _golden_preemption(preemption: PreemptionResult, decision: Decision) -> GoldenResult:
    names, records = decision.cluster.nodes.names, decision.cluster.pods.records
    result: GoldenResult = {"eligible": preemption.eligible}
    if preemption.candidates:
        result["candidates"] = {
            names[row]: {
                "pods": [records[pod].full_name for pod in candidate.victims],
                "pdbViolations": candidate.num_pdb_violations,
            }
            for row, candidate in preemption.candidates.items()
        }
    if preemption.failed:
        result["failed"] = {names[row]: _golden_status(status) for row, status in preemption.failed.items()}
    if preemption.best_rows:
        result["chosen"] = [names[row] for row in preemption.best_rows]
    if preemption.nominated is not None:
        result["nominated"] = names[preemption.nominated]
    if preemption.nominated is None and decision.message:
        result["message"] = decision.message
    return result
