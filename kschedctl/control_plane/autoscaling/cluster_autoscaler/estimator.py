"""Estimate how many nodes of one template some pods need (upstream BinpackingNodeEstimator)."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence

import numpy as np

from kschedctl.control_plane.autoscaling.cluster_autoscaler.cluster_snapshot import ClusterSnapshot
from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups import node_allocatable
from kschedctl.control_plane.autoscaling.cluster_autoscaler.spare_nodes import spread_keys
from kschedctl.control_plane.autoscaling.results import NewNode
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.control_plane.scheduler.framework.versions.cluster_autoscaler import AutoscalerBehavior
from kschedctl.objects.well_known import HOSTNAME


def estimate_nodes(
    snapshot: ClusterSnapshot,
    template: NewNode,
    pod_groups: Sequence[Sequence[PodRecord]],
    max_nodes: int,
    version_rules: AutoscalerBehavior,
) -> list[list[PodRecord]]:
    """Pack classes of equivalent pods, largest first, and return the pods of each node that received any."""
    allocatable = node_allocatable(template.node)

    def pod_score(pods: Sequence[PodRecord]) -> float:
        requests = pods[0].pod_class.requests
        return sum(requests.get(name, 0) / allocatable[name] for name in ("cpu", "memory") if allocatable.get(name))

    in_batches = not any(HOSTNAME in spread_keys(pods[0]) for pods in pod_groups)
    bin_packer = _BinPacker(snapshot, template, max_nodes, version_rules, in_batches=in_batches)
    with snapshot.fork():
        for pods in sorted(pod_groups, key=pod_score, reverse=True):
            bin_packer.pack(pods)
    return list(bin_packer.pods_by_node.values())


class _BinPacker:
    """One estimate. Adding nodes rebuilds the node table, so `in_batches` adds some before they are opened."""

    def __init__(
        self,
        snapshot: ClusterSnapshot,
        template: NewNode,
        max_nodes: int,
        version_rules: AutoscalerBehavior,
        *,
        in_batches: bool,
    ) -> None:
        self._snapshot = snapshot
        self._template = template
        self._max_nodes = max_nodes
        self._version_rules = version_rules
        self._in_batches = in_batches
        self.pods_by_node: dict[str, list[PodRecord]] = {}
        self._node_names: list[str] = []
        self._node_rows = np.zeros(0, np.int64)
        self._opened_count = 0
        self._next_row = 0
        self._is_exhausted = False

    def pack(self, pods: Sequence[PodRecord]) -> None:
        unplaced_pods = deque(pods)
        while unplaced_pods and self._opened_count and self._place_pod(unplaced_pods[0], slice(self._opened_count)):
            unplaced_pods.popleft()
        while unplaced_pods and not self._is_exhausted and self._place_on_new_node(unplaced_pods[0]):
            unplaced_pods.popleft()

    def _place_on_new_node(self, pod: PodRecord) -> bool:
        if self._opened_count:
            last_node_name = self._node_names[self._opened_count - 1]
            if self._place_on_last(pod) or (self._exceeds_skew(pod, last_node_name) and self._place_pod(pod, None)):
                return True
            if last_node_name not in self.pods_by_node:
                return False
        if self._opened_count >= self._max_nodes:
            self._is_exhausted = True
            return False
        self._open_node()
        return self._place_on_last(pod)

    def _exceeds_skew(self, pod: PodRecord, node: str) -> bool:
        if not self._version_rules.estimates_hostname_spread or HOSTNAME not in spread_keys(pod):
            return False
        (status,) = self._snapshot.filter_statuses(pod, [node])
        return status is not None and (status.plugin, status.code) == ("PodTopologySpread", Code.UNSCHEDULABLE)

    def _open_node(self) -> None:
        if self._opened_count == len(self._node_names):
            remaining = self._max_nodes - self._opened_count
            batch_size = min(self._opened_count // 2 + 2, remaining) if self._in_batches else 1
            self._node_names += self._snapshot.add_some_nodes(self._template, batch_size)
            self._node_rows = np.array([self._snapshot.cluster.nodes.row_of[name] for name in self._node_names])
        self._opened_count += 1

    def _place_on_last(self, pod: PodRecord) -> bool:
        return self._place_pod(pod, slice(self._opened_count - 1, self._opened_count), advances_cursor=False)

    def _place_pod(self, pod: PodRecord, new_nodes: slice | None, *, advances_cursor: bool = True) -> bool:
        """Search some of the new nodes, or all nodes, circularly from the last match."""
        snapshot = self._snapshot
        evaluation = self._snapshot.evaluate(pod)
        if evaluation is None:
            return False
        rows = snapshot.cluster.nodes.rows if new_nodes is None else self._node_rows[new_nodes]
        rows = rows[snapshot.feasible_nodes(evaluation)[rows]]
        if not len(rows):
            return False
        row = int(rows[np.searchsorted(rows, self._next_row) % len(rows)])
        if advances_cursor:
            self._next_row = row + 1
        snapshot.place(pod, row, evaluation)
        self.pods_by_node.setdefault(snapshot.cluster.nodes.names[row], []).append(pod)
        return True
