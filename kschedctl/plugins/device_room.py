"""The capacity check for node resources that a pod consumes through its devices."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.cluster.rows import Rows
from kschedctl.dra.node_allocatable import Statuses
from kschedctl.dra.rules import DeviceRules
from kschedctl.framework.status import Code
from kschedctl.objects.containers import Container
from kschedctl.objects.pod import ExtraNodeResources, NodeAllocatableClaimStatus, PodStatus
from kschedctl.objects.pod_requests import (
    CPU,
    EPHEMERAL_STORAGE,
    HUGEPAGES_PREFIX,
    MEMORY,
    Resources,
    add_to,
    container_totals,
    is_pod_level_resource,
    quantities,
    requests_with_devices,
    taken_by_devices,
)
from kschedctl.objects.quantity import ZERO

Refusal = tuple[Code, tuple[str, ...]]


def with_taken(status: PodStatus, taken: Statuses) -> PodStatus:
    """Return the pod status with `taken` as its device-based node resource usage."""
    return replace(status, node_allocatable_resource_claim_statuses=taken)


def status_with_devices(pod: AdmittedPod, taken: Statuses, rules: DeviceRules) -> PodStatus:
    """Return the pod status with `taken` in the field that this version writes."""
    if not rules.node_costs_by_container:
        return with_taken(pod.status, taken)
    total = ExtraNodeResources(requests={name: str(q) for name, q in _pod_cost(pod, taken).items()})
    return replace(pod.status, extra_node_allocatable_resources=(total,) if taken else ())


def _pod_cost(pod: AdmittedPod, taken: Statuses) -> Resources:
    """Return what devices add to a pod's requests (upstream `buildNodeAllocatableDRAInfo`)."""

    def overhead(container: Container) -> Resources:
        own: Resources = {}
        for device in taken:
            if container.name in device.containers:
                add_to(own, quantities({part.name: part.per_container or 0 for part in device.overhead}))
        return own

    def with_overhead(container: Container) -> Resources:
        own = quantities(container.resources.requests)
        add_to(own, overhead(container))
        return own

    spec = pod.spec
    before = container_totals(spec, lambda container: quantities(container.resources.requests))
    after = container_totals(spec, with_overhead)
    sidecars = tuple(container for container in spec.init_containers if container.is_sidecar)
    lasting = container_totals(replace(spec, init_containers=sidecars), overhead)
    total = taken_by_devices(
        with_taken(PodStatus(), tuple(replace(device, containers=()) for device in taken))
    )
    for name in container_totals(spec, overhead):
        add_to(total, {name: max(after[name] - before.get(name, ZERO), lasting.get(name, ZERO))})
    return total


def taken_text(claim: NodeAllocatableClaimStatus) -> str:
    """Describe the node resources that one claim consumes."""
    amounts = taken_by_devices(PodStatus(node_allocatable_resource_claim_statuses=(claim,)))
    listed = ", ".join(f"{name} {amount}" for name, amount in sorted(amounts.items()))
    return f"ResourceClaim {claim.resource_claim_name} uses {listed} in addition to the container requests"


def refusal(pod: AdmittedPod, taken: Statuses, rules: DeviceRules, rows: Rows, row: int) -> Refusal | None:
    """Return why the pod's device-based usage does not fit on a row, or None if it fits."""
    status = with_taken(status_with_devices(pod, taken, rules), taken)
    text = next(_uncovered(pod, status, rules), None)
    if text is not None:
        return Code.UNRESOLVABLE, (text,)
    reasons: list[str] = []
    code = Code.UNSCHEDULABLE
    for name, quantity in requests_with_devices(pod.spec, status).items():
        amount = rows.cluster.resources.units(name, quantity)
        paged = name.startswith(HUGEPAGES_PREFIX)
        if not paged and (name not in (CPU, MEMORY, EPHEMERAL_STORAGE) or amount <= 0):
            continue
        column = rows.cluster.resources.column(name)
        total, used = _at(rows.allocatable, row, column), _at(rows.requested, row, column)
        if amount > total - used:
            reasons.append(f"Insufficient {name}")
            if amount > total:
                code = Code.UNRESOLVABLE
    return (code, tuple(reasons)) if reasons else None


def _at(table: npt.NDArray[np.int64], row: int, column: int | None) -> int:
    """Read a (rows, resources) table, returning 0 for a resource added after the table was built."""
    return int(table[row, column]) if column is not None and column < table.shape[1] else 0


def _uncovered(pod: AdmittedPod, status: PodStatus, rules: DeviceRules) -> Iterator[str]:
    """Yield an error for each pod-level request or limit that does not cover containers plus devices."""
    level = pod.spec.resources
    if level is None:
        return
    total = container_totals(pod.spec, lambda container: quantities(container.resources.requests))
    add_to(total, taken_by_devices(status))
    given = quantities(level.requests)
    overhead = {} if rules.mapped_claims_have_overhead else quantities(pod.spec.overhead)
    for name in sorted(given):
        covered = given[name] + overhead.get(name, ZERO)
        if is_pod_level_resource(name) and total.get(name, ZERO) + overhead.get(name, ZERO) > covered:
            what = "the aggregated container and node-allocatable DRA requests"
            yield f"pod level request for {name} is insufficient to cover {what}"
    if rules.mapped_claims_have_overhead:
        yield from _uncovered_limits(pod, status, quantities(level.limits), rules)


def _uncovered_limits(
    pod: AdmittedPod, status: PodStatus, given: Resources, rules: DeviceRules
) -> Iterator[str]:
    totals = container_totals(pod.spec, lambda container: quantities(container.resources.limits))
    taken = taken_by_devices(status)
    for name in sorted(given):
        if name.startswith(HUGEPAGES_PREFIX) and totals.get(name, ZERO) + taken.get(name, ZERO) > given[name]:
            what = "the aggregated container and node-allocatable DRA limits"
            yield f"pod level limit for {name} is insufficient to cover {what}"
    for container in (
        *(pod.spec.init_containers if rules.node_costs_by_container else ()),
        *pod.spec.containers,
    ):
        limits, extra = quantities(container.resources.limits), _taken_by(container, status)
        for name in sorted(limits.keys() & given.keys()):
            if not name.startswith(HUGEPAGES_PREFIX) and limits[name] + extra.get(name, ZERO) > given[name]:
                what = f"the limit and DRA overhead for container {container.name}"
                yield f"pod level limit for {name} is insufficient to cover {what}"


def _taken_by(container: Container, status: PodStatus) -> Resources:
    """Return the node resources of a container's claims, as if no other container used them."""
    own = tuple(
        replace(claim, containers=(container.name,))
        for claim in status.node_allocatable_resource_claim_statuses
        if container.name in claim.containers
    )
    return taken_by_devices(with_taken(PodStatus(), own))
