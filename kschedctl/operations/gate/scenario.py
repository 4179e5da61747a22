"""Run one scenario of a gate: simulate it, reach a verdict, diagnose a failure, and then build its report."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, BinaryIO

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.advice.best_effort import fix_errors
from kschedctl.advice.fix import Fix
from kschedctl.causes.base import BlockedWorkload, key_of_named
from kschedctl.causes.steps.kinds import MISTAKE_KINDS, FixKind
from kschedctl.errors import KschedError, UsageError
from kschedctl.findings.subjects import CheckedScenario, NodeAutoscaling, RepeatedQuestion
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.gate.baseline import Baseline, optional_check, without_repeated_refusals
from kschedctl.operations.gate.outdated_base import outdated_base_findings
from kschedctl.operations.gate.revisions import Revisions, read_revisions
from kschedctl.operations.gate.scenario_orders import repeat_scenario, without_trials
from kschedctl.operations.gate.sources import repository_sources
from kschedctl.operations.shared.at_rest import Standing, answer_at_rest, running_plan
from kschedctl.operations.shared.early_verdict import announce_verdict
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.operations.shared.inputs.unrelated_pods import may_be_awaited_by_drain, with_unrelated_pods
from kschedctl.operations.simulate.api import (
    SimulationQuestion,
    SimulationRun,
    simulate_with_report,
    simulate_without_report,
)
from kschedctl.parallel import Workers
from kschedctl.reports.blocked import merged_entries
from kschedctl.reports.gate.build import (
    ScenarioDiagnosis,
    change_impact,
    gate_report,
    scenario_report,
    scenario_verdict,
)
from kschedctl.reports.gate.errors import error_text, skipped_document
from kschedctl.reports.gate.model import Gate, ScenarioResult, ScenarioVerdict
from kschedctl.reports.model import Blocked, Caveat, ClusterSummary, SchedulerSummary
from kschedctl.reports.summaries import caveat_of
from kschedctl.whatif.base_revision import pruned_objects, with_unchanged_resources
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.object_changes import with_patches
from kschedctl.whatif.passing_work import short_jobs
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.scenarios.change_reach import ChangeReach
from kschedctl.whatif.scenarios.check_results import OMITTED, ExpectationResult
from kschedctl.whatif.scenarios.comparison import Comparison
from kschedctl.whatif.scenarios.margins import LostMargin, lost_margins
from kschedctl.whatif.scenarios.scenario import Scenario, default_scenario
from kschedctl.whatif.scenarios.values import Expectations
from kschedctl.whatif.simulate import SimulationResult

if TYPE_CHECKING:
    from kschedctl.operations.gate.failed_trials import FailedLosses
    from kschedctl.operations.shared.fixes.other_states import TryFix
    from kschedctl.operations.shared.since.search import SinceResult


class ScenarioRun(Struct, frozen=True):
    """A scenario's report, and the fixes and blocked workloads that it adds to the whole gate.

    `prepared` has its cluster and release, unless they could not be read.
    """

    report: ScenarioResult
    fixes: Sequence[Fix] = ()
    blocked: Sequence[Blocked] = ()
    prepared: PreparedSimulation | None = None


class _Draft(Struct, frozen=True):
    """A run in one state of the cluster. Only the state that is reported gets what no verdict rests on."""

    run: ScenarioRun
    complete: Callable[[ScenarioRun], ScenarioRun]


class _Evaluation(Struct, frozen=True):
    """The results of a scenario before any search for causes or fixes."""

    run: SimulationRun
    outcomes: Sequence[ExpectationResult]
    blocked_by_drains: Sequence[BlockedWorkload]
    comparison: Comparison | None
    verdict: ScenarioVerdict


def run_scenario(
    scenario: Scenario,
    question: SimulationQuestion,
    cluster: Cluster,
    open_stdin: Callable[[], BinaryIO | None],
    observer: Observer,
    workers: Workers,
    unused_paths: Sequence[str],
    *,
    only_new: bool = False,
    only_shown_fixes: bool = False,
) -> ScenarioRun:
    """Run a scenario. `unused_paths` are the command's manifests that no scenario reads.

    Raises:
        KschedError: The scenario cannot be run.
    """
    cluster = cluster.with_autoscaler_changes(question.changes)
    if scenario.base and not scenario.manifests:
        raise UsageError("base requires manifests", place=scenario.locate_field("base"), hint="Pass them with -f.")
    revisions = read_revisions(scenario, cluster, question.changes, open_stdin, observer)
    release = revisions.release
    if revisions.base is not None:
        release = with_unchanged_resources(revisions.base, release, cluster.objects)
        question = replace(question, pruned=pruned_objects(revisions.base, release))
    question = replace(question, passing_work=short_jobs((*release.objects, *(revisions.base or release).objects)))
    prepared = PreparedSimulation(cluster, question, release)

    def ask(at_rest: PreparedSimulation, progress: Observer) -> _Draft:
        expectations = scenario.expectations
        narrowed = _with_unrelated_pods(at_rest, expectations)
        baseline = Baseline(
            narrowed,
            question.with_changes_of(at_rest),
            expectations,
            at_rest.release,
            revisions.base,
            progress,
            workers,
            only_new,
            only_shown_fixes,
        )
        return _run_revisions(scenario, baseline, revisions, open_stdin, unused_paths)

    draft = answer_at_rest(prepared, ask, observer, _outcome_of, change_of=running_plan, verify_fixes=_with_doubts)
    return draft.complete(draft.run)


def _with_doubts(draft: _Draft, try_fix: TryFix[_Draft]) -> _Draft:
    """Add what other states of the cluster show to the scenario's report, and to the fixes for the whole gate."""
    from kschedctl.operations.shared.fixes.other_states import doubts_about  # only a failure needs it

    run = draft.run
    doubts = doubts_about(draft, lambda each: each.run.report.fixes, try_fix)
    larger = doubts.harder.run.fixes[:1] if doubts.harder else ()
    fixes = (replace(fix, doubt=doubts.about(report)) for fix, report in zip(run.fixes, run.report.fixes, strict=True))
    return replace(draft, run=replace(run, report=doubts.added_to(run.report), fixes=[*larger, *fixes]))


