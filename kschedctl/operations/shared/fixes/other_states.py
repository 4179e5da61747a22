"""Hold the fixes of a report against the other states that a moving cluster may reach.

The search tests a fix in the expected state. Once the user has applied it, the question is asked in the others too.
If one more node is enough only after some slow pods have ended, the answer is then uncertain. Such a fix is labeled
with that doubt, and follows a larger one that needs no luck, if the search finds one in the harder state.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, Generic, NamedTuple, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.advice.search.proof import with_doubt
from kschedctl.diagnosis.causes.steps.fix_keys import FixKey
from kschedctl.reports.blocked import DiagnosedReport
from kschedctl.reports.fixes.model import FixReport
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.change_entries import parse_entry
from kschedctl.whatif.changes.changes import Change

R = TypeVar("R")
_Report = TypeVar("_Report", bound=DiagnosedReport)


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
        by_key: The doubt about each fix that has one.
        harder: The answer in a harder state, if its first fix does what the doubtful first one does, in all states.
        replacement: The key of the doubtful first fix, and that larger one.
    """

    by_key: Mapping[FixKey, str]
    harder: R | None = None
    replacement: tuple[FixKey, FixReport] | None = None

    def about(self, fix: Fix | FixReport) -> str:
        """Return the doubt about a fix, if there is one."""
        return self.by_key.get(fix.key, "") if fix.is_complete else ""

    def added_to(self, report: _Report) -> _Report:
        """Return a report with the doubts, also in the parts that repeat its fixes."""
        if not self.by_key:
            return report
        revised: _Report = self._added_to_part(report)
        return revised.with_revised_parts(self._added_to_part)

    def _added_to_part(self, part: Any) -> Any:
        if not any(map(self.about, part.fixes)):
            return part
        fixes = [with_doubt(fix, self.about(fix)) for fix in part.fixes]
        if self.replacement is None or fixes[0].key != self.replacement[0]:
            return replace(part, fixes=fixes)
        return replace(part, fixes=[self.replacement[1], *fixes])


def doubts_about(answer: R, fixes_of: Callable[[R], Sequence[FixReport]], try_fix: TryFix[R]) -> FixDoubts[R]:
    """Try the fixes with which an answer is said to pass."""
    fixes = fixes_of(answer)
    complete = {fix.key: fix for fix in fixes if fix.is_complete and fix.changes}
    trials = {key: try_fix(_printed_changes(fix)) for key, fix in complete.items()}
    doubts = FixDoubts[R]({key: trial.doubt for key, trial in trials.items() if trial.doubt})
    first = trials.get(fixes[0].key) if fixes else None
    if first is None or first.search_harder_state is None:
        return doubts
    harder = first.search_harder_state()
    for larger in fixes_of(harder)[:1]:
        # Only more of the same may take the lead. Which kind of fix is best has been decided.
        is_like_first = set(larger.kinds) == set(fixes[0].kinds) and larger.proof == fixes[0].proof
        if is_like_first and larger.key not in trials:
            trial = try_fix(_printed_changes(larger))
            if not trial.doubt and trial.expected_severity() <= first.expected_severity():
                return replace(doubts, harder=harder, replacement=(fixes[0].key, larger))
    return doubts


def _printed_changes(fix: FixReport) -> list[Change]:
    """Read the changes of a fix as `--changes` would."""
    entries = (entry for change in fix.changes for entry in change.entry.items())
    return [change for kind, argument in entries for change in parse_entry(kind, argument, ChangeContext())]
