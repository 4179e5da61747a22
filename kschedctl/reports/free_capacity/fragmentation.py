"""Measure fragmentation: stranded capacity by node group, and how many pods of each size fit."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from typing import Annotated, Final, Literal, TypeAlias

from msgspec.structs import replace

from kschedctl.objects.units import format_resource_amount
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.free_capacity.stranded import nearly_full_nodes, stranded_capacity
from kschedctl.reports.model import ReportObject, doc
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.changes.pod_sizes import PodSize, common_bound_pod_sizes, most_common_sizes
from kschedctl.whatif.changes.utilization import PODS

_MAX_SIZES: Final = 8
_MAX_PENDING_SIZES: Final = 5
_POD_SLOT: Final[Mapping[str, int]] = {PODS: 1}


class SizeRoom(ReportObject, frozen=True, kw_only=True):
    """How many pods of a size would still fit, by resources alone."""

    requests: Annotated[dict[str, int], doc("One pod's requests: cpu in millicores, memory in bytes.")]
    running: Annotated[int, doc("Running pods of this size at the end, excluding DaemonSet and static pods.")]
    pending: Annotated[int, doc("Pods of the size that stay pending.")]
    before: Annotated[int, doc("How many more fit before the simulation.")]
    after: Annotated[int, doc("How many would still fit at the end.")]
    nodes: Annotated[int, doc("Number of nodes on which at least one fits.")]
    in_one_piece: Annotated[int, doc("How many would fit if all free capacity were on one node.")]


class GroupRoom(ReportObject, frozen=True, kw_only=True):
    """Requested and stranded capacity of a group of schedulable nodes: cpu in millicores, memory in bytes."""

    by: Annotated[
        Literal["cluster", "zone", "pool", "shape"],
        doc("How the nodes are grouped. cluster means all nodes, and shape means equal allocatable."),
    ]
    name: Annotated[str, doc("The zone, the node pool, or one node's allocatable.")]
    nodes: Annotated[int, doc("Number of nodes at the end.")]
    allocatable: Annotated[dict[str, int], doc("Allocatable at the end.")]
    allocatable_before: Annotated[dict[str, int], doc("Allocatable before the simulation.")]
    before: Annotated[dict[str, int], doc("Requests before the simulation.")]
    after: Annotated[dict[str, int], doc("Requests at the end.")]
    stranded_before: Annotated[dict[str, int], doc("Stranded capacity before the simulation.")]
    stranded: Annotated[
        dict[str, int], doc("Free capacity on nodes that are at least 95% full on cpu, memory or pods.")
    ]


class Fragmentation(ReportObject, frozen=True, kw_only=True):
    """How usable the free capacity is."""

    sizes: Annotated[
        list[SizeRoom], doc("The sizes of pending pods and the most common sizes of running pods.")
    ]
    groups: Annotated[list[GroupRoom], doc("All nodes, then by zone, pool and node size.")]
    useless: Annotated[
        dict[str, int],
        doc(
            "Free amounts of resources other than cpu and memory, on nodes where no pending pod that requests"
            " them fits."
        ),
    ]


def measure_fragmentation(
    node_capacities: Sequence[NodeRoom], cluster: ClusterState, tracked_pods: Iterable[TrackedPod] = ()
) -> Fragmentation:
    """Measure fragmentation in the final `cluster`. Pending `tracked_pods` add their pod sizes."""
    pending_sizes = most_common_sizes(
        (t.record for t in tracked_pods if t.pending and t.record is not None), _MAX_PENDING_SIZES
    )
    common_pod_sizes = common_bound_pod_sizes(cluster, _MAX_SIZES)
    running = {_size_key(size.requests): size.pods for size in common_pod_sizes}
    pending = {_size_key(size.requests): size.pods for size in pending_sizes}
    sizes = [*pending_sizes, *(size for size in common_pod_sizes if _size_key(size.requests) not in pending)]
    schedulable = [node_capacity for node_capacity in node_capacities if node_capacity.is_open]
    capacity_before = {
        node_capacity.name: replace(node_capacity, after=node_capacity.before)
        for node_capacity in node_capacities
        if node_capacity.before is not None
    }
    before, after = (
        _free_amount_lookup(
            [node_capacity for node_capacity in capacity_before.values() if node_capacity.is_open]
        ),
        _free_amount_lookup(schedulable),
    )
    return Fragmentation(
        sizes=[
            _size_capacity(
                size.requests,
                before,
                after,
                running.get(_size_key(size.requests), 0),
                pending.get(_size_key(size.requests), 0),
            )
            for size in sizes
        ],
        groups=[
            _group_capacity(group_by, name, members, capacity_before)
            for group_by, group_key in _GROUP_KEY_FUNCTIONS.items()
            for name, members in _group_nodes(node_capacities, group_key)
            if group_by == "cluster" or len(members) < len(node_capacities)
        ],
        useless=_unusable_capacity(schedulable, pending_sizes),
    )


def node_size_text(node_capacity: NodeRoom) -> str:
    """Describe a node's size: `4 cpu, 16Gi memory, 2 nvidia.com/gpu`."""
    parts = [
        f"{format_resource_amount(name, amount)} {name}"
        for name, amount in node_capacity.allocatable.items()
        if name in ("cpu", "memory") or "/" in name
    ]
    return ", ".join(parts)


