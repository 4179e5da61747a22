"""The PVC that each PV in a pool is reserved for, updated as bindings are assumed and released."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence

import numpy as np

from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.volumes.assumed_bindings import AssumedBindings, ClaimReference
from kschedctl.volumes.claims import ClaimKey, claim_key, claim_uid
from kschedctl.volumes.topology import Mask


class Reservations:
    """The reservations of P volumes, from their `claimRef` and from assumed bindings."""

    def __init__(self, volumes: Sequence[PersistentVolume], assumed: AssumedBindings) -> None:
        self._volumes = volumes
        self._assumed = assumed
        self._index_by_name = {volume.name: i for i, volume in enumerate(volumes)}
        self._claim_refs = [_claim_ref(volume) for volume in volumes]
        self._current_refs: list[ClaimReference | None] = [None] * len(volumes)
        self._indexes_by_claim: dict[ClaimKey, set[int]] = defaultdict(set)
        self._claimed = np.zeros(len(volumes), bool)
        self._change_cursor = assumed.changes.cursor()
        self._refresh(self._index_by_name)

    def sync(self) -> Reservations:
        """Apply the bindings assumed or released since the last call."""
        changed_names = self._change_cursor.read_new()
        self._refresh(self._index_by_name if changed_names is None else changed_names)
        return self

    def _refresh(self, names: Iterable[str]) -> None:
        """Refresh the named PVs, skipping those in other pools."""
        for name in names:
            position = self._index_by_name.get(name)
            if position is not None:
                self._set_reference(
                    position, self._assumed.claim_by_volume.get(name, self._claim_refs[position])
                )

    @property
    def claimed(self) -> Mask:
        """The PVs that are reserved for a PVC, bool (P,). Read-only."""
        return self._claimed

    def reserved_for(self, claim: PersistentVolumeClaim) -> list[int]:
        """Return the indices of the PVs reserved for this PVC, sorted by name."""
        key, uid = claim_key(claim), claim_uid(claim)
        indexes = self._indexes_by_claim.get(key, ())
        matching = [
            i
            for i in indexes
            if (reference := self._current_refs[i]) is not None and reference.matches(key, uid)
        ]
        return sorted(matching, key=lambda i: self._volumes[i].name)

    def _set_reference(self, position: int, reference: ClaimReference | None) -> None:
        previous = self._current_refs[position]
        if previous is not None:
            self._indexes_by_claim[previous.key].discard(position)
        if reference is not None:
            self._indexes_by_claim[reference.key].add(position)
        self._current_refs[position] = reference
        self._claimed[position] = reference is not None


def _claim_ref(volume: PersistentVolume) -> ClaimReference | None:
    reference = volume.spec.claim_ref
    if reference is None:
        return None
    return ClaimReference(ClaimKey(reference.namespace, reference.name), reference.uid)
