"""The nodes that can use the devices of already allocated claims."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from kschedctl.objects.node import Node, changed_rows
from kschedctl.objects.selectors import NodeTerm
from kschedctl.scheduler.cache.arrays import Mask

_MAX_CACHED_SELECTORS = 256
"""The number of cached selectors. Shared claims recur, but per-pod claims are looked up only once."""


class NodeSelectorCache:
    """Caches the nodes that each allocation's selector matches, rechecking only changed nodes."""

    def __init__(self) -> None:
        self._masks: dict[tuple[NodeTerm, ...], tuple[Sequence[Node], Mask]] = {}

    def matching_nodes(self, nodes: Sequence[Node], terms: tuple[NodeTerm, ...]) -> Mask:
        """Return which of all nodes the terms select, bool (N,)."""
        cached_nodes, mask = self._masks.get(terms, ((), np.zeros(0, bool)))
        if cached_nodes is nodes:
            return mask
        rows = changed_rows(cached_nodes, nodes)
        if rows is None:
            rows, mask = list(range(len(nodes))), np.zeros(len(nodes), bool)
        else:
            mask = mask.copy()
        mask[rows] = [_is_selected(nodes[row], terms) for row in rows]
        if len(self._masks) >= _MAX_CACHED_SELECTORS:
            self._masks.clear()
        self._masks[terms] = nodes, mask
        return mask


def _is_selected(node: Node, terms: tuple[NodeTerm, ...]) -> bool:
    return any(term.matches(node.metadata.labels, node.name) for term in terms)
