"""The mutable state of one device search, with placement and backtracking.

Some kube-scheduler versions do not undo everything when they backtrack. That affects later results, so it is
reproduced here.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.dra.capacity import (
    Consumption,
    arithmetic_problem,
    beyond_total,
    consumption,
    request_problem,
    shortage,
)
from kschedctl.dra.compatibility import TakenGroups
from kschedctl.dra.constraints import UNKNOWN, Constraint, Value, constraints, without_build
from kschedctl.dra.counters import AvailableCounters, TakenCounters, counter_users
from kschedctl.dra.devices import DeviceEntry, DeviceId, SliceEntry, without_domain
from kschedctl.dra.errors import AllocationError
from kschedctl.dra.features import Features
from kschedctl.dra.pools import PoolView
from kschedctl.dra.problem import CelProblem
from kschedctl.dra.requests import Ask, ClaimAsk
from kschedctl.dra.rules import SharedUse
from kschedctl.dra.selection import Selection
from kschedctl.dra.taints import untolerated
from kschedctl.dra.trace import IN_USE, Contention, Place, Reason, SearchTrace
from kschedctl.dra.usage import PoolUsage
from kschedctl.errors import UnsupportedError

_UNUSED: Consumption = {}


class DevicePosition(Struct, frozen=True, eq=False):
    """A candidate device on the node."""

    index: int
    place: Place
    view: PoolView
    usage: PoolUsage
    slice: SliceEntry
    device: DeviceEntry

    @property
    def id(self) -> DeviceId:
        """The driver, pool and device name."""
        return DeviceId(self.view.id.driver, self.view.id.name, self.device.name)


class DevicePlacement(Struct, frozen=True):
    """A device assigned to a request."""

    ask: Ask
    place: Place
    consumed: Consumption | None
    """The capacity consumed from a shared device, or None if it is allocated exclusively."""
    counted: bool = False
    """Whether this placement consumed shared counters."""
    first_share: bool = False
    """Whether this is the search's first share of the device."""


def positions(pools: Sequence[PoolView], usages: Sequence[PoolUsage]) -> Iterator[DevicePosition]:
    """Yield the devices of a node in the order in which they are tried."""
    index = 0
    for number, (view, usage) in enumerate(zip(pools, usages, strict=True)):
        for place, (entry, device) in enumerate(view.devices):
            yield DevicePosition(index, (number, place), view, usage, entry, device)
            index += 1


