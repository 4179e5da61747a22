"""The depth-first search for devices on one node.

The order in which devices are tried decides which ones are taken, and which errors are met.

If a branch fails with one device, it fails with an equivalent one. This holds only if backtracking leaves no
stale state and device order affects nothing but which solution is found first.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterable, Iterator, Sequence
from functools import partial

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.dra.cel import format_referenced_attributes
from kschedctl.control_plane.scheduler.dra.cel_problem import CelProblem
from kschedctl.control_plane.scheduler.dra.cel_text import with_optional_field_hint
from kschedctl.control_plane.scheduler.dra.counters import AvailableCounters
from kschedctl.control_plane.scheduler.dra.devices import ParsedDevice
from kschedctl.control_plane.scheduler.dra.errors import AllocationError, NodeAllocationError
from kschedctl.control_plane.scheduler.dra.features import Features
from kschedctl.control_plane.scheduler.dra.node_match import NodeSelectionError
from kschedctl.control_plane.scheduler.dra.node_operations import declares_optional_operations
from kschedctl.control_plane.scheduler.dra.pools import PoolView
from kschedctl.control_plane.scheduler.dra.requests import MAX_DEVICES, ExactRequest, ParsedClaim, RequestSelector
from kschedctl.control_plane.scheduler.dra.search_state import (
    CandidateDevice,
    DevicePlacement,
    SearchState,
    candidate_devices,
)
from kschedctl.control_plane.scheduler.dra.selector_cache import SelectorCache
from kschedctl.control_plane.scheduler.dra.trace import SearchTrace, SelectorMismatch
from kschedctl.control_plane.scheduler.dra.usage import PoolUsage
from kschedctl.control_plane.scheduler.dra.version_rules import AllocatorRules, DistinctValues
from kschedctl.errors import UnsupportedError
from kschedctl.objects.node import Node

MAX_STEPS = 2_000_000
"""The number of placements after which the search gives up. kube-scheduler times out after ten seconds."""


def is_pruning_safe(claims: Sequence[ParsedClaim], devices: Iterable[CandidateDevice], rules: AllocatorRules) -> bool:
    """Return whether symmetry pruning is safe for these claims and devices."""
    has_constraints = False
    loses_distinct_values = rules.distinct_values is DistinctValues.LAST_OF_EACH_REQUEST
    for claim in claims:
        all_mode_requests = [alternative for alternative in _all_alternatives(claim) if alternative.all_devices]
        if loses_distinct_values and any(spec.distinct_attribute is not None for spec in claim.constraints):
            return False  # the allocator loses the values of devices that are still placed
        if all_mode_requests and claim.constraints:
            return False  # error or plain failure, depending on which device comes first
        if rules.confuses_all_mode_subrequests and any(alternative.index for alternative in all_mode_requests):
            return False  # after the first device, the allocator continues with the first alternative
        has_constraints |= bool(claim.constraints)
    if rules.refusals_leave_no_trace:
        return True
    return not any(_may_leak_counters(candidate, has_constraints=has_constraints) for candidate in devices)


def equivalence_key(
    selector_cache: SelectorCache, candidate: CandidateDevice, holding_claims: frozenset[int]
) -> Hashable | None:
    """Return a key that is equal for interchangeable devices, or None if the device is unique.

    `holding_claims` are the claims that hold the device in this search.

    Raises:
        UnsupportedError: A selector uses an unsupported CEL feature.
    """
    device = candidate.device
    usage = candidate.usage
    if device.is_shareable or device.name in usage.consumed or device.name in usage.shared:
        return None
    counters = candidate.pool.counter_pools.get(candidate.slice.name) if device.consumes_counters else None
    return (selector_cache.equivalence_id(device), counters, device.name in usage.exclusive, holding_claims)


def _all_alternatives(claim: ParsedClaim) -> Iterable[ExactRequest]:
    return (alternative for request in claim.requests for alternative in request.asks)


def _may_leak_counters(candidate: CandidateDevice, *, has_constraints: bool) -> bool:
    """Return whether a failed attempt with this device could leak counters."""
    device = candidate.device
    return bool(device.consumes_counters) and (has_constraints or device.is_shareable or bool(device.taints))


class CycleContext(Struct):
    """The state shared by all nodes' searches for one pod."""

    features: Features
    claims: Sequence[ParsedClaim]
    selection: SelectorCache
    counters: AvailableCounters = field(default_factory=AvailableCounters)


