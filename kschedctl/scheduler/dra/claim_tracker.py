"""The claims of a cluster and the devices that they hold, with undo."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from types import MappingProxyType

import msgspec
from msgspec import Struct

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.dra import (
    AllocationResult,
    DeviceAllocationResult,
    DeviceTaintRule,
    ResourceClaim,
    ResourceClaimConsumer,
    ResourceClaimStatus,
    ResourceSlice,
)
from kschedctl.scheduler.dra.allocator import Allocator
from kschedctl.scheduler.dra.device_classes import DeviceClassIndex
from kschedctl.scheduler.dra.devices import SliceCompiler
from kschedctl.scheduler.dra.extended_resources import is_extended_resource_claim
from kschedctl.scheduler.dra.features import Features
from kschedctl.scheduler.dra.pools import SliceIndex
from kschedctl.scheduler.dra.usage import DeviceUsage, negative_consumption_error

ClaimKey = tuple[str, str]
"""`(namespace, name)`."""

Undo = Callable[[], None]
"""Reverts one change. Changes must be reverted in reverse order."""


class DeviceInventory(Struct, frozen=True):
    """The cluster's ResourceSlices, DeviceClasses and DeviceTaintRules."""

    slices: Iterable[ResourceSlice]
    classes: DeviceClassIndex
    taint_rules: Iterable[DeviceTaintRule] = ()


