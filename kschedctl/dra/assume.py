"""Changes to ResourceClaims in Reserve, PreBind and PostFilter."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import chain, count

from msgspec import Struct

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.dra.claims import DeviceClaimProblem
from kschedctl.dra.extended import created
from kschedctl.dra.group_claims import GroupClaims, pod_consumer
from kschedctl.dra.ledger import ClaimLedger, Undo
from kschedctl.dra.pod_claims import NOT_FOUND, NodeFit, PodClaims
from kschedctl.objects.node import Node
from kschedctl.objects.resource import AllocationResult, ResourceClaim

NO_NEW_CLAIMS = "no new claims to deallocate"
DEALLOCATED = "deallocation of ResourceClaim completed"
GROUP_DEALLOCATED = "deallocation of PodGroup ResourceClaim completed"
GROUP_LEAVES = "ResourceClaim unreserved for PodGroup"
SPECIAL_DELETED = "deletion of ResourceClaim completed"
STILL_NOT_SCHEDULABLE = "still not schedulable"


class Deallocation(Struct, frozen=True):
    """The PostFilter action for an unschedulable pod."""

    text: str
    free: ResourceClaim | None = None
    """The ResourceClaim to deallocate."""
    candidates: int = 0
    """The number of claims that could be deallocated. kube-scheduler picks any one of them."""
    delete: ResourceClaim | None = None
    """A leftover extended resource claim to delete."""
    leave: ResourceClaim | None = None
    """The claim whose reservation for the pod's group is removed."""
    group: GroupClaims | None = None

    @property
    def happens(self) -> bool:
        """Whether anything is freed or deleted."""
        return any(change is not None for change in (self.free, self.delete, self.leave))


def post_filter(claims: PodClaims | None, unavailable: Iterable[int], pod: AdmittedPod) -> Deallocation:
    """Choose the claim to deallocate, if any.

    Args:
        claims: The result of `pre_filter`, or None if the pod has no claims or was rejected.
        unavailable: Indices of the claims that were unavailable on some node.
        pod: The unschedulable pod.
    """
    if claims is None:
        return Deallocation(NO_NEW_CLAIMS)
    free = [claim for claim in map(claims.stored, sorted(set(unavailable))) if _only_for(claim, pod)]
    if free:
        return Deallocation(DEALLOCATED, free[0], len(free))
    if claims.special is not None and claims.special.left_over:
        return Deallocation(SPECIAL_DELETED, delete=claims.special.claim)
    return Deallocation(STILL_NOT_SCHEDULABLE)


def leave(group: GroupClaims, ledger: ClaimLedger) -> Deallocation | None:
    """Plan to unreserve the group's first allocated and reserved claim, if there is one."""
    claim = group.reserved(ledger)
    return None if claim is None else Deallocation(GROUP_LEAVES, leave=claim, group=group)


def free_for_group(
    group: GroupClaims, members: Iterable[tuple[PodClaims, Iterable[int]]]
) -> Deallocation | None:
    """Plan to deallocate an unavailable claim that is unreserved or reserved only for the group.

    `members` pairs each pod's claims with the indices of those that were unavailable on some node.
    """
    for claims, unavailable in members:
        for claim in map(claims.stored, sorted(set(unavailable))):
            consumers = claim.status.reserved_for
            if not consumers or (len(consumers) == 1 and consumers[0].uid == group.uid):
                return Deallocation(GROUP_DEALLOCATED, claim)
    return None


def apply(change: Deallocation, ledger: ClaimLedger) -> Undo:
    """Apply the change that PostFilter chose."""
    steps: list[Undo] = []
    if change.free is not None:
        steps.append(ledger.deallocate(change.free))
    if change.delete is not None:
        steps.append(ledger.delete(change.delete))
    if change.leave is not None and change.group is not None:
        steps.append(ledger.unreserve(change.leave, change.group.uid))
    return lambda: _back(steps)


