"""Extended resources backed by DRA devices.

The scheduler allocates them through a ResourceClaim that it generates for the pod, called the "special"
claim.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

import msgspec
from msgspec import Struct

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.dra.claims import DeviceClaimProblem, unresolvable
from kschedctl.control_plane.scheduler.dra.device_classes import DeviceClassIndex, may_be_device_backed
from kschedctl.control_plane.scheduler.dra.requests import MODE_EXACT_COUNT
from kschedctl.control_plane.scheduler.dra.version_rules import ExtendedResourceRules
from kschedctl.objects.containers import Container
from kschedctl.objects.dra import DeviceClaim, DeviceRequest, ExactDeviceRequest, ResourceClaim, ResourceClaimSpec
from kschedctl.objects.meta import ObjectMeta, OwnerReference
from kschedctl.objects.quantity import parse_quantity

EXTENDED_CLAIM_ANNOTATION = "resource.kubernetes.io/extended-resource-claim"
IN_MEMORY_CLAIM_NAME = "<extended-resources>"
"""The placeholder name of the extended resource claim until it is created."""


def device_backed_resources(
    requests: Mapping[str, int],
    allocatable: Mapping[str, int],
    classes: DeviceClassIndex,
    rules: ExtendedResourceRules,
) -> frozenset[str] | DeviceClaimProblem:
    """Return the pod's extended resources that must come from devices on a node.

    `requests` and the node's own `allocatable` map resource names to whole units.
    """
    device_backed_names: set[str] = set()
    for name in requests:
        in_allocatable = name in allocatable and (rules.zero_allocatable_counts or bool(allocatable[name]))
        if classes.class_for_resource(name) is not None and not in_allocatable:
            device_backed_names.add(name)
        elif name not in allocatable:
            return unresolvable("cannot fit resource")
    return frozenset(device_backed_names)


def extended_resource_requests(requests: Mapping[str, int], rules: ExtendedResourceRules) -> Mapping[str, int]:
    """Return the requests that devices could back, in whole units."""
    implicit = rules.implicit_names
    return {name: count for name, count in requests.items() if count and may_be_device_backed(name, implicit=implicit)}


def has_device_backed_request(requests: Mapping[str, int], classes: DeviceClassIndex) -> bool:
    """Return whether any of these extended resources is backed by a class."""
    return any(classes.class_for_resource(name) for name in requests)


def find_extended_resource_claim(pod: AdmittedPod, claims: Iterable[ResourceClaim]) -> ResourceClaim:
    """Return the special claim of a pod from an earlier cycle, or a new one without requests."""
    for claim in claims:
        if is_extended_resource_claim(claim) and _is_owned_by(claim, pod):
            return claim
    return ResourceClaim(metadata=_claim_metadata(pod, IN_MEMORY_CLAIM_NAME))


def is_extended_resource_claim(claim: ResourceClaim) -> bool:
    """Return whether the scheduler made the claim for extended resources of a pod."""
    return claim.metadata.annotations.get(EXTENDED_CLAIM_ANNOTATION) == "true"


def with_requests(
    extended_claim: ResourceClaim,
    pod: AdmittedPod,
    resources: Iterable[str],
    classes: DeviceClassIndex,
    rules: ExtendedResourceRules,
) -> ResourceClaim:
    """Return the special claim with requests for these resources, as far as classes back them."""
    requests: list[DeviceRequest] = []
    for resource in sorted(resources):
        device_class = classes.class_for_resource(resource)
        if device_class is None:
            continue
        container_requests = [
            parsed_request
            for i, container, long_lived in _indexed_containers(pod)
            if (parsed_request := _container_request(i, container, resource, long_lived)) is not None
        ]
        if rules.init_containers_reuse_devices:
            request_counts = _shared_request_counts(container_requests)
        else:
            request_counts = [(request.name, request.quantity) for request in container_requests]
        requests += [_device_request(name, count, device_class.name) for name, count in request_counts]
    if rules.init_containers_reuse_devices:
        requests.sort(key=lambda request: request.name)
    spec = ResourceClaimSpec(devices=DeviceClaim(requests=tuple(requests)))
    return msgspec.structs.replace(extended_claim, spec=spec)


def with_created_metadata(extended_claim: ResourceClaim, pod: AdmittedPod, name: str) -> ResourceClaim:
    """Return the special claim as it is written to the cluster."""
    return msgspec.structs.replace(extended_claim, metadata=_claim_metadata(pod, name))


class _ContainerRequest(Struct, frozen=True):
    """One container's request for an extended resource."""

    index: int
    name: str
    quantity: int
    long_lived: bool


def _shared_request_counts(container_requests: Sequence[_ContainerRequest]) -> list[tuple[str, int]]:
    """Return one request per long-running container, plus one for any extra need of init containers."""
    long_lived_requests = [request for request in container_requests if request.long_lived]
    request_counts = [(request.name, request.quantity) for request in long_lived_requests]
    init_excess_counts = [
        (request.name, excess_count)
        for request in container_requests
        if (excess_count := _init_container_excess(request, long_lived_requests)) > 0
    ]
    if init_excess_counts:
        request_counts.append(max(init_excess_counts, key=lambda excess: excess[1]))
    return request_counts


def _device_request(name: str, count: int, class_name: str) -> DeviceRequest:
    exact_request = ExactDeviceRequest(device_class_name=class_name, allocation_mode=MODE_EXACT_COUNT, count=count)
    return DeviceRequest(name=name, exactly=exact_request)


def _indexed_containers(pod: AdmittedPod) -> Iterable[tuple[int, Container, bool]]:
    """Yield each container with its index and whether it runs for the life of the pod."""
    init_containers: Sequence[Container] = pod.spec.init_containers
    for i, container in enumerate(init_containers):
        yield i, container, container.is_sidecar
    for i, container in enumerate(pod.spec.containers, start=len(init_containers)):
        yield i, container, True


def _container_request(
    container_index: int, container: Container, resource: str, long_lived: bool
) -> _ContainerRequest | None:
    requests = container.resources.requests
    if resource not in requests:
        return None
    quantity = parse_quantity(requests[resource]).value()
    resource_index = sorted(requests).index(resource)
    name = f"container-{container_index}-request-{resource_index}"
    return _ContainerRequest(container_index, name, quantity, long_lived) if quantity else None


def _init_container_excess(request: _ContainerRequest, long_lived_requests: Sequence[_ContainerRequest]) -> int:
    """Return what an init container needs beyond the devices of the containers that start after it."""
    if request.long_lived:
        return 0
    return request.quantity - sum(other.quantity for other in long_lived_requests if other.index >= request.index)


def _claim_metadata(pod: AdmittedPod, name: str) -> ObjectMeta:
    owner = OwnerReference(api_version="v1", kind="Pod", name=pod.name, uid=pod.uid, controller=True)
    return ObjectMeta(
        name=name,
        namespace=pod.namespace,
        uid=f"{pod.uid}/{name}",
        annotations={EXTENDED_CLAIM_ANNOTATION: "true"},
        owner_references=(owner,),
    )


def _is_owned_by(claim: ResourceClaim, pod: AdmittedPod) -> bool:
    owner = claim.metadata.controller
    if owner is None or claim.namespace != pod.namespace:
        return False
    return (owner.name, owner.uid) == (pod.name, pod.uid)
