"""Check a scenario's expectations again in other orders of events."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cache, partial
from typing import NamedTuple, Protocol

from msgspec.structs import replace

from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.findings.subjects import RepeatedQuestion
from kschedctl.operations.shared.orders import OpenOrder, repeat_question
from kschedctl.whatif.cuts import OrderBudget
from kschedctl.whatif.orders import Question
from kschedctl.whatif.scenarios.baseline import only_own_violations
from kschedctl.whatif.scenarios.check_results import ExpectationResult, Violation
from kschedctl.whatif.scenarios.comparison import Comparison
from kschedctl.whatif.scenarios.context import ScenarioInputs
from kschedctl.whatif.scenarios.expectations import check_expectations
from kschedctl.whatif.scenarios.registry import expectation_types
from kschedctl.whatif.scenarios.rule_ids import ExpectationRule
from kschedctl.whatif.scenarios.values import Expectations
from kschedctl.whatif.scenarios.worst_ties import worst_ties
from kschedctl.whatif.simulate import SimulationResult

_USAGE_RULES = (ExpectationRule.HEADROOM, ExpectationRule.MAX_UTILIZATION)


def without_trials(expectations: Expectations) -> Expectations:
    """Drop the expectations that run many trials or a search, and so take too long to repeat as a whole."""
    return replace(
        expectations,
        survives_nodes=0,
        survives_zones=0,
        drainable=None,
        upgradable=None,
        nodes_needed=None,
        cost=None,
        growth=(),
    )


class _Guard(Protocol):
    """What is read of a `LastGuard`, whose module lies above this one."""

    def problem(self, result: SimulationResult) -> str: ...


class ScenarioRepeats(NamedTuple):
    """What other orders show about a scenario. `open_orders` are the disagreements that need a fix of their own."""

    repeats: list[RepeatedQuestion]
    open_orders: list[OpenOrder]


def repeat_scenario(
    inputs: ScenarioInputs,
    expectations: Expectations,
    manifest_set: ManifestSet,
    first: SimulationResult,
    outcomes: Sequence[ExpectationResult],
    comparison: Comparison | None = None,
    guard: _Guard | None = None,
) -> ScenarioRepeats:
    """Repeat the release, and the drains that the cluster came through narrowly.

    `first` is the result in the order of the input, and `outcomes` come from `with_other_orders`. With a
    `comparison`, only what the change makes worse is a doubt.
    """
    session = inputs.base_session
    options = inputs.options
    passes = all(outcome.passed for outcome in outcomes)
    question = release_question(inputs, expectations, manifest_set, first, outcomes, comparison, guard)
    repeats = []
    open_orders = []
    if passes or question.problem(first):
        repeats.append(repeat_question(question, session, options, first.spec, first))
        if disagreement := repeats[0].comparison:
            open_orders.append(OpenOrder(disagreement, session, options, first.spec, first))
    for outcome in outcomes:
        for disagreement, is_shared in outcome.loss_doubts:
            repeats.append(RepeatedQuestion(disagreement, is_shared=is_shared))
            if outcome.passed and not is_shared:  # A loss that fails the expectation gets the scenario's fixes.
                open_orders.append(OpenOrder(disagreement, session, options, inputs.spec))
        if outcome.judge is not None and all(is_shared for _, is_shared in outcome.loss_doubts):
            repeats.append(RepeatedQuestion(cuts=outcome.judge.cuts))
    if not passes:
        return ScenarioRepeats(repeats, open_orders)
    if comparison is not None:  # the first order has shown nothing worse, but another may have
        repeats += (RepeatedQuestion(loss_change=change) for change in comparison.worsened_losses())
    for outcome in outcomes:
        for repeat in _repeat_trials(outcome, inputs, len(first.tasks), comparison):
            repeats.append(repeat)
            if repeat.comparison is not None and not repeat.is_shared:
                open_orders.append(OpenOrder(repeat.comparison, session, options, inputs.spec))
    return ScenarioRepeats(repeats, open_orders)


def release_question(
    inputs: ScenarioInputs,
    expectations: Expectations,
    manifest_set: ManifestSet,
    first: SimulationResult,
    outcomes: Sequence[ExpectationResult],
    comparison: Comparison | None,
    guard: _Guard | None = None,
) -> Question:
    """Return the question whether the release meets the expectations that need no trials, in any order of events."""
    direct_expectations = without_trials(expectations)
    passes = all(outcome.passed for outcome in outcomes)

    def violations(result: SimulationResult) -> dict[object, Violation]:
        order_inputs = replace(inputs, spec=result.spec)
        results = check_expectations(direct_expectations, result, manifest_set, order_inputs)
        if comparison is not None and any(each.findings and each.rule in _USAGE_RULES for each in results):
            mark = comparison.with_result(result).marked
            results = [only_own_violations(mark(each)) if each.rule in _USAGE_RULES else each for each in results]
        return {
            (each.title, violation.workload): violation
            for each in results
            for violation in each.findings
            if comparison is None or not comparison.lets_pass(violation)
        }

    first_violations = cache(partial(violations, first))

    def own_violation(result: SimulationResult) -> Violation | None:
        # What the scenario passes in spite of, because the base revision has it too, fails no other order either.
        tolerated = first_violations() if passes else {}
        result_violations = first_violations() if result is first else violations(result)
        return next((violation for key, violation in result_violations.items() if key not in tolerated), None)

    def problem(result: SimulationResult) -> str:
        if violation := own_violation(result):
            return violation.message
        return guard.problem(result) if guard else ""

    def advice(result: SimulationResult) -> str:
        violation = own_violation(result)
        if violation is None or violation.wording is None:
            return ""
        return violation.wording.advice if violation.depends_on_placement and violation.workload else ""

    placement_rules = {rule for rule, definition in expectation_types().items() if definition.reads_placement}
    return Question(
        problem=problem,
        reads_placement=any(outcome.rule in placement_rules for outcome in outcomes),
        worst_ties=partial(worst_ties, expectations, outcomes),
        advice=advice,
    )


def _repeat_trials(
    outcome: ExpectationResult, inputs: ScenarioInputs, setup_cycles: int, comparison: Comparison | None
) -> Iterator[RepeatedQuestion]:
    """Repeat the tight trials of one expectation, until one makes its result uncertain."""
    budget = OrderBudget(inputs.options.orders)
    is_shared = partial(comparison.shares_doubt, outcome) if comparison else None
    for trial in outcome.tight_trials if comparison is None or comparison.reach.nodes else ():
        question = replace(trial, setup_cycles=setup_cycles)
        repeats = repeat_question(
            question, inputs.base_session, inputs.options, inputs.spec, budget=budget, is_shared=is_shared
        )
        yield repeats
        if repeats.cuts or (repeats.comparison is not None and not repeats.is_shared):
            return
