"""The rows of a node table that have not been removed, and the order in which the scheduler visits them."""

from __future__ import annotations

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask


class PresentNodes(Struct, frozen=True, eq=False):
    """An immutable record of which of a node table's N rows are currently in the cluster.

    Attributes:
        mask: bool (N,), the present rows.
        order: int64 (n,), those rows in snapshot order.
        has_all_rows: Whether every row is present.
    """

    mask: Mask
    order: Ints
    has_all_rows: bool

    @classmethod
    def all_rows(cls, node_count: int) -> PresentNodes:
        """Return all of N rows; rows are in snapshot order."""
        return cls(np.ones(node_count, bool), np.arange(node_count), has_all_rows=True)

    @classmethod
    def from_mask(cls, mask: Mask, insertion_order: Ints, zones: Ints) -> PresentNodes:
        """Some of the rows, in the order that a snapshot of these nodes alone would have.

        Args:
            mask: bool (N,), the present rows.
            insertion_order: int64 (N,), rows in order of addition.
            zones: int64 (N,), the zone of each row as a number.
        """
        rows = insertion_order[mask[insertion_order]]
        return cls(mask, rows[_round_robin(zones[rows])], has_all_rows=bool(mask.all()))

    @property
    def count(self) -> int:
        """Number of nodes n."""
        return len(self.order)


def _round_robin(zones: Ints) -> Ints:
    """Return node indices in round-robin order over zones, given each node's zone, int64 (n,).

    Zones follow in order of first appearance.
    """
    _, first_in_zone, zone = np.unique(zones, return_index=True, return_inverse=True)
    positions_by_zone = np.argsort(zone, kind="stable")
    zone_start_offsets = np.cumsum(np.bincount(zone)) - np.bincount(zone)
    position_in_zone = np.empty(len(zones), np.int64)
    position_in_zone[positions_by_zone] = np.arange(len(zones)) - zone_start_offsets[zone[positions_by_zone]]
    return np.lexsort((first_in_zone[zone], position_in_zone))
