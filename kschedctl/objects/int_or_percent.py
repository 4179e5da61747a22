"""Pod counts given as an integer or a percentage: `2` or `25%`."""

from __future__ import annotations

from typing import Annotated, TypeAlias

from msgspec import Meta

IntOrPercent: TypeAlias = Annotated[int, Meta(ge=0, le=2**31 - 1)] | Annotated[str, Meta(pattern="^[0-9]{1,9}%$")]
"""The values that the API server accepts: a non-negative integer or percentage."""


def scaled_value(int_or_percent: int | str, total: int, *, round_up: bool) -> int:
    """Return an integer unchanged, or resolve a percentage of `total`, rounding up or down."""
    if isinstance(int_or_percent, int):
        return int_or_percent
    share_times_100 = int(int_or_percent.rstrip("%")) * total
    return -(-share_times_100 // 100) if round_up else share_times_100 // 100
