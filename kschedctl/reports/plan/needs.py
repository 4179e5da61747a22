"""Why a plan adds nodes to each pool, and whether the cluster needs them even today."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Annotated, Final, Literal

from kschedctl.objects.reporting.report_object import NamedObject, ReportObject, doc
from kschedctl.reports.diagnostic.subject import short_name
from kschedctl.reports.layout.table import Cell, CellKind, Column, Row, Table
from kschedctl.reports.overview.pool_wording import resource_title
from kschedctl.reports.plan.bill import Bill, money_of
from kschedctl.reports.wording.money import per_month

_MAX_FIXED_ROWS: Final = 10
TYPES_AND_ZONES: Final = "Types and zones"
"""What a table of needs leaves to `-o wide`."""


class NeedReason(ReportObject, frozen=True, kw_only=True):
    """The first workload that fails with fewer nodes in a pool."""

    workload: NamedObject
    resource: Annotated[str, doc("The scarcest resource that it lacks. Empty if it lacks a node of its own.")]
    zone: Annotated[str, doc("The only zone of the pool that its pod can use. Empty if it has no such tie.")]
    failed: Annotated[list[str], doc("The nodes or zones whose failure shows it. Empty if none is needed or known.")]
    certain: Annotated[
        bool, doc("False if it fails only in some orders of events or in a model. `resource` is then an estimate.")
    ]


class PoolNeed(ReportObject, frozen=True, kw_only=True):
    """The new nodes of one pool for one purpose."""

    needed_for: Annotated[
        Literal["today", "change"], doc("`today` if a plan without the manifests, changes and growth adds them too.")
    ]
    pool: Annotated[str, doc("The existing pool that they join, if any.")]
    node_type: Annotated[str, doc("Their type, if they join no pool.")]
    count: Annotated[int, doc("Number of nodes.")]
    cost: Annotated[float, doc("Their hourly cost. If the pool has two entries, they share its cost by `count`.")]
    reason: Annotated[NeedReason | None, doc("Null if the search has kept no trial that shows it.")]


def reason_text(reason: NeedReason | None) -> str:
    """Word what happens without the nodes. The reader knows which failures the plan must survive."""
    if reason is None:
        return "pods may lack room"
    name = short_name(reason.workload)
    resource = resource_title(reason.resource)
    if reason.certain and not reason.failed:
        return f"{name} cannot start ({resource or 'no suitable node'})"
    node = "a node in its zone" if reason.zone else "a node"
    return f"{name} {'lacks' if reason.certain else 'may lack'} {resource or node}"


def need_columns(needs: Sequence[PoolNeed], bill: Bill | None, survives: Mapping[str, int]) -> list[Column]:
    """Return the columns for `need_cells`."""
    units = " or ".join(unit.removesuffix("s") for unit, count in survives.items() if count)
    failure = f", if a {units} fails" if max(survives.values(), default=0) == 1 else ", after failures"
    names = sorted({"pool" if need.pool else "type" for need in needs})
    return [
        Column(" or ".join(names) or "pool", CellKind.LONG_NAME),
        Column("add", CellKind.NUMBER),
        *([Column(money_of(bill).heading("monthly"), CellKind.NUMBER)] if bill else []),
        Column(f"without them{failure if units else ''}"),
    ]


def need_cells(need: PoolNeed, bill: Bill | None) -> list[Cell]:
    """Return a row's pool, count, cost and reason."""
    cost = [money_of(bill).cell(per_month(need.cost), signed=True)] if bill else []
    return [need.pool or need.node_type, need.count, *cost, reason_text(need.reason)]


def needs_table(needs: Sequence[PoolNeed], bill: Bill | None, survives: Mapping[str, int], change: str) -> Table:
    """Tabulate the needs of one plan. If some are today's and others are not, `change` names the others."""
    columns = need_columns(needs, bill, survives)
    rows = [need_cells(need, bill) for need in needs]
    if node_count(needs, "today") and node_count(needs, "change"):
        columns.insert(0, Column("for", CellKind.NAME, merge_repeats=True))
        for need, cells in zip(needs, rows, strict=True):
            cells.insert(0, "today" if need.needed_for == "today" else change)
    return Table(columns, list(map(Row, rows)), "row", min_rows=min(len(rows), _MAX_FIXED_ROWS))


def node_count(needs: Sequence[PoolNeed], needed_for: str) -> int:
    """Count the nodes for one purpose."""
    return sum(need.count for need in needs if need.needed_for == needed_for)
