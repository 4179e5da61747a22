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
from kschedctl.parallel import ALONE, Workers, each
from kschedctl.plugins.registry import IN_TREE
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.gate import allowed_by, with_scenario_autoscaling
from kschedctl.questions.manifests import read_manifests
from kschedctl.questions.prepared import head_of
from kschedctl.questions.scheduler import WrittenScheduler, written_scheduler
from kschedctl.questions.simulate import SimulationQuestion
from kschedctl.questions.trial_results import TrialResults
from kschedctl.questions.trials import CountedTransport, Keys, SharedInputs, Trial, broken, costs, run_trial
from kschedctl.reports.sweep.build import sweep_report
from kschedctl.reports.sweep.model import ExtenderCost, SweepMap, SweepReport, SweepTrial
from kschedctl.sources.load import Loaded, load
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.change_text import parse_change
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.scenarios.purchases import with_files_loaded
from kschedctl.whatif.scenarios.scenario import ALL, Expectations, Scenario, ScenarioAutoscaling
from kschedctl.whatif.sweeps.grid import Axis, Setting, WrittenChange, combinations, in_order, load_sweep

T = TypeVar("T")

ClusterOf = Callable[[tuple[str, ...], WrittenScheduler], Cluster]
"""Builds a cluster from paths and a scheduler. The paths are empty for a sweep that names no cluster."""

_ALL_FIND_A_NODE: Final = Expectations(schedulable=ALL)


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

    workers: Workers = ALONE
    results: str | None = None
    resume: bool = False
    plan_only: bool = False
    shown: SweepMap = SweepMap()
    ignore_pending: bool = False


_AT_ONCE: Final = SweepQuestion()


