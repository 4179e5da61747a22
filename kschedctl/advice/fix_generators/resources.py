"""Fixes for insufficient resources."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any

import numpy as np
from msgspec.structs import replace

from kschedctl.advice.fix_context import FixContext
from kschedctl.advice.fix_step import FixStep, FixSteps, ObjectPatch, PodPatch, Reference
from kschedctl.advice.json_patch import Operation, add_op, add_with_parents, apply_patch
from kschedctl.advice.risk import Risk, risk_of_reduction
from kschedctl.objects.containers import ResourceRequirements
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_requests import is_pod_level_resource, pod_requests, to_resource_units
from kschedctl.objects.quantity import ZERO, parse_quantity
from kschedctl.scheduler.cache.arrays import Ints

_UNITS = ((2**30, "Gi"), (2**20, "Mi"), (2**10, "Ki"))
_HUGEPAGES_PREFIXES = ("hugepages-",)


def resource_fixes(context: FixContext, rows: Ints) -> Iterator[FixSteps]:
    """Change node settings, or lower each set of insufficient requests to fit the closest node."""
    yield from _node_setting_fixes(context, rows)
    for insufficient, row in _best_rows(context, rows):
        limits = {name: int(_max_suggested_request(context, name)[row]) for name in insufficient}
        steps = [lower_request_step(context, name, limit) for name, limit in limits.items()]
        valid_steps = tuple(step for step in steps if step is not None)
        if valid_steps and len(valid_steps) == len(steps):
            yield tuple(
                replace(step, note=f"{step.note}; leaves 10% of the node for system pods")
                if limit < context.free(name)[row]
                else step
                for step, (name, limit) in zip(valid_steps, limits.items(), strict=True)
            )


def _max_suggested_request(context: FixContext, name: str) -> Ints:
    """Return the largest request to suggest for each node. One pod must leave 10% of it to system pods."""
    total = context.allocatable(name)
    return context.free(name).clip(0, total if _request_must_equal_limit(name) else total + total // -10)


def lower_request_step(context: FixContext, name: str, limit: int) -> FixStep | None:
    """Lower a request to at most `limit`. Return None if that is impossible or would remove a request."""
    if name in ("memory", "ephemeral-storage"):
        limit -= limit % 2**20
    spec, request = context.spec, context.requests[name]
    new_spec = (_with_lower_request(spec, name, limit) if limit else None) or spec
    operations = tuple(_resource_patch_operations(spec, new_spec, context.document, name))
    if not operations or any(operation["value"] == "0" for operation in operations):
        return None
    pairs = zip(
        (*spec.containers, *spec.init_containers),
        (*new_spec.containers, *new_spec.init_containers),
        strict=True,
    )
    cuts = [
        (old.name, _requested_amount(name, old.resources), _requested_amount(name, new.resources))
        for old, new in pairs
        if old != new
    ]
    if spec.resources and new_spec.resources and spec.resources != new_spec.resources:
        cuts.insert(
            0,
            ("the pod", _requested_amount(name, spec.resources), _requested_amount(name, new_spec.resources)),
        )
    name_containers = len(cuts) > 1 or len(spec.containers) + len(spec.init_containers) > 1
    values = " and ".join(
        quantity_text(name, new) + (f" for {owner}" if name_containers else "") for owner, _, new in cuts
    )
    _, old_amount, new_amount = min(cuts, key=lambda cut: cut[2] / cut[1])
    percent = max(1, round(100 * (1 - new_amount / old_amount)))
    return FixStep(
        "request",
        f"Lower the {name} request to {values}",
        (PodPatch(operations),),
        cost_factor=round(0.5 + 1.5 * (1 - limit / request), 2),
        note=f"{percent}% less than {quantity_text(name, old_amount)}, so check actual usage",
        dedup_key=name,
        risk=Risk.DISRUPTIVE
        if _request_must_equal_limit(name)
        else risk_of_reduction(old_amount, new_amount),
    )


def _node_setting_fixes(context: FixContext, rows: Ints) -> Iterator[FixSteps]:
    """Suggest a higher pod limit, or the device plugin for a resource that no node advertises."""
    nodes = context.cluster.nodes

    def allocatable(row: int, name: str, amount: int) -> tuple[ObjectPatch]:
        return (
            ObjectPatch(
                Reference("Node", "", nodes.names[row]), (add_op(str(amount), "status", "allocatable", name),)
            ),
        )

    full = rows[context.rows.pod_count[rows] >= nodes.allowed_pods[rows]]
    for row in context.closest_rows(full[nodes.allowed_pods[full] > 0], 1).tolist():
        count = int(context.rows.pod_count[row]) + 1
        text = f"Raise the kubelet's maxPods on {nodes.names[row]} to at least {count}"
        yield (FixStep("pod-limit", text, allocatable(row, "pods", count), node_row=row),)
    for name, request in context.requests.items():
        if "/" in name and not context.allocatable(name).any():
            row = int(rows[context.free("cpu")[rows].argmax()])
            text = f"Install or repair the device plugin for {name}"
            yield (FixStep("device-plugin", text, allocatable(row, name, request), node_row=row),)


def _best_rows(context: FixContext, rows: Ints) -> Iterator[tuple[tuple[str, ...], int]]:
    """Yield each set of insufficient resources and the node that needs the smallest cut."""
    cluster = context.cluster
    has_pod_slot = context.rows.pod_count[rows] < cluster.nodes.allowed_pods[rows]
    rows = rows[has_pod_slot]
    names = list(context.requests)
    is_short = np.array([context.free(name)[rows] < context.requests[name] for name in names], bool)
    missing_fractions = [
        1 - _max_suggested_request(context, name)[rows] / context.requests[name] for name in names
    ]
    shortfall = (np.array(missing_fractions) * is_short).sum(axis=0)
    best: dict[tuple[str, ...], int] = {}
    for index in range(len(rows)):
        insufficient = tuple(name for name, mask in zip(names, is_short, strict=True) if mask[index])
        if insufficient and shortfall[index] < shortfall[best.setdefault(insufficient, index)]:
            best[insufficient] = index
    for insufficient, index in sorted(best.items(), key=lambda item: (len(item[0]), shortfall[item[1]])):
        yield insufficient, int(rows[index])


def _with_lower_request(spec: PodSpec, name: str, limit: int) -> PodSpec | None:
    """Lower a request by cutting the largest of the containers that run together."""
    if spec.resources is not None and name in spec.resources.requests and is_pod_level_resource(name):
        remaining = _requested_amount(name, spec.resources) - (_pod_request(name, spec) - limit)
        containers_spec = (
            _with_lower_request(replace(spec, resources=None, overhead={}), name, remaining)
            if remaining >= 0
            else None
        )
        return containers_spec and replace(
            containers_spec, resources=_with_request(spec.resources, name, remaining), overhead=spec.overhead
        )
    containers, count = [*spec.init_containers, *spec.containers], len(spec.init_containers)

    def with_only(indexes: Collection[int]) -> PodSpec:
        init = tuple(containers[i] for i in range(count) if i in indexes)
        return replace(
            spec, init_containers=init, containers=tuple(containers[i] for i in indexes if i >= count)
        )

    # Each init container runs with the sidecars before it, and the app containers run with all sidecars.
    sidecars = [i for i in range(count) if containers[i].is_sidecar]
    phases = [[i, *(s for s in sidecars if s < i)] for i in range(count) if i not in sidecars]
    for running in (*phases, [*range(count, len(containers)), *sidecars]):
        while (excess := _pod_request(name, with_only(running)) - limit) > 0:
            largest = max(running, key=lambda i: _requested_amount(name, containers[i].resources))
            if (amount := _requested_amount(name, containers[largest].resources)) <= 0:
                return None
            resources = _with_request(containers[largest].resources, name, max(amount - excess, 0))
            containers[largest] = replace(containers[largest], resources=resources)
    return with_only(range(len(containers)))


def _pod_request(name: str, spec: PodSpec) -> int:
    return to_resource_units(name, pod_requests(spec).get(name, ZERO))


def _requested_amount(name: str, resources: ResourceRequirements) -> int:
    return to_resource_units(name, parse_quantity(resources.requests.get(name, 0)))


def _with_request(resources: ResourceRequirements, name: str, amount: int) -> ResourceRequirements:
    text = quantity_text(name, amount)
    changed = replace(resources, requests={**resources.requests, name: text})
    if name in resources.limits and _request_must_equal_limit(name):
        changed = replace(changed, limits={**resources.limits, name: text})
    return changed


def _request_must_equal_limit(name: str) -> bool:
    """Return whether the resource's request must equal its limit."""
    return "/" in name or name.startswith(_HUGEPAGES_PREFIXES)


