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
from kschedctl.objects.names import label_key_problems
from kschedctl.objects.pod import ContainerStatus, PodSpec, PodStatus
from kschedctl.objects.quantity import ZERO, Quantity, parse

Resources = dict[str, Quantity]

CPU: Final = "cpu"
MEMORY: Final = "memory"
EPHEMERAL_STORAGE: Final = "ephemeral-storage"
PODS: Final = "pods"
HUGEPAGES_PREFIX: Final = "hugepages-"

DEFAULT_REQUESTS: Final[Mapping[str, Quantity]] = {CPU: parse("100m"), MEMORY: parse("200Mi")}
"""The requests that scoring assumes for a container that sets none."""

RESIZE_PENDING: Final = "PodResizePending"
RESIZE_EVALUATED: Final = "SchedulerEvaluationCompleted"
RESIZE_EVALUATED_REASON: Final = "DeferredPodResize"


def quantities(resources: ResourceList) -> Resources:
    """Parse a resource list, rounding up to whole milli-units as the API server does.

    Raises:
        QuantityError: An entry is not a valid quantity.
    """
    return {name: parse(raw).rounded_up_to_milli() for name, raw in resources.items()}


def pod_requests(spec: PodSpec) -> Resources:
    """Return a pod's requests from its spec alone. Admission drops `spec.resources` if its gate is off."""
    return _total(spec, _spec_requests, _pod_level_requests(spec))


class ResizeRules(Struct, frozen=True):
    """How a bound pod's status affects its effective requests.

    Attributes:
        pod_level: Pod-level resources can be resized too (InPlacePodLevelResourcesVerticalScaling).
        by_whole_pod: Sum the desired, allocated and actuated requests over the pod and then take the maximum,
            instead of taking the maximum per container.
        devices: Include node resources consumed through DRA devices (DRANodeAllocatableResources).
        status_includes_overhead: Subtract `spec.overhead` from the pod's totals in its status.
        allocated_is_enough: Read pod-level `status.allocatedResources` even without `status.resources`.
        removed_containers: Count running containers that are in the status but not in the spec.
        always_defaults: Apply the scoring defaults to containers even if the pod has pod-level requests.
        saturates: Amounts and sums stop at the int64 limits instead of wrapping around.
    """

    pod_level: bool = True
    by_whole_pod: bool = False
    devices: bool = False
    status_includes_overhead: bool = False
    allocated_is_enough: bool = False
    removed_containers: bool = False
    always_defaults: bool = False
    saturates: bool = False


def pod_requests_with_status(spec: PodSpec, status: PodStatus, rules: ResizeRules) -> Resources:
    """Return a pod's requests, including what its containers hold during an in-place resize."""
    return _in_use(spec, status, rules, {})


def status_repeats_spec(spec: PodSpec, status: PodStatus) -> bool:
    """Return whether the status cannot change the pod's requests, as is usual outside an in-place resize."""
    if status.resources is not None or (status.allocated_resources and spec.resources is not None):
        return False
    if status.node_allocatable_resource_claim_statuses or status.extra_node_allocatable_resources:
        return False
    containers = (*spec.containers, *spec.init_containers)
    requests = {container.name: container.resources.requests for container in containers}
    for held in (*status.container_statuses, *status.init_container_statuses):
        unchanged: tuple[object, ...] = (requests.get(held.name), {})
        if held.allocated_resources not in unchanged or (
            held.resources and held.resources.requests not in unchanged
        ):
            return False
    return len(requests) == len(containers) and not _is_resize_infeasible(status)


def pod_non_zero_requests(spec: PodSpec, status: PodStatus, rules: ResizeRules) -> tuple[int, int]:
    """Return millicores and memory bytes for scoring, using `DEFAULT_REQUESTS` for missing requests."""
    missing: Mapping[str, Quantity] = DEFAULT_REQUESTS
    if not rules.always_defaults and _resized_pod_level(spec, status, rules):
        requested = _in_use(spec, status, rules, {})
        missing = {name: default for name, default in DEFAULT_REQUESTS.items() if name not in requested}
    total = _in_use(spec, status, rules, missing)
    units = to_saturated_units if rules.saturates else to_resource_units
    return units(CPU, total.get(CPU, ZERO)), units(MEMORY, total.get(MEMORY, ZERO))


