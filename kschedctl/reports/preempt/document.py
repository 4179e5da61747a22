"""Lay out a `preempt` report: verdict, victims, their replacements, then the candidate nodes."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from types import MappingProxyType
from typing import Final

from kschedctl.preemption.choice import CRITERIA
from kschedctl.reports.document import (
    Block,
    Context,
    Fact,
    FactList,
    Headline,
    Only,
    Reasons,
    ReportDocument,
    TextLines,
)
from kschedctl.reports.explain.group_document import group_block
from kschedctl.reports.explain.groups import GroupReport
from kschedctl.reports.head import head
from kschedctl.reports.key_figures import preempt_key_figures
from kschedctl.reports.medium import BRIEF, FULL, SHORT
from kschedctl.reports.node_names import NamedNode
from kschedctl.reports.preempt import sentences
from kschedctl.reports.preempt.figures import figures
from kschedctl.reports.preempt.model import CandidateNode, EvictedPod, Preemption
from kschedctl.reports.scale_up.document import with_autoscaler
from kschedctl.reports.table import Cell, CellKind, Column, Row, Table
from kschedctl.reports.tone import Tone
from kschedctl.reports.verdicts import with_findings

_TONES: Final = MappingProxyType({"Scheduled": Tone.YES, "Preempts": Tone.MIXED, "Gated": Tone.MIXED})
_WIDE: Final = 160
_START_TIME: Final = CRITERIA[-1].name


def documents(reports: Iterable[Preemption], context: Context) -> Iterator[ReportDocument]:
    """Yield one document per report. A pod group is printed with its first member."""
    told: list[GroupReport] = []
    return (document(report, context, told) for report in reports)


def names(reports: Iterable[Preemption]) -> Iterator[str]:
    """Yield each pod's nominated or selected node for `-o name`."""
    for report in reports:
        for _ in range(report.pod.count):
            yield report.nominated_node or report.selected_node or "<none>"


def document(report: Preemption, context: Context, told: list[GroupReport] | None = None) -> ReportDocument:
    """Build a report's document. `told` collects the pod groups already printed, which are not repeated."""
    again = told is not None and report.group in told
    if told is not None and report.group is not None and not again:
        told.append(report.group)
    layout = ReportDocument(
        Headline(_TONES.get(report.outcome, Tone.NO), sentences.verdict(report)),
        head=head(report, context.now),
        changes=report.cluster.changes,
        figures=lambda: figures(report, group_is_told=again),
        key_figures=preempt_key_figures(report),
        blocks=list(_blocks(report, group_is_told=again)),
        width=_WIDE,
        nodes=report.rooms or [NamedNode(name) for name in _node_names(report)],
    )
    return with_findings(with_autoscaler(layout, report.cluster, name_pods=False), report.cluster.caveats)


def _node_names(report: Preemption) -> set[str]:
    return {node.node for node in report.candidates}.union(*(group.nodes for group in report.no_candidates))


def _blocks(report: Preemption, *, group_is_told: bool) -> Iterator[Block]:
    if (lines := report.problems or [report.message] * bool(report.message)) and not group_is_told:
        yield TextLines(lines)
    if report.group is not None and not group_is_told:
        yield group_block(report.group)
    if report.victims and not group_is_told:
        yield _victims(report)
    yield Only(BRIEF, partial(_aftermath, report))
    yield Only(FULL, partial(_aftermath, report, sys.maxsize))
    if report.candidates:
        yield Only(BRIEF, partial(_candidates, report, complete=False))
        yield Only(FULL, partial(_candidates, report, complete=True))
    if report.no_candidates:
        title = "not a candidate" if report.candidates else "reason"
        yield Reasons.plain(title, report.no_candidates)
    yield FactList.of(sentences.notes(report))


def _victims(report: Preemption) -> Table:
    columns = [
        Column("victim", CellKind.NAME),
        *([Column("node", CellKind.NAME_CUT)] if report.group is not None else []),
        Column("priority", CellKind.NUMBER),
        Column("owner", CellKind.NAME_CUT),
        Column("age", CellKind.NAME),
    ]
    told: list[tuple[str | int, ...]] = [
        (
            victim.full_name,
            *([victim.node] if report.group is not None else []),
            victim.priority,
            victim.owner or "none",
            sentences.age(victim, report),
            "; ".join(_remarks(victim)),
        )
        for victim in report.victims
    ]
    if any(row[-1] for row in told):
        columns.append(Column("notes", plain=True))
    return Table(columns, [Row(row[: len(columns)]) for row in told], noun="victim")


def _remarks(victim: EvictedPod) -> list[str]:
    marks = sentences.marks(victim)
    return [*([marks] if marks else []), *(sentences.budget(charge) for charge in victim.budgets)]


def _candidates(report: Preemption, *, complete: bool) -> Table:
    """Tabulate the candidates. Unless `complete`, omit the criteria that decide nothing."""
    found = report.candidates
    violations = complete or any(node.pdb_violations for node in found)
    starts = (
        complete or bool(report.equal_nodes) or any(n.lost and n.lost.criterion == _START_TIME for n in found)
    )
    fields: list[tuple[Column, Callable[[CandidateNode], Cell]]] = [
        (Column("node", CellKind.NAME_CUT), lambda node: node.node),
        (Column("victims", CellKind.NUMBER), lambda node: len(node.victims)),
        *([(Column("violations", CellKind.NUMBER), lambda node: node.pdb_violations)] if violations else []),
        (Column("max priority", CellKind.NUMBER), lambda node: node.highest_priority),
        (Column("sum", CellKind.NUMBER), lambda node: node.priority_sum),
        *([(Column("started", CellKind.NAME), lambda n: sentences.moment(n.start_time))] if starts else []),
        (Column("verdict", plain=True), lambda node: sentences.verdict_on(node, report)),
        *([(Column("victims"), lambda node: ", ".join(node.victims))] if complete else []),
    ]
    rows = [
        Row([cell(node) for _, cell in fields], chosen=node.node == report.nominated_node) for node in found
    ]
    return Table([column for column, _ in fields], rows, noun="node")


def _aftermath(report: Preemption, most_names: int = sentences.MOST_NAMES) -> FactList:
    """Describe what happens to the victims."""
    after = report.aftermath
    if after is None or not after.victims:
        return FactList([])
    lines = sentences.tree(after.victims, most_names)
    if len(lines) == 1:
        rest = "; no other pods move" if after.victims[0].fate == "Moves" else ""
        return FactList([Fact("afterward", [lines[0][1] + rest])])
    return FactList([Fact("afterward", [sentences.summary(after)], lines, SHORT)])
