"""The claims of a cluster and the devices that they hold, with undo."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from types import MappingProxyType

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.dra.allocator import Allocator
from kschedctl.control_plane.scheduler.dra.device_classes import DeviceClassIndex
from kschedctl.control_plane.scheduler.dra.devices import SliceCompiler
from kschedctl.control_plane.scheduler.dra.extended_resources import is_extended_resource_claim
from kschedctl.control_plane.scheduler.dra.features import Features
from kschedctl.control_plane.scheduler.dra.pools import SliceIndex
from kschedctl.control_plane.scheduler.dra.usage import DeviceUsage, negative_consumption_error
from kschedctl.objects.dra import (
    AllocationResult,
    DeviceAllocationResult,
    DeviceTaintRule,
    ResourceClaim,
    ResourceClaimConsumer,
    ResourceClaimStatus,
    ResourceSlice,
)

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

    def __init__(self, devices: DeviceInventory, claims: Iterable[ResourceClaim] = (), *, features: Features) -> None:
        self.features = features
        self.in_flight: set[ClaimKey] = set()
        self.classes = devices.classes
        self._claims: dict[ClaimKey, ResourceClaim] = {}
        self._keys_by_pod_uid: dict[str, set[ClaimKey]] = defaultdict(set)
        for claim in claims:
            self._store((claim.namespace, claim.name), claim)
        self._usage = DeviceUsage.from_claims(features, self._claims.values())
        checks_negative = features.consumable_capacity and features.allocator_rules.rejects_negative_amounts
        checked_claims = self._claims if checks_negative else {}
        self._negative_claim_keys = [key for key, claim in checked_claims.items() if negative_consumption_error(claim)]
        slice_compiler = SliceCompiler(features, tuple(devices.taint_rules))
        sorted_slices = sorted(devices.slices, key=lambda resource_slice: resource_slice.name)
        slices = SliceIndex(features, [slice_compiler.compile(resource_slice) for resource_slice in sorted_slices])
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
        claims = (self._claims[key] for key in self._negative_claim_keys if key in self._claims)
        return next(filter(None, map(negative_consumption_error, claims)), "")

    def claims_for_pod(self, pod: AdmittedPod) -> list[ResourceClaim]:
        """Return the claims that a pod uses or that were made for it, by name."""
        return [self._claims[claim_key] for claim_key in sorted(self._keys_by_pod_uid.get(pod.uid, ()))]

    def add(self, claim: ResourceClaim) -> Undo:
        """Add or replace a claim."""
        return self._replace((claim.namespace, claim.name), claim)

    def allocate(self, claim: ResourceClaim, allocation: AllocationResult) -> Undo:
        """Record a claim's allocation."""
        return self._update_status(claim, allocation=allocation)

    def reserve(self, claim: ResourceClaim, consumer: ResourceClaimConsumer) -> Undo:
        """Add a consumer to `status.reservedFor`, unless it is already listed."""
        stored_claim = self._claims[claim.namespace, claim.name]
        if any(existing_consumer.uid == consumer.uid for existing_consumer in stored_claim.status.reserved_for):
            return _noop
        return self._update_status(claim, reserved_for=(*stored_claim.status.reserved_for, consumer))

    def unreserve(self, claim: ResourceClaim, uid: str) -> Undo:
        """Remove a consumer from `status.reservedFor`, keeping the allocation."""
        stored_claim = self._claims[claim.namespace, claim.name]
        remaining_consumers = tuple(consumer for consumer in stored_claim.status.reserved_for if consumer.uid != uid)
        return self._update_status(claim, reserved_for=remaining_consumers)

    def mark_in_flight(self, claim: ResourceClaim) -> Undo:
        """Mark a claim as allocated in an unfinished cycle and not yet written to the API."""
        claim_key = claim.namespace, claim.name
        self.in_flight.add(claim_key)
        return lambda: self.in_flight.discard(claim_key)

    def deallocate(self, claim: ResourceClaim) -> Undo:
        """Clear a claim's status, which frees its devices."""
        return self.add(replace(claim, status=ResourceClaimStatus()))

    def delete(self, claim: ResourceClaim) -> Undo:
        """Delete a claim and release its devices."""
        return self._replace((claim.namespace, claim.name), None)

    def release(self, pod: AdmittedPod) -> Undo:
        """Unreserve a deleted pod's claims, and deallocate those with no remaining consumer.

        Claims generated for the pod are kept, unallocated, for its replacement. The extended resource claim
        is deleted, because it would make the replacement unschedulable.
        """
        undo_steps: list[Undo] = []
        for claim in self.claims_for_pod(pod):
            consumers = claim.status.reserved_for
            remaining_consumers = tuple(consumer for consumer in consumers if consumer.uid != pod.uid)
            owner = claim.metadata.controller
            if owner is not None and owner.uid == pod.uid:
                undo_steps.append(self.delete(claim) if is_extended_resource_claim(claim) else self.deallocate(claim))
            elif not remaining_consumers and consumers:
                undo_steps.append(self.deallocate(claim))
            elif remaining_consumers != consumers:
                undo_steps.append(self._update_status(claim, reserved_for=remaining_consumers))
        return lambda: undo_all(undo_steps)

    def _update_status(
        self,
        claim: ResourceClaim,
        *,
        allocation: AllocationResult | None = None,
        reserved_for: tuple[ResourceClaimConsumer, ...] | None = None,
    ) -> Undo:
        claim_key = (claim.namespace, claim.name)
        stored_claim = self._claims.get(claim_key, claim)
        status = stored_claim.status
        if allocation is not None:
            status = replace(status, allocation=allocation)
        if reserved_for is not None:
            status = replace(status, reserved_for=reserved_for)
        return self._replace(claim_key, replace(stored_claim, status=status))

    def _replace(self, claim_key: ClaimKey, new_claim: ResourceClaim | None) -> Undo:
        old_claim = self._claims.get(claim_key)
        usage_snapshots = []
        old_results = _allocation_results(old_claim)
        new_results = _allocation_results(new_claim)
        if old_results != new_results:
            usage_snapshots = [self._usage.apply_results(old_results, -1), self._usage.apply_results(new_results, 1)]
        self._store(claim_key, new_claim)

        def undo() -> None:
            for usage_snapshot in reversed(usage_snapshots):
                self._usage.undo(usage_snapshot)
            self._store(claim_key, old_claim)

        return undo

    def _store(self, claim_key: ClaimKey, claim: ResourceClaim | None) -> None:
        old_claim = self._claims.get(claim_key)
        for uid in _related_pod_uids(old_claim):
            self._keys_by_pod_uid[uid].discard(claim_key)
        for uid in _related_pod_uids(claim):
            self._keys_by_pod_uid[uid].add(claim_key)
        if claim is None:
            self._claims.pop(claim_key, None)
        else:
            self._claims[claim_key] = claim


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


def undo_all(undo_steps: list[Undo]) -> None:
    """Run undo steps, the latest first."""
    for undo_step in reversed(undo_steps):
        undo_step()


def _noop() -> None:
    return
