"""The key figures and charts of the overview in HTML."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.objects.text.units import format_total
from kschedctl.reports.layout.charts import Chart, PoolChart, ShareChange, StackedBars
from kschedctl.reports.layout.document import KeyFigure
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.overview.model import MAIN_RESOURCES, CapacityOverview, CapacityTrend, Deadline, PoolTrend
from kschedctl.reports.overview.pool_wording import (
    amount_text,
    difference_text,
    growth_text,
    pool_name,
    resource_title,
)
from kschedctl.reports.overview.runway_wording import by_date, full_cell
from kschedctl.whatif.growth.months import MAX_MONTHS
from kschedctl.whatif.growth.pools import share_text

_MONTH_SERIES: Final = (
    ("has a spare node", Tone.YES),
    ("fits, without a spare node", Tone.MIXED),
    ("fits, perhaps without a spare node", Tone.MIXED),
    ("full", Tone.NO),
    ("not known", Tone.PLAIN),
)


def key_figures(report: CapacityOverview) -> list[KeyFigure]:
    """Return the totals of the cluster."""
    figures = [KeyFigure("Nodes", str(sum(pool.nodes for pool in report.pools)))]
    for resource, label in zip(MAIN_RESOURCES, ("CPU requested", "Memory requested"), strict=True):
        loads = [pool.resources[resource] for pool in report.pools if resource in pool.resources]
        requested = format_total(resource, sum(load.requested for load in loads))
        allocatable = format_total(resource, sum(load.allocatable for load in loads))
        figures.append(KeyFigure(label, f"{requested} of {allocatable}"))
    if report.growth:
        figures.append(
            KeyFigure(f"Growth in replicas, for {share_text(report.growing_share)}", growth_text(report.growth))
        )
    if safe := report.growth_after_node_loss:
        text, tone = (growth_text(safe), Tone.PLAIN) if safe.percent else ("0%", Tone.MIXED)
        figures.append(KeyFigure("Growth if a node may fail", text, tone))
    return figures


def overview_charts(report: CapacityOverview) -> list[Chart]:
    """Return the dates, the trend, and a bar for each pool. All bars have one scale, so that none dwarfs another."""
    charts: list[Chart] = [*_runway_chart(report), *([_trend_chart(report.since)] if report.since else [])]
    bars = []
    captions = []
    for pool in report.ranked_pools:
        if (room := pool.room) and (load := pool.resources.get(room.resource)):
            requested = load.requested - pool.placeholders.get(room.resource, 0)
            used = round(100 * requested / load.allocatable)
            filled = round(100 * (requested + room.amount) / load.allocatable)
            label = f"{pool_name(pool)}: {resource_title(room.resource)}"
            bars.append((label, [used, filled - used, max(100 - filled, 0)]))
            captions.append(f"room: {amount_text(room.resource, room.amount)}")
    if bars:
        title = "The resource that runs out first, in percent of each pool"
        series = ["requested", "usable room", "free, but fragmented"]
        charts.append(StackedBars(title, series, bars, [Tone.PLAIN, Tone.YES, Tone.MIXED], captions))
    return charts


def _runway_chart(report: CapacityOverview) -> Iterator[StackedBars]:
    """Draw the next twelve months of each pool whose dates are known."""
    bars = []
    captions = []
    for pool in by_date(report):
        if pool.runway is None or pool.runway.full.no_date in ("partial-input", "unknown"):
            continue
        deadline = pool.runway.full
        full = _drawn_months(deadline)
        spare_node = pool.runway.spare_node
        spare = min(_drawn_months(spare_node), full)
        # Beyond a lower bound, the next month may well be like the last.
        untried = full - spare if spare_node.at_least or spare_node.no_date == "unknown" else 0
        later = [0, MAX_MONTHS - full] if deadline.at_least else [MAX_MONTHS - full, 0]
        bars.append((pool_name(pool), [spare, full - spare - untried, untried, *later]))
        captions.append(f"{'full in ' * (deadline.no_date != 'no-limit')}{full_cell(deadline)}")
    if bars:
        title = f"The next {MAX_MONTHS} months, at {report.rate:g}% growth a month"
        drawn = [index for index in range(len(_MONTH_SERIES)) if any(months[index] for _, months in bars)]
        series = [_MONTH_SERIES[index] for index in drawn]
        bars = [(name, [months[index] for index in drawn]) for name, months in bars]
        yield StackedBars(title, [name for name, _ in series], bars, [tone for _, tone in series], captions)


def _drawn_months(deadline: Deadline) -> int:
    return MAX_MONTHS if deadline.no_date in ("over-a-year", "no-limit") else deadline.months or 0


def _trend_chart(trend: CapacityTrend) -> PoolChart:
    def change(pool: PoolTrend, resource: str) -> ShareChange | None:
        before = pool.before.get(resource)
        after = pool.after.get(resource)
        if before is None and after is None:
            return None
        added = (after.requested if after else 0) - (before.requested if before else 0)
        return ShareChange(
            before.share if before else None,
            after.share if after else None,
            difference_text(resource, added) if added else "",
        )

    resources = list(dict.fromkeys(name for pool in trend.pools for name in pool.after | pool.before))
    rows = [(pool_name(pool), [change(pool, name) for name in resources]) for pool in trend.pools]
    return PoolChart("Requests by pool", list(map(resource_title, resources)), rows)
