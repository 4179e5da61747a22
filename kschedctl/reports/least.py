"""Lower bounds on cost or node count, and a result's distance from them."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.money import money

_ROUNDING: Final = 1e-4
_AS_GOOD_AS: Final = 0.005
"""A relative gap too small to report."""


def least_of(bound: float | None, *, priced: bool) -> float | None:
    """Round a bound for reporting. Node counts round up."""
    if bound is None:
        return None
    return round(bound, 6) if priced else float(math.ceil(bound - _ROUNDING))


def least_text(bound: float, *, priced: bool) -> str:
    """Format a bound as a price or a node count."""
    return f"{money(bound)} per hour" if priced else plural(round(bound), "node")


def above_least(cost: float, bound: float, survives: Mapping[str, int], *, priced: bool) -> str | None:
    """Describe how far a cost is above its lower bound, or return None if the gap is negligible.

    `survives` holds the required failure tolerance, which the bound ignores.
    """
    if cost > _ROUNDING > bound:
        return "not known to be the minimum (the lower bound is 0)"
    over = cost / bound - 1 if bound else 0.0
    if over < _AS_GOOD_AS:
        return None
    failures = " (which ignores node failures)" if any(survives.values()) else ""
    return f"at most {over:.0%} above the lower bound of {least_text(bound, priced=priced)}{failures}"
