"""Topology domains: the values of a node label, and sums over them."""

from __future__ import annotations

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_labels import LabelColumn


def domain_sums(column: LabelColumn, per_node: Ints, node_mask: Mask | None = None) -> Ints:
    """Sum a per-node value, int64 (N,), over each topology domain, giving int64 (D,). A mask limits the nodes."""
    is_counted = per_node.astype(bool)  # NumPy searches a mask much faster than integers
    rows = (is_counted if node_mask is None else is_counted & node_mask).nonzero()[0]
    total_by_domain = np.zeros(len(column.values) + 1, np.int64)  # the last entry is for nodes without the label
    np.add.at(total_by_domain, column.codes[rows], per_node[rows])
    return total_by_domain[:-1]


def domain_values_by_node(column: LabelColumn, per_domain: Ints) -> Ints:
    """Return the value of each node's domain, int64 (N,), or 0 for nodes without the label."""
    if column.is_on_every_node:
        return per_domain[column.codes]
    padded_domain_values = np.zeros(len(per_domain) + 1, per_domain.dtype)
    padded_domain_values[:-1] = per_domain
    return padded_domain_values[column.codes]
