"""A pod's effective requests and host ports, as pure functions of `spec` and `status`.

This follows upstream `PodRequests`. Quantities are summed exactly and converted to integers only at the end
(`to_resource_units`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.containers import Container
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.name_validation import label_key_problems
from kschedctl.objects.pod import ContainerStatus, PodSpec, PodStatus
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity

Resources = dict[str, Quantity]

CPU: Final = "cpu"
MEMORY: Final = "memory"
EPHEMERAL_STORAGE: Final = "ephemeral-storage"
PODS: Final = "pods"
HUGEPAGES_PREFIX: Final = "hugepages-"

DEFAULT_REQUESTS: Final[Mapping[str, Quantity]] = {CPU: parse_quantity("100m"), MEMORY: parse_quantity("200Mi")}
"""The requests that scoring assumes for a container that sets none."""

RESIZE_PENDING: Final = "PodResizePending"
RESIZE_EVALUATED: Final = "SchedulerEvaluationCompleted"
RESIZE_EVALUATED_REASON: Final = "DeferredPodResize"


def parse_quantities(resources: ResourceList) -> Resources:
    """Parse a resource list, rounding up to whole milli-units as the API server does.

    Raises:
        QuantityError: An entry is not a valid quantity.
    """
    return {name: parse_quantity(raw_quantity).rounded_up_to_milli() for name, raw_quantity in resources.items()}


def pod_requests(spec: PodSpec) -> Resources:
    """Return a pod's requests from its spec alone. Admission drops `spec.resources` if its gate is off."""
    return _pod_total(spec, container_requests, _pod_level_requests(spec))


class ResizeRules(Struct, frozen=True):
    """How a bound pod's status affects its effective requests.

    Attributes:
        resizes_pod_level: Pod-level resources can be resized too (InPlacePodLevelResourcesVerticalScaling).
        max_after_summing: Sum the desired, allocated and actuated requests over the pod and then take the maximum,
            instead of taking the maximum per container.
        counts_devices: Include node resources consumed through DRA devices (DRANodeAllocatableResources).
        status_includes_overhead: Subtract `spec.overhead` from the pod's totals in its status.
        reads_allocated_alone: Read pod-level `status.allocatedResources` even without `status.resources`.
        counts_removed_containers: Count running containers that are in the status but not in the spec.
        always_defaults: Apply the scoring defaults to containers even if the pod has pod-level requests.
        saturates: Amounts and sums stop at the int64 limits instead of wrapping around.
    """

    resizes_pod_level: bool = True
    max_after_summing: bool = False
    counts_devices: bool = False
    status_includes_overhead: bool = False
    reads_allocated_alone: bool = False
    counts_removed_containers: bool = False
    always_defaults: bool = False
    saturates: bool = False


def pod_requests_with_status(spec: PodSpec, status: PodStatus, rules: ResizeRules) -> Resources:
    """Return a pod's requests, including what its containers hold during an in-place resize."""
    return _effective_requests(spec, status, rules, {})


def status_matches_spec(spec: PodSpec, status: PodStatus) -> bool:
    """Return whether the status cannot change the pod's requests, as is usual outside an in-place resize."""
    if status.resources is not None or (status.allocated_resources and spec.resources is not None):
        return False
    if status.node_allocatable_resource_claim_statuses or status.extra_node_allocatable_resources:
        return False
    containers = (*spec.containers, *spec.init_containers)
    requests = {container.name: container.resources.requests for container in containers}
    for container_status in (*status.container_statuses, *status.init_container_statuses):
        unchanged_requests: tuple[object, ...] = (requests.get(container_status.name), {})
        if container_status.allocated_resources not in unchanged_requests or (
            container_status.resources and container_status.resources.requests not in unchanged_requests
        ):
            return False
    return len(requests) == len(containers) and not _is_resize_infeasible(status)


def pod_non_zero_requests(spec: PodSpec, status: PodStatus, rules: ResizeRules) -> tuple[int, int]:
    """Return millicores and memory bytes for scoring, using `DEFAULT_REQUESTS` for missing requests."""
    defaults: Mapping[str, Quantity] = DEFAULT_REQUESTS
    if not rules.always_defaults and _resized_pod_level(spec, status, rules):
        requests = _effective_requests(spec, status, rules, {})
        defaults = {name: default for name, default in DEFAULT_REQUESTS.items() if name not in requests}
    resource_totals = _effective_requests(spec, status, rules, defaults)
    to_units = to_saturated_units if rules.saturates else to_resource_units
    return to_units(CPU, resource_totals.get(CPU, ZERO)), to_units(MEMORY, resource_totals.get(MEMORY, ZERO))


