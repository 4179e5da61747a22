"""The tables of the default view of `explain`: scores and filter reasons."""

from __future__ import annotations

from collections.abc import Iterator
from types import MappingProxyType
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.framework.registry import Registry
from kschedctl.reports.blocked_facts import RejectingNodes
from kschedctl.reports.explain import sentences
from kschedctl.reports.explain.model import Explanation, NodeReport
from kschedctl.reports.explain.sentences import all_replicas_blocks
from kschedctl.reports.facts.nodes import filter_table, rejecting_nodes
from kschedctl.reports.kueue.document import is_held, kueue_blocks
from kschedctl.reports.layout.document import (
    MAX_NAMED_NODES,
    Block,
    FactList,
    FilterTable,
    labeled_lines,
)
from kschedctl.reports.layout.output_media import (
    OutputMedium,
)
from kschedctl.reports.layout.table import CellKind, Column, LazyRows, Row, Table
from kschedctl.reports.wording.sentences import equivalent_pod_rows

_SCORE_ROW_LIMITS: Final = MappingProxyType({OutputMedium.TABLE: 5, OutputMedium.MARKDOWN: 10})


def screen_blocks(report: Explanation, registry: Registry) -> Iterator[Block]:
    """Yield the tables of the default view: the scores of the best nodes, and why the others are filtered out."""
    if report.state is not None:  # the screen is about that state, and not about a new pod
        return
    if report.scheduled and report.verdict != "no" and report.group is None and report.replicas is None:
        yield from all_replicas_blocks(report.pod, report.cluster)
    yield from eviction_tables(report, is_screen=True)
    yield from kueue_blocks(report.kueue, is_brief=True)
    if is_held(report.kueue):
        return
    if report.shortage is not None:  # the nodes for one pod say nothing about the others
        return
    if report.group is not None and report.group.members and report.group.outcome != "Gated":
        from kschedctl.reports.explain.pod_group_document import members_table

        yield members_table(report.group, is_brief=True)
    # Scores would suggest that the scheduler places the pod.
    own_blockers = (caveat for caveat in report.cluster.blockers if caveat.follows_state)
    is_never_scheduled = any(blocker.stage == "schedule" for blocker in own_blockers)
    if report.scored and report.nodes and not is_never_scheduled:
        scores = scores_table(report, registry)
        is_small = len(report.nodes) <= MAX_NAMED_NODES
        yield replace(scores, limits={}, min_rows=MAX_NAMED_NODES) if is_small else replace(scores, min_rows=2)
    workload = report.running.workload if report.running else report.pod.workload
    is_daemon_set = workload is not None and workload.kind == "DaemonSet" and bool(report.running or report.replicas)
    if report.reasons and not (is_daemon_set and report.scheduled):  # each of its pods has only one node
        yield nodes_table(report)
    if report.verdict != "no":
        yield FactList.from_pairs(equivalent_pod_rows(report.pod, fit_together=report.together is not None))
    if report.verdict != "no" and report.running is None:  # these notes concern the imagined pod
        yield FactList.from_pairs(labeled_lines("note", report.surprises))


def eviction_tables(report: Explanation, *, is_screen: bool) -> Iterator[Table]:
    """Tabulate the records around an evicted pod. A screen needs no table for the eviction alone."""
    if (eviction := report.eviction) and eviction.recorded[1 if is_screen else 0 :]:
        from kschedctl.reports.facts.records import records_table  # few reports need it

        yield records_table(eviction.recorded, (), is_screen=is_screen)


def nodes_table(report: Explanation) -> FilterTable:
    """Tabulate why nodes are filtered out."""
    title = "why not for a new pod" if _is_additional_pod(report) else "why not"
    return filter_table(title, nodes_by_reasons(report))


def nodes_by_reasons(report: Explanation) -> list[RejectingNodes]:
    """Group the nodes that are filtered out."""
    owner = report.pod.workload or report.pod.owner
    return rejecting_nodes(report.reasons, () if report.feasible else None, owner)


def _is_additional_pod(report: Explanation) -> bool:
    """Return whether the report evaluates one more pod of a workload that already runs."""
    return report.running is not None and report.pod.workload is not None


def scores_table(report: Explanation, registry: Registry) -> Table:
    """Tabulate the best nodes' weighted scores."""
    nodes_by_score = sentences.ranked_nodes(report)
    scores = nodes_by_score[0].scores
    columns = [
        Column(
            registry.score_title(plugin),
            CellKind.NUMBER,
            long_title=plugin,
            suffix="" if score.weight == 1 else f" x{score.weight}",
            optional=True,
        )
        for plugin, score in scores.items()
    ]
    scored_pod = "a new pod" if _is_additional_pod(report) else "the pod"
    weight = next((score.weight for score in scores.values() if score.weight != 1), None)
    weight_legend = f" (x{weight} means weight {weight})" if weight else ""

    is_stopped_earlier = any(entry.stage in ("apply", "create", "hold") for entry in report.blocked_workloads)
    marked_node = "the node that it would get if it reached the scheduler" if is_stopped_earlier else "the chosen node"

    def score_row(node: NodeReport) -> Row:
        weighted_scores = [node.scores[plugin].weighted for plugin in scores]
        return Row([node.name, node.total or 0, *weighted_scores], is_highlighted=node.name == report.selected_node)

    return Table(
        [Column("node", CellKind.NAME_CUT), Column("total", CellKind.NUMBER), *columns],
        LazyRows(nodes_by_score, score_row),
        row_noun="node",
        limits=_SCORE_ROW_LIMITS,
        notes=[f"Plugin scores for {scored_pod}{weight_legend}. * marks {marked_node}."],
    )
