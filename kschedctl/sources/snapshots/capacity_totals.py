"""Cluster-wide totals of allocatable and requested resources."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

import msgspec
from msgspec.structs import replace

from kschedctl.objects.meta import ResourceList, TopLevel
from kschedctl.objects.node import Node, allocatable_of
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import ResizeRules, Resources, add_resources, pod_requests_with_status
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity

_encode = msgspec.json.encode


def allocatable_total(objects: Iterable[TopLevel]) -> Resources:
    """Sum the nodes' allocatable resources."""
    total_resources: Resources = {}
    for obj in objects:
        if isinstance(obj, Node):
            add_resources(total_resources, _parse_quantities(allocatable_of(obj)))
    return total_resources


def requested_total(objects: Iterable[TopLevel]) -> Resources:
    """Sum the requests of bound pods that have not terminated."""
    requests_cache: dict[bytes, Mapping[str, Quantity]] = {}
    total_resources: Resources = {"pods": ZERO}
    single_pod = parse_quantity(1)
    for obj in objects:
        if isinstance(obj, Pod) and obj.spec.node_name and not obj.is_terminal:
            add_resources(total_resources, _cached_requests(requests_cache, obj))
            total_resources["pods"] += single_pod
    return total_resources


def _cached_requests(requests_cache: dict[bytes, Mapping[str, Quantity]], pod: Pod) -> Mapping[str, Quantity]:
    """Return a pod's requests, computing them only once for equivalent pods."""
    status = replace(pod.status, start_time=None, kschedctl_ready_time=None)
    cache_key = _encode((replace(pod.spec, node_name=""), status))
    if cache_key not in requests_cache:
        requests_cache[cache_key] = pod_requests_with_status(pod.spec, pod.status, ResizeRules())
    return requests_cache[cache_key]


def _parse_quantities(resources: ResourceList) -> Resources:
    return {resource_name: parse_quantity(raw_quantity) for resource_name, raw_quantity in resources.items()}