def quantity_text(name: str, amount: int) -> str:
    """Format an exact quantity, such as `3100m` or `1536Mi`."""
    if name == "cpu":
        return str(amount // 1000) if amount % 1000 == 0 else f"{amount}m"
    if name in ("memory", "ephemeral-storage") or name.startswith(_HUGEPAGES_PREFIXES):
        for size, suffix in _UNITS:
            if amount and amount % size == 0:
                return f"{amount // size}{suffix}"
    return str(amount)


def _resource_patch_operations(
    before: PodSpec, after: PodSpec, document: dict[str, Any], name: str
) -> Iterator[Operation]:
    """Yield the patch operations for one resource's changed requests and limits."""
    if before.resources != after.resources and after.resources is not None:
        yield add_with_parents(
            document, after.resources.requests[name], "spec", "resources", "requests", name
        )
    for group, key in (("containers", "containers"), ("init_containers", "initContainers")):
        pairs = zip(getattr(before, group), getattr(after, group), strict=True)
        for index, (old, new) in enumerate(pairs):
            path = ("spec", key, index, "resources")
            for part in ("requests", "limits"):
                amount = getattr(new.resources, part).get(name)
                if amount != getattr(old.resources, part).get(name):
                    operation = add_with_parents(document, amount, *path, part, name)
                    document = apply_patch(document, [operation])
                    yield operation
