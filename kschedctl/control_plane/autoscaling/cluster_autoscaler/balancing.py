"""Share a scale-up among similar groups (`--balance-similar-node-groups`)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.autoscaling.cluster_autoscaler.node_groups import node_allocatable, node_capacity
from kschedctl.objects.autoscaler_flags import AutoscalerFlags
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_group_members import AKS_POOL
from kschedctl.objects.well_known import HOSTNAME, TOPOLOGY_LABELS

_IGNORED_LABELS: Final = frozenset(
    (
        *(HOSTNAME, *TOPOLOGY_LABELS, "beta.kubernetes.io/fluentd-ds-ready", "kops.k8s.io/instancegroup"),
        # AWS
        *("eks.amazonaws.com/nodegroup", "alpha.eksctl.io/nodegroup-name", "alpha.eksctl.io/instance-id"),
        *("k8s.amazonaws.com/eniConfig", "lifecycle"),
        *("topology.ebs.csi.aws.com/zone", "topology.k8s.aws/zone-id"),
        # GCE
        "topology.gke.io/zone",
        # Azure
        *(*AKS_POOL, "aksEngineVersion", "creationSource", "poolName", "resourceNameSuffix"),
        *("kubernetes.azure.com/node-image-version", "topology.disk.csi.azure.com/zone"),
        "kubernetes.azure.com/consolidated-additional-properties",
    )
)


class GroupSize(Struct, frozen=True):
    """A group's current and maximum number of nodes."""

    size: int
    maximum: int


class TemplateNodeInfo(Struct, frozen=True):
    """A template node, and the resources that its DaemonSet pods leave free."""

    node: Node
    free: Mapping[str, int]


def headroom(groups: Iterable[GroupSize]) -> int:
    """Return how many nodes some groups can still add."""
    return sum(max(group.maximum - group.size, 0) for group in groups)


def balance_scale_up(new_node_count: int, groups: Sequence[GroupSize]) -> list[int]:
    """Give each node to the smallest group below its maximum, and return the groups' indexes in that order.

    Upstream sorts the groups once, so a tie goes to the group that began smaller.
    """
    group_sizes = [group.size for group in groups]
    group_indexes = []
    for _ in range(min(new_node_count, headroom(groups))):
        smallest_group_index = min(
            (i for i, group in enumerate(groups) if group_sizes[i] < group.maximum),
            key=lambda i: (group_sizes[i], groups[i].size),
        )
        group_sizes[smallest_group_index] += 1
        group_indexes.append(smallest_group_index)
    return group_indexes


def are_nodes_similar(
    first_template: TemplateNodeInfo, second_template: TemplateNodeInfo, flags: AutoscalerFlags
) -> bool:
    """Return whether two groups are balanced against each other (upstream IsCloudProviderNodeInfoSimilar)."""
    first = first_template.node
    second = second_template.node
    differing_keys = {key for key, _ in first.metadata.labels.items() ^ second.metadata.labels.items()}
    equal_keys = first.metadata.labels.keys() - differing_keys
    if flags.balancing_label:
        return equal_keys.issuperset(flags.balancing_label)
    if not equal_keys.isdisjoint(AKS_POOL):
        return True
    return (
        differing_keys <= _IGNORED_LABELS.union(flags.balancing_ignore_label)
        and node_capacity(first) | {"memory": 0} == node_capacity(second) | {"memory": 0}
        and _within_tolerance(node_capacity(first), node_capacity(second), flags.memory_difference_ratio)
        and _within_tolerance(
            node_allocatable(first), node_allocatable(second), flags.max_allocatable_difference_ratio
        )
        and _within_tolerance(first_template.free, second_template.free, flags.max_free_difference_ratio)
    )


def _within_tolerance(first: Mapping[str, int], second: Mapping[str, int], max_ratio: float) -> bool:
    return first.keys() == second.keys() and all(
        abs(first[name] - second[name]) <= max(first[name], second[name]) * max_ratio for name in first
    )
