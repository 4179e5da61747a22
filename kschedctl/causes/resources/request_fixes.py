"""Fixes for insufficient resources."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from functools import partial
from typing import Any

import numpy as np
from msgspec.structs import replace

from kschedctl.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.causes.steps.context import FixContext
from kschedctl.causes.steps.edits import ObjectPatch, PodPatch, Reference
from kschedctl.causes.steps.kinds import FixKind, Risk, risk_of_reduction
from kschedctl.objects.containers import Container, ResourceRequirements
from kschedctl.objects.json_patch import Operation, add_op, add_with_parents, apply_patch
from kschedctl.objects.node_pools import node_pool
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_requests import is_pod_level_resource, pod_requests, to_resource_units
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.objects.units import amount_phrase
from kschedctl.objects.well_known import INSTANCE_TYPE
from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.workloads.controllers import is_daemon_set_pod
from kschedctl.workloads.daemon_set import pinned_node

_UNITS = ((2**30, "Gi"), (2**20, "Mi"), (2**10, "Ki"))
_HUGEPAGES_PREFIXES = ("hugepages-",)
_DEFAULT_MAX_PODS = 110
_LOW_POD_LIMIT_COST_FACTOR = 0.34
"""This ranks a higher maxPods just before a new node."""


def resource_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateSteps]:
    """Change node settings, or lower each set of insufficient requests to fit the closest node."""
    yield from _node_setting_fixes(context, node_rows)
    for short_resources, node_row in _best_rows(context, node_rows):
        rows_to_fit = [node_row, *_rows_of_pending_siblings(context)]
        steps = []
        for resource_name in short_resources:
            max_request = int(_max_suggested_request(context, resource_name)[rows_to_fit].min())
            step = lower_request_step(context, resource_name, max_request)
            if step is not None and max_request < context.free(resource_name)[rows_to_fit].min():
                step = replace(step, consequence=f"{step.consequence} It leaves 10% of the node for system pods.")
            steps.append(step)
        if all(steps):
            yield tuple(filter(None, steps))


def _rows_of_pending_siblings(context: FixContext) -> Iterator[int]:
    """Yield the nodes on which a DaemonSet has pending pods. Its one request must fit on all of them."""
    pod = context.record.pod
    if not is_daemon_set_pod(pod):
        return
    pods = context.cluster.pods
    for pod_id in (pods.node < 0).nonzero()[0].tolist():
        source = pods.records[pod_id].pod.source
        if source and (source.namespace, source.metadata.controller) == (pod.namespace, pod.metadata.controller):
            row = context.cluster.nodes.row_of.get(pinned_node(source) or "")
            if row is not None and not source.spec.node_name:
                yield row


def _max_suggested_request(context: FixContext, resource_name: str) -> Ints:
    """Return the largest request to suggest for each node. One pod must leave 10% of it to system pods."""
    allocatable_amounts = context.allocatable(resource_name)
    if not _request_must_equal_limit(resource_name):
        allocatable_amounts = allocatable_amounts + allocatable_amounts // -10
    return context.free(resource_name).clip(0, allocatable_amounts)


def lower_request_step(context: FixContext, resource_name: str, max_request: int) -> CandidateStep | None:
    """Lower a request to at most `max_request`. Return None if that is impossible or would remove a request."""
    if resource_name in ("memory", "ephemeral-storage"):
        max_request -= max_request % 2**20
    spec = context.spec
    request = context.requests[resource_name]
    new_spec = (_with_lower_request(spec, resource_name, max_request) if max_request else None) or spec
    changed_containers = list(_changed_containers(spec, new_spec))
    if any(_container_index(context.document, field, old.name) is None for field, old, _ in changed_containers):
        return None  # a webhook injects that container
    operations = tuple(_resource_patch_operations(spec, new_spec, context.document, resource_name))
    if not operations or any(operation["value"] == "0" for operation in operations):
        return None
    amount = partial(_requested_amount, resource_name)
    request_cuts = [(old.name, amount(old.resources), amount(new.resources)) for _, old, new in changed_containers]
    if spec.resources and new_spec.resources and spec.resources != new_spec.resources:
        request_cuts.insert(0, ("the pod", amount(spec.resources), amount(new_spec.resources)))
    name_containers = len(request_cuts) > 1 or len(spec.containers) + len(spec.init_containers) > 1
    new_requests_text = " and ".join(
        quantity_text(resource_name, new) + (f" for {owner}" if name_containers else "")
        for owner, _, new in request_cuts
    )
    _, old_amount, new_amount = min(request_cuts, key=lambda cut: cut[2] / cut[1])
    percent = max(1, round(100 * (1 - new_amount / old_amount)))
    return CandidateStep(
        FixKind.REQUEST,
        f"Lower the {resource_name} request to {new_requests_text}",
        (PodPatch(operations),),
        cost_factor=round(0.5 + 1.5 * (1 - max_request / request), 2),
        consequence=f"That is {percent}% less than {amount_phrase(resource_name, old_amount)}, so check actual usage.",
        dedup_key=resource_name,
        risk=_risk_of_cut(context, resource_name, old_amount, new_amount),
    )


def _risk_of_cut(context: FixContext, resource_name: str, old_amount: int, new_amount: int) -> Risk:
    if _request_must_equal_limit(resource_name):
        return Risk.DISRUPTIVE
    # No new node helps a DaemonSet pod, and too little cpu only slows it, so up to half may go.
    if resource_name == "cpu" and is_daemon_set_pod(context.record.pod) and 2 * new_amount >= old_amount:
        return Risk.TRADE_OFF
    return risk_of_reduction(old_amount, new_amount)


def _node_setting_fixes(context: FixContext, node_rows: Ints) -> Iterator[CandidateSteps]:
    """Suggest a higher pod limit, or the device plugin for a resource that no node advertises."""
    nodes = context.cluster.nodes

    def allocatable(node_row: int, resource_name: str, amount: int) -> tuple[ObjectPatch]:
        operation = add_op(str(amount), "status", "allocatable", resource_name)
        return (ObjectPatch(Reference("Node", "", nodes.names[node_row]), (operation,)),)

    full_node_rows = node_rows[context.rows.pod_count[node_rows] >= nodes.allowed_pods[node_rows]]
    for node_row in context.closest_rows(full_node_rows[nodes.allowed_pods[full_node_rows] > 0], 1).tolist():
        needed_max_pods = int(context.rows.pod_count[node_row]) + 1
        target = f"to at least {needed_max_pods}"
        cost_factor = 1.0
        if _has_needlessly_low_pod_limit(context, node_row):
            needed_max_pods = 2 * int(context.rows.pod_count[node_row])
            target = f"from {nodes.allowed_pods[node_row]} to {needed_max_pods}"
            cost_factor = _LOW_POD_LIMIT_COST_FACTOR
        fix_text = f"Raise the kubelet's maxPods on {nodes.names[node_row]} {target}"
        edits = allocatable(node_row, "pods", needed_max_pods)
        yield (CandidateStep(FixKind.POD_LIMIT, fix_text, edits, node_row=node_row, cost_factor=cost_factor),)
    for resource_name, request in context.requests.items():
        if "/" in resource_name and not context.allocatable(resource_name).any():
            node_row = int(node_rows[context.free("cpu")[node_rows].argmax()])
            fix_text = f"Install or repair the device plugin for {resource_name}"
            yield (
                CandidateStep(
                    FixKind.DEVICE_PLUGIN, fix_text, allocatable(node_row, resource_name, request), node_row=node_row
                ),
            )


def _has_needlessly_low_pod_limit(context: FixContext, node_row: int) -> bool:
    """Return whether a node could run twice its pods. In a cloud's pool, the network usually fixes the limit."""
    node = context.cluster.nodes.objects[node_row]
    is_in_cloud = bool(node.spec.provider_id) or INSTANCE_TYPE in node.metadata.labels or node_pool(node) is not None
    if is_in_cloud or 2 * context.rows.pod_count[node_row] > _DEFAULT_MAX_PODS:
        return False
    return all(2 * context.free(name)[node_row] >= context.allocatable(name)[node_row] for name in ("cpu", "memory"))


