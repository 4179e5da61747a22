"""Hold the fixes of a report against the other states that a moving cluster may reach.

The search tests a fix in the expected state. Once the user has applied it, the question is asked in the others too.
If one more node is enough only after some slow pods have ended, the answer is then uncertain. Such a fix is labeled
with that doubt, and follows a larger one that needs no luck, if the search finds one in the harder state.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from operator import is_
from typing import Any, Generic, NamedTuple, TypeVar

from msgspec import Struct
from msgspec.structs import asdict, replace

from kschedctl.advice.search.proof import with_doubt
from kschedctl.reports.fixes import FixReport
from kschedctl.reports.suggest.compat_keys import remedy_reports
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.change_entries import parse_entry
from kschedctl.whatif.changes.changes import Change

R = TypeVar("R")
_Part = TypeVar("_Part")


class StateTrial(NamedTuple, Generic[R]):
    """What the other states of a cluster show about a fix.

    Attributes:
        expected_severity: Asks the question with the fix in the expected state, and says how close to a no it is.
        doubt: Why the answer with the fix is uncertain, as a clause. Empty if the states agree.
        search_harder_state: Answers the question without the fix, in the state that defeats it.
    """

    expected_severity: Callable[[], int]
    doubt: str = ""
    search_harder_state: Callable[[], R] | None = None


TryFix = Callable[[Sequence[Change]], StateTrial[R]]


class FixDoubts(Struct, Generic[R], frozen=True):
    """The doubts about the fixes of one answer.

    Attributes:
        by_changes: The doubt about each fix that has one.
        harder: The answer in a harder state, if its first fix does what the doubtful first one does, in all states.
        replacement: The doubtful first fix and that larger one.
    """

    by_changes: Mapping[str, str]
    harder: R | None = None
    replacement: tuple[FixReport, FixReport] | None = None

    def about(self, fix: FixReport) -> str:
        """Return the doubt about a fix, if there is one."""
        return self.by_changes.get(_key(fix), "") if fix.is_complete else ""

    def added_to(self, part: _Part) -> _Part:
        """Return a report or a part of one with the doubts. Its parts repeat its fixes, so they are revised too."""
        if not self.by_changes:
            return part
        if isinstance(part, FixReport):
            return with_doubt(part, self.about(part))
        if isinstance(part, list):
            items: Any = list(map(self.added_to, part))
            return part if all(map(is_, items, part)) else items
        if not isinstance(part, Struct):
            return part
        fields = {name: new for name, old in asdict(part).items() if (new := self.added_to(old)) is not old}
        if self.replacement and fields.get("fixes") and _key(fields["fixes"][0]) == _key(self.replacement[0]):
            larger = self.replacement[1]
            fields["fixes"] = [larger, *fields["fixes"]]
            if remedies := getattr(part, "remedies", None):
                fields["remedies"] = [*remedy_reports([larger]), *remedies]
        return replace(part, **fields) if fields else part


def doubts_about(answer: R, fixes_of: Callable[[R], Sequence[FixReport]], try_fix: TryFix[R]) -> FixDoubts[R]:
    """Try the fixes with which an answer is said to pass."""
    fixes = fixes_of(answer)
    complete = {_key(fix): fix for fix in fixes if fix.is_complete and fix.changes}
    trials = {key: try_fix(_printed_changes(fix)) for key, fix in complete.items()}
    doubts = FixDoubts[R]({key: trial.doubt for key, trial in trials.items() if trial.doubt})
    first = trials.get(_key(fixes[0])) if fixes else None
    if first is None or first.search_harder_state is None:
        return doubts
    harder = first.search_harder_state()
    for larger in fixes_of(harder)[:1]:
        # Only more of the same may take the lead. Which kind of fix is best has been decided.
        is_like_first = set(larger.kinds) == set(fixes[0].kinds) and larger.proof == fixes[0].proof
        if is_like_first and _key(larger) not in trials:
            trial = try_fix(_printed_changes(larger))
            if not trial.doubt and trial.expected_severity() <= first.expected_severity():
                return replace(doubts, harder=harder, replacement=(fixes[0], larger))
    return doubts


def _key(fix: FixReport) -> str:
    return repr([change.entry for change in fix.changes])


def _printed_changes(fix: FixReport) -> list[Change]:
    """Read the changes of a fix as `--changes` would."""
    entries = (entry for change in fix.changes for entry in change.entry.items())
    return [change for kind, argument in entries for change in parse_entry(kind, argument, ChangeContext())]
