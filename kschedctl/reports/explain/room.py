"""Classify a resource shortage: request too large, cluster full, or capacity fragmented."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

import numpy as np

from kschedctl.framework.cause import CauseCode
from kschedctl.objects.units import amount_text, amount_texts
from kschedctl.plugins.node_resources_fit import NodeResourcesFit
from kschedctl.reports.explain.model import NodeReport, Room, RoomVerdict
from kschedctl.reports.explain.reasons import refused_alike
from kschedctl.scheduling.decision import Decision

_FIT: Final = NodeResourcesFit.spec.name


def room_of(decision: Decision, nodes: Sequence[NodeReport]) -> list[Room]:
    """Measure each scarce resource on the nodes that fail only on resources, or else on all nodes."""
    cluster = decision.cluster
    fitting = [n for found, names in refused_alike(nodes) if _only_short(found) for n in names]
    names = fitting or [node.name for node in nodes]
    rows = np.array([cluster.nodes.row_of[name] for name in names], np.int64)
    short = {
        d.cause.key: d.needs
        for failures, _ in refused_alike(nodes)
        for failure in failures
        if failure.plugin == _FIT
        for d in failure.details
        if d.needs is not None and d.cause.code == CauseCode.INSUFFICIENT_RESOURCE
    }
    if not short or not len(rows):
        return []
    needs = {name: amount for name, amount in decision.pod.pod_class.requests.items() if amount > 0}
    together = np.ones(len(rows), bool)
    for name, amount in needs.items():
        column = cluster.resources.column(name)
        together &= (cluster.nodes.allocatable[rows, column] if column is not None else 0) >= amount
    found = []
    for name, amount in sorted(short.items()):
        column = cluster.resources.column(name)
        if column is None:
            continue
        total = cluster.nodes.allocatable[rows, column]
        free = np.maximum(total - cluster.usage.requested[rows, column], 0)
        largest = int(free.argmax())
        found.append(
            Room(
                resource=name,
                needs=amount,
                nodes=len(rows),
                others=len(nodes) - len(rows),
                verdict=_verdict(amount, total, free, together),
                largest_node=int(total.max()),
                free_in_all=int(free.sum()),
                largest_free=int(free[largest]),
                largest_free_on=names[largest],
            )
        )
    return found


def _only_short(failures: Sequence[object]) -> bool:
    return len(failures) == 1 and getattr(failures[0], "plugin", "") == _FIT


def _verdict(needs: int, total: np.ndarray, free: np.ndarray, together: np.ndarray) -> RoomVerdict:
    if int(total.max()) < needs:
        return "LargerThanAnyNode"
    if not together.any():
        return "NotTogether"
    if int(free.max()) >= needs:
        return "FreeElsewhere"
    return "Fragmented" if int(free.sum()) >= needs else "Full"


def room_texts(rooms: Sequence[Room]) -> Iterator[str]:
    """Yield a sentence per resource."""
    if any(room.verdict == "NotTogether" for room in rooms):
        wanted = " and ".join(f"{amount_text(r.resource, r.needs)} {r.resource}" for r in rooms)
        yield f"Even when empty, no node can provide {wanted} along with the pod's other requests"
        return
    for room in rooms:
        if (text := _text(room)) is not None:
            yield text


def decimal_request(room: Room) -> str:
    """Return the request with a decimal suffix if it would then fit exactly, as 512M does for 512Mi on a 512M node."""
    for power, suffix in ((2, "M"), (3, "G")):
        number, rest = divmod(room.needs, 1024**power)
        if not rest and number * 1000**power == room.largest_node:
            return f"{number}{suffix}"
    return ""


def _text(room: Room) -> str | None:
    name, noun = room.resource, "otherwise eligible node" if room.others else "node"
    nodes_have = f"the only {noun} has" if room.nodes == 1 else f"the {room.nodes} {noun}s have"
    needs, largest, total, largest_free = amount_texts(
        name, (room.needs, room.largest_node, room.free_in_all, room.largest_free)
    )
    match room.verdict:
        case "LargerThanAnyNode" if room.largest_node:
            decimal = decimal_request(room)
            hint = decimal and f", which is {decimal}. Check the unit: {decimal}i is more than {decimal}"
            return f"The pod requests {needs} {name}, but the largest {noun} has {largest} allocatable{hint}"
        case "LargerThanAnyNode":
            return f"No {noun} has any allocatable {name}"
        case "Fragmented":
            return (
                f"{name} is fragmented: {nodes_have} {total} free in total, but at most "
                f"{largest_free} on one node ({room.largest_free_on})"
            )
        case "Full" if room.nodes > 1:
            return f"{name} is exhausted: {nodes_have} {total} free in total"
    return None
