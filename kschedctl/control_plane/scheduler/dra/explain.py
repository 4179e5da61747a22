"""Explain which devices a pod's ResourceClaims can and cannot get on a node."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial

from msgspec import Struct

from kschedctl.control_plane.scheduler.dra.devices import DeviceId
from kschedctl.control_plane.scheduler.dra.pod_claims import NodeFit, NodeRejection, PodClaims
from kschedctl.control_plane.scheduler.dra.requests import ExactRequest
from kschedctl.control_plane.scheduler.dra.trace import IN_USE, RejectedDevices, RequestTrace
from kschedctl.objects.dra import AllocationResult, ResourceClaim
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.selectors import NodeTerm
from kschedctl.objects.text.phrases import format_devices, format_names, plural

_MAX_NAMES_SHOWN = 4
"""How many devices or ResourceClaims to name before counting the rest."""

ClaimsByDevice = Mapping[DeviceId, Sequence[str]]
"""Maps a device to the ResourceClaims that it is allocated to, each with the pods that use it."""
_DeviceFormatter = Callable[[Sequence[DeviceId]], str]


class ClaimExplanation(Struct, frozen=True):
    """One sentence about a claim or a request."""

    group_key: str
    """The grouping key across nodes. It counts devices instead of naming them."""
    text: str
    blocking_devices: tuple[DeviceId, ...] = ()
    """The allocated devices whose release could satisfy the request."""


class RequestDevices(Struct, frozen=True):
    """The devices that a node provides for one request."""

    request: str
    devices: str


def describe_holders(claims: Iterable[ResourceClaim]) -> ClaimsByDevice:
    """Map each allocated device to its ResourceClaims."""
    holders_by_device: dict[DeviceId, list[str]] = {}
    for claim in claims:
        pods = [consumer.name for consumer in claim.status.reserved_for if consumer.resource == "pods"]
        pod_suffix = f" (pod{'s' if len(pods) > 1 else ''} {format_names(pods, 2)})" if pods else ""
        for device in _allocated_device_ids(claim.status.allocation):
            holders_by_device.setdefault(device, []).append(claim.full_name + pod_suffix)
    return holders_by_device


def explain_rejection(
    claims: PodClaims, node: Node, rejection: NodeRejection, device_holders: ClaimsByDevice
) -> tuple[ClaimExplanation, ...]:
    """Explain a rejected node by its unreachable allocations, or else by each request's search."""
    if rejection.unavailable_claims:
        return tuple(_explain_unavailable(claims, node, rejection.unavailable_claims))
    explanations = tuple(
        ClaimExplanation(
            describe_request(trace, _format_device_count, _in_use_text),
            describe_request(trace, partial(_format_names_on_node, node), _holder_formatter(device_holders)),
            _blocking_devices(trace),
        )
        for trace in (rejection.cycle.explain(node) if rejection.cycle is not None else ())
    )
    return explanations or (_fallback_explanation(claims, rejection),)


def _blocking_devices(trace: RequestTrace) -> tuple[DeviceId, ...]:
    """List the allocated devices that block a request, unless the node has too few devices even without them."""
    potential_devices = {*trace.placed, *(device for device, _ in trace.blocked_by)}
    if not trace.request.all_devices and not len(trace.placed) < trace.request.count <= len(potential_devices):
        return ()
    return tuple(dict.fromkeys(blocker for _, blocker in trace.blocked_by))


def claims_by_device(claims: Iterable[ResourceClaim]) -> Mapping[DeviceId, Sequence[ResourceClaim]]:
    """Index allocated ResourceClaims by their devices."""
    return group_pairs(
        (device, claim) for claim in claims for device in dict.fromkeys(_allocated_device_ids(claim.status.allocation))
    )


def devices_on_node(claims: PodClaims, node: Node, node_fit: NodeFit) -> Iterator[RequestDevices]:
    """Yield the devices that are already allocated, then those the node would provide."""
    for _, allocated_claim in claims.allocated:
        yield from _group_by_request(_allocated_results(allocated_claim.claim))
    if node_fit.cycle is not None and node_fit.solution is not None:
        claim_names = [claim.full_name for claim in node_fit.cycle.claims]
        yield from _group_by_request(
            (claim_names[placement.request.claim_index], placement.request.result_name, device)
            for placement, device in node_fit.cycle.placed_devices(node_fit.solution, node)
        )


