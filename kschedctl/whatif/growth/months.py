"""Find for how many months a compounding growth fits.

The search for a percentage leaves a gap between the growth that fits and the one that fails. Only the months in that
gap are simulated, each at once and in the usual orders of events.
"""

from __future__ import annotations

from math import floor, log1p
from typing import Final, NamedTuple, TypeVar

from kschedctl.whatif.changes.growth import MAX_GROWTH
from kschedctl.whatif.growth.search import GrowthGap, GrowthSearch

T = TypeVar("T")

MAX_MONTHS: Final = 12


class Months(NamedTuple):
    """The last month that fits, up to one beyond `MAX_MONTHS`. If it `is_exact`, the next one fails."""

    last: int
    is_exact: bool


def growth_after(months: int, rate: float) -> float:
    """Return the growth of some months in percent."""
    return round(100 * ((1 + rate / 100) ** months - 1), 6)


def months_until(percent: float, rate: float) -> int:
    """Return the whole months for which a growth lasts."""
    return floor(round(log1p(percent / 100) / log1p(rate / 100), 9))


def tried_months(search: GrowthSearch[T], gap: GrowthGap, rate: float) -> Months:
    """Try the months in a gap. The latest come first, because one order of events is enough to fail."""
    fitting = min(months_until(gap.fitting, rate), MAX_MONTHS + 1)
    later = range(fitting + 1, MAX_MONTHS + 2)
    failing = next((month for month in later if growth_after(month, rate) >= gap.failing), MAX_MONTHS + 2)
    has_failed = gap.has_failed

    def fits(month: int) -> bool | None:
        percent = growth_after(month, rate)
        return search.fits(gap, percent) if percent <= MAX_GROWTH else None

    step = 1
    while failing - fitting > 1:
        month = max(failing - step, (fitting + failing) // 2)
        if (result := fits(month)) is None:
            return Months(fitting, is_exact=False)
        if result:
            fitting = month
        else:
            failing, has_failed = month, True
        step *= 2
    if fitting > MAX_MONTHS:
        return Months(fitting, is_exact=False)
    return Months(fitting, is_exact=has_failed or fits(failing) is False)
