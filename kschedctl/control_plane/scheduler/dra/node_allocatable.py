"""Node resources such as cpu and memory that pods consume through devices (DRANodeAllocatableResources)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.dra.claims import DeviceClaimProblem, unresolvable
from kschedctl.control_plane.scheduler.dra.devices import ParsedSlice, without_domain
from kschedctl.control_plane.scheduler.dra.node_match import NodeSelectionError
from kschedctl.control_plane.scheduler.dra.pod_claims import NodeFit, PodClaims
from kschedctl.control_plane.scheduler.dra.version_rules import DeviceRules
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
from kschedctl.objects.pod import NodeAllocatableClaimStatus, NodeAllocatableMapped, NodeAllocatableOverheadOfClaim
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity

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
        in_flight_claims = claims.in_flight if self.rules.node_costs_by_container else ()
        for _, allocated_claim in (*claims.allocated, *in_flight_claims):
            if not allocated_claim.is_available_on(node):
                continue
            error_text = self._sharing_error(claims, allocated_claim.claim, pods)
            if error_text:
                return unresolvable(f"node allocatable resource claim {allocated_claim.claim.name} {error_text}")
        return None

    def _sharing_error(self, claims: PodClaims, claim: ResourceClaim, node_pods: list[AdmittedPod]) -> str:
        pod = claims.pod
        if self.rules.mapped_claims_have_overhead:
            own_uids = {pod.uid, *([claims.group.uid] if claims.group is not None else [])}
            consumers = {consumer.uid for consumer in claim.status.reserved_for}
            if self.rules.node_costs_by_container and any(_refers_to(other_pod, claim) for other_pod in node_pods):
                own_uids = set()
            if not consumers or consumers & own_uids or not self._has_mapped_device(claim):
                return ""
            return "has a mapped device and cannot be shared across pods"
        namespace_pods = (other for other in node_pods if other.namespace == pod.namespace)
        user_uids = {other.uid for other in namespace_pods if _has_claim_status(other, claim)}
        if len(user_uids) > 1:
            return "shared by multiple pods"
        return "is already used by another pod" if user_uids - {pod.uid} else ""

    def _has_mapped_device(self, claim: ResourceClaim) -> bool:
        device_results = _allocation_results(claim.status.allocation)
        if self.rules.node_costs_by_container:
            device_results = tuple(device_result for device_result in device_results if not device_result.admin_access)
        devices = (self._find_device(device_result, None) for device_result in device_results)
        resources = (
            mapping
            for device in devices
            if device is not None
            for mapping in device.node_allocatable_resources.values()
        )
        return any(resource.mapping is not None for resource in resources)

    def claim_statuses(self, claims: PodClaims, node_fit: NodeFit, node: Node) -> ClaimStatuses | DeviceClaimProblem:
        """Return the node resources that the pod would consume on a node, by claim or by device."""
        if self.rules.node_costs_by_container:
            return self._statuses_by_device(claims, node_fit, node)
        statuses: list[NodeAllocatableClaimStatus] = []
        containers_by_claim = _containers_by_claim(claims)
        for claim, allocation in self._counted_allocations(claims, node_fit, node):
            devices = (self._find_device(result, node) for result in _allocation_results(allocation))
            if not any(device is not None and _consumes_node_resources(device) for device in devices):
                continue
            status = self._claim_status(claim, allocation, node, containers_by_claim.get(claim.name, ()))
            if isinstance(status, DeviceClaimProblem):
                return status
            if status is not None:
                statuses.append(status)
        statuses.sort(key=lambda status: status.resource_claim_name)
        unreferenced_claims = [status.resource_claim_name for status in statuses if not status.containers]
        if unreferenced_claims and not self.rules.mapped_claims_have_overhead:
            error_text = "node-allocatable resource claim not referenced by any container within the pod"
            return unresolvable(f"claim {unreferenced_claims[0]}: {error_text}")
        return tuple(statuses)

    def _statuses_by_device(
        self, claims: PodClaims, node_fit: NodeFit, node: Node
    ) -> ClaimStatuses | DeviceClaimProblem:
        """Return the node resources of each single device, with the containers that refer to its request."""
        statuses: list[NodeAllocatableClaimStatus] = []
        for claim, allocation in self._counted_allocations(claims, node_fit, node):
            for result in _allocation_results(allocation):
                device = None if result.admin_access else self._find_device(result, node)
                if device is None or not device.node_allocatable_resources:
                    continue
                if REQUIRED_NODE_FEATURE not in node.status.declared_features:
                    return unresolvable(_FEATURE_NOT_DECLARED)
                if (consumed := result.consumed_capacity) is not None:
                    consumed = without_domain(consumed, result.driver)
                    consumed |= {f"{result.driver}/{name}": amount for name, amount in consumed.items()}
                single_result = replace(result, consumed_capacity=consumed)
                single_allocation = AllocationResult(devices=DeviceAllocation(results=(single_result,)))
                if claim is node_fit.extended_claim:
                    containers = _extended_request_containers(claims.pod, result.request)
                else:
                    containers = _containers_by_claim(claims, result.request.partition("/")[0]).get(claim.name, ())
                status = self._claim_status(claim, single_allocation, node, containers)
                if isinstance(status, DeviceClaimProblem):
                    return status
                if status is not None:
                    statuses.append(status)
        return tuple(statuses)

    def _counted_allocations(
        self, claims: PodClaims, node_fit: NodeFit, node: Node
    ) -> Iterator[tuple[ResourceClaim, AllocationResult]]:
        """Yield the claims that count, with their devices."""
        if (cycle := node_fit.cycle) is not None and node_fit.solution is not None:
            yield from zip(cycle.claims, cycle.allocation_results(node_fit.solution, node), strict=True)
        existing_claims = claims.in_flight
        if self.rules.mapped_claims_have_overhead:
            existing_claims = (*existing_claims, *claims.allocated)
        for _, allocated_claim in existing_claims:
            if allocated_claim.claim.status.allocation is not None:
                yield allocated_claim.claim, allocated_claim.claim.status.allocation

    def _find_device(self, result: DeviceAllocationResult, node: Node | None) -> Device | None:
        """Return the device of a result; before 1.37 the first one of that name in any pool of that name."""
        is_strict = self.rules.mapped_claims_have_overhead
        for slice_entry in self.slices:
            if slice_entry.pool.name != result.pool:
                continue
            if is_strict and (slice_entry.pool.driver != result.driver or not _matches_node(slice_entry, node)):
                continue
            device = next((device for device in slice_entry.devices if device.name == result.device), None)
            if device is None:
                continue
            if is_strict and node is not None and slice_entry.per_device_node_selection:
                return device.spec if device.node_matcher.matches(node) else None
            return device.spec
        return None

    def _claim_status(
        self, claim: ResourceClaim, allocation: AllocationResult, node: Node, containers: tuple[str, ...]
    ) -> NodeAllocatableClaimStatus | DeviceClaimProblem | None:
        """Return one claim's node resource usage, or None if it has none."""
        mapped_amounts: dict[str, Quantity] = {}
        overhead: dict[str, list[NodeAllocatableOverhead]] = defaultdict(list)
        for device_result in _allocation_results(allocation):
            device = self._find_device(device_result, node)
            error_prefix = f"claim {claim.full_name}, device {device_result.device}"
            if device is None:
                driver = f" for driver {device_result.driver}" if self.rules.mapped_claims_have_overhead else ""
                driver_suffix = f", driver {device_result.driver}" if self.rules.mapped_claims_have_overhead else ""
                error_text = f"device {device_result.device} not found in pool {device_result.pool}{driver}"
                return DeviceClaimProblem("error", f"{error_prefix}{driver_suffix}: {error_text}")
            for name, mapping in self._resource_mappings(device):
                if mapping.capacity_key and device_result.consumed_capacity is None:
                    field_suffix = "Resources" if self.rules.mapped_claims_have_overhead else "ResourceMappings"
                    key_text = f"Capacity key '{mapping.capacity_key}' is set in NodeAllocatable{field_suffix}"
                    error_text = f"ConsumedCapacity is nil, but {key_text} for resource {name}"
                    return DeviceClaimProblem("error", f"{error_prefix}: {error_text}")
                amount = _mapped_amount(mapping, device_result)
                if amount is not None:
                    mapped_amounts[name] = mapped_amounts.get(name, ZERO) + amount
            if self.rules.mapped_claims_have_overhead:
                for name, node_resource in device.node_allocatable_resources.items():
                    if node_resource.overhead is not None:
                        overhead[name].append(node_resource.overhead)
        if not mapped_amounts and not overhead:
            return None
        amounts: dict[str, RawQuantity] = {name: str(amount) for name, amount in sorted(mapped_amounts.items())}
        if not self.rules.mapped_claims_have_overhead:
            return NodeAllocatableClaimStatus(claim.name, containers, resources=amounts)
        return NodeAllocatableClaimStatus(
            claim.name,
            containers,
            mapping=tuple(NodeAllocatableMapped(name, amount) for name, amount in amounts.items()),
            overhead=tuple(
                NodeAllocatableOverheadOfClaim(
                    name, _sum(cost.per_pod for cost in costs), _sum(cost.per_container for cost in costs)
                )
                for name, costs in sorted(overhead.items())
            ),
        )

    def _resource_mappings(self, device: Device) -> Iterator[tuple[str, NodeAllocatableMapping]]:
        if not self.rules.mapped_claims_have_overhead:
            yield from device.node_allocatable_resource_mappings.items()
            return
        for name, node_resource in device.node_allocatable_resources.items():
            if node_resource.mapping is not None:
                yield name, node_resource.mapping


