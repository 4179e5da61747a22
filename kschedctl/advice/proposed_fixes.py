"""Test the changes that checks and simulated components propose for what they have found.

For example, the API server would reject a Job without a restartPolicy, and its check proposes OnFailure or Never. Each
value is written into the manifest, and the user's question is asked again. That may uncover the next invalid field,
whose proposal is then added, or pods without a node, for which the usual search goes on.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from kschedctl.advice.best_effort import candidate_errors
from kschedctl.advice.fix import Fix, FixReach
from kschedctl.advice.proposal_steps import step_of_proposal
from kschedctl.advice.question import FailedSimulation, Failures
from kschedctl.advice.step_search import StepGenerator, build_fix, with_observed_harms
from kschedctl.advice.trials import Trials
from kschedctl.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.proposal import Proposal
from kschedctl.simulation.stages import BlockCode
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.growth.trial import GrowthTrial
from kschedctl.whatif.template_proposals import leave_failed_nodes, respect_cordons

_MAX_ALTERNATIVES: Final = 2
"""A screen shows one step and one alternative."""
_MAX_PROPOSALS_PER_FIX: Final = 6


def proposed_fixes(
    trials: Trials, simulations: Sequence[FailedSimulation], generators: Sequence[StepGenerator]
) -> Iterator[Fix]:
    """Yield a fix for each way to remove the first obstacle that has proposals. `generators` complete the fixes."""
    before = trials.failures(simulations)
    for step in _next_steps(trials, before)[:_MAX_ALTERNATIVES]:
        with candidate_errors():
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
        repairs = (proposal for proposal in proposals if proposal.is_repair)
        steps = (step_of_proposal(proposal, failures.definitions, failures.steps) for proposal in repairs)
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
            yield from (reason.wording.proposals for reason in result.unscaled.values() if reason.wording)
