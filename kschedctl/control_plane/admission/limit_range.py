"""The LimitRanger admission plugin: default requests and limits, and minimum, maximum and ratio checks."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from decimal import Decimal
from functools import partial, reduce
from math import ceil
from operator import gt, lt
from typing import NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import with_defaults
from kschedctl.control_plane.admission.refused_fields import containers_by_path, field_tokens, resource_setting
from kschedctl.control_plane.admission.rejection import FieldProblem, LimitBreach
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.objects.containers import Container
from kschedctl.objects.core import LimitRange, LimitRangeItem
from kschedctl.objects.meta import RawQuantity, ResourceList
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import (
    Resources,
    container_limits,
    container_requests,
    container_totals,
    parse_quantities,
)
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.objects.reporting.report_object import NamedObject, Setting
from kschedctl.objects.storage import PersistentVolumeClaim


def apply_limit_ranges(spec: PodSpec, limit_ranges: Sequence[LimitRange]) -> PodSpec:
    """Fill in missing container requests and limits. The first LimitRange to set a resource wins."""
    for limit_item in _items_of_type("Container", limit_ranges):
        spec = spec.map_containers(partial(_with_default_resources, *item_defaults(limit_item)))
    return spec


def _items_of_type(item_type: str, limit_ranges: Sequence[LimitRange]) -> Iterator[LimitRangeItem]:
    return (item for limit_range in limit_ranges for item in limit_range.spec.limits if item.type == item_type)


def _default_fields(item: LimitRangeItem, side: str) -> dict[str, ResourceList]:
    """Return the fields that supply default `limits` or `requests`. The API server fills the first from the others."""
    limits = {"default": item.default, "max": item.max}
    return limits if side == "limits" else {"defaultRequest": item.default_request, **limits, "min": item.min}


def item_defaults(limit_item: LimitRangeItem) -> tuple[ResourceList, ResourceList]:
    """Return an item's default limits and requests."""
    limits, requests = (_default_fields(limit_item, side).values() for side in ("limits", "requests"))
    return reduce(with_defaults, limits), reduce(with_defaults, requests)


class ContainerDefault(NamedTuple):
    """An `amount` that containers get from a `field`, such as `max`, of an `item` of a LimitRange."""

    limit_range: LimitRange
    item: Setting
    field: str
    amount: RawQuantity


def container_defaults(limit_ranges: Sequence[LimitRange], side: str) -> dict[str, ContainerDefault]:
    """Return the `limits` or `requests` that `apply_limit_ranges` fills in, by resource."""
    defaults: dict[str, ContainerDefault] = {}
    for limit_range in limit_ranges:
        for index, item in enumerate(limit_range.spec.limits):
            for field, amounts in _default_fields(item, side).items() if item.type == "Container" else ():
                setting = _setting(limit_range, "spec", "limits", index)
                for resource, amount in amounts.items():
                    defaults.setdefault(resource, ContainerDefault(limit_range, setting, field, amount))
    return defaults


def _with_default_resources(limits: ResourceList, requests: ResourceList, container: Container) -> Container:
    own = container.resources
    resources = replace(own, limits=with_defaults(own.limits, limits), requests=with_defaults(own.requests, requests))
    return replace(container, resources=resources)


class BrokenBound(NamedTuple):
    """A bound of a LimitRange that a pod breaks.

    Attributes:
        limit_range: The LimitRange.
        rule: The path of the bound, which ends with its kind and its resource.
        subject: The container or the pod, in words.
        field: The request or limit that breaks it.
        amount: The bound that would admit it. None if it is not set, so that none does.
        text: The API server's message.
    """

    limit_range: LimitRange
    rule: tuple[str, str, int, str, str]
    subject: str
    field: Setting
    amount: Quantity | None
    text: str


