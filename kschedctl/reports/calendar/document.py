"""Lay out a purchase calendar: the bill, the nodes of each quarter with their reasons, and the limits on the way."""

from __future__ import annotations

from calendar import month_name
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.text.phrases import lower_first, plural
from kschedctl.reports.calendar.build import month_after
from kschedctl.reports.calendar.model import DatedPurchase, PurchaseCalendar, ReachedLimit
from kschedctl.reports.calendar.tables import (
    calendar_table,
    has_failed,
    nodes_table,
    pools_table,
    purchases_table,
    when_text,
)
from kschedctl.reports.diagnostic.build import with_diagnostic
from kschedctl.reports.diagnostic.subject import Answer, OverviewForm, ScreenSubject, short_name
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.layout.charts import Chart
from kschedctl.reports.layout.document import (
    Block,
    CompactForm,
    DocumentContext,
    FactList,
    KeyFigure,
    ReportDocument,
    labeled_lines,
)
from kschedctl.reports.layout.key_figures import count_figure
from kschedctl.reports.plan.bill import bill_chart, bill_figures, bill_sentences, money_of
from kschedctl.reports.plan.needs import TYPES_AND_ZONES
from kschedctl.reports.plan.pools import limit_warnings, spare_node_warnings
from kschedctl.reports.plan.safety import workload_names
from kschedctl.reports.plan.subject import cost_limit_step, plan_answer, plan_subject
from kschedctl.reports.plan.warnings import (
    assumed_drain_sentences,
    grown_share_sentences,
    left_out_sentences,
    without_assumed_drains,
)
from kschedctl.reports.simulate.sentences import preemption_warnings
from kschedctl.reports.wording.header import header_line
from kschedctl.reports.wording.prices import format_price
from kschedctl.reports.wording.set_aside import SetAside, set_aside_facts
from kschedctl.simulation.modes import FailMode

_MAX_DATED_QUOTAS: Final = 3
_ROUNDED_UP: Final = "growth-rounded-up"