def _best_rows(context: FixContext, node_rows: Ints) -> Iterator[tuple[tuple[str, ...], int]]:
    """Yield each set of insufficient resources and the node that needs the smallest cut."""
    cluster = context.cluster
    has_pod_slot = context.rows.pod_count[node_rows] < cluster.nodes.allowed_pods[node_rows]
    node_rows = node_rows[has_pod_slot]
    names = list(context.requests)
    is_short = np.array([context.free(name)[node_rows] < context.requests[name] for name in names], bool)
    missing_fractions = [
        1 - _max_suggested_request(context, name)[node_rows] / context.requests[name] for name in names
    ]
    shortfall = (np.array(missing_fractions) * is_short).sum(axis=0)
    best_indexes: dict[tuple[str, ...], int] = {}
    for index in range(len(node_rows)):
        short_resources = tuple(name for name, mask in zip(names, is_short, strict=True) if mask[index])
        if short_resources and shortfall[index] < shortfall[best_indexes.setdefault(short_resources, index)]:
            best_indexes[short_resources] = index
    for short_resources, index in sorted(best_indexes.items(), key=lambda item: (len(item[0]), shortfall[item[1]])):
        yield short_resources, int(node_rows[index])


def _with_lower_request(spec: PodSpec, resource: str, max_request: int) -> PodSpec | None:
    """Lower a request by cutting the largest of the containers that run together."""
    if spec.resources is not None and resource in spec.resources.requests and is_pod_level_resource(resource):
        excess = _pod_request(resource, spec) - max_request
        remaining = _requested_amount(resource, spec.resources) - excess
        if remaining < 0:
            return None
        lowered = _with_lower_request(replace(spec, resources=None, overhead={}), resource, remaining)
        return lowered and replace(
            lowered, resources=_with_request(spec.resources, resource, remaining), overhead=spec.overhead
        )
    containers = [*spec.init_containers, *spec.containers]
    init_count = len(spec.init_containers)

    def with_only(indexes: Collection[int]) -> PodSpec:
        init_containers = tuple(containers[i] for i in range(init_count) if i in indexes)
        app_containers = tuple(containers[i] for i in indexes if i >= init_count)
        return replace(spec, init_containers=init_containers, containers=app_containers)

    # Each init container runs with the sidecars before it, and the app containers run with all sidecars.
    sidecar_indexes = [i for i in range(init_count) if containers[i].is_sidecar]
    init_phases = [
        [i, *(index for index in sidecar_indexes if index < i)] for i in range(init_count) if i not in sidecar_indexes
    ]
    for running_indexes in (*init_phases, [*range(init_count, len(containers)), *sidecar_indexes]):
        while (excess := _pod_request(resource, with_only(running_indexes)) - max_request) > 0:
            largest = max(running_indexes, key=lambda i: _requested_amount(resource, containers[i].resources))
            if (amount := _requested_amount(resource, containers[largest].resources)) <= 0:
                return None
            resources = _with_request(containers[largest].resources, resource, max(amount - excess, 0))
            containers[largest] = replace(containers[largest], resources=resources)
    return with_only(range(len(containers)))


