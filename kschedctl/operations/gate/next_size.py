"""Before a yes, check the spare capacity again with the pods that will be larger once they are replaced."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.diagnosis.findings.checks.next_size import larger_replacements
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.errors import KschedError
from kschedctl.objects.text.phrases import lower_first
from kschedctl.observer import SILENT
from kschedctl.operations.gate.baseline import Baseline
from kschedctl.operations.simulate.api import simulate_without_report
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.whatif.next_size import waiting_growth
from kschedctl.whatif.orders import describe_unscheduled
from kschedctl.whatif.room import requests_of
from kschedctl.whatif.scenarios.check_results import ExpectationResult
from kschedctl.whatif.scenarios.comparison import Comparison
from kschedctl.whatif.scenarios.jobs_and_runs import SPARE_CAPACITY_RULES
from kschedctl.whatif.simulate import SimulationResult


def next_size_findings(
    baseline: Baseline, result: SimulationResult, outcomes: Sequence[ExpectationResult], comparison: Comparison | None
) -> Iterator[Finding]:
    """Report growth that fails a scenario once it takes effect. In a comparison, both sides get their next size."""
    judged = comparison if baseline.judges_change else None
    if not any(outcome.rule in SPARE_CAPACITY_RULES for outcome in outcomes) or (judged and not judged.reach.nodes):
        return
    growth = waiting_growth(result.api_state)
    if judged is not None:
        growth = {key: own for key, own in growth.items() if judged.reach.includes(key)}
    if not growth:
        return
    has_doubt = any(_doubts_about_losses(outcomes, judged))
    try:
        problem = next(_problems(baseline, result, has_doubt), "")
    except KschedError as error:
        problem = f"there is no answer: {error.message}"
    if problem:
        earlier = waiting_growth(comparison.impact.before.api_state) if comparison else {}
        own_first = sorted(growth, key=lambda key: (growth[key] == earlier.get(key), key))
        yield larger_replacements({key: growth[key] for key in own_first}, problem, baseline.release)


def _problems(baseline: Baseline, present: SimulationResult, has_doubt: bool) -> Iterator[str]:
    """Yield what goes wrong only with the pods replaced. With `has_doubt`, a loss is uncertain even without that."""
    later = replace(baseline, question=replace(baseline.question, replaces_growing_pods=True), observer=SILENT)
    result = simulate_without_report(later.cluster, later.question, later.release)
    outcomes, comparison = later.check(result)
    judged = comparison if later.judges_change else None
    for outcome in (each for each in outcomes if each.rule in SPARE_CAPACITY_RULES):
        yield from (violation.effect or violation.message for violation in outcome.findings)
    if not has_doubt:
        yield from _doubts_about_losses(outcomes, judged)
    # Neither a limit nor a loss counts the replacements that get no node at all.
    stuck = _stuck_replacements(result, present)
    stuck_anyway = _stuck_replacements(judged.impact.before, present) if judged else []
    if not requests_of(stuck) <= requests_of(stuck_anyway):
        yield describe_unscheduled(stuck)


def _doubts_about_losses(outcomes: Sequence[ExpectationResult], comparison: Comparison | None) -> Iterator[str]:
    for doubt, is_shared in (each for outcome in outcomes for each in outcome.loss_doubts):
        if not is_shared:
            yield f"{doubt.question.title} leaves pods pending in some orders of events"
    for change in comparison.worsened_losses() if comparison else ():
        yield lower_first(next(iter(change.sentences()), "this change makes a loss worse")).removesuffix(".")


def _stuck_replacements(result: SimulationResult, present: SimulationResult) -> list[TrackedPod]:
    stuck_now = {pod.key for pod in present.tasks if not pod.placed}
    return [pod for pod in result.unscheduled if pod.key not in stuck_now]
