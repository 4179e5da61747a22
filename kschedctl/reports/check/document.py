"""Lay out a `check` report: a row for each cause, the details of the worst, and then the pools."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.phrases import format_names, plural
from kschedctl.objects.report_object import NamedObject
from kschedctl.reports.cause.settings import setting_rows, with_evidence
from kschedctl.reports.charts import PoolChart, ShareChange
from kschedctl.reports.check import sentences
from kschedctl.reports.check.model import Check, PoolReserve, WorkloadRisk, workload_title
from kschedctl.reports.document import (
    CHANGED_LABEL,
    Block,
    DocumentContext,
    Fact,
    FactList,
    Headline,
    HeatCell,
    HeatMap,
    KeyFigure,
    MediaSpecificBlock,
    ReportDocument,
    Section,
    default_only,
    wide_only,
)
from kschedctl.reports.grouping import grouped
from kschedctl.reports.header import header_line
from kschedctl.reports.model import Blocked
from kschedctl.reports.output_media import UNLIMITED, OutputMedium
from kschedctl.reports.suggest.fixes import FixReport
from kschedctl.reports.suggest.sentences import question_rows
from kschedctl.reports.summary import Problem, cause_facts, step_rows
from kschedctl.reports.table import CellKind, Column, LazyRows, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import caveat_blocks, with_findings
from kschedctl.whatif.risks.effects import RiskEffect, RiskEvent

_HEAT: Final = dict(zip(RiskEffect, (1.0, 1.0, 0.6, 0.4, 0.2), strict=True))
_MAX_ROWS: Final = 20
_HTML: Final = frozenset({OutputMedium.HTML})
_NON_HTML_DETAIL: Final = frozenset({OutputMedium.WIDE, OutputMedium.MARKDOWN})


def documents(reports: Iterable[Check], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    for report in reports:
        document = ReportDocument(
            Headline(
                Tone.NO if report.failing else Tone.YES,
                sentences.verdict(report),
                is_qualified=any(risk.is_open for risk in report.risks) or bool(report.untried),
            ),
            header_line=header_line(report, context.now),
            changes=report.cluster.changes,
            build_charts=partial(_pool_charts, report),
            key_figures=_key_figures(report),
            fits_screen=True,
        )
        document = with_findings(document, report.cluster.caveats, report.simulated_answer())
        yield replace(document, blocks=[*document.blocks, *_blocks(report)])


def names(reports: Iterable[Check]) -> Iterator[str]:
    """Yield the workloads that make the verdict no, for `-o name`."""
    for report in reports:
        yield from report.causes()


def _blocks(report: Check) -> Iterator[Block]:
    yield from _cause_blocks(report)
    yield FactList([], is_separate=True)
    if control_plane_risk := sentences.control_plane_risk(report):
        yield FactList([Fact("cluster", [control_plane_risk], is_required=True)])
    closed_groups = grouped((risk for risk in report.risks if not risk.is_open), sentences.status)
    closed_rows = [(sentences.status(risks[0]), sentences.closed_risks_text(risks)) for risks in closed_groups]
    yield default_only(FactList.from_pairs(closed_rows))
    yield from _untried_blocks(report)
    yield wide_only(FactList.from_pairs([("assumes", sentences.fail_mode_text(report.fail_mode))]))
    yield from caveat_blocks([caveat for caveat in report.cluster.caveats if caveat.message != control_plane_risk])
    yield from _matrix_blocks(report)
    if report.pools:
        yield _pool_table(report)
    if report.risks:
        yield MediaSpecificBlock(_NON_HTML_DETAIL, lambda: _risk_table(report))


def _cause_blocks(report: Check) -> Iterator[Block]:
    """Yield the causes of the main risks. The default output explains only the first."""
    groups = grouped(sorted(report.main_risks, key=lambda risk: risk.group), lambda risk: risk.group)
    if groups[1:]:
        yield _cause_table(report, groups)
    for group in groups[:1]:
        yield default_only(FactList(_group_facts(report, group, is_brief=True), is_separate=True))
    for number, group in enumerate(groups, 1):
        facts = FactList(_group_facts(report, group), is_separate=True)
        yield _only_in(_NON_HTML_DETAIL, facts)
        yield _only_in(_HTML, replace(facts, title=f"cause {number} of {len(groups)}"))


def _untried_blocks(report: Check) -> Iterator[Block]:
    if report.untried:
        yield FactList.from_pairs([("not tried", format_names(list(map(workload_title, report.untried)), 2))])
    if event_labels := [sentences.EVENT_LABELS[event] for event in RiskEvent if event not in report.events]:
        unit = "zone" if RiskEvent.NODE_LOSS in report.events else "node"
        yield FactList.from_pairs(
            [("not tried", f"{format_names(event_labels)}, as the cluster has no second {unit}")]
        )


def _matrix_blocks(report: Check) -> Iterator[Block]:
    """Yield the HTML matrix of the workloads at risk, and a folded one of the others."""
    open_risks = sorted((risk for risk in report.risks if risk.is_open), key=lambda risk: risk.group)
    at_risk = dict.fromkeys(risk.workload for risk in open_risks)
    if at_risk:
        yield MediaSpecificBlock(_HTML, lambda: _matrix(report, list(at_risk)))
    if not_at_risk := [entry.workload for entry in report.workloads if entry.tried and entry.workload not in at_risk]:
        title = f"{plural(len(not_at_risk), 'workload')} without an open risk"
        yield MediaSpecificBlock(_HTML, lambda: Section(title, [_matrix(report, not_at_risk)], is_folded=True))


def _only_in(media: frozenset[OutputMedium], block: Block) -> Block:
    return MediaSpecificBlock(media, lambda: block)


def _cause_table(report: Check, groups: Sequence[Sequence[WorkloadRisk]]) -> Table:
    """Causes that would read the same share a row."""

    def cells(risks: Sequence[WorkloadRisk]) -> tuple[str, str, str]:
        worst = risks[0]
        cause = sentences.short_cause(worst, report.groups[worst.group])
        return sentences.EFFECT_LABELS[worst.effect], sentences.EVENT_LABELS[worst.event], cause

    rows = []
    for same in grouped(groups, cells):
        effect, event, cause = cells(same[0])
        first, *others = dict.fromkeys(risk.title for risks in same for risk in risks)
        rows.append(Row([effect, f"{first} +{len(others)}" if others else first, event, cause]))
    columns = [Column("effect", CellKind.NAME), Column("workloads"), Column("event", CellKind.NAME), Column("cause")]
    return Table(columns, rows, "cause", {OutputMedium.TABLE: _MAX_ROWS}, is_essential=True, min_rows=_MAX_ROWS)


def _steps(problem: Problem, fixes: Sequence[FixReport]) -> list[tuple[str, str]]:
    """A group has one cause, so a fix that removes it needs no further advice."""
    if fixes and fixes[0].removes_cause:
        return question_rows(fixes, [problem.cause])
    return list(step_rows([problem], fixes))


def _group_facts(report: Check, risks: Sequence[WorkloadRisk], *, is_brief: bool = False) -> list[Fact]:
    """Return the worst risk of a cause, the other workloads that it hits, the cause and its fix."""
    worst, *others = sentences.worst_by_workload(risks)
    group = report.groups[risks[0].group]
    lines = [sentences.risk_text(worst)]
    for same in grouped(others, lambda risk: risk.effect):
        effect = "" if same[0].effect is worst.effect else f", {sentences.EFFECT_LABELS[same[0].effect]}"
        lines.append(f"same cause{effect}: {format_names([risk.title for risk in same], 1 if is_brief else 10)}")
    problem = Problem(group.facts[: 2 if is_brief else None], hint=group.next_step, cause=group.diagnosis)
    steps = _steps(problem, group.fixes_for_question[: 1 if is_brief else None])
    # A risk below --fail-on is not in `blocked`, and a workload's entry there is only that of its worst risk.
    entry = Blocked(workload=worst.workload, cause=worst.cause)
    listed = [own for own in report.blocked_workloads if (own.workload, own.during) == (worst.workload, worst.event)]
    rows = setting_rows(
        listed or with_evidence([entry], report.findings, report.fixes if group.fixes_for_question else ())
    )
    if is_brief:
        settings = [row for row in rows if row[0] != CHANGED_LABEL]
        rows = [*settings, *[row for row in rows if row[0] == CHANGED_LABEL][:1]]
    return [
        Fact(sentences.EFFECT_LABELS[worst.effect], [worst.title], [(0, line) for line in lines], is_required=True),
        *cause_facts([problem]),
        *FactList.from_pairs([*rows, *steps]).facts,
    ]


def _risk_table(report: Check) -> Table:
    def row(risk: WorkloadRisk) -> Row:
        effect = ", ".join(filter(None, (sentences.EFFECT_LABELS[risk.effect], sentences.status(risk))))
        return Row([risk.title, effect, sentences.risk_text(risk), risk.cause.text])

    columns = [Column("workload", CellKind.NAME), Column("effect"), Column("when"), Column("cause")]
    return Table(columns, LazyRows(report.risks, row), row_noun="risk")


def _matrix(report: Check, workloads: Sequence[NamedObject]) -> HeatMap:
    """Show every workload's worst risk in each event, with all of them and their causes behind the cell."""
    risks = {
        (own[0].workload, own[0].event): own for own in grouped(report.risks, lambda risk: (risk.workload, risk.event))
    }
    cells = [[_cell(risks.get((workload, event), ())) for event in report.events] for workload in workloads]
    titles = list(map(workload_title, workloads))
    events = [sentences.EVENT_LABELS[event] for event in report.events]
    note = "Open a cell to see its causes. A dash means that no risk was found."
    return HeatMap("Risks by workload", "workload", "event", titles, events, cells, UNLIMITED, [note])


