"""Build one fix greedily, by adding one step after another until the user's command passes.

The command is called the question, and a trial repeats one of its simulations with the steps so far. Suppose that a
gate fails because a PDB blocks the drain of node n1. The first round adds "Scale web to 2 replicas", which satisfies
the PDB, but the trial shows that the new replica fits nowhere. The second round adds a node, and the drain passes.

Only then is the whole gate run again, since that costs more, and whatever fails there is worked on next. Finally the
fix is tried in other orders of events, and steps that have become unnecessary are dropped.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.best_effort import candidate_errors
from kschedctl.advice.cause_steps import cause_steps, refused_workloads
from kschedctl.advice.definitions import change_target
from kschedctl.advice.fix import Fix, FixReach
from kschedctl.advice.harms import gives_way, judged
from kschedctl.advice.losses import losses_of
from kschedctl.advice.question import FailedSimulation, Failures
from kschedctl.advice.trials import RUNS_FOR_ORDERS, Trials
from kschedctl.causes.steps.kinds import FixKind, Risk
from kschedctl.causes.steps.step import ChangeStep, Steps, changes_of, highest_risk
from kschedctl.whatif.simulate import SimulationResult

_MAX_ROUNDS: Final = 12

StepGenerator = Callable[[Trials, Failures], Iterator[Steps]]
"""Yields proposals for what still fails, best first. Each proposal is one or more steps to add together."""


def build_fix(
    trials: Trials,
    initial_simulations: Sequence[FailedSimulation],
    generators: Sequence[StepGenerator],
    first_steps: Steps = (),
) -> Fix:
    """Add steps to the `first_steps` until the whole question passes, or no generator has one that helps.

    The `reach` of the returned fix says how far the search got. The fix has no steps if nothing helped.
    """
    simulations = initial_simulations
    steps = first_steps
    fails_only_in_some_orders = False
    for _ in range(_MAX_ROUNDS):
        extended_steps = _extend_steps(trials, trials.failures(simulations, steps), generators)
        if not extended_steps:
            break
        steps = extended_steps
        if trials.failures(simulations, steps).any_left:
            continue

        # The simulations that were worked on now pass, but the question may fail somewhere else.
        remaining = trials.ask_question(steps)
        has_fixable_refusal = bool(remaining.refused) and cause_steps in generators
        if remaining.simulations or has_fixable_refusal:
            simulations = remaining.simulations
            fails_only_in_some_orders = False
            continue
        if remaining.is_blocked:
            # No simulation reproduces the remaining failure, so the generators have nothing to work on.
            reach = FixReach.PARTIAL if remaining.keeps_cause else FixReach.CAUSE
            return Fix(_drop_unneeded_steps(trials, initial_simulations, steps, question_must_pass=False), reach=reach)

        # The question passes in the order of the input. A real cluster may handle the pods in another order.
        an_order_has_failed = fails_only_in_some_orders or (simulations and simulations[0].unordered)
        if an_order_has_failed and trials.runs_left < RUNS_FOR_ORDERS:
            fails_only_in_some_orders = True  # too few trials are left to show otherwise
            break
        simulations = trials.other_orders(simulations, steps)
        if not simulations:
            needed_steps = _drop_unneeded_steps(trials, initial_simulations, steps, question_must_pass=True)
            return Fix(needed_steps, reach=FixReach.QUESTION)
        fails_only_in_some_orders = True

    if fails_only_in_some_orders and trials.ask_question(steps).passes:
        return Fix(steps, reach=FixReach.QUESTION, depends_on_order=True)
    return _partial_fix(trials, initial_simulations, simulations, steps)


def _extend_steps(trials: Trials, failures: Failures, generators: Sequence[StepGenerator]) -> Steps:
    """Return the steps so far plus the first proposal that makes progress, or an empty tuple if none does.

    Disruptive proposals are skipped. A proposal with a harmful side effect is chosen only if no harmless one
    unblocks the same workloads.
    """
    if cause_steps in generators and fails_only_at_admission(trials, failures):
        generators = [cause_steps]
    harmful_trial: Failures | None = None
    for generator in generators:
        for new_steps in proposals(generator, trials, failures):
            kept_steps = [step for step in failures.steps if not any(new.replaces(step) for new in new_steps)]
            trial = trials.attempt(failures.simulations, (*kept_steps, *new_steps))
            if trial is None:
                continue
            # `cause_steps` checks the progress of its proposals itself.
            if generator is not cause_steps and not trial.improves_on(failures, new_steps[0]):
                continue
            rated_steps = with_observed_harms(trials, new_steps, before=failures, after=trial)
            if highest_risk(rated_steps) is Risk.DISRUPTIVE:
                continue
            trial = replace(trial, steps=(*kept_steps, *rated_steps))
            if gives_way(rated_steps):
                harmful_trial = harmful_trial or trial
            elif harmful_trial is None or trial.blocked <= harmful_trial.blocked:
                return trial.steps
    return harmful_trial.steps if harmful_trial else ()


def _partial_fix(
    trials: Trials,
    initial_simulations: Sequence[FailedSimulation],
    last_simulations: Sequence[FailedSimulation],
    steps: Steps,
) -> Fix:
    """Return the fix for steps that help but do not make the question pass, with the workloads that stay blocked.

    A step that scales up a workload is dropped if that workload still has a pod without a node, because the extra
    replica would only be pending.
    """
    if not steps:
        return Fix(())
    remaining = trials.ask_question(steps)
    simulations = [*last_simulations, *remaining.simulations]
    failures = trials.failures([simulation for simulation in simulations if not simulation.is_hypothetical], steps)
    unscheduled_workloads = {pod.workload for pod in failures.pods}
    useful_steps = tuple(step for step in steps if step.scaled not in unscheduled_workloads)
    if len(useful_steps) < len(steps):
        return _partial_fix(trials, initial_simulations, last_simulations, useful_steps)
    # A workload whose pods the steps get scheduled counts as helped, even if a check also refuses the workload.
    refused_only = remaining.refused.keys() - trials.failures(initial_simulations).blocked
    return Fix(steps, reach=FixReach.PARTIAL, remaining=failures.blocked | refused_only)


def _drop_unneeded_steps(
    trials: Trials, simulations: Sequence[FailedSimulation], steps: Steps, *, question_must_pass: bool
) -> Steps:
    """Return the steps without those that later steps have made unnecessary. The last step is always needed."""
    kept_steps = steps
    for step in steps[:-1]:
        if step.kind is FixKind.EDIT:
            continue  # It removes a proven cause. If the question passes without it, that is by chance.
        next_step = kept_steps[kept_steps.index(step) + 1]
        if not step.text and not next_step.text:
            continue  # Steps without a text add nodes, and the second adds only the nodes that the first lacked.
        other_steps = tuple(other for other in kept_steps if other is not step)
        if _are_enough(trials, simulations, other_steps, question_must_pass=question_must_pass):
            kept_steps = other_steps
    return kept_steps


def _are_enough(
    trials: Trials, simulations: Sequence[FailedSimulation], steps: Steps, *, question_must_pass: bool
) -> bool:
    """Return whether the steps leave no failed simulation and no refusal. Return False if too few trials are left.

    With `question_must_pass`, the command's other checks must pass too, and so must other orders of events.
    """
    if trials.runs_left <= RUNS_FOR_ORDERS:
        return False
    trial = trials.attempt(simulations, steps)
    if trial is None or trial.any_left:
        return False
    remaining = trials.ask_question(steps)
    if remaining.simulations or remaining.refused:
        return False
    if not question_must_pass:
        return True
    return not remaining.is_blocked and not trials.other_orders(simulations, steps)


def with_observed_harms(trials: Trials, new_steps: Steps, *, before: Failures, after: Failures) -> Steps:
    """Return the steps with the side effects that show when comparing the simulations `before` and `after` them.

    A step that already has a harm or an assumption was rated by the search for one pod, and stays as it is.
    """
    question = after.simulations[0].question if after.simulations else trials.question.main
    objects_before = trials.result(question, before.steps).api_state
    result_after = trials.result(question, after.steps)
    first_pod_by_workload = {pod.workload: pod.pod for pod in reversed(before.pods)}
    definitions = trials.question.definitions
    changes = changes_of(after.steps[: -len(new_steps)])
    known_losses = losses_of(changes, definitions)
    rated_steps = []
    for step in new_steps:
        changes += step.changes
        victims = _victims(step, result_after) - {eviction.victim for eviction in objects_before.evictions}
        losses = losses_of(changes, definitions, sorted(victims)) - known_losses
        known_losses |= losses
        step = replace(step, losses=step.losses | losses)
        if step.harms or step.is_assumed:
            rated_steps.append(step)
        else:
            rated_steps.append(judged(step, step.changes, first_pod_by_workload, objects_before, result_after))
    return tuple(rated_steps)


def _victims(step: ChangeStep, result: SimulationResult) -> set[str]:
    """Return the pods that are preempted by the workloads which a step changes. Others are the user's own doing."""
    targets = filter(None, map(change_target, step.changes))
    changed = {(target.kind, target.namespace, target.name) for target in targets}
    return {victim for pod in result.tasks if pod.victims and pod.workload in changed for victim in pod.victims}


def fails_only_at_admission(trials: Trials, failures: Failures) -> bool:
    """Return whether admission refuses every blocked workload, so that no step for quotas or scheduling can help."""
    if not failures.simulations:
        return True  # The failure is a refusal that only a check has found.
    return bool(failures.blocked) and failures.blocked <= refused_workloads(trials, failures).keys()


def proposals(generator: StepGenerator, trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Yield a generator's proposals if any trials are left. A proposal that cannot be simulated ends the generator."""
    if trials.runs_left:
        with candidate_errors():
            yield from generator(trials, failures)
