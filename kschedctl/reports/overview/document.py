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
from kschedctl.reports.check.model import workload_title
from kschedctl.reports.diagnostic.build import with_diagnostic
from kschedctl.reports.grouping import grouped, taking_turns
from kschedctl.reports.layout.document import (
    Block,
    DocumentContext,
    Fact,
    FactList,
    ReportDocument,
)
from kschedctl.reports.layout.output_media import UNLIMITED, OutputMedium
from kschedctl.reports.layout.table import CellKind, Column, FractionCell, Row, Table, TableBuilder
from kschedctl.reports.overview.charts import key_figures, overview_charts
from kschedctl.reports.overview.model import (
    MAIN_RESOURCES,
    CapacityOverview,
    CapacityTrend,
    GrowthLimit,
    PoolOverview,
    PoolTrend,
    WorkloadTrend,
)
from kschedctl.reports.overview.pool_wording import (
    column_title,
    difference_text,
    full_node_sentence,
    growth_text,
    largest_pod_text,
    limit_cell,
    loss_cell,
    loss_sentence,
    pool_name,
    resource_title,
    room_cell,
    share_change_text,
)
from kschedctl.reports.overview.subject import overview_answer, overview_subject
from kschedctl.reports.wording.header import already_pending_facts, header_line
from kschedctl.whatif.changes.utilization import PODS

_POOL: Final = Column("pool", CellKind.NAME_CUT)
_PoolChange = tuple[PoolTrend, WorkloadTrend]
_POOL_ROWS: Final = {OutputMedium.TABLE: 20}
_WORKLOAD_ROWS: Final = {OutputMedium.TABLE: 6}