def _pod_request(resource_name: str, spec: PodSpec) -> int:
    return to_resource_units(resource_name, pod_requests(spec).get(resource_name, ZERO))


def _requested_amount(resource_name: str, resources: ResourceRequirements) -> int:
    return to_resource_units(resource_name, parse_quantity(resources.requests.get(resource_name, 0)))


def _with_request(resources: ResourceRequirements, resource_name: str, amount: int) -> ResourceRequirements:
    amount_text = quantity_text(resource_name, amount)
    updated_resources = replace(resources, requests={**resources.requests, resource_name: amount_text})
    if resource_name in resources.limits and _request_must_equal_limit(resource_name):
        updated_resources = replace(updated_resources, limits={**resources.limits, resource_name: amount_text})
    return updated_resources


def _request_must_equal_limit(resource_name: str) -> bool:
    """Return whether the resource's request must equal its limit."""
    return "/" in resource_name or resource_name.startswith(_HUGEPAGES_PREFIXES)


def quantity_text(resource_name: str, amount: int) -> str:
    """Format an exact quantity, such as `3100m` or `1536Mi`."""
    if resource_name == "cpu" and amount:
        return f"{amount}m" if amount % 1000 else str(amount // 1000)
    if resource_name in ("memory", "ephemeral-storage") or resource_name.startswith(_HUGEPAGES_PREFIXES):
        for unit_bytes, suffix in _UNITS:
            if amount and amount % unit_bytes == 0:
                return f"{amount // unit_bytes}{suffix}"
    return str(amount)


def _container_index(document: dict[str, Any], json_field: str, name: str) -> int | None:
    """Return a container's position in the manifest, which lacks those that a webhook injects."""
    names = [container.get("name", "") for container in document["spec"].get(json_field) or ()]
    return names.index(name) if name in names else None


def _changed_containers(old_spec: PodSpec, new_spec: PodSpec) -> Iterator[tuple[str, Container, Container]]:
    """Yield the manifest field and both versions of each container that differs."""
    for attribute, json_field in (("containers", "containers"), ("init_containers", "initContainers")):
        container_pairs = zip(getattr(old_spec, attribute), getattr(new_spec, attribute), strict=True)
        yield from ((json_field, old, new) for old, new in container_pairs if old != new)


def _resource_patch_operations(
    old_spec: PodSpec, new_spec: PodSpec, document: dict[str, Any], resource_name: str
) -> Iterator[Operation]:
    """Yield the patch operations for one resource's changed requests and limits."""
    if old_spec.resources != new_spec.resources and new_spec.resources is not None:
        yield add_with_parents(
            document, new_spec.resources.requests[resource_name], "spec", "resources", "requests", resource_name
        )
    for json_field, old_container, new_container in _changed_containers(old_spec, new_spec):
        index = _container_index(document, json_field, old_container.name)
        assert index is not None
        for resources_field in ("requests", "limits"):
            amount = getattr(new_container.resources, resources_field).get(resource_name)
            if amount != getattr(old_container.resources, resources_field).get(resource_name):
                path = ("spec", json_field, index, "resources", resources_field, resource_name)
                operation = add_with_parents(document, amount, *path)
                document = apply_patch(document, [operation])
                yield operation
