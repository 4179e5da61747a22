"""Build the report from checked scenarios."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

from kschedctl._version import __version__
from kschedctl.errors import InputErrors, KschedError, Place
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.reports.gate.model import Expectation, Gate, GateFinding, ScenarioResult
from kschedctl.reports.gate.responsible_field import ManifestField, detailed_reasons_text, responsible_field
from kschedctl.reports.model import SchedulerSummary, SourcePlace
from kschedctl.reports.next_steps import failure_command
from kschedctl.reports.simulate.model import Simulation
from kschedctl.reports.suggest.general_advice import failed_domain_step, next_steps
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.manifests import ManifestSet
from kschedctl.whatif.scenarios.check_results import ExpectationResult, Violation
from kschedctl.whatif.scenarios.scenario import Scenario

_FAILED_TOPOLOGY_KEYS: Final[Mapping[tuple[str | int, ...], tuple[str, ...]]] = {
    ("survives", "nodes"): (HOSTNAME,),
    ("survives", "zones"): (HOSTNAME, *ZONE_KEYS),
}
"""The topology keys of which an expectation fails a whole domain."""


def gate_report(scenarios: Sequence[ScenarioResult], scheduler: SchedulerSummary) -> Gate:
    """Combine scenario results."""
    passed = all(scenario.passed for scenario in scenarios)
    return Gate(version=__version__, scheduler=scheduler, passed=passed, scenarios=list(scenarios))


def scenario_result(
    scenario: Scenario, checks: Sequence[ExpectationResult], simulation: Simulation, manifest_set: ManifestSet
) -> ScenarioResult:
    """Build the result of a scenario that ran."""
    return ScenarioResult(
        name=scenario.name,
        description=scenario.description,
        source=SourcePlace.of(scenario.locate_field()),
        passed=all(check.passed for check in checks)
        and not any(c.blocks for c in simulation.cluster.caveats),
        error=None,
        allowed_caveats=list(scenario.allow_caveats),
        expectations=[_expectation_report(scenario, check, manifest_set) for check in checks],
        simulation=simulation.brief(),
        nodes=[node.name for node in simulation.rooms],
        unchanged=not (scenario.manifests or simulation.changes),
    )


def scenario_error_result(scenario: Scenario, error: KschedError) -> ScenarioResult:
    """Build the result of a scenario that could not be run."""
    problems = error.problems if isinstance(error, InputErrors) else (error,)
    return ScenarioResult(
        name=scenario.name,
        description=scenario.description,
        source=SourcePlace.of(scenario.locate_field()),
        passed=False,
        error="; ".join(". ".join(filter(None, (str(problem), problem.hint))) for problem in problems),
        expectations=[],
        simulation=None,
    )


def _expectation_report(
    scenario: Scenario, check: ExpectationResult, manifest_set: ManifestSet
) -> Expectation:
    expectation_source = SourcePlace.of(scenario.locate_field("expectations", *check.field))
    return Expectation(
        rule=check.rule.value,
        title=check.title,
        passed=check.passed,
        source=expectation_source,
        findings=[
            _finding_report(finding, check, expectation_source, manifest_set) for finding in check.findings
        ],
        next_steps=[*check.next_steps, *_failure_commands(scenario, check)],
    )


def _failure_commands(scenario: Scenario, check: ExpectationResult) -> list[str]:
    failed_domains = check.findings[0].failed if check.findings else ()
    zones = failed_domains if check.field == ("survives", "zones") else ()
    return (
        [failure_command(failed_domains, zones, scenario.expectations.fail_mode.value)]
        if failed_domains
        else []
    )


def _finding_report(
    finding: Violation, check: ExpectationResult, expectation_source: SourcePlace, manifest_set: ManifestSet
) -> GateFinding:
    location = _finding_location(finding, manifest_set)
    return GateFinding(
        message=_finding_message(finding),
        workload=None if finding.workload is None else str(finding.workload),
        source=expectation_source if location is None else SourcePlace.of(location),
        already_pending=finding.already_pending,
        next_step=_next_step(finding, check),
    )


def _next_step(finding: Violation, check: ExpectationResult) -> str:
    if (tracked_pod := finding.task) is None:
        return ""
    reasons = getattr(tracked_pod.inspected, "reasons", ())
    failed_keys = _FAILED_TOPOLOGY_KEYS.get(check.field, ())
    step = failed_domain_step(reasons, tracked_pod.pod.spec, failed_keys) or next(next_steps(reasons), "")
    return step and f"{tracked_pod.workload}: {step}"


def _finding_message(finding: Violation) -> str:
    """Put the pod's detailed reasons before the event, which only counts nodes."""
    if finding.task is None or not (reasons := detailed_reasons_text(finding.task)):
        return finding.message
    if finding.other_drains:
        reasons = f"when draining {finding.drained[0]}: {reasons}"
    return finding.message.replace(finding.task.cause, f"{reasons}. Event: {finding.task.cause}", 1)


def _finding_location(finding: Violation, manifest_set: ManifestSet) -> Place | None:
    """Locate a finding in the manifests. Return None if its object is only in the cluster."""
    if finding.place is not None:
        return finding.place
    candidate_fields = (
        []
        if finding.task is None or finding.workload is None
        else [responsible_field(finding.task, manifest_set)]
    )
    if finding.about is not None:
        candidate_fields.append(ManifestField(finding.about, finding.field))
    if finding.workload is not None:
        candidate_fields.append(ManifestField(finding.workload, () if finding.about else finding.field))
    locations = (manifest_set.locate_field(candidate.key, candidate.field) for candidate in candidate_fields)
    return next((location for location in locations if location is not None), None)
