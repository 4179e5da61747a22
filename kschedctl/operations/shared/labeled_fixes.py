"""Find the fixes for a `Decision`, and label each by deciding again with it.

The search tests a fix in one state. Once the user has applied it, the question goes through all alternatives. If one
more node is enough only after some slow pods have ended, the answer is then uncertain. Such a fix is labeled with that
doubt, and follows a larger one that needs no luck, if the search finds one in the harder state.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final, Generic, Protocol, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.diagnosis.advice.best_effort import fix_errors
from kschedctl.diagnosis.advice.search_budget import SearchBudget, current_budget, searching_within
from kschedctl.diagnosis.advice.search_limits import OutOfBudgetError
from kschedctl.errors import KschedError
from kschedctl.observer import Observer
from kschedctl.operations.shared.at_rest import HarderState
from kschedctl.operations.shared.budget import cut_notes
from kschedctl.operations.shared.decision import Decision
from kschedctl.operations.shared.standing import Standing
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.model import Caveat
from kschedctl.whatif.changes.changes import Change

if TYPE_CHECKING:
    from kschedctl.diagnosis.causes.steps.fix_keys import FixKey


class Found(Protocol):
    """The results of a search in one state."""

    @property
    def fixes(self) -> Sequence[FixReport]:
        """The fixes for the whole question, the best first."""

    @property
    def notes(self) -> Sequence[Caveat]:
        """What the report says about the search."""


FoundT_co = TypeVar("FoundT_co", bound=Found, covariant=True)
FoundT = TypeVar("FoundT", bound=Found)


class FixableAnswer(Protocol[FoundT_co]):
    """An answer in one state, from which a search can start."""

    @property
    def standing(self) -> Standing:
        """What it is compared by."""

    def search(self) -> FoundT_co:
        """Search for fixes in that state."""


FixableT = TypeVar("FixableT", bound=FixableAnswer[Any])


class FixTrial(Struct, frozen=True):
    """The decision with a fix, as far as its label needs it.

    Attributes:
        severity: How close to a no the answer is in the expected state.
        doubt: What keeps the answer from being a yes, as a clause. Empty if the alternatives agree with the search.
        harder_state: The state that defeats the fix.
        is_untested: Whether the budget has not allowed the decision.
    """

    severity: int
    doubt: str = ""
    harder_state: HarderState | None = None
    is_untested: bool = False

    @classmethod
    def of(cls, decision: Decision[Any]) -> FixTrial:
        """Sum up a decision."""
        standing: Standing = decision.answer.standing
        if standing.fails:
            return cls.of_failure(standing)
        return cls(decision.expected.severity, decision.doubt, decision.harder_state)

    @classmethod
    def of_failure(cls, standing: Standing) -> FixTrial:
        """Sum up a no."""
        return cls(standing.severity, standing.problem_beyond(Standing()))


DecideWith = Callable[[Sequence[Change]], FixTrial]
"""Decides the question again with the changes of a fix."""


class FixLabels(Struct, frozen=True):
    """What the alternatives show about some fixes.

    Attributes:
        doubts: The doubt about each fix that has one.
        larger: A fix that does what the doubtful first one does, in all states.
        outranked: The key of that doubtful fix, whose rank it shares.
        omitted: The alternatives that the budget has left without a label, and that are not offered.
        untested: The other such fixes, which are offered as untested.
    """

    doubts: Mapping[FixKey, str] = {}
    larger: FixReport | None = None
    outranked: FixKey | None = None
    omitted: Collection[FixKey] = ()
    untested: Collection[FixKey] = ()

    def applied_to(self, fixes: Sequence[FixReport]) -> list[FixReport]:
        """Return the tested fixes with their doubts, and the larger fix before the one that it outranks."""
        fixes = [fix for fix in fixes if fix.key not in self.omitted]
        if not ((self.doubts or self.untested) and fixes):
            return fixes
        from kschedctl.diagnosis.advice.search.proof import as_untested, with_doubt  # only a failure needs these
        from kschedctl.diagnosis.causes.steps.fix_keys import joined_fixes

        fixes = [as_untested(fix) if fix.key in self.untested else fix for fix in fixes]
        labeled = [with_doubt(fix, self.doubts.get(fix.key, "")) if fix.is_complete else fix for fix in fixes]
        is_outranked = fixes[0].is_complete and fixes[0].key == self.outranked
        return joined_fixes([self.larger], labeled) if self.larger and is_outranked else labeled


NO_LABELS: Final = FixLabels()


class LabeledFixes(Struct, Generic[FoundT], frozen=True):
    """The results of a search, and their labels. `in_harder_state` are the results that have the larger fix."""

    found: FoundT
    labels: FixLabels = NO_LABELS
    in_harder_state: FoundT | None = None


def find_fixes(
    decision: Decision[FixableT],
    budget: SearchBudget,
    decide_with: DecideWith,
    observer: Observer,
    *,
    has_other_histories: bool = False,
) -> LabeledFixes[Any]:
    """Search for the fixes of a decision. Label those of a no, unless nothing could overturn what the search shows."""
    with searching_within(budget):
        with decision.noting_trust():
            labeled = LabeledFixes(decision.answer.search())
        may_be_overturned = decision.has_alternatives or has_other_histories
        if labeled.found.fixes and decision.answer.standing.fails and may_be_overturned:
            observer.progress("Checking the fixes against what the input leaves open", 0, None)
            with fix_errors():
                labeled = _labeled(labeled.found, decision, decide_with)
    found = labeled.found
    return replace(labeled, found=replace(found, notes=[*found.notes, *cut_notes(budget)]))


def _labeled(found: FoundT, decision: Decision[FixableT], decide_with: DecideWith) -> LabeledFixes[FoundT]:
    trials: dict[FixKey, FixTrial] = {}
    confirmed: list[FixReport] = []
    omitted: set[FixKey] = set()
    for fix in found.fixes:
        if not (fix.is_complete and fix.changes) or fix.key in trials:
            continue
        if _is_optional(fix, confirmed) and current_budget().cuts_search():
            omitted.add(fix.key)
            continue
        trials[fix.key] = _trial_of(fix, decide_with)
        if not (trials[fix.key].doubt or fix.doubt or fix.depends_on_order):
            confirmed.append(fix)
    doubts = {key: trial.doubt for key, trial in trials.items() if trial.doubt}
    untested = {key for key, trial in trials.items() if trial.is_untested}
    only_doubts = LabeledFixes(found, FixLabels(doubts, omitted=omitted, untested=untested))

    first = found.fixes[0]
    first_trial = trials.get(first.key)
    if first_trial is None or first_trial.harder_state is None or decision.states is None:
        return only_doubts
    in_harder_state = decision.states.answer_in(first_trial.harder_state).search()
    if not in_harder_state.fixes:
        return only_doubts
    larger = in_harder_state.fixes[0]
    # Only more of the same may take the lead. Which kind of fix is best has been decided.
    if set(larger.kinds) != set(first.kinds) or larger.proof != first.proof or larger.key in trials:
        return only_doubts
    larger_trial = _trial_of(larger, decide_with)
    if larger_trial.is_untested or larger_trial.doubt or larger_trial.severity > first_trial.severity:
        return only_doubts
    larger = replace(larger, drawbacks=first.drawbacks, cost=first.cost)
    return LabeledFixes(found, FixLabels(doubts, larger, first.key, omitted, untested), in_harder_state)


def _is_optional(fix: FixReport, confirmed: Sequence[FixReport]) -> bool:
    """Return whether a fix only adds a choice. An author who cannot change the cluster needs an edit of the files."""
    return any(_edits_only_files(other) or not _edits_only_files(fix) for other in confirmed)


def _edits_only_files(fix: FixReport) -> bool:
    return all(change.file for change in fix.changes)


def _trial_of(fix: FixReport, decide_with: DecideWith) -> FixTrial:
    """Decide with the changes of a fix, read as `--changes` would read them."""
    from kschedctl.whatif.changes.change_context import ChangeContext  # only a failure needs these
    from kschedctl.whatif.changes.change_entries import parse_entry

    changes: list[Change] = []
    for change in fix.changes:
        for kind, argument in change.entry.items():
            changes += parse_entry(kind, argument, ChangeContext())
    try:
        current_budget().charge_question()
        return decide_with(changes)
    except OutOfBudgetError:
        return FixTrial(0, is_untested=True)
    except KschedError as error:
        return FixTrial.of_failure(Standing.of_error(error))
