"""A pod's effective requests and host ports, as pure functions of `spec` and `status`.

This follows upstream `PodRequests`. Quantities are summed exactly and converted to integers only at the end
(`to_resource_units`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from typing import Final

from msgspec import Struct

from kschedctl.objects.containers import Container
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.names import label_key_problems
from kschedctl.objects.pod import PodSpec, PodStatus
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
    """

    pod_level: bool = True
    by_whole_pod: bool = False
    devices: bool = False


def pod_requests_with_status(spec: PodSpec, status: PodStatus, rules: ResizeRules) -> Resources:
    """Return a pod's requests, including what its containers hold during an in-place resize."""
    return _in_use(spec, status, rules, {})


def _status_repeats_spec(spec: PodSpec, status: PodStatus) -> bool:
    """Return whether the status cannot change the pod's requests, as is usual outside an in-place resize."""
    if status.resources is not None or status.node_allocatable_resource_claim_statuses:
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
    if _resized_pod_level(spec, status, rules):
        total = _in_use(spec, status, rules, {})
        missing = {name: default for name, default in DEFAULT_REQUESTS.items() if name not in total}
    total = _in_use(spec, status, rules, missing)
    return total.get(CPU, ZERO).milli_value(), total.get(MEMORY, ZERO).value()


def _in_use(
    spec: PodSpec, status: PodStatus, rules: ResizeRules, missing: Mapping[str, Quantity]
) -> Resources:
    """Return a bound pod's effective requests, with `missing` as the per-container defaults."""
    if _status_repeats_spec(spec, status):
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
        sums += [quantities(status.allocated_resources), quantities(level.requests)]
    elif statuses or infeasible:
        sums += [container_totals(spec, _filled(entries, missing)) for entries in (allocated, actuated)]
        add_to(sums[-2], by_devices)
    return _maximum(sums, ())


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
    if not rules.pod_level or status.resources is None:
        return own
    wanted = [] if _is_resize_infeasible(status) else [own]
    held = _maximum(wanted, (status.resources.requests, status.allocated_resources))
    if rules.by_whole_pod:
        return {name: held[name] for name in held if own and is_pod_level_resource(name)}
    return {name: held.get(name, ZERO) for name in own}


def _is_resize_infeasible(status: PodStatus) -> bool:
    pending = next((c for c in status.conditions if c.type == RESIZE_PENDING), None)
    return pending is not None and pending.reason == "Infeasible"


def _filled(
    requests: Callable[[Container], Resources], missing: Mapping[str, Quantity]
) -> Callable[[Container], Resources]:
    return lambda container: {**missing, **requests(container)}


def _maximum(parsed: Iterable[Resources], raw: Iterable[ResourceList]) -> Resources:
    result: Resources = {}
    for entries in (*parsed, *map(quantities, raw)):
        _raise_to(result, entries)
    return result


def _raise_to(total: Resources, entries: Resources) -> None:
    for name, quantity in entries.items():
        if name not in total or quantity > total[name]:
            total[name] = quantity
