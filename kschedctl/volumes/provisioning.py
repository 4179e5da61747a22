"""Dynamic provisioning, as constrained by a StorageClass's topology and CSIStorageCapacity."""

from __future__ import annotations

from bisect import bisect_left
from functools import cached_property
from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.objects.quantity import parse
from kschedctl.objects.storage import CsiStorageCapacity, PersistentVolumeClaim, StorageClass
from kschedctl.volumes.catalog import StorageCatalog
from kschedctl.volumes.topology import NOWHERE, Ints, Mask, NodeTopology, class_terms, selector_terms

NO_PROVISIONER: Final = "kubernetes.io/no-provisioner"
NO_CAPACITY: Final = -1


class Offer(Struct, frozen=True):
    """The nodes on which a volume can be provisioned for a PVC.

    Attributes:
        provisions: Whether the class makes volumes at all.
        allowed: bool (N,), nodes within the class's topologies.
        capacities: Published capacities large enough for the claim, or None if the driver publishes none and
            nothing is checked.
        source: int64 (N,), index into `capacities` of the first that covers the node, `NO_CAPACITY` for none.
    """

    provisions: bool
    allowed: Mask
    capacities: tuple[CsiStorageCapacity, ...] | None
    source: Ints

    @property
    def has_room(self) -> Mask:
        """The nodes on which the driver has enough capacity, bool (N,)."""
        if self.capacities is None:
            return np.ones(len(self.source), bool)
        has_room: Mask = self.source != NO_CAPACITY
        return has_room


class Provisioning:
    """The provisioning constraints of one StorageClass on N nodes."""

    def __init__(self, storage_class: StorageClass, catalog: StorageCatalog, topology: NodeTopology) -> None:
        self._class = storage_class
        self._topology = topology
        driver = catalog.drivers.get(storage_class.provisioner)
        self._checks_capacity = driver is not None and bool(driver.spec.storage_capacity)
        self._capacities = [
            (limit, selector_terms(capacity.node_topology), capacity)
            for capacity in catalog.capacities_of_class.get(storage_class.name, ())
            if (limit := volume_limit(capacity)) is not None
        ]
        self._limits = sorted({limit for limit, _, _ in self._capacities})
        self._offers: dict[int | None, Offer] = {}

    def offer(self, claim: PersistentVolumeClaim) -> Offer:
        """Return where a PVC can be provisioned. As upstream, other PVCs do not reduce the capacity."""
        raw = claim.spec.resources.requests.get("storage")
        size = None if raw is None or not self._checks_capacity else parse(raw).value()
        # Sizes that fit the same set of capacities share one offer.
        held_from = None if size is None else bisect_left(self._limits, size)
        known = self._offers.get(held_from)
        if known is None:
            known = self._offers[held_from] = self._offer(size)
        return known

    def _offer(self, size: int | None) -> Offer:
        """Build the offer for `size` bytes. None skips the capacity check."""
        provisions = self._class.provisioner not in ("", NO_PROVISIONER)
        source = np.full(self._topology.count, NO_CAPACITY)
        if size is None:
            return Offer(provisions, self._allowed, None, source)
        fitting = [(terms, c) for limit, terms, c in self._capacities if limit >= size and terms != NOWHERE]
        for i in reversed(range(len(fitting))):
            source[self._topology.rows(fitting[i][0])] = i
        return Offer(provisions, self._allowed, tuple(c for _, c in fitting), source)

    @cached_property
    def largest(self) -> Ints:
        """int64 (N,): the largest provisionable volume in bytes on each node, as published, or `NO_CAPACITY`."""
        largest = np.full(self._topology.count, NO_CAPACITY)
        for limit, terms, _ in self._capacities:
            rows = self._topology.rows(terms)
            largest[rows] = np.maximum(largest[rows], limit)
        return largest

    @cached_property
    def _allowed(self) -> Mask:
        return self._topology.mask(class_terms(self._class))


def volume_limit(capacity: CsiStorageCapacity) -> int | None:
    """Return the largest volume that can be made, in bytes rounded up, or None if nothing is published."""
    raw = capacity.capacity if capacity.maximum_volume_size is None else capacity.maximum_volume_size
    return None if raw is None else parse(raw).value()
