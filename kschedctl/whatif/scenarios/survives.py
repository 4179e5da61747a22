"""The `survives` expectation."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.phrases import names_text, plural
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.task import group_by_reason, pod_count
from kschedctl.whatif.disruption.survival import FailureUnit, FatalFailure, Survival
from kschedctl.whatif.scenarios.checks import ExpectationResult, Rule, Violation
from kschedctl.whatif.scenarios.context import CheckContext
from kschedctl.whatif.scenarios.registry import ExpectationType

_MAX_LOSSES: Final = 20


def _check(wanted: tuple[int, int, FailMode], context: CheckContext) -> Iterator[ExpectationResult]:
    nodes, zones, mode = wanted
    if nodes:
        yield _check_survival(Survival(nodes=nodes, mode=mode), context)
    if zones:
        yield _check_survival(Survival(zones=zones, mode=mode), context)


def _check_survival(survival: Survival, context: CheckContext) -> ExpectationResult:
    unit, at_once = (
        FailureUnit.ZONES if survival.zones else FailureUnit.NODES,
        survival.zones or survival.nodes,
    )
    lost = f"any single {unit.one}" if at_once == 1 else f"any {at_once} {unit}"
    title = f"survives the loss of {lost} ({survival.mode.assumption})"
    fatal = survival.failures(context.result.simulator, context.observer, context.workers)
    losses = list(islice(fatal, _MAX_LOSSES + 1))
    explained = (survival.explained(context.result.simulator, loss) for loss in losses[:_MAX_LOSSES])
    findings = [
        _loss(replace(loss, pending=tuple(tasks)), unit.one)
        for loss in explained
        for tasks in group_by_reason(loss.pending) or [[]]
    ]
    if len(losses) > _MAX_LOSSES:
        findings.append(Violation(f"more than {_MAX_LOSSES} failures leave pods unscheduled"))
    return ExpectationResult(Rule.SURVIVES, title, ("survives", unit.value), tuple(findings))


def _loss(loss: FatalFailure, unit: str) -> Violation:
    if loss.untested:
        return Violation(loss.untested)
    first = loss.pending[0]
    failed = (
        f"{unit} {loss.failed[0]} fails" if len(loss.failed) == 1 else f"{' and '.join(loss.failed)} fail"
    )
    others = {task.workload for task in loss.pending}
    names = names_text([str(workload) for workload in sorted(others)])
    workload = first.workload if len(others) == 1 else None
    text = f"if {failed}, {plural(pod_count(loss.pending), 'pod')} of {names} cannot be rescheduled: {first.cause}"
    return Violation(text, workload, task=first, failed=loss.failed)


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
