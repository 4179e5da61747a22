"""Allocated devices, and the consumed capacity of shared ones."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.change_log import ChangeLog
from kschedctl.control_plane.scheduler.dra.devices import PoolId, without_domain
from kschedctl.control_plane.scheduler.dra.features import Features
from kschedctl.errors import InputError
from kschedctl.objects.dra import DeviceAllocationResult, ResourceClaim
from kschedctl.objects.quantity import QuantityError, parse_quantity

_MAX_CHANGES: Final = 1024


class PoolUsage(Struct, frozen=True, eq=False):
    """The allocations in one pool. It is immutable, so undo only has to restore the old value."""

    exclusive: frozenset[str] = frozenset()
    """Exclusively allocated devices. If two claims hold one device, releasing either frees it."""
    shared: Mapping[str, int] = field(default_factory=dict)
    """The number of claims that share each device, by device name."""
    consumed: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    """Device -> capacity -> consumed nano units."""

    def is_used(self, device: str) -> bool:
        """Return whether a claim has the device or a share of it."""
        return device in self.exclusive or device in self.shared or device in self.consumed

    def with_result(self, device_result: DeviceAllocationResult, sign: int, features: Features) -> PoolUsage:
        """Return the usage with one result added (+1) or taken away (-1)."""
        name = device_result.device
        if not (features.consumable_capacity and device_result.share_id is not None):
            exclusive_devices = self.exclusive | {name} if sign > 0 else self.exclusive - {name}
            return PoolUsage(exclusive_devices, self.shared, self.consumed)
        share_counts = _adjusted_counts(self.shared, name, sign)
        if device_result.consumed_capacity is None:
            return PoolUsage(self.exclusive, share_counts, self.consumed)
        consumed_totals = dict(self.consumed.get(name, {}))
        consumed_amounts = device_result.consumed_capacity
        if features.allocator_rules.driver_domain_is_implied:
            consumed_amounts = without_domain(consumed_amounts, device_result.driver)
        for capacity_name, amount in consumed_amounts.items():
            consumed_totals[capacity_name] = consumed_totals.get(capacity_name, 0) + sign * parse_quantity(amount).nano
        consumed_by_device = {**self.consumed, name: consumed_totals}
        if name not in share_counts and not any(consumed_totals.values()):
            del consumed_by_device[name]
        return PoolUsage(self.exclusive, share_counts, consumed_by_device)


EMPTY_USAGE = PoolUsage()


class UsageSnapshot(Struct, frozen=True):
    """The previous usage of the pools that a change touched."""

    previous_usage: tuple[tuple[PoolId, PoolUsage], ...]


class DeviceUsage(Struct):
    """The devices held by all allocated ResourceClaims in a cluster."""

    features: Features
    changes: ChangeLog[PoolId] = field(default_factory=lambda: ChangeLog(_MAX_CHANGES))
    """A log of changed pools, including by undo, for cache invalidation."""
    _usage_by_pool: dict[PoolId, PoolUsage] = field(default_factory=dict)

    @classmethod
    def from_claims(cls, features: Features, claims: Iterable[ResourceClaim]) -> DeviceUsage:
        """Sum the allocations of these claims, reserved or not. Raise InputError for an invalid quantity."""
        usage = cls(features)
        for claim in claims:
            if claim.status.allocation is None:
                continue
            try:
                usage.apply_results(claim.status.allocation.devices.results, 1)
            except QuantityError as error:
                raise InputError(f"ResourceClaim {claim.full_name}: {error}") from error
        return usage

    def pool_usage(self, pool: PoolId) -> PoolUsage:
        """Return the usage of one pool."""
        return self._usage_by_pool.get(pool, EMPTY_USAGE)

    def apply_results(self, device_results: Iterable[DeviceAllocationResult], sign: int) -> UsageSnapshot:
        """Add (+1) or remove (-1) allocation results. Return a mark for `undo`, which is last in, first out."""
        previous_usage: dict[PoolId, PoolUsage] = {}
        for device_result in device_results:
            if device_result.admin_access:
                continue
            pool = PoolId(device_result.driver, device_result.pool)
            old_usage = self.pool_usage(pool)
            previous_usage.setdefault(pool, old_usage)
            self._usage_by_pool[pool] = old_usage.with_result(device_result, sign, self.features)
        self.changes.extend(previous_usage)
        return UsageSnapshot(tuple(previous_usage.items()))

    def undo(self, snapshot: UsageSnapshot) -> None:
        """Undo the change that returned `snapshot`."""
        for pool, usage in snapshot.previous_usage:
            self._usage_by_pool[pool] = usage
            self.changes.append(pool)


def negative_consumption_error(claim: ResourceClaim) -> str:
    """Return kube-scheduler's error for a claim's first negative `consumedCapacity`, or ""."""
    for device_result in claim.status.allocation.devices.results if claim.status.allocation else ():
        if device_result.admin_access or device_result.share_id is None:
            continue
        for name, amount in (device_result.consumed_capacity or {}).items():
            if parse_quantity(amount).nano < 0:
                error_text = f'consumed capacity "{name}" must not be negative, got {parse_quantity(amount)}'
                return f"claim {claim.full_name}, device {device_result.device}: {error_text}"
    return ""


def _adjusted_counts(counts: Mapping[str, int], name: str, sign: int) -> Mapping[str, int]:
    updated_counts = dict(counts)
    updated_counts[name] = updated_counts.get(name, 0) + sign
    if not updated_counts[name]:
        del updated_counts[name]
    return updated_counts
