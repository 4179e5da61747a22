"""`find_fixes`: try steps, extend those that help, drop those that become unnecessary, and rank the fixes.

This module chooses the first steps: those that a question brings along, and then those of each source in turn.
Once a harmless fix is known, another step counts only if it is enough by itself.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from itertools import chain
from typing import Final

from msgspec.structs import replace

from kschedctl.diagnosis.advice.fix import Fix, FixReach
from kschedctl.diagnosis.advice.question import Failures, PodToFix
from kschedctl.diagnosis.advice.search.blame import with_bearings
from kschedctl.diagnosis.advice.search.drafts import DraftBuilder
from kschedctl.diagnosis.advice.search.proof import Draft, FixQuestion, Judge
from kschedctl.diagnosis.advice.search.ranking import is_alternative, is_harmless, ranked
from kschedctl.diagnosis.advice.search_budget import current_budget
from kschedctl.diagnosis.advice.search_limits import DEFAULT_LIMITS, OutOfBudgetError, SearchLimits
from kschedctl.diagnosis.advice.sources import table
from kschedctl.diagnosis.advice.sources.anti_affinity_steps import is_repelled
from kschedctl.diagnosis.advice.sources.neighbor_steps import blamed_cut
from kschedctl.diagnosis.advice.sources.table import StepSource
from kschedctl.diagnosis.advice.sources.workload_steps import disruptive_alternatives
from kschedctl.diagnosis.advice.trials import MAX_CYCLES, MIN_RUNS
from kschedctl.diagnosis.causes.steps.costs import COSTS
from kschedctl.diagnosis.causes.steps.description import gives_way
from kschedctl.diagnosis.causes.steps.kinds import MISTAKE_KINDS, Approach, FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.whatif.changes.changes import AddNode

_MAX_EXTENDED: Final = 3
"""How many first steps may be extended by further ones."""


def find_fixes(
    question: FixQuestion, limits: SearchLimits = DEFAULT_LIMITS, costs: Mapping[str, float] = COSTS
) -> list[Fix]:
    """Return the fixes for a question, best first. If there is none, return those whose failure was diagnosed."""
    if question.outcome.passes:
        return []
    search = _Search(question, limits, costs)
    fixes = list(map(search.judge.fix, search.run()))
    # A step for one workload may help some of its replicas.
    helpful = [fix for fix in fixes if fix.reach and (fix.record.helped or fix.candidates or not search.judge.blocked)]
    judged = with_bearings([*helpful, *question.rivals], search.judge.causes, question.definitions)
    if best := ranked(judged, limits, costs):
        return [search.with_fewest_nodes(best[0]), *best[1:]]
    return [fix for fix in fixes if any(cause.wording for cause in fix.record.remaining)]


class _Search:
    """Collects the drafts for one question."""

    def __init__(self, question: FixQuestion, limits: SearchLimits, costs: Mapping[str, float]) -> None:
        self._question = question
        self._limits = limits
        self._costs = costs
        self._drafts: list[Draft] = []
        # For one pod, the sources cost a further simulation, which is often not needed.
        self._start = None if question.pod else _reproduced_failures(question)
        self.judge = Judge(question, self._start, costs)
        self._builder = DraftBuilder(question, limits, self.judge)

    def run(self) -> list[Draft]:
        """Try the steps that the question brings along, and those of the sources."""
        self._try_options()
        trials = self._question.trials
        has_own_budget = trials and trials.question.is_about_one_pod and trials.runs_left >= MIN_RUNS
        if pod := self._question.pod:
            self._try_for_pod(pod)
        if pod and trials:
            may_find_better = (
                trials.question.session.has_autoscaler
                or trials.question.what_changed.suspects(pod.workload)
                or is_repelled(trials.question, pod.workload)
                or (self._limits.allow_disruptive and blamed_cut(trials.question, pod.workload))
            )
            if may_find_better or not self._harmless:
                if has_own_budget:
                    trials.allow(self._limits.max_scheduled_pods)
                self._start = _reproduced_failures(self._question)
        if self._start is not None:
            with suppress(OutOfBudgetError):  # The drafts so far still hold.
                self._try_sources(self._start)
        if pod and trials and (self._harmless or self._limits.allow_disruptive):
            self._drafts += (Draft((step,)) for step in disruptive_alternatives(pod, trials))
        return self._drafts

    def with_fewest_nodes(self, fix: Fix) -> Fix:
        """Return a fix that passes in every order without the nodes that it does not need."""
        node_count = sum(change.count for change in fix.changes if isinstance(change, AddNode))
        is_sure = fix.is_complete and not (fix.combined_fixes or fix.depends_on_order)
        if self._start is None or not is_sure or not node_count:
            return fix
        self._builder.trials.allow(MAX_CYCLES)  # Finding the fix has used up most of the trials.
        steps = self._builder.with_fewest_nodes(fix.steps, self._start.simulations)
        if steps == fix.steps:
            return fix
        return replace(self.judge.fix(Draft(steps)), bearing=fix.bearing, drawbacks=fix.drawbacks, cost=fix.cost)

    def _try_options(self) -> None:
        """Take the first option for each failure, and then the next for the workloads that stay blocked."""
        untried = [list(alternatives) for alternatives in self._question.outcome.options]
        while untried := list(filter(None, untried)):
            steps = tuple(step for alternatives in untried for step in alternatives[0])
            outcome = self.judge.outcome(steps)
            failing = [own for own in untried if any(step.workloads & outcome.remaining for step in own[0])]
            if outcome.is_untested:
                self._drafts.append(Draft(steps, FixReach.UNTESTED))
                return
            if outcome.simulations:
                self._drafts += filter(None, [self._builder.completed(steps, outcome.simulations)])
            elif outcome.passes:
                self._drafts.append(
                    Draft(self._builder.without_unneeded(steps, ()) if self._question.parts else steps)
                )
                if len(untried) > 1 or (self._limits.max_fixes == 1 and not outcome.depends_on_order):
                    return
            elif not failing:
                self._drafts.append(Draft(steps))
            for alternatives in failing or untried:
                del alternatives[0]

    def _try_for_pod(self, pod: PodToFix) -> None:
        """Take the steps that pass the trial for one pod. They come with all the nodes or cuts they need."""
        definitions = self._question.definitions
        sources = filter(None, (source.for_pod for source in table.SOURCES))
        for step in chain.from_iterable(propose(pod, definitions, self._question.trials) for propose in sources):
            if definitions.refuses(step.changes):
                continue
            if step.unscheduled_count:
                self._drafts.append(Draft((step,), FixReach.PARTIAL, self.judge.sought_for))
            else:
                self._drafts.append(Draft((step,)))
            if len(self._harmless) >= self._limits.max_fixes:
                return

    def _try_sources(self, start: Failures) -> None:
        extended_count = 0
        has_tried_corrections = False
        for source in self._builder.sources_for(start):
            if has_tried_corrections and self._is_cut(source, start):
                return
            for steps in self._builder.proposals(source, start) if self._is_worth_asking(source, start) else ():
                trial = self._builder.progress(source, start, steps) if self._is_worth_trying(steps[0]) else None
                if trial is None:
                    continue
                may_extend = extended_count < _MAX_EXTENDED and (self._corrects(source, steps) or not self._harmless)
                extended_count += may_extend
                draft = self._builder.completed(trial.steps, start.simulations, source, may_extend=may_extend)
                if draft is None:
                    continue
                self._drafts += self._builder.with_smaller_versions(draft, start)
                if draft.reach is FixReach.UNTESTED:
                    return  # No other could be tested either.
                if draft.reach is FixReach.PARTIAL and source.kind is not FixKind.EDIT and not gives_way(trial.steps):
                    return  # All sources have been asked about what remains.
                if source.kind is FixKind.REVERT and not gives_way(trial.steps):
                    break
                if not self._is_worth_asking(source, start):
                    break
            # No later source has a fix that leads. Only a user who asks for all fixes gets them at any cost.
            has_tried_corrections |= source.kind is FixKind.UNDO
            if source.kind is FixKind.UNDO and self._harmless and not self._limits.allow_disruptive:
                self._builder.trials.close_reserve()

    def _is_cut(self, source: StepSource, start: Failures) -> bool:
        """Return whether the budget ends the search before a source that could only add an alternative."""
        tested = (draft for draft in self._drafts if draft.reach is FixReach.QUESTION and not draft.depends_on_order)
        has_first_fix = any(is_harmless(draft.steps) for draft in tested)
        return has_first_fix and self._is_worth_asking(source, start) and current_budget().cuts_search()

    def _corrects(self, source: StepSource, steps: Steps) -> bool:
        """Return whether a first step is so likely to be right that it is worth completing beside a harmless fix."""
        is_correction = source.kind in (FixKind.REVERT, FixKind.EDIT) or self._builder.is_repair(steps[0])
        return is_correction and self._question.pod is None

    @property
    def _passing(self) -> list[Draft]:
        return [draft for draft in self._drafts if draft.reach >= FixReach.CAUSE]

    @property
    def _harmless(self) -> list[ChangeStep]:
        """The first step of each draft that needs no better one."""
        return [draft.steps[0] for draft in self._passing if is_harmless(draft.steps)]

    def _is_worth_asking(self, source: StepSource, start: Failures) -> bool:
        kinds = {step.kind for step in self._harmless}
        if source.handles_refusals:
            kinds.discard(FixKind.WORKAROUND)  # Meeting the rule that refuses the pods is better than avoiding it.
        if source.is_per_workload and kinds and len(start.workloads) > 1:
            return False
        if source.kind in (FixKind.UNDO, FixKind.EDIT) and not kinds.isdisjoint(MISTAKE_KINDS):
            return False
        if source.kind is FixKind.POOL_LIMIT:
            kinds.discard(FixKind.NEW_NODE)  # An autoscaler is better than nodes that are added by hand.
        if source.kind is FixKind.REVERT or Approach.of(source.kind) not in map(Approach.of, kinds):
            return True
        return source.has_alternatives and len(self._passing) < self._limits.max_fixes

    def _is_worth_trying(self, step: ChangeStep) -> bool:
        """Return whether a first step suits the causes, and is another idea than those of the passing drafts."""
        causes = self.judge.causes.values()
        if causes and all(step.kind in cause.rules_out for cause in causes):
            return False
        if step.kind in MISTAKE_KINDS:  # A second guess would only adapt to the mistake that the first corrects.
            return bool(step.evidence) or all(best.kind not in MISTAKE_KINDS for best in self._harmless)
        if not all(is_alternative(step, best_step, self._limits) for best_step in self._harmless[:1]):
            return False
        same_kind = (old for draft in self._passing for old in draft.steps if old.kind is step.kind)
        has_variants = step.kind in (FixKind.PDB, FixKind.EDIT)
        return all(old.text != step.text and (has_variants or not is_harmless([old])) for old in same_kind)


def _reproduced_failures(question: FixQuestion) -> Failures | None:
    """Return the results that the sources start from, or None if trials are too costly or do not show the failure."""
    trials = question.trials
    if trials is None or trials.runs_left < MIN_RUNS or question.outcome.options:
        return None
    failures = trials.attempt(question.outcome.simulations, ())
    return failures if failures and (failures.any_left or not failures.simulations) else None
