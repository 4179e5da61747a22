"""Lay out the capacity by namespace: the tightest promise, a table that adds up, and then every namespace."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from typing import Final

from kschedctl.objects.text.units import format_sums, format_total
from kschedctl.reports.diagnostic.build import with_diagnostic
from kschedctl.reports.diagnostic.subject import Answer
from kschedctl.reports.layout.charts import Chart, StackedBars
from kschedctl.reports.layout.document import Block, CompactForm, DocumentContext, FactList, KeyFigure, ReportDocument
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.namespaces.model import NamespaceCapacity, QuotaPromise
from kschedctl.reports.namespaces.subject import namespaces_subject
from kschedctl.reports.namespaces.table import (
    compact_tables,
    full_table,
    quota_table,
    shown_resource,
    summary_lines,
)
from kschedctl.reports.wording.header import already_pending_facts, header_line
from kschedctl.reports.wording.money import Money
from kschedctl.reports.wording.sentences import join_names

_CHARTED_NAMESPACES: Final = 20


def documents(reports: Iterable[NamespaceCapacity], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    for report in reports:
        document = ReportDocument(
            header_line=header_line(report, context.now),
            changes=report.changes,
            build_charts=partial(_charts, report),
            key_figures=list(_key_figures(report)),
            blocks=list(_details(report)),
            screen_blocks=[],
            compact_forms=[] if report.unfit_workloads else list(map(CompactForm, compact_tables(report))),
            prefers_tables=not report.unfit_workloads,
        )
        yield with_diagnostic(document, namespaces_subject(report), Answer.of(report), context)


def names(reports: Iterable[NamespaceCapacity]) -> Iterator[str]:
    """Yield the namespaces, for `-o name`."""
    return (use.namespace for report in reports for use in report.namespaces)


def _details(report: NamespaceCapacity) -> Iterator[Block]:
    yield FactList.from_pairs(
        [*(("promised", _promise_text(promise)) for promise in report.promises), *_rules(report)]
    )
    yield FactList.from_pairs(already_pending_facts(report.cluster))
    for resource in ("cpu", "memory"):
        if resource != shown_resource(report):
            yield full_table(report, resource)
    if any(use.quotas for use in report.namespaces):
        yield quota_table(report)


def _promise_text(promise: QuotaPromise) -> str:
    promised, free = format_sums(promise.resource, (promise.promised, promise.free))
    pools = list(filter(None, promise.pools))
    place = f" in {'pools' if pools[1:] else 'pool'} {join_names(pools, 8)}" if pools else ""
    return f"{promised} more {promise.resource} to {join_names(promise.namespaces, 8)}, against {free} free{place}"


def _rules(report: NamespaceCapacity) -> Iterator[tuple[str, str]]:
    """Say how the columns are counted."""
    if report.every_node.resources:
        yield "on every node", "DaemonSet pods and static pods, whatever their namespace"
    if any(use.at_maximum != use.requested for use in report.namespaces):
        yield "HPA maximum", "every HPA and ScaledObject at its maximum, whatever the quota; the total is no forecast"
    if report.rate and any(use.quotas for use in report.namespaces):
        yield "full in", f"an estimate at {report.rate:g}% a month; a rollout with a surge is blocked sooner"
    if report.bill:
        yield "monthly", "each node's price, split by the requests on it"


def _key_figures(report: NamespaceCapacity) -> Iterator[KeyFigure]:
    if bill := report.bill:
        money = Money(bill.currency)
        idle = report.idle.cost_per_month or 0
        yield KeyFigure("Monthly cost of nodes", money.text(bill.cost_per_month))
        yield KeyFigure("Of that, idle or kept for failures", money.text(idle))
    for promise in report.promises[:1]:
        promised, free = format_sums(promise.resource, (promise.promised, promise.free))
        tone = Tone.MIXED if promise.exceeds_free else Tone.PLAIN
        yield KeyFigure(f"More {promise.resource} promised", promised, tone)
        yield KeyFigure("Free for those teams", free)
    yield KeyFigure(
        "Namespaces with a quota", f"{sum(bool(use.quotas) for use in report.namespaces)} of {len(report.namespaces)}"
    )


def _charts(report: NamespaceCapacity) -> list[Chart]:
    """Chart who pays the bill, or without prices, who requests the most."""
    lines = summary_lines(report, _CHARTED_NAMESPACES)
    if bill := report.bill:
        money = Money(bill.currency)
        lines.sort(key=lambda line: (line.use is None, -line.cost if line.use else 0))
        bars = [(line.title, [line.cost, 0] if line.use else [0, line.cost]) for line in lines]
        captions = [money.text(line.cost) for line in lines]
        series = ["one namespace", "several, shared or idle"]
        return [StackedBars("Monthly cost of nodes", series, bars, [Tone.YES, Tone.PLAIN], captions, leads=True)]
    resource = shown_resource(report)
    amounts = [(line.title, line.requested.get(resource, 0)) for line in lines if line.requested]
    bars = [(title, [amount]) for title, amount in amounts]
    captions = [format_total(resource, amount) for _, amount in amounts]
    return [StackedBars(f"Requested {resource}", ["requested"], bars, [Tone.PLAIN], captions)] if bars else []
