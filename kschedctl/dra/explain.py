"""Explain which devices a pod's ResourceClaims can and cannot get on a node."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import partial

from msgspec import Struct

from kschedctl.dra.devices import DeviceId
from kschedctl.dra.pod_claims import NodeFit, NodeMisfit, PodClaims
from kschedctl.dra.requests import Ask
from kschedctl.dra.trace import IN_USE, RefusedDevices, RequestTrace
from kschedctl.objects.node import Node
from kschedctl.objects.phrases import devices_text, names_text, plural
from kschedctl.objects.resource import AllocationResult, ResourceClaim
from kschedctl.objects.selectors import NodeTerm

_SHOWN = 4
"""How many devices or ResourceClaims to name before counting the rest."""

Holders = Mapping[DeviceId, Sequence[str]]
"""Maps a device to the ResourceClaims that it is allocated to, each with the pods that use it."""


class ClaimSentence(Struct, frozen=True):
    """One sentence about a claim or a request."""

    subject: str
    """The grouping key across nodes. It counts devices instead of naming them."""
    text: str
    blocking: tuple[DeviceId, ...] = ()
    """The allocated devices whose release could satisfy the request."""


class FoundDevices(Struct, frozen=True):
    """The devices that a node provides for one request."""

    request: str
    devices: str


def holders(claims: Iterable[ResourceClaim]) -> Holders:
    """Map each allocated device to its ResourceClaims."""
    found: dict[DeviceId, list[str]] = {}
    for claim in claims:
        pods = [user.name for user in claim.status.reserved_for if user.resource == "pods"]
        users = f" (pod{'s' if pods[1:] else ''} {names_text(pods, 2)})" if pods else ""
        for device in _devices(claim.status.allocation):
            found.setdefault(device, []).append(claim.full_name + users)
    return found


def explain(claims: PodClaims, node: Node, answer: NodeMisfit, held: Holders) -> tuple[ClaimSentence, ...]:
    """Explain a rejected node by its unreachable allocations, or else by each request's search."""
    if answer.unavailable:
        return tuple(_unavailable(claims, node, answer.unavailable))
    sentences = tuple(
        ClaimSentence(
            request_text(trace, _counted, _in_use),
            request_text(trace, partial(_quoted, node), _holding(held)),
            _blocking(trace),
        )
        for trace in (answer.cycle.explain(node) if answer.cycle is not None else ())
    )
    return sentences or (_nothing_met(claims, answer),)


def _blocking(trace: RequestTrace) -> tuple[DeviceId, ...]:
    """List the allocated devices that block a request, unless the node has too few devices even without them."""
    potential = {*trace.taken, *(device for device, _ in trace.blocked_by)}
    if not trace.ask.all_devices and not len(trace.taken) < trace.ask.count <= len(potential):
        return ()
    return tuple(dict.fromkeys(user for _, user in trace.blocked_by))


def claims_by_device(claims: Iterable[ResourceClaim]) -> Mapping[DeviceId, Sequence[ResourceClaim]]:
    """Index allocated ResourceClaims by their devices."""
    index: dict[DeviceId, list[ResourceClaim]] = {}
    for claim in claims:
        for device in dict.fromkeys(_devices(claim.status.allocation)):
            index.setdefault(device, []).append(claim)
    return index


def found_on(claims: PodClaims, node: Node, fit: NodeFit) -> Iterator[FoundDevices]:
    """Yield the devices that are already allocated, then those the node would provide."""
    for _, allocated in claims.allocated:
        yield from _found(_had(allocated.claim))
    if fit.cycle is not None and fit.solution is not None:
        names = [claim.full_name for claim in fit.cycle.claims]
        yield from _found(
            (names[placement.ask.claim], placement.ask.result_name, device)
            for placement, device in fit.cycle.devices(fit.solution, node)
        )


def request_text(
    trace: RequestTrace,
    named: Callable[[Sequence[DeviceId]], str],
    in_use: Callable[[Sequence[DeviceId]], str],
) -> str:
    """Describe what a request needs, what it can get, and why other devices were rejected.

    `named` formats a list of devices, and `in_use` describes their current users.
    """
    ask = trace.ask
    parts = [f"ResourceClaim {ask.claim_name}, request {ask.result_name}: needs {_wanted(ask)}"]
    if trace.required:
        parts[0] += f" ({named(trace.required)})"
    if trace.taken:
        parts.append(f"can allocate {named(tuple(trace.taken))}")
    refusals = [refusal for refusal in trace.refusals if not trace.irrelevant.issuperset(refusal.devices)]
    if len(trace.taken) >= ask.count and trace.conflicts:
        parts += [f"but not together: {_refusal(r, named, in_use)}" for r in trace.conflicts[:1]]
    if len(parts) == 1 and not refusals:
        parts.append("no candidate devices")
    sentences = ["; ".join(parts)]
    for refusal in refusals:
        users = {
            user: None for device, user in trace.blocked_by if user != device and device in refusal.devices
        }
        if users:  # only shared counters let one device block another
            overlap = f"part of the same hardware is already allocated as {named(list(users))}"
            sentences.append(f"Cannot use {named(refusal.devices)}: {overlap} ({refusal.reason})")
        else:
            sentences.append(f"Cannot use {_refusal(refusal, named, in_use)}")
    return ". ".join(sentences)


