"""Counters that the devices of a pool share."""

from __future__ import annotations

from collections.abc import Hashable

from kschedctl.dra.capacity import nano_text
from kschedctl.dra.compatibility import GroupsInUse, in_use
from kschedctl.dra.devices import DeviceEntry
from kschedctl.dra.pools import CounterBook, PoolView
from kschedctl.dra.rules import AllocatorRules
from kschedctl.dra.usage import PoolUsage

Counters = dict[str, dict[str, int]]
"""Counter set -> counter -> nano units."""


def available(book: CounterBook, usage: PoolUsage, rules: AllocatorRules) -> Counters:
    """Return a book's counters minus what allocated devices consume. Amounts may be negative."""
    left = {name: dict(values) for name, values in book.sets.items()}
    for device in book.devices:
        if not device.counters or not _holds_counters(device.name, usage, rules):
            continue
        for set_name, values in device.counters:
            for counter, amount in values:
                if counter in left.get(set_name, {}):
                    left[set_name][counter] -= amount
    return left


def counter_users(
    device: DeviceEntry, view: PoolView, left: Counters, usage: PoolUsage, rules: AllocatorRules
) -> tuple[int, ...]:
    """Return the indexes of a pool's allocated devices that consume a counter of which `device` needs more."""
    short = {
        key for key, amount in _amounts(device).items() if amount > left.get(key[0], {}).get(key[1], amount)
    }
    return tuple(
        index
        for index, (_, other) in enumerate(view.devices)
        if _holds_counters(other.name, usage, rules) and not short.isdisjoint(_amounts(other))
    )


def _amounts(device: DeviceEntry) -> dict[tuple[str, str], int]:
    return {(name, counter): amount for name, values in device.counters for counter, amount in values}


def _holds_counters(device: str, usage: PoolUsage, rules: AllocatorRules) -> bool:
    return usage.is_used(device) if rules.shared_devices_hold_counters else device in usage.exclusive


class AvailableCounters:
    """The counters available at the start of a cycle, cached by book key."""

    def __init__(self) -> None:
        self._by_key: dict[Hashable, Counters] = {}
        self._groups: dict[Hashable, GroupsInUse] = {}

    def of(self, book: CounterBook, usage: PoolUsage, rules: AllocatorRules) -> Counters:
        """Return the available counters for a book."""
        known = self._by_key.get(book.key)
        if known is None:
            known = self._by_key[book.key] = available(book, usage, rules)
        return known

    def groups_of(self, book: CounterBook, usage: PoolUsage) -> GroupsInUse:
        """Return the compatibility groups in use for a book."""
        known = self._groups.get(book.key)
        if known is None:
            known = self._groups[book.key] = in_use(book, usage)
        return known


class TakenCounters:
    """The counters consumed during one search. Some versions do not release them all on backtracking."""

    def __init__(self) -> None:
        self._by_key: dict[Hashable, Counters] = {}

    def take(self, book: CounterBook, device: DeviceEntry, left: Counters) -> str:
        """Consume a device's counters. If one is insufficient, consume nothing and return the reason."""
        self._add(book, device, 1)
        totals = self._by_key[book.key]
        for set_name, counters in left.items():
            for counter, amount in counters.items():
                missing = totals.get(set_name, {}).get(counter, 0) - amount
                if missing > 0:
                    self._add(book, device, -1)
                    needed = _amounts(device).get((set_name, counter), 0)
                    if not needed:
                        return f"shared counter {set_name}/{counter} is overcommitted"
                    free = nano_text(max(0, needed - missing))
                    return f"needs {nano_text(needed)} of shared counter {set_name}/{counter}, {free} free"
        return ""

    def give_back(self, book: CounterBook, device: DeviceEntry) -> None:
        """Release a device's counters."""
        self._add(book, device, -1)

    def _add(self, book: CounterBook, device: DeviceEntry, sign: int) -> None:
        totals = self._by_key.setdefault(book.key, {})
        for set_name, counters in device.counters:
            values = totals.setdefault(set_name, {})
            for counter, amount in counters:
                values[counter] = values.get(counter, 0) + sign * amount
