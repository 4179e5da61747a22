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

DEFAULT_REQUESTS: Final[Mapping[str, Quantity]] = {
    CPU: parse_quantity("100m"),
    MEMORY: parse_quantity("200Mi"),
}
"""The requests that scoring assumes for a container that sets none."""

RESIZE_PENDING: Final = "PodResizePending"
RESIZE_EVALUATED: Final = "SchedulerEvaluationCompleted"
RESIZE_EVALUATED_REASON: Final = "DeferredPodResize"


def parse_quantities(resources: ResourceList) -> Resources:
    """Parse a resource list, rounding up to whole milli-units as the API server does.

    Raises:
        QuantityError: An entry is not a valid quantity.
    """
    return {name: parse_quantity(raw).rounded_up_to_milli() for name, raw in resources.items()}


def pod_requests(spec: PodSpec) -> Resources:
    """Return a pod's requests from its spec alone. Admission drops `spec.resources` if its gate is off."""
    return _pod_total(spec, _spec_requests, _pod_level_requests(spec))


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
        unchanged: tuple[object, ...] = (requests.get(container_status.name), {})
        if container_status.allocated_resources not in unchanged or (
            container_status.resources and container_status.resources.requests not in unchanged
        ):
            return False
    return len(requests) == len(containers) and not _is_resize_infeasible(status)


def pod_non_zero_requests(spec: PodSpec, status: PodStatus, rules: ResizeRules) -> tuple[int, int]:
    """Return millicores and memory bytes for scoring, using `DEFAULT_REQUESTS` for missing requests."""
    defaults: Mapping[str, Quantity] = DEFAULT_REQUESTS
    if not rules.always_defaults and _resized_pod_level(spec, status, rules):
        requested = _effective_requests(spec, status, rules, {})
        defaults = {name: default for name, default in DEFAULT_REQUESTS.items() if name not in requested}
    total = _effective_requests(spec, status, rules, defaults)
    units = to_saturated_units if rules.saturates else to_resource_units
    return units(CPU, total.get(CPU, ZERO)), units(MEMORY, total.get(MEMORY, ZERO))


def spec_before_resize(spec: PodSpec, status: PodStatus) -> PodSpec:
    """Return the spec with the requests that the kubelet has allocated (upstream `podInfoWithAllocatedResources`)."""
    allocated = {
        container.name: container.allocated_resources
        for container in (*status.init_container_statuses, *status.container_statuses)
        if container.allocated_resources or container.is_running
    }

    def with_allocated(container: Container) -> Container:
        requests = allocated.get(container.name, container.resources.requests)
        return replace(container, resources=replace(container.resources, requests=requests))

    pod_resources = spec.resources
    if pod_resources is not None and status.allocated_resources:
        totals = _subtract_overhead(status.allocated_resources, spec.overhead)
        pod_resources = replace(
            pod_resources,
            requests={name: str(totals[name]) for name in pod_resources.requests if name in totals},
        )
    return replace(
        spec,
        resources=pod_resources,
        containers=tuple(map(with_allocated, spec.containers)),
        init_containers=tuple(map(with_allocated, spec.init_containers)),
    )


def _effective_requests(
    spec: PodSpec, status: PodStatus, rules: ResizeRules, defaults: Mapping[str, Quantity]
) -> Resources:
    """Return a bound pod's effective requests, with `defaults` as the per-container defaults."""
    if status_matches_spec(spec, status):
        return _pod_total(spec, _with_default_requests(_spec_requests, defaults), _pod_level_requests(spec))
    if rules.max_after_summing:
        total = _max_of_pod_totals(spec, status, rules, defaults)
    else:
        total = container_totals(spec, _with_default_requests(_resized_requests(spec, status), defaults))
        if rules.counts_devices:
            add_resources(total, device_node_resources(status))
    total.update(_resized_pod_level(spec, status, rules))
    add_resources(total, parse_quantities(spec.overhead))
    return total


def fit_score_requests(spec: PodSpec) -> Resources:
    """Return the requests that NodeResourcesFit scores: defaults applied, pod-level resources ignored."""
    return _pod_total(spec, _with_default_requests(_spec_requests, DEFAULT_REQUESTS), {})


