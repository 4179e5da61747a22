"""Where a provisioner puts the volume of a StorageClass that does not wait for a pod."""

from __future__ import annotations

from collections.abc import Sequence
from zlib import crc32

from msgspec.structs import replace

from kschedctl.objects.meta import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from kschedctl.objects.node import Node
from kschedctl.objects.storage import CsiNode, PersistentVolume, StorageClass, VolumeNodeAffinity
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.store import Store
from kschedctl.simulation.volumes.node_tied_volumes import NodeTies, is_shared

_Segment = tuple[tuple[str, str], ...]
"""The node labels that a volume is limited to, such as a zone."""


class ImmediateVolumes:
    """Chooses the zone of new volumes. In the order of the input, they are reachable from every allowed node.

    Attributes:
        open_classes: The StorageClasses that provisioned a volume and had a choice, as an ordered set.
        on_one_node: The new volumes that are stored on some node, by name. It is taken to be that of their first pod.
    """

    def __init__(self, loaded: Store, ties: NodeTies) -> None:
        self._loaded = loaded
        self._ties = ties
        self._segments: dict[str, Sequence[_Segment]] = {}
        self.open_classes: dict[str, None] = {}
        self.on_one_node: dict[str, PersistentVolume] = {}

    def place(self, volume: PersistentVolume, storage_class: StorageClass, order: EventOrder) -> PersistentVolume:
        """Return a new volume with the node affinity that it gets in this order."""
        if self._ties.is_tied(storage_class, volume.spec.access_modes):
            self.on_one_node[volume.name] = volume
        # File systems that several nodes share are usually regional, even if their driver reports zones.
        if is_shared(volume.spec.access_modes):
            return volume
        if storage_class.name not in self._segments:
            self._segments[storage_class.name] = _allowed_segments(self._loaded, storage_class)
        if len(segments := self._segments[storage_class.name]) < 2:
            return volume
        self.open_classes[storage_class.name] = None
        if not order.seed:
            return volume
        # external-provisioner rotates the zones by a StatefulSet's ordinals. Adding the seed tries each in turn.
        base_name, _, ordinal = volume.name.rpartition("-")
        name_hash = crc32(base_name.encode()) + int(ordinal) if ordinal.isdecimal() else crc32(volume.name.encode())
        requirements = tuple(
            NodeSelectorRequirement(key=key, operator="In", values=(value,))
            for key, value in segments[(name_hash + order.seed) % len(segments)]
        )
        selector = NodeSelector(node_selector_terms=(NodeSelectorTerm(match_expressions=requirements),))
        return replace(volume, spec=replace(volume.spec, node_affinity=VolumeNodeAffinity(required=selector)))


def _allowed_segments(store: Store, storage_class: StorageClass) -> list[_Segment]:
    """Return the topology segments of the driver's nodes that the class allows."""
    volumes = (
        volume for volume in store.all(PersistentVolume) if volume.spec.storage_class_name == storage_class.name
    )
    if any(volume.spec.node_affinity is None for volume in volumes):
        return []  # the class has shown that its volumes are not limited to a zone
    terms = [term.match_label_expressions for term in storage_class.allowed_topologies]
    segments: set[_Segment] = set()
    for node in store.all(Node):
        csi_node = store.find(CsiNode, node.name)
        labels = node.metadata.labels
        drivers = [
            driver
            for driver in (csi_node.spec.drivers if csi_node else ())
            if driver.name == storage_class.provisioner
        ]
        keys = drivers[0].topology_keys if drivers else [expression.key for term in terms for expression in term]
        is_allowed = not terms or any(
            all(labels.get(expression.key) in expression.values for expression in term) for term in terms
        )
        if keys and is_allowed and all(key in labels for key in keys):
            segments.add(tuple((key, labels[key]) for key in sorted(set(keys))))
    return sorted(segments)
