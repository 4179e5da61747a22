"""The LimitRanger admission plugin: default requests and limits, and minimum, maximum and ratio checks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from decimal import Decimal
from functools import partial

from msgspec.structs import replace

from kschedctl.admission.defaults import with_defaults
from kschedctl.admission.rejection import FieldProblem
from kschedctl.objects.containers import Container
from kschedctl.objects.core import LimitRange, LimitRangeItem
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_requests import (
    Resources,
    container_limits,
    container_requests,
    container_totals,
    parse_quantities,
)
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.objects.storage import PersistentVolumeClaim


def apply_limit_ranges(spec: PodSpec, limit_ranges: Sequence[LimitRange]) -> PodSpec:
    """Fill in missing container requests and limits. The first LimitRange to set a resource wins."""
    for limit_item in _items_of_type("Container", limit_ranges):
        spec = spec.map_containers(partial(_with_default_resources, *_item_defaults(limit_item)))
    return spec


def _items_of_type(item_type: str, limit_ranges: Sequence[LimitRange]) -> Iterator[LimitRangeItem]:
    return (item for limit_range in limit_ranges for item in limit_range.spec.limits if item.type == item_type)


def _item_defaults(limit_item: LimitRangeItem) -> tuple[ResourceList, ResourceList]:
    """Return an item's default limits and requests, falling back on its `max` and `min`."""
    limits = with_defaults(limit_item.default, limit_item.max)
    requests = with_defaults(with_defaults(limit_item.default_request, limits), limit_item.min)
    return limits, requests


def _with_default_resources(limits: ResourceList, requests: ResourceList, container: Container) -> Container:
    current_resources = container.resources
    resources = replace(
        current_resources,
        limits=with_defaults(current_resources.limits, limits),
        requests=with_defaults(current_resources.requests, requests),
    )
    return replace(container, resources=resources)


def limit_range_problems(spec: PodSpec, limit_ranges: Sequence[LimitRange]) -> list[FieldProblem]:
    """Check a defaulted pod against LimitRange minimums and maximums, with the API server's messages."""
    problems: dict[str, FieldProblem] = {}
    for limit_range, limit_item in ((each, item) for each in limit_ranges for item in each.spec.limits):
        violations: list[tuple[str, str, str]] = []
        if limit_item.type == "Container":
            for container in (*spec.containers, *spec.init_containers):
                resources = container.resources
                requests, limits = parse_quantities(resources.requests), parse_quantities(resources.limits)
                violations += [(f"container {container.name}", *v) for v in _violations(limit_item, requests, limits)]
        elif limit_item.type == "Pod":
            requests, limits = (container_totals(spec, container_requests), container_totals(spec, container_limits))
            if spec.resources is not None:
                requests |= parse_quantities(spec.resources.requests)
                limits |= parse_quantities(spec.resources.limits)
            violations += [("the pod", *each) for each in _violations(limit_item, requests, limits)]
        for subject, field, text in violations:
            setting = f"{field} of LimitRange {limit_range.full_name}"
            hint = f"Set requests and limits on {subject} that satisfy {setting}, or relax it"
            origin = f"{subject} violates {setting}"
            problems.setdefault(text, FieldProblem("", f"forbidden: {text}", hint, limit_range.name, origin))
    return list(problems.values())


def with_default_limit_origin(
    problem: FieldProblem, spec: PodSpec, limit_ranges: Sequence[LimitRange]
) -> FieldProblem:
    """Name the LimitRange if an error is about a request above the limit that it supplied. `spec` is as written."""
    for path, containers in (("containers", spec.containers), ("initContainers", spec.init_containers)):
        for index, container in enumerate(containers):
            if problem.path != f"spec.{path}[{index}].resources.requests":
                continue
            for name, request in container.resources.requests.items():
                if name not in container.resources.limits and f" {name} limit of " in problem.message:
                    return _default_limit_problem(problem, container.name, name, str(request), limit_ranges)
    return problem


