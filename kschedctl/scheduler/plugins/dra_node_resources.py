"""The capacity check for node resources that a pod consumes through its devices."""

from __future__ import annotations

from collections.abc import Iterator

import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.containers import Container
from kschedctl.objects.pod import ExtraNodeResources, NodeAllocatableClaimStatus, PodStatus
from kschedctl.objects.pod_requests import (
    CPU,
    EPHEMERAL_STORAGE,
    HUGEPAGES_PREFIX,
    MEMORY,
    Resources,
    add_resources,
    container_totals,
    device_node_resources,
    is_pod_level_resource,
    parse_quantities,
    requests_with_devices,
)
from kschedctl.objects.quantity import ZERO
from kschedctl.scheduler.cache.node_rows import Rows
from kschedctl.scheduler.dra.node_allocatable import ClaimStatuses
from kschedctl.scheduler.dra.version_rules import DeviceRules
from kschedctl.scheduler.framework.status import Code

Rejection = tuple[Code, tuple[str, ...]]


def with_claim_statuses(status: PodStatus, device_usage: ClaimStatuses) -> PodStatus:
    """Return the pod status with `device_usage` as its device-based node resource usage."""
    return replace(status, node_allocatable_resource_claim_statuses=device_usage)


def status_with_devices(pod: AdmittedPod, device_usage: ClaimStatuses, rules: DeviceRules) -> PodStatus:
    """Return the pod status with `device_usage` in the field that this version writes."""
    if not rules.node_costs_by_container:
        return with_claim_statuses(pod.status, device_usage)
    total = ExtraNodeResources(
        requests={name: str(q) for name, q in _device_requests(pod, device_usage).items()}
    )
    return replace(pod.status, extra_node_allocatable_resources=(total,) if device_usage else ())


def _device_requests(pod: AdmittedPod, device_usage: ClaimStatuses) -> Resources:
    """Return what devices add to a pod's requests (upstream `buildNodeAllocatableDRAInfo`)."""

    def overhead(container: Container) -> Resources:
        amounts: Resources = {}
        for device in device_usage:
            if container.name in device.containers:
                add_resources(
                    amounts,
                    parse_quantities({part.name: part.per_container or 0 for part in device.overhead}),
                )
        return amounts

    def with_overhead(container: Container) -> Resources:
        amounts = parse_quantities(container.resources.requests)
        add_resources(amounts, overhead(container))
        return amounts

    spec = pod.spec
    without_overhead = container_totals(
        spec, lambda container: parse_quantities(container.resources.requests)
    )
    totals_with_overhead = container_totals(spec, with_overhead)
    sidecars = tuple(container for container in spec.init_containers if container.is_sidecar)
    long_running_overhead = container_totals(replace(spec, init_containers=sidecars), overhead)
    total = device_node_resources(
        with_claim_statuses(PodStatus(), tuple(replace(device, containers=()) for device in device_usage))
    )
    for name in container_totals(spec, overhead):
        add_resources(
            total,
            {
                name: max(
                    totals_with_overhead[name] - without_overhead.get(name, ZERO),
                    long_running_overhead.get(name, ZERO),
                )
            },
        )
    return total


def describe_claim_usage(claim: NodeAllocatableClaimStatus) -> str:
    """Describe the node resources that one claim consumes."""
    amounts = device_node_resources(PodStatus(node_allocatable_resource_claim_statuses=(claim,)))
    amounts_text = ", ".join(f"{name} {amount}" for name, amount in sorted(amounts.items()))
    return (
        f"ResourceClaim {claim.resource_claim_name} uses {amounts_text} in addition to the container requests"
    )