def documents(reports: Iterable[CapacityOverview], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    for report in reports:
        document = ReportDocument(
            header_line=header_line(report, context.now),
            changes=report.changes,
            build_charts=partial(overview_charts, report),
            blocks=list(_blocks(report)),
            screen_blocks=list(_screen_blocks(report)),
            key_figures=key_figures(report),
            prefers_tables=report.verdict == "yes",
        )
        yield with_diagnostic(document, overview_subject(report), overview_answer(report), context)


def names(reports: Iterable[CapacityOverview]) -> Iterator[str]:
    """Yield the pools, for `-o name`."""
    for report in reports:
        yield from (pool.pool for pool in report.pools if pool.pool)


def _screen_blocks(report: CapacityOverview) -> Iterator[Block]:
    if report.since is not None:
        yield from _trend_blocks(report.since)
    elif report.pools:
        yield _pool_table(report.ranked_pools, draws_bars=False)


def _blocks(report: CapacityOverview) -> Iterator[Block]:
    pools = report.ranked_pools
    if report.since is not None:
        yield from _trend_blocks(report.since)
    if pools:
        yield _pool_table(pools, draws_bars=True)
    loss_sentences = filter(
        None, (loss_sentence(pool.role or pool.pool, pool.node_loss, with_reason=True) for pool in pools)
    )
    yield FactList.from_pairs(("node loss", sentence) for sentence in loss_sentences)
    yield FactList.from_pairs(("full node", full_node_sentence(node)) for pool in pools for node in pool.full_nodes)
    if pools and report.changes_fit:
        yield _growth_table(pools)
    yield FactList(list(_limit_facts(report)), is_separate=True)
    for pool in pools:
        limit = pool.growth_after_node_loss.limit if pool.growth_after_node_loss else None
        if limit and limit.lost_node and (limit.percent or not loss_sentence(pool.pool, pool.node_loss)):
            yield FactList([Fact("node loss", [_limit_text(limit, [pool])], [(0, limit.fact)])])
    yield FactList.from_pairs(_closing_rows(report))
    yield FactList.from_pairs(already_pending_facts(report.cluster))
    if report.pools:
        yield _amount_table(pools)


def _pool_table(pools: Sequence[PoolOverview], *, draws_bars: bool) -> Table:
    def share(pool: PoolOverview, resource: str) -> FractionCell | str:
        load = pool.resources.get(resource)
        cell = FractionCell(load.share, f"{load.share:.0%}") if load else FractionCell(None, "")
        return cell if draws_bars else cell.text

    table = TableBuilder(pools)
    table.add(_POOL, pool_name)
    table.add(Column("nodes", CellKind.NUMBER), lambda pool: pool.nodes)
    table.add(Column("limit", CellKind.NAME), limit_cell, when=any(pool.autoscaler_limit for pool in pools))
    fullest = [pool.fullest for pool in pools if pool.resources]
    for resource in dict.fromkeys([*MAIN_RESOURCES, *fullest]):
        long_title = f"{'CPU' if resource == 'cpu' else resource_title(resource)} requested"
        table.add(
            Column(column_title(resource), CellKind.SHARE if draws_bars else CellKind.NUMBER, long_title),
            partial(share, resource=resource),
        )
    if any(pool.node_loss for pool in pools):  # reports of earlier releases have neither column
        table.add(Column("room now" if any(pool.can_add_nodes for pool in pools) else "usable room"), room_cell)
        table.add(Column("node loss"), lambda pool: loss_cell(pool.node_loss, pool.nodes))
    return Table(table.columns, table.rows, "pool", _POOL_ROWS, min_rows=len(table.rows))


def _growth_table(pools: Sequence[PoolOverview]) -> Table:
    def covered_share(pool: PoolOverview) -> str:
        return f"{pool.growing_share:.0%} of requests" if pool.growth and pool.growing_share is not None else ""

    table = TableBuilder(pools)
    table.add(_POOL, pool_name)
    table.add(Column("largest pod that fits"), largest_pod_text)
    table.add(Column("growth", CellKind.NUMBER), lambda pool: growth_text(pool.growth))
    table.add(Column("applies to", CellKind.NUMBER), covered_share)
    table.add(Column("after node loss", CellKind.NUMBER), lambda pool: growth_text(pool.growth_after_node_loss))
    figures = [growth for pool in pools for growth in (pool.growth, pool.growth_after_node_loss)]
    notes = ["- means that no workload of the pool grows."] if None in figures else []
    if any(growth.estimated for growth in figures if growth):
        notes.append("~ is an estimate: it fits if the replicas are added gradually.")
    return Table(table.columns, table.rows, "pool", _POOL_ROWS, notes)


def _limit_text(limit: GrowthLimit, pools: Sequence[PoolOverview] = ()) -> str:
    when = f"at {limit.percent}%" if limit.percent else "before any growth"
    if any(pool.pool for pool in pools):
        when = f"{format_names(list(map(pool_name, pools)), 2)}, {when}"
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
    yield "usable room", "more pods of the sizes that the pool has now, on today's nodes"
    yield "growth", "more replicas of each workload, rounded up"
    yield "", "single replicas, system components and stores with one replica per node grow only with an HPA"
    if report.other_nodes:
        yield "not counted", f"{plural(len(report.other_nodes), 'node')} (control plane, cordoned or not ready)"


def _amount_table(pools: Sequence[PoolOverview]) -> Table:
    rows = []
    for pool in pools:
        for resource, load in pool.resources.items():
            amounts = (load.requested, load.allocatable, load.allocatable - load.requested)
            rows.append(Row([pool_name(pool), resource, *(format_total(resource, amount) for amount in amounts)]))
    numbers = [Column(title, CellKind.NUMBER) for title in ("requested", "allocatable", "free")]
    return Table([replace(_POOL, merge_repeats=True), Column("resource"), *numbers], rows, "resource", UNLIMITED)


def _trend_blocks(trend: CapacityTrend) -> Iterator[Block]:
    table = TableBuilder(trend.ranked_pools)
    table.add(_POOL, pool_name)
    table.add(Column("nodes", CellKind.NUMBER), lambda pool: change_phrase(pool.nodes_before, pool.nodes_after))
    for resource in MAIN_RESOURCES:
        table.add(Column(f"{resource} requested"), partial(_share_trend, resource))
    for resource in sorted({pool.fullest for pool in trend.pools}.difference(MAIN_RESOURCES)):
        table.add(Column(column_title(resource)), partial(share_change_text, resource))
    yield Table(table.columns, table.rows, "pool", _POOL_ROWS, min_rows=len(table.rows))
    changed = [(pool, workload) for pool in trend.ranked_pools for workload in pool.workloads]
    if not changed:
        yield FactList.from_pairs([("workloads", "no requests have changed")])
        return
    own_changes = [item for item in changed if not _follows_nodes(*item)]
    groups = list(grouped(taking_turns(own_changes, lambda item: item[0].pool), _row_key))
    # Within one pool, the change of a workload that spans several is largely chance.
    groups.sort(key=lambda same: -abs(_added(same, "cpu")) if same[1:] else 0)
    groups += grouped((item for item in changed if _follows_nodes(*item)), lambda item: item[0].pool)
    rows = list(map(_workload_row, groups))
    numbers = [Column(title, CellKind.NUMBER) for title in (PODS, *MAIN_RESOURCES)]
    yield Table([Column("changed workload", CellKind.NAME_CUT), _POOL, *numbers], rows, "workload", _WORKLOAD_ROWS)


def _share_trend(resource: str, pool: PoolTrend) -> str:
    before, after = pool.loads(resource)
    shares = share_change_text(resource, pool)
    added = after.requested - before.requested
    return f"{shares} ({difference_text(resource, added)})" if added else shares


def _follows_nodes(pool: PoolTrend, trend: WorkloadTrend) -> bool:
    """Return whether a DaemonSet has changed only with the number of nodes."""
    return trend.workload.kind == "DaemonSet" and all(
        trend.before.get(name, 0) * pool.nodes_after == trend.after.get(name, 0) * pool.nodes_before
        for name in trend.before | trend.after
    )


def _row_key(change: _PoolChange) -> object:
    """Give a workload one row for the pools that it stays in, and one for each that it enters or leaves."""
    pool, trend = change
    return trend.workload if trend.before.get(PODS) and trend.after.get(PODS) else (trend.workload, pool.pool)


def _added(changes: Sequence[_PoolChange], resource: str) -> int:
    return sum(trend.after.get(resource, 0) - trend.before.get(resource, 0) for _, trend in changes)


def _workload_row(changes: Sequence[_PoolChange]) -> Row:
    """Tabulate one workload in one or more pools, or the sum of a pool's DaemonSets."""
    pool, first = changes[0]
    title = workload_title(first.workload)
    place = pool_name(pool)
    if any(other is not pool for other, _ in changes):
        place = plural(len(changes), "pool")
    elif changes[1:]:
        title = plural(len(changes), "DaemonSet")
    pods = sum(trend.before.get(PODS, 0) for _, trend in changes)
    added = (difference_text(name, _added(changes, name)) for name in MAIN_RESOURCES)
    return Row([title, place, change_phrase(pods, pods + _added(changes, PODS)), *added])
