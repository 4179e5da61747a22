"""The few nodes of a large cluster among which a pod most likely finds its best."""

from __future__ import annotations

from math import isqrt
from typing import Final

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints
from kschedctl.control_plane.scheduler.plugins.resource_fast_path import FREE_PODS
from kschedctl.whatif.arrays.placement import Placement
from kschedctl.whatif.node_planning.packing_model import PackingModel

_MIN_SIZE: Final = 48
_MIN_BLOCK_LENGTH: Final = 8
_SQUARED_SIZE_FOR_ONE_ORDER: Final = 80_000
"""With few orders, a larger sample allows longer waves, whose steps cost hardly more."""
_CLOSED: Final = -1.0


class NodeSample:
    """Deals the nodes of each pool and zone into blocks, and follows the emptiest node of each in a placement.

    Attributes:
        size: The number of blocks.
    """

    def __init__(self, placement: Placement, model: PackingModel) -> None:
        self._placement = placement
        self._model = model
        rows = np.flatnonzero(placement.is_open.any(axis=0))
        order_count = len(placement.host)
        wanted_size = min(isqrt(_SQUARED_SIZE_FOR_ONE_ORDER // order_count), len(rows) // _MIN_BLOCK_LENGTH)
        length = -(-len(rows) // max(wanted_size, _MIN_SIZE))
        self._place_of = np.zeros(len(model.names), np.int64)
        self.size = 0
        for group in np.unique(model.peers[rows]):
            own = rows[model.peers[rows] == group]
            block_count = -(-len(own) // length)
            places, blocks = np.divmod(np.arange(len(own)), block_count)
            self._place_of[own] = (self.size + blocks) * length + places
            self.size += block_count
        self._rows = np.zeros(self.size * length, np.int64)
        self._rows[self._place_of[rows]] = rows
        self._free_shares: Floats = np.full((order_count, len(self._rows)), -np.inf)
        self.update(np.arange(order_count)[:, None], rows[None])

    def update(self, orders: Ints, rows: Ints) -> None:
        """Read again what some nodes have free of their scarcer resource."""
        free = self._placement.terms[FREE_PODS : FREE_PODS + 3, orders, rows]
        shares = (free[1:] / self._model.size[:, rows]).min(axis=0)
        is_open = self._placement.is_open[orders, rows] & (free[0] > 0)
        self._free_shares[orders, self._place_of[rows]] = np.where(is_open, shares, _CLOSED)

    def rows(self, orders: Ints) -> Ints:
        """Return the emptiest node of each block in some orders, int64 (s, M)."""
        places = self._free_shares.reshape(len(self._free_shares), self.size, -1).argmax(axis=2)[orders]
        first_places = np.arange(0, len(self._rows), len(self._rows) // self.size)
        return np.asarray(self._rows.take(first_places + places))
