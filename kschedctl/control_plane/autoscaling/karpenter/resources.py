"""Resource amounts and host ports, as Karpenter counts them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, TypeAlias

from kschedctl.objects.grouping import sum_by_key
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.pod_requests import CPU, PODS, ResizeRules, pod_requests_with_status
from kschedctl.objects.quantity import parse_quantity
from kschedctl.products.add_on_versions import SIDECAR_PORTS_COUNT, Version

Amounts: TypeAlias = dict[str, int]
"""Exact resource amounts in billionths of a unit."""
NANOS_PER_UNIT: Final = 10**9
NODES: Final = "nodes"

Ports: TypeAlias = tuple[tuple[int, str, str], ...]
"""Port, protocol and address. An empty address stands for all."""

_RESIZE_RULES: Final = ResizeRules(resizes_pod_level=False)


def parse_amounts(resources: ResourceList) -> Amounts:
    """Parse a resource list."""
    return {resource_name: parse_quantity(raw_quantity).nano for resource_name, raw_quantity in resources.items()}


def scheduler_unit(resource: str) -> int:
    """Return the amount that kube-scheduler counts as 1: a millicore, a byte or an item."""
    return NANOS_PER_UNIT // 1000 if resource == CPU else NANOS_PER_UNIT


def in_scheduler_units(resource: str, amount: int) -> int:
    """Convert an amount, rounding up."""
    return -(-amount // scheduler_unit(resource))


def pod_request_amounts(pod: Pod) -> Amounts:
    """Return a pod's non-zero requests, including one of the node's pod slots."""
    requests = pod_requests_with_status(pod.spec, pod.status, _RESIZE_RULES)
    return {name: amount.nano for name, amount in requests.items() if amount.nano} | {PODS: NANOS_PER_UNIT}


def sum_amounts(amount_maps: Iterable[Mapping[str, int]]) -> Amounts:
    """Sum amounts by resource."""
    return sum_by_key(amount_maps)


def host_ports(spec: PodSpec, version: Version) -> Ports:
    """Return a pod's host ports. Unlike kube-scheduler, earlier versions ignore those of sidecars."""
    init_containers = spec.init_containers if SIDECAR_PORTS_COUNT.holds_in(version) else ()
    sidecars = (container for container in init_containers if container.is_sidecar)
    return tuple(
        (port.host_port, port.protocol or "TCP", "" if port.host_ip in ("0.0.0.0", "::") else port.host_ip)
        for container in (*spec.containers, *sidecars)
        for port in container.ports
        if port.host_port
    )


def ports_conflict(requested_ports: Ports, used_ports: Ports) -> bool:
    """Return whether any wanted host port is taken."""
    return any(
        requested[:2] == used[:2] and (requested[2] == used[2] or not requested[2] or not used[2])
        for requested in requested_ports
        for used in used_ports
    )
