"""The Python API of `sweep`: run a grid of scenarios, optionally in parallel.

    from kschedctl import SweepQuestion, Workers, clusters_at, sweep

    answer = sweep("sweep.yaml", clusters_at("prod.json.gz"), SweepQuestion(workers=Workers(jobs=4)))
    for trial in answer.failed:
        print(trial.values, trial.findings)

The result is a `kschedctl.reports.sweep.model.SweepReport`, the model that `-o json` prints.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from types import ModuleType
from typing import BinaryIO, Final, TypeVar, cast

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.errors import KschedError, UsageError
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.gate import allowed_by, with_scenario_autoscaling
from kschedctl.operations.manifests import read_manifests
from kschedctl.operations.prepared import head_of
from kschedctl.operations.scheduler import WrittenScheduler, read_scheduler_settings
from kschedctl.operations.simulate import SimulationQuestion
from kschedctl.operations.sweep_results_file import SweepResultsFile
from kschedctl.operations.sweep_trials import (
    CountingTransport,
    SharedInputs,
    Trial,
    TrialKeys,
    error_result,
    extender_request_estimates,
    run_trial,
)
from kschedctl.parallel import IN_PROCESS, Workers, parallel_map
from kschedctl.reports.sweep.build import sweep_report
from kschedctl.reports.sweep.model import ExtenderCost, SweepMap, SweepReport, SweepTrial
from kschedctl.scheduler.plugins.registry import IN_TREE
from kschedctl.sources.load import LoadedObjects, load
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.change_text import parse_change
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.scenarios.nodes_needed_and_cost import with_files_loaded
from kschedctl.whatif.scenarios.scenario import ALL, Expectations, Scenario, ScenarioAutoscaling
from kschedctl.whatif.sweeps.sweep_file import (
    Axis,
    AxisValue,
    RawChange,
    combinations,
    in_application_order,
    load_sweep,
)

T = TypeVar("T")

ClusterFactory = Callable[[tuple[str, ...], WrittenScheduler], Cluster]
"""Builds a cluster from paths and a scheduler. The paths are empty for a sweep that names no cluster."""

_ALL_PODS_SCHEDULABLE: Final = Expectations(schedulable=ALL)


class SweepQuestion(Struct, frozen=True, kw_only=True):
    """Options for `sweep`.

    Attributes:
        workers: The processes that run the scenarios.
        results: A file to save results to as they arrive.
        resume: Reuse the results that are already in that file.
        plan_only: Report what would run, without running it.
        shown: The axes and metric of the heat map.
        ignore_pending: Keep pods that were already pending out of the verdict.
    """

    workers: Workers = IN_PROCESS
    results: str | None = None
    resume: bool = False
    plan_only: bool = False
    shown: SweepMap = SweepMap()
    ignore_pending: bool = False


_DEFAULT_QUESTION: Final = SweepQuestion()


def sweep(
    file: str,
    cluster_of: ClusterFactory,
    question: SweepQuestion = _DEFAULT_QUESTION,
    *,
    scheduler: WrittenScheduler | None = None,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> SweepReport:
    """Run a grid of scenarios. An error in one scenario does not stop the others.

    Args:
        file: The sweep file.
        cluster_of: Builds the clusters; see `clusters_at`.
        question: The options.
        scheduler: The scheduler settings, unless an axis overrides them.
        stdin: The stream to read for the path `-`.
        observer: Receives warnings and progress updates.

    Raises:
        InputError: The sweep file or the results file is invalid.
        InputErrors: There are several such problems.
        UsageError: A library needed for parallel runs is not installed.
        WorkerError: A worker process exited unexpectedly.
    """
    sweep_file = load_sweep(file, stdin)
    scheduler_settings = scheduler or read_scheduler_settings()
    base_cluster = cluster_of(sweep_file.base_scenario.cluster, scheduler_settings)
    axes = sweep_file.expand_axes(base_cluster.objects)
    _check_heat_map_axes(question.shown, axes)
    base = replace(
        sweep_file.base_scenario,
        ignore_pending=question.ignore_pending or sweep_file.base_scenario.ignore_pending,
    )
    builder = _TrialBuilder(base, cluster_of, scheduler_settings, observer)
    allowed = allowed_by(base)
    results_by_index: dict[int, SweepTrial] = {}
    trials: list[Trial] = []
    for grid_index, axis_values in enumerate(combinations(axes)):
        values = tuple(axis_value.label for axis_value in axis_values)
        try:
            trials.append(builder.build_trial(grid_index, values, in_application_order(axes, axis_values)))
        except KschedError as error:
            results_by_index[grid_index] = error_result(values, error)
    total = len(trials) + len(results_by_index)
    keys = TrialKeys(builder.shared_inputs)
    trials = [replace(trial, key=keys.key(trial)) for trial in trials]
    with SweepResultsFile(question.results, resume=question.resume) as results:
        resumed = {
            t.grid_index: replace(results.saved_results[t.key], values=list(t.axis_labels))
            for t in trials
            if t.key in results.saved_results
        }
        remaining = [trial for trial in trials if trial.grid_index not in resumed]
        extenders = _extender_costs(builder.shared_inputs, remaining)
        for cost in extenders:
            observer.warning(
                f"{len(remaining)} scenarios send about {cost.requests:,} requests to {cost.url}"
            )
        results_by_index |= resumed
        if not question.plan_only:
            # Group scenarios by cluster and scheduler, so that workers can reuse their caches.
            remaining.sort(key=lambda trial: trial.cluster)
            modules = _out_of_tree_modules(builder.shared_inputs)
            for finished in parallel_map(
                run_trial, builder.shared_inputs, remaining, question.workers, by_value=modules
            ):
                results.save(finished)
                results_by_index[finished.grid_index] = finished.trial
                observer.progress("scenarios", len(results_by_index), total)
    allowed = sorted({*allowed, *_caveats_allowed_everywhere(trials, results_by_index)})
    return sweep_report(
        sweep_file,
        base_cluster.scheduler_summary(None),
        head_of(base_cluster.with_allowed_caveats(*allowed)).cluster,
        axes,
        [] if question.plan_only else [results_by_index[grid_index] for grid_index in range(total)],
        scenarios=total,
        resumed=len(resumed),
        extenders=extenders,
        heat_map=question.shown,
        allowed_caveats=allowed,
    )


def _caveats_allowed_everywhere(
    trials: Sequence[Trial], results_by_index: Mapping[int, SweepTrial]
) -> set[str]:
    """Return the ids of the caveats that are accepted by every scenario in which they count."""
    blocking_codes = {
        caveat.code
        for trial in trials
        if trial.grid_index in results_by_index
        for caveat in results_by_index[trial.grid_index].caveats
        if caveat.may_change_answer and caveat.code not in trial.allowed_caveats
    }
    return {code for trial in trials for code in trial.allowed_caveats} - blocking_codes


def clusters_at(*paths: str) -> ClusterFactory:
    """Return a cluster loader for `sweep` that defaults to these paths and reads each input once."""
    loaded_by_paths: dict[tuple[str, ...], LoadedObjects] = {}

    def make_cluster(sweep_paths: tuple[str, ...], scheduler: WrittenScheduler) -> Cluster:
        effective_paths = sweep_paths or paths
        if effective_paths not in loaded_by_paths:
            loaded_by_paths[effective_paths] = load(effective_paths)
        return Cluster.of(loaded_by_paths[effective_paths], effective_paths, scheduler)

    return make_cluster


def _check_heat_map_axes(heat_map: SweepMap, axes: Sequence[Axis]) -> None:
    names = [axis.name for axis in axes]
    for axis_name in (heat_map.rows, heat_map.columns):
        if axis_name is not None and axis_name not in names:
            raise UsageError(f"axis {axis_name!r} not found", hint=f"The axes are {', '.join(names)}.")
    if heat_map.rows is not None and heat_map.rows == heat_map.columns:
        raise UsageError("a heat map needs two different axes", hint="Name another axis for the columns.")


class _TrialBuilder:
    """Prepares scenarios and their shared inputs. Each file is read once, even if it is invalid."""

    def __init__(
        self, base: Scenario, make_cluster: ClusterFactory, scheduler: WrittenScheduler, observer: Observer
    ) -> None:
        self.shared_inputs = SharedInputs([], [])
        self._base_scenario = base
        self._make_cluster = make_cluster
        self._scheduler = scheduler
        self._observer = observer
        self._cache: dict[object, object] = {}

    def build_trial(
        self, grid_index: int, values: tuple[str, ...], axis_values: Sequence[AxisValue]
    ) -> Trial:
        """Build a scenario by applying settings in order.

        Raises:
            KschedError: One of its inputs is invalid.
        """
        base = self._base_scenario
        scenario = next(
            (axis_value.scenario for axis_value in axis_values if axis_value.scenario is not None), base
        )
        cluster = self._cluster_index(
            scenario.cluster or base.cluster, axis_values, scenario.autoscaling, tuple(allowed_by(scenario))
        )
        namespace = scenario.namespace or base.namespace
        manifests, changes = list(base.manifests), self._parse_changes(base.changes, base.context)
        for axis_value in axis_values:
            source, context = (
                (axis_value.scenario, axis_value.scenario.context)
                if axis_value.scenario
                else (axis_value, base.context)
            )
            manifests += source.manifests
            changes += self._parse_changes(source.changes, context)
        question = SimulationQuestion.of(
            scenario,
            manifests=(),
            changes=changes,
            change_texts=None,
            namespace=namespace,
            ignore_pending=scenario.ignore_pending or base.ignore_pending,
        )
        manifest_set = self._manifest_set_index(tuple(manifests), namespace, cluster)
        expectations = next(
            (e for e in (scenario.expectations, base.expectations) if e != Expectations()), None
        )
        if expectations is not None:
            expectations = self._cached(repr(expectations), partial(with_files_loaded, expectations))
        seed = next((axis_value.seed for axis_value in axis_values if axis_value.seed is not None), None)
        return Trial(
            grid_index,
            values,
            cluster,
            manifest_set,
            question,
            expectations or _ALL_PODS_SCHEDULABLE,
            seed,
            allowed_caveats=allowed_by(scenario),
        )

    def _cluster_index(
        self,
        paths: tuple[str, ...],
        axis_values: Sequence[AxisValue],
        autoscaling: ScenarioAutoscaling,
        allowed: tuple[str, ...],
    ) -> int:
        scheduler_values = [
            axis_value
            for axis_value in axis_values
            if axis_value.scheduler or axis_value.version or axis_value.weights
        ]
        key = (
            paths,
            autoscaling,
            allowed,
            *(
                (axis_value.scheduler, axis_value.version, tuple(axis_value.weights.items()))
                for axis_value in scheduler_values
            ),
        )

        def make() -> int:
            scheduler = self._scheduler
            for axis_value in scheduler_values:
                if axis_value.scheduler:
                    file_settings = self._cached(
                        axis_value.scheduler, partial(read_scheduler_settings, axis_value.scheduler)
                    )
                    scheduler = replace(scheduler, path=file_settings.path, document=file_settings.document)
                if axis_value.version:
                    scheduler = replace(scheduler, version=axis_value.version)
                scheduler = replace(scheduler, weights={**scheduler.weights, **axis_value.weights})
            cluster = self._make_cluster(paths, scheduler)
            for overrides in dict.fromkeys((self._base_scenario.autoscaling, autoscaling)):
                cluster = with_scenario_autoscaling(cluster, overrides)
            if cluster.transport is not None:
                cluster = replace(cluster, transport=CountingTransport(cluster.transport))
            self.shared_inputs.clusters.append(
                cluster.with_allowed_caveats(*self._base_scenario.allow_caveats, *allowed)
            )
            return len(self.shared_inputs.clusters) - 1

        return self._cached(key, make)

    def _manifest_set_index(self, paths: tuple[str, ...], namespace: str | None, cluster: int) -> int:
        def make() -> int:
            manifest_set = read_manifests(
                self.shared_inputs.clusters[cluster], paths, namespace=namespace, observer=self._observer
            )
            self.shared_inputs.manifest_sets.append(manifest_set)
            return len(self.shared_inputs.manifest_sets) - 1

        # The key includes the cluster, because pod group validation depends on its version.
        return self._cached((paths, namespace, cluster if paths else None), make)

    def _parse_changes(self, changes: Sequence[RawChange], context: ChangeContext) -> list[Change]:
        def parse(kind: str, argument: str) -> list[Change]:
            return parse_change(kind, argument, context)

        parsed: list[Change] = []
        for kind, argument in changes:
            if isinstance(argument, str):
                parsed += self._cached((kind, argument, context), partial(parse, kind, argument))
            else:
                parsed.append(context.patch(argument))
        return parsed

    def _cached(self, key: object, make: Callable[[], T]) -> T:
        """Call `make` once per key, caching its result or its `KschedError`."""
        if key not in self._cache:
            try:
                self._cache[key] = make()
            except KschedError as error:
                self._cache[key] = error
        cached = self._cache[key]
        if isinstance(cached, KschedError):
            raise cached
        return cast("T", cached)


def _extender_costs(shared: SharedInputs, trials: Sequence[Trial]) -> list[ExtenderCost]:
    """Estimate the number of requests to each extender. Invalid scenarios send none."""
    cache: dict[object, dict[str, int]] = {}
    requests_by_url: dict[str, int] = {}
    for trial in trials:
        cluster, manifest_set = shared.clusters[trial.cluster], shared.manifest_sets[trial.manifest_set_index]
        key = (trial.cluster, trial.manifest_set_index, repr(trial.question.changes))
        if key not in cache:
            try:
                cache[key] = {
                    extender.url_prefix: count
                    for extender, count in extender_request_estimates(cluster, manifest_set, trial)
                }
            except KschedError:
                cache[key] = {}
        for url, count in cache[key].items():
            requests_by_url[url] = requests_by_url.get(url, 0) + count
    return [ExtenderCost(url=url, requests=count) for url, count in requests_by_url.items()]


def _out_of_tree_modules(shared: SharedInputs) -> list[ModuleType]:
    """Return the modules of out-of-tree plugins."""
    plugins = {
        plugin
        for cluster in shared.clusters
        for name, plugin in cluster.scheduler.registry.items()
        if name not in IN_TREE
    }
    return [sys.modules[name] for name in sorted({plugin.__module__ for plugin in plugins})]
