"""Scoring of nodes that an extender returned as full Node objects."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
import numpy.typing as npt

from kschedctl.cluster.node_rows import EmptiedRows
from kschedctl.cluster.pod_table import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.runtime import Framework
from kschedctl.framework.scoring import ScorePhase, run_score_plugins
from kschedctl.objects.node import Node


def score_extender_nodes(
    framework: Framework,
    pod: PodRecord,
    cluster: ClusterState,
    feasible: npt.NDArray[np.int64],
    nodes: Sequence[Node],
) -> ScorePhase:
    """Score the Node objects from an extender's response. kube-scheduler treats them as having no pods.

    Args:
        framework: The pod's profile.
        pod: The pod to schedule.
        cluster: The cluster, which is left unchanged.
        feasible: int64 (F,), the rows. Unknown nodes have rows beyond the end of the node table.
        nodes: The returned objects, which may differ from those in the cluster.
    """
    table = cluster.nodes
    by_row = dict(sorted(zip(feasible.tolist(), nodes, strict=True)))
    changed = {
        row: node
        for row, node in by_row.items()
        if row >= table.count or not _is_same_node(node, table.objects[row])
    }
    mark = cluster.mark()
    if changed:
        removed_rows = np.flatnonzero(~cluster.present.mask).tolist()
        unknown_nodes = [node for row, node in changed.items() if row >= table.count]
        cluster_nodes = [changed.get(row, table.objects[row]) for row in table.insertion_order]
        cluster.set_nodes(
            cluster_nodes + unknown_nodes, [*table.names, *(node.name for node in unknown_nodes)]
        )
        cluster.lose_nodes([*removed_rows, *range(table.count, table.count + len(unknown_nodes))])
    try:
        return run_score_plugins(framework, pod, cluster, feasible, make_rows=EmptiedRows)
    finally:
        cluster.undo_to(mark)


def _is_same_node(node: Node, other: Node) -> bool:
    return (node.metadata, node.spec, node.status) == (other.metadata, other.spec, other.status)
