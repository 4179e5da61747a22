"""Run a scenario after each history that its Helm release may have. Only this module tries them.

`charts` lists those of a chart, and `failed_base` those after a base revision that fails.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.diagnosis.advice.best_effort import fix_errors
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.errors import KschedError
from kschedctl.operations.gate.scenario import OtherHistory, ScenarioRun, with_fix_doubts
from kschedctl.operations.shared.alternatives import Effect
from kschedctl.operations.shared.standing import Standing
from kschedctl.reports.summaries import caveat_of, with_caveats
from kschedctl.whatif.changes.changes import Change

if TYPE_CHECKING:
    from kschedctl.operations.shared.fixes.other_states import StateTrial


def in_every_history(expected: ScenarioRun) -> ScenarioRun:
    """Return the expected run, or else one that passes, with a doubt for each fact that changes the answer."""
    run = expected
    doubted: set[str] = set()
    for history in expected.other_histories:
        standing = run.standing(history.tolerated)
        if history.fact in doubted or history.can_change == ("yes" if standing.fails else "no"):
            continue
        other, other_standing = _tried(history)
        if not (problem := history.alternative.problem(standing, other_standing)):
            continue
        doubted.add(history.fact)
        doubt = history.doubt(problem, standing.fails)
        if other and standing.fails and history.alternative.on_no is Effect.UNCERTAIN:
            run = _with_findings(other, [doubt])
            break
        run = _with_findings(run, [doubt])
    return _with_findings(run, expected.helm_findings)


def with_fixes_in_every_history(run: ScenarioRun, rerun: Callable[[Sequence[Change]], ScenarioRun]) -> ScenarioRun:
    """Label the fixes that the search has tested after only one of the histories."""
    if not run.fixes or all(history.can_change == "no" for history in run.other_histories):
        return run
    from kschedctl.operations.shared.fixes.labels import outcome_of_fix  # only a failure needs these
    from kschedctl.operations.shared.fixes.other_states import StateTrial

    def try_fix(changes: Sequence[Change]) -> StateTrial[ScenarioRun]:
        after = rerun(changes)
        standing = after.standing()
        if standing.fails:
            return StateTrial(lambda: standing.severity, standing.problem_beyond(Standing()))
        return StateTrial(lambda: standing.severity, outcome_of_fix(after.report.caveats, run.report.caveats).doubt)

    with fix_errors():
        return with_fix_doubts(run, try_fix, lambda each: each)
    return run


def _tried(history: OtherHistory) -> tuple[ScenarioRun | None, Standing]:
    try:
        run = in_every_history(history.ask())
    except KschedError as error:
        return None, Standing.of_error(error)
    return run, run.standing()


def _with_findings(run: ScenarioRun, findings: Sequence[Finding]) -> ScenarioRun:
    """Add findings to a finished run, so that no base revision can excuse them."""
    report = run.report
    if report.simulation is None or run.prepared is None or not findings:
        return run
    caveats = dict.fromkeys(caveat_of(finding, run.prepared.cluster.allowed_caveats) for finding in findings)
    simulation = replace(report.simulation, cluster=with_caveats(report.simulation.cluster, *caveats))
    if not any(caveat.blocks for caveat in caveats):
        return replace(run, report=replace(report, simulation=simulation))
    # No change to the pods gets past Helm's refusal.
    return replace(run, report=replace(report, simulation=simulation, passed=False, fixes=[]), fixes=())
