"""The DRA logic for PreFilter, Filter and Score.

Results are in terms of claims and devices. The plugin converts them to statuses.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.dra.allocator import AllocationCycle, AllocatorFailure, NoSolution, Solution
from kschedctl.dra.binding import Readiness, readiness, timed_out
from kschedctl.dra.claims import DeviceClaimProblem, resolve, unresolvable
from kschedctl.dra.extended import (
    extended_resources,
    find_special,
    served_by_devices,
    wants_devices,
    with_requests,
)
from kschedctl.dra.group_claims import GroupClaims
from kschedctl.dra.ledger import ClaimLedger
from kschedctl.dra.node_operations import FEATURE, declares_optional_operations, needs_optional_operations
from kschedctl.dra.rules import DeviceRules
from kschedctl.objects.node import Node
from kschedctl.objects.resource import AllocationResult, ResourceClaim, ResourceClaimStatus
from kschedctl.objects.selectors import NodeTerm, SelectorError, parse_node_selector

CANNOT_ALLOCATE = "cannot allocate all claims"
INVALID_POOLS = "invalid resource pools were encountered"
NOT_AVAILABLE = "resourceclaim not available on the node"
CANNOT_SCHEDULE_SPECIAL = "cannot schedule extended resource claim"
NOT_FOUND = "claim allocation not found for node"

BINDING_TIMEOUT = 600 * 10**9
"""The default binding timeout, in nanoseconds."""


class AllocatedClaim(Struct, frozen=True):
    """An allocated claim and the nodes that can use its devices."""

    claim: ResourceClaim
    terms: tuple[NodeTerm, ...] | None
    """None means all nodes."""

    needs_optional_operations: bool = False
    """Whether nodes must declare DRAOptionalNodeOperations to use the devices."""

    def reachable(self, node: Node) -> bool:
        """Return whether the devices can be used from a node."""
        if self.needs_optional_operations and not declares_optional_operations(node):
            return False
        if self.terms is None:
            return True
        return any(term.matches(node.metadata.labels, node.name) for term in self.terms)


class Special(Struct, frozen=True):
    """The extended resource claim, and all of the pod's extended resource requests."""

    claim: ResourceClaim
    requests: Mapping[str, int]

    @property
    def left_over(self) -> bool:
        """Whether the claim is left over from an earlier cycle and must be deleted before the pod can schedule."""
        return bool(self.claim.spec.devices.requests)


class PodClaims(Struct):
    """A pod's ResourceClaims during one scheduling cycle."""

    pod: AdmittedPod
    allocated: tuple[tuple[int, AllocatedClaim], ...]
    """`(index among the pod's claims, claim)` pairs."""
    pending: tuple[ResourceClaim, ...]
    special: Special | None
    group: GroupClaims | None = None
    """The group with which the pod shares claims."""
    shared: frozenset[int] = frozenset()
    """Positions of the claims that belong to the group."""
    in_flight: tuple[tuple[int, AllocatedClaim], ...] = ()
    """`(index, claim)` for claims that another pod allocated in the same cycle."""
    unallocated: tuple[tuple[int, ResourceClaim], ...] = ()
    """`(index, claim)` for claims that are unallocated in the API, including in-flight ones."""
    cycles: dict[frozenset[str], AllocationCycle] = field(default_factory=dict)
    """Keyed by the extended resources that devices must provide on a node."""

    def stored(self, index: int) -> ResourceClaim:
        """Return an allocated claim as the API server has it, which does not know an in-flight allocation yet."""
        if (allocated := dict(self.allocated).get(index)) is not None:
            return allocated.claim
        return replace(dict(self.in_flight)[index].claim, status=ResourceClaimStatus())


class NodeFit(Struct, frozen=True):
    """The result for a node that can satisfy the claims."""

    cycle: AllocationCycle | None = None
    solution: Solution | None = None
    """Devices for the claims that have none yet, or None if there are no such claims."""
    special: ResourceClaim | None = None
    """The extended resource claim with its requests. It is the last claim in the solution."""


class NodeMisfit(Struct, frozen=True):
    """The result when a node cannot satisfy the claims, or when the pod cannot be scheduled on any node."""

    problem: DeviceClaimProblem
    unavailable: tuple[int, ...] = ()
    """Indices of the allocated claims whose devices are unavailable on this node. PostFilter may deallocate them."""
    cycle: AllocationCycle | None = None
    """The allocation that failed, or None if none was tried."""
    fit: NodeFit | None = None
    """The devices found for the pending claims, if only already allocated claims caused the failure."""
    names_pool: bool = False
    """Whether the text may name a pool or device, and so differs between equivalent nodes."""


NodeAnswer = NodeFit | NodeMisfit


