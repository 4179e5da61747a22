"""The transaction methods that add and update nodes."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping

import numpy as np
from msgspec.structs import replace

from kschedctl.admission.defaults import default_node
from kschedctl.errors import UsageError
from kschedctl.objects.node import Node, Taint
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.simulation.node_edits import with_cordon, with_label, with_taint, without_taint
from kschedctl.simulation.nodes import add_nodes
from kschedctl.simulation.scheduler.immediate import record_cycle
from kschedctl.simulation.scheduling_cycle import run_cycle
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.transaction.arguments import check_quantities


class NodeChanges(ABC):
    """The node methods of `Transaction`."""

    _session: Session
    _simulator: Simulator

    @abstractmethod
    def _check_open(self) -> None:
        """Raise `UsageError` unless this is the innermost open transaction."""

    @property
    def nodes(self) -> tuple[str, ...]:
        """The node names, in snapshot order."""
        cluster = self._session.cluster
        return tuple(cluster.nodes.names[node_row] for node_row in cluster.present.order.tolist())

    def node(self, name: str) -> Node:
        """Return the current version of a node."""
        return self._session.cluster.nodes.objects[self._node_row(name)]

    def change_node(self, name: str, change: Callable[[Node], Node]) -> None:
        """Replace a node with `change(node)`.

        Its pods stay, even if it gains a NoExecute taint. Use `remove` to delete them.

        Raises:
            UsageError: The node was not found, or the result has another name or an invalid quantity.
        """
        self._check_open()
        updated_node = default_node(change(self.node(name)))
        if updated_node.name != name:
            raise UsageError(f"cannot rename node {name} to {updated_node.name}", hint="Remove it and add another.")
        check_quantities(updated_node)
        self._simulator.api_state.put(updated_node)
        self._simulator.informer.sync()

    def cordon(self, name: str, cordoned: bool = True) -> None:
        """Cordon or uncordon a node."""
        self.change_node(name, lambda node: with_cordon(node, cordoned))

    def taint(self, name: str, taint: Taint) -> None:
        """Add a taint, replacing any with the same key and effect."""
        self.change_node(name, lambda node: with_taint(node, taint))

    def untaint(self, name: str, key: str, effect: str = "") -> None:
        """Remove a taint. Without an effect, remove all taints with the key."""
        self.change_node(name, lambda node: without_taint(node, Taint(key=key, effect=effect)))

    def label(self, name: str, key: str, value: str | None) -> None:
        """Set a node label, or remove it if the value is None."""
        self.change_node(name, lambda node: with_label(node, key, value))

    def set_allocatable(self, name: str, amounts: Mapping[str, str]) -> None:
        """Override some of a node's allocatable resources, for example with `{"cpu": "16"}`."""
        self.change_node(
            name,
            lambda node: replace(
                node, status=replace(node.status, allocatable={**node.status.allocatable, **amounts})
            ),
        )

    def add_node(self, node: Node) -> None:
        """Add a node after the others, and schedule its DaemonSet pods.

        Raises:
            UsageError: The name is in use, or a quantity is invalid.
        """
        self._check_open()
        cluster = self._session.cluster
        if cluster.row_of(node.name) is not None:
            raise UsageError(f"node {node.name!r} already exists")
        check_quantities(node)
        api_state = self._simulator.api_state
        add_nodes(api_state, default_node(node), 1)
        daemon_set_pods = list(api_state.watch.created)
        self._simulator.informer.sync()
        for tracked_pod in daemon_set_pods:
            if tracked_pod.record is not None and tracked_pod.pending:
                record_cycle(
                    api_state,
                    tracked_pod,
                    run_cycle(self._session.scheduler, cluster, tracked_pod.record, preempt=False),
                )

    def _node_row(self, node: str) -> int:
        node_row = self._session.cluster.row_of(node)
        if node_row is None:
            raise UsageError(f"node {node!r} not found")
        return node_row

    def _node_rows(self, nodes: Iterable[str] | None) -> Ints | None:
        """Return the rows of some nodes in snapshot order, int64 (n,). None means all nodes."""
        if nodes is None:
            return None
        node_row_order = self._session.cluster.present.order
        return node_row_order[np.isin(node_row_order, [self._node_row(name) for name in nodes])]
