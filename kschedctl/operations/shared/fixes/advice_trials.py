"""Test the advice that a report is about to give in words, by asking the user's question again with its changes.

This follows the search for fixes, and covers what is left without one. For example, a release fits with a memory
request of `512m`, which was probably meant to be `512Mi`. If it also fits with `512Mi`, that edit becomes a fix. If it
does not, the report says so, and first asks for what the pod then lacks.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.definitions import Definitions, change_target
from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.advice.question import NO_BETTER, FixOutcome
from kschedctl.diagnosis.advice.search_budget import current_budget
from kschedctl.diagnosis.advice.sources.proposal_steps import step_of_proposal
from kschedctl.diagnosis.causes.base import key_of_named
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.reporting.report_object import NamedObject
from kschedctl.objects.reporting.wording import Wording
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.fixes.labels import outcome_of_fix
from kschedctl.operations.shared.fixes.questions import definitions_of, tested_advice
from kschedctl.reports.blocked import named_workload
from kschedctl.reports.diagnostic.advice_results import AdviceResults, reason_of
from kschedctl.reports.diagnostic.findings import ranked_doubts
from kschedctl.reports.diagnostic.subject import Answer, predicted_state
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.grouping import grouped
from kschedctl.reports.model import Blocked, BlockedCause, Caveat
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.trial_record import TrialCause

_MAX_TESTED: Final = 3
"""Each test costs as much as the question, and the default view has the advice of only the first problem."""
_MAX_ALTERNATIVES: Final = 2


class _Problem(Struct, frozen=True):
    """A cause or a finding, with the workloads that it blocks and the proposals that can be tested."""

    source: BlockedCause | Caveat
    clause: str
    workloads: frozenset[NamedObject]
    proposals: Sequence[Proposal]

    def is_like(self, earlier: _Problem) -> bool:
        """Return whether it is an `earlier` problem, whose figures may have changed."""
        has_same_workloads = bool(self.workloads) and self.workloads <= earlier.workloads
        return self.source.code == earlier.source.code and (has_same_workloads or self.clause == earlier.clause)

    def causes(self, definitions: Definitions, wording: Wording | None = None) -> frozenset[TrialCause]:
        """Return it as a trial records it. By default, it is worded as its source is."""
        cause = TrialCause(None, "", self.source.code, wording or Wording(reason_of(self.source)))
        keys = map(key_of_named, self.workloads)
        own = [cause._replace(workload=key, revision=definitions.revision_of(key)) for key in keys]
        return frozenset(own or [cause])


class AdviceTrials(Struct, frozen=True):
    """Tests the advice for one question.

    `ask_with` answers it with further changes, charges that to the budget, and searches for no fixes.
    """

    cluster: Cluster
    release: ManifestSet
    ask_with: Callable[[Sequence[Change]], Answer]

    def run(self, answer: Answer) -> AdviceResults:
        """Test the proposals that none of an answer's fixes has made unnecessary."""
        if not self.cluster.can_ask_again:
            return AdviceResults()
        failures = _failures(answer)
        results: list[Fix] = []
        for problem, proposals in islice(_untested(answer), _MAX_TESTED):
            if results and current_budget().cuts_search():
                break
            others = [failure for failure in failures if failure != problem]
            results += self._results(proposals[:_MAX_ALTERNATIVES], problem, others, answer.caveats)
        return AdviceResults(results)

    def _results(
        self, proposals: Sequence[Proposal], problem: _Problem, others: Sequence[_Problem], before: Sequence[Caveat]
    ) -> list[Fix]:
        """Return the proposals that pass, or else the first that is known to fail."""
        definitions = definitions_of(self.cluster, self.release)
        all_steps = (step_of_proposal(proposal, definitions) for proposal in proposals)
        steps = tuple(step for step in all_steps if step and definitions.can_make(step.changes))

        def ask(changes: Sequence[Change]) -> FixOutcome:
            proposal = next(step.proposal for step in steps if list(map(definitions.as_sent, step.changes)) == changes)
            assert proposal is not None
            after = self.ask_with(changes)
            is_still_refused = any(
                caveat.stage == "apply" and proposal in caveat.proposals for caveat in after.caveats
            )
            if is_still_refused and not any(map(definitions.file_of, filter(None, map(change_target, changes)))):
                return NO_BETTER  # a fix edits a manifest, but only follows a change, whose request stays refused
            outcome = _outcome(after, proposal, problem, others, before, definitions)
            return NO_BETTER if not outcome.keeps_cause and definitions.refuses(changes) else outcome

        tested = tested_advice(steps, definitions, ask, problem.causes(definitions))
        fixes = [fix for fix in tested if fix.proposal and fix.proof != "untested"]
        return [fix for fix in fixes if fix.removes_cause] or fixes[:1]


