"""The capacity check for node resources that a pod consumes through its devices."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.dra.node_allocatable import ClaimStatuses
from kschedctl.control_plane.scheduler.dra.version_rules import DeviceRules
from kschedctl.control_plane.scheduler.framework.status import Code
from kschedctl.objects.containers import Container
from kschedctl.objects.pod import ExtraNodeResources, NodeAllocatableClaimStatus, PodStatus
from kschedctl.objects.pods.pod_requests import (
    CPU,
    EPHEMERAL_STORAGE,
    HUGEPAGES_PREFIX,
    MEMORY,
    Resources,
    add_resources,
    container_limits,
    container_requests,
    container_totals,
    device_node_resources,
    is_pod_level_resource,
    parse_quantities,
    requests_with_devices,
)
from kschedctl.objects.quantity import ZERO
from kschedctl.objects.text.units import format_quantity

Rejection = tuple[Code, tuple[str, ...]]


def with_claim_statuses(status: PodStatus, device_usage: ClaimStatuses) -> PodStatus:
    """Return the pod status with `device_usage` as its device-based node resource usage."""
    return replace(status, node_allocatable_resource_claim_statuses=device_usage)


def status_with_devices(pod: AdmittedPod, device_usage: ClaimStatuses, rules: DeviceRules) -> PodStatus:
    """Return the pod status with `device_usage` in the field that this version writes."""
    if not rules.node_costs_by_container:
        return with_claim_statuses(pod.status, device_usage)
    requests = _device_requests(pod, device_usage)
    total_requests = ExtraNodeResources(requests={name: str(quantity) for name, quantity in requests.items()})
    return replace(pod.status, extra_node_allocatable_resources=(total_requests,) if device_usage else ())


def _device_requests(pod: AdmittedPod, device_usage: ClaimStatuses) -> Resources:
    """Return what devices add to a pod's requests (upstream `buildNodeAllocatableDRAInfo`)."""

    def overhead(container: Container) -> Resources:
        resource_amounts: Resources = {}
        for device in device_usage:
            if container.name in device.containers:
                per_container = parse_quantities({entry.name: entry.per_container or 0 for entry in device.overhead})
                add_resources(resource_amounts, per_container)
        return resource_amounts

    def with_overhead(container: Container) -> Resources:
        resource_amounts = container_requests(container)
        add_resources(resource_amounts, overhead(container))
        return resource_amounts

    spec = pod.spec
    without_overhead = container_totals(spec, container_requests)
    totals_with_overhead = container_totals(spec, with_overhead)
    sidecars = tuple(container for container in spec.init_containers if container.is_sidecar)
    long_running_overhead = container_totals(replace(spec, init_containers=sidecars), overhead)
    usage_without_containers = tuple(replace(device, containers=()) for device in device_usage)
    total_requests = device_node_resources(with_claim_statuses(PodStatus(), usage_without_containers))
    for name in container_totals(spec, overhead):
        increase = totals_with_overhead[name] - without_overhead.get(name, ZERO)
        add_resources(total_requests, {name: max(increase, long_running_overhead.get(name, ZERO))})
    return total_requests


def describe_claim_usage(claim: NodeAllocatableClaimStatus) -> str:
    """Describe the node resources that one claim consumes."""
    amounts = device_node_resources(PodStatus(node_allocatable_resource_claim_statuses=(claim,)))
    amounts_text = ", ".join(f"{name} {format_quantity(name, amount)}" for name, amount in sorted(amounts.items()))
    return f"ResourceClaim {claim.resource_claim_name} uses {amounts_text} in addition to the container requests"