def check_node_resources(
    pod: AdmittedPod, device_usage: ClaimStatuses, rules: DeviceRules, rows: Rows, row: int
) -> Rejection | None:
    """Return why the pod's device-based usage does not fit on a row, or None if it fits."""
    status = with_claim_statuses(status_with_devices(pod, device_usage, rules), device_usage)
    text = next(_pod_level_request_errors(pod, status, rules), None)
    if text is not None:
        return Code.UNRESOLVABLE, (text,)
    reasons: list[str] = []
    code = Code.UNSCHEDULABLE
    for name, quantity in requests_with_devices(pod.spec, status).items():
        amount = rows.cluster.resources.units(name, quantity)
        is_hugepages = name.startswith(HUGEPAGES_PREFIX)
        if not is_hugepages and (name not in (CPU, MEMORY, EPHEMERAL_STORAGE) or amount <= 0):
            continue
        column = rows.cluster.resources.column(name)
        total, used = _amount_at(rows.allocatable, row, column), _amount_at(rows.requested, row, column)
        if amount > total - used:
            reasons.append(f"Insufficient {name}")
            if amount > total:
                code = Code.UNRESOLVABLE
    return (code, tuple(reasons)) if reasons else None


def _amount_at(table: npt.NDArray[np.int64], row: int, column: int | None) -> int:
    """Read a (rows, resources) table, returning 0 for a resource added after the table was built."""
    return int(table[row, column]) if column is not None and column < table.shape[1] else 0


def _pod_level_request_errors(pod: AdmittedPod, status: PodStatus, rules: DeviceRules) -> Iterator[str]:
    """Yield an error for each pod-level request or limit that does not cover containers plus devices."""
    pod_resources = pod.spec.resources
    if pod_resources is None:
        return
    total = container_totals(pod.spec, lambda container: parse_quantities(container.resources.requests))
    add_resources(total, device_node_resources(status))
    pod_level_requests = parse_quantities(pod_resources.requests)
    overhead = {} if rules.mapped_claims_have_overhead else parse_quantities(pod.spec.overhead)
    for name in sorted(pod_level_requests):
        covered = pod_level_requests[name] + overhead.get(name, ZERO)
        if is_pod_level_resource(name) and total.get(name, ZERO) + overhead.get(name, ZERO) > covered:
            what = "the aggregated container and node-allocatable DRA requests"
            yield f"pod level request for {name} is insufficient to cover {what}"
    if rules.mapped_claims_have_overhead:
        yield from _pod_level_limit_errors(pod, status, parse_quantities(pod_resources.limits), rules)


def _pod_level_limit_errors(
    pod: AdmittedPod, status: PodStatus, pod_level_limits: Resources, rules: DeviceRules
) -> Iterator[str]:
    totals = container_totals(pod.spec, lambda container: parse_quantities(container.resources.limits))
    device_usage = device_node_resources(status)
    for name in sorted(pod_level_limits):
        if (
            name.startswith(HUGEPAGES_PREFIX)
            and totals.get(name, ZERO) + device_usage.get(name, ZERO) > pod_level_limits[name]
        ):
            what = "the aggregated container and node-allocatable DRA limits"
            yield f"pod level limit for {name} is insufficient to cover {what}"
    for container in (
        *(pod.spec.init_containers if rules.node_costs_by_container else ()),
        *pod.spec.containers,
    ):
        limits, extra = (
            parse_quantities(container.resources.limits),
            _container_device_usage(container, status),
        )
        for name in sorted(limits.keys() & pod_level_limits.keys()):
            if (
                not name.startswith(HUGEPAGES_PREFIX)
                and limits[name] + extra.get(name, ZERO) > pod_level_limits[name]
            ):
                what = f"the limit and DRA overhead for container {container.name}"
                yield f"pod level limit for {name} is insufficient to cover {what}"


def _container_device_usage(container: Container, status: PodStatus) -> Resources:
    """Return the node resources of a container's claims, as if no other container used them."""
    claim_statuses = tuple(
        replace(claim, containers=(container.name,))
        for claim in status.node_allocatable_resource_claim_statuses
        if container.name in claim.containers
    )
    return device_node_resources(with_claim_statuses(PodStatus(), claim_statuses))
