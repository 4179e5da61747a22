"""Dynamic provisioning, as constrained by a StorageClass's topology and CSIStorageCapacity."""

from __future__ import annotations

from bisect import bisect_left
from functools import cached_property
from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.volumes.catalog import StorageCatalog
from kschedctl.control_plane.scheduler.volumes.topology import (
    NOWHERE,
    NodeTopology,
    allowed_topology_terms,
    selector_terms,
)
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.storage import CsiStorageCapacity, PersistentVolumeClaim, StorageClass

NO_PROVISIONER: Final = "kubernetes.io/no-provisioner"
NO_CAPACITY: Final = -1


class ProvisionOptions(Struct, frozen=True):
    """The nodes on which a volume can be provisioned for a PVC.

    Attributes:
        has_provisioner: Whether the class makes volumes at all.
        allowed_nodes: bool (N,), nodes within the class's topologies.
        capacities: Published capacities large enough for the claim, or None if the driver publishes none and
            nothing is checked.
        source: int64 (N,), index into `capacities` of the first that covers the node, `NO_CAPACITY` for none.
    """

    has_provisioner: bool
    allowed_nodes: Mask
    capacities: tuple[CsiStorageCapacity, ...] | None
    source: Ints

    @property
    def has_enough_capacity(self) -> Mask:
        """The nodes on which the driver has enough capacity, bool (N,)."""
        if self.capacities is None:
            return np.ones(len(self.source), bool)
        has_capacity: Mask = self.source != NO_CAPACITY
        return has_capacity


class Provisioning:
    """The provisioning constraints of one StorageClass on N nodes."""

    def __init__(self, storage_class: StorageClass, catalog: StorageCatalog, topology: NodeTopology) -> None:
        self._storage_class = storage_class
        self._topology = topology
        driver = catalog.drivers.get(storage_class.provisioner)
        self._checks_capacity = driver is not None and bool(driver.spec.storage_capacity)
        self._capacities = [
            (size_limit, selector_terms(capacity.node_topology), capacity)
            for capacity in catalog.capacities_by_class.get(storage_class.name, ())
            if (size_limit := volume_limit(capacity)) is not None
        ]
        self._size_limits = sorted({size_limit for size_limit, _, _ in self._capacities})
        self._options_cache: dict[int | None, ProvisionOptions] = {}

    def options_for(self, claim: PersistentVolumeClaim) -> ProvisionOptions:
        """Return where a PVC can be provisioned. As upstream, other PVCs do not reduce the capacity."""
        raw_quantity = claim.spec.resources.requests.get("storage") if self._checks_capacity else None
        requested_bytes = None if raw_quantity is None else parse_quantity(raw_quantity).value()
        # Sizes that fit the same set of capacities share one offer.
        size_bucket = None if requested_bytes is None else bisect_left(self._size_limits, requested_bytes)
        provision_options = self._options_cache.get(size_bucket)
        if provision_options is None:
            provision_options = self._options_cache[size_bucket] = self._build_options(requested_bytes)
        return provision_options

    def _build_options(self, requested_bytes: int | None) -> ProvisionOptions:
        """Build the offer for `requested_bytes` bytes. None skips the capacity check."""
        has_provisioner = self._storage_class.provisioner not in ("", NO_PROVISIONER)
        capacity_index = np.full(self._topology.count, NO_CAPACITY)
        if requested_bytes is None:
            return ProvisionOptions(has_provisioner, self._allowed_nodes, None, capacity_index)
        fitting_capacities = [
            (terms, storage_capacity)
            for size_limit, terms, storage_capacity in self._capacities
            if size_limit >= requested_bytes and terms != NOWHERE
        ]
        for i in reversed(range(len(fitting_capacities))):
            capacity_index[self._topology.matching_rows(fitting_capacities[i][0])] = i
        capacities = tuple(storage_capacity for _, storage_capacity in fitting_capacities)
        return ProvisionOptions(has_provisioner, self._allowed_nodes, capacities, capacity_index)

    @cached_property
    def max_volume_sizes(self) -> Ints:
        """int64 (N,): the largest provisionable volume in bytes on each node, as published, or `NO_CAPACITY`."""
        max_size_by_row = np.full(self._topology.count, NO_CAPACITY)
        for size_limit, terms, _ in self._capacities:
            rows = self._topology.matching_rows(terms)
            max_size_by_row[rows] = np.maximum(max_size_by_row[rows], size_limit)
        return max_size_by_row

    @cached_property
    def _allowed_nodes(self) -> Mask:
        return self._topology.mask(allowed_topology_terms(self._storage_class))


def volume_limit(capacity: CsiStorageCapacity) -> int | None:
    """Return the largest volume that can be made, in bytes rounded up, or None if nothing is published."""
    raw_quantity = capacity.capacity if capacity.maximum_volume_size is None else capacity.maximum_volume_size
    return None if raw_quantity is None else parse_quantity(raw_quantity).value()
