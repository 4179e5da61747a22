"""Search traces, which record why devices were rejected."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.dra.devices import DeviceId, ParsedDevice
from kschedctl.control_plane.scheduler.dra.pools import PoolView
from kschedctl.control_plane.scheduler.dra.requests import ExactRequest
from kschedctl.objects.grouping import group_pairs

IN_USE = "in use by another claim"
"""The reason for devices allocated to other pods. The holders are looked up later from the claims."""

DeviceLocation = tuple[int, int]
"""`(pool index, device index)`, which is the same on every equivalent node."""

RejectionReason = str | Callable[[PoolView, ParsedDevice], str]
"""A rejection reason, or a function that builds it if the text differs between equivalent nodes."""


class SelectorMismatch(Struct, frozen=True):
    """The `RejectionReason` for a device that a selector does not match."""

    describe: Callable[[PoolView, ParsedDevice], str]

    def __call__(self, pool: PoolView, device: ParsedDevice) -> str:
        """Describe the mismatch."""
        return self.describe(pool, device)


class Contention(Struct, frozen=True):
    """The `RejectionReason` for a shortage caused by the allocated devices at `blocker_indexes` in the same pool."""

    text: str
    blocker_indexes: tuple[int, ...]

    def __call__(self, pool: PoolView, device: ParsedDevice) -> str:
        """Describe the shortage."""
        return self.text


class RejectedDevices(Struct, frozen=True):
    """Devices that were rejected for one reason."""

    reason: str
    devices: tuple[DeviceId, ...]


class RequestTrace(Struct, frozen=True):
    """The devices that one request or subrequest tried on a node."""

    request: ExactRequest
    placed: tuple[DeviceId, ...]
    """Devices that were placed at least once, even if the search later backtracked."""
    rejected: tuple[tuple[DeviceId, str], ...]
    """The first rejection reason for each device."""
    unselected: frozenset[DeviceId] = frozenset()
    """The devices that a selector does not match, if another device matches."""
    blocked_by: tuple[tuple[DeviceId, DeviceId], ...] = ()
    """Pairs of a rejected device and an allocated device, possibly the same one, that makes it unavailable."""
    required: tuple[DeviceId, ...] = ()
    """The matching devices, if the request needs all of them."""

    @property
    def rejections(self) -> tuple[RejectedDevices, ...]:
        """The devices that were never placed, grouped by reason in the order tried."""
        return self._by_reason(placed=False)

    @property
    def conflicts(self) -> tuple[RejectedDevices, ...]:
        """The devices that were placed at some point but conflicted with other choices."""
        return self._by_reason(placed=True)

    def _by_reason(self, *, placed: bool) -> tuple[RejectedDevices, ...]:
        devices_by_reason = group_pairs(
            (reason, device) for device, reason in self.rejected if (device in self.placed) is placed
        )
        return tuple(RejectedDevices(reason, tuple(devices)) for reason, devices in devices_by_reason.items())


class _TriedDevices(Struct):
    placed: dict[DeviceLocation, None] = field(default_factory=dict)
    rejected: dict[DeviceLocation, RejectionReason] = field(default_factory=dict)
    required: Sequence[DeviceLocation] = ()


class SearchTrace(Struct):
    """The devices that each request tried, in search order. Valid for all equivalent nodes."""

    _tried_by_request: dict[ExactRequest, _TriedDevices] = field(default_factory=dict)

    def record_rejected(self, request: ExactRequest, location: DeviceLocation, reason: RejectionReason) -> None:
        """Record why a device was rejected."""
        self._tried_by_request.setdefault(request, _TriedDevices()).rejected.setdefault(location, reason)

    def record_required(self, request: ExactRequest, locations: Sequence[DeviceLocation]) -> None:
        """Record the devices of a request with `allocationMode: All`."""
        self._tried_by_request.setdefault(request, _TriedDevices()).required = locations

    def record_placed(self, request: ExactRequest, location: DeviceLocation) -> None:
        """Record that a device was placed."""
        self._tried_by_request.setdefault(request, _TriedDevices()).placed[location] = None

    def resolve(self, pools: Sequence[PoolView]) -> Iterator[RequestTrace]:
        """Resolve the trace to the devices of a node with these pools."""
        for request, tried in self._tried_by_request.items():
            rejections = tried.rejected.items()
            placed = tuple(device_at(pools, location) for location in tried.placed)
            rejected = tuple(
                (device_at(pools, location), _reason_text(pools, location, reason)) for location, reason in rejections
            )
            # The other reasons are selector mismatches and pool problems, which prove no match.
            any_device_matched = bool(placed) or any(isinstance(reason, str | Contention) for _, reason in rejections)
            unselected = frozenset(
                device_at(pools, location)
                for location, reason in rejections
                if any_device_matched and isinstance(reason, SelectorMismatch)
            )
            blocked_by = tuple(
                (device_at(pools, location), device_at(pools, (location[0], blocker)))
                for location, reason in rejections
                for blocker in _blocker_indexes(location, reason)
            )
            required = tuple(device_at(pools, location) for location in tried.required)
            yield RequestTrace(request, placed, rejected, unselected, blocked_by, required)


def _blocker_indexes(location: DeviceLocation, reason: RejectionReason) -> tuple[int, ...]:
    if isinstance(reason, Contention):
        return reason.blocker_indexes
    return (location[1],) if reason == IN_USE else ()


def device_at(pools: Sequence[PoolView], location: DeviceLocation) -> DeviceId:
    """Resolve a position to a device on a node with these pools."""
    pool = pools[location[0]]
    return DeviceId(pool.id.driver, pool.id.name, pool.devices[location[1]][1].name)


def _reason_text(pools: Sequence[PoolView], location: DeviceLocation, reason: RejectionReason) -> str:
    if isinstance(reason, str):
        return reason
    pool = pools[location[0]]
    return reason(pool, pool.devices[location[1]][1])
