"""The containers and the overhead that add up to a pod's request."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.objects.containers import Container
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_requests import container_requests, container_totals, parse_quantities, to_resource_units
from kschedctl.objects.quantity import ZERO, Quantity
from kschedctl.objects.units import format_request

_RequestParts = list[tuple[str, Quantity]]


def request_parts_text(resource: str, spec: PodSpec) -> str:
    """List the parts of a request. Empty if only regular containers contribute."""
    if not (spec.init_containers or spec.overhead or spec.resources):  # asked for every pod of a full node
        return ""
    parts = list(request_parts(resource, spec))
    if [part_label for part_label, _ in parts] in ([], ["containers"]):
        return ""
    return ", ".join(f"{part_label} {quantity_text(resource, quantity)}" for part_label, quantity in parts)


def request_setters(resource: str, spec: PodSpec) -> tuple[tuple[str, str], ...]:
    """Return the type and name of the containers that determine a request. Empty for pod-level resources."""
    init_names = {container.name for container in spec.init_containers if not container.is_sidecar}
    containers = [
        container for container in contributing_containers(resource, spec) if resource in container.resources.requests
    ]
    return tuple(
        ("init container" if container.name in init_names else "container", container.name) for container in containers
    )


def request_parts(resource: str, spec: PodSpec) -> Iterator[tuple[str, Quantity]]:
    """Yield the amounts that add up to a request, each with its label."""
    yield from _parts_without_overhead(resource, spec)
    if overhead := parse_quantities(spec.overhead).get(resource):
        yield f"RuntimeClass {spec.runtime_class_name} overhead", overhead


def _parts_without_overhead(resource: str, spec: PodSpec) -> _RequestParts:
    """Return the pod-level request, or else the container requests by type."""
    pod_level_request = parse_quantities(spec.resources.requests).get(resource) if spec.resources else None
    if pod_level_request is not None:
        return [("pod-level resources", pod_level_request)]
    init_names = {container.name for container in spec.init_containers}
    parts: dict[str, Quantity] = {}
    for container in contributing_containers(resource, spec):
        init_label = "sidecars" if container.is_sidecar else f"init container {container.name}"
        part_label = init_label if container.name in init_names else "containers"
        parts[part_label] = parts.get(part_label, ZERO) + sum_requests(resource, [container])
    return [(part_label, amount) for part_label, amount in parts.items() if amount != ZERO]


def contributing_containers(resource: str, spec: PodSpec) -> list[Container]:
    """Return the containers that determine the request: the steady state or the largest init step."""
    if spec.resources and resource in spec.resources.requests:
        return []
    total_request = container_totals(spec, container_requests).get(resource, ZERO)
    steady_containers = [
        *spec.containers,
        *(pod_container for pod_container in spec.init_containers if pod_container.is_sidecar),
    ]
    if sum_requests(resource, steady_containers) == total_request:
        return steady_containers
    sidecars: list[Container] = []
    for container in spec.init_containers:
        if container.is_sidecar:
            sidecars.append(container)
        elif sum_requests(resource, [container, *sidecars]) == total_request:
            return [container, *sidecars]
    return []


def sum_requests(resource: str, containers: Sequence[Container]) -> Quantity:
    """Add up what some containers request."""
    total_request = ZERO
    for container in containers:
        total_request += container_requests(container).get(resource, ZERO)
    return total_request


def quantity_text(resource: str, quantity: Quantity) -> str:
    """Format an amount of a resource."""
    return format_request(resource, to_resource_units(resource, quantity))[0]
