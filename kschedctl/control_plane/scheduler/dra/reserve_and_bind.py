"""Changes to ResourceClaims in Reserve, PreBind and PostFilter."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import chain, count

from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.dra.claim_tracker import ClaimTracker, Undo, undo_all
from kschedctl.control_plane.scheduler.dra.claims import DeviceClaimProblem
from kschedctl.control_plane.scheduler.dra.extended_resources import with_created_metadata
from kschedctl.control_plane.scheduler.dra.group_claims import GroupClaims, pod_consumer
from kschedctl.control_plane.scheduler.dra.pod_claims import ALLOCATION_NOT_FOUND, NodeFit, PodClaims
from kschedctl.objects.dra import AllocationResult, ResourceClaim
from kschedctl.objects.node import Node

NO_NEW_CLAIMS = "no new claims to deallocate"
DEALLOCATED = "deallocation of ResourceClaim completed"
GROUP_DEALLOCATED = "deallocation of PodGroup ResourceClaim completed"
GROUP_UNRESERVED = "ResourceClaim unreserved for PodGroup"
EXTENDED_CLAIM_DELETED = "deletion of ResourceClaim completed"
STILL_NOT_SCHEDULABLE = "still not schedulable"


class Deallocation(Struct, frozen=True):
    """The PostFilter action for an unschedulable pod."""

    message: str
    to_deallocate: ResourceClaim | None = None
    """The ResourceClaim to deallocate. If several could be, kube-scheduler picks any one of them."""
    to_delete: ResourceClaim | None = None
    """A leftover extended resource claim to delete."""
    to_unreserve: ResourceClaim | None = None
    """The claim whose reservation for the pod's group is removed."""
    group: GroupClaims | None = None

    @property
    def has_changes(self) -> bool:
        """Whether anything is freed or deleted."""
        return any(change is not None for change in (self.to_deallocate, self.to_delete, self.to_unreserve))


def post_filter(claims: PodClaims | None, unavailable_indexes: Iterable[int], pod: AdmittedPod) -> Deallocation:
    """Choose the claim to deallocate, if any.

    Args:
        claims: The result of `pre_filter`, or None if the pod has no claims or was rejected.
        unavailable_indexes: Indices of the claims that were unavailable on some node.
        pod: The unschedulable pod.
    """
    if claims is None:
        return Deallocation(NO_NEW_CLAIMS)
    for claim in map(claims.stored_claim, sorted(set(unavailable_indexes))):
        if _is_reserved_only_for(claim, pod.uid):
            return Deallocation(DEALLOCATED, claim)
    if claims.extended_claim is not None and claims.extended_claim.is_left_over:
        return Deallocation(EXTENDED_CLAIM_DELETED, to_delete=claims.extended_claim.claim)
    return Deallocation(STILL_NOT_SCHEDULABLE)


def plan_group_unreserve(group: GroupClaims, ledger: ClaimTracker) -> Deallocation | None:
    """Plan to unreserve the group's first allocated and reserved claim, if there is one."""
    claim = group.first_reserved_claim(ledger)
    return None if claim is None else Deallocation(GROUP_UNRESERVED, to_unreserve=claim, group=group)


def plan_group_deallocation(
    group: GroupClaims, members: Iterable[tuple[PodClaims, Iterable[int]]]
) -> Deallocation | None:
    """Plan to deallocate an unavailable claim that is unreserved or reserved only for the group.

    `members` pairs each pod's claims with the indices of those that were unavailable on some node.
    """
    for claims, unavailable_indexes in members:
        for claim in map(claims.stored_claim, sorted(set(unavailable_indexes))):
            if _is_reserved_only_for(claim, group.uid):
                return Deallocation(GROUP_DEALLOCATED, claim)
    return None


def apply_deallocation(change: Deallocation, ledger: ClaimTracker) -> Undo:
    """Apply the change that PostFilter chose."""
    undo_steps: list[Undo] = []
    if change.to_deallocate is not None:
        undo_steps.append(ledger.deallocate(change.to_deallocate))
    if change.to_delete is not None:
        undo_steps.append(ledger.delete(change.to_delete))
    if change.to_unreserve is not None and change.group is not None:
        undo_steps.append(ledger.unreserve(change.to_unreserve, change.group.uid))
    return lambda: undo_all(undo_steps)


def reserve(claims: PodClaims, fit: NodeFit) -> DeviceClaimProblem | None:
    """Return Reserve's error if Filter found no devices for the pending claims."""
    return DeviceClaimProblem("error", ALLOCATION_NOT_FOUND) if claims.pending and fit.solution is None else None


