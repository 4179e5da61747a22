"""The mutable state of one device search, with placement and backtracking.

Some kube-scheduler versions do not undo everything when they backtrack. That affects later results, so it is
reproduced here.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.dra.capacity import (
    Consumption,
    arithmetic_problem,
    consumed_capacity,
    exceeds_total_reason,
    request_problem,
    shortage_reason,
)
from kschedctl.control_plane.scheduler.dra.cel_problem import CelProblem
from kschedctl.control_plane.scheduler.dra.compatibility_groups import CompatibilityTracker
from kschedctl.control_plane.scheduler.dra.constraints import (
    NON_SCALAR,
    AttributeValue,
    Constraint,
    new_constraints,
    without_build_metadata,
)
from kschedctl.control_plane.scheduler.dra.counters import (
    AvailableCounters,
    ConsumedCounters,
    competing_device_indexes,
)
from kschedctl.control_plane.scheduler.dra.devices import DeviceId, ParsedDevice, ParsedSlice, without_domain
from kschedctl.control_plane.scheduler.dra.errors import AllocationError
from kschedctl.control_plane.scheduler.dra.features import Features
from kschedctl.control_plane.scheduler.dra.pools import PoolView
from kschedctl.control_plane.scheduler.dra.requests import ExactRequest, ParsedClaim
from kschedctl.control_plane.scheduler.dra.selector_cache import SelectorCache
from kschedctl.control_plane.scheduler.dra.taints import first_untolerated_taint
from kschedctl.control_plane.scheduler.dra.trace import (
    IN_USE,
    Contention,
    DeviceLocation,
    RejectionReason,
    SearchTrace,
)
from kschedctl.control_plane.scheduler.dra.usage import PoolUsage
from kschedctl.control_plane.scheduler.dra.version_rules import SharedCounterUse
from kschedctl.errors import UnsupportedError

_NO_CONSUMPTION: Consumption = {}


class CandidateDevice(Struct, frozen=True, eq=False):
    """A candidate device on the node."""

    index: int
    location: DeviceLocation
    pool: PoolView
    usage: PoolUsage
    slice: ParsedSlice
    device: ParsedDevice

    @property
    def id(self) -> DeviceId:
        """The driver, pool and device name."""
        return DeviceId(self.pool.id.driver, self.pool.id.name, self.device.name)


class DevicePlacement(Struct, frozen=True):
    """A device assigned to a request."""

    request: ExactRequest
    location: DeviceLocation
    consumed_capacity: Consumption | None
    """The capacity consumed from a shared device, or None if it is allocated exclusively."""
    consumes_counters: bool = False
    """Whether this placement consumed shared counters."""
    is_first_share: bool = False
    """Whether this is the search's first share of the device."""


def candidate_devices(pools: Sequence[PoolView], usages: Sequence[PoolUsage]) -> Iterator[CandidateDevice]:
    """Yield the devices of a node in the order in which they are tried."""
    index = 0
    for pool_index, (pool, usage) in enumerate(zip(pools, usages, strict=True)):
        for device_index, (slice_entry, device) in enumerate(pool.devices):
            yield CandidateDevice(index, (pool_index, device_index), pool, usage, slice_entry, device)
            index += 1


