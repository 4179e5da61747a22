"""The autoscaler's model of the cluster (upstream ClusterSnapshot): the scheduler's cache and its filters."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from typing import Final

import numpy as np

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups import node_allocatable
from kschedctl.control_plane.autoscaling.cluster_autoscaler.spare_nodes import SpareTrialNodes
from kschedctl.control_plane.autoscaling.cluster_autoscaler.template_memory import TemplateMemory
from kschedctl.control_plane.autoscaling.results import NewNode
from kschedctl.control_plane.scheduler.cache.arrays import Mask
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.apply_decision import assume_and_reserve
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.evaluation import Evaluation, evaluate_filters
from kschedctl.control_plane.scheduler.cycle.evaluation_cache import EvaluationCache
from kschedctl.control_plane.scheduler.framework.runtime import Framework
from kschedctl.control_plane.scheduler.framework.status import Status

NodeLauncher = Callable[[Sequence[NewNode], bool], tuple[list[str], list[PodRecord]]]
"""Adds nodes to the scheduler's cache. Returns their names and, if requested, their pending DaemonSet pods."""

_CACHE_AFTER_REPEATS: Final = 4
"""Building a cache entry costs several evaluations, so it waits for this many equivalent pods in a row."""


class ClusterSnapshot:
    """Adds nodes and pods on trial. It never scores or preempts. Snapshots can share their `daemon_pods`."""

    def __init__(
        self,
        cluster: ClusterState,
        framework: Framework,
        launch_nodes: NodeLauncher,
        daemon_pods: dict[tuple[str, str], list[AdmittedPod]] | None = None,
        memory: TemplateMemory | None = None,
    ) -> None:
        self.cluster = cluster
        self.memory = memory
        self._framework = framework
        self._launch_nodes = launch_nodes
        self._evaluation_cache = EvaluationCache()
        self._last_template = -1
        self._template_repeats = 0
        self._next_row = 0
        self._last_results: dict[int, tuple[PodRecord, int, Evaluation | None]] = {}
        self._spare_nodes = SpareTrialNodes(cluster)
        self._daemon_pods = {} if daemon_pods is None else daemon_pods

    @contextmanager
    def fork(self) -> Iterator[None]:
        """Undo the changes of the block."""
        undo_mark = self.cluster.mark()
        try:
            yield
        finally:
            self.cluster.undo_to(undo_mark)

    @property
    def node_count(self) -> int:
        """The number of nodes, without the spare ones."""
        is_idle = self._spare_nodes.is_idle
        return self.cluster.present.count - (0 if is_idle is None else int(np.count_nonzero(is_idle)))

    def add_nodes(self, templates: Sequence[NewNode]) -> list[str]:
        """Add nodes with their DaemonSet pods, and return their names."""
        return self._spare_nodes.take(templates) or self._launch(templates)

    def add_some_nodes(self, template: NewNode, max_count: int) -> list[str]:
        """Like `add_nodes`, but settle for one node if that saves rebuilding the node table."""
        templates = [template] * max_count
        return self._spare_nodes.take(templates) or self._spare_nodes.take(templates[:1]) or self._launch(templates)

    def keep_spare_nodes(
        self, templates: Sequence[NewNode], ordered_nodes: Sequence[NewNode], sample_pods: Sequence[PodRecord]
    ) -> None:
        """Make `add_nodes` cheap for some templates. See `SpareTrialNodes.restock`."""
        self._spare_nodes.restock(templates, self._launch, ordered_nodes, sample_pods)

    def _launch(self, templates: Sequence[NewNode]) -> list[str]:
        cluster = self.cluster
        pool_zone_keys = [(template.pool, template.zone) for template in templates]
        has_new_template = any(pool_zone not in self._daemon_pods for pool_zone in pool_zone_keys)
        self._spare_nodes.hide_idle_nodes()
        node_names, pending = self._launch_nodes(templates, has_new_template)
        if has_new_template and self.memory is not None:
            bound_ids = (pod_id for name in node_names for pod_id in cluster.usage.pods[cluster.nodes.row_of[name]])
            self.memory.note_residents([*pending, *(cluster.pods.records[pod_id] for pod_id in bound_ids)])
            self.memory = self.memory if self.memory.applies_to(cluster) else None
        for pod in sorted(pending, key=lambda pod: -pod.priority):
            self.place_anywhere(pod)
        # Admitting and filtering DaemonSet pods would dominate an estimate, so later nodes reuse the first one's.
        for pool_zone, name in zip(pool_zone_keys, node_names, strict=True):
            row = cluster.nodes.row_of[name]
            if not has_new_template:
                for daemon_pod in self._daemon_pods[pool_zone]:
                    cluster.assume(cluster.add_pod(daemon_pod).id, row)
            elif not any(pod.pod_class.has_own_claims for pod in pending):
                self._daemon_pods[pool_zone] = [pod.pod for pod in pending if cluster.pods.node[pod.id] == row]
        self._template_repeats = 0
        return node_names

    def evaluate(self, pod: PodRecord) -> Evaluation | None:
        """Run PreFilter and Filter on all nodes. The result may be None if no node passes."""
        revision = self.cluster.journal.revision
        last_result = self._last_results.get(pod.pod_class.index)
        if last_result is not None and last_result[0] is pod and last_result[1] == revision:
            return last_result[2]
        self._template_repeats = self._template_repeats + 1 if pod.pod_class.template == self._last_template else 0
        self._last_template = pod.pod_class.template
        if (self._spare_nodes.is_stocked or self._template_repeats >= _CACHE_AFTER_REPEATS) and (
            cached_result := self._evaluation_cache.lookup(self._framework, pod, self.cluster)
        ):
            evaluation = cached_result if isinstance(cached_result, Evaluation) else None
            self._last_results[pod.pod_class.index] = pod, revision, evaluation
            return evaluation
        return evaluate_filters(self._framework, pod, self.cluster, None)

    def feasible_nodes(self, evaluation: Evaluation) -> Mask:
        """Return the nodes that passed and are neither cordoned nor spare, bool (N,)."""
        feasible_mask: Mask = evaluation.feasible_mask & ~self.cluster.nodes.unschedulable
        if len(evaluation.search_order) < self.cluster.present.count:
            feasible_mask &= np.bincount(evaluation.search_order, minlength=len(feasible_mask)) > 0
        if self._spare_nodes.is_idle is not None:
            feasible_mask &= ~self._spare_nodes.is_idle
        return feasible_mask

    def fits(self, pod: PodRecord, nodes: Sequence[str]) -> list[bool]:
        """Return whether a pod fits each node. Unlike `filter_statuses`, it can use cached results."""
        if (evaluation := self.evaluate(pod)) is None:
            return [False] * len(nodes)
        feasible_mask = self.feasible_nodes(evaluation)
        return [feasible_mask.item(self.cluster.nodes.row_of[name]) for name in nodes]

    def filter_statuses(self, pod: PodRecord, nodes: Sequence[str]) -> list[Status | None]:
        """Return the first failing filter's status for each node, or None if the pod fits."""
        evaluation = evaluate_filters(self._framework, pod, self.cluster, None)
        if (filters := evaluation.filters) is None:
            return [evaluation.phase.status] * len(nodes)
        rows = [self.cluster.nodes.row_of[name] for name in nodes]
        return [filters.row_status(row) if filters.evaluated[row] else evaluation.absent_nodes_status for row in rows]

    def place(self, pod: PodRecord, row: int, evaluation: Evaluation) -> None:
        """Put a pod on a node that passed, and reserve its volumes and devices."""
        decision = Decision(pod, self.cluster, Outcome.SCHEDULED, "", self._framework, evaluation, selected=row)
        assume_and_reserve(decision)

    def place_anywhere(self, pod: PodRecord, *, in_turns: bool = False, except_row: int = -1) -> bool:
        """Put a pod on the first node that passes, and return whether there is one.

        With `in_turns`, the search starts after the last match, as upstream's does.
        """
        if not self.cluster.present.count or (evaluation := self.evaluate(pod)) is None:
            return False
        feasible_mask = self.feasible_nodes(evaluation)
        if except_row >= 0:
            feasible_mask[except_row] = False
        if (row := next_feasible_row(feasible_mask, self._next_row if in_turns else 0)) < 0:
            return False
        self._next_row = row + 1 if in_turns else self._next_row
        self.place(pod, row, evaluation)
        return True

    def free_resources(self, node: str) -> dict[str, int]:
        """Return the resources that a node's pods leave free."""
        cluster = self.cluster
        row = cluster.nodes.row_of[node]
        free_amounts = node_allocatable(cluster.nodes.objects[row])
        for pod in cluster.usage.pods[row]:
            requests = cluster.pods.records[pod].pod_class.requests
            free_amounts = {name: amount - requests.get(name, 0) for name, amount in free_amounts.items()}
        return free_amounts


def next_feasible_row(feasible_mask: Mask, first_row: int) -> int:
    """Search circularly from a row, and return the first feasible one, or -1."""
    flags = feasible_mask.tobytes()
    return row if (row := flags.find(1, first_row)) >= 0 else flags.find(1)
