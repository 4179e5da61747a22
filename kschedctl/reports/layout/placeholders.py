"""Placeholders for the node column of a pod that has no node."""

from __future__ import annotations

from types import MappingProxyType
from typing import Final

_TEXT_BY_OUTCOME: Final = MappingProxyType(
    {"Unschedulable": "pending", "NotCreated": "not created", "Refused": "rejected", "NoProfile": "unknown"}
)


def node_placeholder(outcome: str) -> str:
    """Format an outcome in the style of kubectl's `<none>`."""
    return f"<{_TEXT_BY_OUTCOME.get(outcome, outcome.lower())}>"