def _outcome_of(draft: _Draft) -> Standing:
    run = draft.run
    report = run.report
    failures = () if report.passed else report.failures()
    return Standing.of([*failures, *report.caveats], run.blocked, fails=not report.passed)


def _run_revisions(
    scenario: Scenario,
    baseline: Baseline,
    revisions: Revisions,
    open_stdin: Callable[[], BinaryIO | None],
    unused_paths: Sequence[str],
) -> _Draft:
    cluster = baseline.cluster
    release = baseline.release
    evaluation = _evaluate(scenario, baseline, revisions, unused_paths)
    verdict = evaluation.verdict
    if cluster.options.fixes and verdict.is_no:
        announce_verdict("no", baseline.observer)
    is_excusable = _fails_for_others(baseline, evaluation)
    if is_excusable and baseline.only_shown_fixes:  # The step is --only-new.
        cluster = cluster.with_options(replace(cluster.options, fixes=False))
        baseline = replace(baseline, cluster=cluster)
    diagnosis = ScenarioDiagnosis(verdict.simulation) if verdict.passed else _diagnose(baseline, evaluation, scenario)
    report = scenario_report(scenario, verdict, diagnosis, has_base=revisions.base is not None)
    report = replace(report, only_new=baseline.judges_change, excusable=is_excusable)
    if fixes := diagnosis.fixes:
        from kschedctl.advice.search.proof import in_scenario  # a gate that passes needs no search

        fixes = in_scenario(fixes, scenario.name)
    run = ScenarioRun(report, fixes, diagnosis.blocked, PreparedSimulation(cluster, baseline.question, release))

    def complete(final: ScenarioRun) -> ScenarioRun:
        impact = None
        if evaluation.comparison is not None:
            reach = evaluation.comparison.reach
            margins = _margins(reach, scenario.expectations, evaluation.outcomes, baseline.observer)
            impact = change_impact(reach.impact, margins, release)
        sources = repository_sources(scenario, verdict, impact, release, open_stdin, report.causes)
        return replace(final, report=replace(final.report, impact=impact, repository_sources=list(sources)))

    return _Draft(run, complete)


