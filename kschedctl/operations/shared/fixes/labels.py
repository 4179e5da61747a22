"""Label a fix by comparing the answer with it to the answer without it."""

from __future__ import annotations

from collections.abc import Callable, Collection

from msgspec.structs import replace

from kschedctl.diagnosis.advice.question import FixOutcome
from kschedctl.diagnosis.findings.checks.orders import ORDER_DEPENDENT
from kschedctl.operations.shared.standing import Standing
from kschedctl.reports.model import Caveat


def outcome_of_fix(after: Collection[Caveat], before: Collection[Caveat]) -> FixOutcome:
    """Return the outcome of a fix, given the findings with it and without it. A race has a label of its own."""
    races = [caveat for caveat in after if caveat.is_open and caveat.code == ORDER_DEPENDENT.id]
    doubts = Standing.of([caveat for caveat in after if caveat.is_open and caveat not in races])
    return FixOutcome(
        is_blocked=Standing.of(after).fails,
        depends_on_order=bool(races),
        doubt=doubts.problem_beyond(Standing.of(before)),
    )


def with_new_doubt(
    outcome: FixOutcome, after: Collection[Caveat], before: Callable[[], Collection[Caveat]]
) -> FixOutcome:
    """Add the doubt that a passing fix brings. `before` finds the caveats without it, which few fixes need."""
    if not (outcome.passes and any(caveat.is_open for caveat in after)):
        return outcome
    return replace(outcome, doubt=outcome_of_fix(after, before()).doubt)
