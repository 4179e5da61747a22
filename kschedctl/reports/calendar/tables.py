"""The tables of a purchase calendar. Each has all nodes, so that no count is hidden in any format."""

from __future__ import annotations

from calendar import month_abbr
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.grouping import group_pairs
from kschedctl.reports.calendar.model import DatedPurchase, PurchaseCalendar
from kschedctl.reports.layout.output_media import UNLIMITED
from kschedctl.reports.layout.table import Cell, CellKind, Column, Row, Table, TonedCell
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.plan.bill import money_of
from kschedctl.reports.plan.needs import PoolNeed, need_cells, need_columns
from kschedctl.reports.wording.money import per_month

_MONTHS_PER_YEAR: Final = 12
_DATE_COLUMNS: Final = (
    Column("when", CellKind.NAME, merge_repeats=True),
    Column("up to", CellKind.NUMBER, long_title="for growth up to", merge_repeats=True),
)
_NO_PLAN: Final = TonedCell("no plan found", Tone.NO)


def when_text(report: PurchaseCalendar, purchase: DatedPurchase) -> str:
    """Date a purchase for a table."""
    if not purchase.until_month:
        return "today"
    if purchase.date is None:
        return f"month {purchase.month}"
    year, month = purchase.date.split("-")
    return month_abbr[int(month)] + (f" {year}" if report.months > _MONTHS_PER_YEAR else "")


def has_failed(report: PurchaseCalendar, purchase: DatedPurchase) -> bool:
    """Return whether no plan was found for a purchase."""
    return report.failed_plan is not None and purchase is report.purchases[-1]


def calendar_table(report: PurchaseCalendar) -> Table:
    """Give each pool of each purchase a row, with its reason."""
    no_cost = [""] if report.bill else []
    rows = []
    for purchase in report.purchases:
        date = _date_cells(report, purchase)
        if has_failed(report, purchase):
            rows.append(Row([*date, "-", "-", *no_cost, _NO_PLAN]))
        elif not purchase.needs:
            rows.append(Row([*date, "-", 0, *no_cost, ""]))
        rows += (Row([*date, *need_cells(need, report.bill)]) for need in purchase.needs)
    return _dated_table(report, need_columns(_all_needs(report), report.bill, report.survives), rows)


def purchases_table(report: PurchaseCalendar) -> Table:
    """Give each purchase a row, with its nodes by pool and the bill after it."""
    money = money_of(report.bill)
    titles = [money.heading("monthly"), "bill after"] if report.bill else []
    rows = []
    for purchase in report.purchases:
        nodes = ", ".join(f"{need.count} {need.pool or need.node_type}" for need in purchase.needs)
        costs = [money.cell(per_month(purchase.cost), signed=True), money.cell(purchase.monthly_bill or 0)]
        cells = ["" for _ in titles] if has_failed(report, purchase) else costs[: len(titles)]
        rows.append(
            Row([*_date_cells(report, purchase), *cells, _NO_PLAN if has_failed(report, purchase) else nodes or "-"])
        )
    return _dated_table(report, [*(Column(title, CellKind.NUMBER) for title in titles), Column("nodes to add")], rows)


def pools_table(report: PurchaseCalendar) -> Table:
    """Sum up the purchases of each pool, with the reason for its first."""
    needs = _all_needs(report)
    totals = [
        replace(own[0], count=sum(need.count for need in own), cost=sum(need.cost for need in own))
        for own in group_pairs(((need.pool, need.node_type), need) for need in needs).values()
    ]
    rows = [Row(need_cells(total, report.bill)) for total in totals]
    name, count, *others = need_columns(needs, report.bill, report.survives)
    return Table([name, replace(count, title="add in all"), *others], rows, "pool", min_rows=min(len(rows), 5))


def nodes_table(report: PurchaseCalendar) -> Table:
    """List the types and zones to order."""
    columns = [
        _DATE_COLUMNS[0],
        Column("add", CellKind.NUMBER),
        Column("node type", CellKind.NAME_CUT),
        Column("pool", CellKind.LONG_NAME),
        Column("zone", CellKind.NAME),
    ]
    rows = [
        Row([when_text(report, purchase), new.count, new.type, new.pool or "<new>", new.zone or "<none>"])
        for purchase in report.purchases
        for new in (added.summary() for added in purchase.nodes)
    ]
    return Table(columns, rows, "row", UNLIMITED)


def _all_needs(report: PurchaseCalendar) -> list[PoolNeed]:
    return [need for purchase in report.purchases for need in purchase.needs]


def _date_cells(report: PurchaseCalendar, purchase: DatedPurchase) -> list[Cell]:
    when = when_text(report, purchase)
    return [
        TonedCell(f"{when}?", Tone.MIXED) if purchase.verdict == "unknown" else when,
        f"+{purchase.growth:.0f}%" if purchase.until_month else "",
    ]


def _dated_table(report: PurchaseCalendar, columns: list[Column], rows: list[Row]) -> Table:
    notes = ["? Uncertain"] if any(purchase.verdict == "unknown" for purchase in report.purchases) else []
    return Table([*_DATE_COLUMNS, *columns], rows, "row", UNLIMITED, notes, min_rows=len(rows))