class DeviceSearch:
    """One attempt to find devices for all claims on one node."""

    def __init__(
        self,
        cycle: CycleContext,
        node: Node,
        pools: Sequence[PoolView],
        pool_usages: Sequence[PoolUsage],
        trace: SearchTrace | None = None,
    ) -> None:
        self._cycle = cycle
        self._features = cycle.features
        self._rules = cycle.features.allocator_rules
        self._node = node
        self._pools = pools
        self._trace = trace
        self._candidates = list(candidate_devices(pools, pool_usages))
        self._all_mode_devices: dict[ExactRequest, list[CandidateDevice]] = {}
        self._state = SearchState(cycle.claims, cycle.features, cycle.counters, cycle.selection, trace)
        depends_on_order = self._rules.checks_nth_device_capacity and self._features.consumable_capacity
        self._prunes_equivalent = not depends_on_order and is_pruning_safe(cycle.claims, self._candidates, self._rules)
        self._step_count = 0

    def run(self) -> tuple[tuple[DevicePlacement, ...], ...] | None:
        """Return the devices of each claim, or None if there is no solution.

        Raises:
            AllocationError: The pod cannot be scheduled at all.
            UnsupportedError: The search does not end in reasonable time.
        """
        for claim in self._cycle.claims:
            self._validate_claim(claim)
        try:
            return self._state.placements if self._allocate_request(0, 0) else None
        except RecursionError as error:
            raise UnsupportedError(f"the claims on node {self._node.name} request too many devices") from error

    def _validate_claim(self, claim: ParsedClaim) -> None:
        """Validate a claim's requests and list the devices for those with `allocationMode: All`."""
        total_devices = 0
        for request in claim.requests:
            if request.problem:
                raise AllocationError(request.problem)
            min_count = min(self._requested_count(alternative) for alternative in request.asks)
            if self._rules.limit_names_the_request and total_devices + min_count > MAX_DEVICES:
                error_text = f"adding {min_count} devices exceeds the claim limit of {MAX_DEVICES}"
                error_prefix = f"claim {claim.claim.full_name}, request {request.asks[0].request_name}"
                raise AllocationError(f"{error_prefix}: {error_text}, with {total_devices} already accounted for")
            total_devices += min_count
        if total_devices > MAX_DEVICES:
            error_text = f"number of requested devices {total_devices} exceeds the claim limit of {MAX_DEVICES}"
            raise AllocationError(f"claim {claim.claim.full_name}: {error_text}")
        if claim.problem:
            raise AllocationError(claim.problem)

    def _requested_count(self, request: ExactRequest) -> int:
        """Return how many devices a request wants."""
        if request.problem:
            raise AllocationError(request.problem)
        if not request.all_devices:
            return request.count
        devices = self._all_mode_devices.get(request)
        if devices is None:
            devices = self._all_mode_devices[request] = list(self._find_all_devices(request))
        return len(devices)

    def _find_all_devices(self, request: ExactRequest) -> Iterator[CandidateDevice]:
        pool_offset = 0
        selecting_request = self._selecting_request(request)
        for pool in self._pools:
            if not pool.is_usable:
                pool_problem = "currently being updated" if pool.incomplete_reason else "currently invalid"
                error_text = f"asks for all devices, but resource pool {pool.id} is {pool_problem}"
                error_type = AllocationError if self._rules.broken_pools_fail_the_cycle else NodeAllocationError
                raise error_type(f"{request.error_prefix}: {error_text}")
            for candidate in self._candidates[pool_offset : pool_offset + len(pool.devices)]:
                if self._is_selectable(selecting_request, candidate) and self._state.has_capacity(
                    request, candidate, ignore_usage=self._rules.all_counts_used_up_devices
                ):
                    yield candidate
            pool_offset += len(pool.devices)

    def _selecting_request(self, alternative: ExactRequest) -> ExactRequest:
        """Return the request whose selectors apply. See `confuses_all_mode_subrequests`."""
        if not self._rules.confuses_all_mode_subrequests or alternative.index != 1:
            return alternative
        requests = self._cycle.claims[alternative.claim_index].requests
        parent_request = next(request for request in requests if alternative in request.asks)
        return parent_request.asks[0] if parent_request.asks[0].all_devices else alternative

    def _allocate_request(self, claim_index: int, request_index: int) -> bool:
        """Allocate devices for this request and all later ones."""
        if claim_index >= len(self._cycle.claims):
            return True
        requests = self._cycle.claims[claim_index].requests
        if request_index >= len(requests):
            return self._allocate_request(claim_index + 1, 0)
        alternatives = requests[request_index].asks
        return any(self._allocate_devices(request_index, alternative, 0, 0) for alternative in alternatives)

    def _allocate_devices(
        self, request_index: int, alternative: ExactRequest, placed_count: int, start_index: int
    ) -> bool:
        """Allocate a request's remaining devices, starting at number `placed_count`, then all later requests."""
        device_count = len(self._all_mode_devices[alternative]) if alternative.all_devices else alternative.count
        if alternative.all_devices and not device_count:
            return False
        if placed_count >= device_count:
            return self._allocate_request(alternative.claim_index, request_index + 1)
        if self._state.count(alternative.claim_index) + device_count - placed_count > MAX_DEVICES:
            return False
        if alternative.all_devices:
            return self._allocate_next_all_mode(request_index, alternative, placed_count)
        return self._allocate_next_exact_count(request_index, alternative, placed_count, start_index)

    def _allocate_next_all_mode(self, request_index: int, alternative: ExactRequest, placed_count: int) -> bool:
        candidates = self._all_mode_devices[alternative]
        if self._trace is not None and not placed_count:
            self._trace.record_required(alternative, [candidate.location for candidate in candidates])
        candidate = candidates[placed_count]
        if not self._try_device(alternative, candidate, is_required=True):
            return False
        next_request = alternative
        if self._rules.confuses_all_mode_subrequests and alternative.index:
            next_request = self._cycle.claims[alternative.claim_index].requests[request_index].asks[0]
        if self._allocate_devices(request_index, next_request, placed_count + 1, 0):
            return True
        self._state.deallocate_device(alternative, candidate)
        return False

    def _allocate_next_exact_count(
        self, request_index: int, alternative: ExactRequest, placed_count: int, start_index: int
    ) -> bool:
        failed_keys: set[Hashable] = set()
        for candidate in self._candidates[start_index:]:
            if not self._is_pool_usable(alternative, candidate):
                continue
            if self._trace is not None:
                self._record_mismatch(alternative, candidate)
            if not self._state.is_available(alternative, candidate):
                continue
            device_key = self._equivalence_key(candidate)
            if device_key in failed_keys:
                self._state.record_rejection(alternative, candidate, "equivalent to a device that was already tried")
                continue
            if not self._is_selectable(alternative, candidate):
                continue
            if not self._state.has_capacity(alternative, candidate):
                continue
            if not self._try_device(alternative, candidate, is_required=False):
                continue
            next_start = candidate.index + 1 if self._rules.resumes_after_last_device else 0
            if self._allocate_devices(request_index, alternative, placed_count + 1, next_start):
                return True
            self._state.deallocate_device(alternative, candidate)
            if device_key is not None:
                failed_keys.add(device_key)
        return False

    def _equivalence_key(self, candidate: CandidateDevice) -> Hashable | None:
        if not self._prunes_equivalent:
            return None
        return equivalence_key(self._cycle.selection, candidate, self._state.holding_claims(candidate))

    def _is_pool_usable(self, request: ExactRequest, candidate: CandidateDevice) -> bool:
        pool = candidate.pool
        if pool.invalid_reason and self._rules.invalid_pools_are_fatal:
            raise AllocationError(f"pool {pool.id.name} is invalid: {pool.invalid_reason}")
        if pool.invalid_reason or (pool.incomplete_reason and not self._rules.uses_incomplete_pools):
            self._state.record_rejection(request, candidate, _pool_problem)
            return False
        return True

    def _is_selectable(self, request: ExactRequest, candidate: CandidateDevice) -> bool:
        device = candidate.device
        if device.spec.binding_conditions and not self._features.binding_conditions:
            self._state.record_rejection(request, candidate, "has binding conditions, but that feature is disabled")
            return False
        selector_result = self._cycle.selection.selector_result(request, device.selector_input)
        if selector_result.failed_index >= 0:
            selector = request.selectors[selector_result.failed_index]
            if selector_result.problem is not None:
                raise AllocationError(self._selector_error(selector, selector_result.problem, candidate))
            if self._trace is not None:
                self._record_mismatch(request, candidate)
            return False
        return not candidate.slice.per_device_node_selection or self._matches_node(request, candidate)

    def _record_mismatch(self, request: ExactRequest, candidate: CandidateDevice) -> None:
        """Record a selector mismatch. It outranks "in use", because releasing such a device would not help."""
        selector_result = self._cycle.selection.selector_result(request, candidate.device.selector_input)
        if selector_result.failed_index >= 0 and selector_result.problem is None:
            describe_mismatch = partial(_describe_mismatch, request.selectors[selector_result.failed_index])
            self._state.record_rejection(request, candidate, SelectorMismatch(describe_mismatch))

    def _selector_error(self, selector: RequestSelector, problem: CelProblem, candidate: CandidateDevice) -> str:
        selector_source = selector.source
        error_text = problem.message
        if self._rules.selector_errors_name_the_device and problem.kind == "runtime":
            selector_source = f"{selector_source} on device {candidate.id}"
            error_text = with_optional_field_hint(error_text)
        return f"{selector_source}: CEL {problem.kind} error: {error_text}"

    def _matches_node(self, request: ExactRequest, candidate: CandidateDevice) -> bool:
        try:
            is_match = candidate.device.node_matcher.matches(self._node)
        except NodeSelectionError as error:
            raise AllocationError(str(error)) from error
        if not is_match:
            self._state.record_rejection(request, candidate, "is for other nodes")
        return is_match

    def _try_device(self, request: ExactRequest, candidate: CandidateDevice, *, is_required: bool) -> bool:
        self._step_count += 1
        if self._step_count > MAX_STEPS:
            raise UnsupportedError(
                f"the search for devices on node {self._node.name} exceeded the step limit",
                hint="kube-scheduler gives up after the filterTimeout of DynamicResources",
            )
        if candidate.slice.skips_node_operations and self._requires_node_operations():
            self._state.record_rejection(request, candidate, "requires a node that declares DRAOptionalNodeOperations")
            return False
        return self._state.allocate_device(request, candidate, required=is_required)

    def _requires_node_operations(self) -> bool:
        """Return whether node operations cannot be skipped on this node."""
        if not self._rules.looks_at_node_operations:
            return False
        return not (self._features.optional_node_operations and declares_optional_operations(self._node))


def _pool_problem(pool: PoolView, device: ParsedDevice) -> str:
    return f"pool {pool.id}: {pool.incomplete_reason or pool.invalid_reason}"


def _describe_mismatch(selector: RequestSelector, pool: PoolView, device: ParsedDevice) -> str:
    attributes_text = format_referenced_attributes(device.selector_input, selector.expression)
    return f"{selector.name} is false for {attributes_text} ({selector.expression})"
