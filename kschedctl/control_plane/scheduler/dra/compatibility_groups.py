"""Compatibility groups, which restrict the devices that may consume one counter set together."""

from __future__ import annotations

from collections.abc import Hashable, Mapping

from msgspec import Struct

from kschedctl.control_plane.scheduler.dra.devices import ParsedDevice
from kschedctl.control_plane.scheduler.dra.pools import CounterPool
from kschedctl.control_plane.scheduler.dra.usage import PoolUsage


class CounterSetGroups(Struct, frozen=True):
    """The compatibility state of the devices that consume one counter set."""

    has_groups: bool
    """Whether they have groups. Devices with and without groups are incompatible."""
    common_groups: frozenset[str]
    """The groups that all of the devices belong to."""

    def is_compatible(self, groups: frozenset[str]) -> bool:
        """Return whether a device of these groups can join them."""
        return not self.common_groups.isdisjoint(groups) if self.has_groups else not groups

    def with_device(self, groups: frozenset[str]) -> CounterSetGroups:
        """Add a device. An invalid mix of grouped and ungrouped devices leaves the state unchanged."""
        return CounterSetGroups(True, self.common_groups & groups) if self.has_groups and groups else self


GroupsInUse = Mapping[str, CounterSetGroups]
"""The compatibility state of each counter set."""


def groups_in_use(counter_pool: CounterPool, usage: PoolUsage) -> GroupsInUse:
    """Return the compatibility state of a counter book's allocated devices."""
    by_counter_set: dict[str, CounterSetGroups] = {}
    for device in counter_pool.devices:
        if usage.is_used(device.name):
            for counter_set_name, groups in device.compatibility_groups.items():
                by_counter_set[counter_set_name] = _with_device(by_counter_set.get(counter_set_name), groups)
    return by_counter_set


class CompatibilityTracker:
    """The compatibility state during one search, undone in reverse order."""

    def __init__(self) -> None:
        self._groups_by_counter_set: dict[tuple[Hashable, str], CounterSetGroups] = {}
        self._undo_stack: list[dict[tuple[Hashable, str], CounterSetGroups]] = []

    def add_device(self, counter_pool: CounterPool, device: ParsedDevice, allocated_groups: GroupsInUse) -> str:
        """Add a device to its counter sets. Return why it is incompatible, or an empty string."""
        updated_groups = dict(self._groups_by_counter_set)
        for counter_set_name, groups in device.compatibility_groups.items():
            key = (counter_pool.key, counter_set_name)
            set_groups = updated_groups.get(key, allocated_groups.get(counter_set_name))
            if set_groups is not None and not set_groups.is_compatible(groups):
                return f"no compatibility group in common with the devices that use counter set {counter_set_name}"
            updated_groups[counter_pool.key, counter_set_name] = _with_device(set_groups, groups)
        self._undo_stack.append(self._groups_by_counter_set)
        self._groups_by_counter_set = updated_groups
        return ""

    def undo_last(self) -> None:
        """Undo the last `add_device`."""
        self._groups_by_counter_set = self._undo_stack.pop()


def _with_device(set_groups: CounterSetGroups | None, groups: frozenset[str]) -> CounterSetGroups:
    return CounterSetGroups(bool(groups), groups) if set_groups is None else set_groups.with_device(groups)
