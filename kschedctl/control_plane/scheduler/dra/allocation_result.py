"""Conversion of the selected devices to a claim's `status.allocation`."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.control_plane.scheduler.dra.capacity import format_nano
from kschedctl.control_plane.scheduler.dra.devices import ParsedDevice, ParsedSlice
from kschedctl.control_plane.scheduler.dra.errors import AllocationError
from kschedctl.control_plane.scheduler.dra.node_match import single_node_selector
from kschedctl.control_plane.scheduler.dra.pools import PoolView
from kschedctl.control_plane.scheduler.dra.search_state import DevicePlacement
from kschedctl.control_plane.scheduler.dra.version_rules import AllocatorRules
from kschedctl.objects.dra import AllocationResult, DeviceAllocation, DeviceAllocationResult, ResourceClaim
from kschedctl.objects.meta import NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, RawQuantity
from kschedctl.objects.node import Node


def build_allocation_result(
    claim: ResourceClaim,
    placements: Sequence[DevicePlacement],
    pools: Sequence[PoolView],
    node: Node,
    rules: AllocatorRules,
) -> AllocationResult:
    """Return the allocation of one claim.

    Raises:
        AllocationError: A slice has a node selector that cannot be merged.
    """
    locations = (placement.location for placement in placements)
    slice_devices = [pools[pool_index].devices[device_index] for pool_index, device_index in locations]
    selector = create_node_selector(claim, slice_devices, node, rules)
    device_results = tuple(
        _device_result(claim, placement, result_index, slice_entry, device, rules)
        for result_index, (placement, (slice_entry, device)) in enumerate(zip(placements, slice_devices, strict=True))
    )
    return AllocationResult(devices=DeviceAllocation(results=device_results), node_selector=selector)


def create_node_selector(
    claim: ResourceClaim, devices: Sequence[tuple[ParsedSlice, ParsedDevice]], node: Node, rules: AllocatorRules
) -> NodeSelector | None:
    """Return a selector for the nodes that can use all these devices, or None for all nodes.

    Raises:
        AllocationError: A slice has a node selector with several terms.
    """
    expressions: dict[object, NodeSelectorRequirement] = {}
    fields: dict[object, NodeSelectorRequirement] = {}
    for slice_entry, device in devices:
        node_selection = device.spec if slice_entry.per_device_node_selection else slice_entry.spec.spec
        if node_selection.node_name or (device.spec.binds_to_node and rules.devices_bind_to_nodes):
            return single_node_selector(node.name)
        if node_selection.node_selector is None:
            continue
        terms = node_selection.node_selector.node_selector_terms
        if len(terms) != 1:
            error_text = f"unsupported ResourceSlice.NodeSelector with {len(terms)} terms"
            raise AllocationError(f"create NodeSelector for claim {claim.name}: {error_text}")
        _merge_requirements(expressions, terms[0].match_expressions)
        _merge_requirements(fields, terms[0].match_fields)
    if not expressions and not fields:
        return None
    term = NodeSelectorTerm(match_expressions=tuple(expressions.values()), match_fields=tuple(fields.values()))
    return NodeSelector(node_selector_terms=(term,))


def _merge_requirements(
    merged: dict[object, NodeSelectorRequirement], requirements: Sequence[NodeSelectorRequirement]
) -> None:
    for requirement in requirements:
        merged.setdefault((requirement.key, requirement.operator, frozenset(requirement.values)), requirement)


def _device_result(
    claim: ResourceClaim,
    placement: DevicePlacement,
    result_index: int,
    slice_entry: ParsedSlice,
    device: ParsedDevice,
    rules: AllocatorRules,
) -> DeviceAllocationResult:
    is_shared = placement.consumed_capacity is not None
    consumed_quantities: dict[str, RawQuantity] = {
        name: format_nano(amount) for name, amount in (placement.consumed_capacity or {}).items()
    }
    return DeviceAllocationResult(
        request=placement.request.result_name,
        driver=slice_entry.pool.driver,
        pool=slice_entry.pool.name,
        device=device.name,
        admin_access=placement.request.admin_access,
        tolerations=placement.request.tolerations,
        binding_conditions=device.spec.binding_conditions,
        binding_failure_conditions=device.spec.binding_failure_conditions,
        share_id=f"{claim.metadata.uid or claim.full_name}/{result_index}" if is_shared else None,
        consumed_capacity=consumed_quantities if is_shared and consumed_quantities else None,
        skip_node_operations=slice_entry.spec.spec.skip_node_operations if rules.looks_at_node_operations else (),
    )
