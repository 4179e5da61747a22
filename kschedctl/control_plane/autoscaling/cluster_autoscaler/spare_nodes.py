"""Trial nodes that are added ahead of time, because each addition rebuilds the node table and its caches."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

import numpy as np

from kschedctl.control_plane.autoscaling.results import NewNode
from kschedctl.control_plane.scheduler.cache.arrays import Mask
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.objects.well_known import HOSTNAME

_MIN_SPARE_NODES: Final = 4
_MAX_SPARE_NODES: Final = 64


def spread_keys(pod: PodRecord) -> list[str]:
    """Return the topology keys of a pod's hard spread constraints, to which even empty nodes matter."""
    constraints = pod.pod.spec.topology_spread_constraints
    return [constraint.topology_key for constraint in constraints if constraint.when_unsatisfiable == "DoNotSchedule"]


class SpareTrialNodes:
    """A stock of nodes for each template.

    A spare node is either hidden from the filters, or idle: it stays in the cluster, but gets no pods. Taking an idle
    node changes nothing that the filters have cached, so a node is hidden only if it could change their results.

    Attributes:
        is_idle: bool (N,), the idle nodes, or None if there are none.
    """

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._pod_ids_by_row: dict[tuple[str, str], dict[int, list[int]]] = {}
        self._generation: object = None
        self._batch_size = 0
        self.is_idle: Mask | None = None

    @property
    def is_stocked(self) -> bool:
        """Whether any nodes have been prepared."""
        return self._generation is not None

    def restock(
        self,
        templates: Sequence[NewNode],
        launch: Callable[[Sequence[NewNode]], list[str]],
        ordered_nodes: Sequence[NewNode],
        sample_pods: Sequence[PodRecord],
    ) -> None:
        """Prepare twice as many nodes as last time if a template runs short. Call it outside the forks that take them.

        Args:
            templates: The templates to keep in stock.
            launch: Adds nodes with their DaemonSet pods, and returns their names.
            ordered_nodes: Nodes that stay in the cluster, so that others of their templates add no topology domain.
            sample_pods: A pod of each class that may still be placed.
        """
        cluster = self._cluster
        for pod_ids_by_row in self._pod_ids_by_row.values():
            for row in [row for row in pod_ids_by_row if not self._is_spare(row)]:
                del pod_ids_by_row[row]
        if all(len(self._pod_ids_by_row.get(_key(template), ())) >= _MIN_SPARE_NODES for template in templates):
            return
        self._batch_size = min(2 * max(self._batch_size, _MIN_SPARE_NODES), _MAX_SPARE_NODES)
        batch = [template for template in templates for _ in range(self._batch_size)]
        names = launch(batch)
        rows = [cluster.nodes.row_of[name] for name in names]
        self._pod_ids_by_row = {}
        self._generation = cluster.nodes.generation
        spreading_namespaces = {pod.namespace for pod in sample_pods if spread_keys(pod)}
        counts_hosts = any(HOSTNAME in spread_keys(pod) for pod in sample_pods)
        ordered_templates = set(map(_key, ordered_nodes))
        is_idle = np.zeros(cluster.nodes.count, bool)
        for template, row in zip(batch, rows, strict=True):
            pod_ids = self._pod_ids_by_row.setdefault(_key(template), {})[row] = list(cluster.usage.pods[row])
            is_idle[row] = (
                not counts_hosts
                and _key(template) in ordered_templates
                and spreading_namespaces.isdisjoint(cluster.pods.records[pod_id].namespace for pod_id in pod_ids)
            )
        self._hide([row for row in rows if not is_idle[row]])
        self._set_idle(is_idle)

    def take(self, templates: Sequence[NewNode]) -> list[str]:
        """Use a spare node for each template, or none if there are too few, and return their names."""
        cluster = self._cluster
        pod_ids_by_row = dict[int, list[int]]()
        for template in templates:
            stock = self._pod_ids_by_row.get(_key(template), {})
            row = next((row for row in stock if row not in pod_ids_by_row and self._is_spare(row)), None)
            if row is None:
                return []
            pod_ids_by_row[row] = stock[row]
        if hidden_rows := [row for row in pod_ids_by_row if not cluster.present.mask[row]]:
            cluster.restore_nodes(hidden_rows)
        for row in hidden_rows:
            for pod_id in pod_ids_by_row[row]:
                cluster.assume(pod_id, row)
        if self.is_idle is not None:
            is_idle = self.is_idle.copy()
            is_idle[list(pod_ids_by_row)] = False
            self._set_idle(is_idle)
        return [cluster.nodes.names[row] for row in pod_ids_by_row]

    def hide_idle_nodes(self) -> None:
        """Hide all spare nodes, so that the next rebuild of the node table drops them."""
        if self.is_idle is not None:
            self._hide(np.flatnonzero(self.is_idle).tolist())
            self._set_idle(None)

    def _is_spare(self, row: int) -> bool:
        return self._generation is self._cluster.nodes.generation and bool(
            (self.is_idle is not None and self.is_idle[row]) or not self._cluster.present.mask[row]
        )

    def _hide(self, rows: Sequence[int]) -> None:
        for pod_id in [pod_id for row in rows for pod_id in self._cluster.usage.pods[row]]:
            self._cluster.remove(pod_id, for_good=False)
        self._cluster.lose_nodes(rows)

    def _set_idle(self, is_idle: Mask | None) -> None:
        was_idle = self.is_idle
        self.is_idle = is_idle
        self._cluster.journal.record(lambda: setattr(self, "is_idle", was_idle), visible_to_plugins=False)


def _key(template: NewNode) -> tuple[str, str]:
    return template.pool, template.zone
