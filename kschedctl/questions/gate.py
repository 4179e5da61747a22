"""The Python API of `gate`: run scenario files and check their expectations.

    from kschedctl import Cluster, gate

    answer = gate(["scenarios.yaml"], lambda paths: Cluster.load(*(paths or ["prod.json.gz"])))
    assert answer.passed

The result is a `kschedctl.reports.gate.model.Gate`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cache, cached_property
from io import BytesIO
from os.path import abspath
from typing import BinaryIO

from msgspec.structs import replace

from kschedctl.errors import KschedError, shown_path
from kschedctl.findings.registry import check_caveat_id
from kschedctl.findings.subjects import (
    CheckedScenario,
)
from kschedctl.observer import SILENT, Observer
from kschedctl.parallel import ALONE, Workers
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.manifests import read_manifests
from kschedctl.questions.scheduler import scheduler_of
from kschedctl.questions.simulate import SimulationQuestion, options_of, plan_of, run_of, run_question
from kschedctl.reports.gate.build import broken_scenario, checked_scenario, gate_report
from kschedctl.reports.gate.model import Gate, ScenarioResult
from kschedctl.reports.summaries import scheduler_summary
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.sources.content import STDIN
from kschedctl.whatif.scenarios.expectations import check_all
from kschedctl.whatif.scenarios.purchases import Basis
from kschedctl.whatif.scenarios.scenario import Scenario, ScenarioAutoscaling, load_scenarios

ClusterLoader = Callable[[tuple[str, ...]], Cluster]
"""Loads a cluster from paths. The paths are empty for a scenario that names no cluster."""


_DEFAULTS = SchedulingOptions()


def gate(
    files: Sequence[str],
    load: ClusterLoader,
    options: SchedulingOptions = _DEFAULTS,
    *,
    manifests: Sequence[str] = (),
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
    workers: Workers = ALONE,
    ignore_pending: bool = False,
) -> Gate:
    """Run scenarios and check their expectations. An error in one scenario does not stop the others.

    Args:
        files: The scenario files.
        load: Loads a cluster with its scheduler.
        options: The scheduler options to show in the report. Each cluster runs with its own.
        manifests: Manifests for scenarios that name none.
        stdin: The stream to read for the path `-`. Every scenario that uses it gets the full content.
        observer: Receives progress updates.
        workers: The processes that simulate failures for `survives`.
        ignore_pending: Keep pods that were already pending out of the verdict.

    Raises:
        InputError: A scenario file is invalid. No scenario is run.
        InputErrors: There are several such problems.
    """
    clusters: dict[tuple[str, ...], Cluster] = {}

    @cache
    def cluster_of(paths: tuple[str, ...], autoscaling: ScenarioAutoscaling) -> Cluster:
        if paths not in clusters:
            clusters[paths] = load(paths)
        return with_scenario_autoscaling(clusters[paths], autoscaling)

    scenarios = load_scenarios(files, stdin)
    stream = _KeptStream(None if STDIN in files else stdin)
    results, unused = [], _unused_paths(manifests, scenarios)
    for done, scenario in enumerate(scenarios):
        observer.progress("scenarios", done, len(scenarios))
        try:
            asked = scenario if scenario.manifests else replace(scenario, manifests=tuple(manifests))
            asked = replace(asked, ignore_pending=ignore_pending or asked.ignore_pending)
            results.append(
                _run(
                    asked,
                    cluster_of(scenario.cluster, scenario.autoscaling).with_allowed_caveats(
                        *allowed_by(scenario)
                    ),
                    stream,
                    observer,
                    workers,
                    unused,
                )
            )
        except KschedError as error:
            results.append(broken_scenario(scenario, error))
    # The report shows the scheduler of the first scenario.
    scheduler = next((cluster.scheduler for cluster in clusters.values()), None) or scheduler_of()
    return gate_report(results, scheduler_summary(scheduler, options, None))


def _unused_paths(paths: Sequence[str], scenarios: Sequence[Scenario]) -> list[str]:
    """Return the manifests that every scenario overrides with its own."""
    used = (
        {abspath(path) for scenario in scenarios for path in scenario.manifests or paths} if paths else set()
    )
    return [shown_path(path) for path in paths if abspath(path) not in used]


def allowed_by(scenario: Scenario) -> list[str]:
    """Return the ids in a scenario's `allowCaveats`.

    Raises:
        UsageError: An id is unknown.
    """
    for index, name in enumerate(scenario.allow_caveats):
        check_caveat_id(name, scenario.place("allowCaveats", index))
    return list(scenario.allow_caveats)


def question_of(scenario: Scenario) -> SimulationQuestion:
    """Return what a scenario simulates."""
    return SimulationQuestion.of(
        scenario, changes=scenario.parsed_changes(), change_texts=scenario.change_texts()
    )


def with_scenario_autoscaling(cluster: Cluster, settings: ScenarioAutoscaling) -> Cluster:
    """Apply a scenario's autoscaler settings, which override the command's."""
    enabled = cluster.autoscales if settings.enabled is None else settings.enabled
    return cluster.with_autoscaling(
        enabled, instance_types=settings.instance_types, node_groups=settings.node_groups
    )


class _KeptStream:
    """Buffers a stream, if there is one, so that several scenarios can read it."""

    def __init__(self, stream: BinaryIO | None) -> None:
        self._stream = stream

    def again(self) -> BinaryIO | None:
        """Return a new stream with the full content."""
        return None if self._stream is None else BytesIO(self._content)

    @cached_property
    def _content(self) -> bytes:
        assert self._stream is not None
        return self._stream.read()


def _run(
    scenario: Scenario,
    cluster: Cluster,
    stream: _KeptStream,
    observer: Observer,
    workers: Workers,
    unused_paths: Sequence[str],
) -> ScenarioResult:
    release = read_manifests(
        cluster,
        scenario.manifests,
        namespace=scenario.namespace,
        stdin=stream.again() if STDIN in scenario.manifests else None,
        observer=observer,
    )
    question = question_of(scenario)
    expectations = scenario.expectations
    run = run_question(cluster, question, release, drains=expectations.drains)
    basis = Basis(cluster.session, options_of(cluster, question), plan_of(question, release))
    checks = check_all(expectations, run.found, release, basis, observer, workers)
    summary = cluster.checked(
        run.report.cluster, CheckedScenario(cluster.input, run.found, expectations, checks, unused_paths)
    )
    if any(finding.drained for check in checks for finding in check.findings):
        from kschedctl.questions.blocked_drains import with_drain_advice  # slow to import

        checks = [with_drain_advice(c, expectations.upgradable, run.found, cluster, release) for c in checks]
    if (
        expectations.no_unread
    ):  # the fields are violations of that expectation, so the scenario fails in any case
        summary = replace(
            summary, caveats=[caveat for caveat in summary.caveats if caveat.code != "unknown-fields"]
        )
    result = checked_scenario(scenario, checks, replace(run.report, cluster=summary), release)
    previewed = summary.scale_up is not None or not run.found.pending
    if (
        not (result.passed or result.blockers)
        and previewed
        and not cluster.autoscales
        and run.found.session.has_autoscaler
    ):
        scaling = cluster.with_autoscaling()
        with suppress(KschedError):  # the result for the current nodes still stands
            scaled, basis = run_of(scaling, question, release), replace(basis, loaded=scaling.session)
            checks = check_all(expectations, scaled, release, basis, observer, workers)
            return replace(result, passes_with_autoscaling=all(check.passed for check in checks))
    return result
