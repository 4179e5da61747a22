"""Symmetry pruning: the search tries only one of several interchangeable devices.

If a branch fails with one device, it fails with an equivalent one. This holds only if backtracking leaves no
stale state and device order affects nothing but which solution is found first.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence

from kschedctl.dra.attempt import DevicePosition
from kschedctl.dra.requests import Ask, ClaimAsk
from kschedctl.dra.rules import AllocatorRules, DistinctValues
from kschedctl.dra.selection import Selection


def order_is_indifferent(
    claims: Sequence[ClaimAsk], devices: Iterable[DevicePosition], rules: AllocatorRules
) -> bool:
    """Return whether symmetry pruning is safe for these claims and devices."""
    constrained = False
    forgets = rules.distinct_values is DistinctValues.LAST_OF_EACH_REQUEST
    for claim in claims:
        wants_all = [ask for ask in _asks(claim) if ask.all_devices]
        if forgets and any(spec.distinct_attribute is not None for spec in claim.constraints):
            return False  # the allocator loses the values of devices that are still placed
        if wants_all and claim.constraints:
            return False  # error or plain failure, depending on which device comes first
        if rules.alternatives_are_mixed_up and any(ask.index for ask in wants_all):
            return False  # after the first device, the allocator continues with the first alternative
        constrained |= bool(claim.constraints)
    if rules.refusals_leave_no_trace:
        return True
    return not any(_leaves_counters_taken(position, constrained=constrained) for position in devices)


def likeness(selection: Selection, position: DevicePosition, holders: frozenset[int]) -> Hashable | None:
    """Return a key that is equal for interchangeable devices, or None if the device is unique.

    `holders` are the claims that hold the device in this search.

    Raises:
        UnsupportedError: A selector uses an unsupported CEL feature.
    """
    device, usage = position.device, position.usage
    if device.multi or device.name in usage.consumed or device.name in usage.shared:
        return None
    counters = position.view.books.get(position.slice.name) if device.counters else None
    return (selection.aspect(device), counters, device.name in usage.exclusive, holders)


def _asks(claim: ClaimAsk) -> Iterable[Ask]:
    return (ask for request in claim.requests for ask in request.asks)


def _leaves_counters_taken(position: DevicePosition, *, constrained: bool) -> bool:
    """Return whether a failed attempt with this device could leak counters."""
    device = position.device
    return bool(device.counters) and (constrained or device.multi or bool(device.taints))