def pre_filter(
    pod: AdmittedPod,
    requests: Mapping[str, int],
    ledger: ClaimLedger,
    group: GroupClaims | None = None,
    *,
    in_flight_anywhere: bool = False,
) -> PodClaims | DeviceClaimProblem | None:
    """Return a pod's claims, a problem that rejects it on all nodes, or None if it needs no devices.

    Args:
        pod: The pod.
        requests: Its effective requests, in whole units.
        ledger: The cluster's claims.
        group: The pod's group, if group claims are enabled.
        in_flight_anywhere: Do not restrict the pod to nodes that can reach in-flight allocations.
    """
    claims = resolve(pod, ledger.find, ledger.features.rules, () if group is None else (group.uid,))
    if isinstance(claims, DeviceClaimProblem):
        return claims
    special = None
    extended = extended_resources(requests, ledger.features.extended)
    if ledger.features.extended_resource and wants_devices(extended, ledger.classes):
        special = Special(find_special(pod, ledger.claims_of(pod)), extended)
    if not claims and special is None:
        return None
    allocated: list[tuple[int, AllocatedClaim]] = []
    in_flight: list[tuple[int, AllocatedClaim]] = []
    for i, claim in enumerate(claims):
        found = _look_at(claim, ledger)
        if isinstance(found, DeviceClaimProblem):
            return found
        if found is not None:
            under_way = (claim.namespace, claim.name) in ledger.in_flight
            if under_way and in_flight_anywhere:
                found = replace(found, terms=None)
            (in_flight if under_way else allocated).append((i, found))
    if (special is not None or len(allocated) < len(claims)) and (text := ledger.negative_consumption()):
        return DeviceClaimProblem("error", f"gather allocation state: {text}")
    known = {i for i, _ in allocated}
    return PodClaims(
        pod,
        tuple(allocated),
        tuple(claim for claim in claims if claim.status.allocation is None),
        special,
        group=group,
        shared=_shared(pod, group),
        in_flight=tuple(in_flight),
        unallocated=tuple((i, claim) for i, claim in enumerate(claims) if i not in known),
    )


def _shared(pod: AdmittedPod, group: GroupClaims | None) -> frozenset[int]:
    """Return the positions of the claims that belong to the group."""
    if group is None:
        return frozenset()
    return frozenset(i for i, entry in enumerate(pod.spec.resource_claims) if group.has(entry))


def filter_node(
    claims: PodClaims,
    node: Node,
    allocatable: Mapping[str, int],
    ledger: ClaimLedger,
    *,
    now: int | None = None,
    binding_timeout: int = BINDING_TIMEOUT,
) -> NodeAnswer:
    """Check whether a node can satisfy the claims.

    Args:
        claims: The result of `pre_filter`.
        node: The node.
        allocatable: The node's own allocatable resources, in whole units.
        ledger: The cluster's claims.
        now: The time in nanoseconds since 1970. If None, nothing times out.
        binding_timeout: How long a device may take to become ready, in nanoseconds.

    Raises:
        UnsupportedError: A selector is unsupported, or the search is too large.
    """
    served = _served(claims.special, allocatable, ledger)
    if isinstance(served, DeviceClaimProblem):
        return NodeMisfit(served)
    if not served and not claims.pending and not claims.allocated and not claims.in_flight:
        return NodeFit()
    unavailable = tuple(
        i
        for i, claim in claims.allocated
        if not claim.reachable(node) or not _usable(claim.claim, ledger, now, binding_timeout)
    )
    for _, claim in claims.in_flight:
        if claim.needs_optional_operations and not declares_optional_operations(node):
            text = f"resource claim {claim.claim.full_name} allocation requires {FEATURE} feature on the node"
            return NodeMisfit(unresolvable(text))
    answer = _allocate(claims, node, served, ledger)
    unavailable += tuple(i for i, claim in claims.in_flight if not claim.reachable(node))
    if isinstance(answer, NodeFit) and unavailable:
        return NodeMisfit(unresolvable(NOT_AVAILABLE), unavailable, fit=answer)
    return answer


def allocation_cycle(
    claims: PodClaims, allocatable: Mapping[str, int], ledger: ClaimLedger
) -> AllocationCycle | None:
    """Return the allocation for nodes with this allocatable, or None if none is needed or they are rejected."""
    served = _served(claims.special, allocatable, ledger)
    if isinstance(served, DeviceClaimProblem) or not (served or claims.pending):
        return None
    return _cycle(claims, served, ledger)


