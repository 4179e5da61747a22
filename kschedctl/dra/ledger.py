"""The claims of a cluster and the devices that they hold, with undo."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from types import MappingProxyType

import msgspec
from msgspec import Struct

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.dra.allocator import Allocator
from kschedctl.dra.classes import ClassIndex
from kschedctl.dra.devices import SliceCompiler
from kschedctl.dra.extended import is_special
from kschedctl.dra.features import Features
from kschedctl.dra.pools import SliceIndex
from kschedctl.dra.usage import DeviceUsage, negative_consumption
from kschedctl.objects.resource import (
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


class Devices(Struct, frozen=True):
    """The cluster's ResourceSlices, DeviceClasses and DeviceTaintRules."""

    slices: Iterable[ResourceSlice]
    classes: ClassIndex
    rules: Iterable[DeviceTaintRule] = ()


class ClaimLedger:
    """All ResourceClaims, and an allocator that tracks the devices allocated to them."""

    def __init__(
        self,
        devices: Devices,
        claims: Iterable[ResourceClaim] = (),
        *,
        features: Features,
    ) -> None:
        self.features = features
        self.in_flight: set[ClaimKey] = set()
        self.classes = devices.classes
        self._claims: dict[ClaimKey, ResourceClaim] = {}
        self._of_pod: dict[str, set[ClaimKey]] = defaultdict(set)
        for claim in claims:
            self._put((claim.namespace, claim.name), claim)
        self._usage = DeviceUsage.of_claims(features, self._claims.values())
        checks = features.consumable_capacity and features.allocator.rejects_negative_amounts
        self._negative = [key for key, c in self._claims.items() if negative_consumption(c)] if checks else []
        compiler = SliceCompiler(features, tuple(devices.rules))
        listed = sorted(devices.slices, key=lambda item: item.name)
        slices = SliceIndex(features, [compiler.compile(item) for item in listed])
        self.allocator = Allocator(features, slices, self._usage, self.classes.find)

    @property
    def claims(self) -> Mapping[ClaimKey, ResourceClaim]:
        """The current state of all ResourceClaims."""
        return MappingProxyType(self._claims)

    def find(self, namespace: str, name: str) -> ResourceClaim | None:
        """Return one claim as it is now."""
        return self._claims.get((namespace, name))

    def negative_consumption(self) -> str:
        """Return the error for a claim that consumes a negative capacity, in versions that reject it, or ""."""
        texts = (negative_consumption(self._claims[key]) for key in self._negative if key in self._claims)
        return next(filter(None, texts), "")

    def claims_of(self, pod: AdmittedPod) -> list[ResourceClaim]:
        """Return the claims that a pod uses or that were made for it, by name."""
        return [self._claims[key] for key in sorted(self._of_pod.get(pod.uid, ()))]

    def add(self, claim: ResourceClaim) -> Undo:
        """Add or replace a claim."""
        return self._replace((claim.namespace, claim.name), claim)

    def allocate(self, claim: ResourceClaim, allocation: AllocationResult) -> Undo:
        """Record a claim's allocation."""
        return self._with_status(claim, allocation=allocation)

    def reserve(self, claim: ResourceClaim, consumer: ResourceClaimConsumer) -> Undo:
        """Add a consumer to `status.reservedFor`, unless it is already listed."""
        current = self._claims[claim.namespace, claim.name]
        if any(known.uid == consumer.uid for known in current.status.reserved_for):
            return _nothing
        return self._with_status(claim, reserved_for=(*current.status.reserved_for, consumer))

    def unreserve(self, claim: ResourceClaim, uid: str) -> Undo:
        """Remove a consumer from `status.reservedFor`, keeping the allocation."""
        current = self._claims[claim.namespace, claim.name]
        left = tuple(known for known in current.status.reserved_for if known.uid != uid)
        return self._with_status(claim, reserved_for=left)

    def put_in_flight(self, claim: ResourceClaim) -> Undo:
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
        for claim in self.claims_of(pod):
            consumers = claim.status.reserved_for
            left = tuple(consumer for consumer in consumers if consumer.uid != pod.uid)
            owner = claim.metadata.controller
            if owner is not None and owner.uid == pod.uid:
                undo.append(self.delete(claim) if is_special(claim) else self.deallocate(claim))
            elif left != consumers:
                undo.append(self._with_status(claim, reserved_for=left) if left else self.deallocate(claim))
        return lambda: _run(undo)

    def _with_status(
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
        held, wanted = _results(old), _results(new)
        if held != wanted:
            marks = [self._usage.change(held, -1), self._usage.change(wanted, 1)]
        self._put(key, new)

        def undo() -> None:
            for mark in reversed(marks):
                self._usage.undo(mark)
            self._put(key, old)

        return undo

    def _put(self, key: ClaimKey, claim: ResourceClaim | None) -> None:
        old = self._claims.get(key)
        for uid in _pods(old):
            self._of_pod[uid].discard(key)
        for uid in _pods(claim):
            self._of_pod[uid].add(key)
        if claim is None:
            self._claims.pop(key, None)
        else:
            self._claims[key] = claim


def _pods(claim: ResourceClaim | None) -> set[str]:
    """Return the UIDs of a claim's consumers and its owner."""
    if claim is None:
        return set()
    owner = claim.metadata.controller
    consumers = {consumer.uid for consumer in claim.status.reserved_for}
    return consumers if owner is None else {*consumers, owner.uid}


def _results(claim: ResourceClaim | None) -> tuple[DeviceAllocationResult, ...]:
    allocation = claim.status.allocation if claim is not None else None
    return allocation.devices.results if allocation is not None else ()


def _run(undo: list[Undo]) -> None:
    for step in reversed(undo):
        step()


def _nothing() -> None:
    return
