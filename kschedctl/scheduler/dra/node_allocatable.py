"""Node resources such as cpu and memory that pods consume through devices (DRANodeAllocatableResources)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.dra import (
    AllocationResult,
    Device,
    DeviceAllocation,
    DeviceAllocationResult,
    NodeAllocatableMapping,
    NodeAllocatableOverhead,
    ResourceClaim,
)
from kschedctl.objects.meta import RawQuantity
from kschedctl.objects.node import Node
from kschedctl.objects.pod import (
    NodeAllocatableClaimStatus,
    NodeAllocatableMapped,
    NodeAllocatableOverheadOfClaim,
)
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.scheduler.dra.claims import DeviceClaimProblem, unresolvable
from kschedctl.scheduler.dra.devices import ParsedSlice, without_domain
from kschedctl.scheduler.dra.node_match import NodeSelectionError
from kschedctl.scheduler.dra.pod_claims import NodeFit, PodClaims
from kschedctl.scheduler.dra.version_rules import DeviceRules

ClaimStatuses = tuple[NodeAllocatableClaimStatus, ...]

REQUIRED_NODE_FEATURE = "DRAExtraNodeAllocatableResources"
_FEATURE_NOT_DECLARED = (
    f"node does not declare the {REQUIRED_NODE_FEATURE} feature "
    "(requires a kubelet with the DRANodeAllocatableResources feature gate enabled)"
)


class NodeAllocatable(Struct, frozen=True):
    """Computes the node resources that a pod's devices consume."""

    slices: tuple[ParsedSlice, ...]
    rules: DeviceRules

    def sharing_problem(
        self, claims: PodClaims, node: Node, node_pods: Iterable[AdmittedPod]
    ) -> DeviceClaimProblem | None:
        """Return why a pod cannot share an allocated claim that is reachable from the node, if it cannot.

        `node_pods` are the pods on the node.
        """
        pods = list(node_pods)
        for _, allocated in (
            *claims.allocated,
            *(claims.in_flight if self.rules.node_costs_by_container else ()),
        ):
            if not allocated.is_available_on(node):
                continue
            text = self._sharing_error(claims, allocated.claim, pods)
            if text:
                return unresolvable(f"node allocatable resource claim {allocated.claim.name} {text}")
        return None

    def _sharing_error(self, claims: PodClaims, claim: ResourceClaim, node_pods: list[AdmittedPod]) -> str:
        pod = claims.pod
        if self.rules.mapped_claims_have_overhead:
            own_uids = {pod.uid, *([claims.group.uid] if claims.group is not None else [])}
            consumers = {consumer.uid for consumer in claim.status.reserved_for}
            if self.rules.node_costs_by_container and any(_refers_to(other, claim) for other in node_pods):
                own_uids = set()
            if not consumers or consumers & own_uids or not self._has_mapped_device(claim):
                return ""
            return "has a mapped device and cannot be shared across pods"
        user_uids = {
            other.uid
            for other in node_pods
            if other.namespace == pod.namespace and _has_claim_status(other, claim)
        }
        if len(user_uids) > 1:
            return "shared by multiple pods"
        return "is already used by another pod" if user_uids - {pod.uid} else ""

    def _has_mapped_device(self, claim: ResourceClaim) -> bool:
        results = _allocation_results(claim.status.allocation)
        if self.rules.node_costs_by_container:
            results = tuple(result for result in results if not result.admin_access)
        devices = (self._find_device(result, None) for result in results)
        return any(
            part.mapping is not None
            for device in devices
            if device is not None
            for part in device.node_allocatable_resources.values()
        )

    def claim_statuses(
        self, claims: PodClaims, fit: NodeFit, node: Node
    ) -> ClaimStatuses | DeviceClaimProblem:
        """Return the node resources that the pod would consume on a node, by claim or by device."""
        if self.rules.node_costs_by_container:
            return self._statuses_by_device(claims, fit, node)
        statuses: list[NodeAllocatableClaimStatus] = []
        containers_by_claim = _containers_by_claim(claims)
        for claim, allocation in self._counted_allocations(claims, fit, node):
            if not any(
                device is not None and _consumes_node_resources(device)
                for device in self._allocated_devices(allocation, node)
            ):
                continue
            status = self._claim_status(claim, allocation, node, containers_by_claim.get(claim.name, ()))
            if isinstance(status, DeviceClaimProblem):
                return status
            if status is not None:
                statuses.append(status)
        statuses.sort(key=lambda status: status.resource_claim_name)
        if not self.rules.mapped_claims_have_overhead:
            unreferenced = next((s.resource_claim_name for s in statuses if not s.containers), None)
            if unreferenced is not None:
                text = "node-allocatable resource claim not referenced by any container within the pod"
                return unresolvable(f"claim {unreferenced}: {text}")
        return tuple(statuses)

    def _statuses_by_device(
        self, claims: PodClaims, fit: NodeFit, node: Node
    ) -> ClaimStatuses | DeviceClaimProblem:
        """Return the node resources of each single device, with the containers that refer to its request."""
        statuses: list[NodeAllocatableClaimStatus] = []
        for claim, allocation in self._counted_allocations(claims, fit, node):
            for result in _allocation_results(allocation):
                device = None if result.admin_access else self._find_device(result, node)
                if device is None or not device.node_allocatable_resources:
                    continue
                if REQUIRED_NODE_FEATURE not in node.status.declared_features:
                    return unresolvable(_FEATURE_NOT_DECLARED)
                if (consumed := result.consumed_capacity) is not None:
                    consumed = without_domain(consumed, result.driver)
                    consumed |= {f"{result.driver}/{name}": amount for name, amount in consumed.items()}
                single_allocation = AllocationResult(
                    devices=DeviceAllocation(results=(replace(result, consumed_capacity=consumed),))
                )
                if claim is fit.extended_claim:
                    containers = _extended_request_containers(claims.pod, result.request)
                else:
                    containers = _containers_by_claim(claims, result.request.partition("/")[0]).get(
                        claim.name, ()
                    )
                status = self._claim_status(claim, single_allocation, node, containers)
                if isinstance(status, DeviceClaimProblem):
                    return status
                if status is not None:
                    statuses.append(status)
        return tuple(statuses)

    def _counted_allocations(
        self, claims: PodClaims, fit: NodeFit, node: Node
    ) -> Iterator[tuple[ResourceClaim, AllocationResult]]:
        """Yield the claims that count, with their devices."""
        if fit.cycle is not None and fit.solution is not None:
            yield from zip(fit.cycle.claims, fit.cycle.allocation_results(fit.solution, node), strict=True)
        existing = claims.in_flight
        if self.rules.mapped_claims_have_overhead:
            existing = (*existing, *claims.allocated)
        for _, allocated in existing:
            if allocated.claim.status.allocation is not None:
                yield allocated.claim, allocated.claim.status.allocation

    def _allocated_devices(self, allocation: AllocationResult, node: Node) -> Iterator[Device | None]:
        return (self._find_device(result, node) for result in _allocation_results(allocation))

    def _find_device(self, result: DeviceAllocationResult, node: Node | None) -> Device | None:
        """Return the device of a result; before 1.37 the first one of that name in any pool of that name."""
        for slice_entry in self.slices:
            if slice_entry.pool.name != result.pool:
                continue
            strict_lookup = self.rules.mapped_claims_have_overhead
            if strict_lookup and (
                slice_entry.pool.driver != result.driver or not _matches_node(slice_entry, node)
            ):
                continue
            match = next((device for device in slice_entry.devices if device.name == result.device), None)
            if match is None:
                continue
            if (
                strict_lookup
                and node is not None
                and slice_entry.per_device_node_selection
                and not match.node_matcher.matches(node)
            ):
                return None
            return match.spec
        return None

    def _claim_status(
        self, claim: ResourceClaim, allocation: AllocationResult, node: Node, containers: tuple[str, ...]
    ) -> NodeAllocatableClaimStatus | DeviceClaimProblem | None:
        """Return one claim's node resource usage, or None if it has none."""
        mapped: dict[str, Quantity] = {}
        overhead: dict[str, list[NodeAllocatableOverhead]] = defaultdict(list)
        for result in _allocation_results(allocation):
            device = self._find_device(result, node)
            error_prefix = f"claim {claim.full_name}, device {result.device}"
            if device is None:
                driver = f" for driver {result.driver}" if self.rules.mapped_claims_have_overhead else ""
                driver_suffix = f", driver {result.driver}" if self.rules.mapped_claims_have_overhead else ""
                text = f"device {result.device} not found in pool {result.pool}{driver}"
                return DeviceClaimProblem("error", f"{error_prefix}{driver_suffix}: {text}")
            for name, mapping in self._resource_mappings(device):
                if mapping.capacity_key and result.consumed_capacity is None:
                    field = "Resources" if self.rules.mapped_claims_have_overhead else "ResourceMappings"
                    key = f"Capacity key '{mapping.capacity_key}' is set in NodeAllocatable{field}"
                    text = f"ConsumedCapacity is nil, but {key} for resource {name}"
                    return DeviceClaimProblem("error", f"{error_prefix}: {text}")
                amount = _mapped_amount(mapping, result)
                if amount is not None:
                    mapped[name] = mapped.get(name, ZERO) + amount
            if self.rules.mapped_claims_have_overhead:
                for name, part in device.node_allocatable_resources.items():
                    if part.overhead is not None:
                        overhead[name].append(part.overhead)
        if not mapped and not overhead:
            return None
        amounts: dict[str, RawQuantity] = {name: str(amount) for name, amount in sorted(mapped.items())}
        if not self.rules.mapped_claims_have_overhead:
            return NodeAllocatableClaimStatus(claim.name, containers, resources=amounts)
        return NodeAllocatableClaimStatus(
            claim.name,
            containers,
            mapping=tuple(NodeAllocatableMapped(name, amount) for name, amount in amounts.items()),
            overhead=tuple(
                NodeAllocatableOverheadOfClaim(
                    name, _sum(part.per_pod for part in parts), _sum(part.per_container for part in parts)
                )
                for name, parts in sorted(overhead.items())
            ),
        )

    def _resource_mappings(self, device: Device) -> Iterator[tuple[str, NodeAllocatableMapping]]:
        if not self.rules.mapped_claims_have_overhead:
            yield from device.node_allocatable_resource_mappings.items()
            return
        for name, part in device.node_allocatable_resources.items():
            if part.mapping is not None:
                yield name, part.mapping