def score(claims: PodClaims, fit: NodeFit, rules: DeviceRules) -> int | DeviceClaimProblem:
    """Return a node's raw score, which is higher the earlier the chosen `firstAvailable` alternatives.

    Versions that pair claims with results by position return an error if they run out of results.
    """
    if fit.cycle is None or fit.solution is None:
        return 0
    found = [[placement.ask.result_name for placement in placed] for placed in fit.solution.placements]
    new = fit.cycle.claims
    allocated = [claim.claim for _, claim in claims.allocated]
    if rules.results_are_paired_by_position is None:
        had = [_result_names(claim.status.allocation) for claim in allocated]
        pairs = zip((*allocated, *new), (*had, *found), strict=True)
    elif allocated:
        text = f"number of allocations {len(found)} is smaller than number of claims"
        return DeviceClaimProblem("error", text, rules.results_are_paired_by_position)
    else:
        pairs = zip(new, found, strict=True)
    return sum(_preference(claim, frozenset(names)) for claim, names in pairs)


def _served(
    special: Special | None, allocatable: Mapping[str, int], ledger: ClaimLedger
) -> frozenset[str] | DeviceClaimProblem:
    """Return the extended resources that must come from devices on a node."""
    if special is None:
        return frozenset()
    if special.left_over:
        return unresolvable(CANNOT_SCHEDULE_SPECIAL)
    return served_by_devices(special.requests, allocatable, ledger.classes, ledger.features.extended)


def _look_at(claim: ResourceClaim, ledger: ClaimLedger) -> AllocatedClaim | DeviceClaimProblem | None:
    """Parse an allocated claim, or validate the requests of an unallocated one."""
    allocation = claim.status.allocation
    if allocation is None:
        return _request_problem(claim, ledger)
    optional = ledger.features.rules.alpha_fields_exist and needs_optional_operations(allocation)
    if allocation.node_selector is None:
        return AllocatedClaim(claim, None, optional)
    try:
        return AllocatedClaim(claim, parse_node_selector(allocation.node_selector), optional)
    except SelectorError as error:
        return DeviceClaimProblem("error", str(error))


def _request_problem(claim: ResourceClaim, ledger: ClaimLedger) -> DeviceClaimProblem | None:
    for request in claim.spec.devices.requests:
        where = f"resource claim {claim.full_name}, request {request.name}"
        classes: list[tuple[str, str]] = []
        if request.exactly is not None:
            classes = [(request.name, request.exactly.device_class_name)]
        elif not request.first_available:
            return unresolvable(f"{where}: unknown request type")
        elif not ledger.features.prioritized_list:
            text = "has subrequests, but the DRAPrioritizedList feature is disabled"
            return unresolvable(f"{where}: {text}")
        else:
            classes = [(f"{request.name}/{s.name}", s.device_class_name) for s in request.first_available]
        for name, device_class in classes:
            if not device_class:
                return DeviceClaimProblem("error", f"request {name}: unsupported request type")
            if ledger.classes.find(device_class) is None:
                return unresolvable(f"request {name}: device class {device_class} does not exist")
    return None


def _usable(claim: ResourceClaim, ledger: ClaimLedger, now: int | None, timeout: int) -> bool:
    if not ledger.features.binding_conditions:
        return True
    state = readiness(claim)
    if state is Readiness.FAILED:
        return False
    return state is Readiness.READY or not timed_out(claim, timeout, now)


def _allocate(claims: PodClaims, node: Node, served: frozenset[str], ledger: ClaimLedger) -> NodeAnswer:
    if not claims.pending and claims.special is None:
        return NodeFit()
    cycle = _cycle(claims, served, ledger)
    outcome = cycle.allocate(node)
    if isinstance(outcome, AllocatorFailure):
        problem = DeviceClaimProblem("unresolvable" if outcome.node_only else "error", outcome.text)
        return NodeMisfit(problem, cycle=cycle, names_pool=True)
    if isinstance(outcome, NoSolution):
        problem = unresolvable(INVALID_POOLS if outcome.invalid_pools else CANNOT_ALLOCATE)
        return NodeMisfit(problem, cycle=cycle)
    return NodeFit(cycle, outcome, cycle.claims[-1] if claims.special is not None else None)


def _cycle(claims: PodClaims, served: frozenset[str], ledger: ClaimLedger) -> AllocationCycle:
    known = claims.cycles.get(served)
    if known is None:
        known = claims.cycles[served] = ledger.allocator.cycle(_all_pending(claims, served, ledger))
    return known


def _all_pending(claims: PodClaims, served: frozenset[str], ledger: ClaimLedger) -> tuple[ResourceClaim, ...]:
    if claims.special is None:
        return claims.pending
    rules = ledger.features.extended
    resources = claims.special.requests if rules.own_offers_are_requested else served
    special = with_requests(claims.special.claim, claims.pod, resources, ledger.classes, rules)
    return (*claims.pending, special)


def _result_names(allocation: AllocationResult | None) -> Iterable[str]:
    return (result.request for result in allocation.devices.results) if allocation is not None else ()


def _preference(claim: ResourceClaim, names: frozenset[str]) -> int:
    return sum(
        8 - i
        for request in claim.spec.devices.requests
        for i, sub in enumerate(request.first_available)
        if f"{request.name}/{sub.name}" in names
    )
