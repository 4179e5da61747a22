"""The nodes that can use the devices of already allocated claims."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Mask
from kschedctl.objects.node import Node, changed_rows
from kschedctl.objects.selectors import NodeTerm, matches_any_term

_MAX_CACHED_SELECTORS = 256
"""The number of cached selectors. Shared claims recur, but per-pod claims are looked up only once."""


class NodeSelectorCache:
    """Caches the nodes that each allocation's selector matches, rechecking only changed nodes."""

    def __init__(self) -> None:
        self._mask_by_terms: dict[tuple[NodeTerm, ...], tuple[Sequence[Node], Mask]] = {}

    def matching_nodes(self, nodes: Sequence[Node], terms: tuple[NodeTerm, ...]) -> Mask:
        """Return which of all nodes the terms select, bool (N,)."""
        cached_nodes, node_mask = self._mask_by_terms.get(terms, ((), np.zeros(0, bool)))
        if cached_nodes is nodes:
            return node_mask
        rows = changed_rows(cached_nodes, nodes)
        if rows is None:
            rows = list(range(len(nodes)))
            node_mask = np.zeros(len(nodes), bool)
        else:
            node_mask = node_mask.copy()
        node_mask[rows] = [matches_any_term(terms, nodes[row]) for row in rows]
        if len(self._mask_by_terms) >= _MAX_CACHED_SELECTORS:
            self._mask_by_terms.clear()
        self._mask_by_terms[terms] = nodes, node_mask
        return node_mask