def _outcome(
    after: Answer,
    proposal: Proposal,
    problem: _Problem,
    others: Sequence[_Problem],
    before: Sequence[Caveat],
    definitions: Definitions,
) -> FixOutcome:
    """Return what the answer `after` a proposal shows about its problem. The `others` were there `before`."""
    remaining = _failures(after)
    unexplained = [failure for failure in remaining if not any(map(failure.is_like, others))]
    no_effect = replace(NO_BETTER, causes=problem.causes(definitions))
    for failure in unexplained:
        source = failure.source
        if proposal.is_test_only and failure.is_like(problem) and _blames_patched_object(failure, proposal):
            return NO_BETTER  # Only the trial has that problem, because its values stand in for the user's.
        if reason_of(source) != reason_of(problem.source) and proposal not in source.proposals:
            return replace(NO_BETTER, causes=failure.causes(definitions, _as_obstacle(failure, after.caveats)))
    if unexplained:  # A problem with other proposals than before may be partly solved.
        return no_effect if any(proposal in failure.source.proposals for failure in unexplained) else NO_BETTER
    if any(problem.workloads & failure.workloads or not problem.workloads for failure in remaining):
        # The report names that other problem already. A repair is still needed, but a workaround gains nothing.
        return no_effect if proposal.is_workaround and problem.workloads else NO_BETTER

    if not (after.simulated == "yes" or remaining) or _keeps_finding(problem.source, after.caveats):
        return NO_BETTER
    return replace(outcome_of_fix(after.caveats, before), is_blocked=bool(remaining))


def _blames_patched_object(failure: _Problem, proposal: Proposal) -> bool:
    """Return whether a failure is due to an object that a proposal patches, other than the blocked workloads."""
    patched = {patch.object for patch in proposal.patches} - failure.workloads
    return any(setting.object in patched for setting in failure.source.settings[:1])


def _untested(answer: Answer) -> Iterator[tuple[_Problem, list[Proposal]]]:
    """Yield each problem with alternative proposals that a screen would show. A workaround follows any other fix."""
    problems = _failures(answer)
    if answer.simulated == "yes" and not (problems or answer.fixes):
        # Such a note gets its advice only from a test.
        notes = (note for note in answer.caveats if not (note.may_change_answer or note.next_step))
        problems = list(map(_of_finding, [*ranked_doubts(answer.caveats)[:1], *dict.fromkeys(notes)]))
    for problem in problems:
        is_fixed = any(_replaces_advice(fix, problem) for fix in answer.shown_fixes)
        proposed = (proposal for proposal in problem.proposals if not _is_among(proposal, answer.fixes))
        for proposals in grouped(proposed, lambda proposal: proposal.is_workaround):
            if proposals[0].is_workaround or not is_fixed:
                yield problem, proposals


def _is_among(proposal: Proposal, fixes: Sequence[FixReport]) -> bool:
    """Return whether the search has found a fix for the same fields."""
    changes = (change for fix in fixes for change in fix.changes)
    fixed = {(change.object, operation["path"]) for change in changes for operation in change.patch}
    fields = {(patch.object, operation["path"]) for patch in proposal.patches for operation in patch.patch}
    return bool(fields) and fields <= fixed


def _replaces_advice(fix: FixReport, problem: _Problem) -> bool:
    if isinstance(problem.source, BlockedCause) and problem.source.next_step_first and not fix.repairs_cause:
        return False  # The advice still leads.
    # A fix that only gets the pods scheduled leaves their manifest refused.
    is_refused = isinstance(problem.source, Caveat) and problem.source.stage == "apply" and not fix.follows_proposal
    if fix.is_complete or not (is_refused or problem.workloads.isdisjoint(fix.helps)):
        return True
    return fix.follows_proposal and not problem.workloads


def _as_obstacle(problem: _Problem, caveats: Sequence[Caveat]) -> Wording:
    """Word a problem that a proposal leads to. If a blocker refuses that change, advise how to keep the change."""
    source = problem.source
    refusals = (caveat for caveat in caveats if caveat.stage == "apply" and reason_of(caveat) == reason_of(source))
    advice = next((caveat.alternative for caveat in refusals if not caveat.proposals), "") or source.next_step
    return Wording(problem.clause, advice=advice, commands=tuple(source.commands))


def _keeps_finding(source: BlockedCause | Caveat, findings: Sequence[Caveat]) -> bool:
    """Return whether a doubt or a note is still made, and with the same weight."""
    if not isinstance(source, Caveat) or source.blocks:
        return False
    same = (finding for finding in findings if (finding.code, finding.objects) == (source.code, source.objects))
    return any(finding.is_open == source.is_open for finding in same)


def _failures(answer: Answer) -> list[_Problem]:
    """Return what makes an answer no: the causes of its blocked workloads, and the blockers that none states."""

    def advice_key(entry: Blocked) -> object:
        cause = entry.leading_cause
        return repr(cause.proposals) if cause.proposals else entry.workload

    causes = [_of_workloads(entries) for entries in grouped(answer.blocked, advice_key)]
    stated_reasons = {reason_of(cause.source) for cause in causes}
    blockers = (caveat for caveat in answer.caveats if caveat.blocks and reason_of(caveat) not in stated_reasons)
    return [*causes, *map(_of_finding, blockers)]


def _of_workloads(entries: Sequence[Blocked]) -> _Problem:
    """Return the problem of workloads that have the same advice."""
    first = min(entries, key=lambda entry: entry.root is not None)
    root = first.root
    cause = first.leading_cause
    subject = Blocked(workload=root.workload, stage=root.stage, cause=cause) if root else first
    clause = reason_of(cause) if cause.names_workload else f"{predicted_state(subject)}: {reason_of(cause)}"
    proposals = cause.proposals if root is None or root.is_simulated else []
    return _Problem(cause, clause, frozenset(entry.workload for entry in entries), proposals)


def _of_finding(finding: Caveat) -> _Problem:
    workloads = frozenset(map(named_workload, finding.workloads if finding.blocks else ()))
    return _Problem(finding, reason_of(finding), workloads, finding.proposals)