def _with_unrelated_pods(prepared: PreparedSimulation, expectations: Expectations) -> Cluster:
    """Narrow the question to a release or a drain. Other expectations can depend on the nodes that any pod gets."""
    default = default_scenario().expectations
    if expectations == default:
        namespaces = {obj.namespace for obj in prepared.release.objects}
        return with_unrelated_pods(prepared.cluster, lambda pod: pod.namespace in namespaces)
    none = replace(default, schedulable=(), no_preemption=False, no_unread=False)
    if expectations.drainable and replace(expectations, drainable=None) in (default, none):
        return with_unrelated_pods(prepared.cluster, partial(may_be_awaited_by_drain, prepared))
    return prepared.cluster


def report_of_runs(scheduler: SchedulerSummary, runs: Sequence[ScenarioRun], fixes: Sequence[Fix] = ()) -> Gate:
    """Return the report on a gate with these scenarios. `fixes` are those for all of them."""
    blocked = merged_entries(run.blocked for run in runs)
    return gate_report([run.report for run in runs], scheduler, fixes=fixes, blocked=blocked)


def diagnose_scenario(scenario: Scenario, baseline: Baseline) -> ScenarioDiagnosis:
    """Return only the blocked workloads and the fixes of a scenario that has failed, and that has no base revision."""
    return _diagnose(baseline, _evaluate(scenario, baseline, Revisions(baseline.release), ()))


def _evaluate(
    scenario: Scenario, baseline: Baseline, revisions: Revisions, unused_paths: Sequence[str]
) -> _Evaluation:
    """Evaluate the revisions as they are written. If they pass, also try them with the values of the cluster."""
    evaluation = _evaluate_as_written(scenario, baseline, revisions, unused_paths)
    verdict = evaluation.verdict
    if not verdict.passed:
        return evaluation
    summary = verdict.simulation.cluster
    known = {caveat.code for caveat in summary.caveats if caveat.is_open}

    def problem_of(merged: Baseline) -> str:
        other = _evaluate_as_written(scenario, merged, revisions, unused_paths)
        failures = (finding.effect or finding.message for each in other.outcomes for finding in each.findings)
        caveats = (each for each in other.verdict.simulation.cluster.caveats if each.blocks or each.is_open)
        return next(chain(failures, (each.reason for each in caveats if each.blocks or each.code not in known)), "")

    findings = outdated_base_findings(baseline, problem_of)
    doubts = [caveat_of(finding, baseline.cluster.allowed_caveats) for finding in findings]
    simulation = replace(verdict.simulation, cluster=replace(summary, caveats=[*doubts, *summary.caveats]))
    return replace(evaluation, verdict=replace(verdict, simulation=simulation)) if doubts else evaluation


def _evaluate_as_written(
    scenario: Scenario, baseline: Baseline, revisions: Revisions, unused_paths: Sequence[str]
) -> _Evaluation:
    """Simulate the release, check the expectations, and collect the caveats."""
    cluster = baseline.cluster
    release = baseline.release
    expectations = baseline.expectations
    run = simulate_with_report(cluster, baseline.question, release, will_drain=expectations.evicts_pods, repeats=False)
    outcomes, comparison = baseline.check(run.result)
    if not all(outcome.passed for outcome in outcomes):
        baseline.observer.progress("Searching for causes", 0, None)
    base_error = "" if revisions.base_error is None else error_text(revisions.base_error)
    judged = comparison if baseline.judges_change else None
    repeats = list(repeat_scenario(baseline.inputs(release), expectations, release, run.result, outcomes, judged))
    reach = judged.reach if judged else None
    summary = cluster.checked(
        _without_unrelated_doubt(baseline, run, outcomes),
        CheckedScenario(cluster.input, run.result, expectations, outcomes, unused_paths, base_error, reach),
        *(RepeatedQuestion(cuts=repeat.cuts) if repeat.is_shared else repeat for repeat in repeats),
    )
    outcomes, blocked_by_drains = _explain_drains(baseline, run.result, outcomes)
    outcomes = [_explain_preemptions(baseline, run.result, outcome) for outcome in outcomes]
    counted, excused = _split_caveats(baseline, summary.caveats, outcomes, revisions.shared_problems)
    excused += cluster.caveats(*(repeat for repeat in repeats if repeat.is_shared))
    has_release = release.raw_input is not None or baseline.base is not None
    if has_release and cluster.omissions.incomplete_workloads and all(outcome.passed for outcome in outcomes):
        from kschedctl.operations.gate.missing_pods import with_harmless_gaps_as_notes  # few inputs lack pods

        counted = with_harmless_gaps_as_notes(baseline, counted)
    simulation = replace(run.report, cluster=replace(summary, caveats=counted))
    verdict = scenario_verdict(scenario, outcomes, simulation, release, excused)
    return _Evaluation(run, outcomes, blocked_by_drains, comparison, verdict)


