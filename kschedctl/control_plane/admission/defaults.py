"""API defaults for pods, nodes and namespaces.

Defaulting is idempotent, so objects read from an API server are unchanged.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import partial
from typing import TypeVar

from msgspec.structs import replace

from kschedctl.objects.containers import Container, ContainerPort, ResourceRequirements
from kschedctl.objects.core import Namespace
from kschedctl.objects.meta import RawQuantity, ResourceList
from kschedctl.objects.node import Node
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import (
    CPU,
    HUGEPAGES_PREFIX,
    MEMORY,
    container_limits,
    container_requests,
    container_totals,
    is_pod_level_resource,
    parse_quantities,
)
from kschedctl.objects.storage import StorageClass

DEFAULT_SCHEDULER = "default-scheduler"
DEFAULT_CLASS_ANNOTATION = "storageclass.kubernetes.io/is-default-class"
NAMESPACE_NAME_LABEL = "kubernetes.io/metadata.name"

T = TypeVar("T")


def default_pod_spec(spec: PodSpec, *, pod_level_resources: bool = True, pod_level_limits: bool = False) -> PodSpec:
    """Apply the API defaults to a pod spec.

    Args:
        spec: The spec from the manifest.
        pod_level_resources: The PodLevelResources feature gate. If off, `spec.resources` is dropped.
        pod_level_limits: The PodLevelResourcesFixDefaulting feature gate.
    """
    spec = replace(
        spec.map_containers(partial(_default_container, host_network=spec.host_network)),
        scheduler_name=spec.scheduler_name or DEFAULT_SCHEDULER,
        restart_policy=spec.restart_policy or "Always",
    )
    if spec.resources is None:
        return spec
    pod_resources = _default_pod_resources(spec, spec.resources, pod_level_limits) if pod_level_resources else None
    return replace(spec, resources=pod_resources)


def default_node(node: Node) -> Node:
    """Default `status.allocatable` to `status.capacity`."""
    if node.status.allocatable or not node.status.capacity:
        return node
    return replace(node, status=replace(node.status, allocatable=node.status.capacity))


def default_namespace(namespace: Namespace) -> Namespace:
    """Add the `kubernetes.io/metadata.name` label."""
    labels = namespace.metadata.labels
    if NAMESPACE_NAME_LABEL in labels:
        return namespace
    metadata = replace(namespace.metadata, labels={**labels, NAMESPACE_NAME_LABEL: namespace.name})
    return replace(namespace, metadata=metadata)


def default_storage_class(classes: Iterable[StorageClass]) -> StorageClass | None:
    """Like upstream GetDefaultClass, prefer the newest default class, then the first by name."""
    defaults = [obj for obj in classes if obj.metadata.annotations.get(DEFAULT_CLASS_ANNOTATION) == "true"]
    defaults.sort(key=lambda obj: obj.name)
    return max(defaults, key=lambda obj: obj.metadata.creation_timestamp or "", default=None)


def with_defaults(explicit_values: Mapping[str, T], defaults: Mapping[str, T]) -> dict[str, T]:
    """Return the entries, and the defaults for the keys that are missing."""
    return {**explicit_values, **{key: value for key, value in defaults.items() if key not in explicit_values}}


def _default_container(container: Container, host_network: bool) -> Container:
    resources = container.resources
    if not resources.limits and not container.ports:
        return container
    requests = with_defaults(resources.requests, resources.limits)
    ports = tuple(_default_port(port, host_network) for port in container.ports)
    return replace(container, resources=replace(resources, requests=requests), ports=ports)


def _default_port(port: ContainerPort, host_network: bool) -> ContainerPort:
    host_port = port.host_port
    if host_network and not host_port:
        host_port = port.container_port
    return replace(port, protocol=port.protocol or "TCP", host_port=host_port)


def _default_pod_resources(
    spec: PodSpec, pod_resources: ResourceRequirements, with_limits: bool
) -> ResourceRequirements:
    """Default pod-level requests and limits from the containers' values."""
    requests = pod_resources.requests
    limits = pod_resources.limits
    if requests or limits:
        container_sums = container_totals(spec, container_limits)
        hugepage_limits = {
            name: str(quantity)
            for name, quantity in container_sums.items()
            if name.startswith(HUGEPAGES_PREFIX) and name not in requests
        }
        limits = with_defaults(limits, hugepage_limits)
    if limits or (with_limits and requests):
        requests = with_defaults(requests, _aggregated_requests(spec))
        pod_level_limits: ResourceList = {
            resource_name: amount for resource_name, amount in limits.items() if is_pod_level_resource(resource_name)
        }
        requests = with_defaults(requests, pod_level_limits)
    if with_limits:
        limits = with_defaults(limits, _aggregated_limits(spec, requests))
    return replace(pod_resources, requests=requests, limits=limits)


def _aggregated_limits(spec: PodSpec, requests: ResourceList) -> dict[str, RawQuantity]:
    """Return pod-level limits for requested resources that every container limits, never below the request."""
    containers = (*spec.containers, *spec.init_containers)
    container_sums = container_totals(spec, container_limits)
    parsed_requests = parse_quantities(requests)
    return {
        name: str(max(parsed_requests[name], container_sums[name]))
        for name in requests
        if name in container_sums
        and is_pod_level_resource(name)
        and all(name in container.resources.limits for container in containers)
    }


def _aggregated_requests(spec: PodSpec) -> dict[str, RawQuantity]:
    """Return the containers' total cpu and memory requests."""
    container_sums = container_totals(spec, container_requests)
    return {name: str(container_sums[name]) for name in (CPU, MEMORY) if name in container_sums}
