"""The DRA logic for PreFilter, Filter and Score.

Results are in terms of claims and devices. The plugin converts them to statuses.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.dra.allocator import (
    AllocationCycle,
    AllocatorFailure,
    DeviceSolution,
    NoSolution,
)
from kschedctl.control_plane.scheduler.dra.binding_conditions import Readiness, claim_readiness, is_claim_timed_out
from kschedctl.control_plane.scheduler.dra.claim_tracker import ClaimTracker
from kschedctl.control_plane.scheduler.dra.claims import DeviceClaimProblem, resolve_pod_claims, unresolvable
from kschedctl.control_plane.scheduler.dra.extended_resources import (
    device_backed_resources,
    extended_resource_requests,
    find_extended_resource_claim,
    has_device_backed_request,
    with_requests,
)
from kschedctl.control_plane.scheduler.dra.group_claims import GroupClaims
from kschedctl.control_plane.scheduler.dra.node_operations import (
    OPTIONAL_OPERATIONS_FEATURE,
    declares_optional_operations,
    needs_optional_operations,
)
from kschedctl.control_plane.scheduler.dra.version_rules import DeviceRules
from kschedctl.objects.dra import AllocationResult, ResourceClaim, ResourceClaimStatus
from kschedctl.objects.node import Node
from kschedctl.objects.selectors import NodeTerm, SelectorError, matches_any_term, parse_node_selector

CANNOT_ALLOCATE = "cannot allocate all claims"
INVALID_POOLS = "invalid resource pools were encountered"
NOT_AVAILABLE = "resourceclaim not available on the node"
CANNOT_SCHEDULE_EXTENDED = "cannot schedule extended resource claim"
ALLOCATION_NOT_FOUND = "claim allocation not found for node"

BINDING_TIMEOUT = 600 * 10**9
"""The default binding timeout, in nanoseconds."""


class AllocatedClaim(Struct, frozen=True):
    """An allocated claim and the nodes that can use its devices."""

    claim: ResourceClaim
    node_terms: tuple[NodeTerm, ...] | None
    """None means all nodes."""

    needs_optional_operations: bool = False
    """Whether nodes must declare DRAOptionalNodeOperations to use the devices."""

    def is_available_on(self, node: Node) -> bool:
        """Return whether the devices can be used from a node."""
        if self.needs_optional_operations and not declares_optional_operations(node):
            return False
        if self.node_terms is None:
            return True
        return matches_any_term(self.node_terms, node)


class ExtendedResourceClaim(Struct, frozen=True):
    """The extended resource claim, and all of the pod's extended resource requests."""

    claim: ResourceClaim
    requests: Mapping[str, int]

    @property
    def is_left_over(self) -> bool:
        """Whether the claim is left over from an earlier cycle and must be deleted before the pod can schedule."""
        return bool(self.claim.spec.devices.requests)


class PodClaims(Struct):
    """A pod's ResourceClaims during one scheduling cycle."""

    pod: AdmittedPod
    allocated: tuple[tuple[int, AllocatedClaim], ...]
    """`(index among the pod's claims, claim)` pairs."""
    pending: tuple[ResourceClaim, ...]
    extended_claim: ExtendedResourceClaim | None
    group: GroupClaims | None = None
    """The group with which the pod shares claims."""
    group_claim_indexes: frozenset[int] = frozenset()
    """Positions of the claims that belong to the group."""
    in_flight: tuple[tuple[int, AllocatedClaim], ...] = ()
    """`(index, claim)` for claims that another pod allocated in the same cycle."""
    unallocated: tuple[tuple[int, ResourceClaim], ...] = ()
    """`(index, claim)` for claims that are unallocated in the API, including in-flight ones."""
    cycles: dict[frozenset[str], AllocationCycle] = field(default_factory=dict)
    """Keyed by the extended resources that devices must provide on a node."""

    def stored_claim(self, index: int) -> ResourceClaim:
        """Return an allocated claim as the API server has it, which does not know an in-flight allocation yet."""
        if (allocated_claim := dict(self.allocated).get(index)) is not None:
            return allocated_claim.claim
        return replace(dict(self.in_flight)[index].claim, status=ResourceClaimStatus())


