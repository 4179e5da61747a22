"""Finish the fixes of a gate by running its scenarios again: test their advice, and find what lets all pass."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from msgspec.structs import replace

from kschedctl.diagnosis.advice.best_effort import best_effort
from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.advice.question import STILL_FAILS, FixOutcome
from kschedctl.diagnosis.advice.search.proof import in_scenario, limited_by, outcome_within_budget
from kschedctl.diagnosis.causes.steps.fix_keys import joined_fixes
from kschedctl.observer import Observer
from kschedctl.operations.gate.question import GateQuestion
from kschedctl.operations.gate.runs import GateRuns, ScenarioRun
from kschedctl.operations.shared.fixes.advice_trials import AdviceTrials
from kschedctl.operations.shared.fixes.labels import outcome_of_fix
from kschedctl.operations.shared.fixes.questions import definitions_of, fix_for_all_parts
from kschedctl.reports.diagnostic.advice_results import AdviceResults
from kschedctl.reports.diagnostic.findings import ranked_doubts
from kschedctl.reports.diagnostic.subject import Answer
from kschedctl.reports.gate.build import fix_reports
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.scenarios.scenario import Scenario


def with_gate_fixes(results: GateRuns, question: GateQuestion, observer: Observer) -> GateRuns:
    """Return the runs with their tested advice, and with the gate's fixes."""
    if results.all_scenarios_pass:
        advice = _tested_doubt(results, question)
        runs = [_with_advice(run, advice) for run in results.runs]
        return GateRuns(runs, fix_reports(advice.fixes or _order_fixes(results, question)))
    scenarios = question.scenarios
    runs = [
        _with_tested_advice(run, scenario, question) for run, scenario in zip(results.runs, scenarios, strict=True)
    ]
    by_scenario = [in_scenario(run.fixes.found, run.scenario.name) for run in runs]
    fixes = joined_fixes(*by_scenario)
    if fixes and len(runs) > 1:
        observer.progress("Verifying the fix with all scenarios", 0, None)
        fixes = joined_fixes(_for_all_scenarios([own[0] for own in by_scenario if own], runs, question), fixes)
        if sum(not run.passed for run in runs) > 1:  # A fix for one of them was not tried in the others.
            fixes = [limited_by(fix, STILL_FAILS) if fix.scenario else fix for fix in fixes]
    return GateRuns(runs, fix_reports(fixes))


def _tested_doubt(results: GateRuns, question: GateQuestion) -> AdviceResults:
    """Test the advice for the doubt in the headline, and for notes. All scenarios must still pass with it."""
    doubt = next(iter(ranked_doubts(results.caveats)), None)
    prepared = next((run.facts.prepared for run in results.runs if run.facts and doubt in (None, *run.caveats)), None)
    if prepared is None:
        return AdviceResults()

    def ask_with(changes: Sequence[Change]) -> Answer:
        return _answer_of_gate(question.trial_of_all(changes))

    return AdviceTrials(prepared.cluster, prepared.release, ask_with).run(_answer_of_gate(results))


def _answer_of_gate(results: GateRuns) -> Answer:
    return Answer(simulated=results.simulated_answer(), blocked=results.blocked, caveats=results.caveats)


@best_effort
def _order_fixes(results: GateRuns, question: GateQuestion) -> list[Fix]:
    """Return the fix that a doubt about orders states. It was tested for one question, so the gate is asked again."""
    for run in results.runs:
        if run.facts and run.fixes.for_orders and run.facts.prepared.cluster.can_ask_again:
            definitions = definitions_of(run.facts.prepared.cluster, run.facts.prepared.release)
            fix = replace(run.fixes.for_orders[0].fix, definitions=definitions)
            ask = partial(_outcome_of_gate, runs=results.runs, question=question)
            return [limited_by(fix, outcome_within_budget(ask, fix.changes))]
    return []


def _with_tested_advice(run: ScenarioRun, scenario: Scenario, question: GateQuestion) -> ScenarioRun:
    """Test the advice of a scenario, if it fails."""
    if run.facts is None or run.passed:
        return run
    prepared = run.facts.prepared
    accused = {entry.workload for entry in run.causes if not entry.during}

    def ask_with(changes: Sequence[Change]) -> Answer:
        after = question.trial(scenario, changes)
        # A comparison excuses a workload that is as broken as it is today, but that is no repair.
        entries = after.facts.verdict.simulation.blocked_workloads if after.facts and after.passed else ()
        broken = [entry for entry in entries if entry.workload in accused]
        return replace(_answer_of(after), simulated="no", blocked=broken) if broken else _answer_of(after)

    trials = AdviceTrials(prepared.cluster, prepared.release, ask_with)
    results = trials.run(_answer_of(run))
    if results.fixes:
        run = replace(run, fixes=run.fixes.with_found(joined_fixes(run.fixes.found, results.fixes)))
    return _with_advice(run, results)


def _answer_of(run: ScenarioRun) -> Answer:
    return Answer(simulated=run.simulated_answer(), blocked=run.causes, caveats=run.caveats, fixes=run.fixes.fixes)


def _with_advice(run: ScenarioRun, results: AdviceResults) -> ScenarioRun:
    return replace(run, fixes=replace(run.fixes, advice=results)) if results.results else run


def _for_all_scenarios(firsts: Sequence[Fix], runs: Sequence[ScenarioRun], question: GateQuestion) -> list[Fix]:
    """Return what the whole gate passes with: one scenario's first fix, or else those of all scenarios together."""
    is_promising = all(fix.is_complete for fix in firsts)

    def ask(changes: Sequence[Change]) -> FixOutcome:
        return _outcome_of_gate(changes, runs, question) if is_promising else STILL_FAILS

    return list(filter(None, [fix_for_all_parts(firsts, ask)]))


def _outcome_of_gate(changes: Sequence[Change], runs: Sequence[ScenarioRun], question: GateQuestion) -> FixOutcome:
    """Run the scenarios again with some changes, until one fails."""
    outcomes = []
    for run, scenario in zip(runs, question.scenarios, strict=True):
        after = question.trial(scenario, changes)
        if not after.passed:
            return STILL_FAILS
        outcomes.append(outcome_of_fix(after.caveats, run.caveats))
    doubt = next((outcome.doubt for outcome in outcomes if outcome.doubt), "")
    return FixOutcome(depends_on_order=any(outcome.depends_on_order for outcome in outcomes), doubt=doubt)
