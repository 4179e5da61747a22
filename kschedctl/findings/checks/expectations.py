"""Checks for scenarios that may pass without testing what they are meant to."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.findings.finding import Finding, Weight
from kschedctl.findings.registry import register, runs_on
from kschedctl.findings.subjects import (
    CheckedScenario,
)
from kschedctl.objects.phrases import format_names
from kschedctl.simulation.stages import Stage

UNSCHEDULED_NOT_COUNTED = register(
    "unscheduled-not-counted",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "An expectation passed without the pods that the change leaves unscheduled.",
    "some pods are not scheduled",
)
MANIFESTS_UNUSED = register(
    "manifests-unused",
    Stage.APPLY,
    Weight.UNKNOWN,
    "A gate ignored `-f` or `-k`, because every scenario names its own manifests.",
    "some manifests were not checked",
)


@runs_on(CheckedScenario)
def unscheduled_pods(scenario: CheckedScenario) -> Iterator[Finding]:
    """Report expectations that may be met only because pods of the change have no node."""
    if not all(
        outcome.passed for outcome in scenario.outcomes
    ):  # a failure stands with or without those pods
        return
    from kschedctl.whatif.scenarios.check_results import ExpectationRule

    result = scenario.result
    on_scheduled_pods = (
        ExpectationRule.HEADROOM,
        ExpectationRule.SURVIVES,
        ExpectationRule.DRAINABLE,
        ExpectationRule.UPGRADABLE,
    )
    ignored = dict.fromkeys(on_scheduled_pods, result.unscheduled) | {
        ExpectationRule.MAX_PENDING: result.not_created
    }
    pairs = {
        (str(outcome.field[0]), task.workload)
        for outcome in scenario.outcomes
        for task in ignored.get(outcome.rule, ())
        if not task.was_pending
    }
    if pairs:
        fields, workloads = sorted({field for field, _ in pairs}), sorted({key for _, key in pairs}, key=str)
        yield UNSCHEDULED_NOT_COUNTED.finding(
            f"{format_names(fields)} passed without counting the unscheduled pods of "
            f"{format_names(list(map(str, workloads)))}; add the expectation schedulable: all to see why they "
            "have no node",
            workloads,
        )


@runs_on(CheckedScenario)
def unused_manifests(scenario: CheckedScenario) -> Iterator[Finding]:
    """Report the manifests on the command line that every scenario overrides."""
    if scenario.unused_paths:
        yield MANIFESTS_UNUSED.finding(
            f"did not check {format_names(scenario.unused_paths)}: -f and -k apply only to scenarios that have no "
            "manifests field"
        )
