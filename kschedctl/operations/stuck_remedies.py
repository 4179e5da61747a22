"""Fixes for the workloads that are stuck now, from the search that `simulate` and `gate` use."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import Final

from kschedctl.advice.best_effort import best_effort
from kschedctl.advice.remedy import Review
from kschedctl.advice.remedy_parts import FailedPart
from kschedctl.objects.core import ResourceQuota
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.prepared import PreparedSimulation
from kschedctl.operations.remedies import remedies_for
from kschedctl.operations.simulate import SimulationQuestion, simulate_with_report
from kschedctl.reports.suggest.remedies import RemedyReport
from kschedctl.simulation.api_state import ApiState, AppliedWorkload
from kschedctl.simulation.modes import RolloutMode
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.orders import Question
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey

_MAX_PODS_TO_SIMULATE: Final = 2000
_MAX_QUOTA_SEARCHES: Final = 3

_Run = tuple[PreparedSimulation, SimulationResult]


@dataclass(frozen=True, slots=True)
class _Retry(Change):
    """Let controllers create their missing pods and continue their rollouts."""

    workloads: Sequence[WorkloadKey]

    def apply(self, world: ApiState) -> None:
        for key in self.workloads:
            if (workload := world.ownership.workload(key)) is not None:
                world.deployed.setdefault(key, AppliedWorkload(RolloutMode.ROLLING, workload))


class StuckRemedies:
    """Simulates a cluster as it is, and searches for what gets some of its workloads their pods."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._is_affordable = cluster.options.fixes and len(cluster.session.pending()) <= _MAX_PODS_TO_SIMULATE
        self._unchanged: _Run | None = None
        self._by_refused: dict[tuple[WorkloadKey, ...], list[RemedyReport]] = {}

    def for_pending(self, workloads: Collection[WorkloadKey]) -> list[RemedyReport]:
        """Return the remedies for workloads with unschedulable pods."""
        if not self._is_affordable:
            return []
        self._unchanged = self._unchanged or self._simulate()
        return _search(self._unchanged, workloads)

    def for_refused(self, workloads: tuple[WorkloadKey, ...]) -> list[RemedyReport]:
        """Return the remedies for the workloads of one namespace that a quota refuses."""
        if workloads not in self._by_refused:
            can_search = self._is_affordable and len(self._by_refused) < _MAX_QUOTA_SEARCHES
            has_quotas = self._cluster.session.cluster.objects.has_any(ResourceQuota)
            self._by_refused[workloads] = self._search_refused(workloads) if can_search and has_quotas else []
        return self._by_refused[workloads]

    @best_effort
    def _search_refused(self, workloads: Sequence[WorkloadKey]) -> list[RemedyReport]:
        run = self._simulate(_Retry(workloads))
        # A simulation that does not reproduce every refusal cannot verify a fix for it.
        is_reproduced = {pod.workload for pod in run[1].unscheduled if pod.blocked_by_quota}.issuperset(workloads)
        return _search(run, workloads) if is_reproduced else []

    def _simulate(self, *changes: Change) -> _Run:
        question = SimulationQuestion(changes=changes, change_texts=())
        prepared = PreparedSimulation.read(self._cluster, question)
        return prepared, simulate_with_report(self._cluster, question, prepared.release, repeats=False).result


def _search(run: _Run, workloads: Collection[WorkloadKey]) -> list[RemedyReport]:
    prepared, result = run
    part = FailedPart(Question(), lambda pod: pod.workload in workloads)
    fixes = remedies_for(
        prepared,
        prepared.scheduling,
        result,
        part.question,
        lambda each, _: Review([part] if part.problem(each) else []),
    )
    return [each.remedy for each in fixes]
