"""Reproduce the stale image sizes and node counts in kube-scheduler's snapshot, which ImageLocality reads."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import numpy as np

from kschedctl.control_plane.scheduler.cache.images import ImageSpread
from kschedctl.control_plane.scheduler.cache.node_table import NodeTable
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.objects.node import Node


class ImageStates:
    """Tracks the image state left behind by added, updated and removed nodes.

    An image keeps the size that its first node reported, as long as any node has it. The number of nodes that
    have it is stored with each node of the snapshot, and is refreshed only when that node or its pods change.
    """

    def __init__(self) -> None:
        self._size_by_image: dict[str, int | None] = {}
        self._stale_node_counts: dict[str, dict[str, int]] = {}
        self._dirty_nodes: set[str] = set()
        self._has_snapshot = False
        self._has_changes = False

    def touch(self, node: str) -> None:
        """Mark a node for refresh in the next snapshot."""
        self._dirty_nodes.add(node)

    def record_node_change(self, node_table: NodeTable, name: str, new_node: Node | None) -> None:
        """Record a node change. `node_table` holds the nodes before it, and `new_node` is None for a deletion."""
        row = node_table.row_of.get(name)
        old_images = () if row is None else _image_names(node_table.objects[row])
        new_images = () if new_node is None else _image_names(new_node)
        for image in dict.fromkeys((*old_images, *new_images)):
            image_spread = node_table.reported_images.get(image)
            nodes_with_image = [node_table.names[row] for row in image_spread.rows.tolist()] if image_spread else []
            other_nodes = [node_name for node_name in nodes_with_image if node_name != name]
            if image_spread is None or not other_nodes:
                self._size_by_image[image] = None
                continue
            if row is not None:
                self._size_by_image[image] = self._first_reported_size(image, image_spread)
            if self._has_snapshot and (image in old_images) != (image in new_images):
                stale_counts = self._stale_node_counts.setdefault(image, {})
                for node_name in other_nodes:
                    stale_counts.setdefault(node_name, len(nodes_with_image))
        self._dirty_nodes.add(name)
        self._has_changes = True

    def take_snapshot(self, cluster: ClusterState) -> None:
        """Give the cluster the image states that the scheduler sees at the start of a cycle."""
        self._has_snapshot = True
        if self._dirty_nodes and self._stale_node_counts:
            for image in list(self._stale_node_counts):
                self._drop_refreshed_counts(image)
        self._dirty_nodes.clear()
        if self._has_changes:
            self._has_changes = False
            cluster.see_images(self._stale_images(cluster.nodes))

    def _drop_refreshed_counts(self, image: str) -> None:
        """Drop the stale counts of refreshed nodes."""
        stale_counts = self._stale_node_counts[image]
        for node in self._dirty_nodes & stale_counts.keys():
            del stale_counts[node]
            self._has_changes = True
        if not stale_counts:
            del self._stale_node_counts[image]

    def _stale_images(self, node_table: NodeTable) -> Mapping[str, ImageSpread]:
        """Return the images whose snapshot state differs from what the nodes report."""
        stale_spreads = {}
        for image in self._size_by_image.keys() | self._stale_node_counts.keys():
            image_spread = node_table.reported_images.get(image)
            if image_spread is None:
                continue
            image_size = self._first_reported_size(image, image_spread)
            stale_counts = self._stale_node_counts.get(image)
            counts = None
            if stale_counts:
                names = (node_table.names[row] for row in image_spread.rows.tolist())
                counts = np.fromiter((stale_counts.get(name, len(image_spread.rows)) for name in names), np.int64)
            if stale_counts or image_size != image_spread.size:
                stale_spreads[image] = ImageSpread(image_spread.rows, image_spread.sizes, image_size, counts)
        return stale_spreads

    def _first_reported_size(self, image: str, image_spread: ImageSpread) -> int:
        """Return the first size reported since the image was last absent from all nodes."""
        image_size = self._size_by_image.get(image, image_spread.size)
        return int(image_spread.sizes[0]) if image_size is None else image_size


def _image_names(node: Node) -> Iterable[str]:
    return tuple(dict.fromkeys(name for image in node.status.images for name in image.names))
