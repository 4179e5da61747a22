"""The LimitRanger admission plugin: default requests and limits, and minimum, maximum and ratio checks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from decimal import Decimal

from msgspec.structs import replace

from kschedctl.admission.defaults import with_defaults
from kschedctl.admission.rejection import FieldProblem
from kschedctl.objects.containers import Container
from kschedctl.objects.core import LimitRange, LimitRangeItem
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_requests import Resources, container_totals, parse_quantities
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.objects.storage import PersistentVolumeClaim


def apply_limit_ranges(spec: PodSpec, limit_ranges: Sequence[LimitRange]) -> PodSpec:
    """Fill in missing container requests and limits. The first LimitRange to set a resource wins."""
    items = [item for r in limit_ranges for item in r.spec.limits if item.type == "Container"]
    for item in items:
        limits, requests = _item_defaults(item)
        spec = replace(
            spec,
            containers=tuple(_with_default_resources(c, limits, requests) for c in spec.containers),
            init_containers=tuple(_with_default_resources(c, limits, requests) for c in spec.init_containers),
        )
    return spec


def _item_defaults(item: LimitRangeItem) -> tuple[ResourceList, ResourceList]:
    """Return an item's default limits and requests, falling back on its `max` and `min`."""
    limits = with_defaults(item.default, item.max)
    requests = with_defaults(with_defaults(item.default_request, limits), item.min)
    return limits, requests


def _with_default_resources(container: Container, limits: ResourceList, requests: ResourceList) -> Container:
    current = container.resources
    resources = replace(
        current,
        limits=with_defaults(current.limits, limits),
        requests=with_defaults(current.requests, requests),
    )
    return replace(container, resources=resources)


def limit_range_problems(spec: PodSpec, limit_ranges: Sequence[LimitRange]) -> list[FieldProblem]:
    """Check a defaulted pod against LimitRange minimums and maximums, with the API server's messages."""
    violations: list[str] = []
    for item in (item for r in limit_ranges for item in r.spec.limits):
        if item.type == "Container":
            for container in (*spec.containers, *spec.init_containers):
                resources = container.resources
                violations += _violations(
                    item, parse_quantities(resources.requests), parse_quantities(resources.limits)
                )
        elif item.type == "Pod":
            requests, limits = (
                container_totals(spec, _container_requests),
                container_totals(spec, _container_limits),
            )
            if spec.resources is not None:
                requests |= parse_quantities(spec.resources.requests)
                limits |= parse_quantities(spec.resources.limits)
            violations += _violations(item, requests, limits)
    return [FieldProblem("", f"forbidden: {text}") for text in dict.fromkeys(violations)]


def pvc_limit_range_problem(claim: PersistentVolumeClaim, limit_ranges: Sequence[LimitRange]) -> str:
    """Return the API server's message if a new PVC is too small or too large, and otherwise ""."""
    for item in (
        item for r in limit_ranges for item in r.spec.limits if item.type == "PersistentVolumeClaim"
    ):
        for name, size in parse_quantities(claim.spec.resources.requests).items():
            if name in item.min and size < parse_quantity(item.min[name]):
                return f"minimum {name} usage per {item.type} is {item.min[name]}, but request is {size}"
            if name in item.max and size > parse_quantity(item.max[name]):
                return f"maximum {name} usage per {item.type} is {item.max[name]}, but request is {size}"
    return ""


def _violations(item: LimitRangeItem, requests: Resources, limits: Resources) -> Iterator[str]:
    for name, raw in item.min.items():
        text, minimum = f"minimum {name} usage per {item.type} is {raw}", parse_quantity(raw)
        if name not in requests:
            yield f"{text}.  No request is specified"
        elif requests[name] < minimum:
            yield f"{text}, but request is {requests[name]}"
        elif name in limits and limits[name] < minimum:
            yield f"{text}, but limit is {limits[name]}"
    for name, raw in item.max.items():
        text, maximum = f"maximum {name} usage per {item.type} is {raw}", parse_quantity(raw)
        if name not in limits:
            yield f"{text}.  No limit is specified"
        elif limits[name] > maximum:
            yield f"{text}, but limit is {limits[name]}"
        elif name in requests and requests[name] > maximum:
            yield f"{text}, but request is {requests[name]}"
    for name, raw in item.max_limit_request_ratio.items():
        text = f"{name} max limit to request ratio per {item.type} is {raw}"
        request, limit = requests.get(name, ZERO).nano, limits.get(name, ZERO).nano
        if not request or not limit:
            missing = "limit" if request else "request"
            yield f"{text}, but no {missing} is specified or {missing} is 0"
        elif limit * 10**9 > request * parse_quantity(raw).nano:
            yield f"{text}, but provided ratio is {Decimal(limit) / request:.6f}"


def _container_requests(container: Container) -> Resources:
    return parse_quantities(container.resources.requests)


def _container_limits(container: Container) -> Resources:
    return parse_quantities(container.resources.limits)
