"""Record how much a fix solves according to a whole command, and combine several fixes into one.

A fix is usually found for one failure, but a command may check many things. For example, "add 1 node" lets the cluster
survive the loss of a node, while the scenario also demands that it survive the loss of a zone. The command's answer
with the fix applied decides whether the fix is reported as complete or as partial.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Final, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.advice.best_effort import candidate_errors
from kschedctl.advice.definitions import Definitions
from kschedctl.advice.fix import Fix, FixReach, FixScope, Proof
from kschedctl.causes.steps.step import Steps, changes_of
from kschedctl.whatif.changes.changes import AddNode, Change
from kschedctl.workloads.workload import WorkloadKey

_Report = TypeVar("_Report", bound=Struct)


class CommandAnswer(Struct, frozen=True):
    """What a command says with some changes.

    Attributes:
        passes: Whether the command finds no failure.
        depends_on_order: Whether the command finds a failure in some orders of events only.
        is_assumed: Whether the command has taken for granted what it cannot simulate.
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
    """Lower a fix's claims to what the whole command's `answer` with that fix supports. No claim is ever raised."""
    return replace(
        fix,
        reach=fix.reach if answer.passes else min(fix.reach, FixReach.CAUSE),
        depends_on_order=fix.depends_on_order or answer.depends_on_order,
        is_assumed=fix.is_assumed or answer.is_assumed,
        remaining=fix.remaining | answer.remaining,
    )


def beside_other_failures(report: _Report, proof: Proof) -> _Report:
    """Mark the report of a fix as partial, because the fix appears in a list in which other items still fail.

    `proof` is the report's current level. The level `one-pod` already claims less than `partial`, and is kept.
    """
    return report if proof == "one-pod" else replace(report, proof="partial")


def for_all_failures(
    fixes: Sequence[Fix], ask: Callable[[Sequence[Change]], CommandAnswer], max_alone: int = 0
) -> Fix:
    """Merge the fixes for separate failures into one fix, and leave out fixes that turn out to be unnecessary.

    `ask` reruns the command with some changes. Small selections are tried first, starting with each of the first
    `max_alone` fixes by itself. If no selection passes, the result has all the fixes and is marked as incomplete.
    """
    # The nodes that make up for a zone usually make up for one node too.
    largest_addition = max(reversed(fixes), key=_added_nodes)
    without_smaller_additions = [fix for fix in fixes if not _added_nodes(fix) or fix is largest_addition]
    candidates = [_combined([fix]) for fix in fixes[:max_alone]]
    candidates += [_combined(without_smaller_additions), _combined(fixes)]
    distinct_candidates = {repr(fix.changes): fix for fix in candidates}.values()
    best = candidates[-1]
    for candidate in distinct_candidates:
        with candidate_errors():
            answer = ask(candidate.changes)
            if answer.passes:
                best = within(replace(candidate, reach=FixReach.QUESTION, helps=best.helps), answer)
        if best.is_complete and not best.depends_on_order:
            break
    return best


def _added_nodes(fix: Fix) -> int:
    """Return how many nodes a fix adds, or 0 if it also does something else."""
    counts = [change.count for change in fix.changes if isinstance(change, AddNode)]
    return sum(counts) if len(counts) == len(fix.changes) else 0


def _combined(fixes: Sequence[Fix]) -> Fix:
    """Join fixes into one that makes each change only once. The result is not yet tested as a whole."""
    kept_fixes: list[Fix] = []
    for fix in fixes:
        earlier_changes = changes_of(step for kept_fix in kept_fixes for step in kept_fix.steps)
        new_steps = []
        for step in fix.steps:
            new_changes = tuple(change for change in step.changes if change not in earlier_changes)
            if new_changes:
                new_steps.append(replace(step, changes=new_changes))
        if new_steps:
            kept_fixes.append(replace(fix, steps=tuple(new_steps)))

    return Fix(
        tuple(step for kept_fix in kept_fixes for step in kept_fix.steps),
        trial_risk=max(fix.risk for fix in fixes),
        reach=FixReach.CAUSE if all(fix.removes_cause for fix in fixes) else FixReach.PARTIAL,
        depends_on_order=any(fix.depends_on_order for fix in fixes),
        is_assumed=any(fix.is_assumed for fix in fixes),
        helps=frozenset(key for fix in fixes for key in fix.helps),
        combined_fixes=tuple(kept_fixes),
    )
