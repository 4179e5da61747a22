"""Random choices, seeded per pod so that no decision depends on earlier draws."""

from __future__ import annotations

import random
from enum import StrEnum

from kschedctl.cluster.pod_table import PodRecord


class RandomPurpose(StrEnum):
    """The purpose of a random draw."""

    NODE = "node"
    """The choice among nodes tied for the highest total score."""
    OFFSET = "offset"
    """The offset at which the search for preemption candidates starts."""


def seeded_rng(seed: int, purpose: RandomPurpose, pod: PodRecord) -> random.Random:
    """Return a generator that is the same for every call with this seed, purpose and pod name."""
    return random.Random(f"{seed} {purpose} {pod.full_name}")
