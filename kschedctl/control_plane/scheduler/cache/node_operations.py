"""The node operations of ClusterState: look up, remove, patch and replace nodes."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

import numpy as np

from kschedctl.control_plane.scheduler.cache.change_log import ChangeLog, PodMove, new_pod_move_log
from kschedctl.control_plane.scheduler.cache.images import ImageSpread
from kschedctl.control_plane.scheduler.cache.node_table import NodeTable
from kschedctl.control_plane.scheduler.cache.node_usage import NodeUsage
from kschedctl.control_plane.scheduler.cache.pod_table import PodTable
from kschedctl.control_plane.scheduler.cache.present_nodes import PresentNodes
from kschedctl.control_plane.scheduler.cache.resource_index import ResourceIndex
from kschedctl.control_plane.scheduler.cache.undo_journal import Journal
from kschedctl.objects.node import Node


class NodeOperations:
    """Journaled changes to the nodes and to where the next node search begins.

    This is a base class of `ClusterState`, which initializes and documents the attributes. The operations
    replace whole tables, and plugins read those tables directly from the cluster.
    """

    nodes: NodeTable
    present: PresentNodes
    pods: PodTable
    usage: NodeUsage
    journal: Journal
    changes: ChangeLog[PodMove]
    next_start: int
    _resources: ResourceIndex

    def nodes_by_addition(self) -> list[Node]:
        """Return the present nodes in the order they were added, as `set_nodes` expects."""
        return [self.nodes.objects[row] for row in self.nodes.insertion_order if self.present.mask[row]]

    def row_of(self, node: str) -> int | None:
        """Return a node's row, or None if the node does not exist or was removed."""
        row = self.nodes.row_of.get(node)
        return row if row is not None and self.present.mask[row] else None

    def lose_nodes(self, rows: Sequence[int]) -> None:
        """Remove empty nodes, as if the cluster had been built without them.

        Only `present` changes, so per-row caches stay valid. Plugins still evaluate the removed rows, but
        those results are ignored.
        """
        assert not any(self.usage.pods[row] for row in rows), "cannot remove a node that still has pods"
        self._set_presence(rows, is_present=False)

    def restore_nodes(self, rows: Sequence[int]) -> None:
        """Bring back nodes that `lose_nodes` removed."""
        self._set_presence(rows, is_present=True)

    def _set_presence(self, rows: Sequence[int], *, is_present: bool) -> None:
        old_present = self.present
        old_start = self.next_start
        present_mask = old_present.mask.copy()
        present_mask[list(rows)] = is_present
        self.present = PresentNodes.from_mask(present_mask, np.array(self.nodes.insertion_order), self.nodes.zones)
        self.next_start = old_start % max(self.present.count, 1)

        def undo() -> None:
            self.present = old_present
            self.next_start = old_start

        self.journal.record(undo)

    def patch_nodes(self, nodes: Iterable[Node], *, reorder: bool = True) -> None:
        """Replace nodes with updated versions, as if the cluster had been built with them.

        Rows do not move, so caches of per-row pod data and of unchanged columns stay valid.

        Args:
            nodes: Admitted nodes whose names are already in the table.
            reorder: Recompute the snapshot order from the new zones. A running scheduler keeps its order
                until a node is added or removed.
        """
        old_table = self.nodes
        old_zones = self.nodes.zones
        old_present = self.present
        self.nodes = old_table.patched({old_table.row_of[node.name]: node for node in nodes})
        if reorder and self.nodes.zones is not old_zones:
            insertion_order = np.array(old_table.insertion_order)
            self.present = PresentNodes.from_mask(old_present.mask, insertion_order, self.nodes.zones)

        def undo() -> None:
            self.nodes = old_table
            self.present = old_present

        self.journal.record(undo)

    def see_images(self, images: Mapping[str, ImageSpread]) -> None:
        """Override the images that nodes report, to reproduce stale entries in the scheduler's cache."""
        old_table = self.nodes
        if not images and old_table.images is old_table.reported_images:
            return
        self.nodes = old_table.with_image_overrides(images)

        def undo() -> None:
            self.nodes = old_table

        self.journal.record(undo)

    def set_nodes(self, nodes: Sequence[Node], order: Sequence[str] | None = None) -> None:
        """Rebuild the node table after nodes were added, removed or changed.

        Pods keep their nodes by name, and pods on removed nodes become unassigned. `changes` is replaced,
        which invalidates per-row caches.

        Args:
            nodes: Admitted nodes in the order they were added.
            order: Node names in snapshot order, or None to derive the order from `nodes`.
        """
        old_table = self.nodes
        old_usage = self.usage
        old_changes = self.changes
        old_start = self.next_start
        old_present = self.present
        old_pod_rows = self.pods.node.copy()
        old_positions = self.pods.place.copy()
        self.nodes = NodeTable(nodes, self._resources, old_table, order)
        self.changes = new_pod_move_log(self.nodes.count)
        self.present = PresentNodes.all_rows(self.nodes.count)
        self.usage = old_usage.rearranged(old_table.rows_of(self.nodes.names))
        self.pods.node[:] = np.append(self.nodes.rows_of(old_table.names), -1)[old_pod_rows]
        self.next_start = old_start % max(self.nodes.count, 1)

        def undo() -> None:
            # A cache that was not used in the meantime still follows the old log, and is valid again.
            self.nodes = old_table
            self.changes = old_changes
            self.present = old_present
            self.usage = old_usage
            self.next_start = old_start
            self.pods.node[: len(old_pod_rows)] = old_pod_rows
            self.pods.place[: len(old_positions)] = old_positions

        self.journal.record(undo)

    def advance_start(self, examined: int, among: int | None = None) -> None:
        """Advance the next search's start by `examined`, modulo `among` (by default, the node count)."""
        old_start = self.next_start
        self.next_start = (old_start + examined) % max(self.present.count if among is None else among, 1)
        if self.next_start != old_start:
            self.journal.record(lambda: setattr(self, "next_start", old_start), visible_to_plugins=False)