def limit_range_violations(spec: PodSpec, limit_ranges: Sequence[LimitRange]) -> Iterator[BrokenBound]:
    """Check a defaulted pod against the minimums, maximums and ratios."""
    for limit_range in limit_ranges:
        for index, item in enumerate(limit_range.spec.limits):
            for subject, path, requests, limits in _subjects(item.type, spec):
                for kind, name, side, amount, text in _violations(item, requests, limits):
                    field = Setting(path=path + pointer("resources", side, name))
                    field = field if path else resource_setting(spec, side, name)
                    yield BrokenBound(limit_range, ("spec", "limits", index, kind, name), subject, field, amount, text)


def _subjects(item_type: str, spec: PodSpec) -> Iterator[tuple[str, str, Resources, Resources]]:
    """Yield what an item applies to: in words, as a path, and with its requests and limits."""
    for path, container in containers_by_path(spec).items() if item_type == "Container" else ():
        resources = container.resources
        yield (
            f"container {container.name}",
            path,
            parse_quantities(resources.requests),
            parse_quantities(resources.limits),
        )
    if item_type == "Pod":
        requests = container_totals(spec, container_requests)
        limits = container_totals(spec, container_limits)
        if spec.resources is not None:
            requests |= parse_quantities(spec.resources.requests)
            limits |= parse_quantities(spec.resources.limits)
        yield "the pod", "", requests, limits


def limit_range_problems(
    spec: PodSpec, limit_ranges: Sequence[LimitRange], written: PodSpec | None = None
) -> list[FieldProblem]:
    """Check a defaulted pod, with the API server's messages. The `written` spec shows which limits are defaults."""
    problems: dict[str, FieldProblem] = {}
    for limit_range, rule, subject, field, _, text in limit_range_violations(spec, limit_ranges):
        setting = f"{rule[-2]}.{rule[-1]} of LimitRange {limit_range.full_name}"
        hint = f"Set requests and limits on {subject} that satisfy {setting}, or relax it"
        origin = f"{subject} violates {setting}"
        breach = LimitBreach(subject, f"{rule[-2]}.{rule[-1]}", limit_range.full_name, rule[-1])
        settings: tuple[Setting, ...] = (_setting(limit_range, *rule), field)
        if rule[-2] == "maxLimitRequestRatio":
            settings += (Setting(path=field.path.replace("/limits/", "/requests/")),)
            default = container_defaults(limit_ranges, "limits").get(rule[-1])
            if default and default.limit_range is limit_range and written and _lacks_limit(written, subject, rule[-1]):
                source = f"{default.field}.{rule[-1]}"
                origin += f" with the default limit of {default.amount} from {source}"
                breach = replace(breach, default_limit=str(default.amount), default_setting=source)
        problem = FieldProblem("", f"forbidden: {text}", hint, limit_range.name, origin, settings, breach=breach)
        problems.setdefault(text, problem)
    return list(problems.values())


def _lacks_limit(spec: PodSpec, subject: str, resource: str) -> bool:
    return any(name == subject and resource not in limits for name, _, _, limits in _subjects("Container", spec))


def _setting(limit_range: LimitRange, *path: str | int) -> Setting:
    owner = NamedObject(kind="LimitRange", namespace=limit_range.namespace, name=limit_range.name)
    return Setting(object=owner, path=pointer(*path))


def with_default_limit_origin(
    problem: FieldProblem, spec: PodSpec, limit_ranges: Sequence[LimitRange]
) -> FieldProblem:
    """Name the LimitRange if an error is about a request above the limit that it supplied. `spec` is as written."""
    for path, index, container in spec.indexed_containers():
        if problem.path != f"spec.{path}[{index}].resources.requests":
            continue
        for name, request in container.resources.requests.items():
            if name not in container.resources.limits and name == problem.resource:
                return default_limit_problem(problem, container.name, name, str(request), limit_ranges)
    return problem


