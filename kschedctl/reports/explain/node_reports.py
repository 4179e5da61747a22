"""Convert a decision's arrays into per-node reports."""

from __future__ import annotations

from weakref import WeakKeyDictionary

from kschedctl.control_plane.scheduler.cache.node_table import NodeTable
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.framework.scoring import ScorePhase
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.reports.explain.model import Failure, NodeReport, NodeVerdict, PluginScore
from kschedctl.reports.explain.node_rejections import examined_rows, group_node_rejections
from kschedctl.whatif.changes.utilization import ZONE_KEYS

_Locations = dict[str, tuple[str | None, str | None]]
_LOCATION_CACHE: WeakKeyDictionary[NodeTable, _Locations] = WeakKeyDictionary()


def node_reports(decision: Decision) -> list[NodeReport]:
    """Build a report per node in row order, or none if no node was evaluated.

    Nodes with identical rejections share their status and failure objects.
    """
    if decision.outcome not in (Outcome.SCHEDULED, Outcome.UNSCHEDULABLE):
        return []
    scores_by_row = _scores_by_row(decision.scores)
    feasible_rows = set() if decision.feasible is None else set(decision.feasible.tolist())
    no_failures: list[Failure] = []
    verdict_by_row: dict[int, tuple[NodeVerdict | None, list[Failure]]] = {
        row: (rejection.status, rejection.failures)
        for rejection in group_node_rejections(decision)
        for row in rejection.rows.tolist()
    }
    reports = []
    pool_zone_by_node = _pool_and_zone_by_node(decision.cluster.nodes)
    for row, (node_name, was_examined) in enumerate(zip(decision.node_names, examined_rows(decision), strict=True)):
        status, failures = verdict_by_row.get(row, (None, no_failures))
        scores_by_plugin, total_score = scores_by_row.get(row, ({}, None))
        pool, zone = pool_zone_by_node.get(node_name, (None, None))
        reports.append(
            NodeReport(
                name=node_name,
                feasible=row in feasible_rows,
                examined=was_examined,
                status=status,
                all_failures=failures,
                scores=scores_by_plugin,
                total=total_score,
                pool=pool,
                zone=zone,
            )
        )
    return reports


def _scores_by_row(score_phase: ScorePhase | None) -> dict[int, tuple[dict[str, PluginScore], int]]:
    """Map each row to its scores by plugin and its total."""
    if score_phase is None:
        return {}
    columns = [
        (column.plugin, column.weight, column.raw.tolist(), column.normalized.tolist(), column.weighted.tolist())
        for column in score_phase.columns
    ]
    total_scores = score_phase.totals.tolist()
    scores_by_row = {}
    for i, row in enumerate(score_phase.feasible.tolist()):
        scores = {
            plugin: PluginScore(raw=raw[i], normalized=normalized[i], weight=weight, weighted=weighted[i])
            for plugin, weight, raw, normalized, weighted in columns
        }
        scores_by_row[row] = (scores, total_scores[i])
    return scores_by_row


def _pool_and_zone_by_node(nodes: NodeTable) -> _Locations:
    """Map node names to pool and zone. Cached because every pending pod's report needs it."""
    if nodes not in _LOCATION_CACHE:
        _LOCATION_CACHE[nodes] = {
            node.name: (pool_or_instance_type(node), node.metadata.first_label(ZONE_KEYS)) for node in nodes.objects
        }
    return _LOCATION_CACHE[nodes]
