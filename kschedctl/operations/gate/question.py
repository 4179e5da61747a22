"""The question of a gate. Its scenarios are decided here, both as they are written and with each fix."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, BinaryIO

from msgspec.structs import replace

from kschedctl.diagnosis.advice.search_budget import current_budget
from kschedctl.errors import KschedError
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.gate.buffers import BufferedPipes, BufferedStream, with_texts
from kschedctl.operations.gate.clusters import ScenarioClusters
from kschedctl.operations.gate.helm_history import in_every_history
from kschedctl.operations.gate.request import GateRequest, paths_named_by, unused_paths, with_request
from kschedctl.operations.gate.runs import GateRuns, ScenarioRun
from kschedctl.operations.gate.scenario import ScenarioDecision, decide_scenario
from kschedctl.operations.simulate.api import SimulationQuestion
from kschedctl.parallel import Workers
from kschedctl.sources.files.content import STDIN, RenderedManifests
from kschedctl.sources.manifests.charts import is_chart
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.scenarios.loss_trials import LossMeasurement
from kschedctl.whatif.scenarios.scenario import Scenario
from kschedctl.whatif.scenarios.shared_trials import SharedTrials

if TYPE_CHECKING:
    from kschedctl.gitops.charts.values import ValueChange
    from kschedctl.operations.gate.charts.runner import ChartRunner
    from kschedctl.operations.gate.repository.runner import RepositoryRunner


class GateQuestion:
    """The scenarios of a gate, and what they share. Decide them only within `checked_out`.

    Attributes:
        scenarios: The scenarios as they are written.
        clusters: Their clusters.
        stdin: The content for the path `-`.
        charts: What renders the charts, if a scenario has one.
        checkout: What renders the manifests, if they are in a repository.

    Raises:
        UsageError: Helm's options are given without a chart.
        InputError: A values file cannot be read.
    """

    def __init__(
        self,
        request: GateRequest,
        scenarios: Sequence[Scenario],
        clusters: ScenarioClusters,
        stdin: BinaryIO | None,
        workers: Workers,
    ) -> None:
        self._request = request
        self._workers = workers
        self._pipes = BufferedPipes()
        self._loss_trials: defaultdict[str, SharedTrials[LossMeasurement]] = defaultdict(SharedTrials)
        self._unused_paths = unused_paths(request.manifests, scenarios)
        self.scenarios = scenarios
        self.clusters = clusters
        self.stdin = BufferedStream(None if STDIN in request.files else stdin)  # The scenarios have used it up.
        self.charts = None if request.repository else self._chart_runner()
        self.checkout: RepositoryRunner | None = None

    def _chart_runner(self) -> ChartRunner | None:
        helm = self._request.helm
        paths = [*self._request.manifests, *self._request.base, *paths_named_by(self.scenarios)]
        if not any(map(is_chart, paths)):
            helm.refuse_without_chart(paths)
            return None
        from kschedctl.operations.gate.charts.runner import ChartRunner  # slow to import

        return ChartRunner(helm, self.stdin.reopen() if STDIN in helm.values_files else None)

    @contextmanager
    def checked_out(self, observer: Observer) -> Iterator[None]:
        """Keep both revisions of the repository, if there is one, in temporary files during a block."""
        request = self._request
        if request.repository is None:
            yield
            return
        from kschedctl.operations.gate.repository.runner import repository_runner  # slow to import

        with repository_runner(request.manifests, request.repository, request.helm, observer) as self.checkout:
            yield

    def decide(self, scenario: Scenario, observer: Observer) -> ScenarioDecision:
        """Decide a scenario for all alternatives.

        Raises:
            KschedError: It cannot be run.
        """
        self._loss_trials.clear()  # Those of many scenarios would take too much memory.
        return self._in_every_history(*self._inputs(scenario), observer)

    def decide_with(
        self,
        scenario: Scenario,
        changes: Sequence[Change],
        values: Sequence[ValueChange] = (),
        texts: Mapping[str, str] | None = None,
    ) -> ScenarioDecision:
        """Like `decide`, but silently and with a fix: further `changes`, a chart's `values` or files' `texts`."""
        effective, question, cluster = self._inputs(scenario, texts)
        question = replace(question, changes=[*question.changes, *changes], change_texts=None)
        return self._in_every_history(effective, question, cluster.without_fixes(), SILENT, values)

    def trial(
        self,
        scenario: Scenario,
        changes: Sequence[Change],
        values: Sequence[ValueChange] = (),
        texts: Mapping[str, str] | None = None,
    ) -> ScenarioRun:
        """Like `decide_with`, but an error is a result, and the run is charged to the budget.

        Raises:
            OutOfBudgetError: The budget does not cover it.
        """
        current_budget().charge_question()
        if values or texts:
            current_budget().charge_rendering()
        try:
            return self.decide_with(scenario, changes, values, texts).run
        except KschedError as error:
            return ScenarioRun(scenario, error=error)

    def trial_of_all(self, changes: Sequence[Change], texts: Mapping[str, str] | None = None) -> GateRuns:
        """Decide every scenario with a fix."""
        return GateRuns([self.trial(scenario, changes, texts=texts) for scenario in self.scenarios])

    def _inputs(
        self, scenario: Scenario, texts: Mapping[str, str] | None = None
    ) -> tuple[Scenario, SimulationQuestion, Cluster]:
        """Return a scenario with the manifests to read, what it simulates, and its cluster."""
        effective = with_request(scenario, self._request)
        manifests = self._pipes.rereadable(effective.manifests)
        base = self._pipes.rereadable(effective.base)
        effective = replace(effective, manifests=manifests, base=base)
        question = self._simulation_question(effective)
        if self.checkout and not scenario.manifests:
            effective = self.checkout.rendered(effective, self.clusters.loaded(scenario), texts)
        elif texts and not self.checkout:
            effective = replace(effective, manifests=with_texts(effective.manifests, texts))
        # A pull request that deploys nothing passes in any cluster, so the snapshot's age has no say.
        counts_age = bool(question.changes) or not _reaches_no_application(effective)
        return effective, question, self.clusters.prepared(scenario, counts_age=counts_age)

    def _simulation_question(self, scenario: Scenario) -> SimulationQuestion:
        request = self._request
        shared = SimulationQuestion.of(request.shared, namespace=scenario.namespace)
        question = shared.over(question_of(scenario))
        is_about_release = question.is_about_change and bool(scenario.manifests) and not request.ignore_pending
        # With changes, all pods must be scheduled, and that would include the refused pods of other workloads.
        return replace(question, retries_refused=is_about_release and not question.changes)

    def _in_every_history(
        self,
        scenario: Scenario,
        question: SimulationQuestion,
        cluster: Cluster,
        observer: Observer,
        values: Sequence[ValueChange] = (),
    ) -> ScenarioDecision:
        if self.charts:
            expected = self.charts.decide(scenario, question, cluster, observer, self._in_one_history, values)
        else:
            expected = self._in_one_history(scenario, question, cluster, observer)
        return in_every_history(expected)

    def _in_one_history(
        self, scenario: Scenario, question: SimulationQuestion, cluster: Cluster, observer: Observer
    ) -> ScenarioDecision:
        return decide_scenario(
            scenario,
            question,
            cluster,
            self.stdin.reopen,
            observer,
            self._workers,
            self._unused_paths,
            self._loss_trials[scenario.name],
            only_new=self._request.only_new,
            only_shown_fixes=self._request.only_shown_fixes and len(self.scenarios) <= 1,
        )


def question_of(scenario: Scenario) -> SimulationQuestion:
    """Return what a scenario simulates."""
    return SimulationQuestion.of(scenario, changes=scenario.parsed_changes(), change_texts=scenario.change_texts())


def _reaches_no_application(scenario: Scenario) -> bool:
    """Return whether a repository has rendered nothing for either revision, not even what it had to leave out."""
    paths = (*scenario.manifests, *scenario.base)
    return bool(paths) and all(isinstance(path, RenderedManifests) and not path.content for path in paths)