def _refusal(
    refusal: RefusedDevices,
    named: Callable[[Sequence[DeviceId]], str],
    in_use: Callable[[Sequence[DeviceId]], str],
) -> str:
    reason = in_use(refusal.devices) if refusal.reason == IN_USE else refusal.reason
    return f"{named(refusal.devices)}: {reason}"


def _wanted(ask: Ask) -> str:
    if ask.all_devices:
        return f"all devices of class {ask.class_name} that its selectors match"
    return f"{_count(ask.count)} of class {ask.class_name}"


def _count(number: int) -> str:
    return plural(number, "device")


def _counted(devices: Sequence[DeviceId]) -> str:
    return _count(len(devices))


def _names(devices: Sequence[DeviceId]) -> str:
    return names_text([f"{device.pool}/{device.device}" for device in devices], _SHOWN)


def _quoted(node: Node, devices: Sequence[DeviceId]) -> str:
    return devices_text([f"{device.pool}/{device.device}" for device in devices], (node.name,))


def _in_use(devices: Sequence[DeviceId]) -> str:
    return "in use by another claim" if len(devices) == 1 else "in use by other claims"


def _holding(held: Holders) -> Callable[[Sequence[DeviceId]], str]:
    def told(devices: Sequence[DeviceId]) -> str:
        names = list(dict.fromkeys(name for device in devices for name in held.get(device, ())))
        return (
            f"in use by claim{'s' if len(names) > 1 else ''} {names_text(names, _SHOWN)}"
            if names
            else _in_use(devices)
        )

    return told


def _devices(allocation: AllocationResult | None) -> list[DeviceId]:
    """List an allocation's devices, except those with admin access."""
    results = allocation.devices.results if allocation is not None else ()
    return [DeviceId(r.driver, r.pool, r.device) for r in results if not r.admin_access]


def _had(claim: ResourceClaim) -> Iterator[tuple[str, str, DeviceId]]:
    """Yield the ResourceClaim, request and device of each allocation result."""
    allocation = claim.status.allocation
    for result in allocation.devices.results if allocation is not None else ():
        yield claim.full_name, result.request, DeviceId(result.driver, result.pool, result.device)


def _found(devices: Iterable[tuple[str, str, DeviceId]]) -> Iterator[FoundDevices]:
    by_request: dict[tuple[str, str], list[DeviceId]] = {}
    for claim, request, device in devices:
        by_request.setdefault((claim, request), []).append(device)
    for (claim, request), found in by_request.items():
        yield FoundDevices(f"ResourceClaim {claim}, request {request}", _names(found))


def _unavailable(claims: PodClaims, node: Node, unavailable: Sequence[int]) -> Iterator[ClaimSentence]:
    for position, allocated in claims.allocated:
        allocation = allocated.claim.status.allocation
        if position not in unavailable or allocation is None:
            continue
        where = "they are not ready"
        if allocated.terms is not None and not allocated.reachable(node):
            where = f"usable from nodes with {_terms(allocated.terms)}"
        users = ", ".join(consumer.name for consumer in allocated.claim.status.reserved_for) or "no pod"
        devices = [DeviceId(r.driver, r.pool, r.device) for r in allocation.devices.results]
        text = (
            f"ResourceClaim {allocated.claim.full_name} has {_names(devices)}; {where}; reserved for {users}"
        )
        yield ClaimSentence(text, text)


def _terms(terms: Sequence[NodeTerm]) -> str:
    texts = (
        " and ".join(
            f"{r.key} {r.operator} [{', '.join(r.values)}]" for r in (*term.fields, *term.expressions)
        )
        for term in terms
    )
    return " or ".join(texts) or "no label at all"


def _nothing_met(claims: PodClaims, answer: NodeMisfit) -> ClaimSentence:
    text = answer.problem.text
    if answer.problem.code != "error" and (claims.pending or claims.special is not None):
        text = f"{text}: no device is reachable from the node"
    return ClaimSentence(text, text)