def spec_before_resize(spec: PodSpec, status: PodStatus) -> PodSpec:
    """Return the spec with the requests that the kubelet has allocated (upstream `podInfoWithAllocatedResources`)."""
    allocated = {
        container.name: container.allocated_resources
        for container in (*status.init_container_statuses, *status.container_statuses)
        if container.allocated_resources or container.is_running
    }

    def before(container: Container) -> Container:
        requests = allocated.get(container.name, container.resources.requests)
        return replace(container, resources=replace(container.resources, requests=requests))

    level = spec.resources
    if level is not None and status.allocated_resources:
        totals = _without(status.allocated_resources, spec.overhead)
        level = replace(
            level, requests={name: str(totals[name]) for name in level.requests if name in totals}
        )
    return replace(
        spec,
        resources=level,
        containers=tuple(map(before, spec.containers)),
        init_containers=tuple(map(before, spec.init_containers)),
    )


def _in_use(
    spec: PodSpec, status: PodStatus, rules: ResizeRules, missing: Mapping[str, Quantity]
) -> Resources:
    """Return a bound pod's effective requests, with `missing` as the per-container defaults."""
    if status_repeats_spec(spec, status):
        return _total(spec, _filled(_spec_requests, missing), _pod_level_requests(spec))
    if rules.by_whole_pod:
        total = _largest_of_whole_pod(spec, status, rules, missing)
    else:
        total = container_totals(spec, _filled(_resized_requests(spec, status), missing))
        if rules.devices:
            add_to(total, taken_by_devices(status))
    total.update(_resized_pod_level(spec, status, rules))
    add_to(total, quantities(spec.overhead))
    return total


def fit_score_requests(spec: PodSpec) -> Resources:
    """Return the requests that NodeResourcesFit scores: defaults applied, pod-level resources ignored."""
    return _total(spec, _filled(_spec_requests, DEFAULT_REQUESTS), {})


def taken_by_devices(status: PodStatus) -> Resources:
    """Return the node resources that a pod consumes through DRA devices, according to its status."""
    for entry in status.extra_node_allocatable_resources:
        if not entry.container_name:
            return quantities(entry.requests)
    total: Resources = {}
    for claim in status.node_allocatable_resource_claim_statuses:
        add_to(total, {name: parse(amount) for name, amount in claim.resources.items()})
        for mapped in claim.mapping:
            if mapped.quantity is not None:
                add_to(total, {mapped.name: parse(mapped.quantity)})
        for extra in claim.overhead:
            amounts = [extra.per_pod, *[extra.per_container] * len(claim.containers)]
            for amount in amounts:
                add_to(total, {extra.name: ZERO if amount is None else parse(amount)})
    return total


def requests_with_devices(spec: PodSpec, status: PodStatus) -> Resources:
    """Return the requests in the spec plus the node resources of the devices in the status."""
    total = container_totals(spec, _spec_requests)
    add_to(total, taken_by_devices(status))
    total.update(_pod_level_requests(spec))
    add_to(total, quantities(spec.overhead))
    return total


def add_to(total: Resources, entries: Mapping[str, Quantity]) -> None:
    """Add quantities to a total, in place."""
    for name, quantity in entries.items():
        total[name] = total[name] + quantity if name in total else quantity


def container_totals(spec: PodSpec, entries: Callable[[Container], Resources]) -> Resources:
    """Total `entries` over a pod: the larger of the app containers plus sidecars, and the peak during init."""
    total: Resources = {}
    for container in spec.containers:
        add_to(total, entries(container))
    sidecars: Resources = {}
    init: Resources = {}
    for container in spec.init_containers:
        use = dict(entries(container))
        if container.is_sidecar:
            add_to(total, use)
            add_to(sidecars, use)
            use = sidecars
        else:
            add_to(use, sidecars)
        _raise_to(init, use)
    _raise_to(total, init)
    return total


def to_resource_units(name: str, quantity: Quantity) -> int:
    """Convert a quantity to scheduler units: millicores for cpu, whole units otherwise."""
    return quantity.milli_value() if name == CPU else quantity.value()


def to_saturated_units(name: str, quantity: Quantity) -> int:
    """Convert like `to_resource_units`, but stop at the int64 limits instead of wrapping around."""
    return quantity.saturated(-3 if name == CPU else 0)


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


def _total(spec: PodSpec, requests: Callable[[Container], Resources], pod_level: Resources) -> Resources:
    total = container_totals(spec, requests)
    total.update(pod_level)
    add_to(total, quantities(spec.overhead))
    return total


def _spec_requests(container: Container) -> Resources:
    return quantities(container.resources.requests)


