"""Symmetry pruning: the search tries only one of several interchangeable devices.

If a branch fails with one device, it fails with an equivalent one. This holds only if backtracking leaves no
stale state and device order affects nothing but which solution is found first.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Sequence

from kschedctl.dra.requests import ExactRequest, ParsedClaim
from kschedctl.dra.search_state import CandidateDevice
from kschedctl.dra.selector_cache import SelectorCache
from kschedctl.dra.version_rules import AllocatorRules, DistinctValues


def is_pruning_safe(
    claims: Sequence[ParsedClaim], devices: Iterable[CandidateDevice], rules: AllocatorRules
) -> bool:
    """Return whether symmetry pruning is safe for these claims and devices."""
    constrained = False
    loses_distinct_values = rules.distinct_values is DistinctValues.LAST_OF_EACH_REQUEST
    for claim in claims:
        all_mode_requests = [
            alternative for alternative in _all_alternatives(claim) if alternative.all_devices
        ]
        if loses_distinct_values and any(spec.distinct_attribute is not None for spec in claim.constraints):
            return False  # the allocator loses the values of devices that are still placed
        if all_mode_requests and claim.constraints:
            return False  # error or plain failure, depending on which device comes first
        if rules.confuses_all_mode_subrequests and any(
            alternative.index for alternative in all_mode_requests
        ):
            return False  # after the first device, the allocator continues with the first alternative
        constrained |= bool(claim.constraints)
    if rules.refusals_leave_no_trace:
        return True
    return not any(_may_leak_counters(candidate, constrained=constrained) for candidate in devices)


def equivalence_key(
    selection: SelectorCache, candidate: CandidateDevice, holders: frozenset[int]
) -> Hashable | None:
    """Return a key that is equal for interchangeable devices, or None if the device is unique.

    `holders` are the claims that hold the device in this search.

    Raises:
        UnsupportedError: A selector uses an unsupported CEL feature.
    """
    device, usage = candidate.device, candidate.usage
    if device.is_shareable or device.name in usage.consumed or device.name in usage.shared:
        return None
    counters = candidate.pool.counter_pools.get(candidate.slice.name) if device.consumes_counters else None
    return (selection.equivalence_id(device), counters, device.name in usage.exclusive, holders)


def _all_alternatives(claim: ParsedClaim) -> Iterable[ExactRequest]:
    return (alternative for request in claim.requests for alternative in request.asks)


def _may_leak_counters(candidate: CandidateDevice, *, constrained: bool) -> bool:
    """Return whether a failed attempt with this device could leak counters."""
    device = candidate.device
    return bool(device.consumes_counters) and (constrained or device.is_shareable or bool(device.taints))
