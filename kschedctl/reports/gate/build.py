"""Build the report from checked scenarios."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from kschedctl._version import __version__
from kschedctl.errors import InputErrors, KschedError, Place
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.reports.gate.deciding import Deciding, deciding_field, told
from kschedctl.reports.gate.model import Expectation, Gate, GateFinding, ScenarioResult
from kschedctl.reports.model import SchedulerSummary, SourcePlace
from kschedctl.reports.next_steps import failure_command
from kschedctl.reports.simulate.model import Simulation
from kschedctl.reports.suggest.unverified import failed_domain_step, next_steps
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.manifests import Release
from kschedctl.whatif.scenarios.checks import ExpectationResult, Violation
from kschedctl.whatif.scenarios.scenario import Scenario

_FAILED_KEYS: Final[Mapping[tuple[str | int, ...], tuple[str, ...]]] = {
    ("survives", "nodes"): (HOSTNAME,),
    ("survives", "zones"): (HOSTNAME, *ZONE_KEYS),
}
"""The topology keys of which an expectation fails a whole domain."""


def gate_report(scenarios: Sequence[ScenarioResult], scheduler: SchedulerSummary) -> Gate:
    """Combine scenario results."""
    passed = all(scenario.passed for scenario in scenarios)
    return Gate(version=__version__, scheduler=scheduler, passed=passed, scenarios=list(scenarios))


def checked_scenario(
    scenario: Scenario, checks: Sequence[ExpectationResult], simulation: Simulation, release: Release
) -> ScenarioResult:
    """Build the result of a scenario that ran."""
    return ScenarioResult(
        name=scenario.name,
        description=scenario.description,
        source=SourcePlace.of(scenario.place()),
        passed=all(check.passed for check in checks)
        and not any(c.blocks for c in simulation.cluster.caveats),
        error=None,
        allowed_caveats=list(scenario.allow_caveats),
        expectations=[_expectation(scenario, check, release) for check in checks],
        simulation=simulation.brief(),
        nodes=[node.name for node in simulation.rooms],
        unchanged=not (scenario.manifests or simulation.changes),
    )


def broken_scenario(scenario: Scenario, error: KschedError) -> ScenarioResult:
    """Build the result of a scenario that could not be run."""
    problems = error.problems if isinstance(error, InputErrors) else (error,)
    return ScenarioResult(
        name=scenario.name,
        description=scenario.description,
        source=SourcePlace.of(scenario.place()),
        passed=False,
        error="; ".join(". ".join(filter(None, (str(problem), problem.hint))) for problem in problems),
        expectations=[],
        simulation=None,
    )


def _expectation(scenario: Scenario, check: ExpectationResult, release: Release) -> Expectation:
    own = SourcePlace.of(scenario.place("expectations", *check.field))
    return Expectation(
        rule=check.rule.value,
        title=check.title,
        passed=check.passed,
        source=own,
        findings=[_finding(finding, check, own, release) for finding in check.findings],
        next_steps=[*check.next_steps, *_failure_commands(scenario, check)],
    )


def _failure_commands(scenario: Scenario, check: ExpectationResult) -> list[str]:
    failed = check.findings[0].failed if check.findings else ()
    zones = failed if check.field == ("survives", "zones") else ()
    return [failure_command(failed, zones, scenario.expectations.fail_mode.value)] if failed else []


def _finding(finding: Violation, check: ExpectationResult, own: SourcePlace, release: Release) -> GateFinding:
    place = _place(finding, release)
    return GateFinding(
        message=_message(finding),
        workload=None if finding.workload is None else str(finding.workload),
        source=own if place is None else SourcePlace.of(place),
        already_pending=finding.already_pending,
        next_step=_next_step(finding, check),
    )


def _next_step(finding: Violation, check: ExpectationResult) -> str:
    if (task := finding.task) is None:
        return ""
    reasons = getattr(task.inspected, "reasons", ())
    failed_keys = _FAILED_KEYS.get(check.field, ())
    step = failed_domain_step(reasons, task.pod.spec, failed_keys) or next(next_steps(reasons), "")
    return step and f"{task.workload}: {step}"


def _message(finding: Violation) -> str:
    """Put the pod's detailed reasons before the event, which only counts nodes."""
    if finding.task is None or not (reasons := told(finding.task)):
        return finding.message
    if finding.other_drains:
        reasons = f"when draining {finding.drained[0]}: {reasons}"
    return finding.message.replace(finding.task.cause, f"{reasons}. Event: {finding.task.cause}", 1)


def _place(finding: Violation, release: Release) -> Place | None:
    """Locate a finding in the manifests. Return None if its object is only in the cluster."""
    if finding.place is not None:
        return finding.place
    where = (
        [] if finding.task is None or finding.workload is None else [deciding_field(finding.task, release)]
    )
    if finding.about is not None:
        where.append(Deciding(finding.about, finding.field))
    if finding.workload is not None:
        where.append(Deciding(finding.workload, () if finding.about else finding.field))
    places = (release.place_of(one.key, one.field) for one in where)
    return next((place for place in places if place is not None), None)
