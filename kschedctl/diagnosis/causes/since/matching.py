"""Pair each object of an earlier state of a cluster with its counterpart today.

Most objects are paired by kind and name. Nodes are harder: an upgrade replaces `web-a1` with `web-x7`, which may lack
a label. The useful finding is "the label is gone", not "one node was deleted and another added". So a vanished node is
paired with the most similar new node, and its CSINode and ResourceSlices follow that pairing.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.workload import key_of, pod_template
from kschedctl.diagnosis.causes.since.state import RecordedState
from kschedctl.objects.dra import ResourceSlice
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import CsiNode, CsiStorageCapacity, PersistentVolume
from kschedctl.objects.well_known import BETA_ZONE, HOSTNAME, INSTANCE_TYPE, ZONE

_RECORDS: Final = frozenset(
    {"CoreEvent", "Lease", "NodeClaim", "VolumeAttachment", "KueueWorkload", "AutoscalerConfigMap"}
)
"""Types that only record what controllers did."""
_GENERATED: Final = frozenset({"Pod", "ReplicaSet", "Job", "ResourceClaim", "PersistentVolumeClaim", "PodGroup"})
"""Types whose objects come and go if they have a controller."""
_MAX_COMPARED_NODES: Final = 50


class Pair(NamedTuple):
    """An object in both states. None stands for one that does not exist."""

    old: TopLevel | None
    new: TopLevel | None


class Matching:
    """Pairs the objects of an `earlier` and the `current` state, for the kinds that both have recorded."""

    def __init__(self, earlier: RecordedState, current: RecordedState) -> None:
        self.earlier = earlier
        self.current = current

    def covers(self, kind: type[TopLevel]) -> bool:
        """Return whether both states have all objects of a kind."""
        return kind not in self.earlier.unknown_kinds and kind not in self.current.unknown_kinds

    @cached_property
    def node_names(self) -> Mapping[str, str]:
        """A map from each earlier node's name to its name today, or to its replacement's. Lost nodes are absent.

        Replacements are found in rounds, from the strictest criterion to the loosest. Each node is paired at most
        once.
        """
        old_nodes = self.earlier.store.nodes
        current_nodes = self.current.store.nodes
        new_name_by_old = {node.name: node.name for node in old_nodes if self.current.store.find(Node, node.name)}
        vanished_nodes = [node for node in old_nodes if node.name not in new_name_by_old and not self.is_pinned(node)]
        kept_pools = set(map(pool_or_instance_type, old_nodes)) & set(map(pool_or_instance_type, current_nodes))

        def type_and_zone_if_pool_renamed(node: Node) -> Hashable:
            """Return a key that pairs the nodes of a vanished pool with like nodes of a new pool."""
            if pool_or_instance_type(node) in kept_pools:
                return node.name  # No other node has this key.
            return node.metadata.labels.get(INSTANCE_TYPE), _zone(node)

        def pair_by(group_key: Callable[[Node], Hashable], candidates: Sequence[Node]) -> None:
            """Pair the vanished nodes that are still unpaired with unpaired candidates that have the same key."""
            taken_names = set(new_name_by_old.values())
            unpaired_old = [node for node in vanished_nodes if node.name not in new_name_by_old]
            unpaired_new = [node for node in candidates if node.name not in taken_names]
            new_name_by_old.update(_pair_most_similar(unpaired_old, unpaired_new, group_key))

        pair_by(_traits, current_nodes)
        pair_by(pool_and_zone, current_nodes)
        pair_by(type_and_zone_if_pool_renamed, current_nodes)
        # A replacement may have lost its zone label.
        pair_by(pool_or_instance_type, [node for node in current_nodes if _zone(node) is None])
        return new_name_by_old

    @cached_property
    def earlier_objects(self) -> list[TopLevel]:
        """The earlier cluster, prepared so that today's command can be run against it.

        Replaced nodes get today's names, which the command may mention. Kinds that the earlier state did not record
        are taken from the current state.
        """
        unknown_kinds = self.earlier.unknown_kinds
        objects = [obj for obj in self.earlier.objects if type(obj) not in unknown_kinds]
        return [
            *(on_node(obj, self.node_names.get(node_of(obj), node_of(obj))) for obj in objects),
            *(obj for obj in self.current.objects if type(obj) in unknown_kinds),
        ]

    def is_pinned(self, node: Node) -> bool:
        """Return whether a PV or a workload names a node, so that no other can take its place."""
        return any(f'"{name}"' in self._placement_rules for name in _own_names(node))

    @cached_property
    def _placement_rules(self) -> str:
        """The node selection rules of all current workloads and PVs as one JSON text, to search for node names."""
        store = self.current.store
        workloads = (obj for obj in self.current.objects if isinstance(obj, WORKLOAD_TYPES) and not _is_generated(obj))
        specs = (pod_template(workload).spec for workload in workloads)
        rules = [(spec.node_name, spec.node_selector, spec.affinity) for spec in specs]
        return msgspec.json.encode([rules, [pv.spec.node_affinity for pv in store.all(PersistentVolume)]]).decode()

    def pairs(self) -> Iterator[Pair]:
        """Yield the old and new version of each object that a user or a node agent writes.

        An object that is missing from a partly recorded state is skipped, because it may have existed there.
        """
        for kind in KIND_BY_TYPE:
            if kind.__name__ in _RECORDS or not self.covers(kind):
                continue
            old_objects = _by_identity(self.earlier.store.all(kind), self.node_names)
            new_objects = _by_identity(self.current.store.all(kind), {})
            for identity in new_objects | old_objects:
                old = old_objects.get(identity)
                new = new_objects.get(identity)
                is_unknown = (old is None and self.earlier.is_partial) or (new is None and self.current.is_partial)
                if not is_unknown:
                    yield Pair(old, new)


def pool_and_zone(node: Node) -> tuple[str | None, str | None]:
    """Return the group within which nodes replace each other. The instance type stands in for an unknown pool."""
    return pool_or_instance_type(node), _zone(node)


def _zone(node: Node) -> str | None:
    return node.metadata.first_label((ZONE, BETA_ZONE))


def node_of(obj: TopLevel) -> str:
    """Return the node name of a Node, CSINode, Pod or ResourceSlice, or an empty string if there is none."""
    if isinstance(obj, Pod | ResourceSlice):
        return obj.spec.node_name or ""
    return obj.name if isinstance(obj, Node | CsiNode) else ""


def on_node(obj: TopLevel, node_name: str) -> TopLevel:
    """Return an object of an earlier node as if it belonged to the node `node_name`, which has replaced that node."""
    if node_of(obj) == node_name:
        return obj
    if isinstance(obj, Pod | ResourceSlice):
        return replace(obj, spec=replace(obj.spec, node_name=node_name))
    return replace(obj, metadata=replace(obj.metadata, name=node_name))


def shared_labels(node: Node) -> dict[str, str]:
    """Return the labels of a node without those that repeat its name."""
    names = _own_names(node)
    return {key: value for key, value in node.metadata.labels.items() if value not in names}


def _own_names(node: Node) -> tuple[str, str]:
    """Return the two names by which a rule can select exactly this node: its name and its hostname label."""
    return node.name, node.metadata.labels.get(HOSTNAME, node.name)


def _traits(node: Node) -> frozenset[object]:
    """Return the labels, taints and allocatable amounts that an exact replacement of a node would have too."""
    taints = map(str, node.spec.taints)
    return frozenset([*shared_labels(node).items(), *taints, *(node.status.allocatable or {}).items()])


def _pair_most_similar(
    old_nodes: Sequence[Node], new_nodes: Sequence[Node], group_key: Callable[[Node], Hashable]
) -> Iterator[tuple[str, str]]:
    """Yield `(old name, new name)`. Each old node in turn takes the new node of its group that differs least."""
    traits_by_name = {node.name: _traits(node) for node in new_nodes}
    free_names_by_group = group_pairs((group_key(node), node.name) for node in new_nodes)
    for old_node in old_nodes:
        free_names = free_names_by_group.get(group_key(old_node))
        if not free_names:
            continue
        old_traits = _traits(old_node)
        difference_counts = [len(old_traits ^ traits_by_name[name]) for name in free_names[:_MAX_COMPARED_NODES]]
        best_index = difference_counts.index(min(difference_counts))
        yield old_node.name, free_names.pop(best_index)


def _is_generated(obj: TopLevel) -> bool:
    """Return whether a controller creates and deletes an object routinely, as a Deployment does its ReplicaSets."""
    return type(obj).__name__ in _GENERATED and obj.metadata.controller is not None


def _by_identity(objects: Sequence[TopLevel], node_names: Mapping[str, str]) -> dict[Hashable, TopLevel]:
    """Index the objects of one kind by a key that their counterparts have too, leaving out generated objects.

    Objects with the same identity, such as two ResourceSlices of a driver on one node, are numbered in name order.
    """
    groups = group_pairs((_identity(obj, node_names), obj) for obj in objects if not _is_generated(obj))
    object_by_key: dict[Hashable, TopLevel] = {}
    for identity, group in groups.items():
        for number, obj in enumerate(sorted(group, key=key_of)):
            object_by_key[identity, number] = obj
    return object_by_key


def _identity(obj: TopLevel, node_names: Mapping[str, str]) -> Hashable:
    """Return what identifies an object across both states. `node_names` maps earlier node names to today's.

    Drivers give their ResourceSlices and CSIStorageCapacities random names, so these are identified by what they
    describe.
    """
    node = node_names.get(node_of(obj), node_of(obj))
    if isinstance(obj, Node | CsiNode):
        return node
    if isinstance(obj, ResourceSlice) and node and obj.metadata.owner_references:
        return node, obj.spec.driver
    if isinstance(obj, CsiStorageCapacity) and obj.metadata.owner_references and obj.node_topology:
        topology = sorted((key, node_names.get(value, value)) for key, value in obj.node_topology.match_labels.items())
        return obj.storage_class_name, *topology
    return key_of(obj)
