"""Decide how much a fix is shown to solve. Only this module builds a `Fix`, and only `Judge.outcome` asks again.

Trials can reject a step, or let the search hope that it is enough. But a searched fix passes only if the user's own
question, asked with the very changes that a report prints, has no failure left.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import TypeVar

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.diagnosis.advice.best_effort import candidate_errors
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.fix import Bearing, Fix, FixReach
from kschedctl.diagnosis.advice.losses import added_losses
from kschedctl.diagnosis.advice.patch_target import PatchTarget
from kschedctl.diagnosis.advice.question import (
    NO_BETTER,
    NOT_ASKED,
    STILL_FAILS,
    FailedSimulation,
    Failures,
    FixOutcome,
    PodToFix,
)
from kschedctl.diagnosis.advice.sampled_cuts import sampled_cuts, usage_notes
from kschedctl.diagnosis.advice.search_limits import OutOfBudgetError
from kschedctl.diagnosis.advice.sources.pdb_steps import PdbTrial
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.causes.nodes.taint_fixes import DRAINED_COST_FACTOR
from kschedctl.diagnosis.causes.steps.candidate_fix import placed_on
from kschedctl.diagnosis.causes.steps.kinds import FixKind, FixScope, Proof, Risk
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps, changes_of
from kschedctl.objects.reporting.loss import LossKind
from kschedctl.objects.text.phrases import join_sentences
from kschedctl.whatif.changes.changes import Change, Cordon
from kschedctl.whatif.trial_record import TrialCause, TrialRecord

_Report = TypeVar("_Report", bound=Struct)


class FixQuestion(Struct, frozen=True, kw_only=True):
    """What a command supplies to the search.

    Attributes:
        definitions: The release and the cluster, without any fix.
        ask: Answers the question with further changes, and searches for no fixes.
        outcome: What fails without a fix.
        trials: Repeats the simulations that fail. Without it, only `pod` and the outcome supply steps.
        pod: The pod that stands for the one workload that the question is about, if there is one.
        parts: The fixes for single failures, if the options consist of their steps.
        source_kinds: The kinds of the sources to take steps from.
        ruled_out: The kinds of step that would only hide the cause.
        scope: What the fixes are sought for.
        rivals: The fixes of an earlier search for the same question, to rank together with the new ones.
    """

    definitions: Definitions
    ask: Callable[[Sequence[Change]], FixOutcome]
    outcome: FixOutcome
    trials: Trials | None = None
    pod: PodToFix | None = None
    parts: Sequence[Fix] = ()
    source_kinds: Collection[FixKind] = frozenset(FixKind)
    ruled_out: frozenset[str] = frozenset()
    scope: FixScope = "question"
    rivals: Sequence[Fix] = ()


class Draft(Struct, frozen=True):
    """Steps with the `reach` that their trials suggest, and the causes that are `remaining` in those."""

    steps: Steps
    reach: FixReach = FixReach.QUESTION
    remaining: frozenset[TrialCause] = frozenset()
    depends_on_order: bool = False


class Judge:
    """Turns the drafts for one question into fixes. `start` has the simulations that fail without any.

    Attributes:
        blocked: The workloads that fail without a fix.
        causes: Their diagnosed causes, if they lack a node.
        sought_for: Their causes, as trials record them.
    """

    def __init__(self, question: FixQuestion, start: Failures | None, costs: Mapping[str, float]) -> None:
        self._question = question
        self._costs = costs
        outcome = question.outcome
        shown = TrialRecord(outcome.causes.union(start.causes if start else ()))
        self.blocked = shown.helped.union(outcome.remaining, outcome.refused)
        known_causes = question.trials.question.causes if question.trials else {}
        self.causes = {key: cause for key, cause in known_causes.items() if key in self.blocked}
        codes = {key: cause.code for key, cause in self.causes.items()}
        codes |= {key: reason.code for key, reason in outcome.refused.items()}
        self.sought_for = shown.sought_for.union(
            TrialCause(key, question.definitions.revision_of(key), codes.get(key, ""))
            for key in self.blocked - shown.helped
        )
        self.outcomes: dict[str, FixOutcome] = {}

    def outcome(self, steps: Steps) -> FixOutcome:
        """Ask the question with the changes of some steps."""
        changes = self._unproven(steps).changes
        if (key := repr(changes)) not in self.outcomes:
            self.outcomes[key] = NO_BETTER  # This stands if the changes cannot be simulated.
            with candidate_errors():
                self.outcomes[key] = outcome_within_budget(self._question.ask, changes)
        return self.outcomes[key]

    def fix(self, draft: Draft) -> Fix:
        """Return a draft as a fix. If it claims that the question passes, that is checked here."""
        fix = replace(
            self._unproven(draft.steps),
            reach=draft.reach,
            record=TrialRecord(self.sought_for, draft.remaining),
            depends_on_order=draft.depends_on_order,
        )
        first = draft.steps[0]
        fix = replace(fix, cost=first.origin.cost if first.origin else self._costs[first.kind])
        if (
            first.kind is FixKind.UNCORDON
            and not first.origin
            and _opens_drained_nodes(first, self._question.definitions)
        ):
            fix = replace(fix, cost=fix.cost * DRAINED_COST_FACTOR)
        if (pod := self._question.pod) and first.text and len(draft.steps) <= 1:
            fix = self._for_pod(replace(fix, scope="workload", target=pod.target), pod)
        elif fix.is_complete:
            fix = limited_by(fix, self.outcome(draft.steps))
        if not (fix.is_complete or all(part.removes_cause for part in fix.combined_fixes)):
            fix = replace(fix, reach=min(fix.reach, FixReach.PARTIAL))
        if any(part.depends_on_order for part in fix.combined_fixes):
            fix = replace(fix, depends_on_order=True)
        return with_losses(fix)

    def _unproven(self, steps: Steps) -> Fix:
        question = self._question
        reduced = (replace(part, steps=tuple(step for step in part.steps if step in steps)) for part in question.parts)
        parts = [part for part in reduced if part.steps]
        definitions = None if parts else question.definitions
        return Fix(steps, scope=question.scope, definitions=definitions, combined_fixes=tuple(parts))

    def _for_pod(self, fix: Fix, pod: PodToFix) -> Fix:
        """Add where a step takes the question's pod. The test for that pod alone may be all that is affordable."""
        if origin := fix.steps[0].origin:
            fix = replace(fix, verification=origin.verification, trial_risk=origin.trial_risk, candidates=origin.steps)
        if (trials := self._question.trials) is None:  # One scheduling cycle is the whole question for a bare pod.
            is_bare = pod.target.target.kind == "Pod" and not pod.target.owner
            return fix if is_bare else replace(fix, reach=FixReach.ONE_POD)
        main = FailedSimulation(trials.question.main, lambda task: task.workload == pod.workload)
        can_try = self._question.definitions.can_make(fix.steps[0].changes) and trials.can_try(main, fix.steps)
        trial = trials.attempt([main], fix.steps) if can_try else None
        own_pods = list(filter(main.counts, trial.results[0].tasks)) if trial else []
        if origin is None:
            placement = placed_on(dict.fromkeys(task.node or "" for task in own_pods), 0)
            fix = replace(fix, verification=placement)
            return limited_by(fix, self.outcome(fix.steps)) if fix.is_complete else fix

        is_lone_pod = pod.workload.kind == "Pod" and not pod.is_in_group and not trials.question.rival_count
        if not fix.is_complete:
            return fix
        if own_pods or (trial and is_lone_pod):
            fix = limited_by(fix, self.outcome(fix.steps))
        elif is_lone_pod:
            if self._question.outcome.is_blocked or not trials.question.is_about_one_pod:
                fix = limited_by(fix, STILL_FAILS)  # Otherwise the test for one pod was the whole question.
        elif fix.verification.unscheduled_replicas is None or (pod.workload.kind == "Pod" and not pod.is_in_group):
            return replace(fix, reach=FixReach.ONE_POD)
        else:
            fix = limited_by(fix, STILL_FAILS)
        # A live workload rolls out before the command looks at a pod, so by then its preemptions are over.
        is_rolled_out = pod.target.file is None and pod.workload.kind in ("Deployment", "StatefulSet", "DaemonSet")
        if trials.question.is_about_one_pod and fix.verification.victims and not is_rolled_out:
            return limited_by(fix, STILL_FAILS)
        if pod.represents_identical_bare_pods and not fix.is_complete:
            return replace(fix, reach=FixReach.ONE_POD)
        has_race = fix.is_complete and trial and trials.other_orders([main], fix.steps)
        return replace(fix, depends_on_order=bool(has_race))