def device_node_resources(status: PodStatus) -> Resources:
    """Return the node resources that a pod consumes through DRA devices, according to its status."""
    for entry in status.extra_node_allocatable_resources:
        if not entry.container_name:
            return parse_quantities(entry.requests)
    total: Resources = {}
    for claim in status.node_allocatable_resource_claim_statuses:
        add_resources(total, {name: parse_quantity(amount) for name, amount in claim.resources.items()})
        for mapped in claim.mapping:
            if mapped.quantity is not None:
                add_resources(total, {mapped.name: parse_quantity(mapped.quantity)})
        for overhead in claim.overhead:
            amounts = [overhead.per_pod, *[overhead.per_container] * len(claim.containers)]
            for amount in amounts:
                add_resources(total, {overhead.name: ZERO if amount is None else parse_quantity(amount)})
    return total


def requests_with_devices(spec: PodSpec, status: PodStatus) -> Resources:
    """Return the requests in the spec plus the node resources of the devices in the status."""
    total = container_totals(spec, _spec_requests)
    add_resources(total, device_node_resources(status))
    total.update(_pod_level_requests(spec))
    add_resources(total, parse_quantities(spec.overhead))
    return total


def add_resources(total: Resources, entries: Mapping[str, Quantity]) -> None:
    """Add quantities to a total, in place."""
    for name, quantity in entries.items():
        total[name] = total[name] + quantity if name in total else quantity


def container_totals(spec: PodSpec, resources_for: Callable[[Container], Resources]) -> Resources:
    """Total `resources_for` over a pod: the larger of the app containers plus sidecars, and the peak during init."""
    total: Resources = {}
    for container in spec.containers:
        add_resources(total, resources_for(container))
    sidecars: Resources = {}
    init_peak: Resources = {}
    for container in spec.init_containers:
        usage = dict(resources_for(container))
        if container.is_sidecar:
            add_resources(total, usage)
            add_resources(sidecars, usage)
            usage = sidecars
        else:
            add_resources(usage, sidecars)
        _max_in_place(init_peak, usage)
    _max_in_place(total, init_peak)
    return total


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
    sidecars = (container for container in spec.init_containers if container.is_sidecar)
    return tuple(
        (port.host_ip or "0.0.0.0", port.protocol or "TCP", port.host_port)
        for container in (*sidecars, *spec.containers)
        for port in container.ports
        if port.host_port > 0
    )


def _pod_total(spec: PodSpec, requests: Callable[[Container], Resources], pod_level: Resources) -> Resources:
    total = container_totals(spec, requests)
    total.update(pod_level)
    add_resources(total, parse_quantities(spec.overhead))
    return total


def _spec_requests(container: Container) -> Resources:
    return parse_quantities(container.resources.requests)


def _max_of_pod_totals(
    spec: PodSpec, status: PodStatus, rules: ResizeRules, defaults: Mapping[str, Quantity]
) -> Resources:
    """Return the per-resource maximum of the pod's desired, allocated and actuated totals."""
    statuses = (*status.init_container_statuses, *status.container_statuses)
    # For duplicate names the first status wins, with app containers before init containers.
    status_by_name = {
        container_status.name: container_status
        for container_status in reversed((*status.container_statuses, *status.init_container_statuses))
    }
    infeasible = _is_resize_infeasible(status)

    def desired(container: Container) -> Resources:
        return {} if infeasible else _spec_requests(container)

    def allocated(container: Container) -> Resources:
        container_status = status_by_name.get(container.name)
        if container_status is None or not container_status.allocated_resources:
            return desired(container)
        return parse_quantities(container_status.allocated_resources)

    def actuated(container: Container) -> Resources:
        container_status = status_by_name.get(container.name)
        if (
            container_status is None
            or container_status.resources is None
            or not container_status.resources.requests
        ):
            return allocated(container)
        return parse_quantities(container_status.resources.requests)

    by_devices = device_node_resources(status) if rules.counts_devices else {}
    sums = [] if infeasible else [container_totals(spec, _with_default_requests(_spec_requests, defaults))]
    if not infeasible:
        add_resources(sums[0], by_devices)
    pod_resources = status.resources
    if (
        rules.resizes_pod_level
        and status.allocated_resources
        and pod_resources is not None
        and pod_resources.requests
    ):
        sums += _status_totals(spec, status, rules)
    elif statuses or infeasible:
        running_spec = _with_removed_containers(spec, status) if rules.counts_removed_containers else spec
        spec_names = (
            None if running_spec is spec else {c.name for c in (*spec.containers, *spec.init_containers)}
        )
        sums += [
            container_totals(running_spec, _with_default_requests(entries, defaults, spec_names))
            for entries in (allocated, actuated)
        ]
        add_resources(sums[-2], by_devices)
    return _max_resources(sums, ())