def _default_limit_problem(
    problem: FieldProblem, container: str, resource: str, request: str, limit_ranges: Sequence[LimitRange]
) -> FieldProblem:
    items = [(each, item) for each in limit_ranges for item in each.spec.limits if item.type == "Container"]
    for limit_range, item in (pair for pair in items if resource in _item_defaults(pair[1])[0]):
        field = "default" if resource in item.default else "max"
        setting = f"{field}.{resource} of LimitRange {limit_range.full_name}"
        hint = f"Set resources.limits.{resource} on container {container} to at least {request}, or raise {setting}"
        for other, maximum in ((other, each.max[resource]) for other, each in items if resource in each.max):
            if parse_quantity(maximum) < parse_quantity(request):
                hint = (
                    f"Set the {resource} request and limit of container {container} to at most {maximum}, or raise "
                    f"max.{resource} of LimitRange {other.full_name} and set a limit of at least {request}"
                )
        origin = f"container {container} sets no {resource} limit, so {setting} applies"
        return replace(problem, hint=hint, limit_range=limit_range.name, origin=origin)
    return problem


def pvc_limit_range_problem(claim: PersistentVolumeClaim, limit_ranges: Sequence[LimitRange]) -> str:
    """Return the API server's message if a new PVC is too small or too large, and otherwise ""."""
    for limit_item in _items_of_type("PersistentVolumeClaim", limit_ranges):
        for resource_name, requested_size in parse_quantities(claim.spec.resources.requests).items():
            if resource_name in limit_item.min and requested_size < parse_quantity(limit_item.min[resource_name]):
                return (
                    f"minimum {resource_name} usage per {limit_item.type} is "
                    f"{limit_item.min[resource_name]}, but request is {requested_size}"
                )
            if resource_name in limit_item.max and requested_size > parse_quantity(limit_item.max[resource_name]):
                return (
                    f"maximum {resource_name} usage per {limit_item.type} is "
                    f"{limit_item.max[resource_name]}, but request is {requested_size}"
                )
    return ""


def _violations(limit_item: LimitRangeItem, requests: Resources, limits: Resources) -> Iterator[tuple[str, str]]:
    """Yield the item's field and the API server's message for each violation."""
    for resource_name, raw_bound in limit_item.min.items():
        violation_text = f"minimum {resource_name} usage per {limit_item.type} is {raw_bound}"
        minimum = parse_quantity(raw_bound)
        if resource_name not in requests:
            yield f"min.{resource_name}", f"{violation_text}.  No request is specified"
        elif requests[resource_name] < minimum:
            yield f"min.{resource_name}", f"{violation_text}, but request is {requests[resource_name]}"
        elif resource_name in limits and limits[resource_name] < minimum:
            yield f"min.{resource_name}", f"{violation_text}, but limit is {limits[resource_name]}"
    for resource_name, raw_bound in limit_item.max.items():
        violation_text = f"maximum {resource_name} usage per {limit_item.type} is {raw_bound}"
        maximum = parse_quantity(raw_bound)
        if resource_name not in limits:
            yield f"max.{resource_name}", f"{violation_text}.  No limit is specified"
        elif limits[resource_name] > maximum:
            yield f"max.{resource_name}", f"{violation_text}, but limit is {limits[resource_name]}"
        elif resource_name in requests and requests[resource_name] > maximum:
            yield f"max.{resource_name}", f"{violation_text}, but request is {requests[resource_name]}"
    for resource_name, raw_bound in limit_item.max_limit_request_ratio.items():
        field = f"maxLimitRequestRatio.{resource_name}"
        violation_text = f"{resource_name} max limit to request ratio per {limit_item.type} is {raw_bound}"
        request, limit = requests.get(resource_name, ZERO).nano, limits.get(resource_name, ZERO).nano
        if not request or not limit:
            missing_field = "limit" if request else "request"
            yield field, f"{violation_text}, but no {missing_field} is specified or {missing_field} is 0"
        elif limit * 10**9 > request * parse_quantity(raw_bound).nano:
            yield field, f"{violation_text}, but provided ratio is {Decimal(limit) / request:.6f}"