class SearchState:
    """The devices assigned so far to a pod's claims on one node.

    Args:
        claims: The claims to allocate.
        features: The enabled DRA features.
        counters: The shared counters available at the start of the cycle.
        selector_cache: Cached selector results and attributes.
        trace: Records why devices were rejected, if given.
    """

    def __init__(
        self,
        claims: Sequence[ParsedClaim],
        features: Features,
        counters: AvailableCounters,
        selector_cache: SelectorCache,
        trace: SearchTrace | None,
    ) -> None:
        self._features = features
        self._rules = features.allocator_rules
        self._available_counters = counters
        self._selector_cache = selector_cache
        self._trace = trace
        self._placements_by_claim: list[list[DevicePlacement]] = [[] for _ in claims]
        self._constraints: list[list[Constraint]] = [_known_constraints(claim, features) for claim in claims]
        self._holders_by_device: dict[int, set[int]] = {}
        self._consumed_capacity: dict[int, Consumption] = {}
        self._consumed_counters = ConsumedCounters()
        self._compatibility = CompatibilityTracker()

    @property
    def placements(self) -> tuple[tuple[DevicePlacement, ...], ...]:
        """The devices placed for each claim."""
        return tuple(tuple(placed_devices) for placed_devices in self._placements_by_claim)

    def count(self, claim_index: int) -> int:
        """Return how many devices a claim has so far."""
        return len(self._placements_by_claim[claim_index])

    def holding_claims(self, candidate: CandidateDevice) -> frozenset[int]:
        """Return the claims that hold an exclusive device in this search, as `_holder_id` numbers them."""
        return frozenset(self._holders_by_device.get(candidate.index, ()))

    def _holder_id(self, request: ExactRequest) -> int:
        """Return the claim's index, or its bitwise complement if the device stays available to other claims."""
        if request.admin_access and not self._rules.admin_access_holds_devices:
            return ~request.claim_index
        return request.claim_index

    def _consumes_capacity(self, request: ExactRequest) -> bool:
        return not request.admin_access or self._rules.admin_access_consumes

    def _requested_capacity(self, request: ExactRequest, candidate: CandidateDevice) -> Mapping[str, int]:
        """Return the requested capacities under the names that the device uses."""
        if request.capacity and self._rules.driver_domain_is_implied:
            return without_domain(request.capacity, candidate.pool.id.driver)
        return request.capacity

    def is_available(self, request: ExactRequest, candidate: CandidateDevice) -> bool:
        """Return whether no existing allocation keeps the request from using the device."""
        holding_claims = self._holders_by_device.get(candidate.index, ())
        if request.admin_access:
            return request.claim_index not in holding_claims and ~request.claim_index not in holding_claims
        if candidate.device.name in candidate.usage.exclusive:
            self.record_rejection(request, candidate, IN_USE)
            return False
        if holding_claims and (max(holding_claims) >= 0 or ~request.claim_index in holding_claims):
            self.record_rejection(request, candidate, "taken by an earlier request of the pod")
            return False
        return True

    def has_capacity(self, request: ExactRequest, candidate: CandidateDevice, *, ignore_usage: bool = False) -> bool:
        """Return whether the device has enough capacity. With `ignore_usage`, ignore what others consume.

        Raises:
            AllocationError: The amounts are not representable, in versions that check this.
        """
        if not self._features.consumable_capacity:
            return True
        fractional = self._features.fractional_capacity
        capacity = self._requested_capacity(request, candidate)
        consumes_capacity = self._consumes_capacity(request)
        problem = ""
        if capacity and self._rules.rejects_negative_amounts:
            problem = request_problem(candidate.device, request.capacity)
        if self._rules.capacity_is_checked and consumes_capacity and not problem:
            problem = arithmetic_problem(candidate.device, capacity, fractional=fractional)
        if problem:
            device = candidate.device.name if ignore_usage else candidate.id
            raise AllocationError(f"{request.error_prefix}: checking capacity for device {device}: {problem}")
        committed_usage = candidate.usage.consumed.get(candidate.device.name, _NO_CONSUMPTION)
        tentative_usage = self._consumed_capacity.get(candidate.index, _NO_CONSUMPTION)
        counted_usages = () if ignore_usage else (committed_usage, tentative_usage)
        if consumes_capacity:
            problem = shortage_reason(candidate.device, capacity, *counted_usages, fractional=fractional)
        else:
            problem = exceeds_total_reason(candidate.device, capacity)
        if problem and self._trace is not None:
            fits_alone = not shortage_reason(candidate.device, capacity, tentative_usage, fractional=fractional)
            reason = Contention(problem, (candidate.location[1],)) if fits_alone else problem
            self.record_rejection(request, candidate, reason)
        return not problem

    def allocate_device(self, request: ExactRequest, candidate: CandidateDevice, *, required: bool) -> bool:
        """Try to assign a device. A partial failure leaves the same stale state as in kube-scheduler.

        Raises:
            AllocationError: `required` is set and a constraint rejects the device.
        """
        if not self.is_available(request, candidate):
            return False
        device = candidate.device
        needs_exclusive_use = not request.admin_access and not device.is_shareable
        if needs_exclusive_use and self._rules.shares_block_exclusive_use and candidate.usage.is_used(device.name):
            self.record_rejection(request, candidate, IN_USE)
            return False
        if device.consumes_counters and not self._features.partitionable_devices:
            self.record_rejection(request, candidate, "uses shared counters, but DRAPartitionableDevices is disabled")
            return False
        consumes_counters = self._needs_counters(candidate) and self._consumes_capacity(request)
        if consumes_counters and not self._consume_counters(request, candidate):
            return False
        tolerates_taints = self._tolerates_taints(request, candidate)
        is_accepted = tolerates_taints and self._add_to_constraints(request, candidate, required)
        if not is_accepted or not self.has_capacity(request, self._capacity_checked_device(request, candidate)):
            self._roll_back_partial(
                request, candidate, consumes_counters=consumes_counters, added_to_constraints=is_accepted
            )
            return False
        self._record_placement(request, candidate, consumes_counters=consumes_counters)
        if self._trace is not None:
            self._trace.record_placed(request, candidate.location)
        return True

    def _capacity_checked_device(self, request: ExactRequest, candidate: CandidateDevice) -> CandidateDevice:
        """Return the device whose capacity is checked. See `checks_nth_device_capacity`."""
        if not (self._rules.checks_nth_device_capacity and self._features.consumable_capacity):
            return candidate
        placements = self._placements_by_claim[request.claim_index]
        placed_count = sum(placement.request.request_name == request.request_name for placement in placements)
        devices = candidate.slice.devices
        if placed_count >= len(devices):
            raise UnsupportedError(
                f"this kube-scheduler version would panic: device {placed_count + 1} of {request.error_prefix} "
                f"comes from slice {candidate.slice.name}, which has {len(devices)}",
                hint="disable the DRAConsumableCapacity feature gate, or use a later version",
            )
        index = candidate.index + placed_count - devices.index(candidate.device)
        return replace(candidate, index=index, device=devices[placed_count])

    def _needs_counters(self, candidate: CandidateDevice) -> bool:
        """Return whether the device has yet to consume its shared counters."""
        device = candidate.device
        usage = candidate.usage
        if not device.consumes_counters:
            return False
        shared_use = self._rules.shared_use
        if not device.is_shareable or shared_use is SharedCounterUse.NEVER:
            return True
        if device.name in usage.consumed or candidate.index in self._consumed_capacity:
            return False
        return shared_use is SharedCounterUse.BY_CAPACITY or device.name not in usage.shared

    def _consume_counters(self, request: ExactRequest, candidate: CandidateDevice) -> bool:
        counter_pool = candidate.pool.counter_pools.get(candidate.slice.name)
        if counter_pool is None:
            return True
        available_counters = self._available_counters.for_pool(counter_pool, candidate.usage, self._rules)
        problem = ""
        if self._features.compatibility_groups:
            groups_in_use = self._available_counters.compatibility_groups(counter_pool, candidate.usage)
            problem = self._compatibility.add_device(counter_pool, candidate.device, groups_in_use)
        if not problem:
            problem = self._consumed_counters.consume(counter_pool, candidate.device, available_counters)
            if problem and self._features.compatibility_groups:
                self._compatibility.undo_last()
        if problem and self._trace is not None:
            competing_indexes = competing_device_indexes(
                candidate.device, candidate.pool, available_counters, candidate.usage, self._rules
            )
            self.record_rejection(request, candidate, Contention(problem, competing_indexes))
        return not problem

    def _roll_back_partial(
        self, request: ExactRequest, candidate: CandidateDevice, *, consumes_counters: bool, added_to_constraints: bool
    ) -> None:
        """Roll back a partly placed device, in versions that do so."""
        if not self._rules.refusals_leave_no_trace:
            return
        if added_to_constraints:
            self._remove_from_constraints(request)
        if consumes_counters:
            self._release_counters(candidate)

    def _record_placement(self, request: ExactRequest, candidate: CandidateDevice, *, consumes_counters: bool) -> None:
        """Record a successful placement."""
        consumed: Consumption | None = None
        is_first_share = candidate.index not in self._consumed_capacity
        if not candidate.device.is_shareable:
            self._holders_by_device.setdefault(candidate.index, set()).add(self._holder_id(request))
        elif self._consumes_capacity(request):
            requested = self._requested_capacity(request, candidate)
            consumed = consumed_capacity(candidate.device, requested, fractional=self._features.fractional_capacity)
            previous_totals = self._consumed_capacity.get(candidate.index, _NO_CONSUMPTION)
            totals = {name: previous_totals.get(name, 0) + amount for name, amount in consumed.items()}
            self._consumed_capacity[candidate.index] = totals
        placement = DevicePlacement(request, candidate.location, consumed, consumes_counters, is_first_share)
        self._placements_by_claim[request.claim_index].append(placement)

    def _tolerates_taints(self, request: ExactRequest, candidate: CandidateDevice) -> bool:
        if not self._features.device_taints:
            return True
        taint = first_untolerated_taint(candidate.device.taints, request.tolerations, self._rules)
        if taint is not None:
            self.record_rejection(request, candidate, f"untolerated taint {taint}")
        return taint is None

    def _add_to_constraints(self, request: ExactRequest, candidate: CandidateDevice, required: bool) -> bool:
        constraints = self._constraints[request.claim_index]
        for i, constraint in enumerate(constraints):
            value = self._constraint_value(request, candidate, constraint)
            if constraint.add(request.request_name, request.subrequest_name, value):
                continue
            if required:
                error_text = f"cannot add device {candidate.id} because a claim constraint would not be satisfied"
                raise AllocationError(f"{request.error_prefix}: {error_text}")
            self.record_rejection(request, candidate, constraint.rejection_reason(request.request_name, value))
            for earlier_constraint in constraints[:i]:
                earlier_constraint.remove(request.request_name, request.subrequest_name)
            return False
        return True

    def _constraint_value(
        self, request: ExactRequest, candidate: CandidateDevice, constraint: Constraint
    ) -> AttributeValue | None:
        """Return the attribute that a constraint compares, or None if it is missing or does not apply."""
        if not constraint.applies_to(request.request_name, request.subrequest_name):
            return None
        value = self._selector_cache.constraint_value(request, candidate.device.selector_input, constraint.attribute)
        if not isinstance(value, CelProblem):
            if value is None or not self._rules.strict_constraints:
                return value
            if value[0] == NON_SCALAR and not self._features.list_attributes:
                raise AllocationError(f"device {candidate.id}: unsupported attribute value for {constraint.attribute}")
            return without_build_metadata(value)
        subject = f"derived attribute {constraint.attribute}"
        if value.kind == "compile":
            raise AllocationError(f"compile {subject} failed: {value.message}")
        raise AllocationError(f"evaluate {subject} on device {candidate.id} failed: {value.message}")

    def deallocate_device(self, request: ExactRequest, candidate: CandidateDevice) -> None:
        """Undo a claim's last device placement, but only to the extent that kube-scheduler does."""
        placement = self._placements_by_claim[request.claim_index].pop()
        self._remove_from_constraints(request)
        full_rollback = self._rules.refusals_leave_no_trace
        if placement.consumes_counters and (full_rollback or placement.consumed_capacity is None):
            self._release_counters(candidate)
        if placement.consumed_capacity is None:
            self._holders_by_device.get(candidate.index, set()).discard(self._holder_id(request))
        elif placement.consumed_capacity or full_rollback:
            self._release_share(candidate, placement, drop_entry=placement.is_first_share or not full_rollback)

    def _remove_from_constraints(self, request: ExactRequest) -> None:
        for constraint in self._constraints[request.claim_index]:
            constraint.remove(request.request_name, request.subrequest_name)

    def _release_counters(self, candidate: CandidateDevice) -> None:
        counter_pool = candidate.pool.counter_pools.get(candidate.slice.name)
        if counter_pool is not None:
            self._consumed_counters.release(counter_pool, candidate.device)
            if self._features.compatibility_groups:
                self._compatibility.undo_last()

    def _release_share(self, candidate: CandidateDevice, placement: DevicePlacement, *, drop_entry: bool) -> None:
        """Release a share's capacity, and drop the device's entry once nothing is consumed.

        Other shares that consume zero capacity also rely on that entry. `drop_entry` drops it regardless.
        """
        consumed_amounts = self._consumed_capacity.get(candidate.index)
        if consumed_amounts is None:
            return
        for name, amount in (placement.consumed_capacity or _NO_CONSUMPTION).items():
            consumed_amounts[name] -= amount
        if drop_entry and not any(consumed_amounts.values()):
            del self._consumed_capacity[candidate.index]

    def record_rejection(self, request: ExactRequest, candidate: CandidateDevice, reason: RejectionReason) -> None:
        """Record why a device was rejected."""
        if self._trace is not None:
            self._trace.record_rejected(request, candidate.location, reason)


def _known_constraints(claim: ParsedClaim, features: Features) -> list[Constraint]:
    return [constraint for constraint in new_constraints(claim.constraints, features) if constraint is not None]