def spec_before_resize(spec: PodSpec, status: PodStatus) -> PodSpec:
    """Return the spec with the requests that the kubelet has allocated (upstream `podInfoWithAllocatedResources`)."""
    allocated_requests = {
        container.name: container.allocated_resources
        for container in status.all_container_statuses
        if container.allocated_resources or container.is_running
    }

    def with_allocated(container: Container) -> Container:
        requests = allocated_requests.get(container.name, container.resources.requests)
        return replace(container, resources=replace(container.resources, requests=requests))

    pod_resources = spec.resources
    if pod_resources is not None and status.allocated_resources:
        totals = _subtract_overhead(status.allocated_resources, spec.overhead)
        requests: ResourceList = {name: str(totals[name]) for name in pod_resources.requests if name in totals}
        pod_resources = replace(pod_resources, requests=requests)
    return replace(spec.map_containers(with_allocated), resources=pod_resources)


def _effective_requests(
    spec: PodSpec, status: PodStatus, rules: ResizeRules, defaults: Mapping[str, Quantity]
) -> Resources:
    """Return a bound pod's effective requests, with `defaults` as the per-container defaults."""
    if status_matches_spec(spec, status):
        return _pod_total(spec, _with_default_requests(container_requests, defaults), _pod_level_requests(spec))
    if rules.max_after_summing:
        totals = _max_of_pod_totals(spec, status, rules, defaults)
    else:
        totals = container_totals(spec, _with_default_requests(_resized_requests(spec, status), defaults))
        if rules.counts_devices:
            add_resources(totals, device_node_resources(status))
    totals.update(_resized_pod_level(spec, status, rules))
    add_resources(totals, parse_quantities(spec.overhead))
    return totals


def fit_score_requests(spec: PodSpec) -> Resources:
    """Return the requests that NodeResourcesFit scores: defaults applied, pod-level resources ignored."""
    return _pod_total(spec, _with_default_requests(container_requests, DEFAULT_REQUESTS), {})


def device_node_resources(status: PodStatus) -> Resources:
    """Return the node resources that a pod consumes through DRA devices, according to its status."""
    for extra_resources in status.extra_node_allocatable_resources:
        if not extra_resources.container_name:
            return parse_quantities(extra_resources.requests)
    resource_totals: Resources = {}
    for claim in status.node_allocatable_resource_claim_statuses:
        add_resources(resource_totals, {name: parse_quantity(amount) for name, amount in claim.resources.items()})
        for mapped_resource in claim.mapping:
            if mapped_resource.quantity is not None:
                add_resources(resource_totals, {mapped_resource.name: parse_quantity(mapped_resource.quantity)})
        for overhead in claim.overhead:
            amounts = [overhead.per_pod, *[overhead.per_container] * len(claim.containers)]
            for amount in amounts:
                add_resources(resource_totals, {overhead.name: ZERO if amount is None else parse_quantity(amount)})
    return resource_totals


def requests_with_devices(spec: PodSpec, status: PodStatus) -> Resources:
    """Return the requests in the spec plus the node resources of the devices in the status."""
    resource_totals = container_totals(spec, container_requests)
    add_resources(resource_totals, device_node_resources(status))
    resource_totals.update(_pod_level_requests(spec))
    add_resources(resource_totals, parse_quantities(spec.overhead))
    return resource_totals


def add_resources(resource_totals: Resources, resource_amounts: Mapping[str, Quantity]) -> None:
    """Add quantities to a total, in place."""
    for name, quantity in resource_amounts.items():
        resource_totals[name] = resource_totals[name] + quantity if name in resource_totals else quantity


def container_requests(container: Container) -> Resources:
    """Parse a container's requests."""
    return parse_quantities(container.resources.requests)


def container_limits(container: Container) -> Resources:
    """Parse a container's limits."""
    return parse_quantities(container.resources.limits)


def container_totals(spec: PodSpec, resources_for: Callable[[Container], Resources]) -> Resources:
    """Total `resources_for` over a pod: the larger of the app containers plus sidecars, and the peak during init."""
    resource_totals: Resources = {}
    for container in spec.containers:
        add_resources(resource_totals, resources_for(container))
    sidecar_totals: Resources = {}
    init_peak: Resources = {}
    for container in spec.init_containers:
        init_usage = dict(resources_for(container))
        if container.is_sidecar:
            add_resources(resource_totals, init_usage)
            add_resources(sidecar_totals, init_usage)
            init_usage = sidecar_totals
        else:
            add_resources(init_usage, sidecar_totals)
        _max_in_place(init_peak, init_usage)
    _max_in_place(resource_totals, init_peak)
    return resource_totals