def _with_removed_containers(spec: PodSpec, status: PodStatus) -> PodSpec:
    """Append an empty container for each running one that only the status lists."""

    def removed(containers: Iterable[Container], statuses: Iterable[ContainerStatus]) -> list[Container]:
        names = {container.name for container in containers}
        return [Container(name=s.name) for s in statuses if s.name not in names and s.is_running]

    main = removed(spec.containers, status.container_statuses)
    init = removed(spec.init_containers, status.init_container_statuses)
    if not main and not init:
        return spec
    return replace(spec, containers=(*spec.containers, *main), init_containers=(*spec.init_containers, *init))


def _status_totals(spec: PodSpec, status: PodStatus, rules: ResizeRules) -> list[Resources]:
    """Return the pod's actuated and allocated totals from its status."""
    overhead = spec.overhead if rules.status_includes_overhead else {}
    actuated = {} if status.resources is None else status.resources.requests
    return [_subtract_overhead(actuated, overhead), _subtract_overhead(status.allocated_resources, overhead)]


def _subtract_overhead(totals: ResourceList, overhead: ResourceList) -> Resources:
    remaining = parse_quantities(totals)
    for name, amount in parse_quantities(overhead).items():
        if name in remaining:
            remaining[name] = max(remaining[name] - amount, ZERO)
    return remaining


def _resized_requests(spec: PodSpec, status: PodStatus) -> Callable[[Container], Resources]:
    """Return a function that raises a container's requests to its status, except for plain init containers."""
    plain_init_names = {container.name for container in spec.init_containers if not container.is_sidecar}
    status_requests = {
        container.name: (container.resources.requests, container.allocated_resources)
        for container in (*status.container_statuses, *status.init_container_statuses)
        if container.resources is not None and container.name not in plain_init_names
    }
    infeasible = _is_resize_infeasible(status)

    def requests(container: Container) -> Resources:
        desired = _spec_requests(container)
        if container.name not in status_requests:
            return desired
        return _max_resources([] if infeasible else [desired], status_requests[container.name])

    return requests


def _pod_level_requests(spec: PodSpec) -> Resources:
    if spec.resources is None:
        return {}
    requests = parse_quantities(spec.resources.requests)
    return {name: quantity for name, quantity in requests.items() if is_pod_level_resource(name)}


def _resized_pod_level(spec: PodSpec, status: PodStatus, rules: ResizeRules) -> Resources:
    """Return the effective pod-level requests, which override the container totals."""
    spec_requests = _pod_level_requests(spec)
    reported = status.resources is not None or (rules.reads_allocated_alone and status.allocated_resources)
    if not (spec_requests and rules.resizes_pod_level and reported):
        return spec_requests
    desired = [] if _is_resize_infeasible(status) else [spec_requests]
    effective = _max_resources([*desired, *_status_totals(spec, status, rules)], ())
    if rules.max_after_summing:
        return {name: effective[name] for name in effective if is_pod_level_resource(name)}
    return {name: effective.get(name, ZERO) for name in spec_requests}


def _is_resize_infeasible(status: PodStatus) -> bool:
    pending = next((c for c in status.conditions if c.type == RESIZE_PENDING), None)
    return pending is not None and pending.reason == "Infeasible"


def _with_default_requests(
    requests: Callable[[Container], Resources], defaults: Mapping[str, Quantity], only: set[str] | None = None
) -> Callable[[Container], Resources]:
    """Add the `defaults` defaults to each container, or `only` to the containers with these names."""
    return lambda c: {**defaults, **requests(c)} if only is None or c.name in only else requests(c)


def _max_resources(parsed: Iterable[Resources], raw: Iterable[ResourceList]) -> Resources:
    result: Resources = {}
    for entries in (*parsed, *map(parse_quantities, raw)):
        _max_in_place(result, entries)
    return result


def _max_in_place(total: Resources, entries: Resources) -> None:
    for name, quantity in entries.items():
        if name not in total or quantity > total[name]:
            total[name] = quantity
