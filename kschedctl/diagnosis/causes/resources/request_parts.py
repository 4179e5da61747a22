"""Break a pod's request down into the amounts that add up to it.

A pod whose containers request 500m cpu may need 850m, because a sidecar adds 100m and its RuntimeClass adds 250m.
Reports show this breakdown, since the total appears nowhere in the manifest.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.objects.containers import Container
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import (
    container_requests,
    container_totals,
    parse_quantities,
    to_resource_units,
)
from kschedctl.objects.quantity import ZERO, Quantity
from kschedctl.objects.text.units import format_request

_LabeledAmounts = list[tuple[str, Quantity]]


def request_parts_text(resource: str, spec: PodSpec) -> str:
    """Return a breakdown such as "containers 500m, sidecars 100m", or "" if only regular containers contribute."""
    # This shortcut matters because reports call the function for every pod of a full node.
    if not (spec.init_containers or spec.overhead or spec.resources):
        return ""
    amounts = list(request_parts(resource, spec))
    if [label for label, _ in amounts] in ([], ["containers"]):
        return ""
    return ", ".join(f"{label} {quantity_text(resource, quantity)}" for label, quantity in amounts)


def request_setters(resource: str, spec: PodSpec) -> tuple[tuple[str, str], ...]:
    """Return a pair such as ("init container", "migrate") for each container that determines the pod's request.

    The result is empty if the pod sets the request in its pod-level resources.
    """
    init_names = {container.name for container in spec.init_containers if not container.is_sidecar}
    containers = [
        container for container in contributing_containers(resource, spec) if resource in container.resources.requests
    ]
    return tuple(
        ("init container" if container.name in init_names else "container", container.name) for container in containers
    )


def request_parts(resource: str, spec: PodSpec) -> Iterator[tuple[str, Quantity]]:
    """Yield the amounts that add up to a request, each with its label."""
    yield from _amounts_without_overhead(resource, spec)
    if overhead := parse_quantities(spec.overhead).get(resource):
        yield f"RuntimeClass {spec.runtime_class_name} overhead", overhead


def _amounts_without_overhead(resource: str, spec: PodSpec) -> _LabeledAmounts:
    """Return the pod-level request, or else the totals of the contributing containers, sidecars and init container."""
    pod_level_request = parse_quantities(spec.resources.requests).get(resource) if spec.resources else None
    if pod_level_request is not None:
        return [("pod-level resources", pod_level_request)]
    init_names = {container.name for container in spec.init_containers}
    amount_by_label: dict[str, Quantity] = {}
    for container in contributing_containers(resource, spec):
        init_label = "sidecars" if container.is_sidecar else f"init container {container.name}"
        label = init_label if container.name in init_names else "containers"
        amount_by_label[label] = amount_by_label.get(label, ZERO) + sum_requests(resource, [container])
    return [(label, amount) for label, amount in amount_by_label.items() if amount != ZERO]


def contributing_containers(resource: str, spec: PodSpec) -> list[Container]:
    """Return the containers whose requests add up to the pod's request, or none if a pod-level request applies.

    A pod requests what it needs at its peak. The peak is either the steady state, with all regular containers and
    sidecars, or one init container with the sidecars that start before it.
    """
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
