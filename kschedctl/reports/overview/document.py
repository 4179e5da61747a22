"""Lay out a capacity overview: how full the pools are, what still fits, and what has changed."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from kschedctl.causes.reasons import SHORTAGES
from kschedctl.objects.phrases import (
    change_phrase,
    format_names,
    plural,
)
from kschedctl.objects.units import format_total
from kschedctl.reports.charts import Bar, BarChart, Chart, PoolChart, ShareChange
from kschedctl.reports.check.model import workload_title
from kschedctl.reports.diagnostic.build import with_diagnostic
from kschedctl.reports.diagnostic.subject import Answer
from kschedctl.reports.document import (
    Block,
    DocumentContext,
    Fact,
    FactList,
    KeyFigure,
    ReportDocument,
)
from kschedctl.reports.grouping import grouped, taking_turns
from kschedctl.reports.header import already_pending_facts, header_line
from kschedctl.reports.output_media import UNLIMITED, OutputMedium
from kschedctl.reports.overview.model import (
    CapacityOverview,
    CapacityTrend,
    Growth,
    GrowthLimit,
    PoolOverview,
    PoolTrend,
    WorkloadTrend,
)
from kschedctl.reports.overview.subject import MAIN_RESOURCES, overview_subject, resource_title
from kschedctl.reports.simulate.model import Load
from kschedctl.reports.table import CellKind, Column, FractionCell, Row, Table, TableBuilder
from kschedctl.reports.tone import Tone
from kschedctl.whatif.changes.utilization import PODS

_POOL: Final = Column("pool", CellKind.NAME_CUT)
_POOL_ROWS: Final = {OutputMedium.TABLE: 20}
_WORKLOAD_ROWS: Final = {OutputMedium.TABLE: 6}


def documents(reports: Iterable[CapacityOverview], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    for report in reports:
        document = ReportDocument(
            header_line=header_line(report, context.now),
            changes=report.changes,
            build_charts=partial(_charts, report),
            blocks=list(_blocks(report)),
            screen_blocks=list(_screen_blocks(report)),
            key_figures=_key_figures(report),
        )
        yield with_diagnostic(document, overview_subject(report), Answer.of(report), context)


def names(reports: Iterable[CapacityOverview]) -> Iterator[str]:
    """Yield the pools, for `-o name`."""
    for report in reports:
        yield from (pool.pool for pool in report.pools if pool.pool)


def _screen_blocks(report: CapacityOverview) -> Iterator[Block]:
    if report.since is not None:
        yield from _trend_blocks(report.since)
    elif report.pools:
        yield _usage_table(report.pools)
        if report.changes_fit:
            yield _growth_table(report.pools)


def _blocks(report: CapacityOverview) -> Iterator[Block]:
    if report.since is not None:
        yield from _trend_blocks(report.since)
    if report.pools:
        yield _usage_table(report.pools)
    if report.pools and report.changes_fit:
        yield _growth_table(report.pools)
    yield FactList(list(_limit_facts(report)), is_separate=True)
    losses = ((pool, pool.growth_after_node_loss) for pool in report.pools)
    for pool, limit in (
        (pool, growth.limit) for pool, growth in losses if growth and growth.limit and growth.limit.lost_node
    ):
        yield FactList([Fact("node loss", [_limit_text(limit, [pool])], [(0, limit.fact)])])
    yield FactList.from_pairs(_closing_rows(report))
    yield FactList.from_pairs(already_pending_facts(report.cluster))
    if report.pools:
        yield _amount_table(report.pools)


def _name(pool: PoolOverview | PoolTrend) -> str:
    return pool.pool or "<none>"


def _usage_table(pools: Sequence[PoolOverview]) -> Table:
    def share(pool: PoolOverview, resource: str) -> FractionCell:
        load = pool.resources.get(resource)
        return FractionCell(load.share, f"{load.share:.0%}") if load else FractionCell(None, "")

    def runs_out(pool: PoolOverview) -> str:
        return ", ".join(
            name if name in MAIN_RESOURCES else f"{resource_title(name)} {share(pool, name)}"
            for name in pool.runs_out_first
        )

    table = TableBuilder(pools)
    table.add(_POOL, _name)
    table.add(Column("nodes", CellKind.NUMBER), lambda pool: pool.nodes)
    for resource in MAIN_RESOURCES:
        table.add(
            Column(resource, CellKind.SHARE, long_title=f"{resource} requested"), partial(share, resource=resource)
        )
    table.add(Column("runs out first"), runs_out)
    return Table(table.columns, table.rows, "pool", _POOL_ROWS)


def _growth_text(growth: Growth | None) -> str:
    if growth is None:
        return "-"
    if growth.percent is None:
        return "pods pending"
    return f"{'~' * growth.estimated}{growth.percent}%{'' if growth.limit else '+'}"


def _largest_pod_text(pool: PoolOverview) -> str:
    if pool.largest_pod is None:
        return "no free pod slot"
    texts = []
    for resource, amount in pool.largest_pod.requests.items():
        text = format_total(resource, _rounded_down(resource, amount))
        texts.append(text if resource == "memory" and amount else f"{text} {resource}")
    return ", ".join(texts)


def _rounded_down(resource: str, amount: int) -> int:
    """Drop the digits that would not be printed, since a pod with the printed requests must fit."""
    if resource == "cpu":
        return amount - amount % int(10 ** max(len(str(amount)) - 3, 0))
    unit = 1 << (max(amount.bit_length() - 1, 0) // 10 * 10) if resource == "memory" else 1
    return amount * 10 // unit * unit // 10


def _growth_table(pools: Sequence[PoolOverview]) -> Table:
    table = TableBuilder(pools)
    table.add(_POOL, _name)
    table.add(Column("largest pod that fits"), _largest_pod_text)
    table.add(Column("growth", CellKind.NUMBER), lambda pool: _growth_text(pool.growth))
    table.add(Column("after node loss", CellKind.NUMBER), lambda pool: _growth_text(pool.growth_after_node_loss))
    figures = [growth for pool in pools for growth in (pool.growth, pool.growth_after_node_loss)]
    notes = ["- means that no workload of the pool grows."] if None in figures else []
    if any(growth.estimated for growth in figures if growth):
        notes.append("~ is an estimate: it fits if the replicas are added gradually.")
    return Table(table.columns, table.rows, "pool", _POOL_ROWS, notes)


def _limit_text(limit: GrowthLimit, pools: Sequence[PoolOverview] = ()) -> str:
    when = f"at {limit.percent}%" if limit.percent else "before any growth"
    if any(pool.pool for pool in pools):
        when = f"{format_names(list(map(_name, pools)), 2)}, {when}"
    loss = f", without {limit.lost_node}" if limit.lost_node else ""
    order = ", depending on timing" if limit.depends_on_order else ""
    return f"{when}{loss}{order}: {format_names(list(map(workload_title, limit.workloads)), 1)}"


def _limit_facts(report: CapacityOverview) -> Iterator[Fact]:
    """Pools that are stopped by the same workload at the same growth share a fact."""
    limits = [(pool.growth.limit, pool) for pool in report.pools if pool.growth and pool.growth.limit]
    limits.sort(key=lambda item: item[0].percent)
    overall = report.growth and report.growth.limit
    if overall and all(overall.first.workload not in limit.workloads for limit, _ in limits):
        yield Fact("blocked", [_limit_text(overall)], [(0, overall.fact)])
    for same in grouped(limits, lambda item: (item[0].percent, item[0].first.workload)):
        limit = same[0][0]
        lines = [limit.fact]
        until_full = min(pool.growth_until_full or 0 for _, pool in same)
        if until_full > limit.percent and limit.first.cause.type not in SHORTAGES:
            lines.append(f"the other workloads fill the nodes at about {until_full}%")
        yield Fact("blocked", [_limit_text(limit, [pool for _, pool in same])], [(0, line) for line in lines])


def _closing_rows(report: CapacityOverview) -> Iterator[tuple[str, str]]:
    if not report.changes_fit:
        return
    if report.growth is not None:
        count = plural(report.growing_workloads, "workload")
        yield "growth", f"more replicas of {count} with {report.growing_share:.0%} of the requested cpu"
    yield "" if report.growth else "growth", "single replicas and system components grow only with an HPA"
    if report.other_nodes:
        yield "not counted", f"{plural(len(report.other_nodes), 'node')} (control plane, cordoned or not ready)"


def _amount_table(pools: Sequence[PoolOverview]) -> Table:
    rows = []
    for pool in pools:
        for resource, load in pool.resources.items():
            amounts = (load.requested, load.allocatable, load.allocatable - load.requested)
            rows.append(Row([_name(pool), resource, *(format_total(resource, amount) for amount in amounts)]))
    numbers = [Column(title, CellKind.NUMBER) for title in ("requested", "allocatable", "free")]
    return Table([replace(_POOL, merge_repeats=True), Column("resource"), *numbers], rows, "resource", UNLIMITED)


def _trend_blocks(trend: CapacityTrend) -> Iterator[Block]:
    table = TableBuilder(trend.pools)
    table.add(_POOL, _name)
    table.add(Column("nodes", CellKind.NUMBER), lambda pool: change_phrase(pool.nodes_before, pool.nodes_after))
    for resource in MAIN_RESOURCES:
        table.add(Column(f"{resource} requested"), partial(_share_trend, resource))
    yield Table(table.columns, table.rows, "pool", _POOL_ROWS)
    changed = [(pool, workload) for pool in trend.pools for workload in pool.workloads]
    if not changed:
        yield FactList.from_pairs([("workloads", "no requests have changed")])
        return
    rows = [_workload_row(*item) for item in taking_turns(changed, lambda item: item[0].pool)]
    numbers = [Column(title, CellKind.NUMBER) for title in (PODS, *MAIN_RESOURCES)]
    yield Table([Column("changed workload", CellKind.NAME_CUT), _POOL, *numbers], rows, "workload", _WORKLOAD_ROWS)


def _difference(resource: str, amount: int) -> str:
    return f"{'+' * (amount > 0)}{format_total(resource, amount)}"


def _share_trend(resource: str, pool: PoolTrend) -> str:
    before = pool.before.get(resource, Load(0, 0))
    after = pool.after.get(resource, Load(0, 0))
    shares = change_phrase(*(f"{load.share:.0%}" if load.allocatable else "none" for load in (before, after)))
    added = after.requested - before.requested
    return f"{shares} ({_difference(resource, added)})" if added else shares


def _workload_row(pool: PoolTrend, trend: WorkloadTrend) -> Row:
    pods = change_phrase(trend.before.get(PODS, 0), trend.after.get(PODS, 0))
    added = (_difference(name, trend.after.get(name, 0) - trend.before.get(name, 0)) for name in MAIN_RESOURCES)
    return Row([workload_title(trend.workload), _name(pool), pods, *added])


def _key_figures(report: CapacityOverview) -> list[KeyFigure]:
    figures = [KeyFigure("Growth that fits", _growth_text(report.growth))] if report.growth else []
    figures.append(KeyFigure("Nodes", str(sum(pool.nodes for pool in report.pools))))
    for resource, label in zip(MAIN_RESOURCES, ("CPU requested", "Memory requested"), strict=True):
        loads = [pool.resources[resource] for pool in report.pools if resource in pool.resources]
        requested = format_total(resource, sum(load.requested for load in loads))
        allocatable = format_total(resource, sum(load.allocatable for load in loads))
        figures.append(KeyFigure(label, f"{requested} of {allocatable}"))
    return figures


def _charts(report: CapacityOverview) -> list[Chart]:
    growth_bars = [
        Bar(_name(pool) + suffix, growth.percent or 0, _bar_note(growth), tone)
        for pool in report.pools
        for growth, suffix, tone in (
            (pool.growth, "", Tone.YES),
            (pool.growth_after_node_loss, ", node lost", Tone.PLAIN),
        )
        if growth is not None
    ]
    usage_bars = [
        Bar(
            f"{_name(pool)}: {resource_title(resource)}",
            round(100 * load.share),
            f"({format_total(resource, load.requested)} of {format_total(resource, load.allocatable)})",
            Tone.MIXED if resource in pool.runs_out_first else Tone.PLAIN,
        )
        for pool in report.pools
        for resource, load in pool.resources.items()
    ]
    charts = [
        BarChart("Growth that fits, in percent", growth_bars),
        BarChart("Requests, in percent, with what runs out first highlighted", usage_bars, 100, "full"),
    ]
    trend_charts = [_trend_chart(report.since)] if report.since else []
    return [*trend_charts, *(chart for chart in charts if chart.bars)]


def _bar_note(growth: Growth) -> str:
    if growth.percent is None:
        return "(pods pending)"
    return "or more" if growth.limit is None else "(estimate)" if growth.estimated else ""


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
            _difference(resource, added) if added else "",
        )

    resources = list(dict.fromkeys(name for pool in trend.pools for name in pool.after | pool.before))
    rows = [(_name(pool), [change(pool, name) for name in resources]) for pool in trend.pools]
    return PoolChart("Requests by pool", list(map(resource_title, resources)), rows)