def documents(reports: Iterable[PurchaseCalendar], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (_document(report, context) for report in reports)


def names(reports: Iterable[PurchaseCalendar]) -> Iterator[str]:
    """Yield each node type with its zone and count, for the nodes that are due now. A pipe ignores the exit code."""
    for report in reports:
        counts = Counter[tuple[str, str]]()
        for purchase in report.first_purchases if report.verdict == "yes" else ():
            counts.update({(added.shape, added.zone): added.count for added in purchase.nodes})
        yield from (" ".join(filter(None, (*offer, str(count)))) for offer, count in counts.items())


def _document(report: PurchaseCalendar, context: DocumentContext) -> ReportDocument:
    table = calendar_table(report)
    bill = [*bill_sentences(report.bill), *_total_sentences(report)]
    earlier_purchases = [purchases_table(report)] if report.failed_plan and len(report.purchases) > 1 else []
    report_document = ReportDocument(
        lead_lines=[" ".join(bill)] if bill and report.verdict == "yes" else (),
        header_line=header_line(report, context.now),
        changes=report.changes,
        build_charts=lambda: _charts(report),
        key_figures=list(_key_figures(report)),
        blocks=[*([table] if report.failed_plan else []), *_detail_blocks(report)],
        screen_blocks=earlier_purchases,
        compact_forms=[] if report.failed_plan else [CompactForm(purchases_table(report), [pools_table(report)])],
        wide_pointer=TYPES_AND_ZONES if _node_count(report.purchases) else "More",
        prefers_tables=True,
        is_tall=True,
    )
    if report.failed_plan:
        return with_diagnostic(report_document, *_failure(report), context)
    doubted = next((purchase for purchase in report.purchases if purchase.verdict != "yes"), None)
    subject = ScreenSubject(
        result=_result(report),
        question=f"which nodes to add{_from_when(report, doubted) if doubted else ''}",
        evidence=() if report.verdict == "yes" else bill,
        warnings=list(_warnings(report)),
        is_qualified=bool(report.already_failing)
        or report.set_aside != SetAside()
        or any(_pool_warnings(report))
        or any(grown_share_sentences(report.grown_share)),
        adds_nodes=bool(_node_count(report.purchases)),
        steps=list(_steps(report)),
        overview=OverviewForm(table=table),
    )
    return with_diagnostic(report_document, subject, _with_findings(Answer.of(report), report), context)


def _with_findings(answer: Answer, report: PurchaseCalendar) -> Answer:
    """Show the findings of all purchases. Rounding is a matter of one quarter, which a later one makes up for."""
    caveats = [caveat for caveat in report.cluster.caveats if caveat.code != _ROUNDED_UP]
    return without_assumed_drains(replace(answer, caveats=caveats))


def _failure(report: PurchaseCalendar) -> tuple[ScreenSubject, Answer]:
    """Diagnose the purchase that has no plan as any other plan, and say when it is due."""
    plan = report.failed_plan
    assert plan is not None
    purchase = report.purchases[-1]
    subject = plan_subject(plan)
    answer = _with_findings(plan_answer(plan), report)
    if report.max_cost is not None and plan.max_cost is not None and plan.cost > plan.max_cost:
        cost = round(report.max_cost - plan.max_cost + plan.cost, 6)
        limit = f"{format_price(cost)} per hour, over the limit of {format_price(report.max_cost)}"
        subject = replace(subject, result=f"The new nodes cost {limit}", steps=[cost_limit_step(cost)])
    if not purchase.until_month:
        return subject, answer
    lead = f"At {purchase.growth:.0f}% growth ({_month_text(report, purchase.until_month)})"
    dated = replace(
        subject,
        result=f"{lead}, {lower_first(subject.result)}",
        question=f"which nodes to add{_from_when(report, purchase)}",
        failure=f"{lead}, no plan was found",
        state=lambda entry: f"{lead}, {lower_first(subject.state(entry))}",
    )
    return dated, answer


def _node_count(purchases: Sequence[DatedPurchase]) -> int:
    return sum(purchase.node_count for purchase in purchases)


def _result(report: PurchaseCalendar) -> str:
    today, *quarters = report.purchases
    end = _month_text(report, report.months)
    growth = f"for {report.rate:g}% growth a month until {end}"
    later_count = _node_count(quarters)
    if not today.nodes:
        return f"Add {plural(later_count, 'node')} {growth}" if later_count else f"No new nodes needed {growth}"
    is_for_safety = any(report.survives.values()) and all(need.needed_for == "today" for need in today.needs)
    purpose = "to be safe today" if is_for_safety else "today"
    return f"Add {plural(today.node_count, 'node')} {purpose}, and {later_count or 'no'} more {growth}"


def _month_text(report: PurchaseCalendar, months: int) -> str:
    """Name the month that is some months after the snapshot, as in `April 2027`."""
    if (date := month_after(report.cluster.taken_at, months)) is None:
        return f"month {months}"
    year, month = date.split("-")
    return f"{month_name[int(month)]} {year}"


def _from_when(report: PurchaseCalendar, purchase: DatedPurchase) -> str:
    if purchase.month:
        return f" from {_month_text(report, purchase.month)}"
    return " for the growth" if purchase.until_month else ""


def _total_sentences(report: PurchaseCalendar) -> Iterator[str]:
    if total := report.total:
        money = money_of(report.bill)
        added = total.cost - total.cost_without
        share = f", of which {money.text(added)} is for new nodes" if added else ""
        yield f"The total for {plural(report.months, 'month')} is {money.text(total.cost)}{share}."


def _key_figures(report: PurchaseCalendar) -> Iterator[KeyFigure]:
    if (total := report.total) and (bill := report.bill):
        money = money_of(bill)
        yield KeyFigure(f"Total for {plural(report.months, 'month')}", money.text(total.cost))
        yield KeyFigure("Of that, for new nodes", money.text(total.cost - total.cost_without))
        yield KeyFigure("Monthly cost today", money.text(bill.monthly_before))
        last_month = _month_text(report, report.purchases[-1].month)
        yield KeyFigure(f"Monthly cost from {last_month}", money.text(bill.monthly_after))
    else:
        yield from bill_figures(report.bill)
    yield count_figure("Nodes to add", _node_count(report.purchases))


def _warnings(report: PurchaseCalendar) -> Iterator[str]:
    yield from assumed_drain_sentences(report.cluster)
    yield from _limit_sentences(report.limits)
    yield from _pool_warnings(report)
    yield from preemption_warnings(report.purchases[-1].evictions)
    yield from grown_share_sentences(report.grown_share)
    if report.already_failing:
        yield f"A failure still leaves pods of {workload_names(report.already_failing)} pending, as today."
    yield from left_out_sentences(report.cluster, report.set_aside, report.survives)
    if not report.all_tried:
        yield "A search stopped at its limit, so more --trials may find cheaper nodes."


def _pool_warnings(report: PurchaseCalendar) -> Iterator[str]:
    """Name the limits that the purchases exceed, and the first pool without a spare node, each with its time."""
    if first := next((purchase for purchase in report.purchases if any(limit_warnings(purchase.pools))), None):
        yield from limit_warnings(report.purchases[-1].pools)
        if first.month:
            yield f"That can wait until {_month_text(report, first.month)}."
    if first := next((purchase for purchase in report.purchases if any(spare_node_warnings(purchase.pools))), None):
        growth = f"At {first.growth:.0f}% growth" if first.until_month else "With today's nodes"
        yield f"{growth}, {lower_first(next(spare_node_warnings(first.pools)))}"


def _limit_sentences(limits: Sequence[ReachedLimit]) -> Iterator[str]:
    if quotas := [limit for limit in limits if limit.kind == "quota"]:
        months_by_namespace = {limit.object.namespace: limit.months for limit in reversed(quotas)}
        namespaces = list(dict.fromkeys(limit.object.namespace for limit in quotas))
        dates = [f"{name} {_in_months(months_by_namespace[name])}" for name in namespaces[:_MAX_DATED_QUOTAS]]
        if others := namespaces[_MAX_DATED_QUOTAS:]:
            dates.append(f"{len(others)} more later")
        yield f"This assumes that quotas are raised before they fill: {', '.join(dates)}."
    if maxima := [limit for limit in limits if limit.kind == "autoscaler"]:
        first, *later = maxima
        others_text = f", and {len(later)} more later" if later else ""
        when = _in_months(first.months)
        yield f"The autoscaler {short_name(first.object)} stops at {first.maximum} replicas {when}{others_text}."


def _in_months(months: int) -> str:
    return f"in ~{plural(months, 'month')}" if months else "within a month"


def _steps(report: PurchaseCalendar) -> Iterator[Advice]:
    first = next((purchase for purchase in report.purchases if purchase.nodes), None)
    if first is None or report.verdict != "yes":
        return
    hints = []
    if not any(report.survives.values()) and any(any(spare_node_warnings(own.pools)) for own in report.purchases):
        hints.append("For a spare node too, plan with --survive nodes=1.")
    if first.month:
        yield Advice(f"In {_month_text(report, first.month)}, add {plural(first.node_count, 'node')}", price=hints)
    else:
        yield Advice(f"Add the first {plural(_node_count(report.first_purchases), 'node')}", price=hints)


def _charts(report: PurchaseCalendar) -> list[Chart]:
    if (bill := report.bill) is None:
        return []
    today, *quarters = report.purchases
    with_today = (today.monthly_bill or 0) - bill.monthly_before
    bars = [("Current nodes", [bill.monthly_before, 0, 0])]
    if today.nodes:
        bars.append(("With today's needs", [bill.monthly_before, with_today, 0]))
    for purchase in quarters:
        if not has_failed(report, purchase):
            growth = (purchase.monthly_bill or 0) - bill.monthly_before - with_today
            bars.append((f"From {_month_text(report, purchase.month)}", [bill.monthly_before, with_today, growth]))
    return [bill_chart(bill, ["current nodes", "needed today", "for growth"], bars)]


def _detail_blocks(report: PurchaseCalendar) -> Iterator[Block]:
    if _node_count(report.purchases):
        yield nodes_table(report)
    yield FactList.from_pairs(_fact_rows(report))


def _fact_rows(report: PurchaseCalendar) -> Iterator[tuple[str, str]]:
    if bill := report.bill:
        bills = (
            f"{when_text(report, purchase)}: {money_of(bill).text(purchase.monthly_bill or 0)} a month"
            for purchase in report.purchases
        )
        yield from labeled_lines("bill", bills)
    limits = (
        f"{limit.object.kind} {short_name(limit.object)} reaches {limit.maximum} {limit.entry} "
        f"{_in_months(limit.months)}"
        for limit in report.limits
    )
    yield from labeled_lines("limits", limits)
    if failures := [plural(count, unit.removesuffix("s")) for unit, count in report.survives.items() if count]:
        yield "survives", f"the loss of any {' or '.join(failures)} ({FailMode(report.fail_mode).assumption})"
    if report.headroom:
        yield "headroom", f"{', '.join(report.headroom)} stays free on every node"
    if report.grown_share is not None:
        yield "growth", f"The workloads that grow have {report.grown_share:.0%} of the requested cpu"
    yield from (("note", caveat.message) for caveat in report.cluster.caveats if caveat.code == _ROUNDED_UP)
    yield from set_aside_facts(report.set_aside)
