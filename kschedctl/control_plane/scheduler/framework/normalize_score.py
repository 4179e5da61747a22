"""Score normalization shared by several plugins (upstream `DefaultNormalizeScore`)."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.framework.int64_arithmetic import truncated_divide
from kschedctl.control_plane.scheduler.framework.scoring import MAX_NODE_SCORE


def default_normalize_score(scores: Ints) -> Ints:
    """Scale scores, int64 (F,), so that the largest is 100. If none is positive, return them unchanged."""
    max_score = max(scores.item(scores.argmax()), 0) if len(scores) else 0
    return truncated_divide(scores * MAX_NODE_SCORE, max_score) if max_score else scores


def default_normalize_score_reversed(scores: Ints) -> Ints:
    """Return 100 minus `default_normalize_score`, so lower is better. If all scores are 0, every node gets 100."""
    return MAX_NODE_SCORE - default_normalize_score(scores)
