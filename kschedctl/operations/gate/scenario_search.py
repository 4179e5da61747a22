"""Find the fixes of a decided scenario, and label each by deciding the scenario again with it."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from msgspec.structs import replace

from kschedctl.diagnosis.advice.question import NOT_ASKED
from kschedctl.diagnosis.advice.search.proof import limited_by
from kschedctl.observer import Observer
from kschedctl.operations.gate.question import GateQuestion
from kschedctl.operations.gate.runs import ScenarioFixes
from kschedctl.operations.gate.scenario import ScenarioDecision
from kschedctl.operations.shared.budget import gate_budget_for
from kschedctl.operations.shared.fixes.labels import outcome_of_fix
from kschedctl.operations.shared.labeled_fixes import FixTrial, LabeledFixes, find_fixes
from kschedctl.operations.shared.orders import search_order_fixes
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.scenarios.scenario import Scenario


def find_scenario_fixes(
    decision: ScenarioDecision, scenario: Scenario, question: GateQuestion, observer: Observer
) -> ScenarioFixes:
    """Return the labeled fixes of a scenario that fails, or that depends on the order of events."""
    answer = decision.in_states.answer
    for_orders = search_order_fixes(answer.evaluation.open_orders, answer.baseline.cluster)
    facts = decision.run.facts
    if facts is not None and facts.is_refused_by_helm:
        return replace(answer.search().with_found(()), for_orders=for_orders)
    has_histories = any(history.can_change != "no" for history in decision.other_histories)
    trial_with = partial(_trial_with, scenario, question, decision if has_histories else None)
    budget = gate_budget_for(answer.baseline.cluster)
    labeled = find_fixes(decision.in_states, budget, trial_with, observer, has_other_histories=has_histories)
    return replace(_with_labels(labeled), for_orders=for_orders, budget=budget)


def _trial_with(
    scenario: Scenario, question: GateQuestion, with_histories: ScenarioDecision | None, fix: Sequence[Change]
) -> FixTrial:
    """Decide with a fix. If the decision without it has other histories, any new doubt may come from those."""
    after = question.decide_with(scenario, fix)
    standing = after.run.standing()
    if standing.fails:
        return FixTrial.of_failure(standing)
    trial = FixTrial.of(after.in_states)
    if with_histories is None:
        return trial
    new_doubt = outcome_of_fix(after.run.caveats, with_histories.run.caveats).doubt
    return replace(trial, doubt=new_doubt or trial.doubt)


def _with_labels(labeled: LabeledFixes[ScenarioFixes]) -> ScenarioFixes:
    results = labeled.found
    labels = labeled.labels
    if not (labels.doubts or labels.omitted or labels.untested):
        return results
    fixes = list(labeled.in_harder_state.found[:1]) if labeled.in_harder_state else []
    for fix in results.found:
        if fix.key in labels.omitted:
            continue
        doubt = labels.doubts.get(fix.key, "") if fix.is_complete else ""
        labeled_fix = replace(fix, doubt=doubt or fix.doubt)
        fixes.append(limited_by(labeled_fix, NOT_ASKED) if fix.key in labels.untested else labeled_fix)
    return replace(results.with_found(fixes), for_workloads=results.for_workloads.mapped(labels.applied_to))
