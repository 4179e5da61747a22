"""Lay out the savings: the steps with the bill after each, what they give up, and why each pool saves no more."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import format_names, lower_first, plural
from kschedctl.reports.consolidation.subject import shrink_answer, shrink_subject
from kschedctl.reports.diagnostic.build import with_diagnostic
from kschedctl.reports.diagnostic.subject import Answer, OverviewForm, ScreenSubject
from kschedctl.reports.layout.advice import Advice
from kschedctl.reports.layout.charts import Chart
from kschedctl.reports.layout.document import DocumentContext, FactList, KeyFigure, ReportDocument, Section, TextLines
from kschedctl.reports.layout.output_media import UNLIMITED
from kschedctl.reports.layout.table import Cell, CellKind, Column, Row, Table, TonedCell
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.plan.bill import bill_chart, bill_figures, money_of
from kschedctl.reports.plan.warnings import left_out_sentences
from kschedctl.reports.savings.model import Savings, SavingStep
from kschedctl.reports.wording.header import header_line
from kschedctl.reports.wording.money import unpriced_text
from kschedctl.reports.wording.sentences import join_names
from kschedctl.reports.wording.set_aside import set_aside_facts

_MONTHS_PER_YEAR: Final = 12


def documents(reports: Iterable[Savings], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return (_document(report, context) for report in reports)


def _document(report: Savings, context: DocumentContext) -> ReportDocument:
    has_limits = bool(report.steps and report.pools)
    limits = [_limits_by_measure(report)] if has_limits else []
    report_document = ReportDocument(
        header_line=header_line(report, context.now),
        changes=report.changes,
        build_charts=lambda: _charts(report),
        key_figures=[*bill_figures(report.bill), *_yearly_figures(report)],
        blocks=[*limits, FactList.from_pairs(_fact_rows(report)), *_node_sections(report)],
        screen_blocks=[_limits_table(report)] if has_limits else [],
        wide_pointer="Node names" if report.steps else "More",
        prefers_tables=True,
        fact_count=len(limits),
    )
    if plan := report.failed_plan:
        answer = replace(shrink_answer(plan), caveats=report.cluster.caveats)
        return with_diagnostic(report_document, shrink_subject(plan), answer, context)
    subject = ScreenSubject(
        result=_result(report),
        question="what lowers the cost of nodes",
        warnings=list(_warnings(report)),
        is_qualified=any(step.gives_up for step in report.steps),
        steps=[_next_step(report)] if report.verdict == "yes" else [],
        overview=OverviewForm(table=_steps_table(report) if report.steps else _limits_table(report)),
    )
    return with_diagnostic(report_document, subject, Answer.of(report), context)


def _result(report: Savings) -> str:
    bill = report.bill
    money = money_of(bill)
    if not report.steps:
        return f"No step lowers the monthly cost of nodes, {money.text(bill.monthly_before)}"
    subject = "1 step lowers" if len(report.steps) == 1 else f"{len(report.steps)} steps lower"
    amounts = money.from_to(bill.monthly_before, bill.monthly_after)
    return f"{subject} the monthly cost of nodes by {money.cell(-bill.monthly_change)}, {amounts}"


def _steps_table(report: Savings) -> Table:
    money = money_of(report.bill)
    columns = [
        Column("step", CellKind.NUMBER),
        Column("change"),
        Column(money.heading("monthly"), CellKind.NUMBER),
        Column("bill after", CellKind.NUMBER),
    ]
    rows = []
    for number, step in enumerate(report.steps, 1):
        change: Cell = _change_text(step)
        if step.verdict != "yes":
            change = TonedCell(f"{change} (uncertain)", Tone.MIXED)
        rows.append(Row([number, change, money.cell(-step.monthly_saving), money.cell(step.monthly_bill)]))
    return Table(columns, rows, "step", UNLIMITED, min_rows=len(rows))


def _change_text(step: SavingStep) -> str:
    if step.action == "right-size":
        return "Roll out the recommended requests"
    if step.action == "replace-pool":
        before = " and ".join(f"{count} {name}".strip() for name, count in step.types_before.items())
        return f"Pool {step.pool}: {before} to {step.count} {step.node_type}"
    by_pool = group_pairs((node.pool, node) for node in step.remove)
    parts = [plural(len(nodes), "node") + (f" of pool {pool}" if pool else "") for pool, nodes in by_pool.items()]
    return f"Remove {', '.join(parts)}"


def _limits_table(report: Savings) -> Table:
    reasons = ("; ".join(filter(None, (pool.why_same_type, pool.why_not_fewer))) for pool in report.pools)
    by_reason = group_pairs(zip(reasons, (pool.pool for pool in report.pools), strict=True))
    rows = [Row([", ".join(pools), reason]) for reason, pools in by_reason.items()]
    return Table([Column("pool"), Column("why no further saving" if report.steps else "why no saving")], rows, "row")


def _limits_by_measure(report: Savings) -> Table:
    """Give each half of a reason its column, which takes more width than a terminal has."""
    columns = [Column("pool"), Column("why no other type"), Column("why no further removal")]
    rows = [Row([pool.pool, pool.why_same_type or "-", pool.why_not_fewer or "-"]) for pool in report.pools]
    return Table(columns, rows, "pool", UNLIMITED)


def _yearly_figures(report: Savings) -> Iterator[KeyFigure]:
    if report.steps:
        saving = money_of(report.bill).text(-_MONTHS_PER_YEAR * report.bill.monthly_change)
        yield KeyFigure("Saved per year", saving, Tone.YES)


def _warnings(report: Savings) -> Iterator[str]:
    for number, step in enumerate(report.steps, 1):
        for sentence in step.gives_up:
            yield f"After step {number}, {lower_first(sentence)}" if len(report.steps) > 1 else sentence
    if pools := report.failing_pools:
        subject = f"Pools {join_names(pools, len(pools))} have" if pools[1:] else f"Pool {pools[0]} has"
        yield f"{subject} no spare node today."
    if report.bill.unpriced_nodes:
        yield unpriced_text(report.bill.unpriced_nodes)
    yield from left_out_sentences(report.cluster, report.set_aside, report.survives)


def _next_step(report: Savings) -> Advice:
    """A later step was tested on one placement of the pods, so it deserves a new look at the real one."""
    first, *later = report.steps
    if first.action == "right-size":
        instruction = "Roll out the new requests, and watch for OOM kills"
        price = ["plan --shrink --right-size saves them with --save-fix."]
    elif first.action == "replace-pool":
        instruction = f"Add the new nodes of pool {first.pool}, cordon the old ones, then drain them one at a time"
        price = [f"That moves {plural(first.moved, 'pod')}."]
    else:
        instruction = "Cordon the nodes to remove, then drain them one at a time"
        if first.remove[-1].round > 1:
            instruction = "In each round, cordon its nodes, then drain them one at a time"
        price = [f"That moves {plural(first.moved, 'pod')}."]
    if later:
        price.append("Before each further step, run this again on a new snapshot.")
    return Advice(instruction, price=price, trial_result="passes")


def _charts(report: Savings) -> list[Chart]:
    bill = report.bill
    after_steps = (
        (f"After step {number}", [step.monthly_bill, bill.monthly_before - step.monthly_bill])
        for number, step in enumerate(report.steps, 1)
    )
    bars = [("Today", [bill.monthly_before, 0]), *after_steps]
    chart = bill_chart(bill, ["cost", "saved"], bars)
    captions = [money_of(bill).cell(cost) for _, (cost, _) in bars]
    return [replace(chart, captions=captions, tones=[Tone.PLAIN, Tone.YES])] if report.steps else []


def _node_sections(report: Savings) -> Iterator[Section]:
    """List the nodes of each step. A page folds them, since its first screen is for whoever pays."""
    for number, step in enumerate(report.steps, 1):
        if lines := list(_node_lines(step)):
            yield Section(f"Nodes of step {number}", [TextLines(lines)], is_folded=True)


def _fact_rows(report: Savings) -> Iterator[tuple[str, str]]:
    if report.headroom:
        yield "headroom", f"{', '.join(report.headroom)} stays free on every node"
    yield from set_aside_facts(report.set_aside)


def _node_lines(step: SavingStep) -> Iterator[str]:
    for new in (added.summary() for added in step.add):
        yield f"Add {plural(new.count, f'{new.type} node')}{f' in {new.zone}' if new.zone else ''}"
    rounds = group_pairs((node.round, node.name) for node in step.remove)
    for number, names in rounds.items():
        lead = f"Round {number}: drain" if len(rounds) > 1 else "Drain"
        yield f"{lead} {format_names(names, len(names))}"