def _cell(risks: Sequence[WorkloadRisk]) -> HeatCell:
    if not risks:
        return HeatCell(0, "–", Tone.PLAIN)
    worst = risks[0]
    details = [f"{sentences.risk_text(risk)}: {risk.cause.text}" for risk in risks]
    if not worst.is_open:
        return HeatCell(0, sentences.status(worst), Tone.PLAIN, details)
    tone = Tone.NO if worst.effect.rank <= RiskEffect.DOWN.rank else Tone.MIXED
    return HeatCell(_HEAT[worst.effect], sentences.EFFECT_LABELS[worst.effect], tone, details)


def _by_pool(report: Check) -> tuple[list[str], list[dict[str, PoolReserve]]]:
    """Return the resources, and the pools with the least headroom first."""
    ranked = sorted(report.pools, key=lambda headroom: -headroom.after.requested / max(headroom.after.allocatable, 1))
    pools = [
        {headroom.resource: headroom for headroom in own} for own in grouped(ranked, lambda headroom: headroom.pool)
    ]
    return list(dict.fromkeys(headroom.resource for headroom in report.pools)), pools


def _pool_table(report: Check) -> Table:
    resources, pools = _by_pool(report)
    rows = []
    for pool in pools:
        first = next(iter(pool.values()))
        free = {name: sentences.free_text(headroom) for name, headroom in pool.items()}
        rows.append(
            Row([sentences.pool_name(first, report), first.nodes, *(free.get(name, "") for name in resources)])
        )
    columns = [Column("pool", CellKind.NAME_CUT), Column("nodes", CellKind.NUMBER)]
    columns += (
        Column(name if "/" in name else f"free {name}", CellKind.NUMBER, keep_title_case="/" in name)
        for name in resources
    )
    note = "What each pool has free after its worst node loss."
    return Table(columns, rows, row_noun="pool", notes=[note], is_essential=True, min_rows=1)


def _pool_charts(report: Check) -> list[PoolChart]:
    def change(pool: PoolReserve | None) -> ShareChange | None:
        if pool is None:
            return None
        text = sentences.free_text(pool)
        return ShareChange(pool.now.share, pool.after.share if pool.after.allocatable else None, f"headroom: {text}")

    resources, pools = _by_pool(report)
    rows = [
        (sentences.pool_name(next(iter(pool.values())), report), [change(pool.get(name)) for name in resources])
        for pool in pools
    ]
    return [PoolChart("Requests by pool, before and after its worst node loss", resources, rows)] if rows else []


def _key_figures(report: Check) -> list[KeyFigure]:
    worst = sentences.worst_by_workload(report.main_risks)
    figures = [KeyFigure("Workloads", str(len(report.workloads)))]
    for same in grouped(worst, lambda risk: risk.effect):
        tone = Tone.NO if same[0].effect.rank <= report.fail_on.rank else Tone.MIXED
        figures.append(KeyFigure(sentences.EFFECT_LABELS[same[0].effect].capitalize(), str(len(same)), tone))
    return figures
