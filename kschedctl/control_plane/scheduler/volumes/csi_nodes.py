"""CSINode data as columns over node rows."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final, TypeAlias

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.volumes.csi_migration import (
    COUNTED_PLUGINS,
    MIGRATED_PLUGINS_ANNOTATION,
    PORTWORX,
    InTreePlugin,
)
from kschedctl.objects.storage import CsiNode

NO_LIMIT: Final = np.iinfo(np.int64).min
"""A sentinel below every int32, because a negative count is still a limit."""

CountedPlugins: TypeAlias = frozenset[str]
"""The names of the in-tree plugins whose volumes count toward their CSI driver's limit."""


class CsiNodeColumns:
    """The CSINode objects of N nodes, as columns that are built on first use.

    Attributes:
        has_attach_limit: bool (N,), nodes with an attach limit for some driver.
    """

    def __init__(self, node_names: Sequence[str], csi_nodes: Mapping[str, CsiNode]) -> None:
        self._nodes = [csi_nodes.get(name) for name in node_names]
        self._limits_by_row = [_attach_limits(node) for node in self._nodes]
        self.has_attach_limit = np.array([bool(limits) for limits in self._limits_by_row], bool)
        self._limit_columns: dict[str, Ints] = {}
        self._migrated_columns: dict[str, Mask] = {}

    @property
    def limited_drivers(self) -> list[str]:
        """The drivers that have an attach limit on some node, sorted."""
        return sorted({driver for limits in self._limits_by_row for driver in limits})

    def attach_limits(self, driver: str) -> Ints:
        """Return each node's attach limit for a driver, int64 (N,), or `NO_LIMIT`."""
        limit_column = self._limit_columns.get(driver)
        if limit_column is None:
            node_limits = (limits.get(driver, NO_LIMIT) for limits in self._limits_by_row)
            limit_column = self._limit_columns[driver] = np.fromiter(node_limits, np.int64, len(self._limits_by_row))
        return limit_column

    def nodes_with_driver(self, driver: str) -> Mask:
        """Return the nodes on which a driver runs, bool (N,)."""
        return np.array([driver in _driver_names(node) for node in self._nodes], bool)

    def counted_plugins(self, *, portworx_by_annotation: bool) -> list[CountedPlugins]:
        """Return the in-tree plugins that count towards limits, by row: none without a CSINode.

        Args:
            portworx_by_annotation: Whether Portworx counts only where the CSINode lists it, as in 1.34.
        """
        counts_portworx = self.migrated_nodes(PORTWORX) if portworx_by_annotation else np.ones(len(self._nodes), bool)
        without_portworx = COUNTED_PLUGINS - {PORTWORX.name}
        return [
            frozenset() if node is None else COUNTED_PLUGINS if with_portworx else without_portworx
            for node, with_portworx in zip(self._nodes, counts_portworx, strict=True)
        ]

    def migrated_nodes(self, plugin: InTreePlugin) -> Mask:
        """Return the nodes that list an in-tree plugin as migrated, bool (N,); read-only."""
        migrated_mask = self._migrated_columns.get(plugin.name)
        if migrated_mask is None:
            migrated_mask = np.array([plugin.name in _migrated_plugins(node) for node in self._nodes], bool)
            self._migrated_columns[plugin.name] = migrated_mask
        return migrated_mask


def _driver_names(node: CsiNode | None) -> set[str]:
    """Return the names of the drivers that run on a node."""
    return {driver.name for driver in node.spec.drivers} if node is not None else set()


def _attach_limits(node: CsiNode | None) -> dict[str, int]:
    """Return the attach limit of each driver that has one. If a driver is listed twice, the last limit wins."""
    drivers = node.spec.drivers if node is not None else ()
    return {
        driver.name: driver.allocatable.count
        for driver in drivers
        if driver.allocatable is not None and driver.allocatable.count is not None
    }


def _migrated_plugins(node: CsiNode | None) -> list[str]:
    annotations = node.metadata.annotations if node is not None else {}
    return annotations.get(MIGRATED_PLUGINS_ANNOTATION, "").split(",")
