"""Build a gate's report from what was decided and what was found. Nothing here simulates or searches."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.operations.gate.runs import GateRuns, ScenarioRun
from kschedctl.reports.blocked import merged_entries
from kschedctl.reports.gate.build import (
    gate_report,
    scenario_error_result,
    scenario_report,
)
from kschedctl.reports.gate.model import (
    Gate,
    ScenarioResult,
)
from kschedctl.reports.gate.scenario_simulation import scenario_simulation
from kschedctl.reports.model import (
    SchedulerSummary,
)


def report_of_runs(results: GateRuns, scheduler: SchedulerSummary) -> Gate:
    """Build the report."""
    scenarios = list(map(_scenario_result, results.runs))
    blocked = merged_entries(run.blocked for run in results.runs)
    return gate_report(scenarios, scheduler, fixes=results.fixes, blocked=blocked, edit=results.edit)


def _scenario_result(run: ScenarioRun) -> ScenarioResult:
    if (facts := run.facts) is None:
        assert run.error is not None
        return scenario_error_result(run.scenario, run.error)
    fixes = run.fixes
    details = run.details
    simulation = facts.verdict.simulation
    simulation = replace(
        simulation,
        cluster=replace(simulation.cluster, caveats=run.caveats),
        blocked_workloads=fixes.with_tested_advice(simulation.blocked_workloads),
        **fixes.for_workloads.report_fields(simulation),
    )
    result = scenario_report(run.scenario, facts.verdict, run.untested_causes, simulation)
    return replace(
        result,
        passed=run.passed,
        simulation=scenario_simulation(simulation, run.causes),
        causes=list(run.causes),
        fixes=list(fixes.fixes),
        has_base=facts.base is not None,
        only_new=facts.only_new,
        excusable=facts.excusable and not any(caveat.blocks for caveat in facts.edit_caveats),
        unchanged_run_pods=facts.unchanged_run_pods,
        impact=details.impact,
        repository_sources=list(details.repository_sources),
        passes_with_autoscaling=details.passes_with_autoscaling,
    )
