"""Explain score differences caused by resource utilization."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.plugins.resource_scoring import ScoredAmounts, ScoredResource


def utilization_score_gap(
    scored_resources: Sequence[ScoredResource], row: int, other_row: int, cluster: ClusterState
) -> str:
    """Compare two nodes' utilization of the scored resources, including the pod."""
    amounts = ScoredAmounts.for_rows(scored_resources, Rows(cluster, np.array([row, other_row])))
    gap_phrases = []
    for i, resource in enumerate(amounts.resources):
        row_percent, other_percent = map(round, (100 * amounts.used[i] / amounts.total[i]).tolist())
        if amounts.has_resource[i].all() and row_percent != other_percent:
            gap_phrases.append(f"{cluster.resources.names[resource.column]} {row_percent}% vs {other_percent}%")
    return f"requested: {'; '.join(gap_phrases)}" if gap_phrases else ""
