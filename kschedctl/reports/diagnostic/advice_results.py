"""Word the records of the trials of a report's advice: mark what has passed, and say how the rest has failed."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.text.phrases import as_sentence, join_sentences, lower_first
from kschedctl.reports.model import Blocked, BlockedCause, Caveat, ChainRoot, ClusterSummary
from kschedctl.whatif.trial_record import TrialRecord

_Source = TypeVar("_Source", BlockedCause, Caveat)

_SEE_SETTINGS: Final = "Run this again with -o wide, which lists the settings behind the cause"


class AdviceResults(Struct, frozen=True):
    """The tested proposals of one question, whether they have passed or not."""

    results: Sequence[Fix] = ()

    @property
    def fixes(self) -> list[Fix]:
        """The proposals that have become fixes."""
        return [fix for fix in self.results if fix.removes_cause and fix.proposal and not fix.proposal.is_test_only]

    def revised_summary(self, summary: ClusterSummary) -> ClusterSummary:
        """Return a report's cluster section with the revised advice."""
        return replace(summary, caveats=[self.revised(caveat) for caveat in summary.caveats])

    def revised_entries(self, entries: Sequence[Blocked]) -> list[Blocked]:
        """Return blocked workloads with the revised advice."""
        return [
            replace(entry, cause=self.revised(entry.cause), root=self.revised_root(entry.root)) for entry in entries
        ]

    def revised_root(self, root: ChainRoot | None) -> ChainRoot | None:
        """Return the end of a chain, if there is one, with the revised advice."""
        if root is None or root.cause is None:
            return root
        cause = self.revised(root.cause)
        return replace(root, cause=cause, next_step=cause.next_step)

    def revised(self, source: _Source) -> _Source:
        """Return a cause or a finding with the advice that the tests support."""
        # A workaround is cut from the advice first, since a failure of the rest adds to what is left.
        for fix in sorted(self.results, key=lambda fix: not fix.is_workaround):
            source = _revised(source, fix)
        return source


def reason_of(source: BlockedCause | Caveat) -> str:
    """Return what a cause or a finding says in a headline."""
    return source.reason or (source.message if isinstance(source, Caveat) else source.text)


def _revised(source: _Source, fix: Fix) -> _Source:
    proposal = fix.proposal
    assert proposal is not None
    # A cause may repeat the words of a finding.
    reasons = {cause.wording.reason for cause in fix.record.sought_for if cause.wording}
    if not (proposal in source.proposals or (isinstance(source, Caveat) and reason_of(source) in reasons)):
        return source
    if fix.removes_cause and proposal.is_test_only:
        is_as_tested = proposal.is_whole_advice and not source.failed_test
        next_step = source.next_step or proposal.instruction
        return replace(source, next_step=next_step, next_step_tested=True) if is_as_tested else source
    if proposal.is_workaround:  # It is now either a fix, or known to fail.
        return replace(source, next_step=proposal.other_advice, alternative="")
    if fix.removes_cause:
        return replace(source, alternative=source.alternative or proposal.other_advice)
    is_mere_note = isinstance(source, Caveat) and not (source.may_change_answer or source.next_step)
    return source if is_mere_note else _after_failure(source, proposal, fix.record)


def _after_failure(source: _Source, proposal: Proposal, record: TrialRecord) -> _Source:
    """Say how a proposal has failed. Advise the other way if there is one, or else what the proposal needs first."""
    obstacle = next((cause.wording for cause in record.uncovered), None)
    change = lower_first(proposal.instruction)
    commands: Sequence[str] = ()
    if obstacle is None:
        outcome = f"In a test, it did not help to {change}."
        sentences = [proposal.other_advice or _SEE_SETTINGS]
    elif proposal.other_advice or proposal.prerequisite:
        outcome = f"In a test, it was not enough to {change}. {as_sentence(obstacle.reason)}"
        sentences = [proposal.other_advice]
        if not proposal.other_advice:
            sentences = [f"{proposal.prerequisite}, and then make that edit", proposal.consequence]
    else:
        outcome = f"A test found a second problem behind this one. {as_sentence(obstacle.reason)}"
        commands = obstacle.commands
        sentences = [obstacle.advice or "Resolve the second problem first"]
        if proposal.is_repair:  # The advice in words may guess at the precondition that is now known.
            sentences += [f"Then {change}", proposal.consequence]
        elif obstacle.advice != source.next_step:
            sentences.append(f"Then {lower_first(source.next_step)}")
    next_step = join_sentences(*sentences).removesuffix(".")
    return replace(source, failed_test=outcome, next_step=next_step, commands=list(commands))