def to_resource_units(name: str, quantity: Quantity) -> int:
    """Convert a quantity to scheduler units: millicores for cpu, whole units otherwise."""
    return quantity.milli_value() if name == CPU else quantity.value()


def to_saturated_units(name: str, quantity: Quantity) -> int:
    """Convert like `to_resource_units`, but stop at the int64 limits instead of wrapping around."""
    return quantity.saturated_value(-3 if name == CPU else 0)


def is_extended_resource(name: str) -> bool:
    """Return whether this is an extended resource: a qualified name outside `kubernetes.io`."""
    if "/" not in name or "kubernetes.io/" in name or name.startswith("requests."):
        return False
    return not label_key_problems(f"requests.{name}")


def is_scalar_resource(name: str) -> bool:
    """Return whether the scheduler tracks this as a scalar resource (upstream `IsScalarResourceName`)."""
    return (
        name.startswith((HUGEPAGES_PREFIX, "attachable-volumes-"))
        or "kubernetes.io/" in name
        or is_extended_resource(name)
    )


def is_pod_level_resource(name: str) -> bool:
    """Return whether a resource is allowed in a pod's `spec.resources`."""
    return name in (CPU, MEMORY) or name.startswith(HUGEPAGES_PREFIX)


def host_ports(spec: PodSpec) -> tuple[tuple[str, str, int], ...]:
    """Return `(ip, protocol, port)` for each host port, sidecars first. Other init containers are ignored."""
    sidecar_containers = (container for container in spec.init_containers if container.is_sidecar)
    return tuple(
        (port.host_ip or "0.0.0.0", port.protocol or "TCP", port.host_port)
        for container in (*sidecar_containers, *spec.containers)
        for port in container.ports
        if port.host_port > 0
    )


def _pod_total(spec: PodSpec, requests: Callable[[Container], Resources], pod_level_requests: Resources) -> Resources:
    resource_totals = container_totals(spec, requests)
    resource_totals.update(pod_level_requests)
    add_resources(resource_totals, parse_quantities(spec.overhead))
    return resource_totals


def _max_of_pod_totals(
    spec: PodSpec, status: PodStatus, rules: ResizeRules, defaults: Mapping[str, Quantity]
) -> Resources:
    """Return the per-resource maximum of the pod's desired, allocated and actuated totals."""
    # For duplicate names the first status wins, with app containers before init containers.
    statuses = (*status.container_statuses, *status.init_container_statuses)
    status_by_name = {container_status.name: container_status for container_status in reversed(statuses)}
    is_infeasible = _is_resize_infeasible(status)

    def desired_requests(container: Container) -> Resources:
        return {} if is_infeasible else container_requests(container)

    def allocated_requests(container: Container) -> Resources:
        container_status = status_by_name.get(container.name)
        if container_status is None or not container_status.allocated_resources:
            return desired_requests(container)
        return parse_quantities(container_status.allocated_resources)

    def actuated_requests(container: Container) -> Resources:
        container_status = status_by_name.get(container.name)
        if container_status is None or container_status.resources is None or not container_status.resources.requests:
            return allocated_requests(container)
        return parse_quantities(container_status.resources.requests)

    device_resources = device_node_resources(status) if rules.counts_devices else {}
    candidate_totals = []
    if not is_infeasible:
        candidate_totals.append(container_totals(spec, _with_default_requests(container_requests, defaults)))
        add_resources(candidate_totals[0], device_resources)
    pod_resources = status.resources
    if rules.resizes_pod_level and status.allocated_resources and pod_resources is not None and pod_resources.requests:
        candidate_totals += _status_totals(spec, status, rules)
    elif statuses or is_infeasible:
        running_spec = _with_removed_containers(spec, status) if rules.counts_removed_containers else spec
        spec_names = (
            None
            if running_spec is spec
            else {container.name for container in (*spec.containers, *spec.init_containers)}
        )
        candidate_totals += [
            container_totals(running_spec, _with_default_requests(requests_for, defaults, spec_names))
            for requests_for in (allocated_requests, actuated_requests)
        ]
        add_resources(candidate_totals[-2], device_resources)
    return _max_resources(candidate_totals)


