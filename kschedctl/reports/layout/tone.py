"""The tone of a result, which selects its mark and color."""

from __future__ import annotations

from enum import Enum


class Tone(Enum):
    """Whether a result is good, bad or mixed."""

    YES = "yes"
    NO = "no"
    MIXED = "mixed"
    PLAIN = "plain"
    """Neutral, as for a title or a total."""
