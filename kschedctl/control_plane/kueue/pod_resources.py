"""The requests that Kueue counts for a pod template (upstream `workload/resources.go`)."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache

from msgspec.structs import replace

from kschedctl.control_plane.admission.limit_range import apply_limit_ranges
from kschedctl.control_plane.kueue.waiting import WaitCode, Waiting
from kschedctl.objects.containers import Container, ResourceRequirements
from kschedctl.objects.core import LimitRange, RuntimeClass
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.meta import RawQuantity, ResourceList
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import pod_requests, to_saturated_units
from kschedctl.objects.quantity import parse_quantity

Amounts = dict[str, int]
"""Millicores of cpu, and whole units of other resources."""


@lru_cache(maxsize=4096)
def to_amount(resource: str, quantity: RawQuantity) -> int:
    """Convert a quantity to Kueue's units."""
    return to_saturated_units(resource, parse_quantity(quantity))


def to_amounts(resources: ResourceList) -> Amounts:
    """Convert quantities to Kueue's units."""
    return {resource: to_amount(resource, quantity) for resource, quantity in resources.items()}


class PodResources:
    """Applies RuntimeClasses and LimitRanges to templates, whose pods have not passed the API server yet."""

    def __init__(self, limit_ranges: Iterable[LimitRange], runtime_classes: Iterable[RuntimeClass]) -> None:
        self._limit_ranges = group_pairs((limit_range.namespace, limit_range) for limit_range in limit_ranges)
        self._overheads = {rc.name: rc.overhead.pod_fixed for rc in runtime_classes if rc.overhead}

    def evaluate(self, spec: PodSpec, namespace: str) -> tuple[Amounts, Waiting | None]:
        """Return the requests of one pod, and why they are invalid."""
        limit_ranges = self._limit_ranges.get(namespace, [])
        spec = self._adjust_resources(spec, limit_ranges)
        requests = {resource: to_saturated_units(resource, amount) for resource, amount in pod_requests(spec).items()}
        return requests, next(_problems(spec, requests, limit_ranges), None)

    def _adjust_resources(self, spec: PodSpec, limit_ranges: list[LimitRange]) -> PodSpec:
        """Unlike the API server, Kueue applies the LimitRange defaults before it copies limits to requests."""
        spec = apply_limit_ranges(spec, limit_ranges)
        return replace(
            spec.map_containers(_container_with_requests),
            overhead=spec.overhead or self._overheads.get(spec.runtime_class_name or "", {}),
            resources=spec.resources and _with_requests(spec.resources),
        )


def _with_requests(resources: ResourceRequirements) -> ResourceRequirements:
    return replace(resources, requests=resources.limits | resources.requests)


def _container_with_requests(container: Container) -> Container:
    return replace(container, resources=_with_requests(container.resources))


def _problems(spec: PodSpec, pod_total: Amounts, limit_ranges: list[LimitRange]) -> Iterator[Waiting]:
    """Follow ValidateResources, then ValidateLimitRange."""
    containers = [
        (
            f"container {container.name}",
            to_amounts(container.resources.requests),
            to_amounts(container.resources.limits),
        )
        for container in spec.all_containers
    ]
    pod_level = spec.resources or ResourceRequirements()
    pod = ("the pod", to_amounts(pod_level.requests), to_amounts(pod_level.limits))
    for name, requests, limits in (*containers, pod):
        for resource in _greater_keys(requests, limits):
            yield Waiting(WaitCode.INVALID_RESOURCES, f"{name} requests more {resource} than its limit")
    for limit_range in limit_ranges:
        for item in limit_range.spec.limits:
            checked = {"Container": containers, "Pod": [("the pod", pod_total, Amounts())]}.get(item.type, [])
            for name, requests, limits in checked:
                for side, resources in (
                    ("above the max", _greater_keys(requests | limits, to_amounts(item.max))),
                    ("below the min", _greater_keys(to_amounts(item.min), requests)),
                ):
                    for resource in resources:
                        detail = f"the {resource} of {name} is {side} of LimitRange {limit_range.name}"
                        yield Waiting(WaitCode.LIMIT_RANGE, detail)


def _greater_keys(amounts: Mapping[str, int], bounds: Mapping[str, int]) -> list[str]:
    return [resource for resource, amount in amounts.items() if amount > bounds.get(resource, amount)]
