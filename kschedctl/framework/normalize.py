"""Score normalization shared by several plugins (upstream `DefaultNormalizeScore`)."""

from __future__ import annotations

import numpy as np
import numpy.typing as npt

from kschedctl.framework.arithmetic import truncated_divide
from kschedctl.framework.scoring import MAX_SCORE

Ints = npt.NDArray[np.int64]


def share_of_maximum(scores: Ints) -> Ints:
    """Scale scores, int64 (F,), so that the largest is 100. If none is positive, return them unchanged."""
    top = max(scores.item(scores.argmax()), 0) if len(scores) else 0
    return truncated_divide(scores * MAX_SCORE, top) if top else scores


def reversed_share_of_maximum(scores: Ints) -> Ints:
    """Return 100 minus `share_of_maximum`, so lower is better. If all scores are 0, every node gets 100."""
    return MAX_SCORE - share_of_maximum(scores)
