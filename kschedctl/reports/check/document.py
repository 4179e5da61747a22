"""Lay out a `check` report: each cause with its risks and its fix, the worst first, and then the pools."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import Final

from msgspec.structs import replace

from kschedctl.objects.phrases import format_names, plural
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

_LINES_FOR_CAUSES: Final = {"no": 27, "yes": 11}
"""What one screen has left beside the headline, a caveat and the pools."""
_TEXT_WIDTH: Final = 58
_HEAT: Final = dict(zip(RiskEffect, (1.0, 1.0, 0.6, 0.4, 0.2), strict=True))
_GROUPS_BESIDE_CHART: Final = 3
_HTML: Final = frozenset({OutputMedium.HTML})
_NON_HTML_DETAIL: Final = frozenset({OutputMedium.WIDE, OutputMedium.MARKDOWN})


def documents(reports: Iterable[Check], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    for report in reports:
        document = ReportDocument(
            Headline(
                Tone.NO if report.failing else Tone.YES,
                sentences.verdict(report),
                is_qualified=any(risk.is_open for risk in report.risks),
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
    groups = grouped((risk for risk in report.risks if risk.is_open), lambda risk: risk.group)
    shown = list(_fitting_groups(report, groups))
    yield from (default_only(FactList(facts, is_separate=True)) for facts in shown)
    all_facts = [FactList(_group_facts(report, each), is_separate=True) for each in groups]
    yield from (_only_in(_NON_HTML_DETAIL, each) for each in all_facts)
    yield from (_only_in(_HTML, _page_summary(report, each)) for each in groups[:_GROUPS_BESIDE_CHART])
    yield FactList([], is_separate=True)
    if omitted := groups[len(shown) :]:
        titles = list(dict.fromkeys(risk.title for group in omitted for risk in group))
        text = f"{plural(len(omitted), 'more cause')}, for {format_names(titles, 2)}; see -o wide"
        yield default_only(FactList.from_pairs([("also", text)]))
    closed = grouped((risk for risk in report.risks if not risk.is_open), sentences.status)
    yield default_only(
        FactList.from_pairs((sentences.status(own[0]), sentences.closed_risks_text(own)) for own in closed)
    )
    if untried := [sentences.EVENT_LABELS[event] for event in RiskEvent if event not in report.events]:
        unit = "zone" if RiskEvent.NODE_LOSS in report.events else "node"
        yield FactList.from_pairs([("not tried", f"{format_names(untried)}, as the cluster has no second {unit}")])
    yield wide_only(FactList.from_pairs([("lost nodes", report.fail_mode.assumption)]))
    yield from caveat_blocks(report.cluster.caveats)
    yield MediaSpecificBlock(_HTML, lambda: _matrix(report))
    for number, facts in enumerate(all_facts if groups[_GROUPS_BESIDE_CHART:] else (), 1):
        yield _only_in(_HTML, replace(facts, title=f"cause {number} of {len(groups)}"))
    if report.pools:
        yield _pool_table(report)
    if report.risks:
        yield MediaSpecificBlock(_NON_HTML_DETAIL, lambda: _risk_table(report))


def _only_in(media: frozenset[OutputMedium], block: Block) -> Block:
    return MediaSpecificBlock(media, lambda: block)


def _page_summary(report: Check, risks: Sequence[WorkloadRisk]) -> FactList:
    """A page lists its causes before its steps, so each must name its workload."""
    worst, group = risks[0], report.groups[risks[0].group]
    state = f"{sentences.EFFECT_LABELS[worst.effect]} {sentences.risk_text(worst)}"
    problem = Problem(group.facts[:1], worst.title, state=state, hint=group.next_step, cause=group.diagnosis)
    (label, step), *rest = _steps(problem, group.fixes_for_question[:1]) or [("", "")]
    steps = [(label, step if worst.title in step else f"{worst.title}: {step}"), *rest] if step else []
    return FactList([*cause_facts([problem]), *FactList.from_pairs(steps).facts])


def _steps(problem: Problem, fixes: Sequence[FixReport]) -> list[tuple[str, str]]:
    """A group has one cause, so a fix that removes it needs no further advice."""
    if fixes and fixes[0].removes_cause:
        return question_rows(fixes, [problem.cause])
    return list(step_rows([problem], fixes))


def _fitting_groups(report: Check, groups: Iterable[Sequence[WorkloadRisk]]) -> Iterator[list[Fact]]:
    """Yield the first groups in brief. The screen would show every cause and step that it is given."""
    lines_left = _LINES_FOR_CAUSES["no" if report.failing else "yes"]
    for index, group in enumerate(groups):
        facts = _group_facts(report, group, is_brief=True)
        texts = (text for fact in facts for text in (*fact.texts, *(line for _, line in fact.nested_lines)))
        lines_left -= 1 + sum(1 + len(text) // _TEXT_WIDTH for text in texts)
        if index and lines_left < 0:
            return
        yield facts


def _group_facts(report: Check, risks: Sequence[WorkloadRisk], *, is_brief: bool = False) -> list[Fact]:
    """Return the worst risk of a cause, the other workloads that it hits, the cause and its fix."""
    (worst, *others), group = sentences.worst_by_workload(risks), report.groups[risks[0].group]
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
    if is_brief:  # only the worst cause has the lines for its settings
        settings = [row for row in rows if row[0] != CHANGED_LABEL and worst is report.risks[0]]
        rows = [*settings, *[row for row in rows if row[0] == CHANGED_LABEL][:1]]
    return [
        Fact(sentences.EFFECT_LABELS[worst.effect], [worst.title], [(0, line) for line in lines]),
        *cause_facts([problem]),
        *FactList.from_pairs([*rows, *steps]).facts,
    ]


def _risk_table(report: Check) -> Table:
    def row(risk: WorkloadRisk) -> Row:
        effect = ", ".join(filter(None, (sentences.EFFECT_LABELS[risk.effect], sentences.status(risk))))
        return Row([risk.title, effect, sentences.risk_text(risk), risk.cause.text])

    columns = [Column("workload", CellKind.NAME), Column("effect"), Column("when"), Column("cause")]
    return Table(columns, LazyRows(report.risks, row), row_noun="risk")


def _matrix(report: Check) -> HeatMap:
    """Show every workload's worst risk in each event, with all of them and their causes behind the cell."""
    risks = {(own[0].workload, own[0].event): own for own in grouped(report.risks, lambda r: (r.workload, r.event))}
    workloads = list(dict.fromkeys([workload for workload, _ in risks] + [each.workload for each in report.workloads]))
    cells = [[_cell(risks.get((each, event), ())) for event in report.events] for each in workloads]
    titles, events = list(map(workload_title, workloads)), [sentences.EVENT_LABELS[each] for each in report.events]
    note = "Open a cell to see its causes. A dash means that no risk was found."
    return HeatMap("Risks by workload", "workload", "event", titles, events, cells, UNLIMITED, [note])


