"""Share a scale-up among similar groups (`--balance-similar-node-groups`)."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from typing import Final

from msgspec import Struct

from kschedctl.autoscaling.cluster_autoscaler.node_groups import node_allocatable, node_capacity
from kschedctl.objects.autoscaler_flags import AutoscalerFlags
from kschedctl.objects.node import Node
from kschedctl.objects.node_group_members import AKS_POOL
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


def balance_scale_up(count: int, groups: Sequence[GroupSize]) -> list[int]:
    """Give each node to the smallest group below its maximum, and return the groups' indexes in that order."""
    sizes, group_indexes = [group.size for group in groups], []
    for _ in range(min(count, headroom(groups))):
        index = min((i for i, group in enumerate(groups) if sizes[i] < group.maximum), key=sizes.__getitem__)
        sizes[index] += 1
        group_indexes.append(index)
    return group_indexes


def are_nodes_similar(first: TemplateNodeInfo, second: TemplateNodeInfo, flags: AutoscalerFlags) -> bool:
    """Return whether two groups are balanced against each other (upstream IsCloudProviderNodeInfoSimilar)."""
    a, b = first.node, second.node
    differing_keys = {key for key, _ in a.metadata.labels.items() ^ b.metadata.labels.items()}
    equal_keys = a.metadata.labels.keys() - differing_keys
    if flags.balancing_label:
        return equal_keys.issuperset(flags.balancing_label)
    if not equal_keys.isdisjoint(AKS_POOL):
        return True
    return (
        differing_keys <= _IGNORED_LABELS.union(flags.balancing_ignore_label)
        and node_capacity(a) | {"memory": 0} == node_capacity(b) | {"memory": 0}
        and _within_tolerance(node_capacity(a), node_capacity(b), flags.memory_difference_ratio)
        and _within_tolerance(
            node_allocatable(a), node_allocatable(b), flags.max_allocatable_difference_ratio
        )
        and _within_tolerance(first.free, second.free, flags.max_free_difference_ratio)
    )


def _within_tolerance(a: Mapping[str, int], b: Mapping[str, int], ratio: float) -> bool:
    return a.keys() == b.keys() and all(abs(a[key] - b[key]) <= max(a[key], b[key]) * ratio for key in a)
