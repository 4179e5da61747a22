"""Per-node details for `explain --node` and `--versus`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Annotated

from kschedctl.framework.cause import repeats_cordon
from kschedctl.reports.document import Block, FactList, Section, TextLines
from kschedctl.reports.model import ReportObject, doc
from kschedctl.reports.suggest.model import SuggestionReport
from kschedctl.reports.suggest.sentences import fits_if
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.scheduling.decision import Decision


class PluginPoints(ReportObject, frozen=True, kw_only=True):
    """One plugin's score for a node."""

    plugin: Annotated[str, doc("The plugin.")]
    points: Annotated[int, doc("Weighted score.")]
    other: Annotated[int | None, doc("The compared node's weighted score, if any.")]
    why: Annotated[str, doc("The cause of the difference. Empty if unknown.")]


class NodeStory(ReportObject, frozen=True, kw_only=True):
    """The detailed result for one node."""

    node: Annotated[str, doc("Its name.")]
    verdict: Annotated[str, doc("The result as a sentence.")]
    reasons: Annotated[list[str], doc("Every reason the node is rejected.")]
    rank: Annotated[int | None, doc("Its rank among the scored nodes, from 1. Null if it was not scored.")]
    total: Annotated[int | None, doc("Total score.")]
    beside: Annotated[
        str | None, doc("The node it is compared with: the selected node, or the one from --versus.")
    ]
    points: Annotated[list[PluginPoints], doc("Scores by plugin, largest difference first.")]
    helps: Annotated[
        list[SuggestionReport],
        doc("Verified fixes that make the node feasible or, if it already is, make it win."),
    ]


def story_of(decision: Decision, name: str, beside: str | None, helps: list[SuggestionReport]) -> NodeStory:
    """Build the details for a node. Call this before the cluster changes."""
    cluster = decision.cluster
    row = cluster.nodes.row_of[name]
    feasible = decision.feasible is not None and row in decision.feasible.tolist()
    scores = decision.scores
    rank = total = None
    points: list[PluginPoints] = []
    if feasible and scores is not None:
        place = scores.feasible.tolist().index(row)
        total = int(scores.totals[place])
        rank = 1 + int((scores.totals > total).sum())
        points = _points(decision, row, beside)
    return NodeStory(
        node=name,
        verdict=_verdict(decision, name, rank, total, feasible=feasible),
        reasons=[] if feasible else list(_reasons(decision, row)),
        rank=rank,
        total=total,
        beside=beside,
        points=points,
        helps=helps,
    )


def _points(decision: Decision, row: int, beside: str | None) -> list[PluginPoints]:
    scores, framework = decision.scores, decision.framework
    assert scores is not None
    assert framework is not None
    rows = scores.feasible.tolist()
    at = rows.index(row)
    other = decision.cluster.nodes.row_of.get(beside or "", -1)
    there = rows.index(other) if other in rows and other != row else None
    found = []
    for column in scores.columns:
        mine = int(column.weighted[at])
        theirs = None if there is None else int(column.weighted[there])
        why = ""
        if theirs is not None and theirs != mine and framework.has(column.plugin):
            plugin = framework.plugin(column.plugin)
            why = plugin.score_gap(decision.pod, decision.cluster, scores.feasible, row, other)
        found.append(PluginPoints(plugin=column.plugin, points=mine, other=theirs, why=why))
    return sorted(found, key=lambda p: -abs(p.points - (p.points if p.other is None else p.other)))


def _verdict(decision: Decision, name: str, rank: int | None, total: int | None, *, feasible: bool) -> str:
    if not feasible:
        row = decision.cluster.nodes.row_of[name]
        examined = decision.examined is not None and bool(decision.examined[row])
        if not examined and decision.phase is not None and decision.phase.narrowed_by:
            named = " and ".join(sorted(decision.phase.narrowed_by))
            return f"{name} is excluded by {named} before filtering"
        if not examined:
            return f"{name} was not evaluated: the pod was rejected before filtering"
        return f"{name} cannot run the pod"
    if decision.selected_node == name:
        return f"{name} is selected"
    if rank is None:
        return f"{name} is feasible but was not scored"
    tied = " and tied for first" if decision.cluster.nodes.row_of[name] in decision.ties else ""
    scored = 0 if decision.scores is None else len(decision.scores.feasible)
    return f"{name} is feasible{tied}: score {total}, rank {rank} of {scored}"


def _reasons(decision: Decision, row: int) -> Iterator[str]:
    """Yield every reason, starting with the one that kube-scheduler reports."""
    details = decision.details_of(row)
    if details:
        causes = [detail.cause for detail in details]
        for detail in details:
            if not repeats_cordon(detail.cause, causes):
                yield detail.text
        return
    for status in decision.failures_of(row):
        yield from status.reasons


def story_blocks(stories: Sequence[NodeStory]) -> Iterator[Block]:
    """Lay out one section per node."""
    for story in stories:
        blocks: list[Block] = []
        if story.reasons:
            blocks.append(TextLines(story.reasons))
        if story.points:
            blocks.append(_table(story))
        if story.helps:
            label = "next step" if story.reasons else "to win"
            blocks.append(FactList.of(fits_if(story.helps, label, where=bool(story.reasons))))
        elif story.reasons:
            blocks.append(FactList.of([("note", "no low-risk fix was found")]))
        yield Section(story.verdict, blocks)


def _table(story: NodeStory) -> Table:
    compared = any(point.other is not None for point in story.points)
    columns = [Column("plugin"), Column(story.node, CellKind.NUMBER, verbatim=True)]
    if compared:
        columns += [Column(story.beside or "", CellKind.NUMBER, verbatim=True), Column("reason")]
    rows = [
        Row([p.plugin, p.points, p.other or 0, p.why] if compared else [p.plugin, p.points])
        for p in story.points
    ]
    return Table(columns, rows, noun="plugin")
