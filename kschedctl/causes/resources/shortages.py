"""Shortages of a resource: where the request comes from, and the workloads that hold the resource."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from operator import attrgetter
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.refused_fields import containers_by_path, resource_setting
from kschedctl.causes.base import Remark, named
from kschedctl.causes.facts import FailedAttempt, Origin, is_movable, pods_by_owner
from kschedctl.causes.inherited import InheritedField, inherited_field, overhead_source, written_spec
from kschedctl.causes.naming import kubectl_command, listed, title
from kschedctl.causes.reasons import SHORTAGES
from kschedctl.causes.resources.request_parts import quantity_text, request_parts, request_parts_text, request_setters
from kschedctl.objects.json_patch import pointer, split_pointer
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.limit_ranger_annotation import LIMIT_RANGER_ANNOTATION
from kschedctl.objects.phrases import format_names, plural
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_requests import parse_quantities, pod_requests, to_resource_units
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.objects.report_object import Setting
from kschedctl.objects.units import amount_phrase
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.pod_template import template_path

_MIN_SHARE_OF_ONE_NODE: Final = 0.25
_MIN_FRAGMENTED_SHARE: Final = 0.25
"""Every full pool has leftovers. They are the cause only if this much of the pool is free."""


def request_origin(cause: Cause, pod: AdmittedPod, objects: ObjectStore) -> Iterator[Origin]:
    """Yield the default or the containers that set a request."""
    resource = cause.key
    spec = pod.spec
    yield from _default_request(resource, pod, objects)
    unit = " cpu" if resource == "cpu" else ""
    parts = [f"{quantity_text(resource, amount)}{unit} for {label}" for label, amount in request_parts(resource, spec)]
    origin = Origin(
        remarks=(Remark("RequestParts", f"the {resource} request consists of {listed(parts, len(parts))}"),)
        if request_parts_text(resource, spec)
        else (),
        setters=request_setters(resource, spec),
        overhead=to_resource_units(resource, parse_quantities(spec.overhead).get(resource, ZERO)),
    )
    if spec.runtime_class_name and 2 * origin.overhead > to_resource_units(
        resource, pod_requests(spec).get(resource, ZERO)
    ):
        demand = f"the overhead of RuntimeClass {spec.runtime_class_name} raises its request to"
        origin = replace(origin, demand=demand).set_by(overhead_source(spec.runtime_class_name, resource))
    yield origin


def _default_request(resource: str, pod: AdmittedPod, objects: ObjectStore) -> Iterator[Origin]:
    """Yield the limit or LimitRange that supplies the largest request. A pod of the cluster already has it."""
    if pod.source is None or pod.spec.resources or "/" in resource:
        return
    written = written_spec(pod, objects)
    name, amount = _largest_request(resource, pod.spec, written)
    container = next((container for container in written.all_containers if container.name == name), None)
    if container is None or resource in container.resources.requests:
        return
    if resource in container.resources.limits:
        if resource.startswith("hugepages-"):  # its request must equal its limit
            return
        yield Origin(
            remarks=(Remark("DefaultRequest", f"container {name} sets resources.limits.{resource}, but no request"),),
            hint=f"Set resources.requests.{resource} on container {name} to what it needs",
            demand="its request defaults to its limit of" if amount == pod_requests(pod.spec).get(resource) else "",
        )
    unset = (
        container
        for container in written.containers
        if resource not in (*container.resources.requests, *container.resources.limits)
    )
    names = list(dict.fromkeys([name, *(container.name for container in unset)]))
    path = next(path for path, other in containers_by_path(written).items() if other.name == name)
    if inherited := inherited_field(
        path + pointer("resources", "requests", resource), written, pod.namespace, objects
    ):
        yield from _limit_range_default(inherited, amount, names, pod)


def _largest_request(resource: str, spec: PodSpec, written: PodSpec) -> tuple[str, Quantity]:
    """Return the container with the largest request. Defaulted requests count together, as sidecars add up."""
    amounts = {
        container.name: amount
        for container in spec.all_containers
        if (amount := parse_quantities(container.resources.requests).get(resource)) is not None
    }
    unset = (container.name for container in written.containers if resource not in container.resources.requests)
    defaulted = {name: amounts[name] for name in unset if name in amounts}
    if defaulted and sum(defaulted.values(), ZERO) > max(amounts.values()):
        amounts = defaulted
    return max(amounts.items(), key=lambda pair: pair[1], default=("", ZERO))


def _limit_range_default(
    inherited: InheritedField, amount: Quantity, names: Sequence[str], pod: AdmittedPod
) -> Iterator[Origin]:
    """Word a LimitRange's default for the containers with these `names`, if it explains the `amount`."""
    limit_range = inherited.source.object
    assert limit_range is not None
    *_, key, resource = split_pointer(inherited.source.path)
    default = parse_quantity(inherited.value)
    subject, verb, need = ("containers", "set", "they need") if names[1:] else ("container", "sets", "it needs")
    subject = f"{subject} {format_names(names)}"
    exists = bool(pod.metadata.creation_timestamp)
    setting = f"{key}.{resource} of {title(limit_range)}"
    commands: tuple[str, ...] = ()
    if default == amount:
        demand = f"LimitRange {limit_range.name} sets its request to"
        remark = f"{subject} {verb} no request, so the LimitRange's {key}.{resource} of {default} applies"
        hint = f"Set resources.requests.{resource} on {subject} to what {need}, or lower {setting}"
        hint += " and delete the pending pods" * exists
    elif default < amount and exists and LIMIT_RANGER_ANNOTATION in pod.metadata.annotations:
        demand = "an earlier LimitRange default set its request to"
        remark = f"the pod keeps that request, although {setting} is now {default}"
        commands = (kubectl_command("delete", "pod", pod.name, namespace=pod.namespace),)
        hint = "Delete the pending pods, so that their replacements get the current default"
    else:
        return
    origin = Origin(remarks=(Remark("DefaultRequest", remark),), hint=hint, demand=demand, commands=commands)
    yield origin.set_by(inherited.source)


