"""Matching of a PVC to an existing PV on all nodes at once (upstream `FindMatchingVolume`)."""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Sequence
from functools import cached_property
from typing import Final

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.volumes.assumed_bindings import AssumedBindings, ClaimReference
from kschedctl.control_plane.scheduler.volumes.claims import (
    ClaimKey,
    claim_key,
    claim_uid,
    requested_storage,
    volume_capacity,
)
from kschedctl.control_plane.scheduler.volumes.topology import NodeTopology, TopologyTerms, affinity_terms
from kschedctl.objects.selectors import Selector, parse_label_selector
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim

NO_VOLUME: Final = -1

_FILESYSTEM = "Filesystem"


class Reservations:
    """The reservations of P volumes, from their `claimRef` and from assumed bindings."""

    def __init__(self, volumes: Sequence[PersistentVolume], assumed_bindings: AssumedBindings) -> None:
        self._volumes = volumes
        self._assumed_bindings = assumed_bindings
        self._index_by_name = {volume.name: i for i, volume in enumerate(volumes)}
        self._claim_refs = [_claim_ref(volume) for volume in volumes]
        self._current_refs: list[ClaimReference | None] = [None] * len(volumes)
        self._indexes_by_claim: dict[ClaimKey, set[int]] = defaultdict(set)
        self._claimed_mask = np.zeros(len(volumes), bool)
        self._change_cursor = assumed_bindings.changes.cursor()
        self._refresh(self._index_by_name)

    def sync(self) -> Reservations:
        """Apply the bindings assumed or released since the last call."""
        changed_names = self._change_cursor.read_new()
        self._refresh(self._index_by_name if changed_names is None else changed_names)
        return self

    def _refresh(self, volume_names: Iterable[str]) -> None:
        """Refresh the named PVs, skipping those in other pools."""
        for name in volume_names:
            index = self._index_by_name.get(name)
            if index is not None:
                self._set_reference(index, self._assumed_bindings.claim_by_volume.get(name, self._claim_refs[index]))

    @property
    def claimed(self) -> Mask:
        """The PVs that are reserved for a PVC, bool (P,). Read-only."""
        return self._claimed_mask

    def reserved_for(self, claim: PersistentVolumeClaim) -> list[int]:
        """Return the indices of the PVs reserved for this PVC, sorted by name."""
        key = claim_key(claim)
        uid = claim_uid(claim)
        references = ((i, self._current_refs[i]) for i in self._indexes_by_claim.get(key, ()))
        matching_indexes = [i for i, reference in references if reference is not None and reference.matches(key, uid)]
        return sorted(matching_indexes, key=lambda i: self._volumes[i].name)

    def _set_reference(self, volume_index: int, claim_reference: ClaimReference | None) -> None:
        previous_reference = self._current_refs[volume_index]
        if previous_reference is not None:
            self._indexes_by_claim[previous_reference.key].discard(volume_index)
        if claim_reference is not None:
            self._indexes_by_claim[claim_reference.key].add(volume_index)
        self._current_refs[volume_index] = claim_reference
        self._claimed_mask[volume_index] = claim_reference is not None


def _claim_ref(volume: PersistentVolume) -> ClaimReference | None:
    claim_reference = volume.spec.claim_ref
    if claim_reference is None:
        return None
    return ClaimReference(ClaimKey(claim_reference.namespace, claim_reference.name), claim_reference.uid)


