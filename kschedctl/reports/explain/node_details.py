"""Per-node details for `explain --node` and `--versus`."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Annotated

from kschedctl.reports.document import Block, FactList, Section, TextLines
from kschedctl.reports.model import ReportObject, doc
from kschedctl.reports.suggest.model import SuggestionReport
from kschedctl.reports.suggest.sentences import fix_rows
from kschedctl.reports.table import CellKind, Column, Row, Table
from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.scheduler.framework.rejection_cause import is_redundant_cordon_taint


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


def build_node_details(
    decision: Decision, name: str, compared_node: str | None, fixes: list[SuggestionReport]
) -> NodeStory:
    """Build the details for a node. Call this before the cluster changes."""
    cluster = decision.cluster
    row = cluster.nodes.row_of[name]
    feasible = decision.feasible is not None and row in decision.feasible.tolist()
    scores = decision.scores
    rank = total = None
    plugin_scores: list[PluginPoints] = []
    if feasible and scores is not None:
        position = scores.feasible.tolist().index(row)
        total = int(scores.totals[position])
        rank = 1 + int((scores.totals > total).sum())
        plugin_scores = _plugin_scores(decision, row, compared_node)
    return NodeStory(
        node=name,
        verdict=_node_verdict_text(decision, name, rank, total, feasible=feasible),
        reasons=[] if feasible else list(_rejection_reasons(decision, row)),
        rank=rank,
        total=total,
        beside=compared_node,
        points=plugin_scores,
        helps=fixes,
    )


def _plugin_scores(decision: Decision, row: int, compared_node: str | None) -> list[PluginPoints]:
    scores, framework = decision.scores, decision.framework
    assert scores is not None
    assert framework is not None
    rows = scores.feasible.tolist()
    position = rows.index(row)
    other_row = decision.cluster.nodes.row_of.get(compared_node or "", -1)
    other_position = rows.index(other_row) if other_row in rows and other_row != row else None
    plugin_scores = []
    for column in scores.columns:
        own_score = int(column.weighted[position])
        other_score = None if other_position is None else int(column.weighted[other_position])
        reason = ""
        if other_score is not None and other_score != own_score and framework.has_plugin(column.plugin):
            plugin = framework.plugin(column.plugin)
            reason = plugin.score_gap(decision.pod, decision.cluster, scores.feasible, row, other_row)
        plugin_scores.append(
            PluginPoints(plugin=column.plugin, points=own_score, other=other_score, why=reason)
        )
    return sorted(plugin_scores, key=lambda p: -abs(p.points - (p.points if p.other is None else p.other)))


def _node_verdict_text(
    decision: Decision, name: str, rank: int | None, total: int | None, *, feasible: bool
) -> str:
    if not feasible:
        row = decision.cluster.nodes.row_of[name]
        examined = decision.examined is not None and bool(decision.examined[row])
        if not examined and decision.pre_filter_phase is not None and decision.pre_filter_phase.narrowed_by:
            plugins_text = " and ".join(sorted(decision.pre_filter_phase.narrowed_by))
            return f"{name} is excluded by {plugins_text} before filtering"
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


def _rejection_reasons(decision: Decision, row: int) -> Iterator[str]:
    """Yield every reason, starting with the one that kube-scheduler reports."""
    details = decision.row_details(row)
    if details:
        causes = [detail.cause for detail in details]
        for detail in details:
            if not is_redundant_cordon_taint(detail.cause, causes):
                yield detail.text
        return
    for status in decision.row_failures(row):
        yield from status.reasons


def node_detail_blocks(node_details: Sequence[NodeStory]) -> Iterator[Block]:
    """Lay out one section per node."""
    for details in node_details:
        blocks: list[Block] = []
        if details.reasons:
            blocks.append(TextLines(details.reasons))
        if details.points:
            blocks.append(_plugin_scores_table(details))
        if details.helps:
            label = "next step" if details.reasons else "to win"
            blocks.append(
                FactList.from_pairs(fix_rows(details.helps, label, show_node=bool(details.reasons)))
            )
        elif details.reasons:
            blocks.append(FactList.from_pairs([("note", "no low-risk fix was found")]))
        yield Section(details.verdict, blocks)


def _plugin_scores_table(details: NodeStory) -> Table:
    has_comparison = any(plugin_score.other is not None for plugin_score in details.points)
    columns = [Column("plugin"), Column(details.node, CellKind.NUMBER, keep_title_case=True)]
    if has_comparison:
        columns += [Column(details.beside or "", CellKind.NUMBER, keep_title_case=True), Column("reason")]
    rows = [
        Row([p.plugin, p.points, p.other or 0, p.why] if has_comparison else [p.plugin, p.points])
        for p in details.points
    ]
    return Table(columns, rows, row_noun="plugin")
