"""A naive reference for preemption: one node and one victim at a time, on the real cluster state.

It shares only Go's sort with `scheduler.preemption`, and that sort has its own tests. All plugins are rerun
from PreFilter after every removal and reprieve.
"""

from __future__ import annotations

from dataclasses import dataclass

import numpy as np

from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.start_times import NO_START_TIME, parse_start_time
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.framework.runtime import Framework
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.go.sort import go_sort
from kschedctl.objects.selectors import SelectorError, parse_label_selector


@dataclass(frozen=True)
class Expected:
    """The expected result of preemption.

    Attributes:
        candidates: Maps a node row to its victims in order, and to the victims that violate a PDB.
        failed: Maps a node row to the reason it is not a candidate.
        chosen: Rows that may be selected, sorted by name.
    """

    candidates: dict[int, tuple[tuple[int, ...], frozenset[int]]]
    failed: dict[int, Status]
    chosen: tuple[int, ...]


def expected(decision: Decision) -> Expected:
    """Evaluate preemption on every potential node of a decision that found no feasible node."""
    assert decision.framework is not None
    cluster = decision.cluster
    oracle = _Oracle(decision.framework, decision.pod, cluster)
    candidates = {}
    failed = {}
    for row in range(cluster.nodes.count):
        status = decision.row_status(row)
        assert status is not None
        if status.code is not Code.UNSCHEDULABLE:
            continue
        start = cluster.mark()
        result = oracle.victims_on(row)
        cluster.undo_to(start)
        if isinstance(result, Status):
            failed[row] = result
        else:
            candidates[row] = result
    return Expected(candidates, failed, oracle.choice(candidates))


class _Oracle:
    def __init__(self, framework: Framework, pod: PodRecord, cluster: ClusterState) -> None:
        self.framework = framework
        self.pod = pod
        self.cluster = cluster

    def victims_on(self, row: int) -> tuple[tuple[int, ...], frozenset[int]] | Status:
        cluster = self.cluster
        lower = [pod for pod in cluster.usage.pods[row] if self.priority(pod) < self.pod.priority]
        if not lower:
            return Status(Code.UNRESOLVABLE, ("No preemption victims found for incoming pod",))
        for pod in lower:
            cluster.remove(pod)
        if (refused := self.refused(row)) is not None:
            return refused
        important = self.by_importance(lower)
        breaking = self.breaking(important)
        others = [pod for pod in important if pod not in breaking]
        victims = []
        for pod in [*(pod for pod in important if pod in breaking), *others]:
            before = cluster.mark()
            cluster.assume(pod, row)
            if self.refused(row) is not None:
                cluster.undo_to(before)
                victims.append(pod)
        if breaking and others:
            victims = self.by_importance(victims)
        return tuple(victims), frozenset(victims) & breaking

    def priority(self, pod: int) -> int:
        return self.cluster.pods.records[pod].pod.spec.priority or 0

    def start(self, pod: int) -> int:
        return parse_start_time(self.cluster.pods.records[pod].pod.status.start_time)

    def refused(self, row: int) -> Status | None:
        """Return why the pod does not fit, with or without the pods nominated to the node."""
        name = self.cluster.nodes.names[row]
        nominated = [
            other
            for other in self.cluster.nominations.get(name, ())
            if other != self.pod.id and self.priority(other) >= self.pod.priority
        ]
        if nominated:
            before = self.cluster.mark()
            for other in nominated:
                self.cluster.assume(other, row)
            refused = self.status(row)
            self.cluster.undo_to(before)
            if refused is not None:
                return refused
        return self.status(row)

    def status(self, row: int) -> Status | None:
        phase = self.framework.run_pre_filter_plugins(self.pod, self.cluster)
        assert phase.status is None
        rows = Rows(self.cluster, np.array([row]))
        return self.framework.run_filter_plugins(self.pod, phase, rows).row_status(0)

    def by_importance(self, pods: list[int]) -> list[int]:
        ordered = list(pods)

        def less(x: int, y: int) -> bool:
            if self.priority(x) != self.priority(y):
                return self.priority(x) > self.priority(y)
            return self.start(x) < self.start(y) or self.start(x) == self.start(y) == NO_START_TIME

        go_sort(ordered, less)
        return ordered

    def breaking(self, important: list[int]) -> frozenset[int]:
        result = set()
        for budget in self.cluster.objects.all(PodDisruptionBudget).values():
            left = budget.status.disruptions_allowed
            for pod in important:
                record = self.cluster.pods.records[pod]
                if not covers(budget, record) or record.name in budget.status.disrupted_pods:
                    continue
                left -= 1
                if left < 0:
                    result.add(pod)
        return frozenset(result)

    def choice(self, candidates: dict[int, tuple[tuple[int, ...], frozenset[int]]]) -> tuple[int, ...]:
        def top_start(victims: tuple[int, ...]) -> int:
            highest = max(map(self.priority, victims))
            return min(self.start(pod) for pod in victims if self.priority(pod) == highest)

        criteria = (
            lambda row: len(candidates[row][1]),
            lambda row: self.priority(candidates[row][0][0]),
            lambda row: sum(self.priority(pod) + 2147483648 for pod in candidates[row][0]),
            lambda row: len(candidates[row][0]),
            lambda row: -top_start(candidates[row][0]),
        )
        left = list(candidates)
        for criterion in criteria:
            best = min(map(criterion, left), default=0)
            left = [row for row in left if criterion(row) == best]
        return tuple(sorted(left, key=lambda row: self.cluster.nodes.names[row]))


def covers(budget: PodDisruptionBudget, record: PodRecord) -> bool:
    """Check whether a PDB selects a pod. Pods without labels and empty selectors never match."""
    try:
        selector = parse_label_selector(budget.spec.selector)
    except SelectorError:
        return False
    return (
        budget.namespace == record.namespace
        and bool(record.pod.labels)
        and bool(selector.requirements)
        and not selector.matches_nothing
        and selector.matches(record.pod.labels)
    )


def actual_result(decision: Decision) -> Expected:
    """Return the actual result in the oracle's format."""
    result = decision.preemption
    assert result is not None
    candidates = {row: (c.victims, c.violating_victims) for row, c in result.candidates.items()}
    return Expected(candidates, dict(result.failed), result.best_rows)
