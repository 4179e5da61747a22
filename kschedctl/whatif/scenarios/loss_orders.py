"""Finish the `survives` expectations of a scenario that has passed in the order of the input."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.risks.loss_judge import LossJudge, LossVerdict
from kschedctl.whatif.scenarios.check_results import ExpectationResult, LossDoubt
from kschedctl.whatif.scenarios.comparison import Comparison
from kschedctl.whatif.scenarios.survives import loss_violations


def with_other_orders(
    outcomes: Sequence[ExpectationResult], comparison: Comparison | None = None
) -> list[ExpectationResult]:
    """Add what other orders of events show about the losses. With a `comparison`, only what gets worse counts."""
    if not all(outcome.passed for outcome in outcomes):
        return list(outcomes)
    return [_repeated(outcome, comparison) for outcome in outcomes]


def _repeated(outcome: ExpectationResult, comparison: Comparison | None) -> ExpectationResult:
    judge, tolerance = outcome.judge, outcome.tolerance
    if judge is None or tolerance is None:
        return outcome
    losses = judge.required_losses(tolerance)
    if comparison is not None:
        losses = [loss for loss in losses if comparison.is_undecided(outcome, loss.failed)]
    for verdict in judge.verdicts(losses, tolerance.is_exceeded_by):
        if comparison is not None and not comparison.is_undecided(outcome, verdict.failure.failed):
            continue  # another loss of its pool has been compared
        doubt = judge.comparison(verdict, tolerance)
        is_shared = comparison is not None and comparison.shares_doubt(outcome, doubt)
        outcome = replace(outcome, loss_doubts=(*outcome.loss_doubts, LossDoubt(doubt, is_shared)))
        if not is_shared:
            return _failed(outcome, verdict, judge, tolerance) if verdict.fails else outcome
    return outcome


def _failed(
    outcome: ExpectationResult, verdict: LossVerdict, judge: LossJudge, tolerance: FailureTolerance
) -> ExpectationResult:
    """Report the first order that fails, as if it were that of the input."""
    settled = judge.rebuilt(verdict.failed_orders[0])
    failure = tolerance.counted(verdict.failure)
    if settled is not None:
        settled.simulator.reporting = judge.settled.reporting
        judge = LossJudge(settled.simulator, judge.mode)
    return replace(outcome, findings=tuple(loss_violations([failure], judge, tolerance)), settled=settled)
