"""Fixes for insufficient resources."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any

import numpy as np
from msgspec.structs import replace

from kschedctl.advice.json_patch import Operation, add, add_within, patched
from kschedctl.advice.measure import Measure, Measures, ObjectPatch, PodPatch, Reference
from kschedctl.advice.risk import Risk, risk_of_cut
from kschedctl.advice.situation import Ints, Situation
from kschedctl.objects.containers import ResourceRequirements
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pod_requests import is_pod_level_resource, pod_requests, to_resource_units
from kschedctl.objects.quantity import ZERO, parse

_UNITS = ((2**30, "Gi"), (2**20, "Mi"), (2**10, "Ki"))
_COUNTED = ("hugepages-",)


def requests(situation: Situation, rows: Ints) -> Iterator[Measures]:
    """Change node settings, or lower each set of insufficient requests to fit the closest node."""
    yield from _node_settings(situation, rows)
    for lacking, row in _best_rows(situation, rows):
        limits = {name: int(_usable(situation, name)[row]) for name in lacking}
        changes = [lowered(situation, name, limit) for name, limit in limits.items()]
        found = tuple(change for change in changes if change is not None)
        if found and len(found) == len(changes):
            yield tuple(
                replace(change, note=f"{change.note}; leaves 10% of the node for system pods")
                if limit < situation.free(name)[row]
                else change
                for change, (name, limit) in zip(found, limits.items(), strict=True)
            )


def _usable(situation: Situation, name: str) -> Ints:
    """Return the largest request to suggest for each node. One pod must leave 10% of it to system pods."""
    total = situation.total(name)
    return situation.free(name).clip(0, total if _must_be_equal(name) else total + total // -10)


def lowered(situation: Situation, name: str, limit: int) -> Measure | None:
    """Lower a request to at most `limit`. Return None if that is impossible or would remove a request."""
    if name in ("memory", "ephemeral-storage"):
        limit -= limit % 2**20
    spec, need = situation.spec, situation.needs[name]
    after = (_lower(spec, name, limit) if limit else None) or spec
    operations = tuple(_differences(spec, after, situation.document, name))
    if not operations or any(operation["value"] == "0" for operation in operations):
        return None
    pairs = zip(
        (*spec.containers, *spec.init_containers), (*after.containers, *after.init_containers), strict=True
    )
    cuts = [
        (old.name, _amount(name, old.resources), _amount(name, new.resources))
        for old, new in pairs
        if old != new
    ]
    if spec.resources and after.resources and spec.resources != after.resources:
        cuts.insert(0, ("the pod", _amount(name, spec.resources), _amount(name, after.resources)))
    named = len(cuts) > 1 or len(spec.containers) + len(spec.init_containers) > 1
    values = " and ".join(
        quantity_text(name, new) + (f" for {owner}" if named else "") for owner, _, new in cuts
    )
    _, before, now = min(cuts, key=lambda cut: cut[2] / cut[1])
    percent = max(1, round(100 * (1 - now / before)))
    return Measure(
        "request",
        f"Lower the {name} request to {values}",
        (PodPatch(operations),),
        size=round(0.5 + 1.5 * (1 - limit / need), 2),
        note=f"{percent}% less than {quantity_text(name, before)}, so check actual usage",
        topic=name,
        risk=Risk.DISRUPTIVE if _must_be_equal(name) else risk_of_cut(before, now),
    )


def _node_settings(situation: Situation, rows: Ints) -> Iterator[Measures]:
    """Suggest a higher pod limit, or the device plugin for a resource that no node advertises."""
    nodes = situation.cluster.nodes

    def allocatable(row: int, name: str, amount: int) -> tuple[ObjectPatch]:
        return (
            ObjectPatch(
                Reference("Node", "", nodes.names[row]), (add(str(amount), "status", "allocatable", name),)
            ),
        )

    full = rows[situation.rows.pod_count[rows] >= nodes.allowed_pods[rows]]
    for row in situation.nearest(full[nodes.allowed_pods[full] > 0], 1).tolist():
        count = int(situation.rows.pod_count[row]) + 1
        text = f"Raise the kubelet's maxPods on {nodes.names[row]} to at least {count}"
        yield (Measure("pod-limit", text, allocatable(row, "pods", count), row=row),)
    for name, need in situation.needs.items():
        if "/" in name and not situation.total(name).any():
            row = int(rows[situation.free("cpu")[rows].argmax()])
            text = f"Install or repair the device plugin for {name}"
            yield (Measure("device-plugin", text, allocatable(row, name, need), row=row),)


def _best_rows(situation: Situation, rows: Ints) -> Iterator[tuple[tuple[str, ...], int]]:
    """Yield each set of insufficient resources and the node that needs the smallest cut."""
    cluster = situation.cluster
    room = situation.rows.pod_count[rows] < cluster.nodes.allowed_pods[rows]
    rows = rows[room]
    names = list(situation.needs)
    short = np.array([situation.free(name)[rows] < situation.needs[name] for name in names], bool)
    shares = [1 - _usable(situation, name)[rows] / situation.needs[name] for name in names]
    lack = (np.array(shares) * short).sum(axis=0)
    best: dict[tuple[str, ...], int] = {}
    for at in range(len(rows)):
        lacking = tuple(name for name, mask in zip(names, short, strict=True) if mask[at])
        if lacking and lack[at] < lack[best.setdefault(lacking, at)]:
            best[lacking] = at
    for lacking, at in sorted(best.items(), key=lambda item: (len(item[0]), lack[item[1]])):
        yield lacking, int(rows[at])


def _lower(spec: PodSpec, name: str, limit: int) -> PodSpec | None:
    """Lower a request by cutting the largest of the containers that run together."""
    if spec.resources is not None and name in spec.resources.requests and is_pod_level_resource(name):
        left = _amount(name, spec.resources) - (_total(name, spec) - limit)
        inner = _lower(replace(spec, resources=None, overhead={}), name, left) if left >= 0 else None
        return inner and replace(inner, resources=_with(spec.resources, name, left), overhead=spec.overhead)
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
        while (excess := _total(name, with_only(running)) - limit) > 0:
            largest = max(running, key=lambda i: _amount(name, containers[i].resources))
            if (amount := _amount(name, containers[largest].resources)) <= 0:
                return None
            resources = _with(containers[largest].resources, name, max(amount - excess, 0))
            containers[largest] = replace(containers[largest], resources=resources)
    return with_only(range(len(containers)))


def _total(name: str, spec: PodSpec) -> int:
    return to_resource_units(name, pod_requests(spec).get(name, ZERO))


def _amount(name: str, resources: ResourceRequirements) -> int:
    return to_resource_units(name, parse(resources.requests.get(name, 0)))


def _with(resources: ResourceRequirements, name: str, amount: int) -> ResourceRequirements:
    text = quantity_text(name, amount)
    changed = replace(resources, requests={**resources.requests, name: text})
    if name in resources.limits and _must_be_equal(name):
        changed = replace(changed, limits={**resources.limits, name: text})
    return changed


def _must_be_equal(name: str) -> bool:
    """Return whether the resource's request must equal its limit."""
    return "/" in name or name.startswith(_COUNTED)


def quantity_text(name: str, amount: int) -> str:
    """Format an exact quantity, such as `3100m` or `1536Mi`."""
    if name == "cpu":
        return str(amount // 1000) if amount % 1000 == 0 else f"{amount}m"
    if name in ("memory", "ephemeral-storage") or name.startswith(_COUNTED):
        for size, suffix in _UNITS:
            if amount and amount % size == 0:
                return f"{amount // size}{suffix}"
    return str(amount)


def _differences(before: PodSpec, after: PodSpec, document: dict[str, Any], name: str) -> Iterator[Operation]:
    """Yield the patch operations for one resource's changed requests and limits."""
    if before.resources != after.resources and after.resources is not None:
        yield add_within(document, after.resources.requests[name], "spec", "resources", "requests", name)
    for group, key in (("containers", "containers"), ("init_containers", "initContainers")):
        pairs = zip(getattr(before, group), getattr(after, group), strict=True)
        for at, (old, new) in enumerate(pairs):
            where = ("spec", key, at, "resources")
            for part in ("requests", "limits"):
                amount = getattr(new.resources, part).get(name)
                if amount != getattr(old.resources, part).get(name):
                    operation = add_within(document, amount, *where, part, name)
                    document = patched(document, [operation])
                    yield operation
