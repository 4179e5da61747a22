"""Go's integer arithmetic on columns: int64 that wraps, and division that truncates toward zero."""

from __future__ import annotations

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.objects.go.semantics import INT64_MAX, INT64_MIN


def saturating_add(left: Ints, right: Ints | int) -> Ints:
    """Add, stopping at the int64 limits. Shapes broadcast."""
    return np.asarray(np.clip(left.astype(object) + np.asarray(right, object), INT64_MIN, INT64_MAX), np.int64)


def truncated_divide(dividend: Ints, divisor: Ints | int) -> Ints:
    """Divide like Go's int64, toward zero. Shapes broadcast, and no divisor may be 0."""
    quotient: Ints = dividend // divisor
    quotient_signs = dividend if isinstance(divisor, int) and divisor > 0 else dividend ^ divisor
    if not quotient_signs.size or quotient_signs.item(quotient_signs.argmin()) >= 0:
        return quotient
    has_remainder = quotient * divisor != dividend
    return np.asarray(quotient + (has_remainder & (quotient_signs < 0)))


def min_and_max(values: Ints) -> tuple[int, int]:
    """Return the minimum and maximum of a non-empty array, with less overhead than `min` and `max`."""
    return values.item(values.argmin()), values.item(values.argmax())
