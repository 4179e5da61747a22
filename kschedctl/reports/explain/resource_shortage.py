"""Classify a resource shortage: request too large, cluster full, or capacity fragmented."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

import numpy as np

from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.framework.rejection_cause import CauseCode
from kschedctl.control_plane.scheduler.plugins.node_resources_fit import NodeResourcesFit
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.text.units import (
    format_request,
    format_resource_amount,
    format_sums_with_units,
)
from kschedctl.reports.explain.model import NodeReport, Room, RoomVerdict
from kschedctl.reports.explain.rejection_reasons import group_by_failures

_FIT_PLUGIN: Final = NodeResourcesFit.spec.name


def resource_shortages(decision: Decision, nodes: Sequence[NodeReport]) -> list[Room]:
    """Measure each scarce resource on the nodes that fail only on resources, or else on all nodes."""
    cluster = decision.cluster
    resource_only_nodes = [
        name for failures, names in group_by_failures(nodes) if _fails_only_on_resources(failures) for name in names
    ]
    node_names = resource_only_nodes or [node.name for node in nodes]
    node_rows = np.array([cluster.nodes.row_of[name] for name in node_names], np.int64)
    unmet_requests = {
        detail.cause.key: detail.needs
        for failures, _ in group_by_failures(nodes)
        for failure in failures
        if failure.plugin == _FIT_PLUGIN
        for detail in failure.details
        if detail.needs is not None and detail.cause.code == CauseCode.INSUFFICIENT_RESOURCE
    }
    if not unmet_requests or not len(node_rows):
        return []
    fits_when_empty = np.ones(len(node_rows), bool)
    for resource_name, requested_amount in decision.pod.pod_class.requests.items():
        if requested_amount > 0:
            resource_column = cluster.resources.column(resource_name)
            allocatable = cluster.nodes.allocatable[node_rows, resource_column] if resource_column is not None else 0
            fits_when_empty &= allocatable >= requested_amount
    entries = []
    for resource_name, requested_amount in sorted(unmet_requests.items()):
        resource_column = cluster.resources.column(resource_name)
        if resource_column is None:
            continue
        allocatable_amounts = cluster.nodes.allocatable[node_rows, resource_column]
        free_amounts = np.maximum(allocatable_amounts - cluster.usage.requested[node_rows, resource_column], 0)
        most_free_index = int(free_amounts.argmax())
        entries.append(
            Room(
                resource=resource_name,
                needs=requested_amount,
                nodes=len(node_rows),
                others=len(nodes) - len(node_rows),
                verdict=_classify_shortage(requested_amount, allocatable_amounts, free_amounts, fits_when_empty),
                largest_node=int(allocatable_amounts.max()),
                free_in_all=int(free_amounts.sum()),
                largest_free=int(free_amounts[most_free_index]),
                largest_free_on=node_names[most_free_index],
                pool=_whole_pool(node_names, decision),
            )
        )
    return entries


def _fails_only_on_resources(failures: Sequence[object]) -> bool:
    return len(failures) == 1 and getattr(failures[0], "plugin", "") == _FIT_PLUGIN


def _classify_shortage(
    requested_amount: int, allocatable_amounts: np.ndarray, free_amounts: np.ndarray, fits_when_empty: np.ndarray
) -> RoomVerdict:
    if int(allocatable_amounts.max()) < requested_amount:
        return "LargerThanAnyNode"
    if not fits_when_empty.any():
        return "NotTogether"
    if int(free_amounts.max()) >= requested_amount:
        return "FreeElsewhere"
    return "Fragmented" if int(free_amounts.sum()) >= requested_amount else "Full"


def shortage_texts(shortages: Sequence[Room]) -> Iterator[str]:
    """Yield a sentence per resource."""
    # A request that is too large by itself makes every combination fail.
    shortages = [shortage for shortage in shortages if shortage.verdict == "LargerThanAnyNode"] or shortages
    if any(shortage.verdict == "NotTogether" for shortage in shortages):
        requests_text = " and ".join(
            f"{format_resource_amount(shortage.resource, shortage.needs)} {shortage.resource}"
            for shortage in shortages
        )
        yield f"Even when empty, no eligible node can provide {requests_text} along with the pod's other requests"
        return
    for shortage in shortages:
        if (shortage_text := _shortage_text(shortage)) is not None:
            yield shortage_text


def request_with_decimal_suffix(shortage: Room) -> str:
    """Return the request with a decimal suffix if it would then fit exactly, as 512M does for 512Mi on a 512M node."""
    for power, suffix in ((2, "M"), (3, "G")):
        unit_count, remainder = divmod(shortage.needs, 1024**power)
        if not remainder and unit_count * 1000**power == shortage.largest_node:
            return f"{unit_count}{suffix}"
    return ""


def _whole_pool(node_names: Sequence[str], decision: Decision) -> str | None:
    """Return the pool that consists of exactly these nodes, if there is one."""
    pool_by_node = {node.name: node_pool(node) for node in decision.cluster.nodes.objects}
    pool = pool_by_node[node_names[0]]
    members = {name for name, own_pool in pool_by_node.items() if own_pool == pool}
    return pool if members == set(node_names) else None


def node_scope(shortage: Room) -> str:
    """Return the words after "nodes" that tell which ones were counted, such as ` of pool gpu`."""
    if not shortage.others:
        return ""
    return f" of pool {shortage.pool}" if shortage.pool else " that the pod may use"


def _shortage_text(shortage: Room) -> str | None:
    resource_name = shortage.resource
    scope = node_scope(shortage)
    node_noun = f"node{scope}"
    nodes_have = f"the only {node_noun} has" if shortage.nodes == 1 else f"the {shortage.nodes} nodes{scope} have"
    request_text, largest_node_text = format_request(resource_name, shortage.needs, shortage.largest_node)
    # The request is included so that no free amount is rounded up to it.
    total_free_text, largest_free, _ = format_sums_with_units(
        resource_name, (shortage.free_in_all, shortage.largest_free, shortage.needs)
    )
    match shortage.verdict:
        case "LargerThanAnyNode" if shortage.largest_node:
            decimal_quantity = request_with_decimal_suffix(shortage)
            unit_hint = decimal_quantity and (
                f", which is {decimal_quantity}. Check the unit: {decimal_quantity}i is more than {decimal_quantity}"
            )
            request = f"{request_text} {resource_name}"
            return (
                f"The pod requests {request}, but the largest {node_noun} "
                f"has {largest_node_text} allocatable{unit_hint}"
            )
        case "LargerThanAnyNode":
            return f"No {node_noun} has any allocatable {resource_name}"
        case "Fragmented":
            return (
                f"{resource_name} is fragmented: {nodes_have} {total_free_text} free in total, but at most "
                f"{largest_free} on one node ({shortage.largest_free_on})"
            )
        case "Full" if shortage.nodes > 1:
            return f"{resource_name} is exhausted: {nodes_have} {total_free_text} free in total"
    return None
