"""Measure fragmentation: stranded capacity by node group, and how many pods of each size fit."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from typing import Annotated, Final, Literal, TypeAlias

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.objects.grouping import group_pairs, sum_by_key
from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.objects.text.units import format_resource_amount
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.free_capacity.stranded import nearly_full_nodes, stranded_capacity
from kschedctl.simulation.pods.tracked_pod import TrackedPod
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

    sizes: Annotated[list[SizeRoom], doc("The sizes of pending pods and the most common sizes of running pods.")]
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
    pending_records = (pod.record for pod in tracked_pods if pod.pending and pod.record is not None)
    pending_sizes = most_common_sizes(pending_records, _MAX_PENDING_SIZES)
    common_pod_sizes = common_bound_pod_sizes(cluster, _MAX_SIZES)
    running_counts = {tuple(size.requests.items()): size.pods for size in common_pod_sizes}
    pending_counts = {tuple(size.requests.items()): size.pods for size in pending_sizes}
    schedulable_nodes = [node for node in node_capacities if node.is_open]
    free_before = _free_amount_lookup(_schedulable_before(node_capacities))
    free_after = _free_amount_lookup(schedulable_nodes)
    return Fragmentation(
        sizes=[
            _size_capacity(
                dict(size), free_before, free_after, running_counts.get(size, 0), pending_counts.get(size, 0)
            )
            for size in pending_counts | running_counts
        ],
        groups=[
            _group_capacity(group_by, group_name, member_nodes)
            for group_by, group_key in _GROUP_KEY_FUNCTIONS.items()
            for group_name, member_nodes in _group_nodes(node_capacities, group_key)
            if group_by == "cluster" or len(member_nodes) < len(node_capacities)
        ],
        useless=_unusable_capacity(schedulable_nodes, pending_sizes),
    )


def node_size_text(node_capacity: NodeRoom) -> str:
    """Describe a node's size: `4000m cpu, 16Gi memory, 2 nvidia.com/gpu`. Scripts look up groups by this name."""
    amount_texts = [
        f"{amount}m cpu" if name == "cpu" and amount else f"{format_resource_amount(name, amount)} {name}"
        for name, amount in node_capacity.allocatable.items()
        if name in ("cpu", "memory") or "/" in name
    ]
    return ", ".join(amount_texts)


_GroupBy = Literal["cluster", "zone", "pool", "shape"]
_GROUP_KEY_FUNCTIONS: Final[Mapping[_GroupBy, Callable[[NodeRoom], str | None]]] = {
    "cluster": lambda node: "",
    "zone": lambda node: node.zone,
    "pool": lambda node: node.pool,
    "shape": node_size_text,
}


def _group_nodes(
    node_capacities: Sequence[NodeRoom], group_key: Callable[[NodeRoom], str | None]
) -> list[tuple[str, list[NodeRoom]]]:
    nodes_by_group = group_pairs((name, node) for node in node_capacities if (name := group_key(node)) is not None)
    return sorted(nodes_by_group.items())


def _schedulable_before(node_capacities: Sequence[NodeRoom]) -> list[NodeRoom]:
    """Return the schedulable nodes that existed before the simulation, with their requests of that time as `after`."""
    rewound_nodes = (replace(node, after=node.before) for node in node_capacities)
    return [node for node in rewound_nodes if node.is_open]


def _group_capacity(group_by: _GroupBy, group_name: str, node_capacities: Sequence[NodeRoom]) -> GroupRoom:
    """Sum up the schedulable nodes of a group, before and after the simulation."""
    nodes_before = _schedulable_before(node_capacities)
    nodes_after = [node for node in node_capacities if node.is_open]
    resource_names = dict.fromkeys(resource for node in node_capacities for resource in node.allocatable)
    return GroupRoom(
        by=group_by,
        name=group_name,
        nodes=len(nodes_after),
        allocatable=sum_by_key(node.allocatable for node in nodes_after),
        allocatable_before=sum_by_key(node.allocatable for node in nodes_before),
        before=_total_requests(nodes_before),
        after=_total_requests(nodes_after),
        stranded_before=_stranded_by_resource(resource_names, nodes_before),
        stranded=_stranded_by_resource(resource_names, nodes_after),
    )


def _total_requests(node_capacities: Sequence[NodeRoom]) -> dict[str, int]:
    return sum_by_key(node.after or {} for node in node_capacities)


def _stranded_by_resource(resource_names: Iterable[str], node_capacities: Sequence[NodeRoom]) -> dict[str, int]:
    nearly_full = nearly_full_nodes(node_capacities)
    return {name: amount for name in resource_names if (amount := stranded_capacity(name, nearly_full)[0])}


def _size_capacity(
    requests: Mapping[str, int],
    free_amounts_before: Callable[[str], list[int]],
    free_amounts_after: Callable[[str], list[int]],
    running_pod_count: int,
    pending_pod_count: int,
) -> SizeRoom:
    pod_requests = {**requests, **_POD_SLOT}
    fit_counts = _fit_counts(pod_requests, free_amounts_after)
    return SizeRoom(
        requests=dict(requests),
        running=running_pod_count,
        pending=pending_pod_count,
        before=sum(_fit_counts(pod_requests, free_amounts_before)),
        after=sum(fit_counts),
        nodes=sum(fit_count > 0 for fit_count in fit_counts),
        in_one_piece=min(sum(free_amounts_after(name)) // amount for name, amount in pod_requests.items()),
    )


def _free_amount_lookup(nodes: Sequence[NodeRoom]) -> Callable[[str], list[int]]:
    """Return a function that lists the nodes' free amounts of a resource."""
    return cache(lambda resource: [node.free(resource) for node in nodes])


def _fit_counts(requests: Mapping[str, int], free_amounts_of: Callable[[str], list[int]]) -> list[int]:
    """Return how many pods fit on each node."""
    fits_per_resource = (
        [free // amount for free in free_amounts_of(name)] for name, amount in {**requests, **_POD_SLOT}.items()
    )
    return list(map(min, zip(*fits_per_resource, strict=True)))


def _unusable_capacity(node_capacities: Sequence[NodeRoom], pending_sizes: Sequence[PodSize]) -> dict[str, int]:
    unusable_by_resource = {}
    free_amounts_of = _free_amount_lookup(node_capacities)
    resource_names = dict.fromkeys(
        name for size in pending_sizes for name in size.requests if name not in ("cpu", "memory")
    )
    for resource_name in resource_names:
        sizes = [size for size in pending_sizes if resource_name in size.requests]
        fit_counts = [_fit_counts(size.requests, free_amounts_of) for size in sizes]
        unusable_amount = sum(
            free
            for free, *node_fit_counts in zip(free_amounts_of(resource_name), *fit_counts, strict=True)
            if not any(node_fit_counts)
        )
        if unusable_amount:
            unusable_by_resource[resource_name] = unusable_amount
    return unusable_by_resource


FragmentationField: TypeAlias = Annotated[
    Fragmentation | None, doc("Of what use free room is; null with -q, and in reports of older versions.")
]
