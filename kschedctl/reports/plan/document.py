"""Lay out a `plan` report: pods that cannot be scheduled, the nodes to add, and their cost."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import nodes_phrase, plural
from kschedctl.reports.diagnostic.build import with_diagnostic
from kschedctl.reports.diagnostic.subject import OverviewForm
from kschedctl.reports.free_capacity.node_grid import capacity_charts
from kschedctl.reports.layout.charts import Chart
from kschedctl.reports.layout.document import (
    Block,
    DocumentContext,
    FactList,
    KeyFigure,
    ReportDocument,
)
from kschedctl.reports.layout.key_figures import count_figure, problem_figure
from kschedctl.reports.layout.table import CellKind, Column, Row, Table
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.plan import replacement
from kschedctl.reports.plan.any_plan import AnyPlan
from kschedctl.reports.plan.bill import bill_chart, bill_figures, money_if_priced, money_of
from kschedctl.reports.plan.model import BoughtNodes, NodePlan, PoolReplacement
from kschedctl.reports.plan.needs import TYPES_AND_ZONES, needs_table
from kschedctl.reports.plan.pool_table import pool_table
from kschedctl.reports.plan.pools import (
    coverage_sentences,
    has_little_growth,
    is_about_pools,
    pool_tables,
    purchase_table,
)
from kschedctl.reports.plan.safety import workload_names
from kschedctl.reports.plan.subject import (
    bound_notes,
    failures_text,
    has_purchase_step,
    leads_with_needs,
    offers_text,
    pending_without_sentences,
    plan_answer,
    plan_subject,
    tight_plan_sentence,
)
from kschedctl.reports.scale_up.document import (
    scale_up_blocks,
    scale_up_figures,
)
from kschedctl.reports.simulate.document import preemption_blocks
from kschedctl.reports.simulate.failures import pending_reasons, reasons_table
from kschedctl.reports.simulate.key_figures import utilization_figures
from kschedctl.reports.simulate.utilization_tables import utilization_blocks
from kschedctl.reports.wording.header import already_pending_facts, header_line
from kschedctl.reports.wording.lower_bound import lower_bound_text
from kschedctl.reports.wording.money import per_month
from kschedctl.reports.wording.set_aside import set_aside_facts
from kschedctl.simulation.modes import FailMode

_RARELY_LIMITING: Final = ("pods", "ephemeral-storage")


def documents(reports: Iterable[NodePlan], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (document(report, context) for report in reports)


def names(reports: Iterable[NodePlan]) -> Iterator[str]:
    """Yield each node type with its zone and count, for `-o name`. A pipe ignores the exit code of a doubt."""
    for plan in (report.recommended for report in reports):
        for added_nodes in plan.nodes if plan.verdict == "yes" else ():
            yield " ".join(filter(None, (added_nodes.shape, added_nodes.zone, str(added_nodes.count))))


def document(report: NodePlan, context: DocumentContext) -> ReportDocument:
    """Lay out one report."""
    report = report.recommended
    if report.replacement is not None:
        return _replacement_document(report, report.replacement, context)
    subject = plan_subject(report)
    tables = list(pool_tables(report))
    screen_tables = list(tables)
    if report.nodes:
        tables.append(_added_nodes_table(report))
        if not has_purchase_step(report):
            screen_tables.append(purchase_table(report) if is_about_pools(report) else tables[-1])
    if leads_with_needs(report):
        leading_table = needs_table(
            report.needs, report.bill, report.survives, "growth" if report.growth else "change"
        )
        subject = replace(subject, overview=OverviewForm(table=leading_table))
        screen_tables = []
    elif tables and report.is_found and report.verdict != "no":
        leading_table = replace(tables[0], notes=list(bound_notes(report)))
        subject = replace(subject, overview=OverviewForm(table=leading_table))
        tables = tables[1:]
        screen_tables = screen_tables[1:]
    report_document = ReportDocument(
        header_line=header_line(report, context.now),
        nodes=report.rooms,
        changes=report.changes,
        build_charts=lambda: [*_bill_charts(report), *_build_charts(report)],
        key_figures=[*plan_key_figures(report), *scale_up_figures(report.cluster)],
        blocks=[*scale_up_blocks(report.cluster), *tables, *_detail_blocks(report)],
        wide_pointer=TYPES_AND_ZONES if leads_with_needs(report) and not has_purchase_step(report) else "More",
        prefers_tables=subject.overview is not None,
        screen_blocks=[*screen_tables, FactList.from_pairs(_screen_rows(report))],
    )
    return with_diagnostic(report_document, subject, plan_answer(report), context)


def _replacement_document(report: NodePlan, pool: PoolReplacement, context: DocumentContext) -> ReportDocument:
    facts = FactList.from_pairs([*replacement.fact_rows(report, pool), *requirement_rows(report)])
    subject = replacement.pool_subject(report, pool)
    screen_blocks: list[Block]
    if subject.overview is None:
        tables = [replacement.comparison_table(report, pool)] if len(pool.options) > 1 else []
        screen_blocks = [*tables] or [facts]
    elif len(pool.options) > 1:
        tables = [pool_table(replacement.changed_pools(report, pool))]
        screen_blocks = []
    else:
        tables = []
        facts = FactList.from_pairs(requirement_rows(report))
        screen_blocks = [facts]
    report_document = ReportDocument(
        header_line=header_line(report, context.now),
        nodes=report.rooms,
        changes=report.changes,
        build_charts=lambda: _build_charts(report),
        key_figures=replacement.key_figures(report, pool),
        blocks=[
            facts,
            *tables,
            FactList.from_pairs([*replacement.search_rows(pool), *already_pending_facts(report.cluster)]),
            FactList.from_pairs(set_aside_facts(report.set_aside)),
            *pending_reasons(report.pending),
            *preemption_blocks(report.evictions),
            *utilization_blocks(report),
        ],
        screen_blocks=screen_blocks,
        prefers_tables=True,
    )
    return with_diagnostic(report_document, subject, replacement.pool_answer(report, pool), context)


def _bill_charts(report: NodePlan) -> list[Chart]:
    bill = report.bill
    if bill is None or not (leads_with_needs(report) and bill.monthly_before):
        return []
    today_cost = sum(need.cost for need in report.needs if need.needed_for == "today")
    today = per_month(bill.hourly_before + today_cost) - bill.monthly_before
    bars = [
        ("Current nodes", [bill.monthly_before, 0, 0]),
        ("With the plan", [bill.monthly_before, today, bill.monthly_change - today]),
    ]
    return [
        bill_chart(bill, ["current nodes", "needed today", "for growth" if report.growth else "for the change"], bars)
    ]


def _build_charts(report: NodePlan) -> list[Chart]:
    """Chart new and existing nodes with their utilization."""
    added_nodes = {node_capacity.name: "" for node_capacity in report.rooms if node_capacity.before is None}
    unusable_nodes = dict.fromkeys(report.unusable_nodes, "")
    eligible_node_names = (
        {node_capacity.name for node_capacity in report.rooms} - unusable_nodes.keys() if unusable_nodes else None
    )
    return capacity_charts(
        "nodes after the plan",
        [("added", added_nodes), ("not eligible", unusable_nodes)],
        report.rooms,
        ["not eligible"],
        eligible=eligible_node_names,
    )


def _detail_blocks(report: NodePlan) -> Iterator[Block]:
    yield FactList.from_pairs([*_note_rows(report), *_background_rows(report), *already_pending_facts(report.cluster)])
    yield FactList.from_pairs(set_aside_facts(report.set_aside))
    if unplaceable_groups := [group for group in report.homeless if not group.already_pending]:
        yield reasons_table("pods that fit no node type", unplaceable_groups)
    yield from pending_reasons([*report.pending, *(group for group in report.homeless if group.already_pending)])
    yield from preemption_blocks(report.evictions)
    unusable_nodes = set(report.unusable_nodes)
    yield from utilization_blocks(
        replace(
            report, rooms=[node_capacity for node_capacity in report.rooms if node_capacity.name not in unusable_nodes]
        )
    )


def _added_nodes_table(report: NodePlan) -> Table:
    has_zones = any(added_nodes.zone or added_nodes.node_zone for added_nodes in report.nodes)
    money = money_of(report.bill)
    has_pools = any(added_nodes.pool for added_nodes in report.nodes)
    columns = [
        Column("add", CellKind.NUMBER),
        Column("node type", CellKind.NAME_CUT),
        *([Column("pool", CellKind.LONG_NAME)] if has_pools else []),
        *([Column("zone", CellKind.NAME)] if has_zones else []),
        *([Column(money.heading("monthly"), CellKind.NUMBER)] if report.priced else []),
        Column("pods", CellKind.NUMBER),
        Column("limited by"),
        Column("unused"),
    ]

    def added_nodes_row(added_nodes: BoughtNodes) -> Row:
        unused = sorted(added_nodes.stranded.items(), key=lambda resource_and_fraction: -resource_and_fraction[1])
        unused_text = ", ".join(
            f"{resource} {fraction:.0%}" for resource, fraction in unused if resource not in _RARELY_LIMITING
        )
        cells: list[str | int] = [
            added_nodes.count,
            added_nodes.size or added_nodes.instance_type or added_nodes.shape,
        ]
        cells += [added_nodes.pool or "<new>"] if has_pools else []
        cells += [added_nodes.zone or added_nodes.node_zone or "<none>"] if has_zones else []
        cells += [money.cell(per_month(added_nodes.cost))] if report.priced else []
        return Row([*cells, added_nodes.pods, ", ".join(added_nodes.full), unused_text])

    rows = [added_nodes_row(added_nodes) for added_nodes in report.nodes]
    return Table(columns, rows, row_noun="row")


def requirement_rows(report: AnyPlan, suffix: str = "") -> Iterator[tuple[str, str]]:
    """Yield the failures that a plan survives, followed by `suffix`, and the headroom that it keeps."""
    if report.is_found and (failures := failures_text(report)):
        yield "survives", f"{failures} ({FailMode(report.fail_mode).assumption}){suffix}"
        if workloads := report.safety.already_failing:
            yield "except", f"{workload_names(workloads)}, already at risk today"
    if report.headroom:
        yield "headroom", f"{', '.join(report.headroom)} stays free on every node"


def _screen_rows(report: NodePlan) -> Iterator[tuple[str, str]]:
    """Leave out the failures if the table of needs names them."""
    is_tabulated = leads_with_needs(report)
    return (row for row in _note_rows(report) if not (is_tabulated and row[0] == "survives"))


def _note_rows(report: NodePlan) -> Iterator[tuple[str, str]]:
    yield from requirement_rows(report)
    if not report.all_tried:
        trials_text = plural(report.trials, "node combination")
        yield "search", f"{trials_text} tried, and a better one may exist; raise --trials to search further"


def _background_rows(report: NodePlan) -> Iterator[tuple[str, str]]:
    if report.all_tried:
        yield "search", f"{plural(report.trials, 'node combination')} tried"
    if leads_with_needs(report):
        yield from (("cause", sentence) for sentence in pending_without_sentences(report))
        tight = [] if report.tight_cost is None else [tight_plan_sentence(report, report.tight_cost)]
        yield from (("size", sentence) for sentence in (*tight, *bound_notes(report)))
    if not has_little_growth(report):
        yield from (("growth", sentence) for sentence in coverage_sentences(report))
    if report.tight_cost is not None and report.bound:  # otherwise, `bound_notes` has it
        bound = lower_bound_text(report.bound, money_if_priced(report.bill, is_priced=report.priced))
        yield "minimum", f"No plan can beat the lower bound of {bound}"
    if report.nodes:
        yield "order", "Pods were scheduled by priority and manifest order, DaemonSet pods first"
    for reason, offers in group_pairs((offer.reason, offer) for offer in report.not_bought if offer.reason).items():
        yield "not used", f"{offers_text(offers)}: {reason}"
    if report.unusable_nodes:
        yield ("excluded", f"Utilization omits {nodes_phrase(report.unusable_nodes)}, which these pods cannot use")


def plan_key_figures(report: NodePlan) -> list[KeyFigure]:
    """Sum up the added nodes and their cost."""
    has_bill = report.is_found and report.bill and report.bill.monthly_before
    cost = KeyFigure("Cost per month", money_of(report.bill).text(per_month(report.cost)))
    return [
        count_figure("Nodes to add", sum(added_nodes.count for added_nodes in report.nodes)),
        *(bill_figures(report.bill) if has_bill else [cost] if report.priced else []),
        KeyFigure("Pods scheduled", f"{report.placed} of {report.pods}"),
        *problem_figure("Pods preempted", len(report.evictions), Tone.MIXED),
        *utilization_figures(report.load),
    ]
