"""Search for the fixes of a failed scenario."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.question import NO_BETTER, FailedSimulation, FixOutcome, TrialInputs
from kschedctl.diagnosis.advice.sources.placement_steps import placement_steps
from kschedctl.diagnosis.advice.trials import without_preemption
from kschedctl.diagnosis.causes.base import named
from kschedctl.diagnosis.findings.acceptance import LOSSES
from kschedctl.diagnosis.findings.checks.replacements import replacement_findings
from kschedctl.operations.gate.baseline import Baseline
from kschedctl.operations.gate.evaluation import CheckedRelease, Evaluation, caveats_of_trial
from kschedctl.operations.gate.failed_trials import MAX_TRIALS, FailedLosses, disruption_simulations
from kschedctl.operations.gate.last_guard import LastGuard
from kschedctl.operations.gate.scenario_orders import release_question, without_trials
from kschedctl.operations.shared.fixes.labels import outcome_of_fix
from kschedctl.operations.shared.fixes.questions import Advice, failures_of_checks
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.reports.model import Blocked, Caveat
from kschedctl.reports.summaries import caveat_of
from kschedctl.whatif.orders import Question
from kschedctl.whatif.scenarios.check_results import ExpectationResult
from kschedctl.whatif.scenarios.expectations import check_expectations
from kschedctl.whatif.scenarios.loss_orders import with_other_orders
from kschedctl.whatif.scenarios.rule_ids import ExpectationRule
from kschedctl.whatif.scenarios.scenario import Scenario
from kschedctl.whatif.scenarios.values import Expectations, PoolHeadroom
from kschedctl.whatif.scenarios.worst_ties import worst_ties
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.whatif.stalled_rollouts import simulate_and_resume


def scenario_advice(scenario: Scenario, baseline: Baseline, evaluation: Evaluation, losses: FailedLosses) -> Advice:
    """Search for what makes every expectation hold, without a blocker that counts. `losses` learns from the trials."""
    first = evaluation.run.result
    outcomes = evaluation.outcomes
    blockers = evaluation.verdict.blockers
    excused = evaluation.verdict.excused_caveats
    cluster = baseline.cluster
    expectations = baseline.expectations
    main = Question(simulate_and_resume, worst_ties=partial(worst_ties, expectations, outcomes))
    prepared = PreparedSimulation(cluster, baseline.question, baseline.release)

    def caveats_of(result: SimulationResult, release: ManifestSet) -> list[Caveat]:
        refusals = (caveat_of(each, cluster.allowed_caveats) for each in replacement_findings(result, expectations))
        return [*cluster.caveats(replace(prepared, release=release).settled(result)), *refusals]

    # A blocker that these checks do not find comes from elsewhere, so no trial can show that it is gone.
    rechecked = {caveat.code for caveat in caveats_of(first, baseline.release)} if blockers else set()
    rechecked |= LOSSES  # `caveats_of_trial` has them
    parts = (part for outcome in outcomes for violation in outcome.findings for part in violation.parts or [violation])
    reproduced = {(part.task.blocked.rule, str(part.workload)) for part in parts if part.task and part.task.blocked}
    stays_blocked = any(
        blocker.code not in rechecked and (blocker.code, title) not in reproduced
        for blocker in blockers
        for title in blocker.workloads or [""]
    )
    known = {caveat.code for caveat in excused}
    # A comparison would excuse an edit that only takes these workloads back to the fault that they have today.
    accused = {violation.workload for outcome in outcomes if not outcome.passed for violation in outcome.findings}
    accused.update(WorkloadKey.parse(title) for blocker in blockers for title in blocker.workloads)
    broken = accused.intersection(first.affected_workloads) if baseline.judges_change else set()
    own_pods = FailedSimulation(main, lambda pod: pod.workload in broken)

    def find_failures(result: SimulationResult, trial: TrialInputs) -> FixOutcome:
        if result is not first and broken.intersection(result.affected_workloads):
            return (
                FixOutcome([own_pods]) if own_pods.problem(result) else replace(NO_BETTER, remaining=frozenset(broken))
            )
        if (
            result is not first
            and not result.simulator.newly_unscheduled
            and (failing := losses.failing(trial.session, trial.spec))
        ):
            return FixOutcome(failing[:MAX_TRIALS])
        results = outcomes
        comparison = None
        question = replace(baseline.question, changes=result.spec.changes)
        changed = replace(
            baseline, cluster=cluster.with_session(trial.session), question=question, release=trial.release
        )
        if result is not first and baseline.judges_change:
            # Comparing the losses takes many runs, so it waits until all else passes.
            has_trials = expectations != without_trials(expectations)
            brief = replace(changed, expectations=without_trials(expectations)) if has_trials else changed
            results, comparison = brief.check(result)
            if has_trials and all(outcome.passed for outcome in results):
                results, comparison = changed.check(result)
        elif result is not first:  # nothing is excused, so the first failures are enough
            inputs = changed.inputs(trial.release)
            # Every loss would retry the pods that the release still lacks, and those are worked on first.
            checked = without_trials(expectations) if result.simulator.newly_unscheduled else expectations
            results = check_expectations(checked, result, trial.release, inputs, max_findings=MAX_TRIALS)
            if checked != expectations and all(outcome.passed for outcome in results):
                results = check_expectations(expectations, result, trial.release, inputs, max_findings=MAX_TRIALS)
            results = with_other_orders(results)
        failed = [outcome for outcome in results if not outcome.passed]
        if result is not first:
            losses.learn(failed, result)
        simulations = list(_release_simulations(main, failed, result))
        # Failures and drains are worked on once the release itself completes, and the headroom last.
        simulations = simulations or [
            simulation for outcome in failed for simulation in disruption_simulations(outcome, expectations, result)
        ]
        simulations = simulations or [
            FailedSimulation(main, headroom=headroom) for headroom in _headrooms(failed, expectations)
        ]
        if failed:
            placements = [] if simulations else placement_steps(failed, expectations, result.api_state)
            misplaced = frozenset(outcome.workload for outcome in failed if placements and outcome.workload)
            return FixOutcome(simulations, is_blocked=not simulations, options=placements, remaining=misplaced)
        guard = LastGuard(baseline if result is first else changed)
        if victims := guard.victims(result):
            return FixOutcome([FailedSimulation(main, lambda pod: pod.workload in victims)])
        if result is first:
            return failures_of_checks(blockers, result)
        caveats = (caveat for caveat in caveats_of(result, trial.release) if caveat.code not in known)
        outcome = failures_of_checks(caveats, result, is_blocked=stays_blocked)
        if not outcome.passes:
            return outcome
        after = caveats_of_trial(scenario, CheckedRelease(changed, result, results, comparison))
        repeated = release_question(
            changed.inputs(trial.release), expectations, trial.release, result, results, comparison, guard
        )
        return replace(outcome_of_fix(after, evaluation.caveats), further_problem=repeated.problem)

    trial_kinds = (
        expectations.survives_nodes,
        expectations.survives_zones,
        expectations.evicts_pods,
        expectations.growth,
    )
    find_failures_cycles = len(cluster.session.loaded_pods) * sum(map(bool, trial_kinds))
    return Advice(
        prepared,
        baseline.inputs(baseline.release).options,
        first,
        main,
        find_failures,
        find_failures_cycles,
        baseline.base,
        counts_blocker=lambda blocker: blocker not in excused,
    )


def failed_simulations(
    outcomes: Sequence[ExpectationResult], expectations: Expectations, result: SimulationResult
) -> list[Question]:
    """Return the simulation of the release, and then those of its failed drains and node losses."""
    failed = (outcome for outcome in outcomes if not outcome.passed)
    simulations = (
        simulation for outcome in failed for simulation in disruption_simulations(outcome, expectations, result)
    )
    main = without_preemption(Question()) if expectations.no_preemption else Question()
    return [main, *(simulation.question for simulation in simulations)]


def _release_simulations(
    main: Question, failed: Sequence[ExpectationResult], result: SimulationResult
) -> Iterator[FailedSimulation]:
    violations = [v for outcome in failed for v in outcome.findings if not (v.drained or v.failed or outcome.upgrade)]
    # A PDB allows no eviction while its workload lacks the pods that the release asks for.
    short_of_pods = {pod.workload for pod in result.simulator.newly_unscheduled}
    by_pdbs = (violation for outcome in failed for violation in outcome.findings if violation.cause == "PDB")
    violations += (violation for violation in by_pdbs if violation.workload in short_of_pods)
    # `schedulable` names its workloads, and a fix need not help the pods that others had pending.
    limits = (outcome for outcome in failed if outcome.rule != ExpectationRule.SCHEDULABLE)
    counts_old_pods = any(v.already_pending and v in violations for outcome in limits for v in outcome.findings)
    workloads = {violation.workload for violation in violations}
    simulation = FailedSimulation(
        main, lambda pod: counts_old_pods or not pod.was_pending or pod.workload in workloads
    )
    if violations and simulation.problem(result):
        yield simulation
    elif any(outcome.rule == ExpectationRule.NO_PREEMPTION for outcome in failed):
        yield replace(simulation, question=without_preemption(Question()), is_hypothetical=True)


def _headrooms(failed: Sequence[ExpectationResult], expectations: Expectations) -> list[PoolHeadroom]:
    fields = {outcome.field for outcome in failed}
    cluster_wide = (PoolHeadroom("", name, percent, (name,)) for name, percent in expectations.headroom.items())
    headrooms = [item for item in (*cluster_wide, *expectations.pool_headroom) if ("headroom", *item.path) in fields]
    limits = (violation.headroom for outcome in failed for violation in outcome.findings)
    return [*headrooms, *(limit for limit in limits if limit and limit.percent < 100)]  # no node helps a limit of 0%


def without_failed_advice(entry: Blocked, advice: Advice) -> Blocked:
    """Ask for nodes in place of a placement rule, if the trials show that no such rule passes."""
    if entry.workload not in map(named, advice.beyond_edits):
        return entry
    cause = replace(
        entry.cause,
        failed_test="In a test, it was not enough to edit the workload.",
        next_step="Add nodes that its pods can use where the scenario expects them, and run the gate again",
        commands=[],
    )
    return replace(entry, cause=cause)