class VolumePool:
    """The volumes of one class as columns, in order of size and then of name.

    The smallest volume that fits wins. Among equal sizes the real scheduler takes a random one; here it is
    the first by name.

    Attributes:
        volumes: The P volumes.
    """

    def __init__(
        self, volumes: Sequence[PersistentVolume], topology: NodeTopology, assumed_bindings: AssumedBindings
    ) -> None:
        self.volumes = tuple(sorted(volumes, key=lambda volume: (volume_capacity(volume).nano, volume.name)))
        self._topology = topology
        self._reservations = Reservations(self.volumes, assumed_bindings)
        self._volume_sizes = [volume_capacity(volume).nano for volume in self.volumes]
        self._available_mask = np.array([volume.status.phase == "Available" for volume in self.volumes], bool)
        self._deleted_mask = np.array(
            [volume.metadata.deletion_timestamp is not None for volume in self.volumes], bool
        )
        mode_keys = [_mode_key(volume) for volume in self.volumes]
        self._mode_keys = list(dict.fromkeys(mode_keys))
        index_by_key = {mode_key: i for i, mode_key in enumerate(self._mode_keys)}
        self._masks_by_selector: dict[Selector, Mask] = {}
        self._mode_key_index = np.array([index_by_key[mode_key] for mode_key in mode_keys], np.int64)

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
        suitable_mask = self._matches_size_and_mode(claim)
        candidates = suitable_mask & self._available_for(claim, selector) & ~reservations.claimed
        volume_by_node = self._smallest_per_node(candidates, already_matched)
        undecided_nodes = np.ones(self._topology.count, bool)
        for volume_index in reservations.reserved_for(claim):
            if suitable_mask[volume_index]:
                # A PV reserved for the PVC is the only option: a node that cannot reach it gets no volume.
                affected_nodes = undecided_nodes.copy()
                for earlier_matches in already_matched:
                    affected_nodes &= earlier_matches != volume_index
                reachable_mask = self._topology.mask(self._affinity_terms[volume_index])
                reserved_volume_by_node = np.where(reachable_mask, volume_index, NO_VOLUME)
                volume_by_node = np.where(affected_nodes, reserved_volume_by_node, volume_by_node)
                undecided_nodes &= ~affected_nodes
        return volume_by_node

    def mismatches_by_reason(self, claim: PersistentVolumeClaim, row: int) -> dict[str, list[str]]:
        """Return PV names grouped by why they do not match a PVC on one node. Each PV appears once."""
        reservations = self._reservations.sync()
        claimed_mask = reservations.claimed.copy()
        claimed_mask[reservations.reserved_for(claim)] = False
        reachable_mask = np.array([row in self._topology.matching_rows(terms) for terms in self._affinity_ids], bool)
        unexplained_mask = np.ones(len(self.volumes), bool)
        selector = None if claim.spec.selector is None else parse_label_selector(claim.spec.selector)
        match_labels = claim.spec.selector.match_labels if claim.spec.selector else {}
        labels = ",".join(f"{key}={value}" for key, value in match_labels.items())
        released_mask = np.array([volume.status.phase == "Released" for volume in self.volumes], bool)
        unselected_mask = ~unexplained_mask if selector is None else ~self._matches_selector(selector)
        volumes_by_reason = {}
        for reason, mask in (
            ("Released, with its old claimRef", released_mask),
            ("bound to another PVC", claimed_mask),
            ("too small", np.array([size < requested_storage(claim).nano for size in self._volume_sizes], bool)),
            ("not available", ~self._available_mask),
            (f"not matching the PVC's selector {labels}".rstrip(), unselected_mask),
            ("not reachable", ~reachable_mask[self._affinity_id_by_volume]),
            ("with another access mode, volume mode or attributes class", unexplained_mask),
        ):
            volumes_by_reason[reason] = [self.volumes[index].name for index in np.flatnonzero(unexplained_mask & mask)]
            unexplained_mask = unexplained_mask & ~mask
        return volumes_by_reason

    def _matches_size_and_mode(self, claim: PersistentVolumeClaim) -> Mask:
        """Return the undeleted PVs with a matching size, mode and attributes class, bool (P,). Checked first."""
        fitting_mask = ~self._deleted_mask
        fitting_mask[: bisect_left(self._volume_sizes, requested_storage(claim).nano)] = False
        claim_mode = (claim.spec.volume_mode or _FILESYSTEM, claim.spec.volume_attributes_class_name or "")
        mode_matches = [mode_key[:2] == claim_mode for mode_key in self._mode_keys]
        fitting_mask &= np.array(mode_matches, bool)[self._mode_key_index]
        return fitting_mask

    def _available_for(self, claim: PersistentVolumeClaim, selector: Selector | None) -> Mask:
        """Return the available PVs with matching access modes and labels, bool (P,). Reserved PVs skip this."""
        access_modes = frozenset(claim.spec.access_modes)
        mode_matches = [access_modes <= mode_key[2] for mode_key in self._mode_keys]
        available_mask: Mask = self._available_mask & np.array(mode_matches, bool)[self._mode_key_index]
        return available_mask if selector is None else available_mask & self._matches_selector(selector)

    def _matches_selector(self, selector: Selector) -> Mask:
        """Return the volumes whose labels the selector selects, bool (P,)."""
        mask = self._masks_by_selector.get(selector)
        if mask is None:
            mask = np.array([selector.matches(volume.metadata.labels) for volume in self.volumes], bool)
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
        affinity_starts = np.flatnonzero(np.r_[True, affinity_ids[1:] != affinity_ids[:-1]])
        affinity_sizes = np.diff(np.r_[affinity_starts, len(volume_indexes)])
        rank_in_affinity = np.arange(len(volume_indexes)) - np.repeat(affinity_starts, affinity_sizes)
        positions, rows = self._volume_node_pairs(volume_indexes[rank_in_affinity <= len(already_matched)])
        for earlier_matches in already_matched:
            is_unmatched = earlier_matches[rows] != positions
            positions = positions[is_unmatched]
            rows = rows[is_unmatched]
        best_volume_by_node = np.full(self._topology.count, len(self.volumes))
        np.minimum.at(best_volume_by_node, rows, positions)
        best_volume_by_node[best_volume_by_node == len(self.volumes)] = NO_VOLUME
        return best_volume_by_node

    def _volume_node_pairs(self, volume_indexes: Ints) -> tuple[Ints, Ints]:
        """Return every (PV index, reachable row) pair for `volume_indexes`, as two int64 arrays."""
        affinity_ids = self._affinity_id_by_volume[volume_indexes]
        affinity_starts = self._affinity_offsets[affinity_ids]
        node_counts = self._affinity_node_counts[affinity_ids]
        offsets = np.arange(node_counts.sum()) - np.repeat(np.cumsum(node_counts) - node_counts, node_counts)
        rows = self._affinity_rows[np.repeat(affinity_starts, node_counts) + offsets]
        return np.repeat(volume_indexes, node_counts), rows

    @cached_property
    def _affinity_terms(self) -> list[TopologyTerms]:
        """Each volume's node affinity terms. Static matching never translates in-tree volumes."""
        affinities = (volume.spec.node_affinity for volume in self.volumes)
        return [affinity_terms(affinity.required if affinity else None) for affinity in affinities]

    @cached_property
    def _affinity_ids(self) -> dict[TopologyTerms, int]:
        """The index of each distinct node affinity (its "reach")."""
        return {terms: i for i, terms in enumerate(dict.fromkeys(self._affinity_terms))}

    @cached_property
    def _affinity_id_by_volume(self) -> Ints:
        """int64 (P,): the index of each volume's reach."""
        return np.array([self._affinity_ids[terms] for terms in self._affinity_terms], np.int64)

    @cached_property
    def _volumes_by_affinity(self) -> Ints:
        """int64 (P,): volume indices sorted by reach, then by size."""
        return np.argsort(self._affinity_id_by_volume, kind="stable")

    @cached_property
    def _affinity_node_counts(self) -> Ints:
        """int64 (distinct,): the number of nodes in each reach."""
        node_counts = [len(self._topology.matching_rows(terms)) for terms in self._affinity_ids]
        return np.array(node_counts, np.int64)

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
    return (spec.volume_mode or _FILESYSTEM, spec.volume_attributes_class_name or "", frozenset(spec.access_modes))
