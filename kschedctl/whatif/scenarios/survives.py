"""The `survives` expectation."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.simulation.modes import FailMode
from kschedctl.simulation.pods.tracked_pod import TrackedPod, group_by_reason, pod_count
from kschedctl.whatif.beyond_help import pinned_workloads
from kschedctl.whatif.risks.disruption import FailureUnit, failure_domains
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.loss_judge import LossJudge
from kschedctl.whatif.scenarios.baseline import by_workload, cause_key
from kschedctl.whatif.scenarios.check_results import OMITTED, ExpectationResult, Violation
from kschedctl.whatif.scenarios.context import CheckContext
from kschedctl.whatif.scenarios.registry import ExpectationType, integer_schema, object_schema
from kschedctl.whatif.scenarios.rule_ids import ExpectationRule


def _check(expectation: tuple[int, int, FailMode, bool], context: CheckContext) -> Iterator[ExpectationResult]:
    failed_node_count, failed_zone_count, fail_mode, except_pinned = expectation
    tolerance = FailureTolerance(mode=fail_mode, except_pinned=except_pinned)
    if failed_node_count:
        yield _check_survival(replace(tolerance, nodes=failed_node_count), context)
    if failed_zone_count:
        yield _check_survival(replace(tolerance, zones=failed_zone_count), context)


def _check_survival(tolerance: FailureTolerance, context: CheckContext) -> ExpectationResult:
    unit = FailureUnit.ZONES if tolerance.zones else FailureUnit.NODES
    failure_count = tolerance.zones or tolerance.nodes
    loss_text = f"any single {unit.singular}" if failure_count == 1 else f"any {failure_count} {unit}"
    # The title names a JUnit test case, whose history a new wording would cut off.
    assumption = "Node objects deleted" if tolerance.mode is FailMode.GONE else "nodes unreachable"
    title = f"survives the loss of {loss_text} ({assumption})"
    if tolerance.except_pinned:
        title += ", except for pods that cannot move"
    domains = failure_domains(context.result.simulator, unit)
    unreached = frozenset(name for name, nodes in domains.items() if context.spared_nodes.issuperset(nodes))
    tolerance = replace(tolerance, unreached=unreached)
    result = context.result
    judge = LossJudge(
        result.simulator, tolerance.mode, context.observer, repeats=result.spec.measures_slack, origin=result
    )
    max_failures = context.max_findings
    failures = list(islice(judge.failures(tolerance, context.workers), max_failures and max_failures + 1))
    violations = loss_violations(failures[:max_failures], judge, tolerance)
    if max_failures and len(failures) > max_failures:
        violations.append(Violation(f"more than {max_failures} failures leave pods unscheduled", cause=OMITTED))
    state = result.api_state
    pinned = pinned_workloads(state, to_zones=bool(tolerance.zones)) if tolerance.except_pinned else ()
    obstacles = {pod.workload for failure in failures for pod in failure.pending if failure.pins(pod, state)}
    return ExpectationResult(
        ExpectationRule.SURVIVES,
        title,
        ("survives", unit.value),
        tuple(violations),
        pinned=tuple(sorted(pinned)),
        pinned_obstacles=tuple(sorted(obstacles)),
        tolerance=tolerance,
        judge=judge,
        relative_title=f"the change does not make the loss of {loss_text} worse",
    )


def loss_violations(
    failures: Sequence[FatalFailure], judge: LossJudge, tolerance: FailureTolerance
) -> list[Violation]:
    """Describe some failures of a judge's first order, with one violation for each cause."""
    unit = FailureUnit.ZONES if tolerance.zones else FailureUnit.NODES
    explained = (judge.explained(failure, tolerance) for failure in failures)
    return [
        _failure_finding(failure, tracked_pods, unit.singular)
        for failure in explained
        for tracked_pods in group_by_reason(failure.pending, cause_key) or [[]]
    ]


def _failure_finding(failure: FatalFailure, pods: Sequence[TrackedPod], failure_unit: str) -> Violation:
    if failure.skip_reason:
        return Violation(failure.skip_reason)
    example_pod = pods[0]
    names = " and ".join(failure.failed)
    failure_text = f"{failure_unit} {names} fails" if len(failure.failed) == 1 else f"{names} fail"
    pods_by_workload = by_workload(pods)
    workloads = sorted(pods_by_workload)

    def describe(own_pods: Sequence[TrackedPod], keys: Sequence[WorkloadKey]) -> Violation:
        subject = f"{plural(pod_count(own_pods), 'pod')} of {format_names(list(map(str, keys)))}"
        effect = f"if {failure_text}, {subject} cannot be rescheduled"
        workload = None if len(keys) > 1 else keys[0]
        return Violation.of_pods(effect, own_pods, workload=workload, failed=failure.failed)

    return replace(
        describe(pods, workloads),
        parts=tuple(describe(own_pods, [key]) for key, own_pods in pods_by_workload.items() if len(workloads) > 1),
        cause=cause_key(example_pod),
        size=pod_count([pod for pod in failure.pending if pod.workload in pods_by_workload]),
    )


_NODES: Final = integer_schema(1, 2, "The number of nodes that fail at once.")

SURVIVES: Final = ExpectationType[tuple[int, int, FailMode, bool]](
    rule="survives",
    failure="a node or zone failure leaves pods unscheduled",
    key="survives",
    description="All pods are rescheduled after a node or zone failure.",
    schema=object_schema(
        min_properties=1,
        description="Every replacement pod must be scheduled after any node or zone failure of this size.",
        nodes=_NODES,
        zones=integer_schema(1, 2, "The number of zones that fail at once."),
        exceptPinned={"type": "boolean", "description": "Leave out pods that are pinned to the lost node or zone."},
    )
    | {
        "if": {"required": ["exceptPinned"], "maxProperties": 1},
        "then": {"required": ["nodes"], "properties": {"nodes": _NODES}},
    },
    parse=lambda value, context: (
        value.get("nodes", 0),
        value.get("zones", 0),
        context.fail_mode,
        value.get("exceptPinned", False),
    ),
    check=_check,
    attributes=("survives_nodes", "survives_zones", "fail_mode", "except_pinned"),
    order=70,
)
