"""An index of the pod classes that use each PVC and legacy disk."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.lasting_extension import LastingExtension
from kschedctl.control_plane.scheduler.cache.pod_table import PodTable
from kschedctl.control_plane.scheduler.volumes.claims import ClaimKey, claim_uses
from kschedctl.control_plane.scheduler.volumes.legacy_disks import LegacyDisk, legacy_disks


class VolumeUsers(LastingExtension):
    """An index over the append-only pod classes of a pod table."""

    def __init__(self, pods: PodTable) -> None:
        self._pods = pods
        self._indexed_count = 0
        self._classes_by_claim_name: dict[str, Counter[int]] = defaultdict(Counter)
        self._disk_users_by_address: dict[tuple[str, ...], list[tuple[int, LegacyDisk]]] = defaultdict(list)

    def sync(self) -> VolumeUsers:
        """Index the pod classes that were added since the last call."""
        classes = self._pods.classes
        for pod_class in (pod_class for pod_class in classes.since(self._indexed_count) if pod_class.spec.volumes):
            for claim_use in claim_uses(pod_class.pod):
                if not claim_use.ephemeral:
                    self._classes_by_claim_name[claim_use.key.name][pod_class.index] += 1
            for disk in legacy_disks(pod_class.spec):
                for address in disk.addresses:
                    self._disk_users_by_address[address].append((pod_class.index, disk))
        self._indexed_count = len(classes)
        return self

    def volume_counts_for_claim(self, claim: str) -> Mapping[int, int]:
        """Count each pod class's volumes with this PVC name, in any namespace, excluding ephemeral volumes."""
        return self._classes_by_claim_name.get(claim, {})

    def pods_using(self, claim: ClaimKey) -> list[int]:
        """Return the ids of the pods on nodes that use a claim."""
        classes = self._pods.classes
        class_indexes = self.volume_counts_for_claim(claim.name)
        pod_classes = [index for index in class_indexes if classes[index].namespace == claim.namespace]
        if not pod_classes:
            return []
        is_user = np.zeros(len(classes), bool)
        is_user[pod_classes] = True
        uses_claim = is_user[self._pods.pod_class]
        pod_ids: list[int] = np.flatnonzero(uses_claim & (self._pods.node >= 0)).tolist()
        return pod_ids

    def conflicting_classes(self, disks: Sequence[LegacyDisk]) -> Ints:
        """Return 1 for each pod class that conflicts with these disks, int64 (C,)."""
        pod_class_weights = np.zeros(len(self._pods.classes), np.int64)
        for disk in disks:
            for address in disk.addresses:
                for pod_class, other_disk in self._disk_users_by_address.get(address, ()):
                    if disk.conflicts_with(other_disk):
                        pod_class_weights[pod_class] = 1
        return pod_class_weights
