"""Matching of a PVC to an existing PV on all nodes at once (upstream `FindMatchingVolume`)."""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import Final

import numpy as np

from kschedctl.objects.selectors import Selector, parse_label_selector
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.volumes.assumed_bindings import AssumedBindings, ClaimReference
from kschedctl.scheduler.volumes.claims import (
    ClaimKey,
    claim_key,
    claim_uid,
    requested_storage,
    volume_capacity,
)
from kschedctl.scheduler.volumes.topology import NodeTopology, TopologyTerms, affinity_terms

NO_VOLUME: Final = -1

_FILESYSTEM = "Filesystem"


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


class VolumePool:
    """The volumes of one class as columns, in order of size and then of name.

    The smallest volume that fits wins. Among equal sizes the real scheduler takes a random one; here it is
    the first by name.

    Attributes:
        volumes: The P volumes.
    """

    def __init__(
        self, volumes: Sequence[PersistentVolume], topology: NodeTopology, assumed: AssumedBindings
    ) -> None:
        self.volumes = tuple(sorted(volumes, key=lambda v: (volume_capacity(v).nano, v.name)))
        self._topology = topology
        self._reservations = Reservations(self.volumes, assumed)
        self._sizes = [volume_capacity(volume).nano for volume in self.volumes]
        self._available = self._to_mask([v.status.phase == "Available" for v in self.volumes])
        self._deleted = self._to_mask([v.metadata.deletion_timestamp is not None for v in self.volumes])
        mode_keys = [_mode_key(v) for v in self.volumes]
        self._mode_keys = list(dict.fromkeys(mode_keys))
        index_by_key = {mode_key: i for i, mode_key in enumerate(self._mode_keys)}
        self._masks_by_selector: dict[Selector, Mask] = {}
        self._mode_key_index = np.fromiter(
            (index_by_key[mode_key] for mode_key in mode_keys), np.int64, len(mode_keys)
        )

    def _to_mask(self, values: list[bool]) -> Mask:
        return np.fromiter(values, bool, len(values))

    def find_matching_volume(
        self, claim: PersistentVolumeClaim, selector: Selector | None, already_matched: Sequence[Ints]
    ) -> Ints:
        """Return the volume for the claim on each node.

        Args:
            claim: A claim of this class that is not bound.
            selector: Its parsed selector, or None if it has none.
            already_matched: For each earlier claim of the pod in this class its volume per node, int64 (N,).

        Returns:
            int64 (N,), position in `volumes`, `NO_VOLUME` where none fits.
        """
        reservations = self._reservations.sync()
        suitable = self._matches_size_and_mode(claim)
        volume_by_node = self._smallest_per_node(
            suitable & self._available_for(claim, selector) & ~reservations.claimed, already_matched
        )
        undecided = np.ones(self._topology.count, bool)
        for position in reservations.reserved_for(claim):
            if suitable[position]:
                # A PV reserved for the PVC is the only option: a node that cannot reach it gets no volume.
                applies = undecided.copy()
                for earlier in already_matched:
                    applies &= earlier != position
                reachable = self._topology.mask(self._affinity_terms[position])
                volume_by_node = np.where(applies, np.where(reachable, position, NO_VOLUME), volume_by_node)
                undecided &= ~applies
        return volume_by_node

    def mismatches_by_reason(self, claim: PersistentVolumeClaim, row: int) -> dict[str, list[str]]:
        """Return PV names grouped by why they do not match a PVC on one node. Each PV appears once."""
        reservations = self._reservations.sync()
        claimed = reservations.claimed.copy()
        claimed[reservations.reserved_for(claim)] = False
        reachable = np.array(
            [row in self._topology.matching_rows(terms) for terms in self._affinity_ids], bool
        )
        remaining = np.ones(len(self.volumes), bool)
        selector = None if claim.spec.selector is None else parse_label_selector(claim.spec.selector)
        match_labels = claim.spec.selector.match_labels if claim.spec.selector else {}
        labels = ",".join(f"{key}={value}" for key, value in match_labels.items())
        by_reason = {}
        for reason, mask in (
            (
                "Released, with its old claimRef",
                self._to_mask([v.status.phase == "Released" for v in self.volumes]),
            ),
            ("bound to another PVC", claimed),
            ("too small", self._to_mask([size < requested_storage(claim).nano for size in self._sizes])),
            ("not available", ~self._available),
            (
                f"not matching the PVC's selector {labels}".rstrip(),
                ~remaining if selector is None else ~self._matches_selector(selector),
            ),
            ("not reachable", ~reachable[self._affinity_id_by_volume]),
            ("with another access mode, volume mode or attributes class", remaining),
        ):
            by_reason[reason] = [self.volumes[index].name for index in np.flatnonzero(remaining & mask)]
            remaining = remaining & ~mask
        return by_reason

    def _matches_size_and_mode(self, claim: PersistentVolumeClaim) -> Mask:
        """Return the undeleted PVs with a matching size, mode and attributes class, bool (P,). Checked first."""
        fits = ~self._deleted
        fits[: bisect_left(self._sizes, requested_storage(claim).nano)] = False
        claim_mode = (claim.spec.volume_mode or _FILESYSTEM, claim.spec.volume_attributes_class_name or "")
        mode_matches = [mode_key[:2] == claim_mode for mode_key in self._mode_keys]
        fits &= np.array(mode_matches, bool)[self._mode_key_index]
        return fits

    def _available_for(self, claim: PersistentVolumeClaim, selector: Selector | None) -> Mask:
        """Return the available PVs with matching access modes and labels, bool (P,). Reserved PVs skip this."""
        modes = frozenset(claim.spec.access_modes)
        mode_matches = [modes <= mode_key[2] for mode_key in self._mode_keys]
        free: Mask = self._available & np.array(mode_matches, bool)[self._mode_key_index]
        return free if selector is None else free & self._matches_selector(selector)

    def _matches_selector(self, selector: Selector) -> Mask:
        """Return the volumes whose labels the selector selects, bool (P,)."""
        mask = self._masks_by_selector.get(selector)
        if mask is None:
            mask = self._to_mask([selector.matches(volume.metadata.labels) for volume in self.volumes])
            self._masks_by_selector[selector] = mask
        return mask

    def _smallest_per_node(self, candidates: Mask, already_matched: Sequence[Ints]) -> Ints:
        """Return the first candidate that each node reaches and that no earlier claim has, int64 (N,).

        Volumes with the same reach form a group. Earlier claims took at most `len(taken)` volumes of a node,
        so of each group the first `len(taken) + 1` candidates are enough.
        """
        volume_indexes = self._volumes_by_affinity[candidates[self._volumes_by_affinity]]
        affinity_ids = self._affinity_id_by_volume[volume_indexes]
        if not len(volume_indexes):
            return np.full(self._topology.count, NO_VOLUME)
        starts = np.flatnonzero(np.r_[True, affinity_ids[1:] != affinity_ids[:-1]])
        rank = np.arange(len(volume_indexes)) - np.repeat(starts, np.diff(np.r_[starts, len(volume_indexes)]))
        positions, rows = self._volume_node_pairs(volume_indexes[rank <= len(already_matched)])
        for earlier in already_matched:
            kept = earlier[rows] != positions
            positions, rows = positions[kept], rows[kept]
        best = np.full(self._topology.count, len(self.volumes))
        np.minimum.at(best, rows, positions)
        best[best == len(self.volumes)] = NO_VOLUME
        return best

    def _volume_node_pairs(self, volume_indexes: Ints) -> tuple[Ints, Ints]:
        """Return every (PV index, reachable row) pair for `volume_indexes`, as two int64 arrays."""
        affinity_ids = self._affinity_id_by_volume[volume_indexes]
        starts, counts = self._affinity_offsets[affinity_ids], self._affinity_node_counts[affinity_ids]
        offsets = np.arange(counts.sum()) - np.repeat(np.cumsum(counts) - counts, counts)
        return np.repeat(volume_indexes, counts), self._affinity_rows[np.repeat(starts, counts) + offsets]

    @cached_property
    def _affinity_terms(self) -> list[TopologyTerms]:
        """Each volume's node affinity terms. Static matching never translates in-tree volumes."""
        return [
            affinity_terms(v.spec.node_affinity.required if v.spec.node_affinity else None)
            for v in self.volumes
        ]

    @cached_property
    def _affinity_ids(self) -> dict[TopologyTerms, int]:
        """The index of each distinct node affinity (its "reach")."""
        return {terms: i for i, terms in enumerate(dict.fromkeys(self._affinity_terms))}

    @cached_property
    def _affinity_id_by_volume(self) -> Ints:
        """int64 (P,): the index of each volume's reach."""
        return np.fromiter((self._affinity_ids[t] for t in self._affinity_terms), np.int64, len(self.volumes))

    @cached_property
    def _volumes_by_affinity(self) -> Ints:
        """int64 (P,): volume indices sorted by reach, then by size."""
        return np.argsort(self._affinity_id_by_volume, kind="stable")

    @cached_property
    def _affinity_node_counts(self) -> Ints:
        """int64 (distinct,): the number of nodes in each reach."""
        sizes = [len(self._topology.matching_rows(terms)) for terms in self._affinity_ids]
        return np.array(sizes, np.int64)

    @cached_property
    def _affinity_offsets(self) -> Ints:
        """int64 (distinct,): the offset of each reach's rows in `_affinity_rows`."""
        return np.cumsum(self._affinity_node_counts) - self._affinity_node_counts

    @cached_property
    def _affinity_rows(self) -> Ints:
        """int64: the rows of all distinct reaches, concatenated."""
        return np.concatenate([self._topology.matching_rows(terms) for terms in self._affinity_ids])


def _mode_key(volume: PersistentVolume) -> tuple[str, str, frozenset[str]]:
    """Return a PV's volume mode, attributes class and access modes."""
    spec = volume.spec
    return (
        spec.volume_mode or _FILESYSTEM,
        spec.volume_attributes_class_name or "",
        frozenset(spec.access_modes),
    )