_GroupBy = Literal["cluster", "zone", "pool", "shape"]
_GROUP_KEY_FUNCTIONS: Final[Mapping[_GroupBy, Callable[[NodeRoom], str | None]]] = {
    "cluster": lambda room: "",
    "zone": lambda room: room.zone,
    "pool": lambda room: room.pool,
    "shape": node_size_text,
}


def _size_key(requests: Mapping[str, int]) -> tuple[tuple[str, int], ...]:
    return tuple(sorted(requests.items()))


def _group_nodes(
    node_capacities: Sequence[NodeRoom], group_key: Callable[[NodeRoom], str | None]
) -> list[tuple[str, list[NodeRoom]]]:
    groups: dict[str, list[NodeRoom]] = {}
    for node_capacity in node_capacities:
        name = group_key(node_capacity)
        if name is not None:
            groups.setdefault(name, []).append(node_capacity)
    return sorted(groups.items())


def _group_capacity(
    group_by: _GroupBy, name: str, node_capacities: Sequence[NodeRoom], before: Mapping[str, NodeRoom]
) -> GroupRoom:
    schedulable = [node_capacity for node_capacity in node_capacities if node_capacity.is_open]
    schedulable_before = [
        old
        for node_capacity in node_capacities
        if (old := before.get(node_capacity.name)) is not None and old.is_open
    ]
    names = dict.fromkeys(
        resource for node_capacity in node_capacities for resource in node_capacity.allocatable
    )
    full, full_before = nearly_full_nodes(schedulable), nearly_full_nodes(schedulable_before)
    return GroupRoom(
        by=group_by,
        name=name,
        nodes=len(schedulable),
        allocatable=_sum_by_resource(node_capacity.allocatable for node_capacity in schedulable),
        allocatable_before=_sum_by_resource(
            node_capacity.allocatable for node_capacity in schedulable_before
        ),
        before=_sum_by_resource(node_capacity.after or {} for node_capacity in schedulable_before),
        after=_sum_by_resource(node_capacity.after or {} for node_capacity in schedulable),
        stranded_before={
            resource_name: amount
            for resource_name in names
            if (amount := stranded_capacity(resource_name, full_before)[0])
        },
        stranded={
            resource_name: amount
            for resource_name in names
            if (amount := stranded_capacity(resource_name, full)[0])
        },
    )


def _sum_by_resource(amounts: Iterable[Mapping[str, int]]) -> dict[str, int]:
    total: dict[str, int] = {}
    for entry in amounts:
        for name, amount in entry.items():
            total[name] = total.get(name, 0) + amount
    return total


def _size_capacity(
    requests: Mapping[str, int],
    before: Callable[[str], list[int]],
    after: Callable[[str], list[int]],
    running: int,
    pending: int,
) -> SizeRoom:
    pod_requests = {**requests, **_POD_SLOT}
    fit_counts = _fit_counts(pod_requests, after)
    return SizeRoom(
        requests=dict(requests),
        running=running,
        pending=pending,
        before=sum(_fit_counts(pod_requests, before)),
        after=sum(fit_counts),
        nodes=sum(count > 0 for count in fit_counts),
        in_one_piece=min(sum(after(name)) // amount for name, amount in pod_requests.items()),
    )


def _free_amount_lookup(nodes: Sequence[NodeRoom]) -> Callable[[str], list[int]]:
    """Return a function that lists the nodes' free amounts of a resource."""
    return cache(lambda resource: [node.free(resource) for node in nodes])


def _fit_counts(requests: Mapping[str, int], free: Callable[[str], list[int]]) -> list[int]:
    """Return how many pods fit on each node."""
    columns = (
        [free_amount // amount for free_amount in free(name)]
        for name, amount in {**requests, **_POD_SLOT}.items()
    )
    return list(map(min, zip(*columns, strict=True)))


def _unusable_capacity(node_capacities: Sequence[NodeRoom], pending: Sequence[PodSize]) -> dict[str, int]:
    unusable, free = {}, _free_amount_lookup(node_capacities)
    names = dict.fromkeys(name for size in pending for name in size.requests if name not in ("cpu", "memory"))
    for name in names:
        fit_counts = [_fit_counts(size.requests, free) for size in pending if name in size.requests]
        unusable_amount = sum(
            free_amount
            for free_amount, *counts in zip(free(name), *fit_counts, strict=True)
            if not any(counts)
        )
        if unusable_amount:
            unusable[name] = unusable_amount
    return unusable


FragmentationField: TypeAlias = Annotated[
    Fragmentation | None, doc("Of what use free room is; null with -q, and in reports of older versions.")
]
