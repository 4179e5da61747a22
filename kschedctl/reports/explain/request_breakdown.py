"""Break down a pod request that is not simply the sum of its containers."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.objects.containers import Container
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_requests import container_totals, parse_quantities, pod_requests, to_resource_units
from kschedctl.objects.quantity import ZERO, Quantity
from kschedctl.objects.units import format_resource_amount
from kschedctl.reports.explain.model import NodeReport
from kschedctl.scheduler.plugins.node_resources_fit import NodeResourcesFit

_FIT_PLUGIN: Final = NodeResourcesFit.spec.name

_RequestParts = list[tuple[str, Quantity]]


def request_breakdowns(pod: AdmittedPod, nodes: Sequence[NodeReport]) -> list[str]:
    """Explain each unmet request that is not obvious: `cpu 1.2: containers 0.7, sidecars 0.5`."""
    unmet = sorted(_unmet_requests(nodes).items())
    return [text for resource, needs in unmet if (text := _breakdown_text(resource, needs, pod)) is not None]


def request_parts_text(resource: str, spec: PodSpec) -> str:
    """List the parts of a request. Empty if only regular containers contribute."""
    parts = list(_request_parts(resource, spec))
    if [label for label, _ in parts] in ([], ["containers"]):
        return ""
    return ", ".join(f"{label} {_quantity_text(resource, quantity)}" for label, quantity in parts)


def _unmet_requests(nodes: Sequence[NodeReport]) -> dict[str, int]:
    """Map each insufficient resource to the pod's request."""
    failures = {id(node.all_failures): node.all_failures for node in nodes}.values()
    fit_failures = (
        failure for node_failures in failures for failure in node_failures if failure.plugin == _FIT_PLUGIN
    )
    return {
        d.cause.key: d.needs
        for fit_failure in fit_failures
        for d in fit_failure.details
        if d.needs is not None
    }


def _breakdown_text(resource: str, needs: int, pod: AdmittedPod) -> str | None:
    total = pod_requests(pod.spec).get(resource)
    if total is None or to_resource_units(resource, total) != needs:
        return None  # during a resize, the request comes from the status
    parts = list(_request_parts(resource, pod.spec))
    notes = list(_defaulting_notes(resource, pod))
    if not notes and [label for label, _ in parts] in ([], ["containers"]):
        return None
    part_texts = [f"{label} {_quantity_text(resource, quantity)}" for label, quantity in parts]
    return f"{resource} {_quantity_text(resource, total)}: {', '.join([*part_texts, *notes])}"


def _request_parts(resource: str, spec: PodSpec) -> Iterator[tuple[str, Quantity]]:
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
    for container in _contributing_containers(resource, spec):
        label = _init_container_label(container) if container.name in init_names else "containers"
        parts[label] = parts.get(label, ZERO) + _sum_requests(resource, [container])
    return [(label, amount) for label, amount in parts.items() if amount != ZERO]


def _init_container_label(container: Container) -> str:
    return "sidecars" if container.is_sidecar else f"init container {container.name}"


def _contributing_containers(resource: str, spec: PodSpec) -> list[Container]:
    """Return the containers that determine the request: the steady state or the largest init step."""
    if spec.resources and resource in spec.resources.requests:
        return []
    total = container_totals(spec, _container_requests).get(resource, ZERO)
    steady_containers = [*spec.containers, *(c for c in spec.init_containers if c.is_sidecar)]
    if _sum_requests(resource, steady_containers) == total:
        return steady_containers
    sidecars: list[Container] = []
    for container in spec.init_containers:
        if container.is_sidecar:
            sidecars.append(container)
        elif _sum_requests(resource, [container, *sidecars]) == total:
            return [container, *sidecars]
    return []


def _defaulting_notes(resource: str, pod: AdmittedPod) -> Iterator[str]:
    """Describe the requests that were defaulted from a limit or a LimitRange."""
    if pod.source is None or pod.mutations:  # the mutation has its own line in the report
        return
    original_spec = pod.source.spec
    contributing = {container.name for container in _contributing_containers(resource, pod.spec)}
    for container in _all_containers(original_spec):
        if resource in container.resources.requests or container.name not in contributing:
            continue
        if resource in container.resources.limits:
            yield f"{container.name} sets no request, so its limit applies"
        elif (
            _sum_requests(resource, [c for c in _all_containers(pod.spec) if c.name == container.name])
            != ZERO
        ):
            yield f"{container.name} sets no request, so the LimitRange default applies"


def _all_containers(spec: PodSpec) -> tuple[Container, ...]:
    return (*spec.init_containers, *spec.containers)


def _container_requests(container: Container) -> dict[str, Quantity]:
    return parse_quantities(container.resources.requests)


def _sum_requests(resource: str, containers: Sequence[Container]) -> Quantity:
    total = ZERO
    for container in containers:
        total += _container_requests(container).get(resource, ZERO)
    return total


def _quantity_text(resource: str, quantity: Quantity) -> str:
    return format_resource_amount(resource, to_resource_units(resource, quantity))
