"""The Python API of `gate`: run scenario files and check their expectations.

    from kschedctl import Cluster, gate

    answer = gate(["scenarios.yaml"], lambda paths: Cluster.load(*(paths or ["prod.json.gz"])))
    assert answer.passed

The result is a `kschedctl.reports.gate.model.Gate`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache, cached_property
from io import BytesIO
from os.path import abspath
from typing import BinaryIO

from msgspec.structs import replace

from kschedctl.advice.fix import Fix
from kschedctl.errors import KschedError, UsageError, printable_path
from kschedctl.findings.registry import check_caveat_id
from kschedctl.findings.subjects import CheckedScenario
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster, announce_failure
from kschedctl.operations.gate_baseline import Baseline, optional_check
from kschedctl.operations.gate_revisions import read_revisions
from kschedctl.operations.gate_sources import repository_sources
from kschedctl.operations.options import SimulationOptions
from kschedctl.operations.scenario_orders import repeat_scenario
from kschedctl.operations.scheduler import scheduler_of
from kschedctl.operations.simulate import (
    SimulationQuestion,
    simulate_with_report,
    simulate_without_report,
)
from kschedctl.parallel import IN_PROCESS, Workers
from kschedctl.reports.blocked import merged_entries
from kschedctl.reports.gate.build import change_impact, gate_report, scenario_error_result, scenario_result
from kschedctl.reports.gate.errors import error_text, skipped_document
from kschedctl.reports.gate.model import Gate, ScenarioResult
from kschedctl.reports.model import Blocked
from kschedctl.reports.summaries import caveat_of, scheduler_summary
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.modes import FailMode, RolloutMode
from kschedctl.sources.content import STDIN
from kschedctl.whatif.base_revision import pruned_objects, with_unchanged_resources
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.scenarios.check_results import ExpectationResult
from kschedctl.whatif.scenarios.impact import Impact
from kschedctl.whatif.scenarios.margins import LostMargin, lost_margins
from kschedctl.whatif.scenarios.scenario import Scenario, ScenarioAutoscaling, default_scenario, load_scenarios
from kschedctl.whatif.scenarios.values import Expectations

ClusterLoader = Callable[[tuple[str, ...]], Cluster]
"""Loads a cluster from paths. The paths are empty for a scenario that names no cluster."""


_DEFAULT_OPTIONS = SchedulingOptions()
_NO_CHANGES = SimulationOptions()


def gate(
    files: Sequence[str],
    load: ClusterLoader,
    options: SchedulingOptions = _DEFAULT_OPTIONS,
    *,
    manifests: Sequence[str] = (),
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
    workers: Workers = IN_PROCESS,
    ignore_pending: bool = False,
    shared: SimulationOptions = _NO_CHANGES,
    base: Sequence[str] = (),
    fail_mode: FailMode | None = None,
    rollout: RolloutMode | None = None,
) -> Gate:
    """Run scenarios and check their expectations. An error in one scenario does not stop the others.

    Args:
        files: The scenario files. Without any, the release must complete without preemption or unknown fields.
        load: Loads a cluster with its scheduler.
        options: The scheduler options to show in the report. Each cluster runs with its own.
        manifests: Manifests for scenarios that name none.
        stdin: The stream to read for the path `-`. Every scenario that uses it gets the full content.
        observer: Receives progress updates.
        workers: The processes that simulate failures for `survives`.
        ignore_pending: Keep pods that were already pending out of the verdict.
        shared: Changes to apply after each scenario's own, and the namespace for scenarios that name none.
        base: The base revision of `manifests`. Objects that only it has are deleted, and a failure that it has too
            counts only if it gets worse.
        fail_mode: Overrides each scenario's `failMode`.
        rollout: Overrides each scenario's `rollout`.

    Raises:
        UsageError: There is nothing to check, or `base` has no `manifests`.
        InputError: A scenario file is invalid. No scenario is run.
        InputErrors: There are several such problems.
    """
    clusters_by_paths: dict[tuple[str, ...], Cluster] = {}

    @cache
    def get_cluster(paths: tuple[str, ...], autoscaling: ScenarioAutoscaling) -> Cluster:
        if paths not in clusters_by_paths:
            clusters_by_paths[paths] = load(paths)
        return with_scenario_autoscaling(clusters_by_paths[paths], autoscaling)

    if not (files or manifests or shared.changes):
        raise UsageError("nothing to check", hint="Pass manifests with -f or -k, or a scenario file.")
    if base and not manifests:
        raise UsageError("--base requires -f or -k", hint="If a scenario names its manifests, set base there too.")
    scenarios = load_scenarios(files, stdin) if files else [_default_scenario(shared, ignore_pending=ignore_pending)]
    stdin_stream = _BufferedStream(None if STDIN in files else stdin)
    unused_paths = _unused_paths(manifests, scenarios)

    def run(
        scenario: Scenario, fix: Sequence[Change] | None = None
    ) -> tuple[ScenarioResult, list[Fix], list[Blocked]]:
        """Run a scenario. With a `fix`, only its verdict matters."""
        try:
            namespace = scenario.namespace or shared.namespace
            effective = replace(
                _with_modes(scenario, fail_mode, rollout, namespace),
                manifests=scenario.manifests or tuple(manifests),
                base=scenario.base or (() if scenario.manifests else tuple(base)),
                namespace=namespace,
                ignore_pending=ignore_pending or scenario.ignore_pending,
            )
            question = SimulationQuestion.of(shared, namespace=namespace).over(question_of(effective))
            cluster = get_cluster(scenario.cluster, scenario.autoscaling).with_allowed_caveats(*allowed_by(scenario))
            if fix is not None:
                question = replace(question, changes=[*question.changes, *fix], change_texts=None)
                cluster = cluster.with_options(replace(cluster.options, fixes=False)).with_restorations({})
            progress = observer if fix is None else SILENT
            return _run_scenario(effective, question, cluster, stdin_stream, progress, workers, unused_paths)
        except KschedError as error:
            return scenario_error_result(scenario, error), [], []

    scenario_results = []
    fixes: list[Fix] = []
    blocked = []
    for done_count, scenario in enumerate(scenarios):
        observer.progress("scenarios", done_count, len(scenarios))
        result, own_fixes, own_blocked = run(scenario)
        blocked.append(own_blocked)
        scenario_results.append(result)
        fixes += [replace(fix, scenario=result.name) for fix in own_fixes]
    if fixes and scenarios[1:]:
        from kschedctl.operations.scenario_fixes import for_all_scenarios

        observer.progress("Verifying the fix with all scenarios", 0, None)
        fixes = for_all_scenarios(
            fixes, lambda changes: all(run(scenario, changes)[0].passed for scenario in scenarios)
        )
    # The report shows the scheduler of the first scenario.
    scheduler = next((cluster.scheduler for cluster in clusters_by_paths.values()), None) or scheduler_of()
    report = gate_report(scenario_results, scheduler_summary(scheduler, options, None))
    if fixes:
        from kschedctl.reports.suggest.build import fix_report  # only a failure needs it

        report = replace(report, fixes=list(map(fix_report, fixes)))
    return replace(report, blocked_workloads=merged_entries(blocked))


def _with_modes(
    scenario: Scenario, fail_mode: FailMode | None, rollout: RolloutMode | None, namespace: str | None
) -> Scenario:
    """Apply the caller's settings to a scenario's own changes and expectations."""
    context = scenario.context
    expectations = scenario.expectations
    context = replace(context, rollout=RolloutMode(rollout or context.rollout), namespace=namespace)
    if fail_mode is not None:
        fail_mode = FailMode(fail_mode)
        context = replace(context, fail_mode=fail_mode, is_fail_mode_assumed=False)
        expectations = replace(expectations, fail_mode=fail_mode, is_fail_mode_assumed=False)
    return replace(scenario, context=context, expectations=expectations)


def _default_scenario(shared: SimulationOptions, *, ignore_pending: bool) -> Scenario:
    """Return the scenario without files. A release does not complete while one of its own pods stays pending."""
    scenario = default_scenario(has_changes=bool(shared.changes))
    expectations = replace(scenario.expectations, counts_own_pending=not (ignore_pending or shared.changes))
    return replace(scenario, expectations=expectations)


def _unused_paths(paths: Sequence[str], scenarios: Sequence[Scenario]) -> list[str]:
    """Return the manifests that every scenario overrides with its own."""
    used_paths = {abspath(path) for scenario in scenarios for path in scenario.manifests or paths} if paths else set()
    return [printable_path(path) for path in paths if abspath(path) not in used_paths]


def allowed_by(scenario: Scenario) -> list[str]:
    """Return the ids in a scenario's `allowCaveats`.

    Raises:
        UsageError: An id is unknown.
    """
    for index, caveat_id in enumerate(scenario.allow_caveats):
        check_caveat_id(caveat_id, scenario.locate_field("allowCaveats", index))
    return list(scenario.allow_caveats)


def question_of(scenario: Scenario) -> SimulationQuestion:
    """Return what a scenario simulates."""
    return SimulationQuestion.of(scenario, changes=scenario.parsed_changes(), change_texts=scenario.change_texts())


def with_scenario_autoscaling(cluster: Cluster, autoscaling_overrides: ScenarioAutoscaling) -> Cluster:
    """Apply a scenario's autoscaler settings, which override the command's."""
    enabled = cluster.autoscales if autoscaling_overrides.enabled is None else autoscaling_overrides.enabled
    return cluster.with_autoscaling(
        enabled, instance_types=autoscaling_overrides.instance_types, node_groups=autoscaling_overrides.node_groups
    )


class _BufferedStream:
    """Buffers a stream, if there is one, so that several scenarios can read it."""

    def __init__(self, stdin_stream: BinaryIO | None) -> None:
        self._stream = stdin_stream

    def reopen(self) -> BinaryIO | None:
        """Return a new stream with the full content."""
        return None if self._stream is None else BytesIO(self._buffered_bytes)

    @cached_property
    def _buffered_bytes(self) -> bytes:
        assert self._stream is not None
        return self._stream.read()


def _run_scenario(
    scenario: Scenario,
    question: SimulationQuestion,
    cluster: Cluster,
    stdin_stream: _BufferedStream,
    observer: Observer,
    workers: Workers,
    unused_paths: Sequence[str],
) -> tuple[ScenarioResult, list[Fix], list[Blocked]]:
    cluster = cluster.with_autoscaler_changes(question.changes)
    if scenario.base and not scenario.manifests:
        raise UsageError("base requires manifests", place=scenario.locate_field("base"), hint="Pass them with -f.")
    revisions = read_revisions(scenario, cluster, question.changes, stdin_stream.reopen, observer)
    release = revisions.release
    base = revisions.base
    base_error = "" if revisions.base_error is None else error_text(revisions.base_error)
    if base is not None:
        release = with_unchanged_resources(base, release, cluster.objects)
        question = replace(question, pruned=pruned_objects(base, release))
    expectations = scenario.expectations
    question = replace(question, retries_refused=expectations.counts_own_pending)
    baseline = Baseline(cluster, question, expectations, release, base, observer, workers)
    run = simulate_with_report(cluster, question, release, will_drain=expectations.evicts_pods, repeats=False)
    result = run.result
    check_results, impact = baseline.check(result)
    if not all(check_result.passed for check_result in check_results):
        announce_failure(cluster, observer)
    summary = cluster.checked(
        run.report.cluster,
        CheckedScenario(cluster.input, result, expectations, check_results, unused_paths, base_error),
        *repeat_scenario(baseline.inputs(release), expectations, release, result, check_results),
    )
    by_drains = []
    if any(violation.drained for check_result in check_results for violation in check_result.findings):
        from kschedctl.operations.blocked_drains import with_drain_advice  # slow to import

        advised = [with_drain_advice(check, expectations.upgradable, result, cluster) for check in check_results]
        check_results = [check for check, _ in advised]
        by_drains = [entry for _, entries in advised for entry in entries]
    violation_codes = ("api-removed", "unknown-fields") if expectations.no_unread else ("api-removed",)
    caveats = [caveat for caveat in summary.caveats if caveat.code not in violation_codes]  # expectations report those
    excused_caveats = baseline.excused(caveats)
    skipped = [skipped_document(problem, cluster.allowed_caveats) for problem in revisions.shared_problems]
    base_findings = list(baseline.helm_findings(check_results, caveats, excused_caveats))
    base_findings += baseline.undeployed_findings(check_results, excused_caveats)
    caveats = [*caveats, *skipped, *(caveat_of(finding, cluster.allowed_caveats) for finding in base_findings)]
    excused_caveats += (caveat for caveat in skipped if not baseline.stops_change(caveat))
    summary = replace(summary, caveats=[caveat for caveat in caveats if caveat not in excused_caveats])
    gate_result = replace(
        scenario_result(scenario, check_results, replace(run.report, cluster=summary), release),
        has_base=base is not None,
        excused_caveats=excused_caveats,
        impact=impact and change_impact(impact, _margins(impact, expectations, check_results, observer), release),
    )
    sources = repository_sources(gate_result, scenario, release, stdin_stream.reopen)
    gate_result = replace(gate_result, repository_sources=list(sources))
    blocked = []
    if not gate_result.passed:
        from kschedctl.operations.gate_blocked import blocked_in_scenario  # only a failure needs it

        blocked = blocked_in_scenario(gate_result, baseline, result, check_results, by_drains)
    if not gate_result.passed and cluster.earlier is not None:
        from kschedctl.operations.scenario_fixes import failed_simulations
        from kschedctl.operations.since.search import since_for_simulations

        questions = failed_simulations(check_results, expectations, result)
        since = since_for_simulations(cluster, questions, baseline.inputs(release).options, result.spec, blocked)
        assert gate_result.simulation is not None
        simulation = replace(gate_result.simulation, cluster=since.added_to(gate_result.simulation.cluster))
        gate_result = replace(gate_result, simulation=simulation)
        baseline = replace(baseline, cluster=since.cluster)
    fixes: list[Fix] = []
    if cluster.options.fixes and (blocked or not all(check_result.passed for check_result in check_results)):
        from kschedctl.operations.scenario_fixes import scenario_advice, with_preemption_note
        from kschedctl.reports.compat_keys import with_fixes

        advice = scenario_advice(baseline, result, check_results, gate_result.blockers, excused_caveats)
        assert gate_result.simulation is not None
        simulation = advice.with_workload_fixes(gate_result.simulation, run.scale_up)
        fixes = list(map(with_preemption_note, advice.fixes)) if expectations.no_preemption else advice.fixes
        gate_result = with_fixes(replace(gate_result, simulation=simulation), fixes)
    was_previewed = summary.scale_up is not None or not result.pending
    can_preview = was_previewed and not cluster.autoscales
    if not (gate_result.passed or gate_result.blockers) and can_preview and result.session.has_autoscaler:
        autoscaled = replace(baseline, cluster=cluster.with_autoscaling())
        with optional_check(observer, "the preview with autoscaling"):
            check_results, _ = autoscaled.check(simulate_without_report(autoscaled.cluster, question, release))
            gate_result = replace(
                gate_result, passes_with_autoscaling=all(check_result.passed for check_result in check_results)
            )
    return gate_result, fixes, blocked


def _margins(
    impact: Impact, expectations: Expectations, results: Sequence[ExpectationResult], observer: Observer
) -> list[LostMargin]:
    """Return the lost margins. They mean nothing while the change leaves pods without a node."""
    is_retried_in_vain = impact.after.spec.retries_refused and impact.after.not_created
    if impact.after.succeeds or (all(result.passed for result in results) and not is_retried_in_vain):
        with optional_check(observer, "the search for lost margins"):
            return list(lost_margins(impact, expectations))
    return []