def outcome_within_budget(ask: Callable[[Sequence[Change]], FixOutcome], changes: Sequence[Change]) -> FixOutcome:
    """Ask a question with some changes, if the budget allows that."""
    try:
        return ask(changes)
    except OutOfBudgetError:
        return NOT_ASKED


def limited_by(fix: Fix, outcome: FixOutcome) -> Fix:
    """Lower a fix's claims to what an outcome with that fix supports. No claim is ever raised."""
    reach = FixReach.QUESTION if outcome.passes else FixReach.CAUSE
    if outcome.is_untested:
        reach = FixReach.UNTESTED
    elif outcome.keeps_cause and not outcome.passes:
        reach = FixReach.PARTIAL if outcome.remaining else FixReach.FAILED
    return replace(
        fix,
        reach=min(fix.reach, reach),
        depends_on_order=fix.depends_on_order or outcome.depends_on_order,
        doubt=fix.doubt or outcome.doubt,
        record=fix.record.with_remaining(outcome.causes, outcome.remaining),
    )


def _opens_drained_nodes(step: ChangeStep, definitions: Definitions) -> bool:
    """Return whether the nodes that a step uncordons run no pod that a drain would move."""
    nodes = [change.nodes for change in step.changes if isinstance(change, Cordon)]
    return all(is_daemon_set_pod(pod) or is_static_pod(pod) for pod in definitions.cluster.pods_on(nodes))


