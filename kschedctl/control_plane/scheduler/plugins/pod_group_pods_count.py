"""PodGroupPodsCount: favors placements that schedule more of a group's pods."""

from __future__ import annotations

import numpy as np

from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.placement import PlacementTrial
from kschedctl.control_plane.scheduler.framework.plugin import Plugin, Scores
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.control_plane.scheduler.framework.scoring import MAX_NODE_SCORE
from kschedctl.control_plane.scheduler.framework.status import Code, Status

REASON_NO_PODS_PLACED = "no pods from pod group are assigned to any of the candidate placements"


class PodGroupPodsCount(Plugin[None, None]):
    """Counts placed members, including those scheduled before the cycle, which narrows the differences."""

    spec = PluginSpec(name="PodGroupPodsCount", points=frozenset({ExtensionPoint.PLACEMENT_SCORE}))

    def score_placement(self, trial: PlacementTrial, cluster: ClusterState) -> int:
        """Return how many members would have a node."""
        return trial.scheduled_count + len(trial.placed_pods)

    def normalize_placements(self, scores: Scores) -> Scores | Status:
        """Scale scores so that the best is 100."""
        max_score = int(scores.max())
        if max_score == 0:
            return Status(Code.ERROR, (REASON_NO_PODS_PLACED,))
        return np.asarray(scores * MAX_NODE_SCORE // max_score)
