"""Prove and combine fixes by the answers of a command, where its question is more than one simulation."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.advice.best_effort import candidate_errors
from kschedctl.advice.change_commands import Definitions
from kschedctl.advice.fix import Fix, FixReach, FixScope, Proof
from kschedctl.causes.steps.step import Steps, changes_of
from kschedctl.whatif.changes.changes import AddNode, Change
from kschedctl.workloads.workload import WorkloadKey

_Report = TypeVar("_Report", bound=Struct)


class CommandAnswer(Struct, frozen=True):
    """What a command says with some changes.

    Attributes:
        passes: Whether it finds no failure.
        depends_on_order: Whether it does in some orders of events.
        is_assumed: Whether it has taken for granted what it cannot simulate.
        remaining: The workloads that are known to stay blocked.
    """

    passes: bool
    depends_on_order: bool = False
    is_assumed: bool = False
    remaining: frozenset[WorkloadKey] = frozenset()


STILL_FAILS: Final = CommandAnswer(passes=False)


def answered(
    steps: Steps,
    helps: Iterable[WorkloadKey],
    definitions: Definitions,
    answer: CommandAnswer,
    scope: FixScope = "result",
) -> Fix:
    """Return the fix for steps that a command has simulated in the course of its own work."""
    reach = FixReach.PARTIAL if answer.remaining else FixReach.QUESTION
    return within(Fix(steps, reach=reach, helps=frozenset(helps), scope=scope, definitions=definitions), answer)


def within(fix: Fix, answer: CommandAnswer) -> Fix:
    """Limit a fix by the answer to a larger question than the one that it was found for."""
    return replace(
        fix,
        reach=fix.reach if answer.passes else min(fix.reach, FixReach.CAUSE),
        depends_on_order=fix.depends_on_order or answer.depends_on_order,
        is_assumed=fix.is_assumed or answer.is_assumed,
        remaining=fix.remaining | answer.remaining,
    )


def beside_other_failures(report: _Report, proof: Proof) -> _Report:
    """Limit the report of a fix that has a `proof`, for a list in which other items fail too."""
    return report if proof == "one-pod" else replace(report, proof="partial")


def for_all_failures(
    fixes: Sequence[Fix], ask: Callable[[Sequence[Change]], CommandAnswer], max_alone: int = 0
) -> Fix:
    """Combine one fix for each failure, with the fewest of them that pass. The first `max_alone` are tried alone."""
    # The nodes that make up for a zone usually make up for one node too.
    largest = max(reversed(fixes), key=_added_nodes)
    fewer = [fix for fix in fixes if not _added_nodes(fix) or fix is largest]
    candidates = [_combined(chosen) for chosen in (*([fix] for fix in fixes[:max_alone]), fewer, fixes)]
    best = candidates[-1]
    for candidate in {repr(fix.changes): fix for fix in candidates}.values():
        with candidate_errors():
            if (answer := ask(candidate.changes)).passes:
                best = within(replace(candidate, reach=FixReach.QUESTION, helps=best.helps), answer)
        if best.is_complete and not best.depends_on_order:
            break
    return best


def _added_nodes(fix: Fix) -> int:
    """Return how many nodes a fix adds, or 0 if it also does something else."""
    counts = [change.count for change in fix.changes if isinstance(change, AddNode)]
    return sum(counts) if len(counts) == len(fix.changes) else 0


def _combined(fixes: Sequence[Fix]) -> Fix:
    """Leave out the changes that an earlier fix already makes."""
    kept_fixes: list[Fix] = []
    for fix in fixes:
        changes = changes_of(step for kept_fix in kept_fixes for step in kept_fix.steps)
        steps = (
            replace(step, changes=tuple(change for change in step.changes if change not in changes))
            for step in fix.steps
        )
        if new_steps := tuple(step for step in steps if step.changes):
            kept_fixes.append(replace(fix, steps=new_steps))
    return Fix(
        tuple(step for kept_fix in kept_fixes for step in kept_fix.steps),
        trial_risk=max(fix.risk for fix in fixes),
        reach=FixReach.CAUSE if all(fix.removes_cause for fix in fixes) else FixReach.PARTIAL,
        depends_on_order=any(fix.depends_on_order for fix in fixes),
        is_assumed=any(fix.is_assumed for fix in fixes),
        helps=frozenset(key for fix in fixes for key in fix.helps),
        combined_fixes=tuple(kept_fixes),
    )
