"""Word placements for `-o name`, whose reader is a pipe that does not see the exit code."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.reports.model import VerdictName


def placement_lines(placements: Sequence[tuple[str, str | None]], verdict: VerdictName) -> list[str]:
    """Return each pod with its node or `<none>`, or nothing if that would show only successes without a yes."""
    if verdict != "yes" and all(node for _, node in placements):
        return []
    return [f"{pod} {node or '<none>'}" for pod, node in placements]