def _consumes_node_resources(device: Device) -> bool:
    return bool(device.node_allocatable_resource_mappings or device.node_allocatable_resources)


def _mapped_amount(mapping: NodeAllocatableMapping, result: DeviceAllocationResult) -> Quantity | None:
    """Return the node resource amount for one device, or None if the mapping does not apply."""
    if not mapping.capacity_key:
        multiplier = (
            mapping.device_multiplier
            if mapping.allocation_multiplier is None
            else mapping.allocation_multiplier
        )
        return None if multiplier is None else parse_quantity(multiplier)
    consumed = (result.consumed_capacity or {}).get(mapping.capacity_key)
    if consumed is None:
        return None
    factor = (
        mapping.capacity_multiplier
        if mapping.allocation_multiplier is None
        else mapping.allocation_multiplier
    )
    return (
        parse_quantity(consumed)
        if factor is None
        else _product(parse_quantity(consumed), parse_quantity(factor))
    )


def _product(left: Quantity, right: Quantity) -> Quantity:
    return parse_quantity(f"{left.mantissa * right.mantissa}e{left.exponent + right.exponent}")


def _sum(amounts: Iterable[RawQuantity | None]) -> RawQuantity | None:
    quantities = [parse_quantity(amount) for amount in amounts if amount is not None]
    return str(sum(quantities[1:], quantities[0])) if quantities else None