def _cell(risks: Sequence[WorkloadRisk]) -> HeatCell:
    if not risks:
        return HeatCell(0, "–", Tone.PLAIN)
    worst, details = risks[0], [f"{sentences.risk_text(risk)}: {risk.cause.text}" for risk in risks]
    if not worst.is_open:
        return HeatCell(0, sentences.status(worst), Tone.PLAIN, details)
    tone = Tone.NO if worst.effect.rank <= RiskEffect.DOWN.rank else Tone.MIXED
    return HeatCell(_HEAT[worst.effect], sentences.EFFECT_LABELS[worst.effect], tone, details)


def _by_pool(report: Check) -> tuple[list[str], list[dict[str, PoolReserve]]]:
    """Return the resources, and the pools with the least headroom first."""
    ranked = sorted(report.pools, key=lambda each: -each.after.requested / max(each.after.allocatable, 1))
    pools = [{each.resource: each for each in own} for own in grouped(ranked, lambda each: each.pool)]
    return list(dict.fromkeys(each.resource for each in report.pools)), pools


def _pool_table(report: Check) -> Table:
    resources, pools = _by_pool(report)
    rows = []
    for pool in pools:
        first = next(iter(pool.values()))
        free = {
            name: sentences.free_text(name, each.after.requested, each.after.allocatable)
            for name, each in pool.items()
        }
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
        text = sentences.free_text(pool.resource, pool.after.requested, pool.after.allocatable)
        return ShareChange(pool.now.share, pool.after.share if pool.after.allocatable else None, f"headroom: {text}")

    resources, pools = _by_pool(report)
    rows = [
        (sentences.pool_name(next(iter(pool.values())), report), [change(pool.get(name)) for name in resources])
        for pool in pools
    ]
    return [PoolChart("Requests by pool, before and after its worst node loss", resources, rows)] if rows else []


def _key_figures(report: Check) -> list[KeyFigure]:
    worst = sentences.worst_by_workload(risk for risk in report.risks if risk.is_open)
    figures = [KeyFigure("Workloads", str(len(report.workloads)))]
    for same in grouped(worst, lambda risk: risk.effect):
        tone = Tone.NO if same[0].effect.rank <= report.fail_on.rank else Tone.MIXED
        figures.append(KeyFigure(sentences.EFFECT_LABELS[same[0].effect].capitalize(), str(len(same)), tone))
    return figures