def _explain_preemptions(
    baseline: Baseline, result: SimulationResult, outcome: ExpectationResult
) -> ExpectationResult:
    if outcome.rule != "no-preemption" or outcome.passed:
        return outcome
    from kschedctl.operations.gate.preemptors import with_preemption_causes  # only a failure needs it

    return with_preemption_causes(outcome, baseline, result)


def _without_unrelated_doubt(
    baseline: Baseline, run: SimulationRun, outcomes: Sequence[ExpectationResult]
) -> ClusterSummary:
    """Drop the doubt whether pods that were already pending get a new node, if the scenario passes without them."""
    summary = run.report.cluster
    result = run.result
    if not result.api_state.autoscaling.enabled or baseline.expectations.max_new_nodes is not None:
        return summary
    if not (all(outcome.passed for outcome in outcomes) and all(pod.was_pending for pod in result.unscheduled)):
        return summary
    scale_up = ScaleUpOutcome.from_simulation(result)
    with_pending, without_pending = (
        baseline.cluster.caveats(NodeAutoscaling(result.session, outcome, counted=True))
        for outcome in (scale_up, replace(scale_up, unscheduled=()))
    )
    unrelated = [caveat for caveat in with_pending if caveat not in without_pending]
    return replace(summary, caveats=[caveat for caveat in summary.caveats if caveat not in unrelated])


def _explain_drains(
    baseline: Baseline, result: SimulationResult, outcomes: list[ExpectationResult]
) -> tuple[list[ExpectationResult], list[BlockedWorkload]]:
    """Return the outcomes with next steps for their failed drains, and the workloads that those drains block."""
    if not any(violation.drained for outcome in outcomes for violation in outcome.findings):
        return outcomes, []
    from kschedctl.operations.gate.blocked_drains import with_drain_advice  # slow to import

    upgradable = baseline.expectations.upgradable
    advised = [with_drain_advice(outcome, upgradable, result, baseline.cluster) for outcome in outcomes]
    return [outcome for outcome, _ in advised], [entry for _, entries in advised for entry in entries]


def _split_caveats(
    baseline: Baseline,
    caveats: Sequence[Caveat],
    outcomes: Sequence[ExpectationResult],
    shared_problems: Sequence[KschedError],
) -> tuple[list[Caveat], list[Caveat]]:
    """Return the caveats that count, including those about the base revision, and the ones that it excuses."""
    allowed = baseline.cluster.allowed_caveats
    violation_codes = ("api-removed", "unknown-fields") if baseline.expectations.no_unread else ("api-removed",)
    caveats = [caveat for caveat in caveats if caveat.code not in violation_codes]  # expectations report those
    excused = baseline.excused(caveats)
    skipped = [skipped_document(problem, allowed) for problem in shared_problems]
    base_findings = [
        *baseline.helm_findings(outcomes, caveats, excused),
        *baseline.undeployed_findings(outcomes, excused),
    ]
    caveats = [*caveats, *skipped, *(caveat_of(finding, allowed) for finding in base_findings)]
    excused += (caveat for caveat in skipped if not baseline.stops_change(caveat))
    return without_repeated_refusals([caveat for caveat in caveats if caveat not in excused], outcomes), excused