def _has_claim_status(pod: AdmittedPod, claim: ResourceClaim) -> bool:
    statuses = pod.status.node_allocatable_resource_claim_statuses
    return any(status.resource_claim_name == claim.name for status in statuses)


def _matches_node(entry: ParsedSlice, node: Node | None) -> bool:
    if node is None or entry.per_device_node_selection:
        return True
    try:
        return entry.node_matcher.matches(node)
    except NodeSelectionError:
        return False


def _allocation_results(allocation: AllocationResult | None) -> tuple[DeviceAllocationResult, ...]:
    return () if allocation is None else allocation.devices.results


def _claim_names(pod: AdmittedPod) -> dict[str, str | None]:
    generated = {s.name: s.resource_claim_name for s in pod.status.resource_claim_statuses}
    return {e.name: e.resource_claim_name or generated.get(e.name) for e in pod.spec.resource_claims}


def _refers_to(pod: AdmittedPod, claim: ResourceClaim) -> bool:
    return pod.namespace == claim.namespace and claim.name in _claim_names(pod).values()


def _extended_request_containers(pod: AdmittedPod, request: str) -> tuple[str, ...]:
    """Return the container for which a request of the extended resource claim was generated."""
    containers = enumerate((*pod.spec.init_containers, *pod.spec.containers))
    return tuple(container.name for i, container in containers if request.startswith(f"container-{i}-"))


def _containers_by_claim(claims: PodClaims, request: str | None = None) -> Mapping[str, tuple[str, ...]]:
    """Return the containers that use each claim, or only one `request` of it, in start order."""
    pod = claims.pod
    claim_names = _claim_names(pod)
    by_claim: dict[str, tuple[str, ...]] = {}
    for container in (*pod.spec.init_containers, *pod.spec.containers):
        for entry in container.resources.claims:
            name = claim_names.get(entry.name)
            if name is not None and (request is None or entry.request in ("", request)):
                by_claim[name] = (*by_claim.get(name, ()), container.name)
    return by_claim
