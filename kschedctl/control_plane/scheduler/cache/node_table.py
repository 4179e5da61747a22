"""The node table: node data that does not depend on pods, with one row per node in snapshot order."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from copy import copy
from functools import cached_property
from itertools import repeat

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask, take_rows
from kschedctl.control_plane.scheduler.cache.images import ImageSpread, ImageTable
from kschedctl.control_plane.scheduler.cache.node_labels import LabelColumn, NodeLabels
from kschedctl.control_plane.scheduler.cache.node_order import ZoneKey, order_by_zone, zone_key
from kschedctl.control_plane.scheduler.cache.resource_index import ResourceIndex, pad_columns
from kschedctl.objects.node import Node, Taint
from kschedctl.objects.pods.pod_requests import to_resource_units
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.selectors import NodeTerm, Requirement


class NodeTable:
    """N nodes stored as columns. Row i is the i-th node in the scheduler's snapshot order.

    A table is immutable. Patching nodes creates a new table that shares every unchanged column, so a cache
    can check its validity by column identity.

    Attributes:
        objects: The Node objects by row.
        names: The node names by row.
        row_of: The row of each node name.
        insertion_order: Rows in the order the nodes were added.
        unschedulable: bool (N,), whether each node is cordoned.
        allowed_pods: int64 (N,), allocatable `pods`.
        taints: All distinct taints. After a patch, some may no longer be on any node.
        taint_counts: int64 (N, T), how many times each node has each taint.
        label_columns: The node labels as columns.
        generation: A token shared by tables that differ only in taints and cordons.
    """

    def __init__(
        self,
        nodes: Sequence[Node],
        resources: ResourceIndex,
        previous_table: NodeTable | None = None,
        order: Sequence[str] | None = None,
        *,
        similar_table: NodeTable | None = None,
    ) -> None:
        """Build the table from admitted nodes, given in the order they were added.

        Allocatable amounts are reused from `previous_table` for identical Node objects. `order` lists node names to
        set the row order, which can no longer be derived from `nodes` once nodes have been removed.
        `similar_table` saves work in the same way, but belongs to another cluster, whose history has no effect.
        """
        known_table = similar_table if previous_table is None else previous_table
        known_zones = {} if known_table is None else known_table._zone_by_node
        names = [node.metadata.name for node in nodes]
        known_rows = np.full(len(nodes), -1) if known_table is None else known_table._identical_rows(nodes)
        self._zone_by_node: dict[str, ZoneKey] = {
            name: zone_key(node.metadata.labels) if row < 0 else known_zones[name]
            for name, node, row in zip(names, nodes, known_rows.tolist(), strict=True)
        }
        if order is None:
            positions = order_by_zone(map(self._zone_by_node.__getitem__, names))
        else:
            position_of = {name: position for position, name in enumerate(names)}
            positions = [position_of[name] for name in order]
        self.objects: tuple[Node, ...] = tuple(map(nodes.__getitem__, positions))
        self.names: list[str] = [names[position] for position in positions]
        self.row_of: dict[str, int] = {name: row for row, name in enumerate(self.names)}
        self.insertion_order: list[int] = [self.row_of[name] for name in names]
        self._resource_index = resources
        node_count = len(self.objects)
        self.unschedulable = np.fromiter((node.spec.unschedulable for node in self.objects), bool, node_count)
        self.allowed_pods = np.zeros(node_count, np.int64)
        self._allocatable = np.zeros((node_count, len(resources)), np.int64)
        self._fill_allocatable(known_table, known_rows[positions])
        self.label_columns = NodeLabels(self.names, [node.metadata.labels for node in self.objects])
        self.taints: tuple[Taint, ...] = tuple(
            dict.fromkeys(taint for node in self.objects for taint in node.spec.taints)
        )
        self.taint_counts = _taint_counts(self.objects, self.taints)
        self.generation = object()
        self._image_table: list[ImageTable] = []
        """Built on first use, and shared with patched tables that have the same images."""
        self._previous_image_table: list[ImageTable] = (
            [] if known_table is None else known_table._image_table or known_table._previous_image_table
        )
        self._patched_nodes: dict[int, Node] = {}
        self._image_overrides: Mapping[str, ImageSpread] = {}
        self._image_sizes = {} if previous_table is None else previous_table._retained_image_sizes(self)

    def _retained_image_sizes(self, new_table: NodeTable) -> dict[str, int]:
        """Return the image sizes to carry over because the reporting node may be missing from `new_table`.

        The scheduler keeps the size that it saw first for as long as any node has the image.
        """
        if not any(node.status.images for node in self.objects):
            return {}
        keeps_images = np.array([_has_node_with_same_images(new_table, node) for node in self.objects], bool)
        image_names = set(self._image_sizes)
        for row in np.flatnonzero(~keeps_images).tolist():
            image_names.update(name for image in self.objects[row].status.images for name in image.names)
        if not image_names:
            return {}
        images = self.images
        return {
            name: image_spread.size
            for name in sorted(image_names)
            if (image_spread := images.get(name)) is not None and keeps_images[image_spread.rows].any()
        }

    def patched(self, nodes: Mapping[int, Node]) -> NodeTable:
        """Return a table in which some rows hold updated versions of the same nodes.

        Rows do not move. If zones changed, the snapshot order is `PresentNodes.order`, not the row order.
        """
        old_nodes = {row: self.objects[row] for row in nodes}

        def field_differs(get_field: Callable[[Node], object]) -> bool:
            return any(get_field(node) != get_field(old_nodes[row]) for row, node in nodes.items())

        patched_table = copy(self)
        node_objects = list(self.objects)
        for row, node in nodes.items():
            node_objects[row] = node
        patched_table.objects = tuple(node_objects)
        patched_table._patched_nodes = {**self._patched_nodes, **nodes}
        if field_differs(lambda node: replace(node, spec=replace(node.spec, taints=(), unschedulable=False))):
            patched_table.generation = object()
        if field_differs(lambda node: node.spec.unschedulable):
            patched_table.unschedulable = self.unschedulable.copy()
            patched_table.unschedulable[list(nodes)] = [node.spec.unschedulable for node in nodes.values()]
        if field_differs(lambda node: node.status.allocatable):
            patched_table.allowed_pods = self.allowed_pods.copy()
            patched_table._allocatable = self.allocatable.copy()
            patched_table._read_allocatable(list(nodes))
        if field_differs(lambda node: node.metadata.labels):
            labels_by_row = {row: node.metadata.labels for row, node in nodes.items()}
            patched_table.label_columns = self.label_columns.patched(labels_by_row)
        if field_differs(lambda node: zone_key(node.metadata.labels)):
            vars(patched_table).pop("zones", None)
            new_zones = {node.name: zone_key(node.metadata.labels) for node in nodes.values()}
            patched_table._zone_by_node = self._zone_by_node | new_zones
        if field_differs(lambda node: node.spec.taints):
            vars(patched_table).pop("taint_lists", None)
            new_taints = (taint for node in nodes.values() for taint in node.spec.taints)
            patched_table.taints = tuple(dict.fromkeys((*self.taints, *new_taints)))
            patched_table.taint_counts = pad_columns(self.taint_counts, len(patched_table.taints)).copy()
            patched_table.taint_counts[list(nodes)] = _taint_counts(list(nodes.values()), patched_table.taints)
        if field_differs(lambda node: node.status.images):
            patched_table._image_table = []
            patched_table._image_sizes = self._retained_image_sizes(patched_table)
        return patched_table

    def rows_differing_from(self, other_table: NodeTable) -> Ints:
        """Return the rows that differ from `other_table`, int64 (k,). Both must be patches of the same table."""
        rows = sorted(self._patched_nodes.keys() | other_table._patched_nodes.keys())
        return np.array([row for row in rows if self.objects[row] is not other_table.objects[row]], np.int64)

    def rows_of(self, names: Sequence[str]) -> Ints:
        """Return the row of each name, or -1 if the table has no such node, int64 (k,)."""
        return np.fromiter(map(self.row_of.get, names, repeat(-1)), np.int64, len(names))

    def _identical_rows(self, nodes: Sequence[Node]) -> Ints:
        row_by_node_id = dict(zip(map(id, self.objects), range(self.count), strict=True))
        return np.fromiter(map(row_by_node_id.get, map(id, nodes), repeat(-1)), np.int64, len(nodes))

    def _fill_allocatable(self, previous_table: NodeTable | None, previous_rows: Ints) -> None:
        if previous_table is not None:
            self._allocatable = take_rows(previous_table.allocatable, previous_rows)
            self.allowed_pods = take_rows(previous_table.allowed_pods, previous_rows)
        self._read_allocatable(np.flatnonzero(previous_rows < 0).tolist())

    def _read_allocatable(self, rows: Sequence[int]) -> None:
        """Parse `status.allocatable` for these rows."""
        allocatable_by_node = [node_allocatable(self.objects[row], self._resource_index) for row in rows]
        self.allowed_pods[rows] = [amounts.pop("pods", 0) for amounts in allocatable_by_node]
        allocatable_vectors = [self._resource_index.vector(amounts) for amounts in allocatable_by_node]
        self._allocatable = pad_columns(self._allocatable, len(self._resource_index))
        for row, vector in zip(rows, allocatable_vectors, strict=True):
            self._allocatable[row, : len(vector)] = vector

    def __len__(self) -> int:
        return len(self.objects)

    @property
    def count(self) -> int:
        """Number of nodes N."""
        return len(self.objects)

    @property
    def allocatable(self) -> Ints:
        """int64 (N, resources): millicores for cpu, whole units otherwise."""
        if self._allocatable.shape[1] < len(self._resource_index.names):
            self._allocatable = pad_columns(self._allocatable, len(self._resource_index))
        return self._allocatable

    @cached_property
    def rows(self) -> Ints:
        """int64 (N,): all rows, read-only."""
        rows = np.arange(self.count)
        rows.flags.writeable = False
        return rows

    @cached_property
    def zones(self) -> Ints:
        """int64 (N,): each node's zone index, used to order nodes as the scheduler's snapshot does."""
        zone_keys = [self._zone_by_node[name] for name in self.names]
        index_by_zone = {key: i for i, key in enumerate(dict.fromkeys(zone_keys))}
        return np.fromiter(map(index_by_zone.__getitem__, zone_keys), np.int64, self.count)

    @cached_property
    def taint_lists(self) -> Ints:
        """int64 (N,): a number that is equal for nodes with the same taints in the same order."""
        numbers: dict[tuple[Taint, ...], int] = {}
        return np.array([numbers.setdefault(node.spec.taints, len(numbers)) for node in self.objects], np.int64)

    @property
    def reported_images(self) -> Mapping[str, ImageSpread]:
        """Images by name, as the nodes report them."""
        if not self._image_table:
            self._image_table.append(
                ImageTable(self.objects, self.insertion_order, self._image_sizes, *self._previous_image_table)
            )
        return self._image_table[0]

    @property
    def images(self) -> Mapping[str, ImageSpread]:
        """Images by name, as the scheduler's possibly stale cache records them."""
        return {**self.reported_images, **self._image_overrides} if self._image_overrides else self.reported_images

    def with_image_overrides(self, images: Mapping[str, ImageSpread]) -> NodeTable:
        """Return a table in which `images` overrides what the nodes report."""
        patched_table = copy(self)
        patched_table._image_overrides = images
        patched_table.generation = object()
        return patched_table

    def labels(self, row: int) -> Mapping[str, str]:
        """Return the labels of one node."""
        return self.objects[row].metadata.labels

    def column(self, key: str) -> LabelColumn:
        """Return a label key over all nodes."""
        return self.label_columns.column(key)

    def match_requirement(self, requirement: Requirement) -> Mask:
        """Return which nodes meet a requirement, bool (N,), read-only."""
        return self.label_columns.match_requirement(requirement)

    def match_terms(self, terms: Sequence[NodeTerm]) -> Mask:
        """Return which nodes match at least one of the terms, bool (N,)."""
        return self.label_columns.match_terms(terms)

    def match_labels(self, labels: Mapping[str, str]) -> Mask:
        """Return which nodes carry all these labels, bool (N,)."""
        return self.label_columns.match_labels(labels)


def node_allocatable(node: Node, resources: ResourceIndex | None = None) -> dict[str, int]:
    """Return a node's allocatable resources: millicores for cpu, whole units otherwise."""
    to_units = to_resource_units if resources is None else resources.units
    return {name: to_units(name, parse_quantity(amount)) for name, amount in node.status.allocatable.items()}


def _has_node_with_same_images(table: NodeTable, node: Node) -> bool:
    """Return whether the table has a node with this name and the same images."""
    row = table.row_of.get(node.name)
    if row is None:
        return False
    table_node = table.objects[row]
    return table_node is node or table_node.status.images == node.status.images


def _taint_counts(nodes: Sequence[Node], taints: Sequence[Taint]) -> Ints:
    column_by_taint = {taint: i for i, taint in enumerate(taints)}
    taint_counts = np.zeros((len(nodes), len(taints)), np.int64)
    for row, node in enumerate(nodes):
        for taint in node.spec.taints:
            taint_counts[row, column_by_taint[taint]] += 1
    return taint_counts