def _margins(
    reach: ChangeReach, expectations: Expectations, results: Sequence[ExpectationResult], observer: Observer
) -> list[LostMargin]:
    """Return the lost margins. They mean nothing while the change leaves pods without a node."""
    impact = reach.impact
    is_retried_in_vain = impact.after.spec.retries_refused and impact.after.not_created
    if impact.after.succeeds or (all(result.passed for result in results) and not is_retried_in_vain):
        with optional_check(observer, "the search for lost margins"):
            return list(lost_margins(reach, expectations))
    return []


def _diagnose(baseline: Baseline, evaluation: _Evaluation, resizable: Scenario | None = None) -> ScenarioDiagnosis:
    """Find the blocked workloads, the earlier change that blocked them, and the fixes.

    If the scenario is given as `resizable`, a smaller release is among those.
    """
    from kschedctl.operations.gate.blocked import blocked_in_scenario  # only a failure needs it

    verdict = evaluation.verdict
    cluster = baseline.cluster
    blocked = blocked_in_scenario(
        verdict, baseline, evaluation.run.result, evaluation.outcomes, evaluation.blocked_by_drains
    )
    summary = verdict.simulation.cluster
    if cluster.earlier is not None:
        since = _search_since(baseline, evaluation, blocked)
        summary = since.added_to(summary)
        baseline = replace(baseline, cluster=since.cluster)
    simulation = replace(verdict.simulation, cluster=summary)
    fixes: list[Fix] = []
    suggests_changes = any(blocker.suggests_changes for blocker in verdict.blockers)
    if cluster.options.fixes and (blocked or suggests_changes or not verdict.meets_expectations):
        from kschedctl.advice.search.proof import with_preemption_note
        from kschedctl.operations.gate.failed_trials import FailedLosses
        from kschedctl.operations.gate.scenario_fixes import scenario_advice, without_failed_advice

        blockers = summary.blockers
        before = evaluation.comparison.impact.before.spec if evaluation.comparison and baseline.judges_change else None
        losses = FailedLosses(baseline.inputs(baseline.release), baseline.expectations, before)
        with fix_errors():
            losses.learn(evaluation.outcomes, evaluation.run.result)
            advice = scenario_advice(
                baseline, evaluation.run.result, evaluation.outcomes, blockers, verdict.excused_caveats, losses
            )
            simulation = advice.with_workload_fixes(simulation, evaluation.run.scale_up)  # may add to `advice.fixes`
            fixes = (
                list(map(with_preemption_note, advice.fixes)) if baseline.expectations.no_preemption else advice.fixes
            )
            blocked = [without_failed_advice(entry, advice) for entry in blocked]
        if resizable and _asks_for_too_much(evaluation):
            with fix_errors():
                fixes = _with_largest_size(fixes, blocked, resizable, baseline, evaluation, losses)
    return ScenarioDiagnosis(simulation, blocked, fixes, _passes_with_autoscaling(cluster, baseline, evaluation))


def _fails_for_others(baseline: Baseline, evaluation: _Evaluation) -> bool:
    """Return whether a scenario that covers the whole cluster fails, and the change is to blame for none of that."""
    verdict = evaluation.verdict
    if verdict.passed or baseline.judges_change or evaluation.comparison is None:
        return False
    if not all(finding.excusable or finding.cause == OMITTED for finding in verdict.findings):
        return False
    if not verdict.blockers:
        return True
    # Without losses or drains, a blocker is about the release's own workloads.
    has_trials = baseline.expectations != without_trials(baseline.expectations)
    return has_trials and replace(baseline, only_new=True).excused(verdict.blockers) == verdict.blockers


def _asks_for_too_much(evaluation: _Evaluation) -> bool:
    """Return whether a change uses up spare capacity, and no failure would remain without it."""
    failed = [outcome for outcome in evaluation.outcomes if not outcome.passed]
    if evaluation.comparison is None or any(each.is_excusable for outcome in failed for each in outcome.findings):
        return False
    return any(outcome.rule in ("survives", "max-utilization") for outcome in failed)


