"""A pod's PreFilter and Filter results on every node, computed before the node search."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cycle.node_search import rows_allowed_by_pre_filter
from kschedctl.control_plane.scheduler.framework.filter_phase import FilterPhase
from kschedctl.control_plane.scheduler.framework.runtime import Framework, PreFilterPhase
from kschedctl.control_plane.scheduler.framework.scoring import ScorePhase, run_score_plugins
from kschedctl.control_plane.scheduler.framework.status import Code, Status

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
    from kschedctl.control_plane.scheduler.cache.state import ClusterState
    from kschedctl.control_plane.scheduler.cycle.best_nodes import BestNodes


ScoreFn = Callable[["PodRecord", "ClusterState", Ints], ScorePhase]
"""A function that scores a pod on the feasible nodes, given as int64 (F,) rows."""


class Evaluation(Struct, frozen=True, eq=False, weakref=True):
    """Plugin results on all nodes for a pod or pod class, independent of where the search starts.

    Attributes:
        phase: The PreFilter result. If it has a status, no node is evaluated.
        search_order: int64 (n,), the rows to search, in snapshot order.
        feasible_mask: bool (N,), nodes that pass all filters.
        score: A function that scores the feasible nodes.
        nominated: The row to try first, if any.
        absent_nodes_status: The status of the nodes that PreFilter excluded, if it excluded any.
        filters: The verdicts behind `feasible_mask`. None for a cached evaluation, which has no filter errors.
        scope: int64 (n,), the only rows to consider, or None for all.
        best_nodes: The highest-scoring nodes that a search of all nodes would find, if cached.
        is_batch_hint: Whether `nominated` is a batching hint rather than a nomination.
    """

    phase: PreFilterPhase
    search_order: Ints
    feasible_mask: Mask
    score: ScoreFn
    nominated: int | None = None
    absent_nodes_status: Status | None = None
    filters: FilterPhase | None = None
    scope: Ints | None = None
    best_nodes: BestNodes | None = None
    is_batch_hint: bool = False


def evaluate_filters(
    framework: Framework,
    pod: PodRecord,
    cluster: ClusterState,
    nominated_row: int | None,
    *,
    run_all: bool = False,
    scope: Ints | None = None,
    pre_filter_phase: PreFilterPhase | None = None,
) -> Evaluation:
    """Run PreFilter and Filter.

    Args:
        framework: The pod's profile.
        pod: The pod to schedule.
        cluster: A cluster with at least one node.
        nominated_row: The row of the pod's nominated node, if any.
        run_all: Run every filter on every node, for reports, instead of stopping at a node's first failure.
        scope: int64 (n,), the only rows to consider, in snapshot order, or None for all. Plugins still build
            their states from the whole cluster.
        pre_filter_phase: The PreFilter result, if it has already run.
    """
    phase = pre_filter_phase or framework.run_pre_filter_plugins(pod, cluster)
    score = partial(run_score_plugins, framework)
    node_count = cluster.nodes.count
    if scope is not None and nominated_row not in scope:
        nominated_row = None
    if phase.status is not None:
        no_rows = np.zeros(0, np.int64)
        return Evaluation(phase, no_rows, np.zeros(node_count, bool), score, nominated_row, scope=scope)
    search_order = rows_allowed_by_pre_filter(phase, cluster)
    if scope is not None:
        search_order = search_order[np.isin(search_order, scope)]
    considered_mask = np.zeros(node_count, bool)
    considered_mask[search_order] = True
    if nominated_row is not None:
        considered_mask[nominated_row] = True
    filters = framework.run_filter_plugins_with_nominated_pods(
        pod, phase, Rows(cluster), row_mask=considered_mask, run_all=run_all
    )
    absent_status = _absent_nodes_status(phase, filters, nominated_row)
    return Evaluation(phase, search_order, filters.feasible, score, nominated_row, absent_status, filters, scope)


def _absent_nodes_status(phase: PreFilterPhase, filters: FilterPhase, nominated_row: int | None) -> Status | None:
    """Return the status of nodes excluded by PreFilter. It also names the nominated node's rejector."""
    if phase.nodes is None:
        return None
    nominated_status = None if nominated_row is None else filters.row_status(nominated_row)
    if nominated_status is not None and nominated_status.code is not Code.ERROR:  # upstream only logs an error here
        phase.narrowed_by.add(nominated_status.plugin)
    status_text = f"node(s) didn't satisfy plugin(s) [{' '.join(sorted(phase.narrowed_by))}]"
    return Status(Code.UNRESOLVABLE, (status_text,))