def daemon_overhead(attempt: FailedAttempt) -> Iterator[Remark]:
    """Name the DaemonSet pods if they alone keep the pod off the largest node, and so off a copy of it."""
    from kschedctl.autoscaling.cluster_autoscaler.node_groups import node_allocatable
    from kschedctl.autoscaling.daemon_overhead import overhead_shortage

    if not attempt.is_shortage or len(attempt.nodes) < len(attempt.eligible_nodes):
        return
    cluster = attempt.cluster
    resource = attempt.main.cause.key
    largest = max(map(attempt.node, attempt.nodes), key=lambda node: node_allocatable(node).get(resource, 0))
    if NODE_POOL in largest.metadata.labels and cluster.objects.has_any(NodePool):
        return  # the NodePool's own reason names them
    request = attempt.decision.pod.pod_class.requests.get(resource, 0)
    if text := overhead_shortage(cluster, largest.name, {resource: request}):
        yield Remark(
            "DaemonOverhead",
            f"{text}, so another node like {largest.name} does not help",
            f"Add a node with more {resource} than {largest.name}, "
            "or lower the request of the pod or of those DaemonSets",
        )


def decimal_node_size(attempt: FailedAttempt) -> Iterator[Remark]:
    """Point out a node that only looks as large as the request, because its size has a decimal suffix."""
    main = attempt.main
    if main.cause.code != CauseCode.INSUFFICIENT_RESOURCE or not (main.too_large and main.needs):
        return
    for power, suffix in ((2, "M"), (3, "G"), (4, "T")):
        number, remainder = divmod(main.needs, 1024**power)
        if not remainder and number * 1000**power == main.max_allocatable:
            yield Remark("DecimalUnit", f"{number}{suffix}i is more than the node's {number}{suffix}")