class NodeFit(Struct, frozen=True):
    """The result for a node that can satisfy the claims."""

    cycle: AllocationCycle | None = None
    solution: DeviceSolution | None = None
    """Devices for the claims that have none yet, or None if there are no such claims."""
    extended_claim: ResourceClaim | None = None
    """The extended resource claim with its requests. It is the last claim in the solution."""


class NodeRejection(Struct, frozen=True):
    """The result when a node cannot satisfy the claims, or when the pod cannot be scheduled on any node."""

    problem: DeviceClaimProblem
    unavailable_claims: tuple[int, ...] = ()
    """Indices of the allocated claims whose devices are unavailable on this node. PostFilter may deallocate them."""
    cycle: AllocationCycle | None = None
    """The allocation that failed, or None if none was tried."""
    fit: NodeFit | None = None
    """The devices found for the pending claims, if only already allocated claims caused the failure."""
    is_node_specific: bool = False
    """Whether the text may name a pool or device, and so differs between equivalent nodes."""


NodeFilterResult = NodeFit | NodeRejection


def pre_filter(
    pod: AdmittedPod,
    requests: Mapping[str, int],
    ledger: ClaimTracker,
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
    claims = resolve_pod_claims(pod, ledger.find, ledger.features.rules, () if group is None else (group.uid,))
    if isinstance(claims, DeviceClaimProblem):
        return claims
    extended_claim = None
    extended_requests = extended_resource_requests(requests, ledger.features.extended_rules)
    if ledger.features.extended_resource and has_device_backed_request(extended_requests, ledger.classes):
        claim = find_extended_resource_claim(pod, ledger.claims_for_pod(pod))
        extended_claim = ExtendedResourceClaim(claim, extended_requests)
    if not claims and extended_claim is None:
        return None
    allocated_claims: list[tuple[int, AllocatedClaim]] = []
    in_flight: list[tuple[int, AllocatedClaim]] = []
    for i, claim in enumerate(claims):
        claim_or_problem = _inspect_claim(claim, ledger)
        if isinstance(claim_or_problem, DeviceClaimProblem):
            return claim_or_problem
        if claim_or_problem is not None:
            is_in_flight = (claim.namespace, claim.name) in ledger.in_flight
            if is_in_flight and in_flight_anywhere:
                claim_or_problem = replace(claim_or_problem, node_terms=None)
            (in_flight if is_in_flight else allocated_claims).append((i, claim_or_problem))
    needs_allocation = extended_claim is not None or len(allocated_claims) < len(claims)
    if needs_allocation and (error_text := ledger.negative_consumption_error()):
        return DeviceClaimProblem("error", f"gather allocation state: {error_text}")
    allocated_indexes = {i for i, _ in allocated_claims}
    return PodClaims(
        pod,
        tuple(allocated_claims),
        tuple(claim for claim in claims if claim.status.allocation is None),
        extended_claim,
        group=group,
        group_claim_indexes=_group_claim_indexes(pod, group),
        in_flight=tuple(in_flight),
        unallocated=tuple((i, claim) for i, claim in enumerate(claims) if i not in allocated_indexes),
    )


def _group_claim_indexes(pod: AdmittedPod, group: GroupClaims | None) -> frozenset[int]:
    """Return the positions of the claims that belong to the group."""
    if group is None:
        return frozenset()
    return frozenset(i for i, pod_claim in enumerate(pod.spec.resource_claims) if group.shares_claim(pod_claim))


def filter_node(
    claims: PodClaims,
    node: Node,
    allocatable: Mapping[str, int],
    ledger: ClaimTracker,
    *,
    now: int | None = None,
    binding_timeout: int = BINDING_TIMEOUT,
) -> NodeFilterResult:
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
    device_backed_names = _device_backed_resources(claims.extended_claim, allocatable, ledger)
    if isinstance(device_backed_names, DeviceClaimProblem):
        return NodeRejection(device_backed_names)
    if not device_backed_names and not claims.pending and not claims.allocated and not claims.in_flight:
        return NodeFit()
    unavailable_indexes = tuple(
        i
        for i, claim in claims.allocated
        if not claim.is_available_on(node) or not _binding_conditions_allow(claim.claim, ledger, now, binding_timeout)
    )
    for _, claim in claims.in_flight:
        if claim.needs_optional_operations and not declares_optional_operations(node):
            requirement = f"requires {OPTIONAL_OPERATIONS_FEATURE} feature on the node"
            return NodeRejection(unresolvable(f"resource claim {claim.claim.full_name} allocation {requirement}"))
    fit_or_rejection = _allocate(claims, node, device_backed_names, ledger)
    unavailable_indexes += tuple(i for i, claim in claims.in_flight if not claim.is_available_on(node))
    if isinstance(fit_or_rejection, NodeFit) and unavailable_indexes:
        return NodeRejection(unresolvable(NOT_AVAILABLE), unavailable_indexes, fit=fit_or_rejection)
    return fit_or_rejection


def allocation_cycle(
    claims: PodClaims, allocatable: Mapping[str, int], ledger: ClaimTracker
) -> AllocationCycle | None:
    """Return the allocation for nodes with this allocatable, or None if none is needed or they are rejected."""
    device_backed_names = _device_backed_resources(claims.extended_claim, allocatable, ledger)
    if isinstance(device_backed_names, DeviceClaimProblem) or not (device_backed_names or claims.pending):
        return None
    return _cached_cycle(claims, device_backed_names, ledger)


def score(claims: PodClaims, fit: NodeFit, rules: DeviceRules) -> int | DeviceClaimProblem:
    """Return a node's raw score, which is higher the earlier the chosen `firstAvailable` alternatives.

    Versions that pair claims with results by position return an error if they run out of results.
    """
    if fit.cycle is None or fit.solution is None:
        return 0
    new_names = [[placement.request.result_name for placement in placements] for placements in fit.solution.placements]
    new_claims = fit.cycle.claims
    allocated_claims = [claim.claim for _, claim in claims.allocated]
    if allocated_claims and rules.results_are_paired_by_position is not None:
        error_text = f"number of allocations {len(new_names)} is smaller than number of claims"
        return DeviceClaimProblem("error", error_text, rules.results_are_paired_by_position)
    existing_names = [_result_names(claim.status.allocation) for claim in allocated_claims]
    claims_with_results = zip((*allocated_claims, *new_claims), (*existing_names, *new_names), strict=True)
    return sum(_subrequest_score(claim, frozenset(result_names)) for claim, result_names in claims_with_results)


def _device_backed_resources(
    extended_claim: ExtendedResourceClaim | None, allocatable: Mapping[str, int], ledger: ClaimTracker
) -> frozenset[str] | DeviceClaimProblem:
    """Return the extended resources that must come from devices on a node."""
    if extended_claim is None:
        return frozenset()
    if extended_claim.is_left_over:
        return unresolvable(CANNOT_SCHEDULE_EXTENDED)
    rules = ledger.features.extended_rules
    return device_backed_resources(extended_claim.requests, allocatable, ledger.classes, rules)


def _inspect_claim(claim: ResourceClaim, ledger: ClaimTracker) -> AllocatedClaim | DeviceClaimProblem | None:
    """Parse an allocated claim, or validate the requests of an unallocated one."""
    allocation = claim.status.allocation
    if allocation is None:
        return _request_problem(claim, ledger)
    needs_feature = ledger.features.rules.alpha_fields_exist and needs_optional_operations(allocation)
    if allocation.node_selector is None:
        return AllocatedClaim(claim, None, needs_feature)
    try:
        return AllocatedClaim(claim, parse_node_selector(allocation.node_selector), needs_feature)
    except SelectorError as error:
        return DeviceClaimProblem("error", str(error))


def _request_problem(claim: ResourceClaim, ledger: ClaimTracker) -> DeviceClaimProblem | None:
    for request in claim.spec.devices.requests:
        error_prefix = f"resource claim {claim.full_name}, request {request.name}"
        if request.exactly is not None:
            class_by_request = [(request.name, request.exactly.device_class_name)]
        elif not request.first_available:
            return unresolvable(f"{error_prefix}: unknown request type")
        elif not ledger.features.prioritized_list:
            error_text = "has subrequests, but the DRAPrioritizedList feature is disabled"
            return unresolvable(f"{error_prefix}: {error_text}")
        else:
            class_by_request = [
                (f"{request.name}/{sub.name}", sub.device_class_name) for sub in request.first_available
            ]
        for name, device_class in class_by_request:
            if not device_class:
                return DeviceClaimProblem("error", f"request {name}: unsupported request type")
            if ledger.classes.find(device_class) is None:
                return unresolvable(f"request {name}: device class {device_class} does not exist")
    return None


def _binding_conditions_allow(claim: ResourceClaim, ledger: ClaimTracker, now: int | None, timeout: int) -> bool:
    if not ledger.features.binding_conditions:
        return True
    readiness = claim_readiness(claim)
    if readiness is Readiness.FAILED:
        return False
    return readiness is Readiness.READY or not is_claim_timed_out(claim, timeout, now)


def _allocate(
    claims: PodClaims, node: Node, device_backed_names: frozenset[str], ledger: ClaimTracker
) -> NodeFilterResult:
    if not claims.pending and claims.extended_claim is None:
        return NodeFit()
    cycle = _cached_cycle(claims, device_backed_names, ledger)
    outcome = cycle.allocate(node)
    if isinstance(outcome, AllocatorFailure):
        problem = DeviceClaimProblem("unresolvable" if outcome.node_only else "error", outcome.message)
        return NodeRejection(problem, cycle=cycle, is_node_specific=True)
    if isinstance(outcome, NoSolution):
        problem = unresolvable(INVALID_POOLS if outcome.invalid_pools else CANNOT_ALLOCATE)
        return NodeRejection(problem, cycle=cycle)
    return NodeFit(cycle, outcome, cycle.claims[-1] if claims.extended_claim is not None else None)


def _cached_cycle(claims: PodClaims, device_backed_names: frozenset[str], ledger: ClaimTracker) -> AllocationCycle:
    cycle = claims.cycles.get(device_backed_names)
    if cycle is None:
        claims_to_allocate = _claims_to_allocate(claims, device_backed_names, ledger)
        cycle = claims.cycles[device_backed_names] = ledger.allocator.start_cycle(claims_to_allocate)
    return cycle


def _claims_to_allocate(
    claims: PodClaims, device_backed_names: frozenset[str], ledger: ClaimTracker
) -> tuple[ResourceClaim, ...]:
    if claims.extended_claim is None:
        return claims.pending
    rules = ledger.features.extended_rules
    resources = claims.extended_claim.requests if rules.requests_node_provided_too else device_backed_names
    extended_claim = with_requests(claims.extended_claim.claim, claims.pod, resources, ledger.classes, rules)
    return (*claims.pending, extended_claim)


def _result_names(allocation: AllocationResult | None) -> Iterable[str]:
    return (device_result.request for device_result in allocation.devices.results) if allocation is not None else ()


def _subrequest_score(claim: ResourceClaim, result_names: frozenset[str]) -> int:
    return sum(
        # Upstream counts down from 8, the maximum number of alternatives in a request.
        8 - i
        for request in claim.spec.devices.requests
        for i, subrequest in enumerate(request.first_available)
        if f"{request.name}/{subrequest.name}" in result_names
    )
