"""Convert a decision's arrays into per-node reports."""

from __future__ import annotations

from weakref import WeakKeyDictionary

from kschedctl.reports.explain.model import Failure, NodeReport, NodeVerdict, PluginScore
from kschedctl.reports.explain.node_rejections import examined_rows, group_node_rejections
from kschedctl.scheduler.cache.node_table import NodeTable
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.scheduler.framework.scoring import ScorePhase
from kschedctl.whatif.changes.utilization import POOL_KEYS, ZONE_KEYS

_Locations = dict[str, tuple[str | None, str | None]]
_LOCATION_CACHE: WeakKeyDictionary[NodeTable, _Locations] = WeakKeyDictionary()


def node_reports(decision: Decision) -> list[NodeReport]:
    """Build a report per node in row order, or none if no node was evaluated.

    Nodes with identical rejections share their status and failure objects.
    """
    if decision.outcome not in (Outcome.SCHEDULED, Outcome.UNSCHEDULABLE):
        return []
    scores = _scores_by_row(decision.scores)
    feasible = set() if decision.feasible is None else set(decision.feasible.tolist())
    no_failures: list[Failure] = []
    verdicts: dict[int, tuple[NodeVerdict | None, list[Failure]]] = {
        row: (rejection.status, rejection.failures)
        for rejection in group_node_rejections(decision)
        for row in rejection.rows
    }
    reports = []
    locations = _pool_and_zone_by_node(decision.cluster.nodes)
    for row, (name, examined) in enumerate(zip(decision.node_names, examined_rows(decision), strict=True)):
        status, failures = verdicts.get(row, (None, no_failures))
        by_plugin, total = scores.get(row, ({}, None))
        pool, zone = locations.get(name, (None, None))
        reports.append(
            NodeReport(
                name=name,
                feasible=row in feasible,
                examined=examined,
                status=status,
                all_failures=failures,
                scores=by_plugin,
                total=total,
                pool=pool,
                zone=zone,
            )
        )
    return reports


def _scores_by_row(phase: ScorePhase | None) -> dict[int, tuple[dict[str, PluginScore], int]]:
    """Map each row to its scores by plugin and its total."""
    if phase is None:
        return {}
    columns = [
        (c.plugin, c.weight, c.raw.tolist(), c.normalized.tolist(), c.weighted.tolist())
        for c in phase.columns
    ]
    totals = phase.totals.tolist()
    return {
        row: (
            {
                plugin: PluginScore(raw=raw[i], normalized=normalized[i], weight=weight, weighted=weighted[i])
                for plugin, weight, raw, normalized, weighted in columns
            },
            totals[i],
        )
        for i, row in enumerate(phase.feasible.tolist())
    }


def _pool_and_zone_by_node(nodes: NodeTable) -> _Locations:
    """Map node names to pool and zone. Cached because every pending pod's report needs it."""
    if nodes not in _LOCATION_CACHE:
        _LOCATION_CACHE[nodes] = {
            node.name: (node.metadata.first_label(POOL_KEYS), node.metadata.first_label(ZONE_KEYS))
            for node in nodes.objects
        }
    return _LOCATION_CACHE[nodes]