def _consumes_node_resources(device: Device) -> bool:
    return bool(device.node_allocatable_resource_mappings or device.node_allocatable_resources)


def _mapped_amount(mapping: NodeAllocatableMapping, device_result: DeviceAllocationResult) -> Quantity | None:
    """Return the node resource amount for one device, or None if the mapping does not apply."""
    multiplier = mapping.allocation_multiplier
    if multiplier is None:
        multiplier = mapping.capacity_multiplier if mapping.capacity_key else mapping.device_multiplier
    if not mapping.capacity_key:
        return None if multiplier is None else parse_quantity(multiplier)
    consumed_capacity = (device_result.consumed_capacity or {}).get(mapping.capacity_key)
    if consumed_capacity is None:
        return None
    amount = parse_quantity(consumed_capacity)
    return amount if multiplier is None else _product(amount, parse_quantity(multiplier))


def _product(left: Quantity, right: Quantity) -> Quantity:
    return parse_quantity(f"{left.mantissa * right.mantissa}e{left.exponent + right.exponent}")


def _sum(amounts: Iterable[RawQuantity | None]) -> RawQuantity | None:
    quantities = [parse_quantity(amount) for amount in amounts if amount is not None]
    return str(sum(quantities[1:], quantities[0])) if quantities else None


def _has_claim_status(pod: AdmittedPod, claim: ResourceClaim) -> bool:
    statuses = pod.status.node_allocatable_resource_claim_statuses
    return any(status.resource_claim_name == claim.name for status in statuses)


