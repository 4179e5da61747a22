"""Known conformance gaps. Entries may only be removed, and percentages may only rise."""

from collections.abc import Mapping
from typing import Final

KNOWN_AGREEMENT: Final[dict[str, tuple[float, str]]] = {}
"""Category of the full corpus -> percent of its pods that agree, cut to two decimals, and the cause of the gap.

A category that is not here agrees on every pod.
"""

KNOWN_REJECTION_AGREEMENT: Final[dict[str, tuple[float, str]]] = {}
"""Like `KNOWN_AGREEMENT`, for whether the API server and kschedctl reject the same pods as invalid."""

KNOWN_MESSAGE_AGREEMENT: Final[dict[str, tuple[float, str]]] = {
    "1.37/invalid": (99.59, "one message about a pod-level request above its limit differs"),
}
"""Like `KNOWN_AGREEMENT`, for the error messages of the pods that the API server rejects."""


def verdict(category: str, agreeing: int, pods: int, table: Mapping[str, tuple[float, str]] = KNOWN_AGREEMENT) -> str:
    """Describe how a category's agreement differs from the table, or return "" if it matches."""
    expected, _ = table.get(category, (100.0, ""))
    result = cut_percent(agreeing, pods)
    if result < expected:
        return f"{category}: {result} % of {pods} pods agree, which was {expected} % before"
    if category in table and result > expected:
        change = "take its line out of" if result == 100.0 else f"write {result} for it into"
        return f"{category}: {result} % agree now, more than {expected} %: {change} {__file__}"
    return ""


def cut_percent(agreeing: int, pods: int) -> float:
    """Return the percentage of pods that agree, truncated to two decimals so that 100 means all."""
    return agreeing * 10_000 // pods / 100
