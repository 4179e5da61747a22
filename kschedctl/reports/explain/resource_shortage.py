"""Classify a resource shortage: request too large, cluster full, or capacity fragmented."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

import numpy as np

from kschedctl.objects.units import format_distinct_amounts, format_resource_amount
from kschedctl.reports.explain.model import NodeReport, Room, RoomVerdict
from kschedctl.reports.explain.rejection_reasons import group_by_failures
from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.scheduler.framework.rejection_cause import CauseCode
from kschedctl.scheduler.plugins.node_resources_fit import NodeResourcesFit

_FIT_PLUGIN: Final = NodeResourcesFit.spec.name


def resource_shortages(decision: Decision, nodes: Sequence[NodeReport]) -> list[Room]:
    """Measure each scarce resource on the nodes that fail only on resources, or else on all nodes."""
    cluster = decision.cluster
    resource_only_nodes = [
        n for entries, names in group_by_failures(nodes) if _fails_only_on_resources(entries) for n in names
    ]
    names = resource_only_nodes or [node.name for node in nodes]
    rows = np.array([cluster.nodes.row_of[name] for name in names], np.int64)
    unmet_requests = {
        d.cause.key: d.needs
        for failures, _ in group_by_failures(nodes)
        for failure in failures
        if failure.plugin == _FIT_PLUGIN
        for d in failure.details
        if d.needs is not None and d.cause.code == CauseCode.INSUFFICIENT_RESOURCE
    }
    if not unmet_requests or not len(rows):
        return []
    needs = {name: amount for name, amount in decision.pod.pod_class.requests.items() if amount > 0}
    fits_when_empty = np.ones(len(rows), bool)
    for name, amount in needs.items():
        column = cluster.resources.column(name)
        fits_when_empty &= (cluster.nodes.allocatable[rows, column] if column is not None else 0) >= amount
    entries = []
    for name, amount in sorted(unmet_requests.items()):
        column = cluster.resources.column(name)
        if column is None:
            continue
        total = cluster.nodes.allocatable[rows, column]
        free = np.maximum(total - cluster.usage.requested[rows, column], 0)
        largest = int(free.argmax())
        entries.append(
            Room(
                resource=name,
                needs=amount,
                nodes=len(rows),
                others=len(nodes) - len(rows),
                verdict=_classify_shortage(amount, total, free, fits_when_empty),
                largest_node=int(total.max()),
                free_in_all=int(free.sum()),
                largest_free=int(free[largest]),
                largest_free_on=names[largest],
            )
        )
    return entries


def _fails_only_on_resources(failures: Sequence[object]) -> bool:
    return len(failures) == 1 and getattr(failures[0], "plugin", "") == _FIT_PLUGIN


def _classify_shortage(
    needs: int, total: np.ndarray, free: np.ndarray, fits_when_empty: np.ndarray
) -> RoomVerdict:
    if int(total.max()) < needs:
        return "LargerThanAnyNode"
    if not fits_when_empty.any():
        return "NotTogether"
    if int(free.max()) >= needs:
        return "FreeElsewhere"
    return "Fragmented" if int(free.sum()) >= needs else "Full"


def shortage_texts(shortages: Sequence[Room]) -> Iterator[str]:
    """Yield a sentence per resource."""
    if any(shortage.verdict == "NotTogether" for shortage in shortages):
        requests_text = " and ".join(
            f"{format_resource_amount(r.resource, r.needs)} {r.resource}" for r in shortages
        )
        yield f"Even when empty, no node can provide {requests_text} along with the pod's other requests"
        return
    for shortage in shortages:
        if (text := _shortage_text(shortage)) is not None:
            yield text


def request_with_decimal_suffix(shortage: Room) -> str:
    """Return the request with a decimal suffix if it would then fit exactly, as 512M does for 512Mi on a 512M node."""
    for power, suffix in ((2, "M"), (3, "G")):
        number, rest = divmod(shortage.needs, 1024**power)
        if not rest and number * 1000**power == shortage.largest_node:
            return f"{number}{suffix}"
    return ""


def _shortage_text(shortage: Room) -> str | None:
    name, noun = shortage.resource, "otherwise eligible node" if shortage.others else "node"
    nodes_have = f"the only {noun} has" if shortage.nodes == 1 else f"the {shortage.nodes} {noun}s have"
    needs, largest, total, largest_free = format_distinct_amounts(
        name, (shortage.needs, shortage.largest_node, shortage.free_in_all, shortage.largest_free)
    )
    match shortage.verdict:
        case "LargerThanAnyNode" if shortage.largest_node:
            decimal = request_with_decimal_suffix(shortage)
            hint = decimal and f", which is {decimal}. Check the unit: {decimal}i is more than {decimal}"
            return f"The pod requests {needs} {name}, but the largest {noun} has {largest} allocatable{hint}"
        case "LargerThanAnyNode":
            return f"No {noun} has any allocatable {name}"
        case "Fragmented":
            return (
                f"{name} is fragmented: {nodes_have} {total} free in total, but at most "
                f"{largest_free} on one node ({shortage.largest_free_on})"
            )
        case "Full" if shortage.nodes > 1:
            return f"{name} is exhausted: {nodes_have} {total} free in total"
    return None