def default_limit_problem(
    problem: FieldProblem, container: str, resource: str, request: str, limit_ranges: Sequence[LimitRange]
) -> FieldProblem:
    """Name the LimitRange that supplies the limit which a request exceeds."""
    if (default := container_defaults(limit_ranges, "limits").get(resource)) is None:
        return problem
    limit_range = default.limit_range
    source = f"{default.field}.{resource}"
    setting = f"{source} of LimitRange {limit_range.full_name}"
    hint = f"Set resources.limits.{resource} on container {container} to at least {request}, or raise {setting}"
    for other in limit_ranges:
        for maximum in (item.max[resource] for item in _items_of_type("Container", [other]) if resource in item.max):
            if parse_quantity(maximum) < parse_quantity(request):
                hint = (
                    f"Set the {resource} request and limit of container {container} to at most {maximum}, or raise "
                    f"max.{resource} of LimitRange {other.full_name} and set a limit of at least {request}"
                )
    origin = f"container {container} sets no {resource} limit, so {setting} applies"
    rule = replace(default.item, path=default.item.path + pointer(default.field, resource))
    settings = Setting(path=pointer(*field_tokens(problem.path), resource)), rule
    limit = str(default.amount)
    breach = LimitBreach(f"container {container}", source, limit_range.full_name, resource, limit, source)
    return replace(problem, hint=hint, limit_range=limit_range.name, origin=origin, settings=settings, breach=breach)


def pvc_limit_range_problem(claim: PersistentVolumeClaim, limit_ranges: Sequence[LimitRange]) -> str:
    """Return the API server's message if a new PVC is too small or too large, and otherwise ""."""
    for item in _items_of_type("PersistentVolumeClaim", limit_ranges):
        for name, size in parse_quantities(claim.spec.resources.requests).items():
            if name in item.min and size < parse_quantity(item.min[name]):
                return f"minimum {name} usage per {item.type} is {item.min[name]}, but request is {size}"
            if name in item.max and size > parse_quantity(item.max[name]):
                return f"maximum {name} usage per {item.type} is {item.max[name]}, but request is {size}"
    return ""


def _violations(
    item: LimitRangeItem, requests: Resources, limits: Resources
) -> Iterator[tuple[str, str, str, Quantity | None, str]]:
    """Yield the kind of each broken bound, its resource, the side and amount that break it, and the message."""
    for kind, bounds, breaks, sides in (
        ("min", item.min, lt, {"request": requests, "limit": limits}),
        ("max", item.max, gt, {"limit": limits, "request": requests}),
    ):
        for name, bound in bounds.items():
            text = f"{kind}imum {name} usage per {item.type} is {bound}"
            required = next(iter(sides))
            amounts = ((side, side_amounts[name]) for side, side_amounts in sides.items() if name in side_amounts)
            if name not in sides[required]:
                yield kind, name, f"{required}s", None, f"{text}.  No {required} is specified"
            elif broken := next((amount for amount in amounts if breaks(amount[1], parse_quantity(bound))), None):
                yield kind, name, f"{broken[0]}s", broken[1], f"{text}, but {broken[0]} is {broken[1]}"
    for name, bound in item.max_limit_request_ratio.items():
        kind = "maxLimitRequestRatio"
        text = f"{name} max limit to request ratio per {item.type} is {bound}"
        request = requests.get(name, ZERO).nano
        limit = limits.get(name, ZERO).nano
        if not request or not limit:
            side = "limit" if request else "request"
            yield kind, name, f"{side}s", None, f"{text}, but no {side} is specified or {side} is 0"
        elif limit * 10**9 > request * parse_quantity(bound).nano:
            ratio = Decimal(limit) / request
            yield kind, name, "limits", parse_quantity(ceil(ratio)), f"{text}, but provided ratio is {ratio:.6f}"


def requests_above_limits(spec: PodSpec, limit_ranges: Sequence[LimitRange]) -> Iterator[FieldProblem]:
    """Blame the defaults for any limit below its request, in a pod that was valid before it got them."""
    for list_name, index, container in spec.indexed_containers():
        limits = parse_quantities(container.resources.limits)
        for name, request in parse_quantities(container.resources.requests).items():
            if name in limits and request > limits[name]:
                field = Field(f"spec.{list_name}[{index}].resources.requests", str(request))
                problem = field.must_be(f"less than or equal to {name} limit of {limits[name]}")
                yield default_limit_problem(problem, container.name, name, str(request), limit_ranges)
