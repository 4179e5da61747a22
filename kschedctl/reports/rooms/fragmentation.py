"""Measure fragmentation: stranded capacity by node group, and how many pods of each size fit."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from functools import cache
from typing import Annotated, Final, Literal, TypeAlias

from msgspec.structs import replace

from kschedctl.cluster.state import ClusterState
from kschedctl.objects.units import amount_text
from kschedctl.reports.model import ReportObject, doc
from kschedctl.reports.rooms.model import NodeRoom
from kschedctl.reports.rooms.stranded import nearly_full, stranded
from kschedctl.simulation.task import Task
from kschedctl.whatif.changes.pod_sizes import PodSize, common_sizes, sizes_of
from kschedctl.whatif.changes.utilization import PODS

_MOST_SIZES: Final = 8
_MOST_PENDING: Final = 5
_ONE: Final[Mapping[str, int]] = {PODS: 1}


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


def fragmentation_of(
    rooms: Sequence[NodeRoom], cluster: ClusterState, tasks: Iterable[Task] = ()
) -> Fragmentation:
    """Measure fragmentation in the final `cluster`. Pending `tasks` add their pod sizes."""
    waiting = sizes_of((t.record for t in tasks if t.pending and t.record is not None), _MOST_PENDING)
    common = common_sizes(cluster, _MOST_SIZES)
    running = {_key(size.requests): size.pods for size in common}
    pending = {_key(size.requests): size.pods for size in waiting}
    sizes = [*waiting, *(size for size in common if _key(size.requests) not in pending)]
    there = [room for room in rooms if room.is_open]
    was = {room.name: replace(room, after=room.before) for room in rooms if room.before is not None}
    before, after = _free([room for room in was.values() if room.is_open]), _free(there)
    return Fragmentation(
        sizes=[
            _size(
                size.requests,
                before,
                after,
                running.get(_key(size.requests), 0),
                pending.get(_key(size.requests), 0),
            )
            for size in sizes
        ],
        groups=[
            _group(by, name, members, was)
            for by, of in _KINDS.items()
            for name, members in _grouped(rooms, of)
            if by == "cluster" or len(members) < len(rooms)
        ],
        useless=_useless(there, waiting),
    )


def shape_of(room: NodeRoom) -> str:
    """Describe a node's size: `4 cpu, 16Gi memory, 2 nvidia.com/gpu`."""
    told = [
        f"{amount_text(name, amount)} {name}"
        for name, amount in room.allocatable.items()
        if name in ("cpu", "memory") or "/" in name
    ]
    return ", ".join(told)


_By = Literal["cluster", "zone", "pool", "shape"]
_KINDS: Final[Mapping[_By, Callable[[NodeRoom], str | None]]] = {
    "cluster": lambda room: "",
    "zone": lambda room: room.zone,
    "pool": lambda room: room.pool,
    "shape": shape_of,
}


def _key(requests: Mapping[str, int]) -> tuple[tuple[str, int], ...]:
    return tuple(sorted(requests.items()))


def _grouped(
    rooms: Sequence[NodeRoom], of: Callable[[NodeRoom], str | None]
) -> list[tuple[str, list[NodeRoom]]]:
    groups: dict[str, list[NodeRoom]] = {}
    for room in rooms:
        name = of(room)
        if name is not None:
            groups.setdefault(name, []).append(room)
    return sorted(groups.items())


def _group(by: _By, name: str, rooms: Sequence[NodeRoom], before: Mapping[str, NodeRoom]) -> GroupRoom:
    there = [room for room in rooms if room.is_open]
    was = [old for room in rooms if (old := before.get(room.name)) is not None and old.is_open]
    names = dict.fromkeys(resource for room in rooms for resource in room.allocatable)
    full, full_before = nearly_full(there), nearly_full(was)
    return GroupRoom(
        by=by,
        name=name,
        nodes=len(there),
        allocatable=_sums(room.allocatable for room in there),
        allocatable_before=_sums(room.allocatable for room in was),
        before=_sums(room.after or {} for room in was),
        after=_sums(room.after or {} for room in there),
        stranded_before={one: amount for one in names if (amount := stranded(one, full_before)[0])},
        stranded={one: amount for one in names if (amount := stranded(one, full)[0])},
    )


def _sums(amounts: Iterable[Mapping[str, int]]) -> dict[str, int]:
    total: dict[str, int] = {}
    for one in amounts:
        for name, amount in one.items():
            total[name] = total.get(name, 0) + amount
    return total


def _size(
    requests: Mapping[str, int],
    before: Callable[[str], list[int]],
    after: Callable[[str], list[int]],
    running: int,
    pending: int,
) -> SizeRoom:
    asked = {**requests, **_ONE}
    fits = _counts(asked, after)
    return SizeRoom(
        requests=dict(requests),
        running=running,
        pending=pending,
        before=sum(_counts(asked, before)),
        after=sum(fits),
        nodes=sum(count > 0 for count in fits),
        in_one_piece=min(sum(after(name)) // amount for name, amount in asked.items()),
    )


def _free(nodes: Sequence[NodeRoom]) -> Callable[[str], list[int]]:
    """Return a function that lists the nodes' free amounts of a resource."""
    return cache(lambda resource: [node.free(resource) for node in nodes])


def _counts(requests: Mapping[str, int], free: Callable[[str], list[int]]) -> list[int]:
    """Return how many pods fit on each node."""
    columns = ([left // amount for left in free(name)] for name, amount in {**requests, **_ONE}.items())
    return list(map(min, zip(*columns, strict=True)))


def _useless(rooms: Sequence[NodeRoom], pending: Sequence[PodSize]) -> dict[str, int]:
    found, free = {}, _free(rooms)
    names = dict.fromkeys(name for size in pending for name in size.requests if name not in ("cpu", "memory"))
    for name in names:
        asking = [_counts(size.requests, free) for size in pending if name in size.requests]
        lost = sum(left for left, *counts in zip(free(name), *asking, strict=True) if not any(counts))
        if lost:
            found[name] = lost
    return found


UseOfRoom: TypeAlias = Annotated[
    Fragmentation | None, doc("Of what use free room is; null with -q, and in reports of older versions.")
]