def describe_request(
    request_trace: RequestTrace, format_devices: _DeviceFormatter, format_users: _DeviceFormatter
) -> str:
    """Describe what a request needs, what it can get, and why other devices were rejected.

    `format_devices` formats a list of devices, and `format_users` describes their current users.
    """
    request = request_trace.request
    clauses = [f"ResourceClaim {request.claim_name}, request {request.result_name}: needs {_describe_demand(request)}"]
    if request_trace.required:
        clauses[0] += f" ({format_devices(request_trace.required)})"
    if request_trace.placed:
        clauses.append(f"can allocate {format_devices(tuple(request_trace.placed))}")
    unselected = request_trace.unselected
    conflicts = request_trace.conflicts
    rejections = [rejection for rejection in request_trace.rejections if not unselected.issuperset(rejection.devices)]
    if len(request_trace.placed) >= request.count and conflicts:
        clauses.append(f"but not together: {_describe_rejection(conflicts[0], format_devices, format_users)}")
    if len(clauses) == 1 and not rejections:
        clauses.append("no candidate devices")
    sentences = ["; ".join(clauses)]
    for rejection in rejections:
        rejected = rejection.devices
        blockers = {
            blocker: None for device, blocker in request_trace.blocked_by if blocker != device and device in rejected
        }
        if blockers:  # only shared counters let one device block another
            overlap_text = f"part of the same hardware is already allocated as {format_devices(list(blockers))}"
            sentences.append(f"Cannot use {format_devices(rejection.devices)}: {overlap_text} ({rejection.reason})")
        else:
            sentences.append(f"Cannot use {_describe_rejection(rejection, format_devices, format_users)}")
    return ". ".join(sentences)


def _describe_rejection(
    rejection: RejectedDevices, format_devices: _DeviceFormatter, format_users: _DeviceFormatter
) -> str:
    reason = format_users(rejection.devices) if rejection.reason == IN_USE else rejection.reason
    return f"{format_devices(rejection.devices)}: {reason}"


def _describe_demand(request: ExactRequest) -> str:
    if request.all_devices:
        return f"all devices of class {request.class_name} that its selectors match"
    return f"{plural(request.count, 'device')} of class {request.class_name}"


def _format_device_count(devices: Sequence[DeviceId]) -> str:
    return plural(len(devices), "device")


def _format_names(devices: Sequence[DeviceId]) -> str:
    return format_names([f"{device.pool}/{device.device}" for device in devices], _MAX_NAMES_SHOWN)


def _format_names_on_node(node: Node, devices: Sequence[DeviceId]) -> str:
    return format_devices([f"{device.pool}/{device.device}" for device in devices], (node.name,))


def _in_use_text(devices: Sequence[DeviceId]) -> str:
    return "in use by another claim" if len(devices) == 1 else "in use by other claims"


def _holder_formatter(device_holders: ClaimsByDevice) -> _DeviceFormatter:
    def describe(devices: Sequence[DeviceId]) -> str:
        claim_names = list(dict.fromkeys(name for device in devices for name in device_holders.get(device, ())))
        if not claim_names:
            return _in_use_text(devices)
        return f"in use by claim{'s' if len(claim_names) > 1 else ''} {format_names(claim_names, _MAX_NAMES_SHOWN)}"

    return describe


def _allocated_device_ids(allocation: AllocationResult | None) -> list[DeviceId]:
    """List an allocation's devices, except those with admin access."""
    results = allocation.devices.results if allocation is not None else ()
    return [DeviceId(result.driver, result.pool, result.device) for result in results if not result.admin_access]


def _allocated_results(claim: ResourceClaim) -> Iterator[tuple[str, str, DeviceId]]:
    """Yield the ResourceClaim, request and device of each allocation result."""
    allocation = claim.status.allocation
    for result in allocation.devices.results if allocation is not None else ():
        yield claim.full_name, result.request, DeviceId(result.driver, result.pool, result.device)


def _group_by_request(devices: Iterable[tuple[str, str, DeviceId]]) -> Iterator[RequestDevices]:
    devices_by_request = group_pairs(((claim, request), device) for claim, request, device in devices)
    for (claim, request), device_ids in devices_by_request.items():
        yield RequestDevices(f"ResourceClaim {claim}, request {request}", _format_names(device_ids))


def _explain_unavailable(
    claims: PodClaims, node: Node, unavailable_indexes: Sequence[int]
) -> Iterator[ClaimExplanation]:
    for claim_index, allocated_claim in claims.allocated:
        claim = allocated_claim.claim
        allocation = claim.status.allocation
        if claim_index not in unavailable_indexes or allocation is None:
            continue
        reason = "they are not ready"
        if allocated_claim.node_terms is not None and not allocated_claim.is_available_on(node):
            reason = f"usable from nodes with {_format_terms(allocated_claim.node_terms)}"
        consumer_names = ", ".join(consumer.name for consumer in claim.status.reserved_for) or "no pod"
        devices = [DeviceId(result.driver, result.pool, result.device) for result in allocation.devices.results]
        text = f"ResourceClaim {claim.full_name} has {_format_names(devices)}; {reason}; reserved for {consumer_names}"
        yield ClaimExplanation(text, text)


def _format_terms(terms: Sequence[NodeTerm]) -> str:
    term_texts = (
        " and ".join(
            f"{requirement.key} {requirement.operator} [{', '.join(requirement.values)}]"
            for requirement in (*term.fields, *term.expressions)
        )
        for term in terms
    )
    return " or ".join(term_texts) or "no label at all"


def _fallback_explanation(claims: PodClaims, rejection: NodeRejection) -> ClaimExplanation:
    explanation_text = rejection.problem.message
    if rejection.problem.code != "error" and (claims.pending or claims.extended_claim is not None):
        explanation_text = f"{explanation_text}: no device is reachable from the node"
    return ClaimExplanation(explanation_text, explanation_text)