def largest_consumer(attempt: FailedAttempt) -> Iterator[Remark]:
    """Yield the workload that fragments the resource or requests most of it, or much of it on the only node."""
    main = attempt.main
    nodes = attempt.nodes
    cluster = attempt.cluster
    is_sole_shortage = main.cause.code == CauseCode.INSUFFICIENT_RESOURCE and len(nodes) == len(attempt.eligible_nodes)
    if not is_sole_shortage or main.too_large or attempt.remarks:
        return
    resource = main.cause.key
    amounts = _amounts_by_owner(attempt, resource)
    movable = [_movable_amounts(attempt, node, resource) for node in nodes]
    if not amounts:
        return
    owner, own_amounts = max(amounts.items(), key=lambda pair: sum(pair[1]))
    rows = [cluster.nodes.row_of[node] for node in nodes]
    column = cluster.resources.names.index(resource)
    total = sum(cluster.nodes.allocatable[rows, column].tolist())
    free = (cluster.nodes.allocatable[rows, column] - cluster.usage.requested[rows, column]).clip(0).tolist()
    consumer = _consumer_text(owner, len(own_amounts), is_own=owner == attempt.workload)
    if nodes[1:] and own_amounts[1:] and _is_fragmented(main.needs or 0, total, free, movable):
        yield Remark(
            "Fragmented",
            f"the {amount_phrase(resource, sum(free))} free in total is fragmented over "
            f"{plural(sum(map(bool, free)), 'node')}, and a pod must fit on one",
        )
        yield Remark("LargestConsumer", f"{consumer} {amount_phrase(resource, sum(own_amounts))} in total")
    elif sum(own_amounts) > total * (0.5 if nodes[1:] else _MIN_SHARE_OF_ONE_NODE):
        is_scalable = own_amounts[1:] and owner.kind in ("Deployment", "StatefulSet")
        spec = next(record for record in attempt.pods_on(nodes) if attempt.owner_of(record) == owner).pod.spec
        paths = ["/spec/replicas"] if is_scalable else []
        paths.append(pointer(*template_path(owner.kind)) + resource_setting(spec, "requests", resource).path)
        held = sum(own_amounts)
        share_text = (
            f"all the {resource}"
            if held >= total
            else f"{amount_phrase(resource, held)}, {100 * held // total}% of the total"
        )
        yield Remark(
            "LargestConsumer",
            f"{consumer} {share_text} on {'those nodes' if nodes[1:] else nodes[0]}",
            settings=tuple(Setting(object=named(owner), path=path) for path in paths),
        )


def _consumer_text(owner: WorkloadKey, pod_count: int, *, is_own: bool) -> str:
    if owner.kind == "Pod":
        return f"{title(owner)} requests"
    if is_own:
        return f"its {pod_count} other pods request" if pod_count > 1 else "its other pod requests"
    return f"{plural(pod_count, 'pod')} of {title(owner)} {'request' if pod_count > 1 else 'requests'}"


def disabled_preemption(attempt: FailedAttempt) -> Iterator[Remark]:
    """Name a lower-priority pod that keeps the resource because of `preemptionPolicy: Never`."""
    pod = attempt.decision.pod
    main = attempt.main
    if pod.pod.preemption_policy != "Never" or main.cause.code not in SHORTAGES or main.too_large:
        return
    is_pod_limit = main.cause.code == CauseCode.TOO_MANY_PODS
    spared = (
        record
        for record in attempt.pods_on(attempt.nodes)
        if record.priority < pod.priority and is_movable(record) and not record.pod.is_terminating
        if is_pod_limit or record.pod_class.requests.get(main.cause.key)
    )
    if lowest := min(spared, key=attrgetter("priority", "full_name"), default=None):
        yield Remark(
            "PreemptionDisabled",
            f"it has preemptionPolicy: Never, so it does not evict the lower-priority pod {lowest.full_name}",
        )


def _amounts_by_owner(attempt: FailedAttempt, resource: str) -> dict[WorkloadKey, list[int]]:
    pods = (record for record in attempt.pods_on(attempt.nodes) if record.pod_class.requests.get(resource))
    by_owner = pods_by_owner(filter(is_movable, pods), attempt.cluster)
    return {owner: [record.pod_class.requests[resource] for record in records] for owner, records in by_owner.items()}


def _movable_amounts(attempt: FailedAttempt, node: str, resource: str) -> list[int]:
    return [record.pod_class.requests.get(resource, 0) for record in attempt.pods_on([node]) if is_movable(record)]


def _is_fragmented(request: int, total: int, free: Sequence[int], movable: Sequence[Sequence[int]]) -> bool:
    """Return whether a node would fit the request without those of its pods that are small enough for another node."""
    most_free, second_most, *_ = sorted([*free, 0], reverse=True)
    return sum(free) >= max(request, total * _MIN_FRAGMENTED_SHARE) and any(
        own_free + sum(amount for amount in amounts if amount <= (second_most if own_free == most_free else most_free))
        >= request
        for own_free, amounts in zip(free, movable, strict=True)
    )
