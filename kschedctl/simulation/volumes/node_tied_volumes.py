"""Tell whether a new volume is stored on one node, so that its pod can never run on another."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.volumes.claims import volume_class_name
from kschedctl.control_plane.scheduler.volumes.near_misses import is_static_volume
from kschedctl.objects.meta import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import CsiDriver, PersistentVolume, StorageClass, VolumeNodeAffinity
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.store import Store

_NODE_KEY: Final = re.compile(r"(^|[/._-])(host|node)[_-]?(name|id)?$", re.IGNORECASE)
_AREA_KEYS: Final = ("zone", "region")


class NodeTies:
    """What the input shows about each StorageClass: its existing volumes, or else a row for its provisioner."""

    def __init__(self, loaded: Store) -> None:
        self._loaded = loaded
        self._answers: dict[tuple[str, str, bool], bool] = {}

    def is_tied(self, storage_class: StorageClass, access_modes: Iterable[str]) -> bool:
        """Return whether a new volume of a class stays on the node for which it is made."""
        key = storage_class.name, storage_class.provisioner, is_shared(access_modes)
        if key not in self._answers:
            self._answers[key] = self._is_tied(storage_class, is_for_many=key[-1])
        return self._answers[key]

    def _is_tied(self, storage_class: StorageClass, *, is_for_many: bool) -> bool:
        volumes = [
            each for each in self._volumes_of(storage_class) if is_shared(each.spec.access_modes) == is_for_many
        ]
        # Anyone can create a PV with the name of a class, so those of the provisioner come first.
        if provisioned := [volume for volume in volumes if not is_static_volume(volume, None)]:
            return any(map(self._names_one_node, provisioned))
        from kschedctl.products.provisioners import NODE_LOCAL  # few releases need a new volume

        rows = (row for row in NODE_LOCAL if not (is_for_many and row.shares_file_system))
        has_row = any(re.search(row.pattern, storage_class.provisioner) for row in rows)
        return has_row or any(map(self._names_one_node, volumes))

    def _volumes_of(self, storage_class: StorageClass) -> Iterator[PersistentVolume]:
        """Yield the volumes of a class that its provisioner can have made."""
        is_csi_driver = self._loaded.find(CsiDriver, storage_class.provisioner) is not None
        for volume in self._loaded.all(PersistentVolume):
            csi = volume.spec.csi
            is_own = csi.driver == storage_class.provisioner if csi else not is_csi_driver
            if is_own and volume_class_name(volume) == storage_class.name:
                yield volume

    def _names_one_node(self, volume: PersistentVolume) -> bool:
        affinity = volume.spec.node_affinity
        terms = affinity.required.node_selector_terms if affinity and affinity.required else ()
        return len(terms) == 1 and any(map(self._is_about_node, (*terms[0].match_expressions, *terms[0].match_fields)))

    def _is_about_node(self, rule: NodeSelectorRequirement) -> bool:
        """Each driver has its own label keys. That a zone or a rack has only one node today proves nothing."""
        if rule.operator != "In" or len(set(rule.values)) != 1 or rule.key.lower().endswith(_AREA_KEYS):
            return False
        return bool(_NODE_KEY.search(rule.key)) or rule.values[0] in self._node_names

    @cached_property
    def _node_names(self) -> set[str]:
        return {node.name for node in self._loaded.nodes}


def is_shared(access_modes: Iterable[str]) -> bool:
    """Return whether several nodes may mount a volume."""
    return any(mode.endswith("Many") for mode in access_modes)


def tied_to_users(
    volumes: Iterable[PersistentVolume], pods: Iterable[Pod], store: Store
) -> Iterator[PersistentVolume]:
    """Yield those volumes that a bound pod uses, each limited to that pod's node."""
    by_claim = {(claim.namespace, claim.name): volume for volume in volumes if (claim := volume.spec.claim_ref)}
    hostnames = {node.name: node.metadata.labels.get(HOSTNAME) for node in store.nodes} if by_claim else {}
    for pod in pods if by_claim else ():
        for name in pod.spec.claim_names:
            if (hostname := hostnames.get(pod.spec.node_name)) and (
                volume := by_claim.pop((pod.namespace, name), None)
            ):
                rule = NodeSelectorRequirement(key=HOSTNAME, operator="In", values=(hostname,))
                selector = NodeSelector(node_selector_terms=(NodeSelectorTerm(match_expressions=(rule,)),))
                yield replace(volume, spec=replace(volume.spec, node_affinity=VolumeNodeAffinity(required=selector)))