def reserve(claims: PodClaims, fit: NodeFit) -> DeviceClaimProblem | None:
    """Return Reserve's error if Filter found no devices for the pending claims."""
    return DeviceClaimProblem("error", NOT_FOUND) if claims.pending and fit.solution is None else None


def bind(
    claims: PodClaims, fit: NodeFit, node: Node, ledger: ClaimLedger, *, in_flight: bool = False
) -> Undo | DeviceClaimProblem:
    """Write the allocation and reservation of each of a pod's claims, as PreBind does.

    Args:
        claims: The pod's claims.
        fit: The devices that Filter found.
        node: The selected node.
        ledger: The cluster's claims.
        in_flight: Whether later pods in the same cycle reuse these allocations instead of searching.
    """
    pairs: list[tuple[ResourceClaim, AllocationResult]] = []
    if fit.cycle is not None and fit.solution is not None:
        results = fit.cycle.results(fit.solution, node)
        pairs = list(zip(fit.cycle.claims, results, strict=True))
    steps: list[Undo] = []
    for claim, result in pairs:
        if claim is fit.special:
            done = _create_special(claim, result, claims.pod, ledger)
            if isinstance(done, DeviceClaimProblem):
                _back(steps)
                return done
            steps.append(done)
    steps += _allocate(claims, [result for claim, result in pairs if claim is not fit.special], ledger)
    if in_flight:  # reservations are written when the pods are bound
        steps += [ledger.put_in_flight(claim) for _, claim in claims.unallocated]
        return lambda: _back(steps)
    for position, claim in (*claims.unallocated, *((i, found.claim) for i, found in claims.allocated)):
        of_group = claims.group is not None and position in claims.shared
        consumer = claims.group.consumer if claims.group and of_group else pod_consumer(claims.pod)
        steps.append(ledger.reserve(claim, consumer))
    return lambda: _back(steps)


def _allocate(claims: PodClaims, found: Sequence[AllocationResult], ledger: ClaimLedger) -> list[Undo]:
    """Assign an allocation result to each unallocated claim.

    Some versions list new results before those of in-flight claims, but assign them in claim order. If an
    in-flight claim precedes a new one, the new claim gets the in-flight claim's devices.
    """
    if not ledger.features.rules.in_flight_results_are_mixed_up:
        return [ledger.allocate(claim, result) for claim, result in zip(claims.pending, found, strict=False)]
    under_way = dict(claims.in_flight)
    taken_over = [under_way[i].claim.status.allocation for i, _ in claims.unallocated if i in under_way]
    results = [*found, *(allocation for allocation in taken_over if allocation is not None)]
    return [
        ledger.allocate(claim, result)
        for (i, claim), result in zip(claims.unallocated, results, strict=False)
        if i not in under_way
    ]


def _create_special(
    special: ResourceClaim, result: AllocationResult, pod: AdmittedPod, ledger: ClaimLedger
) -> Undo | DeviceClaimProblem:
    """Create the extended resource claim with its allocation."""
    if not special.spec.devices.requests:
        missing = "nil or empty request mappings"
        text = f"{missing}, no update of pod {pod.full_name} ExtendedResourceClaimStatus"
        return DeviceClaimProblem("error", text)
    claim = created(special, pod, _free_name(pod, ledger))
    steps = [ledger.add(claim), ledger.allocate(claim, result), ledger.reserve(claim, pod_consumer(pod))]
    return lambda: _back(steps)


def _free_name(pod: AdmittedPod, ledger: ClaimLedger) -> str:
    """Return an unused name for a pod's extended resource claim. The real name is generated."""
    base = f"{pod.name}-extended-resources"
    numbered = (f"{base}-{number}" for number in count(1))
    return next(name for name in chain([base], numbered) if ledger.find(pod.namespace, name) is None)


def _only_for(claim: ResourceClaim, pod: AdmittedPod) -> bool:
    consumers = claim.status.reserved_for
    return not consumers or (len(consumers) == 1 and consumers[0].uid == pod.uid)


def _back(steps: list[Undo]) -> None:
    for step in reversed(steps):
        step()
