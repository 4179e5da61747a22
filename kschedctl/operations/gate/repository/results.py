"""Give the results for a pull request their steps and places in the files of the repository."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.diagnosis.advice.best_effort import fix_errors
from kschedctl.diagnosis.advice.search_budget import current_budget
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.operations.gate.repository.editor import AskAgain
from kschedctl.operations.gate.repository.places import RepositoryPlaces
from kschedctl.operations.gate.repository.rendered_fields import RenderedFields
from kschedctl.operations.gate.repository.runner import RepositoryRunner
from kschedctl.operations.gate.repository.steps import RepositorySteps
from kschedctl.operations.gate.runs import GateRuns, ScenarioRun
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.summaries import caveat_of

_RunsAndFixes = tuple[Sequence[ScenarioRun], Sequence[FixReport]]


def in_repository(results: GateRuns, repository: RepositoryRunner, ask_again: AskAgain | None) -> GateRuns:
    """Return the results for the author of the change. Without `ask_again`, no fix is sought."""
    runs, fixes = _in_files(results.runs, results.fixes, repository, ask_again)
    if (edit := repository.edit) is None:
        return GateRuns(runs, fixes)
    runs = [_with_findings(run, edit.findings) for run in runs]
    if any(caveat.blocks for run in runs if run.facts for caveat in run.facts.edit_caveats):
        from kschedctl.diagnosis.advice.search.proof import beside_other_failures  # slow to import

        fixes = [beside_other_failures(fix, fix.proof) for fix in fixes]
    return GateRuns(runs, fixes, edit.report)


def _with_findings(run: ScenarioRun, findings: Sequence[Finding]) -> ScenarioRun:
    """They join after the search, since no change to the pods or the cluster can remove them."""
    if run.facts is None:
        return run
    caveats = [caveat_of(finding, run.facts.prepared.cluster.allowed_caveats) for finding in findings]
    return replace(run, facts=replace(run.facts, edit_caveats=caveats))


def _in_files(
    runs: Sequence[ScenarioRun],
    fixes: Sequence[FixReport],
    repository: RepositoryRunner,
    ask_again: AskAgain | None,
) -> _RunsAndFixes:
    rendered_runs = [run for run in runs if run.scenario.name in repository.pull_requests]
    if not rendered_runs:
        return runs, fixes
    # Scenarios differ in their rendering only if a chart reads the version of the cluster.
    leading_run = min(rendered_runs, key=lambda run: (run.passed, run.facts is None))
    fields = RenderedFields(repository.pull_requests[leading_run.scenario.name])
    with fix_errors():
        return _traced(runs, fixes, fields, rendered_runs, ask_again if leading_run.facts else None)
    return runs, fixes


def _traced(
    runs: Sequence[ScenarioRun],
    fixes: Sequence[FixReport],
    fields: RenderedFields,
    rendered_runs: Sequence[ScenarioRun],
    ask_again: AskAgain | None,
) -> _RunsAndFixes:
    with current_budget().tracing():
        places = RepositoryPlaces(fields, rendered_runs)
        runs = [replace(run, error=places.located_error(run.error)) if run.error else run for run in runs]
    if ask_again:
        with fix_errors():
            steps = RepositorySteps(fields, runs, ask_again)
            fixes = steps.for_question(fixes)
            runs = [_restated_run(run, steps, fixes if len(runs) == 1 else None) for run in runs]
    with current_budget().tracing():
        return places.located(runs, fixes)


def _restated_run(run: ScenarioRun, steps: RepositorySteps, gate_fixes: Sequence[FixReport] | None) -> ScenarioRun:
    """The only scenario of a gate has the same fixes as the gate."""
    if gate_fixes is None or run.passed:
        own_fixes = steps.restated(run.fixes.fixes)
    else:
        own_fixes = [replace(fix, scenario=None) for fix in gate_fixes]
    for_workloads = run.fixes.for_workloads.mapped(steps.restated)
    return replace(run, fixes=replace(run.fixes, fixes=own_fixes, for_workloads=for_workloads))