def bind_claims(
    claims: PodClaims, fit: NodeFit, node: Node, ledger: ClaimTracker, *, in_flight: bool = False
) -> Undo | DeviceClaimProblem:
    """Write the allocation and reservation of each of a pod's claims, as PreBind does.

    Args:
        claims: The pod's claims.
        fit: The devices that Filter found.
        node: The selected node.
        ledger: The cluster's claims.
        in_flight: Whether later pods in the same cycle reuse these allocations instead of searching.
    """
    allocations: list[tuple[ResourceClaim, AllocationResult]] = []
    if fit.cycle is not None and fit.solution is not None:
        allocation_results = fit.cycle.allocation_results(fit.solution, node)
        allocations = list(zip(fit.cycle.claims, allocation_results, strict=True))
    undo_steps: list[Undo] = []
    for claim, allocation_result in allocations:
        if claim is fit.extended_claim:
            undo_or_problem = _create_extended_resource_claim(claim, allocation_result, claims.pod, ledger)
            if isinstance(undo_or_problem, DeviceClaimProblem):
                undo_all(undo_steps)
                return undo_or_problem
            undo_steps.append(undo_or_problem)
    new_results = [result for claim, result in allocations if claim is not fit.extended_claim]
    undo_steps += _assign_allocations(claims, new_results, ledger)
    if in_flight:  # reservations are written when the pods are bound
        undo_steps += [ledger.mark_in_flight(claim) for _, claim in claims.unallocated]
        return lambda: undo_all(undo_steps)
    allocated_claims = ((i, allocated_claim.claim) for i, allocated_claim in claims.allocated)
    for claim_index, claim in (*claims.unallocated, *allocated_claims):
        is_group_claim = claims.group is not None and claim_index in claims.group_claim_indexes
        consumer = claims.group.consumer if claims.group and is_group_claim else pod_consumer(claims.pod)
        undo_steps.append(ledger.reserve(claim, consumer))
    return lambda: undo_all(undo_steps)


def _assign_allocations(
    claims: PodClaims, new_results: Sequence[AllocationResult], ledger: ClaimTracker
) -> list[Undo]:
    """Assign an allocation result to each unallocated claim.

    Some versions list new results before those of in-flight claims, but assign them in claim order. If an
    in-flight claim precedes a new one, the new claim gets the in-flight claim's devices.
    """
    if not ledger.features.rules.in_flight_results_are_mixed_up:
        return [ledger.allocate(claim, result) for claim, result in zip(claims.pending, new_results, strict=False)]
    in_flight = dict(claims.in_flight)
    in_flight_results = [in_flight[i].claim.status.allocation for i, _ in claims.unallocated if i in in_flight]
    allocation_results = [*new_results, *(allocation for allocation in in_flight_results if allocation is not None)]
    return [
        ledger.allocate(claim, allocation_result)
        for (i, claim), allocation_result in zip(claims.unallocated, allocation_results, strict=False)
        if i not in in_flight
    ]


def _create_extended_resource_claim(
    extended_claim: ResourceClaim, allocation: AllocationResult, pod: AdmittedPod, ledger: ClaimTracker
) -> Undo | DeviceClaimProblem:
    """Create the extended resource claim with its allocation."""
    if not extended_claim.spec.devices.requests:
        reason = "nil or empty request mappings"
        error_text = f"{reason}, no update of pod {pod.full_name} ExtendedResourceClaimStatus"
        return DeviceClaimProblem("error", error_text)
    claim = with_created_metadata(extended_claim, pod, _unused_claim_name(pod, ledger))
    undo_steps = [ledger.add(claim), ledger.allocate(claim, allocation), ledger.reserve(claim, pod_consumer(pod))]
    return lambda: undo_all(undo_steps)


def _unused_claim_name(pod: AdmittedPod, ledger: ClaimTracker) -> str:
    """Return an unused name for a pod's extended resource claim. The real name is generated."""
    base_name = f"{pod.name}-extended-resources"
    numbered_names = (f"{base_name}-{name_suffix}" for name_suffix in count(1))
    return next(name for name in chain([base_name], numbered_names) if ledger.find(pod.namespace, name) is None)


def _is_reserved_only_for(claim: ResourceClaim, uid: str) -> bool:
    consumers = claim.status.reserved_for
    return not consumers or (len(consumers) == 1 and consumers[0].uid == uid)
