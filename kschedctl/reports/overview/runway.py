"""Turn each pool's growth into months, at a growth per month that compounds."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from math import ceil, inf
from typing import Final, Literal, NamedTuple

from kschedctl.reports.overview.model import (
    CanGrow,
    CapacityOverview,
    Deadline,
    EarlierLimit,
    Growth,
    NoDate,
    PoolOverview,
    PoolRunway,
)
from kschedctl.whatif.growth.months import MAX_MONTHS, Months, growth_after, months_until

PLANNED_MONTHS: Final = 3

DateKind = Literal["full", "earlier-limit", "spare-node"]
TriedDates = Mapping[DateKind, Months]


class Extent(NamedTuple):
    """A growth in percent. If it `is_open`, more may fit. If it `is_simulated`, so can its months be."""

    percent: float
    is_estimate: bool = False
    is_open: bool = False
    is_simulated: bool = False


def planned_growth(rate: float) -> int:
    """Return the growth of the next three months in percent, rounded up."""
    return ceil(growth_after(PLANNED_MONTHS, rate))


def dates_to_try(report: CapacityOverview, pool: PoolOverview, figure: CanGrow) -> Iterator[DateKind]:
    """Yield the dates of a pool that a simulation can show. The others are estimates from its room or its limit."""
    if report.lacks_pods:
        return
    full = full_extent(report, pool, figure)
    if full.is_simulated:
        yield "full"
    if pool.growth and _has_own_limit(pool.growth) and (pool.growth.percent or 0) <= full.percent:
        yield "earlier-limit"
    if (spare := _spare_node_extent(pool, figure, full)) and spare.is_simulated:
        yield "spare-node"


def pool_runway(report: CapacityOverview, pool: PoolOverview, rate: float, tried: TriedDates) -> PoolRunway | None:
    """Return the dates of a pool that has `can_grow`. None if it has nothing that could grow."""
    if (figure := pool.can_grow) is None:
        return None
    if report.lacks_pods:
        return PoolRunway(full=_no_date("partial-input"), spare_node=_no_date("partial-input"))
    extent = full_extent(report, pool, figure)
    full = _tried_deadline(tried["full"]) if "full" in tried else _estimated_deadline(extent, rate)
    if (spare := _spare_node_extent(pool, figure, extent)) is None:
        has_failed = pool.movable_loss is not None and pool.movable_loss.survives is False
        spare_node = _no_date("none-today" if has_failed else "unknown")
    elif "spare-node" in tried:
        spare_node = _tried_deadline(tried["spare-node"])
    else:
        spare_node = _estimated_deadline(spare, rate)
    return PoolRunway(
        full=full,
        spare_node=_no_later_than(spare_node, full),
        earlier_limit=_earlier_limit(pool, tried["earlier-limit"]) if "earlier-limit" in tried else None,
    )


def full_extent(report: CapacityOverview, pool: PoolOverview, figure: CanGrow) -> Extent:
    """Return the growth at which the nodes run out. A workload's own limit does not fill a pool."""
    factor = pool.autoscaler_limit.factor if pool.autoscaler_limit else 1
    if factor == inf:
        return Extent(inf)
    extent = Extent(figure.percent, figure.estimated, figure.at_least, is_simulated=not figure.from_room)
    if _has_own_limit(pool.growth) and not figure.from_room:
        if pool.growth_until_full is not None:
            extent = Extent(max(pool.growth_until_full, figure.percent), is_estimate=True, is_simulated=True)
        elif pool.request_growth:  # it is about today's nodes
            return Extent(max(_scaled(pool.request_growth.percent, factor), figure.percent), is_estimate=True)
        else:
            extent = extent._replace(is_open=True)
    if factor > 1 and not report.counts_new_nodes:
        return Extent(_scaled(extent.percent, factor), is_estimate=True, is_open=extent.is_open)
    return extent


def _spare_node_extent(pool: PoolOverview, figure: CanGrow, full: Extent) -> Extent | None:
    """Return the growth up to which a node loss is survived, or None if it is not today or that is unknown."""
    loss = pool.movable_loss
    limit = pool.autoscaler_limit
    most_nodes = pool.nodes * (limit.factor if limit else 1)
    if pool.can_add_nodes and loss and (loss.survives or loss.new_nodes):  # it has a spare node until its limit
        return _without_one_node(full, most_nodes, figure.with_spare_node or 0)
    if figure.with_spare_node is None:
        return None
    safe = pool.growth_after_node_loss
    if figure.from_room or safe is None:
        return Extent(figure.with_spare_node, is_estimate=True)
    if _has_own_limit(safe) and not (safe.limit and safe.limit.lost_node):  # no node loss has failed yet
        return _without_one_node(full, most_nodes, figure.with_spare_node)
    return Extent(figure.with_spare_node, safe.estimated, safe.limit is None, is_simulated=True)


def _without_one_node(full: Extent, nodes: float, known: int) -> Extent:
    """Estimate the growth that fills all nodes but one. At least the `known` growth has passed a simulation."""
    return full._replace(
        percent=max(_scaled(full.percent, 1 - 1 / nodes), known), is_estimate=True, is_simulated=False
    )


def _scaled(percent: float, factor: float) -> float:
    return (100 + percent) * factor - 100


def _has_own_limit(growth: Growth | None) -> bool:
    """Return whether something other than full nodes ends a growth, such as a quota or an HPA's maximum."""
    return growth is not None and growth.limit is not None and not growth.limit.is_shortage


def _earlier_limit(pool: PoolOverview, months: Months) -> EarlierLimit | None:
    if not (pool.growth and (limit := pool.growth.limit)) or months.last > MAX_MONTHS:
        return None
    return EarlierLimit(
        months=months.last,
        at_least=not months.is_exact,
        workload=limit.first.workload,
        type=limit.first.cause.type,
        reason=limit.first.cause.reason or limit.fact,
    )


def _tried_deadline(months: Months) -> Deadline:
    if months.last > MAX_MONTHS:
        return _no_date("over-a-year")
    if not (months.last or months.is_exact):
        return _no_date("unknown")
    return Deadline(months=months.last, at_least=not months.is_exact)


def _estimated_deadline(extent: Extent, rate: float) -> Deadline:
    if extent.percent == inf:
        return _no_date("no-limit")
    if (months := months_until(extent.percent, rate)) > MAX_MONTHS:
        return Deadline(months=None, estimated=True, no_date="over-a-year")
    return _no_date("unknown") if extent.is_open else Deadline(months=months, estimated=True)


def _no_later_than(spare_node: Deadline, full: Deadline) -> Deadline:
    """Keep a pool from having a spare node for longer than it has room."""
    months = MAX_MONTHS + 1 if spare_node.no_date == "over-a-year" else spare_node.months
    if months is None or full.months is None or full.at_least or months <= full.months:
        return spare_node
    return Deadline(months=full.months, estimated=True)


def _no_date(reason: NoDate) -> Deadline:
    return Deadline(months=None, no_date=reason)
