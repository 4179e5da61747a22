"""Ask the scheduler's plugins about a pod that the arrays cannot express, in the cluster of one lane."""

from __future__ import annotations

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Floats
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.evaluation import evaluate_filters
from kschedctl.simulation.nodes.node_edits import with_cordon
from kschedctl.simulation.session import as_unbound
from kschedctl.simulation.state.api_state import OVERDUE_TIMESTAMP
from kschedctl.whatif.arrays.lane import Lane
from kschedctl.whatif.arrays.node_scores import NO_FIT
from kschedctl.whatif.arrays.undecided import UndecidedError


def plugin_totals(lane: Lane, pod: int) -> tuple[Floats, int]:
    """Return a pod's total score on each node, float64 (N,), and how many pods had to be moved to find it.

    A node that the pod does not fit on has `NO_FIT`.

    Raises:
        UndecidedError: A plugin fails.
    """
    cluster = lane.kinds.cluster
    record = as_unbound(cluster.pods.records[pod])
    framework = lane.kinds.session.scheduler.frameworks[record.pod.spec.scheduler_name]
    totals = np.full(cluster.nodes.count, NO_FIT)
    with cluster.fork():
        moved_count = _adopt(cluster, lane)
        evaluation = evaluate_filters(framework, record, cluster, None)
        if evaluation.filters is None or evaluation.filters.has_errors:
            raise UndecidedError("a filter that fails")
        if len(feasible := evaluation.search_order[evaluation.feasible_mask[evaluation.search_order]]):
            scores = evaluation.score(record, cluster, feasible)
            if scores.error:
                raise UndecidedError("a score that fails")
            totals[feasible] = scores.totals
    return totals, moved_count


def _adopt(cluster: ClusterState, lane: Lane) -> int:
    hosts = np.where(lane.is_present[lane.hosts], lane.hosts, -1)
    moved = np.flatnonzero(hosts != lane.kinds.hosts)
    for pod in moved[lane.kinds.hosts[moved] >= 0].tolist():
        cluster.remove(pod)
    for pod in moved[hosts[moved] >= 0].tolist():
        cluster.assume(pod, hosts.item(pod))
    for pod in np.flatnonzero(lane.terminating >= 0).tolist():
        old_pod = cluster.pods.records[pod].pod
        metadata = replace(old_pod.metadata, deletion_timestamp=OVERDUE_TIMESTAMP)
        cluster.assume(cluster.add_pod(replace(old_pod, metadata=metadata)).id, lane.terminating.item(pod))
    if cordoned := np.flatnonzero(lane.is_present & ~lane.is_open).tolist():
        cluster.patch_nodes(with_cordon(cluster.nodes.objects[row], True) for row in cordoned)
    if absent := np.flatnonzero(cluster.present.mask & ~lane.is_present).tolist():
        cluster.lose_nodes(absent)
    return len(moved)
