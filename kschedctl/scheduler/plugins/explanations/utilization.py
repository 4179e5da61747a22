"""Explain score differences caused by resource utilization."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from kschedctl.scheduler.cache.node_rows import Rows
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.plugins.resource_scoring import ScoredAmounts, ScoredResource


def utilization_score_gap(
    state: Sequence[ScoredResource], row: int, other: int, cluster: ClusterState
) -> str:
    """Compare two nodes' utilization of the scored resources, including the pod."""
    amounts, parts = ScoredAmounts.for_rows(state, Rows(cluster, np.array([row, other]))), []
    for resource, has_resource, total, used in zip(
        amounts.resources, amounts.has_resource, amounts.total, amounts.used, strict=True
    ):
        row_percent, other_percent = (round(share) for share in (100 * used / total).tolist())
        if has_resource.all() and row_percent != other_percent:
            parts.append(f"{cluster.resources.names[resource.column]} {row_percent}% vs {other_percent}%")
    return f"requested: {'; '.join(parts)}" if parts else ""
