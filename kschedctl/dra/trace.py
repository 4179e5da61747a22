"""Search traces, which record why devices were rejected."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from msgspec import Struct, field

from kschedctl.dra.devices import DeviceEntry, DeviceId
from kschedctl.dra.pools import PoolView
from kschedctl.dra.requests import Ask

IN_USE = "in use by another claim"
"""The reason for devices allocated to other pods. The holders are looked up later from the claims."""

Place = tuple[int, int]
"""`(pool index, device index)`, which is the same on every equivalent node."""

Reason = str | Callable[[PoolView, DeviceEntry], str]
"""A rejection reason, or a function that builds it if the text differs between equivalent nodes."""


class SelectorMismatch(Struct, frozen=True):
    """The `Reason` for a device that a selector does not match."""

    describe: Callable[[PoolView, DeviceEntry], str]

    def __call__(self, view: PoolView, device: DeviceEntry) -> str:
        """Describe the mismatch."""
        return self.describe(view, device)


class Contention(Struct, frozen=True):
    """The `Reason` for a shortage that the allocated devices at indexes `users` of the same pool cause."""

    text: str
    users: tuple[int, ...]

    def __call__(self, view: PoolView, device: DeviceEntry) -> str:
        """Describe the shortage."""
        return self.text


class RefusedDevices(Struct, frozen=True):
    """Devices that were rejected for one reason."""

    reason: str
    devices: tuple[DeviceId, ...]


class RequestTrace(Struct, frozen=True):
    """The devices that one request or subrequest tried on a node."""

    ask: Ask
    taken: tuple[DeviceId, ...]
    """Devices that were placed at least once, even if the search later backtracked."""
    refused: tuple[tuple[DeviceId, str], ...]
    """The first rejection reason for each device."""
    irrelevant: frozenset[DeviceId] = frozenset()
    """The devices that a selector does not match, if another device matches."""
    blocked_by: tuple[tuple[DeviceId, DeviceId], ...] = ()
    """Pairs of a rejected device and an allocated device, possibly the same one, that makes it unavailable."""
    required: tuple[DeviceId, ...] = ()
    """The matching devices, if the request needs all of them."""

    @property
    def refusals(self) -> tuple[RefusedDevices, ...]:
        """The devices that were never placed, grouped by reason in the order tried."""
        return self._by_reason(taken=False)

    @property
    def conflicts(self) -> tuple[RefusedDevices, ...]:
        """The devices that were placed at some point but conflicted with other choices."""
        return self._by_reason(taken=True)

    def _by_reason(self, *, taken: bool) -> tuple[RefusedDevices, ...]:
        by_reason: dict[str, list[DeviceId]] = {}
        for device, reason in self.refused:
            if (device in self.taken) is taken:
                by_reason.setdefault(reason, []).append(device)
        return tuple(RefusedDevices(reason, tuple(devices)) for reason, devices in by_reason.items())


class _Met(Struct):
    taken: dict[Place, None] = field(default_factory=dict)
    refused: dict[Place, Reason] = field(default_factory=dict)
    required: Sequence[Place] = ()


class SearchTrace(Struct):
    """The devices that each request tried, in search order. Valid for all equivalent nodes."""

    _met: dict[Ask, _Met] = field(default_factory=dict)

    def refuse(self, ask: Ask, place: Place, reason: Reason) -> None:
        """Record why a device was rejected."""
        self._met.setdefault(ask, _Met()).refused.setdefault(place, reason)

    def require(self, ask: Ask, places: Sequence[Place]) -> None:
        """Record the devices of a request with `allocationMode: All`."""
        self._met.setdefault(ask, _Met()).required = places

    def take(self, ask: Ask, place: Place) -> None:
        """Record that a device was placed."""
        self._met.setdefault(ask, _Met()).taken[place] = None

    def on(self, pools: Sequence[PoolView]) -> Iterator[RequestTrace]:
        """Resolve the trace to the devices of a node with these pools."""
        for ask, met in self._met.items():
            taken = tuple(device_at(pools, place) for place in met.taken)
            refused = tuple(
                (device_at(pools, place), _text(pools, place, reason))
                for place, reason in met.refused.items()
            )
            # The other reasons are selector mismatches and pool problems, which prove no match.
            matched = bool(taken) or any(isinstance(why, str | Contention) for why in met.refused.values())
            unselected = (
                p for p, why in met.refused.items() if matched and isinstance(why, SelectorMismatch)
            )
            blocked_by = tuple(
                (device_at(pools, place), device_at(pools, (place[0], user)))
                for place, why in met.refused.items()
                for user in _users(place, why)
            )
            required = tuple(device_at(pools, place) for place in met.required)
            yield RequestTrace(
                ask, taken, refused, frozenset(device_at(pools, p) for p in unselected), blocked_by, required
            )


def _users(place: Place, reason: Reason) -> tuple[int, ...]:
    if isinstance(reason, Contention):
        return reason.users
    return (place[1],) if reason == IN_USE else ()


def device_at(pools: Sequence[PoolView], place: Place) -> DeviceId:
    """Resolve a position to a device on a node with these pools."""
    view = pools[place[0]]
    return DeviceId(view.id.driver, view.id.name, view.devices[place[1]][1].name)


def _text(pools: Sequence[PoolView], place: Place, reason: Reason) -> str:
    if isinstance(reason, str):
        return reason
    view = pools[place[0]]
    return reason(view, view.devices[place[1]][1])
