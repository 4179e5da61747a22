"""A cluster's autoscaler and its node groups."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import cached_property
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.autoscaling.results import GroupBackoff, NewNode
from kschedctl.control_plane.scheduler.framework.versions.cluster_autoscaler import AutoscalerBehavior
from kschedctl.objects.autoscaler_flags import AutoscalerFlags
from kschedctl.objects.cluster_autoscaler import AutoscalerStatus
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.node import Node, Taint, allocatable_of
from kschedctl.objects.nodes.node_group_members import NODE_GROUP_ANNOTATION, GroupMatcher
from kschedctl.objects.pods.pod_requests import to_resource_units
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.well_known import BETA_ZONE, ZONE

_UNREADY_TAINTS: Final = frozenset(
    f"node.kubernetes.io/{name}" for name in ("not-ready", "unreachable", "disk-pressure", "network-unavailable")
)
_STARTUP_PREFIXES: Final = tuple(f"{name}-taint.cluster-autoscaler.kubernetes.io/" for name in ("ignore", "startup"))


class AutoscaledGroup(Struct, frozen=True, eq=False):
    """A group of nodes that the autoscaler resizes.

    Attributes:
        name: Its name in reports.
        min_size: The minimum number of nodes.
        max_size: The maximum number of nodes.
        templates: A new node for each of its zones. Empty if nothing describes its nodes.
        sampled_zones: The zones of the loaded nodes that the autoscaler may copy.
        loaded_size: Its size in the loaded cluster.
        instances_without_node: The instances that count toward its size but have no Node in the input.
        upcoming_nodes: The nodes that were already requested but had not registered.
        unavailable_reason: Why the autoscaler skips it, in upstream's words.
        backoff: The failure of its last scale-up, if that is why.
        priority: Its priority for the priority expander.
        assumptions: What is uncertain about it. These become caveats if it grows.
        members: The loaded nodes that its templates follow, by name. Empty if `--node-groups` names a node to copy.
        declares_taints: Whether `--node-groups` sets its taints.
        declared_labels: The keys of the labels that `--node-groups` sets.
        kubectl_labels: The keys of the other labels of its templates that only kubectl has set on its nodes.
        outdated_labels: The keys of those that its newest nodes lack, or have with another value.
    """

    name: str
    min_size: int
    max_size: int
    templates: tuple[NewNode, ...] = ()
    loaded_size: int = 0
    instances_without_node: int = 0
    upcoming_nodes: int = 0
    unavailable_reason: str = ""
    priority: int | None = None
    assumptions: tuple[str, ...] = ()
    sampled_zones: frozenset[str] = frozenset()
    members: Mapping[str, Node] = {}
    declares_taints: bool = False
    declared_labels: frozenset[str] = frozenset()
    kubectl_labels: frozenset[str] = frozenset()
    outdated_labels: frozenset[str] = frozenset()
    backoff: GroupBackoff | None = None


class GroupMembership(Struct, frozen=True, dict=True):
    """Assigns nodes to groups: by the selectors in `--node-groups`, and then by the provider's naming."""

    names: tuple[str, ...]
    selectors: Mapping[str, Mapping[str, str]]

    @cached_property
    def _matcher(self) -> GroupMatcher:
        return GroupMatcher(name for name in self.names if name not in self.selectors)

    def group_for_node(self, node: Node) -> str | None:
        """Return the name of a node's group, if any."""
        if (annotated_group := node.metadata.annotations.get(NODE_GROUP_ANNOTATION)) in self.selectors:
            return annotated_group
        labels = node.metadata.labels.items()
        selecting_groups = (name for name, selector in self.selectors.items() if selector.items() <= labels)
        return next(selecting_groups, None) or self._matcher.group_for_node(node)

    def nodes_by_group(self, nodes: Iterable[Node]) -> dict[str, list[Node]]:
        """Return the nodes of each group."""
        members_by_group: dict[str, list[Node]] = {name: [] for name in self.names}
        for node in nodes:
            if (group := self.group_for_node(node)) is not None:
                members_by_group[group].append(node)
        return members_by_group


class ClusterAutoscaler(Struct, frozen=True):
    """A cluster's autoscaler.

    Attributes:
        groups: Its node groups by name, sorted.
        membership: Assigns nodes to the groups.
        flags: Its flags.
        version_rules: The behavior of its version.
        unmodeled: The features in use that are not simulated.
        assumes_flags: Whether the input does not show the flags.
        status: Its status ConfigMap, if the input has it.
    """

    groups: Mapping[str, AutoscaledGroup]
    membership: GroupMembership
    flags: AutoscalerFlags
    version_rules: AutoscalerBehavior
    unmodeled: tuple[str, ...]
    assumes_flags: bool
    status: AutoscalerStatus | None = None


def is_unready(node: Node, flags: AutoscalerFlags) -> bool:
    """Return whether the autoscaler counts a node as unready. A snapshot shows this only in the taints."""
    return any(taint.key in _UNREADY_TAINTS or is_startup_taint(taint, flags) for taint in node.spec.taints) or any(
        condition.type == "Ready" and condition.status != "True" for condition in node.status.conditions
    )


def is_startup_taint(taint: Taint, flags: AutoscalerFlags) -> bool:
    """Return whether the autoscaler expects a taint to disappear once its node has started."""
    prefixes = _STARTUP_PREFIXES + flags.startup_taint_prefix
    return taint.key in flags.startup_taint + flags.ignore_taint or taint.key.startswith(prefixes)


def node_zone(node: Node) -> str:
    """Return a node's zone, or an empty string."""
    return node.metadata.first_label((ZONE, BETA_ZONE)) or ""


def node_capacity(node: Node) -> dict[str, int]:
    """Return a node's capacity in scheduler units."""
    return _to_scheduler_units(node.status.allocatable | node.status.capacity)


def node_allocatable(node: Node) -> dict[str, int]:
    """Return a node's allocatable resources in scheduler units."""
    return _to_scheduler_units(allocatable_of(node))


def _to_scheduler_units(resources: ResourceList) -> dict[str, int]:
    return {name: to_resource_units(name, parse_quantity(amount)) for name, amount in resources.items()}
