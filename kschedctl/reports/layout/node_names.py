"""Helpers that keep cloud node names readable: drop a shared suffix, count nodes, group them by pool or zone."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Sequence
from functools import lru_cache
from typing import Final, Protocol

from msgspec import Struct

_DIGITS: Final = re.compile(r"([0-9]+)")
_MIN_SUFFIX: Final = 8
"""A shorter suffix saves less space than the note about it takes."""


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


def shared_suffix(node_names: Collection[str]) -> str:
    """Return the most common DNS suffix, with its leading dot, or "" if dropping it would be ambiguous."""
    # A top-level domain has only letters, unlike the end of an IP address or of a node type such as m6i.2xlarge.
    host_names = [name for name in sorted(node_names) if "." in name and name.rpartition(".")[2].isalpha()]
    suffix_counts = Counter(name[name.index(".") :] for name in host_names)
    suffix = max(suffix_counts, key=suffix_counts.__getitem__, default="")
    stays_unique = len({name.removesuffix(suffix) for name in node_names}) == len(set(node_names))
    return suffix if len(suffix) >= _MIN_SUFFIX and stays_unique else ""


def failure_phrase(failed_domains: Sequence[str], nodes: Sequence[LocatedNode]) -> str:
    """Name failed nodes or zones: `n1 and n2`, `zone a`."""
    zones = {node.zone for node in nodes}
    return " and ".join(f"zone {domain}" if domain in zones else domain for domain in failed_domains)


def count_by_pool_or_zone(node_names: Collection[str], nodes: Sequence[LocatedNode], max_lines: int) -> list[str]:
    """Count the named nodes by pool or by zone, largest group first: `12 in pool general`.

    Uses the grouping that takes in the fewest other nodes, so a zonal cause reads as zones and a taint as pools.
    Returns no lines if the labels are missing.
    """
    grouping_options = []
    for domain_noun, group_by_node in (
        ("pool", {node.name: node.pool for node in nodes}),
        ("zone", {node.name: node.zone for node in nodes}),
    ):
        node_count_by_group = Counter(group_by_node.get(name) for name in node_names)
        if None not in node_count_by_group:
            covered_nodes = sum(group in node_count_by_group for group in group_by_node.values())
            groups = sorted(node_count_by_group.items(), key=lambda item: (-item[1], item[0]))
            grouping_options.append((covered_nodes, len(groups), domain_noun, groups))
    if not grouping_options:
        return []
    *_, domain_noun, groups = min(grouping_options)
    if len(groups) == 1:
        return [f"in {domain_noun} {groups[0][0]}"]
    prefix = "pool " if domain_noun == "pool" else ""
    shown_groups = groups if len(groups) <= max_lines else groups[: max_lines - 1]
    count_lines = [f"{node_count} in {prefix}{group}" for group, node_count in shown_groups]
    if omitted_groups := groups[len(shown_groups) :]:
        count_lines.append(f"{sum(node_count for _, node_count in omitted_groups)} in other {domain_noun}s")
    return count_lines


@lru_cache(maxsize=2**16)
def natural_key(name: str) -> tuple[tuple[int, str], ...]:
    """Return a sort key that puts `n2` before `n10`, for numbers of any length."""
    segments = _DIGITS.split(name)
    for index in range(1, len(segments), 2):
        segments[index] = segments[index].lstrip("0")
    return tuple((len(segment) if index % 2 else -1, segment) for index, segment in enumerate(segments))