def in_scenario(fixes: Iterable[Fix], name: str | None) -> list[Fix]:
    """Limit the claims of some fixes to the one scenario in which they were tested."""
    return [replace(fix, scenario=name) for fix in fixes]


def for_whole_question(fix: Fix) -> Fix:
    """Return a workload's fix for a report on several, in which each step must name what it changes."""
    return replace(fix, scope="question", target=None)


def with_preemption_note(fix: Fix) -> Fix:
    """Say why a higher priority schedules the pods and still does not pass."""
    note = "the gate still fails, because a pod is preempted. To allow that, use a scenario without noPreemption"
    steps = (
        replace(step, consequence=join_sentences(step.effect, note)) if step.kind is FixKind.PRIORITY else step
        for step in fix.steps
    )
    return fix if fix.is_complete else replace(fix, steps=tuple(steps))


def beside_other_failures(report: _Report, proof: Proof) -> _Report:
    """Lower the `proof` in the report of a fix, for a list in which other items fail. Two levels are lower still."""
    return report if proof in ("one-pod", "untested") else replace(report, proof="partial")


def as_assumed(report: _Report) -> _Report:
    """Set the `proof` in the report of a fix that was tested in another form than the user has to write."""
    return replace(report, proof="assumed")


def as_untested(report: _Report) -> _Report:
    """Set the `proof` in the report of a fix whose last test the budget has not allowed."""
    return replace(report, proof="untested")


def before_further_step(report: _Report, proof: Proof) -> _Report:
    """Lower the `proof` in the report of a fix that removes the cause, if a yes needs one more step."""
    return replace(report, proof="partial", removes_cause=True) if proof == "passes" else report


def with_doubt(report: _Report, doubt: str) -> _Report:
    """Lower the `proof` in the report of a fix that passes, if it has a `doubt` in another state of the cluster."""
    return replace(as_assumed(report), doubt=doubt) if doubt else report


def with_proof(build_report: Callable[..., _Report], *, passes: bool) -> _Report:
    """Build the report of a fix that was found outside the search. `passes` is the question's answer with it."""
    return build_report(proof="passes" if passes else "partial")


def without_repeated_changes(fixes: Iterable[Fix]) -> list[Fix]:
    """Return the fixes for separate failures, each without the changes that an earlier one makes."""
    parts: list[Fix] = []
    for fix in fixes:
        made = changes_of(step for part in parts for step in part.steps)
        steps = (replace(step, changes=tuple(new for new in step.changes if new not in made)) for step in fix.steps)
        if new_steps := tuple(step for step in steps if step.changes):
            parts.append(replace(fix, steps=new_steps))
    return parts


def restated(step: ChangeStep, helps: Iterable[WorkloadKey], definitions: Definitions, outcome: FixOutcome) -> Fix:
    """Return a command's own result, such as the nodes of a plan, in the form of a fix. No search has found it."""
    record = TrialRecord(frozenset(map(TrialCause, helps)))
    fix = Fix((step,), reach=FixReach.QUESTION, record=record, scope="result", definitions=definitions)
    return with_losses(limited_by(fix, outcome))


def pdb_fix(trial: PdbTrial, definitions: Definitions) -> Fix:
    """Return the step with which a drain gets past one PDB."""
    fix = Fix((trial.step,), trial.step.kind.cost, placed_on(trial.nodes, 0), reach=FixReach.CAUSE, scope="workload")
    return with_losses(replace(fix, bearing=Bearing.REPAIR, definitions=definitions, target=PatchTarget(trial.pdb)))


def with_losses(fix: Fix) -> Fix:
    """Return a fix in which each step has what it loses beyond the steps before it, and the usage that it cuts."""
    if fix.definitions is None or fix.reach is FixReach.FAILED:
        return fix  # The parts of a combined fix have their losses, and a failed fix is not shown.
    steps: list[ChangeStep] = []
    for step in fix.steps:
        victims = () if steps else fix.verification.victims
        losses = step.losses | added_losses(steps, step.changes, fix.definitions, victims)
        stops_victims = step.kind is FixKind.PRIORITY and any(loss.kind is LossKind.OUTAGE for loss in losses)
        risk = Risk.DISRUPTIVE if stops_victims or any(loss.destroys_data for loss in losses) else step.risk
        cuts = sampled_cuts(steps, step.changes, fix.definitions)
        risk = Risk.DISRUPTIVE if any(cut.is_disruptive for cut in cuts) else risk
        steps.append(replace(step, losses=losses, risk=risk, usage_notes=usage_notes(cuts)))
    return replace(fix, steps=tuple(steps))