class Attempt:
    """The devices assigned so far to a pod's claims on one node.

    Args:
        claims: The claims to allocate.
        features: The enabled DRA features.
        counters: The shared counters available at the start of the cycle.
        selection: Cached selector results and attributes.
        trace: Records why devices were rejected, if given.
    """

    def __init__(
        self,
        claims: Sequence[ClaimAsk],
        features: Features,
        counters: AvailableCounters,
        selection: Selection,
        trace: SearchTrace | None,
    ) -> None:
        self._features = features
        self._rules = features.allocator
        self._counters = counters
        self._selection = selection
        self._trace = trace
        self._placed: list[list[DevicePlacement]] = [[] for _ in claims]
        self._constraints: list[list[Constraint]] = [_constraints(claim, features) for claim in claims]
        self._held: dict[int, set[int]] = {}
        self._consumed: dict[int, Consumption] = {}
        self._taken = TakenCounters()
        self._groups = TakenGroups()

    @property
    def placements(self) -> tuple[tuple[DevicePlacement, ...], ...]:
        """The devices placed for each claim."""
        return tuple(tuple(placed) for placed in self._placed)

    def count(self, claim: int) -> int:
        """Return how many devices a claim has so far."""
        return len(self._placed[claim])

    def holders(self, position: DevicePosition) -> frozenset[int]:
        """Return the claims that hold an exclusive device in this search, as `_holder` numbers them."""
        return frozenset(self._held.get(position.index, ()))

    def _holder(self, ask: Ask) -> int:
        """Return the claim's index, or its bitwise complement if the device stays available to other claims."""
        return ~ask.claim if ask.admin and not self._rules.admin_access_holds_devices else ask.claim

    def _consumes(self, ask: Ask) -> bool:
        return not ask.admin or self._rules.admin_access_consumes

    def _capacity(self, ask: Ask, position: DevicePosition) -> Mapping[str, int]:
        """Return the requested capacities under the names that the device uses."""
        if ask.capacity and self._rules.driver_domain_is_implied:
            return without_domain(ask.capacity, position.view.id.driver)
        return ask.capacity

    def free(self, ask: Ask, position: DevicePosition) -> bool:
        """Return whether no existing allocation keeps the request from using the device."""
        holders = self._held.get(position.index, ())
        if ask.admin:
            return ask.claim not in holders and ~ask.claim not in holders
        if position.device.name in position.usage.exclusive:
            self.note(ask, position, IN_USE)
            return False
        if holders and (max(holders) >= 0 or ~ask.claim in holders):
            self.note(ask, position, "taken by an earlier request of the pod")
            return False
        return True

    def roomy(self, ask: Ask, position: DevicePosition, *, unused: bool = False) -> bool:
        """Return whether the device has enough capacity. With `unused`, ignore what others consume.

        Raises:
            AllocationError: The amounts are not representable, in versions that check this.
        """
        if not self._features.consumable_capacity:
            return True
        fractional = self._features.fractional_capacity
        capacity, consumes = self._capacity(ask, position), self._consumes(ask)
        problem = (
            request_problem(position.device, ask.capacity)
            if capacity and self._rules.rejects_negative_amounts
            else ""
        )
        if self._rules.capacity_is_checked and consumes and not problem:
            problem = arithmetic_problem(position.device, capacity, fractional=fractional)
        if problem:
            device = position.device.name if unused else position.id
            raise AllocationError(f"{ask.label}: checking capacity for device {device}: {problem}")
        committed = position.usage.consumed.get(position.device.name, _UNUSED)
        attempted = self._consumed.get(position.index, _UNUSED)
        used = () if unused else (committed, attempted)
        if consumes:
            problem = shortage(position.device, capacity, *used, fractional=fractional)
        else:
            problem = beyond_total(position.device, capacity)
        if problem and self._trace is not None:
            fits_alone = not shortage(position.device, capacity, attempted, fractional=fractional)
            self.note(ask, position, Contention(problem, (position.place[1],)) if fits_alone else problem)
        return not problem

    def place(self, ask: Ask, position: DevicePosition, *, must: bool) -> bool:
        """Try to assign a device. A partial failure leaves the same stale state as in kube-scheduler.

        Raises:
            AllocationError: `must` is set and a constraint rejects the device.
        """
        if not self.free(ask, position):
            return False
        exclusive = not ask.admin and not position.device.multi
        if (
            exclusive
            and self._rules.shares_block_exclusive_use
            and position.usage.is_used(position.device.name)
        ):
            self.note(ask, position, IN_USE)
            return False
        if position.device.counters and not self._features.partitionable_devices:
            self.note(ask, position, "uses shared counters, but DRAPartitionableDevices is disabled")
            return False
        counted = self._needs_counters(position) and self._consumes(ask)
        if counted and not self._take_counters(ask, position):
            return False
        agreed = self._tolerated(ask, position) and self._constrain(ask, position, must)
        if not agreed or not self.roomy(ask, self._measured(ask, position)):
            self._refuse(ask, position, counted=counted, constrained=agreed)
            return False
        self._keep(ask, position, counted=counted)
        if self._trace is not None:
            self._trace.take(ask, position.place)
        return True

    def _measured(self, ask: Ask, position: DevicePosition) -> DevicePosition:
        """Return the device whose capacity is checked. See `capacity_is_of_the_nth_device`."""
        if not (self._rules.capacity_is_of_the_nth_device and self._features.consumable_capacity):
            return position
        number = sum(placed.ask.request == ask.request for placed in self._placed[ask.claim])
        devices = position.slice.devices
        if number >= len(devices):
            raise UnsupportedError(
                f"this kube-scheduler version would panic: device {number + 1} of {ask.label} "
                f"comes from slice {position.slice.name}, which has {len(devices)}",
                hint="disable the DRAConsumableCapacity feature gate, or use a later version",
            )
        index = position.index + number - devices.index(position.device)
        return replace(position, index=index, device=devices[number])

    def _needs_counters(self, position: DevicePosition) -> bool:
        """Return whether the device has yet to consume its shared counters."""
        device, usage = position.device, position.usage
        if not device.counters:
            return False
        use = self._rules.shared_use
        if not device.multi or use is SharedUse.NEVER:
            return True
        if device.name in usage.consumed or position.index in self._consumed:
            return False
        return use is SharedUse.BY_CAPACITY or device.name not in usage.shared

    def _take_counters(self, ask: Ask, position: DevicePosition) -> bool:
        book = position.view.books.get(position.slice.name)
        if book is None:
            return True
        left = self._counters.of(book, position.usage, self._rules)
        problem = ""
        if self._features.compatibility_groups:
            held = self._counters.groups_of(book, position.usage)
            problem = self._groups.take(book, position.device, held)
        if not problem:
            problem = self._taken.take(book, position.device, left)
            if problem and self._features.compatibility_groups:
                self._groups.give_back()
        if problem and self._trace is not None:
            users = counter_users(position.device, position.view, left, position.usage, self._rules)
            self.note(ask, position, Contention(problem, users))
        return not problem

    def _refuse(self, ask: Ask, position: DevicePosition, *, counted: bool, constrained: bool) -> None:
        """Roll back a partly placed device, in versions that do so."""
        if not self._rules.refusals_leave_no_trace:
            return
        if constrained:
            self._unconstrain(ask)
        if counted:
            self._give_back(position)

    def _keep(self, ask: Ask, position: DevicePosition, *, counted: bool) -> None:
        """Record a successful placement."""
        consumed: Consumption | None = None
        before = self._consumed.get(position.index)
        if not position.device.multi:
            self._held.setdefault(position.index, set()).add(self._holder(ask))
        elif self._consumes(ask):
            fractional = self._features.fractional_capacity
            consumed = consumption(position.device, self._capacity(ask, position), fractional=fractional)
            totals = before or _UNUSED
            self._consumed[position.index] = {k: totals.get(k, 0) + v for k, v in consumed.items()}
        placement = DevicePlacement(ask, position.place, consumed, counted, first_share=before is None)
        self._placed[ask.claim].append(placement)

    def _tolerated(self, ask: Ask, position: DevicePosition) -> bool:
        if not self._features.device_taints:
            return True
        taint = untolerated(position.device.taints, ask.tolerations, self._rules)
        if taint is not None:
            self.note(ask, position, f"untolerated taint {taint}")
        return taint is None

    def _constrain(self, ask: Ask, position: DevicePosition, must: bool) -> bool:
        states = self._constraints[ask.claim]
        for i, state in enumerate(states):
            value = self._value(ask, position, state)
            if state.add(ask.request, ask.subrequest, value):
                continue
            if must:
                text = f"cannot add device {position.id} because a claim constraint would not be satisfied"
                raise AllocationError(f"{ask.label}: {text}")
            self.note(ask, position, state.refusal(ask.request, value))
            for earlier in states[:i]:
                earlier.remove(ask.request, ask.subrequest)
            return False
        return True

    def _value(self, ask: Ask, position: DevicePosition, state: Constraint) -> Value | None:
        """Return the attribute that a constraint compares, or None if it is missing or does not apply."""
        if not state.applies(ask.request, ask.subrequest):
            return None
        found = self._selection.attribute(ask, position.device.facts, state.attribute)
        if not isinstance(found, CelProblem):
            if found is None or not self._rules.strict_constraints:
                return found
            if found[0] == UNKNOWN and not self._features.list_attributes:
                raise AllocationError(
                    f"device {position.id}: unsupported attribute value for {state.attribute}"
                )
            return without_build(found)
        derivation = f"derived attribute {state.attribute}"
        if found.kind == "compile":
            raise AllocationError(f"compile {derivation} failed: {found.text}")
        raise AllocationError(f"evaluate {derivation} on device {position.id} failed: {found.text}")

    def take_back(self, ask: Ask, position: DevicePosition) -> None:
        """Undo a claim's last device placement, but only to the extent that kube-scheduler does."""
        placement = self._placed[ask.claim].pop()
        self._unconstrain(ask)
        tidy = self._rules.refusals_leave_no_trace
        if placement.counted and (tidy or placement.consumed is None):
            self._give_back(position)
        if placement.consumed is None:
            self._held.get(position.index, set()).discard(self._holder(ask))
        elif placement.consumed or tidy:
            self._return_share(position, placement, forget=placement.first_share or not tidy)

    def _unconstrain(self, ask: Ask) -> None:
        for state in self._constraints[ask.claim]:
            state.remove(ask.request, ask.subrequest)

    def _give_back(self, position: DevicePosition) -> None:
        book = position.view.books.get(position.slice.name)
        if book is not None:
            self._taken.give_back(book, position.device)
            if self._features.compatibility_groups:
                self._groups.give_back()

    def _return_share(self, position: DevicePosition, placement: DevicePlacement, *, forget: bool) -> None:
        """Release a share's capacity, and drop the device's entry once nothing is consumed.

        Other shares that consume zero capacity also rely on that entry. `forget` drops it regardless.
        """
        left = self._consumed.get(position.index)
        if left is None:
            return
        for name, amount in (placement.consumed or _UNUSED).items():
            left[name] -= amount
        if forget and not any(left.values()):
            del self._consumed[position.index]

    def note(self, ask: Ask, position: DevicePosition, reason: Reason) -> None:
        """Record why a device was rejected."""
        if self._trace is not None:
            self._trace.refuse(ask, position.place, reason)


def _constraints(claim: ClaimAsk, features: Features) -> list[Constraint]:
    return [c for c in constraints(claim.constraints, features) if c is not None]