def sweep(
    file: str,
    cluster_of: ClusterOf,
    question: SweepQuestion = _AT_ONCE,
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
    found = load_sweep(file, stdin)
    written = scheduler or written_scheduler()
    home = cluster_of(found.base.cluster, written)
    axes = found.axes(home.objects)
    _check_map(question.shown, axes)
    base = replace(found.base, ignore_pending=question.ignore_pending or found.base.ignore_pending)
    table = _Preparing(base, cluster_of, written, observer)
    allowed = allowed_by(base)
    done: dict[int, SweepTrial] = {}
    trials: list[Trial] = []
    for place, settings in enumerate(combinations(axes)):
        values = tuple(setting.label for setting in settings)
        try:
            trials.append(table.trial(place, values, in_order(axes, settings)))
        except KschedError as error:
            done[place] = broken(values, error)
    total = len(trials) + len(done)
    keys = Keys(table.shared)
    trials = [replace(trial, key=keys.key(trial)) for trial in trials]
    with TrialResults(question.results, resume=question.resume) as results:
        known = {
            t.place: replace(results.known[t.key], values=list(t.values))
            for t in trials
            if t.key in results.known
        }
        left = [trial for trial in trials if trial.place not in known]
        extenders = _costs(table.shared, left)
        for cost in extenders:
            observer.warning(f"{len(left)} scenarios send about {cost.requests:,} requests to {cost.url}")
        done |= known
        if not question.plan_only:
            # Group scenarios by cluster and scheduler, so that workers can reuse their caches.
            left.sort(key=lambda trial: trial.cluster)
            modules = _own_modules(table.shared)
            for came in each(run_trial, table.shared, left, question.workers, by_value=modules):
                results.keep(came)
                done[came.place] = came.trial
                observer.progress("scenarios", len(done), total)
    allowed = sorted({*allowed, *_allowed_throughout(trials, done)})
    return sweep_report(
        found,
        home.scheduler_summary(None),
        head_of(home.with_allowed_caveats(*allowed)).cluster,
        axes,
        [] if question.plan_only else [done[place] for place in range(total)],
        scenarios=total,
        resumed=len(known),
        extenders=extenders,
        shown=question.shown,
        allowed_caveats=allowed,
    )


def _allowed_throughout(trials: Sequence[Trial], done: Mapping[int, SweepTrial]) -> set[str]:
    """Return the ids of the caveats that are accepted by every scenario in which they count."""
    counting = {
        caveat.code
        for trial in trials
        if trial.place in done
        for caveat in done[trial.place].caveats
        if caveat.may_change_answer and caveat.code not in trial.allowed_caveats
    }
    return {code for trial in trials for code in trial.allowed_caveats} - counting


def clusters_at(*paths: str) -> ClusterOf:
    """Return a cluster loader for `sweep` that defaults to these paths and reads each input once."""
    read: dict[tuple[str, ...], Loaded] = {}

    def cluster_of(own: tuple[str, ...], scheduler: WrittenScheduler) -> Cluster:
        where = own or paths
        if where not in read:
            read[where] = load(where)
        return Cluster.of(read[where], where, scheduler)

    return cluster_of


def _check_map(shown: SweepMap, axes: Sequence[Axis]) -> None:
    names = [axis.name for axis in axes]
    for wanted in (shown.rows, shown.columns):
        if wanted is not None and wanted not in names:
            raise UsageError(f"axis {wanted!r} not found", hint=f"The axes are {', '.join(names)}.")
    if shown.rows is not None and shown.rows == shown.columns:
        raise UsageError("a heat map needs two different axes", hint="Name another axis for the columns.")


class _Preparing:
    """Prepares scenarios and their shared inputs. Each file is read once, even if it is invalid."""

    def __init__(
        self, base: Scenario, cluster_of: ClusterOf, scheduler: WrittenScheduler, observer: Observer
    ) -> None:
        self.shared = SharedInputs([], [])
        self._base = base
        self._cluster_of = cluster_of
        self._scheduler = scheduler
        self._observer = observer
        self._known: dict[object, object] = {}

    def trial(self, place: int, values: tuple[str, ...], settings: Sequence[Setting]) -> Trial:
        """Build a scenario by applying settings in order.

        Raises:
            KschedError: One of its inputs is invalid.
        """
        base = self._base
        model = next((one.scenario for one in settings if one.scenario is not None), base)
        cluster = self._cluster(
            model.cluster or base.cluster, settings, model.autoscaling, tuple(allowed_by(model))
        )
        namespace = model.namespace or base.namespace
        manifests, changes = list(base.manifests), self._parsed(base.changes, base.context)
        for one in settings:
            source, context = (one.scenario, one.scenario.context) if one.scenario else (one, base.context)
            manifests += source.manifests
            changes += self._parsed(source.changes, context)
        question = SimulationQuestion.of(
            model,
            manifests=(),
            changes=changes,
            change_texts=None,
            namespace=namespace,
            ignore_pending=model.ignore_pending or base.ignore_pending,
        )
        release = self._release(tuple(manifests), namespace, cluster)
        expectations = next((e for e in (model.expectations, base.expectations) if e != Expectations()), None)
        if expectations is not None:
            expectations = self._once(repr(expectations), partial(with_files_loaded, expectations))
        seed = next((one.seed for one in settings if one.seed is not None), None)
        return Trial(
            place,
            values,
            cluster,
            release,
            question,
            expectations or _ALL_FIND_A_NODE,
            seed,
            allowed_caveats=allowed_by(model),
        )

    def _cluster(
        self,
        paths: tuple[str, ...],
        settings: Sequence[Setting],
        autoscaling: ScenarioAutoscaling,
        allowed: tuple[str, ...],
    ) -> int:
        chosen = [one for one in settings if one.scheduler or one.version or one.weights]
        key = (
            paths,
            autoscaling,
            allowed,
            *((one.scheduler, one.version, tuple(one.weights.items())) for one in chosen),
        )

        def make() -> int:
            scheduler = self._scheduler
            for one in chosen:
                if one.scheduler:
                    other = self._once(one.scheduler, partial(written_scheduler, one.scheduler))
                    scheduler = replace(scheduler, path=other.path, document=other.document)
                if one.version:
                    scheduler = replace(scheduler, version=one.version)
                scheduler = replace(scheduler, weights={**scheduler.weights, **one.weights})
            cluster = self._cluster_of(paths, scheduler)
            for overrides in dict.fromkeys((self._base.autoscaling, autoscaling)):
                cluster = with_scenario_autoscaling(cluster, overrides)
            if cluster.transport is not None:
                cluster = replace(cluster, transport=CountedTransport(cluster.transport))
            self.shared.clusters.append(cluster.with_allowed_caveats(*self._base.allow_caveats, *allowed))
            return len(self.shared.clusters) - 1

        return self._once(key, make)

    def _release(self, paths: tuple[str, ...], namespace: str | None, cluster: int) -> int:
        def make() -> int:
            release = read_manifests(
                self.shared.clusters[cluster], paths, namespace=namespace, observer=self._observer
            )
            self.shared.releases.append(release)
            return len(self.shared.releases) - 1

        # The key includes the cluster, because pod group validation depends on its version.
        return self._once((paths, namespace, cluster if paths else None), make)

    def _parsed(self, changes: Sequence[WrittenChange], context: ChangeContext) -> list[Change]:
        def parse(kind: str, what: str) -> list[Change]:
            return parse_change(kind, what, context)

        found: list[Change] = []
        for kind, what in changes:
            if isinstance(what, str):
                found += self._once((kind, what, context), partial(parse, kind, what))
            else:
                found.append(context.patch(what))
        return found

    def _once(self, key: object, make: Callable[[], T]) -> T:
        """Call `make` once per key, caching its result or its `KschedError`."""
        if key not in self._known:
            try:
                self._known[key] = make()
            except KschedError as error:
                self._known[key] = error
        found = self._known[key]
        if isinstance(found, KschedError):
            raise found
        return cast("T", found)


def _costs(shared: SharedInputs, trials: Sequence[Trial]) -> list[ExtenderCost]:
    """Estimate the number of requests to each extender. Invalid scenarios send none."""
    known: dict[object, dict[str, int]] = {}
    sums: dict[str, int] = {}
    for trial in trials:
        cluster, release = shared.clusters[trial.cluster], shared.releases[trial.release]
        key = (trial.cluster, trial.release, repr(trial.question.changes))
        if key not in known:
            try:
                known[key] = {one.url_prefix: count for one, count in costs(cluster, release, trial)}
            except KschedError:
                known[key] = {}
        for url, count in known[key].items():
            sums[url] = sums.get(url, 0) + count
    return [ExtenderCost(url=url, requests=count) for url, count in sums.items()]


def _own_modules(shared: SharedInputs) -> list[ModuleType]:
    """Return the modules of out-of-tree plugins."""
    plugins = {
        plugin
        for cluster in shared.clusters
        for name, plugin in cluster.scheduler.registry.items()
        if name not in IN_TREE
    }
    return [sys.modules[name] for name in sorted({plugin.__module__ for plugin in plugins})]