def _with_largest_size(
    fixes: list[Fix],
    blocked: Sequence[Blocked],
    scenario: Scenario,
    baseline: Baseline,
    evaluation: _Evaluation,
    losses: FailedLosses,
) -> list[Fix]:
    """Add a smaller release that passes, unless the first fix already corrects a field to a better value."""
    from kschedctl.advice.question import NO_BETTER, FixOutcome  # only a failure needs these
    from kschedctl.operations.gate.largest_size import SizeTests, largest_size_fixes
    from kschedctl.operations.shared.fixes.questions import definitions_of

    first_steps = (fix.steps[0] for fix in fixes[:1] if fix.is_complete)
    if any(step.kind in MISTAKE_KINDS or (step.kind is FixKind.REQUEST and step.evidence) for step in first_steps):
        return fixes
    cluster = baseline.cluster.with_options(replace(baseline.cluster.options, fixes=False))
    blamed = evaluation.comparison
    assert blamed is not None

    def edited(changes: Sequence[Change]) -> Baseline:
        release = with_patches(baseline.release, changes, cluster.pod_templates)
        return replace(baseline, cluster=cluster, release=release, observer=SILENT)

    def check_briefly(changes: Sequence[Change]) -> tuple[list[ExpectationResult], Comparison | None]:
        trial = replace(edited(changes), expectations=without_trials(baseline.expectations))
        return trial.check(simulate_without_report(cluster, trial.question, trial.release))

    def rules_out(changes: Sequence[Change]) -> bool:
        if not all(outcome.passed for outcome in check_briefly(changes)[0]):
            return True
        # The step claims that no larger size passes, so only a conclusive loss may reject one.
        trial = edited(changes)
        return bool(losses.failing(cluster.session, trial.inputs(trial.release).spec, only_conclusive=True))

    def looks_worse(changes: Sequence[Change]) -> bool:
        comparison = check_briefly(changes)[1] if baseline.judges_change else None
        return comparison is not None and comparison.looks_worse(blamed)

    def ask(changes: Sequence[Change]) -> FixOutcome:
        trial = edited(changes)
        after = _evaluate(scenario, trial, Revisions(trial.release), ())
        losses.learn(after.outcomes, after.run.result)
        losses.learn_doubts(after.outcomes)
        verdict = after.verdict
        doubts = {caveat.code for caveat in verdict.simulation.cluster.caveats if caveat.is_open}
        return (
            FixOutcome() if verdict.passed and doubts.isdisjoint(("order-dependent", "base-outdated")) else NO_BETTER
        )

    keys = [key_of_named(entry.workload) for entry in blocked]
    definitions = definitions_of(cluster, baseline.release)
    return largest_size_fixes(blamed.impact, definitions, SizeTests(rules_out, looks_worse, ask), keys, fixes)


def _search_since(baseline: Baseline, evaluation: _Evaluation, blocked: Sequence[Blocked]) -> SinceResult:
    from kschedctl.operations.gate.scenario_fixes import failed_simulations
    from kschedctl.operations.shared.since.search import since_for_simulations

    result = evaluation.run.result
    questions = failed_simulations(evaluation.outcomes, baseline.expectations, result)
    options = baseline.inputs(baseline.release).options
    return since_for_simulations(baseline.cluster, questions, options, result.spec, blocked)


def _passes_with_autoscaling(cluster: Cluster, baseline: Baseline, evaluation: _Evaluation) -> bool | None:
    """Check a failed scenario again with the cluster's autoscalers. Return None if that cannot help or cannot run."""
    result = evaluation.run.result
    was_previewed = evaluation.verdict.simulation.cluster.scale_up is not None or not result.pending
    if evaluation.verdict.blockers or cluster.autoscales or not (was_previewed and result.session.has_autoscaler):
        return None
    autoscaled = replace(baseline, cluster=cluster.with_autoscaling())
    with optional_check(baseline.observer, "the preview with autoscaling"):
        outcomes, _ = autoscaled.check(
            simulate_without_report(autoscaled.cluster, baseline.question, baseline.release)
        )
        return all(outcome.passed for outcome in outcomes)
    return None
