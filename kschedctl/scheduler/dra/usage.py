"""Allocated devices, and the consumed capacity of shared ones."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from msgspec import Struct, field

from kschedctl.errors import InputError
from kschedctl.objects.dra import DeviceAllocationResult, ResourceClaim
from kschedctl.objects.quantity import QuantityError, parse_quantity
from kschedctl.scheduler.cache.change_log import ChangeLog
from kschedctl.scheduler.dra.devices import PoolId, without_domain
from kschedctl.scheduler.dra.features import Features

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

    def with_result(self, result: DeviceAllocationResult, sign: int, features: Features) -> PoolUsage:
        """Return the usage with one result added (+1) or taken away (-1)."""
        name = result.device
        if not (features.consumable_capacity and result.share_id is not None):
            exclusive = self.exclusive | {name} if sign > 0 else self.exclusive - {name}
            return PoolUsage(exclusive, self.shared, self.consumed)
        shared = _adjusted_counts(self.shared, name, sign)
        if result.consumed_capacity is None:
            return PoolUsage(self.exclusive, shared, self.consumed)
        totals = dict(self.consumed.get(name, {}))
        amounts = result.consumed_capacity
        if features.allocator_rules.driver_domain_is_implied:
            amounts = without_domain(amounts, result.driver)
        for capacity, amount in amounts.items():
            totals[capacity] = totals.get(capacity, 0) + sign * parse_quantity(amount).nano
        consumed = {**self.consumed, name: totals}
        if name not in shared and not any(totals.values()):
            del consumed[name]
        return PoolUsage(self.exclusive, shared, consumed)


EMPTY_USAGE = PoolUsage()


class UsageSnapshot(Struct, frozen=True):
    """The previous usage of the pools that a change touched."""

    previous_usage: tuple[tuple[PoolId, PoolUsage], ...]


class DeviceUsage(Struct):
    """The devices held by all allocated ResourceClaims in a cluster."""

    features: Features
    changes: ChangeLog[PoolId] = field(default_factory=lambda: ChangeLog(_MAX_CHANGES))
    """A log of changed pools, including by undo, for cache invalidation."""
    _pools: dict[PoolId, PoolUsage] = field(default_factory=dict)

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
        return self._pools.get(pool, EMPTY_USAGE)

    def apply_results(self, results: Iterable[DeviceAllocationResult], sign: int) -> UsageSnapshot:
        """Add (+1) or remove (-1) allocation results. Return a mark for `undo`, which is last in, first out."""
        previous_usage: dict[PoolId, PoolUsage] = {}
        for result in results:
            if result.admin_access:
                continue
            pool = PoolId(result.driver, result.pool)
            old = self.pool_usage(pool)
            previous_usage.setdefault(pool, old)
            self._pools[pool] = old.with_result(result, sign, self.features)
        self.changes.extend(previous_usage)
        return UsageSnapshot(tuple(previous_usage.items()))

    def undo(self, snapshot: UsageSnapshot) -> None:
        """Undo the change that returned `snapshot`."""
        for pool, usage in snapshot.previous_usage:
            self._pools[pool] = usage
            self.changes.append(pool)


def negative_consumption_error(claim: ResourceClaim) -> str:
    """Return kube-scheduler's error for a claim's first negative `consumedCapacity`, or ""."""
    for result in claim.status.allocation.devices.results if claim.status.allocation else ():
        if result.admin_access or result.share_id is None:
            continue
        for name, amount in (result.consumed_capacity or {}).items():
            if parse_quantity(amount).nano < 0:
                text = f'consumed capacity "{name}" must not be negative, got {parse_quantity(amount)}'
                return f"claim {claim.full_name}, device {result.device}: {text}"
    return ""


def _adjusted_counts(counts: Mapping[str, int], name: str, sign: int) -> Mapping[str, int]:
    new = dict(counts)
    new[name] = new.get(name, 0) + sign
    if not new[name]:
        del new[name]
    return new