class ClaimTracker:
    """All ResourceClaims, and an allocator that tracks the devices allocated to them."""

    def __init__(
        self,
        devices: DeviceInventory,
        claims: Iterable[ResourceClaim] = (),
        *,
        features: Features,
    ) -> None:
        self.features = features
        self.in_flight: set[ClaimKey] = set()
        self.classes = devices.classes
        self._claims: dict[ClaimKey, ResourceClaim] = {}
        self._keys_by_pod_uid: dict[str, set[ClaimKey]] = defaultdict(set)
        for claim in claims:
            self._store((claim.namespace, claim.name), claim)
        self._usage = DeviceUsage.from_claims(features, self._claims.values())
        checks_negative = features.consumable_capacity and features.allocator_rules.rejects_negative_amounts
        self._negative_claim_keys = (
            [key for key, c in self._claims.items() if negative_consumption_error(c)]
            if checks_negative
            else []
        )
        compiler = SliceCompiler(features, tuple(devices.taint_rules))
        sorted_slices = sorted(devices.slices, key=lambda resource_slice: resource_slice.name)
        slices = SliceIndex(features, [compiler.compile(resource_slice) for resource_slice in sorted_slices])
        self.allocator = Allocator(features, slices, self._usage, self.classes.find)

    @property
    def claims(self) -> Mapping[ClaimKey, ResourceClaim]:
        """The current state of all ResourceClaims."""
        return MappingProxyType(self._claims)

    def find(self, namespace: str, name: str) -> ResourceClaim | None:
        """Return one claim as it is now."""
        return self._claims.get((namespace, name))

    def negative_consumption_error(self) -> str:
        """Return the error for a claim that consumes a negative capacity, in versions that reject it, or ""."""
        texts = (
            negative_consumption_error(self._claims[key])
            for key in self._negative_claim_keys
            if key in self._claims
        )
        return next(filter(None, texts), "")

    def claims_for_pod(self, pod: AdmittedPod) -> list[ResourceClaim]:
        """Return the claims that a pod uses or that were made for it, by name."""
        return [self._claims[key] for key in sorted(self._keys_by_pod_uid.get(pod.uid, ()))]

    def add(self, claim: ResourceClaim) -> Undo:
        """Add or replace a claim."""
        return self._replace((claim.namespace, claim.name), claim)

    def allocate(self, claim: ResourceClaim, allocation: AllocationResult) -> Undo:
        """Record a claim's allocation."""
        return self._update_status(claim, allocation=allocation)

    def reserve(self, claim: ResourceClaim, consumer: ResourceClaimConsumer) -> Undo:
        """Add a consumer to `status.reservedFor`, unless it is already listed."""
        current = self._claims[claim.namespace, claim.name]
        if any(existing.uid == consumer.uid for existing in current.status.reserved_for):
            return _noop
        return self._update_status(claim, reserved_for=(*current.status.reserved_for, consumer))

    def unreserve(self, claim: ResourceClaim, uid: str) -> Undo:
        """Remove a consumer from `status.reservedFor`, keeping the allocation."""
        current = self._claims[claim.namespace, claim.name]
        remaining = tuple(existing for existing in current.status.reserved_for if existing.uid != uid)
        return self._update_status(claim, reserved_for=remaining)

    def mark_in_flight(self, claim: ResourceClaim) -> Undo:
        """Mark a claim as allocated in an unfinished cycle and not yet written to the API."""
        key = claim.namespace, claim.name
        self.in_flight.add(key)
        return lambda: self.in_flight.discard(key)

    def deallocate(self, claim: ResourceClaim) -> Undo:
        """Clear a claim's status, which frees its devices."""
        return self._replace(
            (claim.namespace, claim.name), msgspec.structs.replace(claim, status=ResourceClaimStatus())
        )

    def delete(self, claim: ResourceClaim) -> Undo:
        """Delete a claim and release its devices."""
        return self._replace((claim.namespace, claim.name), None)

    def release(self, pod: AdmittedPod) -> Undo:
        """Unreserve a deleted pod's claims, and deallocate those with no remaining consumer.

        Claims generated for the pod are kept, unallocated, for its replacement. The extended resource claim
        is deleted, because it would make the replacement unschedulable.
        """
        undo: list[Undo] = []
        for claim in self.claims_for_pod(pod):
            consumers = claim.status.reserved_for
            remaining = tuple(consumer for consumer in consumers if consumer.uid != pod.uid)
            owner = claim.metadata.controller
            if owner is not None and owner.uid == pod.uid:
                undo.append(
                    self.delete(claim) if is_extended_resource_claim(claim) else self.deallocate(claim)
                )
            elif remaining != consumers:
                undo.append(
                    self._update_status(claim, reserved_for=remaining)
                    if remaining
                    else self.deallocate(claim)
                )
        return lambda: _undo_all(undo)

    def _update_status(
        self,
        claim: ResourceClaim,
        *,
        allocation: AllocationResult | None = None,
        reserved_for: tuple[ResourceClaimConsumer, ...] | None = None,
    ) -> Undo:
        key = (claim.namespace, claim.name)
        current = self._claims.get(key, claim)
        status = current.status
        if allocation is not None:
            status = msgspec.structs.replace(status, allocation=allocation)
        if reserved_for is not None:
            status = msgspec.structs.replace(status, reserved_for=reserved_for)
        return self._replace(key, msgspec.structs.replace(current, status=status))

    def _replace(self, key: ClaimKey, new: ResourceClaim | None) -> Undo:
        old = self._claims.get(key)
        marks = []
        old_results, new_results = _allocation_results(old), _allocation_results(new)
        if old_results != new_results:
            marks = [self._usage.apply_results(old_results, -1), self._usage.apply_results(new_results, 1)]
        self._store(key, new)

        def undo() -> None:
            for mark in reversed(marks):
                self._usage.undo(mark)
            self._store(key, old)

        return undo

    def _store(self, key: ClaimKey, claim: ResourceClaim | None) -> None:
        old = self._claims.get(key)
        for uid in _related_pod_uids(old):
            self._keys_by_pod_uid[uid].discard(key)
        for uid in _related_pod_uids(claim):
            self._keys_by_pod_uid[uid].add(key)
        if claim is None:
            self._claims.pop(key, None)
        else:
            self._claims[key] = claim


def _related_pod_uids(claim: ResourceClaim | None) -> set[str]:
    """Return the UIDs of a claim's consumers and its owner."""
    if claim is None:
        return set()
    owner = claim.metadata.controller
    consumers = {consumer.uid for consumer in claim.status.reserved_for}
    return consumers if owner is None else {*consumers, owner.uid}


def _allocation_results(claim: ResourceClaim | None) -> tuple[DeviceAllocationResult, ...]:
    allocation = claim.status.allocation if claim is not None else None
    return allocation.devices.results if allocation is not None else ()


def _undo_all(undo: list[Undo]) -> None:
    for step in reversed(undo):
        step()


def _noop() -> None:
    return