def _largest_of_whole_pod(
    spec: PodSpec, status: PodStatus, rules: ResizeRules, missing: Mapping[str, Quantity]
) -> Resources:
    """Return the per-resource maximum of the pod's desired, allocated and actuated totals."""
    statuses = (*status.init_container_statuses, *status.container_statuses)
    # For duplicate names the first status wins, with app containers before init containers.
    held = {
        known.name: known for known in reversed((*status.container_statuses, *status.init_container_statuses))
    }
    infeasible = _is_resize_infeasible(status)

    def wanted(container: Container) -> Resources:
        return {} if infeasible else _spec_requests(container)

    def allocated(container: Container) -> Resources:
        known = held.get(container.name)
        if known is None or not known.allocated_resources:
            return wanted(container)
        return quantities(known.allocated_resources)

    def actuated(container: Container) -> Resources:
        known = held.get(container.name)
        if known is None or known.resources is None or not known.resources.requests:
            return allocated(container)
        return quantities(known.resources.requests)

    by_devices = taken_by_devices(status) if rules.devices else {}
    sums = [] if infeasible else [container_totals(spec, _filled(_spec_requests, missing))]
    if not infeasible:
        add_to(sums[0], by_devices)
    level = status.resources
    if rules.pod_level and status.allocated_resources and level is not None and level.requests:
        sums += _status_totals(spec, status, rules)
    elif statuses or infeasible:
        running = _with_removed_containers(spec, status) if rules.removed_containers else spec
        listed = None if running is spec else {c.name for c in (*spec.containers, *spec.init_containers)}
        sums += [
            container_totals(running, _filled(entries, missing, listed)) for entries in (allocated, actuated)
        ]
        add_to(sums[-2], by_devices)
    return _maximum(sums, ())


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
    return [_without(actuated, overhead), _without(status.allocated_resources, overhead)]


def _without(totals: ResourceList, overhead: ResourceList) -> Resources:
    left = quantities(totals)
    for name, amount in quantities(overhead).items():
        if name in left:
            left[name] = max(left[name] - amount, ZERO)
    return left


def _resized_requests(spec: PodSpec, status: PodStatus) -> Callable[[Container], Resources]:
    """Return a function that raises a container's requests to its status, except for plain init containers."""
    finished = {container.name for container in spec.init_containers if not container.is_sidecar}
    held = {
        container.name: (container.resources.requests, container.allocated_resources)
        for container in (*status.container_statuses, *status.init_container_statuses)
        if container.resources is not None and container.name not in finished
    }
    infeasible = _is_resize_infeasible(status)

    def requests(container: Container) -> Resources:
        own = _spec_requests(container)
        if container.name not in held:
            return own
        return _maximum([] if infeasible else [own], held[container.name])

    return requests


def _pod_level_requests(spec: PodSpec) -> Resources:
    if spec.resources is None:
        return {}
    requests = quantities(spec.resources.requests)
    return {name: quantity for name, quantity in requests.items() if is_pod_level_resource(name)}


def _resized_pod_level(spec: PodSpec, status: PodStatus, rules: ResizeRules) -> Resources:
    """Return the effective pod-level requests, which override the container totals."""
    own = _pod_level_requests(spec)
    reported = status.resources is not None or (rules.allocated_is_enough and status.allocated_resources)
    if not (own and rules.pod_level and reported):
        return own
    wanted = [] if _is_resize_infeasible(status) else [own]
    held = _maximum([*wanted, *_status_totals(spec, status, rules)], ())
    if rules.by_whole_pod:
        return {name: held[name] for name in held if is_pod_level_resource(name)}
    return {name: held.get(name, ZERO) for name in own}


def _is_resize_infeasible(status: PodStatus) -> bool:
    pending = next((c for c in status.conditions if c.type == RESIZE_PENDING), None)
    return pending is not None and pending.reason == "Infeasible"


def _filled(
    requests: Callable[[Container], Resources], missing: Mapping[str, Quantity], only: set[str] | None = None
) -> Callable[[Container], Resources]:
    """Add the `missing` defaults to each container, or `only` to the containers with these names."""
    return lambda c: {**missing, **requests(c)} if only is None or c.name in only else requests(c)


def _maximum(parsed: Iterable[Resources], raw: Iterable[ResourceList]) -> Resources:
    result: Resources = {}
    for entries in (*parsed, *map(quantities, raw)):
        _raise_to(result, entries)
    return result


def _raise_to(total: Resources, entries: Resources) -> None:
    for name, quantity in entries.items():
        if name not in total or quantity > total[name]:
            total[name] = quantity
