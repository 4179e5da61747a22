"""One filter's results for many nodes: a code per row, and reasons whose text is built on demand."""

from __future__ import annotations

from collections.abc import Callable
from typing import TypeAlias

import numpy as np
import numpy.typing as npt

from kschedctl.control_plane.scheduler.cache.arrays import Mask
from kschedctl.control_plane.scheduler.framework.status import Code

Codes: TypeAlias = npt.NDArray[np.uint8]
Reason: TypeAlias = str | Callable[[int], str]
"""A message, or a function that returns the message for one row."""


class Verdicts:
    """The verdicts of one filter over R rows.

    Attributes:
        codes: uint8 (R,) of `Code`, or None if every row passes.
        reasons: `(mask, reason)` pairs, mask bool (R,); a row has the reasons whose mask is set, in this order.
    """

    __slots__ = ("codes", "reasons")

    def __init__(self, codes: Codes | None, reasons: tuple[tuple[Mask, Reason], ...] = ()) -> None:
        self.codes = codes
        self.reasons = reasons

    @classmethod
    def reject(cls, mask: Mask, code: Code, reason: Reason) -> Verdicts:
        """Reject the rows selected by `mask`, bool (R,), for one reason. The other rows pass."""
        if not np.count_nonzero(mask):
            return PASS
        return cls(mask.view(np.uint8) * int(code), ((mask, reason),))

    def reasons_of(self, row: int) -> tuple[str, ...]:
        """Return the texts for one row, in the order in which kube-scheduler lists them."""
        return tuple(
            [reason if isinstance(reason, str) else reason(row) for mask, reason in self.reasons if mask[row]]
        )


PASS = Verdicts(None)
"""Every row passes."""


def first_failures(*checks: Verdicts) -> Verdicts:
    """Combine a filter's checks over the same rows, so that each row reports the first that fails."""
    failing_verdicts = [check_verdicts for check_verdicts in checks if check_verdicts.codes is not None]
    if len(failing_verdicts) < 2:
        return failing_verdicts[0] if failing_verdicts else PASS
    codes = np.asarray(failing_verdicts[0].codes)
    reasons = list(failing_verdicts[0].reasons)
    for check_verdicts in failing_verdicts[1:]:
        still_passing = codes == 0
        codes = codes | np.asarray(check_verdicts.codes) * still_passing
        reasons.extend((mask & still_passing, reason) for mask, reason in check_verdicts.reasons)
    return Verdicts(codes, tuple(reasons))