def _with_removed_containers(spec: PodSpec, status: PodStatus) -> PodSpec:
    """Append an empty container for each running one that only the status lists."""

    def removed_from(containers: Iterable[Container], statuses: Iterable[ContainerStatus]) -> list[Container]:
        names = {container.name for container in containers}
        return [Container(name=entry.name) for entry in statuses if entry.name not in names and entry.is_running]

    removed_containers = removed_from(spec.containers, status.container_statuses)
    removed_init_containers = removed_from(spec.init_containers, status.init_container_statuses)
    if not removed_containers and not removed_init_containers:
        return spec
    return replace(
        spec,
        containers=(*spec.containers, *removed_containers),
        init_containers=(*spec.init_containers, *removed_init_containers),
    )


def _status_totals(spec: PodSpec, status: PodStatus, resize_rules: ResizeRules) -> list[Resources]:
    """Return the pod's actuated and allocated totals from its status."""
    overhead = spec.overhead if resize_rules.status_includes_overhead else {}
    actuated_requests = {} if status.resources is None else status.resources.requests
    return [_subtract_overhead(actuated_requests, overhead), _subtract_overhead(status.allocated_resources, overhead)]


def _subtract_overhead(totals: ResourceList, overhead: ResourceList) -> Resources:
    remaining_totals = parse_quantities(totals)
    for name, amount in parse_quantities(overhead).items():
        if name in remaining_totals:
            remaining_totals[name] = max(remaining_totals[name] - amount, ZERO)
    return remaining_totals


def _resized_requests(spec: PodSpec, status: PodStatus) -> Callable[[Container], Resources]:
    """Return a function that raises a container's requests to its status, except for plain init containers."""
    plain_init_names = {container.name for container in spec.init_containers if not container.is_sidecar}
    status_requests = {
        container.name: (container.resources.requests, container.allocated_resources)
        for container in (*status.container_statuses, *status.init_container_statuses)
        if container.resources is not None and container.name not in plain_init_names
    }
    is_infeasible = _is_resize_infeasible(status)

    def requests(container: Container) -> Resources:
        desired_requests = container_requests(container)
        if container.name not in status_requests:
            return desired_requests
        reported_requests = [parse_quantities(raw_requests) for raw_requests in status_requests[container.name]]
        return _max_resources(reported_requests if is_infeasible else [desired_requests, *reported_requests])

    return requests


def _pod_level_requests(spec: PodSpec) -> Resources:
    if spec.resources is None:
        return {}
    requests = parse_quantities(spec.resources.requests)
    return {name: quantity for name, quantity in requests.items() if is_pod_level_resource(name)}


def _resized_pod_level(spec: PodSpec, status: PodStatus, resize_rules: ResizeRules) -> Resources:
    """Return the effective pod-level requests, which override the container totals."""
    spec_requests = _pod_level_requests(spec)
    is_reported = status.resources is not None or (resize_rules.reads_allocated_alone and status.allocated_resources)
    if not (spec_requests and resize_rules.resizes_pod_level and is_reported):
        return spec_requests
    desired_requests = [] if _is_resize_infeasible(status) else [spec_requests]
    effective_requests = _max_resources([*desired_requests, *_status_totals(spec, status, resize_rules)])
    if resize_rules.max_after_summing:
        return {name: effective_requests[name] for name in effective_requests if is_pod_level_resource(name)}
    return {name: effective_requests.get(name, ZERO) for name in spec_requests}


def _is_resize_infeasible(status: PodStatus) -> bool:
    pending_condition = next((condition for condition in status.conditions if condition.type == RESIZE_PENDING), None)
    return pending_condition is not None and pending_condition.reason == "Infeasible"


def _with_default_requests(
    requests: Callable[[Container], Resources],
    defaults: Mapping[str, Quantity],
    only_containers: set[str] | None = None,
) -> Callable[[Container], Resources]:
    """Add `defaults` to each container, or only to those named in `only_containers`."""
    return lambda container: (
        {**defaults, **requests(container)}
        if only_containers is None or container.name in only_containers
        else requests(container)
    )


def _max_resources(resource_lists: Iterable[Resources]) -> Resources:
    max_resources: Resources = {}
    for resource_amounts in resource_lists:
        _max_in_place(max_resources, resource_amounts)
    return max_resources


def _max_in_place(resource_totals: Resources, resource_amounts: Resources) -> None:
    for name, quantity in resource_amounts.items():
        if name not in resource_totals or quantity > resource_totals[name]:
            resource_totals[name] = quantity
