"""The autoscaler's model of the cluster (upstream ClusterSnapshot): the scheduler's cache and its filters."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final

import numpy as np

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.autoscaling.cluster_autoscaler.node_groups import node_allocatable
from kschedctl.autoscaling.results import NewNode
from kschedctl.scheduler.cache.arrays import Mask
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.cycle.apply_decision import assume_and_reserve
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.scheduler.cycle.evaluation import Evaluation, evaluate_filters
from kschedctl.scheduler.cycle.evaluation_cache import EvaluationCache
from kschedctl.scheduler.framework.runtime import Framework
from kschedctl.scheduler.framework.status import Status

NodeLauncher = Callable[[Sequence[NewNode], bool], tuple[list[str], list[PodRecord]]]
"""Adds nodes to the scheduler's cache. Returns their names and, if requested, their pending DaemonSet pods."""

_CACHE_AFTER_REPEATS: Final = 4
"""Building a cache entry costs several evaluations, so it waits for this many equivalent pods in a row."""
_MIN_SPARE_NODES: Final = 4
_MAX_SPARE_NODES: Final = 64


class ClusterSnapshot:
    """Adds nodes and pods on trial. It never scores or preempts."""

    def __init__(self, cluster: ClusterState, framework: Framework, launch_nodes: NodeLauncher) -> None:
        self.cluster, self._framework, self._launch_nodes = cluster, framework, launch_nodes
        self._evaluation_cache, self._last_template, self._template_repeats = EvaluationCache(), -1, 0
        self._next_row = 0
        self._spare_nodes: dict[tuple[str, str], dict[str, list[int]]] = {}
        self._spare_count = 0
        self._daemon_pods: dict[tuple[str, str], list[AdmittedPod]] = {}

    @contextmanager
    def fork(self) -> Iterator[None]:
        """Undo the changes of the block."""
        undo_mark = self.cluster.mark()
        try:
            yield
        finally:
            self.cluster.undo_to(undo_mark)

    def add_nodes(self, templates: Sequence[NewNode]) -> list[str]:
        """Add nodes with their DaemonSet pods, and return their names."""
        return self._use_spare_nodes(templates) or self._launch(templates)

    def keep_spare_nodes(self, templates: Sequence[NewNode]) -> None:
        """Prepare hidden nodes, which `add_nodes` reveals without rebuilding the node table and its caches.

        Call it outside the forks that use them. Each time they run short, it prepares twice as many.
        """
        for spare_nodes in self._spare_nodes.values():
            for name in [name for name in spare_nodes if not self._is_hidden(name)]:
                del spare_nodes[name]
        if all(len(self._spare_nodes.get((t.pool, t.zone), ())) >= _MIN_SPARE_NODES for t in templates):
            return
        cluster, self._spare_count = self.cluster, min(2 * max(self._spare_count, _MIN_SPARE_NODES), _MAX_SPARE_NODES)
        batch = [template for template in templates for _ in range(self._spare_count)]
        self._spare_nodes, names = {}, self._launch(batch)
        for template, name in zip(batch, names, strict=True):
            pod_ids = list(cluster.usage.pods[cluster.nodes.row_of[name]])
            self._spare_nodes.setdefault((template.pool, template.zone), {})[name] = pod_ids
            for pod_id in pod_ids:
                cluster.remove(pod_id, for_good=False)
        cluster.lose_nodes([cluster.nodes.row_of[name] for name in names])

    def _is_hidden(self, name: str) -> bool:
        return name in self.cluster.nodes.row_of and self.cluster.row_of(name) is None

    def _use_spare_nodes(self, templates: Sequence[NewNode]) -> list[str]:
        """Reveal a spare node for each template, or none if there are too few."""
        cluster, pod_ids_by_node = self.cluster, dict[str, list[int]]()
        for template in templates:
            spare_nodes = self._spare_nodes.get((template.pool, template.zone), {})
            name = next((name for name in spare_nodes if name not in pod_ids_by_node and self._is_hidden(name)), None)
            if name is None:
                return []
            pod_ids_by_node[name] = spare_nodes[name]
        cluster.restore_nodes([cluster.nodes.row_of[name] for name in pod_ids_by_node])
        for name, pod_ids in pod_ids_by_node.items():
            for pod_id in pod_ids:
                cluster.assume(pod_id, cluster.nodes.row_of[name])
        return list(pod_ids_by_node)

    def _launch(self, templates: Sequence[NewNode]) -> list[str]:
        cluster, pool_zone_keys = self.cluster, [(template.pool, template.zone) for template in templates]
        has_new_template = any(pool_zone not in self._daemon_pods for pool_zone in pool_zone_keys)
        node_names, pending_daemon_pods = self._launch_nodes(templates, has_new_template)
        for pod in sorted(pending_daemon_pods, key=lambda pod: -pod.priority):
            self.place_anywhere(pod)
        # Admitting and filtering DaemonSet pods would dominate an estimate, so later nodes reuse the first one's.
        for pool_zone, name in zip(pool_zone_keys, node_names, strict=True):
            row = cluster.nodes.row_of[name]
            if not has_new_template:
                for daemon_pod in self._daemon_pods[pool_zone]:
                    cluster.assume(cluster.add_pod(daemon_pod).id, row)
            elif not any(pod.pod_class.has_own_claims for pod in pending_daemon_pods):
                self._daemon_pods[pool_zone] = [
                    pod.pod for pod in pending_daemon_pods if cluster.pods.node[pod.id] == row
                ]
        self._template_repeats = 0
        return node_names

    def evaluate(self, pod: PodRecord) -> Evaluation | None:
        """Run PreFilter and Filter on all nodes. The result may be None if no node passes."""
        self._template_repeats = self._template_repeats + 1 if pod.pod_class.template == self._last_template else 0
        self._last_template = pod.pod_class.template
        if (self._spare_nodes or self._template_repeats >= _CACHE_AFTER_REPEATS) and (
            cached_result := self._evaluation_cache.lookup(self._framework, pod, self.cluster)
        ):
            return cached_result if isinstance(cached_result, Evaluation) else None
        return evaluate_filters(self._framework, pod, self.cluster, None)

    def feasible_nodes(self, evaluation: Evaluation) -> Mask:
        """Return the nodes that passed and are not cordoned, bool (N,)."""
        feasible_mask = np.zeros(self.cluster.nodes.count, bool)
        feasible_mask[evaluation.search_order] = evaluation.feasible_mask[evaluation.search_order]
        feasible_mask[self.cluster.nodes.unschedulable] = False
        return feasible_mask

    def filter_statuses(self, pod: PodRecord, nodes: Sequence[str]) -> list[Status | None]:
        """Return the first failing filter's status for each node, or None if the pod fits."""
        evaluation = evaluate_filters(self._framework, pod, self.cluster, None)
        if (filter_results := evaluation.filters) is None:
            return [evaluation.phase.status] * len(nodes)
        rows = [self.cluster.nodes.row_of[name] for name in nodes]
        return [
            filter_results.row_status(row) if filter_results.evaluated[row] else evaluation.absent_nodes_status
            for row in rows
        ]

    def place(self, pod: PodRecord, row: int, evaluation: Evaluation) -> None:
        """Put a pod on a node that passed, and reserve its volumes and devices."""
        assume_and_reserve(
            Decision(pod, self.cluster, Outcome.SCHEDULED, "", self._framework, evaluation, selected=row)
        )

    def place_anywhere(self, pod: PodRecord, *, in_turns: bool = False, except_row: int = -1) -> bool:
        """Put a pod on the first node that passes, and return whether there is one.

        With `in_turns`, the search starts after the last match, as upstream's does.
        """
        if not self.cluster.present.count or (evaluation := self.evaluate(pod)) is None:
            return False
        rows = np.flatnonzero(self.feasible_nodes(evaluation))
        rows = rows[rows != except_row]
        if len(rows):
            row = int(rows[np.searchsorted(rows, self._next_row) % len(rows) if in_turns else 0])
            self._next_row = row + 1 if in_turns else self._next_row
            self.place(pod, row, evaluation)
        return bool(len(rows))

    def free_resources(self, node: str) -> dict[str, int]:
        """Return the resources that a node's pods leave free."""
        cluster = self.cluster
        row = cluster.nodes.row_of[node]
        free_amounts = node_allocatable(cluster.nodes.objects[row])
        for pod in cluster.usage.pods[row]:
            requests = cluster.pods.records[pod].pod_class.requests
            free_amounts = {name: amount - requests.get(name, 0) for name, amount in free_amounts.items()}
        return free_amounts
