"""Compatibility groups, which restrict the devices that may consume one counter set together."""

from __future__ import annotations

from collections.abc import Hashable, Mapping

from msgspec import Struct

from kschedctl.dra.devices import DeviceEntry
from kschedctl.dra.pools import CounterBook
from kschedctl.dra.usage import PoolUsage


class Companions(Struct, frozen=True):
    """The compatibility state of the devices that consume one counter set."""

    grouped: bool
    """Whether they have groups. Devices with and without groups are incompatible."""
    common: frozenset[str]
    """The groups that all of the devices belong to."""

    def admit(self, groups: frozenset[str]) -> bool:
        """Return whether a device of these groups can join them."""
        return not self.common.isdisjoint(groups) if self.grouped else not groups

    def joined(self, groups: frozenset[str]) -> Companions:
        """Add a device. An invalid mix of grouped and ungrouped devices leaves the state unchanged."""
        return Companions(True, self.common & groups) if self.grouped and groups else self


GroupsInUse = Mapping[str, Companions]
"""The compatibility state of each counter set."""


def in_use(book: CounterBook, usage: PoolUsage) -> GroupsInUse:
    """Return the compatibility state of a counter book's allocated devices."""
    found: dict[str, Companions] = {}
    for device in book.devices:
        if usage.is_used(device.name):
            for name, groups in device.groups.items():
                found[name] = _with(found.get(name), groups)
    return found


class TakenGroups:
    """The compatibility state during one search, undone in reverse order."""

    def __init__(self) -> None:
        self._now: dict[tuple[Hashable, str], Companions] = {}
        self._before: list[dict[tuple[Hashable, str], Companions]] = []

    def take(self, book: CounterBook, device: DeviceEntry, held: GroupsInUse) -> str:
        """Add a device to its counter sets. Return why it is incompatible, or an empty string."""
        changed = dict(self._now)
        for name, groups in device.groups.items():
            companions = changed.get((book.key, name), held.get(name))
            if companions is not None and not companions.admit(groups):
                return f"no compatibility group in common with the devices that use counter set {name}"
            changed[book.key, name] = _with(companions, groups)
        self._before.append(self._now)
        self._now = changed
        return ""

    def give_back(self) -> None:
        """Undo the last `take`."""
        self._now = self._before.pop()


def _with(companions: Companions | None, groups: frozenset[str]) -> Companions:
    return Companions(bool(groups), groups) if companions is None else companions.joined(groups)
