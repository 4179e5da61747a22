"""NodeResourcesFit's PlacementScore, which rates a set of nodes by utilization."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from kschedctl.cluster.resource_index import CPU, EPHEMERAL_STORAGE, MEMORY
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.placement import PlacementTrial
from kschedctl.framework.versions import DEFAULT, VersionBehavior
from kschedctl.plugins.resource_scoring import MAX_NODE_SCORE, scored_requests

if TYPE_CHECKING:
    from kschedctl.framework.configuration.plugin_args import ResourceSpec


def placement_score(
    trial: PlacementTrial,
    resources: Sequence[ResourceSpec],
    cluster: ClusterState,
    facts: VersionBehavior = DEFAULT.facts,
) -> int:
    """Score fuller placements higher, regardless of the strategy for single nodes.

    `resources` come from the plugin's scoring strategy. `cluster` is the state before the cycle.
    """
    total = weights = 0
    requests = [scored_requests(pod.pod_class.demand, facts) for pod in trial.placed_pods]
    for resource in resources:
        column = cluster.resources.column(resource.name)
        group_request = sum(amounts.get(resource.name, 0) for amounts in requests)
        if column is None or (column > EPHEMERAL_STORAGE and not group_request):
            continue
        rows = trial.placement.rows
        allocatable = cluster.nodes.allocatable[rows, column]
        usage = cluster.usage.non_zero if column in (CPU, MEMORY) else cluster.usage.requested
        capacity = int(allocatable.sum())
        if not capacity:
            continue
        requested = group_request + int(usage[rows, column][allocatable != 0].sum())
        total += resource.weight * (min(requested, capacity) * MAX_NODE_SCORE // capacity)
        weights += resource.weight
    return total // weights if weights else 0
