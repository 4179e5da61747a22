"""Helpers that keep cloud node names readable: drop a shared suffix, count nodes, group them by pool or zone."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from typing import Final, Protocol

from msgspec import Struct

from kschedctl.objects.phrases import plural

_MIN_SUFFIX: Final = 8
"""A shorter suffix saves less space than the note about it takes."""
_MAX_LIST_WIDTH: Final = 20


class LocatedNode(Protocol):
    """A node with its pool and zone, such as an entry of a report's `rooms`."""

    @property
    def name(self) -> str:
        """The node name."""

    @property
    def pool(self) -> str | None:
        """The node pool, if known."""

    @property
    def zone(self) -> str | None:
        """The zone, if known."""


class NamedNode(Struct, frozen=True):
    """A minimal `LocatedNode`."""

    name: str
    pool: str | None = None
    zone: str | None = None


def shared_suffix(names: Collection[str]) -> str:
    """Return the most common DNS suffix, with its leading dot, or "" if dropping it would be ambiguous."""
    suffixes = Counter(
        name[name.index(".") :] for name in sorted(names) if "." in name and not name[-1].isdigit()
    )
    suffix = max(suffixes, key=suffixes.__getitem__, default="")
    stays_unique = len({name.removesuffix(suffix) for name in names}) == len(set(names))
    return suffix if len(suffix) >= _MIN_SUFFIX and stays_unique else ""


def nodes_phrase(names: Sequence[str]) -> str:
    """Name one node or a few short ones, and otherwise count them: `n1 and n2`, `14 nodes`."""
    if len(names) == 1:
        return names[0]
    if names and len(", ".join(names)) <= _MAX_LIST_WIDTH:
        return f"{', '.join(names[:-1])} and {names[-1]}"
    return plural(len(names), "node")


def failure_phrase(names: Sequence[str], nodes: Sequence[LocatedNode]) -> str:
    """Name failed nodes or zones: `n1 and n2`, `zone a`."""
    zones = {node.zone for node in nodes}
    return " and ".join(f"zone {name}" if name in zones else name for name in names)


def count_by_pool_or_zone(names: Collection[str], nodes: Sequence[LocatedNode], max_lines: int) -> list[str]:
    """Count the named nodes by pool or by zone, largest group first: `12 in pool general`.

    Uses the grouping that takes in the fewest other nodes, so a zonal cause reads as zones and a taint as pools.
    Returns no lines if the labels are missing.
    """
    choices = []
    for noun, group_by_node in (
        ("pool", {n.name: n.pool for n in nodes}),
        ("zone", {n.name: n.zone for n in nodes}),
    ):
        counts = Counter(group_by_node.get(name) for name in names)
        if None not in counts:
            covered_nodes = sum(group in counts for group in group_by_node.values())
            choices.append(
                (
                    covered_nodes,
                    len(counts),
                    noun,
                    sorted(counts.items(), key=lambda item: (-item[1], item[0])),
                )
            )
    if not choices:
        return []
    *_, noun, groups = min(choices)
    if len(groups) == 1:
        return [f"in {noun} {groups[0][0]}"]
    prefix = "pool " if noun == "pool" else ""
    shown = groups if len(groups) <= max_lines else groups[: max_lines - 1]
    lines = [f"{count} in {prefix}{group}" for group, count in shown]
    if rest := groups[len(shown) :]:
        lines.append(f"{sum(count for _, count in rest)} in other {noun}s")
    return lines
