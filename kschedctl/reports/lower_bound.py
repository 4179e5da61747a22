"""Lower bounds on cost or node count, and a result's distance from them."""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.prices import format_price

_TOLERANCE: Final = 1e-4
_NEGLIGIBLE_GAP: Final = 0.005
"""A relative gap too small to report."""


def round_lower_bound(lower_bound: float | None, *, has_prices: bool) -> float | None:
    """Round a bound for reporting. Node counts round up."""
    if lower_bound is None:
        return None
    return round(lower_bound, 6) if has_prices else float(math.ceil(lower_bound - _TOLERANCE))


def lower_bound_text(lower_bound: float, *, has_prices: bool) -> str:
    """Format a bound as a price or a node count."""
    return f"{format_price(lower_bound)} per hour" if has_prices else plural(round(lower_bound), "node")


def gap_to_lower_bound_text(
    cost: float, lower_bound: float, failure_tolerance: Mapping[str, int], *, has_prices: bool
) -> str | None:
    """Describe how far a cost is above its lower bound, or return None if the gap is negligible.

    `failure_tolerance` holds the required failure tolerance, which the bound ignores.
    """
    if cost > _TOLERANCE > lower_bound:
        return "not known to be the minimum (the lower bound is 0)"
    relative_gap = cost / lower_bound - 1 if lower_bound else 0.0
    if relative_gap < _NEGLIGIBLE_GAP:
        return None
    failures_note = " (which ignores node failures)" if any(failure_tolerance.values()) else ""
    return (
        f"at most {relative_gap:.0%} above the lower bound of "
        f"{lower_bound_text(lower_bound, has_prices=has_prices)}{failures_note}"
    )
