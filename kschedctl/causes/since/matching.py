"""Pair the objects of two states of a cluster. A replaced node has another name, and so has what belongs to it."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from kschedctl.causes.since.state import RecordedState
from kschedctl.objects.dra import ResourceSlice
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.node_pools import pool_or_instance_type
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import CsiNode, CsiStorageCapacity, PersistentVolume
from kschedctl.objects.well_known import BETA_ZONE, HOSTNAME, INSTANCE_TYPE, ZONE
from kschedctl.workloads import WORKLOAD_TYPES
from kschedctl.workloads.workload import key_of, pod_template

_RECORDS: Final = frozenset(
    {"CoreEvent", "Lease", "NodeClaim", "VolumeAttachment", "KueueWorkload", "AutoscalerConfigMap"}
)
"""Types that only record what controllers did."""
_GENERATED: Final = frozenset({"Pod", "ReplicaSet", "Job", "ResourceClaim", "PersistentVolumeClaim", "PodGroup"})
"""Types whose objects come and go if they have a controller."""
_MAX_RIVALS: Final = 50


class Pair(NamedTuple):
    """An object in both states. None stands for one that does not exist."""

    old: TopLevel | None
    new: TopLevel | None


class Matching:
    """The counterparts in an `earlier` and the `current` state. Kinds that either does not cover have none."""

    def __init__(self, earlier: RecordedState, current: RecordedState) -> None:
        self.earlier = earlier
        self.current = current

    def covers(self, kind: type[TopLevel]) -> bool:
        """Return whether both states have all objects of a kind."""
        return kind not in self.earlier.unknown_kinds and kind not in self.current.unknown_kinds

    @cached_property
    def node_names(self) -> Mapping[str, str]:
        """The current name of each earlier node that still exists, or that another one has replaced."""
        old_nodes = self.earlier.store.nodes
        nodes = self.current.store.nodes
        names = {node.name: node.name for node in old_nodes if self.current.store.find(Node, node.name)}
        kept_pools = set(map(pool_or_instance_type, old_nodes)).intersection(map(pool_or_instance_type, nodes))

        def in_renamed_pool(node: Node) -> Hashable:
            is_kept = pool_or_instance_type(node) in kept_pools
            return node.name if is_kept else (node.metadata.labels.get(INSTANCE_TYPE), pool_and_zone(node)[1])

        replaceable = [node for node in old_nodes if node.name not in names and not self.is_pinned(node)]
        zoneless = [node for node in nodes if pool_and_zone(node)[1] is None]
        rounds: list[tuple[Callable[[Node], Hashable], list[Node]]] = [
            (_traits, nodes),
            (pool_and_zone, nodes),
            (in_renamed_pool, nodes),
            (pool_or_instance_type, zoneless),
        ]
        for group_of, rivals in rounds:
            taken = set(names.values())
            unmatched = [node for node in replaceable if node.name not in names]
            names.update(_closest(unmatched, [node for node in rivals if node.name not in taken], group_of))
        return names

    @cached_property
    def earlier_objects(self) -> list[TopLevel]:
        """The earlier state for today's questions: with today's node names, and the kinds that it does not cover."""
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
        store = self.current.store
        workloads = (obj for obj in self.current.objects if isinstance(obj, WORKLOAD_TYPES) and not _is_generated(obj))
        specs = (pod_template(workload).spec for workload in workloads)
        rules = [(spec.node_name, spec.node_selector, spec.affinity) for spec in specs]
        return msgspec.json.encode([rules, [pv.spec.node_affinity for pv in store.all(PersistentVolume)]]).decode()

    def pairs(self) -> Iterator[Pair]:
        """Yield the objects that users or node agents write."""
        for kind in KIND_BY_TYPE:
            if kind.__name__ in _RECORDS or not self.covers(kind):
                continue
            old_objects = _by_identity(self.earlier.store.all(kind), self.node_names)
            objects = _by_identity(self.current.store.all(kind), {})
            for identity in objects | old_objects:
                pair = Pair(old_objects.get(identity), objects.get(identity))
                if (pair.old or not self.earlier.is_partial) and (pair.new or not self.current.is_partial):
                    yield pair


def pool_and_zone(node: Node) -> tuple[str | None, str | None]:
    """Return the group within which nodes replace each other."""
    return pool_or_instance_type(node), node.metadata.first_label((ZONE, BETA_ZONE))


def node_of(obj: TopLevel) -> str:
    """Return the node that an object is, or that it comes and goes with. Empty if there is none."""
    if isinstance(obj, Pod | ResourceSlice):
        return obj.spec.node_name or ""
    return obj.name if isinstance(obj, Node | CsiNode) else ""


def on_node(obj: TopLevel, node_name: str) -> TopLevel:
    """Move an object of an earlier node to the node that has replaced it."""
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
    return node.name, node.metadata.labels.get(HOSTNAME, node.name)


def _traits(node: Node) -> frozenset[object]:
    taints = map(str, node.spec.taints)
    return frozenset([*shared_labels(node).items(), *taints, *(node.status.allocatable or {}).items()])


def _closest(
    old_nodes: Sequence[Node], nodes: Sequence[Node], group_of: Callable[[Node], Hashable]
) -> Iterator[tuple[str, str]]:
    groups = group_pairs((group_of(node), (node.name, _traits(node))) for node in nodes)
    for old_node in old_nodes:
        if rivals := groups.get(group_of(old_node)):
            old_traits = _traits(old_node)
            distances = [len(old_traits ^ traits) for _, traits in rivals[:_MAX_RIVALS]]
            yield old_node.name, rivals.pop(distances.index(min(distances)))[0]


def _is_generated(obj: TopLevel) -> bool:
    return type(obj).__name__ in _GENERATED and obj.metadata.controller is not None


def _by_identity(objects: Sequence[TopLevel], node_names: Mapping[str, str]) -> dict[Hashable, TopLevel]:
    groups = group_pairs((_identity(obj, node_names), obj) for obj in objects if not _is_generated(obj))
    identities: dict[Hashable, TopLevel] = {}
    for identity, group in groups.items():
        identities.update(((identity, index), obj) for index, obj in enumerate(sorted(group, key=key_of)))
    return identities


def _identity(obj: TopLevel, node_names: Mapping[str, str]) -> Hashable:
    """Drivers generate the names of the objects that they own."""
    node = node_names.get(node_of(obj), node_of(obj))
    if isinstance(obj, Node | CsiNode):
        return node
    if isinstance(obj, ResourceSlice) and node and obj.metadata.owner_references:
        return node, obj.spec.driver
    if isinstance(obj, CsiStorageCapacity) and obj.metadata.owner_references and obj.node_topology:
        topology = sorted((key, node_names.get(value, value)) for key, value in obj.node_topology.match_labels.items())
        return obj.storage_class_name, *topology
    return key_of(obj)