def check_node_resources(
    pod: AdmittedPod, device_usage: ClaimStatuses, rules: DeviceRules, rows: Rows, row: int
) -> Rejection | None:
    """Return why the pod's device-based usage does not fit on a row, or None if it fits."""
    status = with_claim_statuses(status_with_devices(pod, device_usage, rules), device_usage)
    error_message = next(_pod_level_request_errors(pod, status, rules), None)
    if error_message is not None:
        return Code.UNRESOLVABLE, (error_message,)
    reasons: list[str] = []
    code = Code.UNSCHEDULABLE
    for name, quantity in requests_with_devices(pod.spec, status).items():
        amount = rows.cluster.resources.units(name, quantity)
        is_hugepages = name.startswith(HUGEPAGES_PREFIX)
        if not is_hugepages and (name not in (CPU, MEMORY, EPHEMERAL_STORAGE) or amount <= 0):
            continue
        column = rows.cluster.resources.column(name)
        allocatable_amount = _amount_at(rows.allocatable, row, column)
        requested_amount = _amount_at(rows.requested, row, column)
        if amount > allocatable_amount - requested_amount:
            reasons.append(f"Insufficient {name}")
            if amount > allocatable_amount:
                code = Code.UNRESOLVABLE
    return (code, tuple(reasons)) if reasons else None


def _amount_at(table: Ints, row: int, column: int | None) -> int:
    """Read a (rows, resources) table, returning 0 for a resource added after the table was built."""
    return int(table[row, column]) if column is not None and column < table.shape[1] else 0


def _pod_level_request_errors(pod: AdmittedPod, status: PodStatus, rules: DeviceRules) -> Iterator[str]:
    """Yield an error for each pod-level request or limit that does not cover containers plus devices."""
    pod_resources = pod.spec.resources
    if pod_resources is None:
        return
    total_requests = container_totals(pod.spec, container_requests)
    add_resources(total_requests, device_node_resources(status))
    pod_level_requests = parse_quantities(pod_resources.requests)
    overhead = {} if rules.mapped_claims_have_overhead else parse_quantities(pod.spec.overhead)
    for name in sorted(pod_level_requests):
        covered_amount = pod_level_requests[name] + overhead.get(name, ZERO)
        if is_pod_level_resource(name) and total_requests.get(name, ZERO) + overhead.get(name, ZERO) > covered_amount:
            uncovered_description = "the aggregated container and node-allocatable DRA requests"
            yield f"pod level request for {name} is insufficient to cover {uncovered_description}"
    if rules.mapped_claims_have_overhead:
        yield from _pod_level_limit_errors(pod, status, parse_quantities(pod_resources.limits), rules)


def _pod_level_limit_errors(
    pod: AdmittedPod, status: PodStatus, pod_level_limits: Resources, rules: DeviceRules
) -> Iterator[str]:
    total_limits = container_totals(pod.spec, container_limits)
    device_usage = device_node_resources(status)
    for name in sorted(pod_level_limits):
        needed_limit = total_limits.get(name, ZERO) + device_usage.get(name, ZERO)
        if name.startswith(HUGEPAGES_PREFIX) and needed_limit > pod_level_limits[name]:
            uncovered_description = "the aggregated container and node-allocatable DRA limits"
            yield f"pod level limit for {name} is insufficient to cover {uncovered_description}"
    for container in (*(pod.spec.init_containers if rules.node_costs_by_container else ()), *pod.spec.containers):
        limits = container_limits(container)
        device_overhead = _container_device_usage(container, status)
        for name in sorted(limits.keys() & pod_level_limits.keys()):
            needed_limit = limits[name] + device_overhead.get(name, ZERO)
            if not name.startswith(HUGEPAGES_PREFIX) and needed_limit > pod_level_limits[name]:
                uncovered_description = f"the limit and DRA overhead for container {container.name}"
                yield f"pod level limit for {name} is insufficient to cover {uncovered_description}"


def _container_device_usage(container: Container, status: PodStatus) -> Resources:
    """Return the node resources of a container's claims, as if no other container used them."""
    claim_statuses = tuple(
        replace(claim, containers=(container.name,))
        for claim in status.node_allocatable_resource_claim_statuses
        if container.name in claim.containers
    )
    return device_node_resources(with_claim_statuses(PodStatus(), claim_statuses))
