"""The LimitRanger admission plugin: default requests and limits, and minimum, maximum and ratio checks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from decimal import Decimal

from msgspec.structs import replace

from kschedctl.admission.defaults import with_defaults
from kschedctl.admission.invalid import FieldProblem
from kschedctl.objects.containers import Container
from kschedctl.objects.core import LimitRange, LimitRangeItem
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_requests import Resources, container_totals, quantities
from kschedctl.objects.quantity import ZERO, parse
from kschedctl.objects.storage import PersistentVolumeClaim


def apply_limit_ranges(spec: PodSpec, limit_ranges: Sequence[LimitRange]) -> PodSpec:
    """Fill in missing container requests and limits. The first LimitRange to set a resource wins."""
    items = [item for r in limit_ranges for item in r.spec.limits if item.type == "Container"]
    for item in items:
        limits, requests = _item_defaults(item)
        spec = replace(
            spec,
            containers=tuple(_filled(c, limits, requests) for c in spec.containers),
            init_containers=tuple(_filled(c, limits, requests) for c in spec.init_containers),
        )
    return spec


def _item_defaults(item: LimitRangeItem) -> tuple[ResourceList, ResourceList]:
    """Return an item's default limits and requests, falling back on its `max` and `min`."""
    limits = with_defaults(item.default, item.max)
    requests = with_defaults(with_defaults(item.default_request, limits), item.min)
    return limits, requests


def _filled(container: Container, limits: ResourceList, requests: ResourceList) -> Container:
    own = container.resources
    resources = replace(
        own, limits=with_defaults(own.limits, limits), requests=with_defaults(own.requests, requests)
    )
    return replace(container, resources=resources)


def limit_range_problems(spec: PodSpec, limit_ranges: Sequence[LimitRange]) -> list[FieldProblem]:
    """Check a defaulted pod against LimitRange minimums and maximums, with the API server's messages."""
    found: list[str] = []
    for item in (item for r in limit_ranges for item in r.spec.limits):
        if item.type == "Container":
            for container in (*spec.containers, *spec.init_containers):
                resources = container.resources
                found += _violations(item, quantities(resources.requests), quantities(resources.limits))
        elif item.type == "Pod":
            requests, limits = container_totals(spec, _requests), container_totals(spec, _limits)
            if spec.resources is not None:
                requests |= quantities(spec.resources.requests)
                limits |= quantities(spec.resources.limits)
            found += _violations(item, requests, limits)
    return [FieldProblem("", f"forbidden: {text}") for text in dict.fromkeys(found)]


def claim_problem(claim: PersistentVolumeClaim, limit_ranges: Sequence[LimitRange]) -> str:
    """Return the API server's message if a new PVC is too small or too large, and otherwise ""."""
    for item in (
        item for r in limit_ranges for item in r.spec.limits if item.type == "PersistentVolumeClaim"
    ):
        for name, size in quantities(claim.spec.resources.requests).items():
            if name in item.min and size < parse(item.min[name]):
                return f"minimum {name} usage per {item.type} is {item.min[name]}, but request is {size}"
            if name in item.max and size > parse(item.max[name]):
                return f"maximum {name} usage per {item.type} is {item.max[name]}, but request is {size}"
    return ""


def _violations(item: LimitRangeItem, requests: Resources, limits: Resources) -> Iterator[str]:
    for name, raw in item.min.items():
        text, least = f"minimum {name} usage per {item.type} is {raw}", parse(raw)
        if name not in requests:
            yield f"{text}.  No request is specified"
        elif requests[name] < least:
            yield f"{text}, but request is {requests[name]}"
        elif name in limits and limits[name] < least:
            yield f"{text}, but limit is {limits[name]}"
    for name, raw in item.max.items():
        text, most = f"maximum {name} usage per {item.type} is {raw}", parse(raw)
        if name not in limits:
            yield f"{text}.  No limit is specified"
        elif limits[name] > most:
            yield f"{text}, but limit is {limits[name]}"
        elif name in requests and requests[name] > most:
            yield f"{text}, but request is {requests[name]}"
    for name, raw in item.max_limit_request_ratio.items():
        text = f"{name} max limit to request ratio per {item.type} is {raw}"
        request, limit = requests.get(name, ZERO).nano, limits.get(name, ZERO).nano
        if not request or not limit:
            missing = "limit" if request else "request"
            yield f"{text}, but no {missing} is specified or {missing} is 0"
        elif limit * 10**9 > request * parse(raw).nano:
            yield f"{text}, but provided ratio is {Decimal(limit) / request:.6f}"


def _requests(container: Container) -> Resources:
    return quantities(container.resources.requests)


def _limits(container: Container) -> Resources:
    return quantities(container.resources.limits)
