"""Grow a first step into the draft of a fix: extend it until the question passes, and drop what is not needed.

Suppose that a gate fails because a PDB blocks the drain of node n1. The first step, "Scale web to 2 replicas",
satisfies the PDB, but its trial shows that the new replica fits nowhere. So it is extended by a new node. Only then is
the whole gate run again, since that costs more, and whatever fails there is worked on next. Finally the steps are
tried in other orders of events.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Iterator, Sequence
from itertools import dropwhile, pairwise
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.advice.best_effort import candidate_errors
from kschedctl.diagnosis.advice.definitions import change_target
from kschedctl.diagnosis.advice.fix import FixReach
from kschedctl.diagnosis.advice.harms import with_observed_harms
from kschedctl.diagnosis.advice.question import FailedSimulation, Failures, FixOutcome
from kschedctl.diagnosis.advice.search.blame import blamed_fields
from kschedctl.diagnosis.advice.search.proof import Draft, FixQuestion, Judge, outcome_within_budget
from kschedctl.diagnosis.advice.search.ranking import is_harmless
from kschedctl.diagnosis.advice.search_budget import current_budget
from kschedctl.diagnosis.advice.search_limits import SearchLimits
from kschedctl.diagnosis.advice.sources import table
from kschedctl.diagnosis.advice.sources.cause_steps import refused_workloads
from kschedctl.diagnosis.advice.sources.reserved_nodes import reserved_node_step
from kschedctl.diagnosis.advice.sources.table import StepSource
from kschedctl.diagnosis.advice.sources.workload_steps import with_nodes_joined
from kschedctl.diagnosis.advice.trials import MAX_CYCLES, RUNS_FOR_ORDERS, Trials
from kschedctl.diagnosis.causes.steps.description import highest_risk
from kschedctl.diagnosis.causes.steps.kinds import NODE_KINDS, FixKind, Risk
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps, changes_of
from kschedctl.simulation.pods.tracked_pod import PodOrigin
from kschedctl.whatif.changes.changes import AddNode, Scale
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.trial_record import TrialCause

_MAX_ROUNDS: Final = 12
_MAX_ASKS_FOR_FEWER_STEPS: Final = 4


class DraftBuilder:
    """Tries the steps of the sources for one question."""

    def __init__(self, question: FixQuestion, limits: SearchLimits, judge: Judge) -> None:
        self._question = question
        self._limits = limits
        self._judge = judge

    @property
    def trials(self) -> Trials:
        """The trials of the question."""
        assert self._question.trials is not None  # Without them, no outcome has simulations to work on.
        return self._question.trials

    def sources_for(self, failures: Failures) -> list[StepSource]:
        """Return the sources that the question allows. If no simulation fails, or only by refusals, few can help."""
        sources = [source for source in table.SOURCES if source.kind in self._question.source_kinds]
        is_refused = not failures.any_left or (
            bool(failures.blocked) and failures.blocked <= refused_workloads(self.trials, failures).keys()
        )
        return [source for source in sources if source.handles_refusals or not is_refused]

    def proposals(self, source: StepSource, failures: Failures) -> Iterator[Steps]:
        """Yield a source's proposals if any trials are left. One that cannot be simulated ends the source."""
        if self.trials.runs_left and not current_budget().cuts_first_fix():
            with candidate_errors():
                for steps in source.propose(self.trials, failures):
                    if self._question.ruled_out.isdisjoint(step.kind for step in steps):
                        yield steps

    def progress(self, source: StepSource, failures: Failures, new_steps: Steps) -> Failures | None:
        """Return the trial of further steps, with their side effects. None if they are disruptive or do not help."""
        kept_steps = [step for step in failures.steps if not any(new.replaces(step) for new in new_steps)]
        trial = self.trials.attempt(failures.simulations, (*kept_steps, *new_steps))
        if trial is None or not (source.handles_refusals or trial.improves_on(failures, new_steps[0])):
            return None
        rated_steps = with_observed_harms(self.trials, new_steps, before=failures, after=trial)
        if highest_risk(rated_steps) is Risk.DISRUPTIVE and not self._limits.allow_disruptive:
            return None
        return replace(trial, steps=(*kept_steps, *rated_steps))

    def is_repair(self, step: ChangeStep) -> bool:
        """Return whether a step corrects a field that is to blame if the step works."""
        return bool(blamed_fields(step, self._judge.causes, self._question.definitions))

    def _further_proposals(self, failures: Failures, first: StepSource | None) -> Iterator[tuple[StepSource, Steps]]:
        """Yield the proposals for what still fails. Workloads with one cause get one kind of fix, if it suits them."""
        if first is not None and self.is_repair(failures.steps[0]):
            yield from ((first, steps) for steps in self.proposals(first, failures) if self.is_repair(steps[0]))
        for source in self.sources_for(failures):
            yield from ((source, steps) for steps in self.proposals(source, failures))

    def _burdens_bystander(self, failures: Failures, new_steps: Steps) -> bool:
        """Return whether further steps edit a healthy workload outside the release, to make room for earlier ones.

        A pod that the question displaces needs room anyway, even if it took an earlier step to get that far.
        """
        targets = (change_target(change) for change in changes_of(new_steps) if isinstance(change, JsonPatch | Scale))
        definitions = failures.definitions
        live = (target.key for target in targets if target and definitions.file_of(target) is None)
        edited = {key for key in live if definitions.cluster.ownership.workload(key)}
        helped = frozenset[WorkloadKey]().union(*(step.workloads for step in new_steps))
        displaced = {pod.workload for pod in failures.pods if pod.origin is PodOrigin.DISPLACED}
        if not (edited and helped) or helped & displaced:
            return False
        without_steps = self.trials.attempt(failures.simulations, ())
        if without_steps is None or helped & without_steps.blocked:
            return False
        earlier = {target.key for target in map(change_target, changes_of(failures.steps)) if target}
        return bool(edited - earlier - without_steps.blocked)

    def _extended(self, failures: Failures, first_source: StepSource | None) -> Steps:
        """Return the steps so far plus the first proposal that makes progress, or an empty tuple if none does.

        A proposal with a harmful side effect is chosen only if no harmless one unblocks the same workloads.
        """
        harmful_trial: Failures | None = None
        for source, new_steps in self._further_proposals(failures, first_source):
            if self._burdens_bystander(failures, new_steps):
                continue
            if (trial := self.progress(source, failures, new_steps)) is None:
                continue
            if not is_harmless(trial.steps[-len(new_steps) :]):
                harmful_trial = harmful_trial or trial
            elif harmful_trial is None or trial.blocked <= harmful_trial.blocked:
                return trial.steps
        return harmful_trial.steps if harmful_trial else ()

    def completed(
        self,
        steps: Steps,
        initial: Sequence[FailedSimulation],
        source: StepSource | None = None,
        *,
        may_extend: bool = True,
    ) -> Draft | None:
        """Add steps until the whole question passes in all orders, or none helps. `source` gave the first."""
        trials = self.trials
        simulations = initial
        fails_in_some_orders = False
        for _ in range(_MAX_ROUNDS):
            if not trials.failures(simulations, steps).any_left:
                if self._question.pod is not None and not trials.question.is_about_one_pod:
                    # The other workloads of the command have searches of their own.
                    return Draft(self.without_unneeded(steps, initial))
                if (outcome := self._outcome(steps)).is_untested:
                    return Draft(steps, FixReach.UNTESTED)
                has_failed_order = any(simulation.unordered for simulation in simulations)
                fails_in_some_orders = outcome.passes
                if not outcome.passes:
                    simulations = outcome.simulations
                elif has_failed_order and trials.runs_left < RUNS_FOR_ORDERS:
                    break  # Too few trials are left to show that all orders pass.
                elif not (
                    simulations := trials.other_orders(simulations or [FailedSimulation(trials.question.main)], steps)
                ):
                    return Draft(self.without_unneeded(steps, initial))
                elif not trials.failures(simulations, steps).any_left:
                    break  # That order has another problem than pods without a node, for which no step is known.
            if not (may_extend and (longer := self._extended(trials.failures(simulations, steps), source))):
                break
            steps = with_nodes_joined(longer)

        if fails_in_some_orders and self._outcome(steps).passes:
            return Draft(steps, depends_on_order=True)
        if simulations or self._outcome(steps).refused:
            return self._partial(steps, initial, simulations) if may_extend else None
        if steps[-1].kind is FixKind.EDIT:
            return None  # A blocker remains, and may be the one that has made the proposal.
        reach = FixReach.PARTIAL if self._outcome(steps).keeps_cause else FixReach.CAUSE
        return Draft(self.without_unneeded(steps, initial), reach)

    def _outcome(self, steps: Steps) -> FixOutcome:
        return outcome_within_budget(self.trials.ask, changes_of(steps))

    def _partial(
        self, steps: Steps, initial: Sequence[FailedSimulation], last: Sequence[FailedSimulation]
    ) -> Draft | None:
        """Return the draft for steps that help but do not make the question pass, with the workloads that remain.

        A step that scales up a workload is dropped if that workload still has a pod without a node, because the extra
        replica would only be pending.
        """
        trials = self.trials
        if (outcome := self._outcome(steps)).is_untested:
            return None
        simulations = [simulation for simulation in (*last, *outcome.simulations) if not simulation.is_hypothetical]
        failures = trials.failures(simulations, steps)
        unscheduled_workloads = {pod.workload for pod in failures.pods}
        useful_steps = tuple(step for step in steps if step.scaled not in unscheduled_workloads)
        if len(useful_steps) < len(steps):
            return self._partial(useful_steps, initial, last) if useful_steps else None
        # A workload whose pods the steps get scheduled counts as helped, even if a check also refuses the workload.
        refused_only = outcome.refused.keys() - trials.failures(initial).blocked
        refusals = (
            TrialCause(key, failures.definitions.revision_of(key), outcome.refused[key].code) for key in refused_only
        )
        return Draft(steps, FixReach.PARTIAL, failures.causes.union(refusals))

    def without_unneeded(self, steps: Steps, simulations: Sequence[FailedSimulation]) -> Steps:
        """Return the steps without those that the others make unnecessary."""
        if parts := self._question.parts:
            doubtful = sorted(steps, key=lambda step: step.kind not in NODE_KINDS) if len(parts) > 1 else []
        else:
            # The last step was added because the others failed. Steps without a text add nodes, and the second of
            # two adds only the nodes that the first lacked.
            doubtful = [step for step, next_step in pairwise(steps) if step.text or next_step.text]
        kept_steps = steps
        # An edit removes a proven cause. If the question passes without it, that is by chance.
        for step in (step for step in doubtful if step.kind is not FixKind.EDIT):
            other_steps = tuple(other for other in kept_steps if other is not step)
            if other_steps and self._are_as_good(other_steps, steps, simulations):
                kept_steps = other_steps
        return kept_steps

    def with_fewest_nodes(self, steps: Steps, simulations: Sequence[FailedSimulation]) -> Steps:
        """Take one node after another from steps that pass, so that no source has to count exactly."""
        kept_steps = steps
        while fewer := next(
            (each for each in _with_one_node_less(kept_steps) if self._are_as_good(each, steps, simulations)), None
        ):
            kept_steps = fewer
        return kept_steps

    def _are_as_good(self, fewer: Steps, steps: Steps, simulations: Sequence[FailedSimulation]) -> bool:
        """Return whether `fewer` steps solve as much as all `steps`. Return False if that is too costly to test."""
        if (trials := self._question.trials) is None:
            is_affordable = len(self._judge.outcomes) <= _MAX_ASKS_FOR_FEWER_STEPS
            return is_affordable and self._judge.outcome(fewer) == self._judge.outcome(steps)
        trial = trials.attempt(simulations, fewer) if trials.runs_left > RUNS_FOR_ORDERS else None
        if trial is None or trial.any_left:
            return False
        if (outcome := self._outcome(fewer)).is_untested:
            return False
        if self._outcome(steps).passes:
            return outcome.passes and not trials.other_orders(simulations, fewer)
        return not (outcome.simulations or outcome.refused)

    def with_smaller_versions(self, draft: Draft, start: Failures) -> list[Draft]:
        """Return a draft with lower quotas if it needs less, or after one with a few reserved nodes if those do.

        For a request of `600` in place of `600m`, the quota blocks the pod first, and rises by 600 cpu. Only then does
        the request prove to be at fault.
        """
        after_quota = dropwhile(lambda step: step.kind is not FixKind.QUOTA, draft.steps)
        has_stale_quota = any(step.evidence or step.kind is FixKind.REQUEST for step in after_quota)
        reserved = reserved_node_step(changes_of(draft.steps), start) if self._question.scope != "result" else None
        if draft.reach is not FixReach.QUESTION or not (has_stale_quota or reserved):
            return [draft]
        self.trials.allow(MAX_CYCLES)  # Finding the draft has used up most of the trials.
        steps = (reserved,) if reserved else tuple(step for step in draft.steps if step.kind is not FixKind.QUOTA)
        if self.trials.attempt(start.simulations, steps) is not None:
            smaller = self.completed(steps, start.simulations, may_extend=has_stale_quota)
            if smaller and smaller.reach is FixReach.QUESTION and not (reserved and smaller.depends_on_order):
                return [smaller, draft] if reserved else [smaller]
        return [draft]


def _with_one_node_less(steps: Steps) -> Iterator[Steps]:
    """Yield the ways to add one node less. A step with a text of its own states its count, and is left alone."""
    for step_index, step in enumerate(steps):
        for index, change in enumerate(() if step.text else step.changes):
            if not isinstance(change, AddNode):
                continue
            rest = [dataclasses.replace(change, count=change.count - 1)] if change.count > 1 else []
            changes = (*step.changes[:index], *rest, *step.changes[index + 1 :])
            smaller = [replace(step, changes=changes)] if changes else []
            if fewer := (*steps[:step_index], *smaller, *steps[step_index + 1 :]):
                yield fewer
