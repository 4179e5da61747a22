"""The table of namespaces, with rows for what belongs to none and for the total."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from itertools import accumulate
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.text.phrases import plural
from kschedctl.objects.text.units import format_total
from kschedctl.reports.layout.output_media import UNLIMITED
from kschedctl.reports.layout.table import CellKind, Column, Row, Table, TableBuilder, TonedCell
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.namespaces.model import NamespaceCapacity, NamespaceUse, QuotaUse
from kschedctl.reports.wording.money import Money
from kschedctl.whatif.growth.pools import HIGH_SHARE

_MAX_NAMED_ROWS: Final = 12
_MIN_NAMED_ROWS: Final = 3
_MAX_OTHERS_LENGTH: Final = 205
"""The characters that fit three rows of a terminal, with a lead and a count."""
_ROWS_FOR_QUOTAS: Final = 4
"""The other rows go to the largest namespaces, however many have a quota."""
_SOON_MONTHS: Final = 3
_MAX_MONTHS: Final = 60
EVERY_NODE: Final = "On every node"
IDLE: Final = "Idle"


class Line(Struct, frozen=True):
    """The figures of one row. `use` is set if it is a single namespace."""

    title: str
    requested: Mapping[str, int] | None
    at_maximum: Mapping[str, int] | None
    cost: int
    use: NamespaceUse | None = None


def shown_resource(report: NamespaceCapacity) -> str:
    """Return the resource of the tightest promise, which the headline names too."""
    return report.promises[0].resource if report.promises else "cpu"


def ranked_namespaces(report: NamespaceCapacity) -> list[NamespaceUse]:
    """Return those that were asked for, then the fullest quotas, and then the largest."""
    by_size = _largest_first(report.namespaces, shown_resource(report))
    by_quota = sorted((use for use in by_size if use.quotas), key=lambda use: -use.quotas[0].share)
    asked = [use for use in by_size if use.namespace in report.asked_namespaces]
    return list({use.namespace: use for use in (*asked, *by_quota[:_ROWS_FOR_QUOTAS], *by_size)}.values())


def summary_lines(report: NamespaceCapacity, named_rows: int) -> list[Line]:
    """Return the first namespaces, the sum of the others, and what belongs to none."""
    lines = list(map(_line, ranked_namespaces(report)))
    if len(others := lines[named_rows:]) > 1:
        lines[named_rows:] = [_sum(plural(len(others), "other"), others)]
    return [*lines, *_shared_lines(report)]


def leading_table(report: NamespaceCapacity) -> Table:
    """Tabulate every namespace, for the resource of the headline."""
    return replace(full_table(report, shown_resource(report)), notes=_cost_notes(report))


def compact_tables(report: NamespaceCapacity) -> list[Table]:
    """Tabulate ever fewer namespaces. A note has the figure of the others, and the rows add up to the total."""
    ranked = ranked_namespaces(report)
    return [
        replace(
            _table(report, summary_lines(report, count), shown_resource(report)),
            notes=[_others_text(report, ranked[count:]), *_cost_notes(report)],
        )
        for count in range(min(len(ranked) - 2, _MAX_NAMED_ROWS), _MIN_NAMED_ROWS - 1, -1)
    ]


def _cost_notes(report: NamespaceCapacity) -> list[str]:
    return ["Costs are for nodes only. Idle is no saving: it includes room for failures."] if report.bill else []


def _others_text(report: NamespaceCapacity, others: Sequence[NamespaceUse]) -> str:
    """List the cost of the largest, or without prices their requests."""
    resource = shown_resource(report)
    entries = []
    for use in _largest_first(others, resource):
        cost = Money(report.bill.currency).cell(use.cost_per_month or 0) if report.bill else ""
        entries.append(f"{use.namespace} {cost or _amount(resource, use.requested)}")
    count = sum(length <= _MAX_OTHERS_LENGTH for length in accumulate(len(entry) + 2 for entry in entries)) or 1
    rest = f", and {len(entries) - count} smaller" if entries[count:] else ""
    return f"Others{'' if report.bill else f' ({_title(resource)})'}: {', '.join(entries[:count])}{rest}."


def _largest_first(uses: Iterable[NamespaceUse], resource: str) -> list[NamespaceUse]:
    return sorted(uses, key=lambda use: (-(use.cost_per_month or 0), -use.requested.get(resource, 0)))


def full_table(report: NamespaceCapacity, resource: str) -> Table:
    """Tabulate one resource for every namespace."""
    return _table(report, [*map(_line, ranked_namespaces(report)), *_shared_lines(report)], resource)


def quota_table(report: NamespaceCapacity) -> Table:
    """Tabulate every limit of the quotas."""
    rows = [
        Row(
            [use.namespace, own.quota, own.entry, *(format_total(own.resource, each) for each in (own.used, own.hard))]
        )
        for use in report.namespaces
        for own in use.quotas
    ]
    names = [Column(title, CellKind.LONG_NAME, merge_repeats=True) for title in ("namespace", "quota", "entry")]
    return Table([*names, Column("used", CellKind.NUMBER), Column("hard", CellKind.NUMBER)], rows, "entry", UNLIMITED)


def _line(use: NamespaceUse) -> Line:
    return Line(use.namespace, use.requested, use.at_maximum, use.cost_per_month or 0, use)


def _shared_lines(report: NamespaceCapacity) -> list[Line]:
    shared = report.every_node
    lines = (
        [Line(EVERY_NODE, shared.resources, shared.resources, shared.cost_per_month or 0)] if shared.resources else []
    )
    return [*lines, Line(IDLE, None, None, report.idle.cost_per_month or 0)] if report.bill else lines


def _sum(title: str, lines: Sequence[Line]) -> Line:
    requested = _added(line.requested for line in lines)
    return Line(title, requested, _added(line.at_maximum for line in lines), sum(line.cost for line in lines))


def _added(amounts: Iterable[Mapping[str, int] | None]) -> Counter[str]:
    return sum((Counter(own or {}) for own in amounts), Counter[str]())


def _table(report: NamespaceCapacity, lines: Sequence[Line], resource: str) -> Table:
    total = _sum("Total", lines)
    title = _title(resource)
    table = TableBuilder([*lines, total])
    table.add(Column("namespace", CellKind.LONG_NAME), lambda line: line.title)
    # Most namespaces request no accelerator, so its column alone would not show their size.
    for name in [resource] if resource in ("cpu", "memory") else ["cpu", resource]:
        table.add(Column("requested", CellKind.NUMBER, overline=_title(name)), partial(_requested, name))
    table.add(
        Column("maximum", CellKind.NUMBER, overline="HPA"),
        lambda line: _amount(resource, line.at_maximum),
        when=any(use.at_maximum.get(resource) != use.requested.get(resource) for use in report.namespaces),
    )
    has_allowance = any(resource in use.allowed for use in report.namespaces)
    table.add(Column("quota", CellKind.NUMBER, overline=title), partial(_allowed, resource), when=has_allowance)
    table.add(
        Column("full in" if report.rate else "used", CellKind.NAME, overline="quota"),
        partial(_fullness, report, resource),
        when=any(use.quotas for use in report.namespaces),
    )
    if bill := report.bill:
        money = Money(bill.currency)
        table.add(Column(money.heading("monthly"), CellKind.NUMBER), lambda line: money.cell(line.cost))
        table.add(
            Column("share", CellKind.NUMBER), lambda line: "" if line is total else _share_text(report, line.cost)
        )
    return Table(table.columns, table.rows, "namespace", UNLIMITED, min_rows=len(table.rows))


def _share_text(report: NamespaceCapacity, cost: int) -> str:
    """Word a cost as a share of the bill."""
    return f"{cost / report.bill.cost_per_month:.0%}" if report.bill and report.bill.cost_per_month else ""


def _title(resource: str) -> str:
    return "CPU" if resource == "cpu" else resource.rpartition("/")[2]


def _requested(resource: str, line: Line) -> str:
    return _amount(resource, line.requested)


def _amount(resource: str, amounts: Mapping[str, int] | None) -> str:
    return "" if amounts is None else format_total(resource, amounts.get(resource, 0))


def _allowed(resource: str, line: Line) -> str:
    if line.use is None:
        return ""
    return _amount(resource, line.use.allowed) if resource in line.use.allowed else "-"


def _fullness(report: NamespaceCapacity, resource: str, line: Line) -> TonedCell | str:
    """Word the fullest limit of a namespace, and name it unless it is the one in the previous column."""
    if line.use is None or not line.use.quotas:
        return ""
    fullest = line.use.quotas[0]
    text = _date(fullest) if report.rate else f"{fullest.share:.0%}"
    if fullest.used and (fullest.resource, fullest.hard) != (resource, line.use.allowed.get(resource)):
        text += f" ({fullest.entry.removeprefix('requests.')})"
    return TonedCell(text, Tone.MIXED if is_nearly_full(fullest) else Tone.PLAIN)


def _date(use: QuotaUse) -> str:
    if use.full_in_months is None:
        return "unused"
    if use.used >= use.hard:
        return "full now"
    if use.full_in_months > _MAX_MONTHS:
        return f"over {_MAX_MONTHS // 12} years"
    return f"~{plural(use.full_in_months, 'month')}" if use.full_in_months else "under a month"


def is_nearly_full(use: QuotaUse) -> bool:
    """Return whether a limit needs attention now, or within a quarter at the rate."""
    return use.share >= HIGH_SHARE or (use.full_in_months is not None and use.full_in_months < _SOON_MONTHS)
