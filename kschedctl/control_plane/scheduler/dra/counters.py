"""Counters that the devices of a pool share."""

from __future__ import annotations

from collections.abc import Hashable

from kschedctl.control_plane.scheduler.dra.capacity import format_nano
from kschedctl.control_plane.scheduler.dra.compatibility_groups import GroupsInUse, groups_in_use
from kschedctl.control_plane.scheduler.dra.devices import ParsedDevice
from kschedctl.control_plane.scheduler.dra.pools import CounterPool, PoolView
from kschedctl.control_plane.scheduler.dra.usage import PoolUsage
from kschedctl.control_plane.scheduler.dra.version_rules import AllocatorRules

Counters = dict[str, dict[str, int]]
"""Counter set -> counter -> nano units."""


def available_counters(counter_pool: CounterPool, usage: PoolUsage, rules: AllocatorRules) -> Counters:
    """Return a book's counters minus what allocated devices consume. Amounts may be negative."""
    remaining_counters = {set_name: dict(amounts) for set_name, amounts in counter_pool.counter_sets.items()}
    for device in counter_pool.devices:
        if not device.consumes_counters or not _holds_counters(device.name, usage, rules):
            continue
        for set_name, counter_amounts in device.consumes_counters:
            for counter, amount in counter_amounts:
                if counter in remaining_counters.get(set_name, {}):
                    remaining_counters[set_name][counter] -= amount
    return remaining_counters


def competing_device_indexes(
    device: ParsedDevice, pool: PoolView, remaining_counters: Counters, usage: PoolUsage, rules: AllocatorRules
) -> tuple[int, ...]:
    """Return the indexes of a pool's allocated devices that consume a counter of which `device` needs more."""
    exhausted_counters = {
        counter_key
        for counter_key, amount in _counter_consumption(device).items()
        if amount > remaining_counters.get(counter_key[0], {}).get(counter_key[1], amount)
    }
    return tuple(
        index
        for index, (_, other_device) in enumerate(pool.devices)
        if _holds_counters(other_device.name, usage, rules)
        and not exhausted_counters.isdisjoint(_counter_consumption(other_device))
    )


def _counter_consumption(device: ParsedDevice) -> dict[tuple[str, str], int]:
    return {(set_name, name): amount for set_name, amounts in device.consumes_counters for name, amount in amounts}


def _holds_counters(device: str, usage: PoolUsage, rules: AllocatorRules) -> bool:
    return usage.is_used(device) if rules.shared_devices_hold_counters else device in usage.exclusive


class AvailableCounters:
    """The counters available at the start of a cycle, cached by book key."""

    def __init__(self) -> None:
        self._available_by_pool: dict[Hashable, Counters] = {}
        self._groups_by_pool: dict[Hashable, GroupsInUse] = {}

    def for_pool(self, counter_pool: CounterPool, usage: PoolUsage, rules: AllocatorRules) -> Counters:
        """Return the available counters for a book."""
        counters = self._available_by_pool.get(counter_pool.key)
        if counters is None:
            counters = self._available_by_pool[counter_pool.key] = available_counters(counter_pool, usage, rules)
        return counters

    def compatibility_groups(self, counter_pool: CounterPool, usage: PoolUsage) -> GroupsInUse:
        """Return the compatibility groups in use for a book."""
        groups = self._groups_by_pool.get(counter_pool.key)
        if groups is None:
            groups = self._groups_by_pool[counter_pool.key] = groups_in_use(counter_pool, usage)
        return groups


class ConsumedCounters:
    """The counters consumed during one search. Some versions do not release them all on backtracking."""

    def __init__(self) -> None:
        self._consumed_by_pool: dict[Hashable, Counters] = {}

    def consume(self, counter_pool: CounterPool, device: ParsedDevice, remaining_counters: Counters) -> str:
        """Consume a device's counters. If one is insufficient, consume nothing and return the reason."""
        self._add(counter_pool, device, 1)
        consumed_totals = self._consumed_by_pool[counter_pool.key]
        for set_name, counters in remaining_counters.items():
            for counter, amount in counters.items():
                shortfall = consumed_totals.get(set_name, {}).get(counter, 0) - amount
                if shortfall > 0:
                    self._add(counter_pool, device, -1)
                    needed = _counter_consumption(device).get((set_name, counter), 0)
                    if not needed:
                        return f"shared counter {set_name}/{counter} is overcommitted"
                    free_quantity = format_nano(max(0, needed - shortfall))
                    return f"needs {format_nano(needed)} of shared counter {set_name}/{counter}, {free_quantity} free"
        return ""

    def release(self, counter_pool: CounterPool, device: ParsedDevice) -> None:
        """Release a device's counters."""
        self._add(counter_pool, device, -1)

    def _add(self, counter_pool: CounterPool, device: ParsedDevice, sign: int) -> None:
        consumed_totals = self._consumed_by_pool.setdefault(counter_pool.key, {})
        for set_name, counters in device.consumes_counters:
            counter_amounts = consumed_totals.setdefault(set_name, {})
            for counter, amount in counters:
                counter_amounts[counter] = counter_amounts.get(counter, 0) + sign * amount
