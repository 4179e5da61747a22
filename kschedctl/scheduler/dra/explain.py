"""Explain which devices a pod's ResourceClaims can and cannot get on a node."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial

from msgspec import Struct

from kschedctl.objects.dra import AllocationResult, ResourceClaim
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import format_devices, format_names, plural
from kschedctl.objects.selectors import NodeTerm
from kschedctl.scheduler.dra.devices import DeviceId
from kschedctl.scheduler.dra.pod_claims import NodeFit, NodeRejection, PodClaims
from kschedctl.scheduler.dra.requests import ExactRequest
from kschedctl.scheduler.dra.trace import IN_USE, RejectedDevices, RequestTrace

_MAX_NAMES_SHOWN = 4
"""How many devices or ResourceClaims to name before counting the rest."""

ClaimsByDevice = Mapping[DeviceId, Sequence[str]]
"""Maps a device to the ResourceClaims that it is allocated to, each with the pods that use it."""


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
    by_device: dict[DeviceId, list[str]] = {}
    for claim in claims:
        pods = [consumer.name for consumer in claim.status.reserved_for if consumer.resource == "pods"]
        pod_suffix = f" (pod{'s' if pods[1:] else ''} {format_names(pods, 2)})" if pods else ""
        for device in _allocated_device_ids(claim.status.allocation):
            by_device.setdefault(device, []).append(claim.full_name + pod_suffix)
    return by_device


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
    if not trace.request.all_devices and not len(trace.placed) < trace.request.count <= len(
        potential_devices
    ):
        return ()
    return tuple(dict.fromkeys(blocker for _, blocker in trace.blocked_by))


def claims_by_device(claims: Iterable[ResourceClaim]) -> Mapping[DeviceId, Sequence[ResourceClaim]]:
    """Index allocated ResourceClaims by their devices."""
    index: dict[DeviceId, list[ResourceClaim]] = {}
    for claim in claims:
        for device in dict.fromkeys(_allocated_device_ids(claim.status.allocation)):
            index.setdefault(device, []).append(claim)
    return index


def devices_on_node(claims: PodClaims, node: Node, fit: NodeFit) -> Iterator[RequestDevices]:
    """Yield the devices that are already allocated, then those the node would provide."""
    for _, allocated in claims.allocated:
        yield from _group_by_request(_allocated_results(allocated.claim))
    if fit.cycle is not None and fit.solution is not None:
        names = [claim.full_name for claim in fit.cycle.claims]
        yield from _group_by_request(
            (names[placement.request.claim_index], placement.request.result_name, device)
            for placement, device in fit.cycle.placed_devices(fit.solution, node)
        )


def describe_request(
    trace: RequestTrace,
    format_devices: Callable[[Sequence[DeviceId]], str],
    format_users: Callable[[Sequence[DeviceId]], str],
) -> str:
    """Describe what a request needs, what it can get, and why other devices were rejected.

    `format_devices` formats a list of devices, and `format_users` describes their current users.
    """
    request = trace.request
    parts = [
        f"ResourceClaim {request.claim_name}, request {request.result_name}: needs {_describe_demand(request)}"
    ]
    if trace.required:
        parts[0] += f" ({format_devices(trace.required)})"
    if trace.placed:
        parts.append(f"can allocate {format_devices(tuple(trace.placed))}")
    rejections = [
        rejection for rejection in trace.rejections if not trace.unselected.issuperset(rejection.devices)
    ]
    if len(trace.placed) >= request.count and trace.conflicts:
        parts += [
            f"but not together: {_describe_rejection(r, format_devices, format_users)}"
            for r in trace.conflicts[:1]
        ]
    if len(parts) == 1 and not rejections:
        parts.append("no candidate devices")
    sentences = ["; ".join(parts)]
    for rejection in rejections:
        blockers = {
            blocker: None
            for device, blocker in trace.blocked_by
            if blocker != device and device in rejection.devices
        }
        if blockers:  # only shared counters let one device block another
            overlap = f"part of the same hardware is already allocated as {format_devices(list(blockers))}"
            sentences.append(
                f"Cannot use {format_devices(rejection.devices)}: {overlap} ({rejection.reason})"
            )
        else:
            sentences.append(f"Cannot use {_describe_rejection(rejection, format_devices, format_users)}")
    return ". ".join(sentences)


def _describe_rejection(
    rejection: RejectedDevices,
    format_devices: Callable[[Sequence[DeviceId]], str],
    format_users: Callable[[Sequence[DeviceId]], str],
) -> str:
    reason = format_users(rejection.devices) if rejection.reason == IN_USE else rejection.reason
    return f"{format_devices(rejection.devices)}: {reason}"


def _describe_demand(request: ExactRequest) -> str:
    if request.all_devices:
        return f"all devices of class {request.class_name} that its selectors match"
    return f"{_format_count(request.count)} of class {request.class_name}"


def _format_count(number: int) -> str:
    return plural(number, "device")


def _format_device_count(devices: Sequence[DeviceId]) -> str:
    return _format_count(len(devices))


def _format_names(devices: Sequence[DeviceId]) -> str:
    return format_names([f"{device.pool}/{device.device}" for device in devices], _MAX_NAMES_SHOWN)


def _format_names_on_node(node: Node, devices: Sequence[DeviceId]) -> str:
    return format_devices([f"{device.pool}/{device.device}" for device in devices], (node.name,))


def _in_use_text(devices: Sequence[DeviceId]) -> str:
    return "in use by another claim" if len(devices) == 1 else "in use by other claims"


def _holder_formatter(device_holders: ClaimsByDevice) -> Callable[[Sequence[DeviceId]], str]:
    def describe(devices: Sequence[DeviceId]) -> str:
        names = list(dict.fromkeys(name for device in devices for name in device_holders.get(device, ())))
        return (
            f"in use by claim{'s' if len(names) > 1 else ''} {format_names(names, _MAX_NAMES_SHOWN)}"
            if names
            else _in_use_text(devices)
        )

    return describe


def _allocated_device_ids(allocation: AllocationResult | None) -> list[DeviceId]:
    """List an allocation's devices, except those with admin access."""
    results = allocation.devices.results if allocation is not None else ()
    return [DeviceId(r.driver, r.pool, r.device) for r in results if not r.admin_access]


