"""Test the changes that checks and simulated components propose for what they have found.

For example, the API server would reject a Job without a restartPolicy, and its check proposes OnFailure or Never. Each
value is written into the manifest, and the user's question is asked again. That may uncover the next invalid field,
whose proposal is then added, or pods without a node, for which the usual search goes on.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Final

from kschedctl.advice.best_effort import candidate_errors
from kschedctl.advice.definitions import Definitions
from kschedctl.advice.fix import Fix, FixReach
from kschedctl.advice.question import FailedSimulation, Failures
from kschedctl.advice.step_search import StepGenerator, build_fix, with_observed_harms
from kschedctl.advice.trials import Trials
from kschedctl.advice.workload_changes import deletion_clause, patch_changes
from kschedctl.causes.steps.edits import Reference
from kschedctl.causes.steps.kinds import FixKind, StepLoss
from kschedctl.causes.steps.step import ChangeStep, Steps, changes_of
from kschedctl.errors import UsageError
from kschedctl.objects.apps import Deployment, Job, StatefulSet
from kschedctl.objects.json_patch import Operation, fitted_patch
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import join_sentences
from kschedctl.objects.pod import Pod
from kschedctl.objects.proposal import Proposal
from kschedctl.simulation.stages import BlockCode
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.object_changes import AddObject
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.growth.trial import GrowthTrial
from kschedctl.whatif.template_proposals import leave_failed_nodes, respect_cordons
from kschedctl.workloads import WorkloadKey, replica_count
from kschedctl.workloads.deployment import is_rolling_update, resolve_fenceposts
from kschedctl.workloads.readiness import is_ready

_MAX_ALTERNATIVES: Final = 2
"""A screen shows one step and one alternative."""
_MAX_PROPOSALS_PER_FIX: Final = 6


def step_of_proposal(proposal: Proposal, definitions: Definitions, earlier: Steps = ()) -> ChangeStep | None:
    """Return a proposal as a step that follows the `earlier` ones, or None if it cannot be made."""
    changes: list[Change] = [AddObject(manifest) for manifest in proposal.new_objects]
    places = []
    restarted = []
    for proposed in proposal.patches:
        key = WorkloadKey(proposed.object.kind, proposed.object.namespace or "", proposed.object.name)
        places.append(str(key))
        target = Reference(*key)
        document = definitions.document(target, changes_of(earlier))
        operations = fitted_patch(document, proposed.patch) if document else []
        if not operations:
            return None
        live_object = None if definitions.file_of(target) else definitions.live_object(target)
        if isinstance(live_object, Job | Pod):
            return None  # It would have to be recreated, and lose its progress.
        if live_object and _restarts_pods(key, operations, definitions):
            restarted.append(live_object)
        changes += patch_changes(target, operations, definitions)
    restart = "The rollout restarts its pods." if restarted else ""
    consequence = join_sentences(proposal.consequence, restart, deletion_clause(changes))
    return ChangeStep(
        FixKind.EDIT,
        proposal.instruction,
        changes=tuple(changes),
        consequence=consequence,
        loss=StepLoss.OUTAGE if any(map(_is_down_during_rollout, restarted)) else None,
        places=() if proposal.names_object else tuple(places),
    )


def _restarts_pods(key: WorkloadKey, operations: Iterable[Operation], definitions: Definitions) -> bool:
    edits_template = any(operation["path"].startswith("/spec/template/") for operation in operations)
    return edits_template and any(map(is_ready, definitions.cluster.descendant_pods(key)))


def _is_down_during_rollout(workload: TopLevel) -> bool:
    """Return whether a workload may stop its last pod before a new one runs."""
    if isinstance(workload, Deployment):
        replicas = replica_count(workload) or 1
        _, max_unavailable = resolve_fenceposts(workload, replicas)
        return not is_rolling_update(workload) or max_unavailable >= replicas
    return isinstance(workload, StatefulSet) and replica_count(workload) == 1


def proposed_fixes(
    trials: Trials, simulations: Sequence[FailedSimulation], generators: Sequence[StepGenerator]
) -> Iterator[Fix]:
    """Yield a fix for each way to remove the first obstacle that has proposals. `generators` complete the fixes."""
    before = trials.failures(simulations)
    for step in _next_steps(trials, before)[:_MAX_ALTERNATIVES]:
        # A validation error may name another path than that of the field at fault, and its patch is then invalid.
        with candidate_errors(), suppress(UsageError):
            if fix := _fix_starting_with(step, trials, before, generators):
                yield fix


def _fix_starting_with(
    first_step: ChangeStep, trials: Trials, before: Failures, generators: Sequence[StepGenerator]
) -> Fix | None:
    """Follow the proposals until none is left, and then search for whatever else the question needs."""
    steps: Steps = ()
    next_steps = [first_step]
    while next_steps:
        has_failed_already = next_steps[0] in steps
        steps = (*steps, next_steps[0])
        if has_failed_already or len(steps) > _MAX_PROPOSALS_PER_FIX or not trials.runs_left or trials.refuses(steps):
            return None
        remaining = trials.ask_question(steps)
        after = trials.failures(remaining.simulations, steps)
        next_steps = [] if remaining.passes else _next_steps(trials, after)

    steps = with_observed_harms(trials, steps, before=before, after=after)
    if remaining.passes:
        simulations = before.simulations or [FailedSimulation(trials.question.main)]
        return Fix(steps, reach=FixReach.QUESTION, depends_on_order=bool(trials.other_orders(simulations, steps)))
    if not remaining.simulations and not remaining.refused:
        return None
    return build_fix(trials, remaining.simulations, generators, steps)


def _next_steps(trials: Trials, failures: Failures) -> list[ChangeStep]:
    """Return the alternative steps for the first obstacle whose proposals can be made."""
    for proposals in _proposals_by_obstacle(trials, failures):
        steps = (step_of_proposal(proposal, failures.definitions, failures.steps) for proposal in proposals)
        if possible_steps := [step for step in steps if step is not None]:
            return possible_steps
    return []


def _proposals_by_obstacle(trials: Trials, failures: Failures) -> Iterator[Iterable[Proposal]]:
    """Yield the proposals for each blocker of the checks, and then for each obstacle in the failing simulations."""
    question = trials.question
    yield from question.proposals_of_blockers(trials.result(question.main, failures.steps), failures.inputs)
    for simulation, result in failures.failing:
        for pod in filter(simulation.counts, result.unscheduled):
            if pod.blocked and pod.blocked.code == BlockCode.NEVER_EVICTED:
                yield leave_failed_nodes(pod.workload, result.api_state)
            if pod.violations and pod.workload.kind == "Pod":  # No check reports an invalid pod.
                yield [edit.proposal([pod.workload]) for edit in pod.violations[0].edits]
        if isinstance(result, DrainSimulation):
            yield from (respect_cordons(pod.workload, result.api_state) for pod in result.returning_pods)
        if isinstance(result, GrowthTrial):
            yield from (reason.proposals for reason in result.unscaled.values())
