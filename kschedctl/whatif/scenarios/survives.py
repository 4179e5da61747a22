"""The `survives` expectation."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.phrases import format_names, plural
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.tracked_pod import group_by_reason, pod_count
from kschedctl.whatif.disruption.failure_tolerance import FailureTolerance, FailureUnit, FatalFailure
from kschedctl.whatif.scenarios.check_results import ExpectationResult, ExpectationRule, Violation
from kschedctl.whatif.scenarios.context import CheckContext
from kschedctl.whatif.scenarios.registry import ExpectationType

_MAX_LOSSES: Final = 20


def _check(wanted: tuple[int, int, FailMode], context: CheckContext) -> Iterator[ExpectationResult]:
    nodes, zones, mode = wanted
    if nodes:
        yield _check_survival(FailureTolerance(nodes=nodes, mode=mode), context)
    if zones:
        yield _check_survival(FailureTolerance(zones=zones, mode=mode), context)


def _check_survival(survival: FailureTolerance, context: CheckContext) -> ExpectationResult:
    unit, at_once = (
        FailureUnit.ZONES if survival.zones else FailureUnit.NODES,
        survival.zones or survival.nodes,
    )
    lost = f"any single {unit.singular}" if at_once == 1 else f"any {at_once} {unit}"
    title = f"survives the loss of {lost} ({survival.mode.assumption})"
    fatal = survival.fatal_failures(context.result.simulator, context.observer, context.workers)
    losses = list(islice(fatal, _MAX_LOSSES + 1))
    explained = (survival.explain_failure(context.result.simulator, loss) for loss in losses[:_MAX_LOSSES])
    findings = [
        _failure_finding(replace(loss, pending=tuple(tasks)), unit.singular)
        for loss in explained
        for tasks in group_by_reason(loss.pending) or [[]]
    ]
    if len(losses) > _MAX_LOSSES:
        findings.append(Violation(f"more than {_MAX_LOSSES} failures leave pods unscheduled"))
    return ExpectationResult(ExpectationRule.SURVIVES, title, ("survives", unit.value), tuple(findings))


def _failure_finding(failure: FatalFailure, unit: str) -> Violation:
    if failure.skip_reason:
        return Violation(failure.skip_reason)
    first = failure.pending[0]
    failure_text = (
        f"{unit} {failure.failed[0]} fails"
        if len(failure.failed) == 1
        else f"{' and '.join(failure.failed)} fail"
    )
    workloads = {tracked_pod.workload for tracked_pod in failure.pending}
    names = format_names([str(workload) for workload in sorted(workloads)])
    workload = first.workload if len(workloads) == 1 else None
    text = (
        f"if {failure_text}, {plural(pod_count(failure.pending), 'pod')} of "
        f"{names} cannot be rescheduled: {first.cause}"
    )
    return Violation(text, workload, task=first, failed=failure.failed)


SURVIVES: Final = ExpectationType[tuple[int, int, FailMode]](
    rule="survives",
    key="survives",
    description="All pods are rescheduled after a node or zone failure.",
    schema={
        "type": "object",
        "minProperties": 1,
        "additionalProperties": False,
        "description": "Every replacement pod must be scheduled after any node or zone failure of this size.",
        "properties": {
            "nodes": {
                "type": "integer",
                "minimum": 1,
                "maximum": 2,
                "description": "The number of nodes that fail at once.",
            },
            "zones": {
                "type": "integer",
                "minimum": 1,
                "maximum": 2,
                "description": "The number of zones that fail at once.",
            },
        },
    },
    parse=lambda value, context: (value.get("nodes", 0), value.get("zones", 0), context.fail_mode),
    check=_check,
    attributes=("survives_nodes", "survives_zones", "fail_mode"),
    order=70,
)