def _allocated_results(claim: ResourceClaim) -> Iterator[tuple[str, str, DeviceId]]:
    """Yield the ResourceClaim, request and device of each allocation result."""
    allocation = claim.status.allocation
    for result in allocation.devices.results if allocation is not None else ():
        yield claim.full_name, result.request, DeviceId(result.driver, result.pool, result.device)


def _group_by_request(devices: Iterable[tuple[str, str, DeviceId]]) -> Iterator[RequestDevices]:
    by_request: dict[tuple[str, str], list[DeviceId]] = {}
    for claim, request, device in devices:
        by_request.setdefault((claim, request), []).append(device)
    for (claim, request), device_ids in by_request.items():
        yield RequestDevices(f"ResourceClaim {claim}, request {request}", _format_names(device_ids))


def _explain_unavailable(
    claims: PodClaims, node: Node, unavailable: Sequence[int]
) -> Iterator[ClaimExplanation]:
    for position, allocated in claims.allocated:
        allocation = allocated.claim.status.allocation
        if position not in unavailable or allocation is None:
            continue
        reason = "they are not ready"
        if allocated.node_terms is not None and not allocated.is_available_on(node):
            reason = f"usable from nodes with {_format_terms(allocated.node_terms)}"
        consumer_names = (
            ", ".join(consumer.name for consumer in allocated.claim.status.reserved_for) or "no pod"
        )
        devices = [DeviceId(r.driver, r.pool, r.device) for r in allocation.devices.results]
        text = (
            f"ResourceClaim {allocated.claim.full_name} has {_format_names(devices)}; "
            f"{reason}; reserved for {consumer_names}"
        )
        yield ClaimExplanation(text, text)


def _format_terms(terms: Sequence[NodeTerm]) -> str:
    texts = (
        " and ".join(
            f"{r.key} {r.operator} [{', '.join(r.values)}]" for r in (*term.fields, *term.expressions)
        )
        for term in terms
    )
    return " or ".join(texts) or "no label at all"


def _fallback_explanation(claims: PodClaims, rejection: NodeRejection) -> ClaimExplanation:
    text = rejection.problem.message
    if rejection.problem.code != "error" and (claims.pending or claims.extended_claim is not None):
        text = f"{text}: no device is reachable from the node"
    return ClaimExplanation(text, text)
