"""Estimate how many nodes of one template some pods need (upstream BinpackingNodeEstimator)."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

import numpy as np

from kschedctl.autoscaling.cluster_autoscaler.groups import allocatable_of
from kschedctl.autoscaling.cluster_autoscaler.trial import TrialCluster
from kschedctl.autoscaling.results import NewNode
from kschedctl.cluster.pods import PodRecord
from kschedctl.framework.status import Code
from kschedctl.framework.versions.cluster_autoscaler import AutoscalerFacts
from kschedctl.objects.well_known import HOSTNAME


def estimate(
    trial: TrialCluster,
    template: NewNode,
    classes: Sequence[Sequence[PodRecord]],
    max_nodes: int,
    facts: AutoscalerFacts,
) -> list[list[PodRecord]]:
    """Pack classes of equivalent pods, largest first, and return the pods of each node that received any."""
    allocatable = allocatable_of(template.node)

    def size(pods: Sequence[PodRecord]) -> float:
        requests = pods[0].pod_class.requests
        return sum(requests.get(r, 0) / allocatable[r] for r in ("cpu", "memory") if allocatable.get(r))

    in_batches = not any(HOSTNAME in spread_keys(pods[0]) for pods in classes)
    packer = _BinPacker(trial, template, max_nodes, facts, in_batches=in_batches)
    with trial.fork():
        for pods in sorted(classes, key=size, reverse=True):
            packer.pack(pods)
    return list(packer.pods_on.values())


def spread_keys(pod: PodRecord) -> list[str]:
    """Return the topology keys of a pod's hard spread constraints, to which even empty nodes matter."""
    constraints = pod.pod.spec.topology_spread_constraints
    return [c.topology_key for c in constraints if c.when_unsatisfiable == "DoNotSchedule"]


class _BinPacker:
    """One estimate. Adding nodes rebuilds the node table, so `in_batches` adds some before they are opened."""

    def __init__(
        self,
        trial: TrialCluster,
        template: NewNode,
        max_nodes: int,
        facts: AutoscalerFacts,
        *,
        in_batches: bool,
    ) -> None:
        self._trial, self._template, self._max_nodes = trial, template, max_nodes
        self._facts, self._in_batches = facts, in_batches
        self.pods_on: dict[str, list[PodRecord]] = {}
        self._names: list[str] = []
        self._rows = np.zeros(0, np.int64)
        self._opened = 0
        self._next_row = 0
        self._is_exhausted = False

    def pack(self, pods: Sequence[PodRecord]) -> None:
        remaining = deque(pods)
        while remaining and self._opened and self._place(remaining[0], slice(self._opened)):
            remaining.popleft()
        while remaining and not self._is_exhausted and self._place_on_new_node(remaining[0]):
            remaining.popleft()

    def _place_on_new_node(self, pod: PodRecord) -> bool:
        if self._opened:
            last = self._names[self._opened - 1]
            if self._place_on_last(pod) or (self._exceeds_skew(pod, last) and self._place(pod, None)):
                return True
            if last not in self.pods_on:
                return False
        if self._opened >= self._max_nodes:
            self._is_exhausted = True
            return False
        self._open_node()
        return self._place_on_last(pod)

    def _exceeds_skew(self, pod: PodRecord, node: str) -> bool:
        if not self._facts.estimates_hostname_spread or HOSTNAME not in spread_keys(pod):
            return False
        (status,) = self._trial.rejections(pod, [node])
        return status is not None and (status.plugin, status.code) == (
            "PodTopologySpread",
            Code.UNSCHEDULABLE,
        )

    def _open_node(self) -> None:
        if self._opened == len(self._names):
            count = min(self._opened // 2 + 2, self._max_nodes - self._opened) if self._in_batches else 1
            self._names += self._trial.add_nodes([self._template] * count)
            self._rows = np.array([self._trial.cluster.nodes.row_of[name] for name in self._names])
        self._opened += 1

    def _place_on_last(self, pod: PodRecord) -> bool:
        return self._place(pod, slice(self._opened - 1, self._opened), resume=False)

    def _place(self, pod: PodRecord, new_nodes: slice | None, *, resume: bool = True) -> bool:
        """Search some of the new nodes, or all nodes, circularly from the last match."""
        trial, evaluation = self._trial, self._trial.evaluate(pod)
        rows = trial.cluster.nodes.rows if new_nodes is None else self._rows[new_nodes]
        rows = rows[trial.feasible(evaluation)[rows]]
        if not len(rows):
            return False
        row = int(rows[np.searchsorted(rows, self._next_row) % len(rows)])
        if resume:
            self._next_row = row + 1
        trial.place(pod, row, evaluation)
        self.pods_on.setdefault(trial.cluster.nodes.names[row], []).append(pod)
        return True
