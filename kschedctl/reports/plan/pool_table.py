"""The table that leads a plan: each pool before and after, and why it cannot be smaller."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from kschedctl.objects.text.phrases import change_phrase
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.grouping import rows_by_cells
from kschedctl.reports.layout.table import Cell, CellKind, Column, NodeNames, Row, Table, TonedCell
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.overview.pool_wording import column_title
from kschedctl.whatif.growth.pools import HIGH_SHARE

_MAX_SEPARATE_POOLS: Final = 4
_MAX_FIXED_ROWS: Final = 3


class PoolChange(Struct, frozen=True, kw_only=True):
    """What a plan does to one pool. `before` and `after` have the requested fraction by resource."""

    name: str
    nodes_before: int
    nodes_after: int
    before: Mapping[str, float] = {}
    after: Mapping[str, float] = {}
    limit: str | TonedCell = ""

    @classmethod
    def of_nodes(cls, name: str, nodes: Sequence[NodeRoom]) -> PoolChange:
        """Sum up a pool's nodes. Unschedulable ones count for its size, but not for its capacity."""
        usable = [node for node in nodes if node.closed is None]
        return cls(
            name=name,
            nodes_before=sum(node.before is not None for node in nodes),
            nodes_after=sum(node.after is not None for node in nodes),
            before=_shares((node.before, node.allocatable) for node in usable if node.before is not None),
            after=_shares((node.after, node.allocatable) for node in usable if node.after is not None),
        )

    @property
    def fullest(self) -> str:
        """The resource of which the largest share is requested afterward."""
        return max(self.after, key=self.after.__getitem__, default="cpu")

    @property
    def is_changed(self) -> bool:
        """Whether its size changes, or a rounded share does because pods move to it or are resized."""
        shares = (self._percentages(resource) for resource in ("cpu", "memory", self.fullest))
        return self.nodes_before != self.nodes_after or any(before != after for before, after in shares)

    def share_cell(self, resource: str) -> Cell:
        """Word how full it is, as in `80% to 88%`."""
        if resource not in self.before and resource not in self.after:
            return ""
        return fullness_cell(change_phrase(*self._percentages(resource)), self.after.get(resource, 0))

    def _percentages(self, resource: str) -> list[str]:
        return [f"{side[resource]:.0%}" if resource in side else "none" for side in (self.before, self.after)]


def _shares(nodes: Iterable[tuple[Mapping[str, int], Mapping[str, int]]]) -> dict[str, float]:
    requested: Counter[str] = Counter()
    allocatable: Counter[str] = Counter()
    for node_requested, node_allocatable in nodes:
        requested.update(node_requested)
        allocatable.update(node_allocatable)
    return {resource: requested[resource] / amount for resource, amount in allocatable.items() if amount}


def fullness_cell(text: str, share: float) -> Cell:
    """Mark the text about a resource that is nearly used up."""
    return TonedCell(text, Tone.MIXED) if share >= HIGH_SHARE else text


def size_cell(before: int, after: int) -> Cell:
    """Return a pool's size after a plan, marked if the plan changes it."""
    return after if after == before else TonedCell(str(after), Tone.YES)


def pool_table(pools: Sequence[PoolChange]) -> Table:
    """Tabulate pools in the given order. If there are many, unchanged ones with the same limit share a row."""
    changed = [pool for pool in pools if pool.is_changed]
    resized = [pool for pool in pools if pool.nodes_before != pool.nodes_after]
    resources = dict.fromkeys(["cpu", *(pool.fullest for pool in resized or changed or pools[:1])])
    has_limits = any(pool.limit for pool in pools)

    def shown_cells(pool: PoolChange) -> tuple[Cell, ...]:
        limit = [pool.limit] if has_limits else []
        if pool.is_changed or len(pools) <= _MAX_SEPARATE_POOLS:
            return pool.name, *map(pool.share_cell, resources), *limit
        return "", *("no change" for _ in resources), *limit

    rows = []
    for (_, *cells), members in rows_by_cells(pools, shown_cells).items():
        before = sum(pool.nodes_before for pool in members)
        after = sum(pool.nodes_after for pool in members)
        names = NodeNames.from_names(pool.name for pool in members)
        rows.append(Row([names, before, size_cell(before, after), *cells]))
    columns = [
        Column("pool", CellKind.NAMES),
        Column("now", CellKind.NUMBER),
        Column("after", CellKind.NUMBER),
        *(Column(column_title(resource), CellKind.NAME) for resource in resources),
        *([Column("why not fewer nodes")] if has_limits else []),
    ]
    return Table(columns, rows, row_noun="row", min_rows=min(len(resized), _MAX_FIXED_ROWS) or 1)
