"""A pod's PreFilter and Filter results on every node, computed before the node search."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.cluster.rows import Rows
from kschedctl.framework.filter_phase import FilterPhase
from kschedctl.framework.runtime import Framework, PreFilterPhase
from kschedctl.framework.scoring import ScorePhase, run_scores
from kschedctl.framework.status import Code, Status
from kschedctl.scheduling.node_search import confined_rows

if TYPE_CHECKING:
    from kschedctl.cluster.pods import PodRecord
    from kschedctl.cluster.state import ClusterState
    from kschedctl.scheduling.leaders import Leaders

Ints = npt.NDArray[np.int64]
Mask = npt.NDArray[np.bool_]

Score = Callable[["PodRecord", "ClusterState", Ints], ScorePhase]
"""A function that scores a pod on the feasible nodes, given as int64 (F,) rows."""


class Evaluation(Struct, frozen=True, eq=False, weakref=True):
    """Plugin results on all nodes for a pod or pod class, independent of where the search starts.

    Attributes:
        phase: The PreFilter result. If it has a status, no node is evaluated.
        order: int64 (n,), the rows to search, in snapshot order.
        passed: bool (N,), nodes that pass all filters.
        score: A function that scores the feasible nodes.
        nominated: The row to try first, if any.
        absent: The status of the nodes that PreFilter excluded, if it excluded any.
        filters: The verdicts behind `passed`. None for a cached evaluation, which has no filter errors.
        scope: int64 (n,), the only rows to consider, or None for all.
        leaders: The highest-scoring nodes that a search of all nodes would find, if cached.
        hinted: Whether `nominated` is a batching hint rather than a nomination.
    """

    phase: PreFilterPhase
    order: Ints
    passed: Mask
    score: Score
    nominated: int | None = None
    absent: Status | None = None
    filters: FilterPhase | None = None
    scope: Ints | None = None
    leaders: Leaders | None = None
    hinted: bool = False


def evaluate(
    framework: Framework,
    pod: PodRecord,
    cluster: ClusterState,
    nominated: int | None,
    *,
    every: bool = False,
    scope: Ints | None = None,
    phase: PreFilterPhase | None = None,
) -> Evaluation:
    """Run PreFilter and Filter.

    Args:
        framework: The pod's profile.
        pod: The pod to schedule.
        cluster: A cluster with at least one node.
        nominated: The row of the pod's nominated node, if any.
        every: Run every filter on every node, for reports, instead of stopping at a node's first failure.
        scope: int64 (n,), the only rows to consider, in snapshot order, or None for all. Plugins still build
            their states from the whole cluster.
        phase: The PreFilter result, if it has already run.
    """
    phase = phase or framework.run_pre_filter(pod, cluster)
    score, count = partial(run_scores, framework), cluster.nodes.count
    if scope is not None and nominated not in scope:
        nominated = None
    if phase.status is not None:
        nowhere = np.zeros(0, np.int64)
        return Evaluation(phase, nowhere, np.zeros(count, bool), score, nominated, scope=scope)
    order = confined_rows(phase, cluster)
    if scope is not None:
        order = order[np.isin(order, scope)]
    considered = np.zeros(count, bool)
    considered[order] = True
    if nominated is not None:
        considered[nominated] = True
    filters = framework.run_filters_with_nominated(pod, phase, Rows(cluster), among=considered, every=every)
    absent = _absent(phase, filters, nominated)
    return Evaluation(phase, order, filters.feasible, score, nominated, absent, filters, scope)


def _absent(phase: PreFilterPhase, filters: FilterPhase, nominated: int | None) -> Status | None:
    """Return the status of nodes excluded by PreFilter. It also names the nominated node's rejector."""
    if phase.nodes is None:
        return None
    if nominated is not None:
        blocked = filters.status_of(nominated)
        if blocked is not None and blocked.code is not Code.ERROR:  # upstream only logs an error here
            phase.narrowed_by.add(blocked.plugin)
    text = f"node(s) didn't satisfy plugin(s) [{' '.join(sorted(phase.narrowed_by))}]"
    return Status(Code.UNRESOLVABLE, (text,))