def _matches_node(parsed_slice: ParsedSlice, node: Node | None) -> bool:
    if node is None or parsed_slice.per_device_node_selection:
        return True
    try:
        return parsed_slice.node_matcher.matches(node)
    except NodeSelectionError:
        return False


def _allocation_results(allocation: AllocationResult | None) -> tuple[DeviceAllocationResult, ...]:
    return () if allocation is None else allocation.devices.results


def _claim_names(pod: AdmittedPod) -> dict[str, str | None]:
    generated_names = {status.name: status.resource_claim_name for status in pod.status.resource_claim_statuses}
    claims = pod.spec.resource_claims
    return {claim.name: claim.resource_claim_name or generated_names.get(claim.name) for claim in claims}


def _refers_to(pod: AdmittedPod, claim: ResourceClaim) -> bool:
    return pod.namespace == claim.namespace and claim.name in _claim_names(pod).values()


def _extended_request_containers(pod: AdmittedPod, request: str) -> tuple[str, ...]:
    """Return the container for which a request of the extended resource claim was generated."""
    containers = enumerate(pod.spec.all_containers)
    return tuple(container.name for i, container in containers if request.startswith(f"container-{i}-"))


def _containers_by_claim(claims: PodClaims, request: str | None = None) -> Mapping[str, tuple[str, ...]]:
    """Return the containers that use each claim, or only one `request` of it, in start order."""
    pod = claims.pod
    claim_names = _claim_names(pod)
    container_names_by_claim: dict[str, tuple[str, ...]] = {}
    for container in pod.spec.all_containers:
        for container_claim in container.resources.claims:
            claim_name = claim_names.get(container_claim.name)
            if claim_name is not None and (request is None or container_claim.request in ("", request)):
                container_names_by_claim[claim_name] = (*container_names_by_claim.get(claim_name, ()), container.name)
    return container_names_by_claim
