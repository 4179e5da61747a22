"""Check a scenario's expectations again in other orders of events."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.findings.subjects import RepeatedQuestion
from kschedctl.operations.shared.orders import repeat_question
from kschedctl.whatif.cuts import OrderBudget
from kschedctl.whatif.orders import Question
from kschedctl.whatif.scenarios.check_results import ExpectationResult
from kschedctl.whatif.scenarios.context import ScenarioInputs
from kschedctl.whatif.scenarios.expectations import check_expectations
from kschedctl.whatif.scenarios.rule_ids import ExpectationRule
from kschedctl.whatif.scenarios.values import Expectations
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads.manifest_set import ManifestSet

_PLACEMENT_RULES = (
    ExpectationRule.ON_NODES,
    ExpectationRule.SPREAD,
    ExpectationRule.HEADROOM,
    ExpectationRule.MAX_UTILIZATION,
)


def repeat_scenario(
    inputs: ScenarioInputs,
    expectations: Expectations,
    manifest_set: ManifestSet,
    first: SimulationResult,
    outcomes: Sequence[ExpectationResult],
) -> Iterator[RepeatedQuestion]:
    """Repeat the release, and the drains and failures that the cluster came through narrowly.

    `first` and `outcomes` are the results in the order of the input.
    """
    session = inputs.base_session
    options = inputs.options
    # Expectations that run many trials or a search would take too long to repeat as a whole.
    direct_expectations = replace(
        expectations,
        survives_nodes=0,
        survives_zones=0,
        drainable=None,
        upgradable=None,
        nodes_needed=None,
        cost=None,
        growth=(),
    )
    passes = all(outcome.passed for outcome in outcomes)

    def violations(result: SimulationResult) -> dict[object, str]:
        order_inputs = replace(inputs, spec=result.spec)
        return {
            (outcome.title, violation.workload): violation.message
            for outcome in check_expectations(direct_expectations, result, manifest_set, order_inputs)
            for violation in outcome.findings
        }

    first_violations = violations(first)
    # What the scenario passes in spite of, because the base revision has it too, fails no other order either.
    tolerated = first_violations if passes else {}

    def problem(result: SimulationResult) -> str:
        result_violations = first_violations if result is first else violations(result)
        return next((message for key, message in result_violations.items() if key not in tolerated), "")

    if passes or first_violations:
        reads_placement = any(outcome.rule in _PLACEMENT_RULES for outcome in outcomes)
        question = Question(problem=problem, reads_placement=reads_placement)
        yield repeat_question(question, session, options, first.spec, first)
    for outcome in outcomes if passes else ():
        budget = OrderBudget(options.orders)
        for trial in outcome.tight_trials:
            question = replace(trial, setup_cycles=len(first.tasks))
            repeats = repeat_question(question, session, options, inputs.spec, budget=budget)
            yield repeats
            if repeats.comparison is not None or repeats.cuts:
                break
