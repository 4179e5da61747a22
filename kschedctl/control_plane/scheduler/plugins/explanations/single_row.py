"""Isolate one row, so explaining it does no work for the others."""

from __future__ import annotations

import numpy as np

from kschedctl.control_plane.scheduler.cache.node_rows import HypotheticalRows, Rows


def select_row(rows: Rows, row: int) -> Rows:
    """Return a single row, keeping its hypothetical changes."""
    if isinstance(rows, HypotheticalRows):
        return rows.take(np.array([row]))
    return Rows(rows.cluster, rows.index[[row]])
