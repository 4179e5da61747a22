"""Build a purchase calendar from the plans of its periods."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from kschedctl.reports.calendar.model import CalendarTotal, DatedPurchase, PurchaseCalendar, ReachedLimit
from kschedctl.reports.plan.bill import Bill
from kschedctl.reports.plan.chained import merged_cluster
from kschedctl.reports.plan.model import NodePlan


class Period(NamedTuple):
    """The months from `start` to `end`, with the `growth` from today to its end in percent."""

    start: int
    end: int
    growth: float


def calendar_report(
    periods: Sequence[Period],
    plans: Sequence[NodePlan],
    limits: Sequence[ReachedLimit],
    *,
    rate: float,
    max_cost: float | None,
) -> PurchaseCalendar:
    """Build the report. The `plans` end with the first that fails."""
    first, last = plans[0], plans[-1]
    has_failed = not _is_usable(last)
    purchases = list(_purchases(periods, plans))
    bill = first.bill and first.bill.changed_by(sum(purchase.cost for purchase in purchases) - first.cost)
    return PurchaseCalendar(
        blocked_workloads=last.blocked_workloads,
        fixes=last.fixes_for_question if has_failed and not last.is_found else [],
        scheduler=first.scheduler,
        cluster=merged_cluster([plan.cluster for plan in plans]),
        changes=first.changes,
        catalogue=first.catalogue,
        headroom=first.headroom,
        survives=first.survives,
        fail_mode=first.fail_mode,
        rate=rate,
        months=periods[-1].end,
        max_cost=max_cost,
        purchases=purchases,
        failed_plan=replace(last, fragmentation=None) if has_failed else None,
        bill=bill,
        total=_total(purchases, bill) if bill and not has_failed else None,
        limits=list(limits),
        all_tried=all(plan.all_tried for plan in plans),
        already_failing=list(dict.fromkeys(own for plan in plans for own in plan.safety.already_failing)),
        set_aside=last.set_aside,
        grown_share=last.grown_share,
    )


def _total(purchases: Sequence[DatedPurchase], bill: Bill) -> CalendarTotal:
    cost = sum((purchase.monthly_bill or 0) * (purchase.until_month - purchase.month) for purchase in purchases)
    return CalendarTotal(cost=cost, cost_without=bill.monthly_before * purchases[-1].until_month)


def _is_usable(plan: NodePlan) -> bool:
    return plan.is_found and plan.verdict != "no"


def _purchases(periods: Sequence[Period], plans: Sequence[NodePlan]) -> Iterator[DatedPurchase]:
    first = plans[0]
    bill = first.bill and first.bill.changed_by(-first.cost)
    for period, plan in zip(periods, plans, strict=False):
        is_usable = _is_usable(plan)
        cost = plan.cost if is_usable else 0
        bill = bill and bill.changed_by(cost)
        yield DatedPurchase(
            month=period.start,
            until_month=period.end,
            date=month_after(first.cluster.taken_at, period.start),
            growth=period.growth,
            verdict=plan.verdict,
            doubts=sorted({caveat.code for caveat in plan.cluster.caveats if caveat.is_open}),
            nodes=plan.nodes if is_usable else [],
            needs=plan.needs if is_usable else [],
            cost=cost,
            monthly_bill=bill.monthly_after if bill else None,
            pools=plan.pools,
            evictions=plan.evictions if is_usable else [],
        )


def month_after(timestamp: str | None, months: int) -> str | None:
    """Return the month that is some months after an RFC 3339 time, as YYYY-MM."""
    if timestamp is None:
        return None
    years, month_index = divmod(int(timestamp[5:7]) - 1 + months, 12)
    return f"{int(timestamp[:4]) + years:04}-{month_index + 1:02}"
