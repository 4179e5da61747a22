"""Propose nodes of a larger size, for a pod that does not fit even on an empty node.

For example, a pod requests 4 cpu, and the nodes of its pool have 3920m allocatable. Instance types double in size, so
the candidate is a copy of such a node with twice the cpu. It keeps the labels, taints and DaemonSet pods.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import partial
from math import ceil
from typing import Final

from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.control_plane.workloads.uneven_labels import selected_label_keys
from kschedctl.diagnosis.causes.last_resorts import DIVISIBLE_RESOURCES
from kschedctl.diagnosis.causes.lost_groups import zones_without_new_nodes
from kschedctl.diagnosis.causes.pools.new_node_fixes import (
    needs_several_zones,
    nodes_to_copy,
    one_node_per_zone,
    volume_topology,
    zone_phrase,
)
from kschedctl.diagnosis.causes.resources.request_fixes import quantity_text
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.pods.pod_requests import to_resource_units
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.text.phrases import plural
from kschedctl.objects.well_known import ZONE
from kschedctl.products.node_types import is_size_label
from kschedctl.whatif.changes.changes import AddNode

_SIZE_FACTORS: Final = (1, 2, 4, 8, 16)
"""A request that needs a still larger node is more likely a mistake."""


def larger_node_fixes(context: FixContext, closed_nodes: Collection[str]) -> Iterator[CandidateStep]:
    """Yield a candidate with one enlarged copy of a node. The search later raises the count.

    The copied node is the one that fails the fewest other filters, and among those the one that must grow least.
    If the replicas may need several zones, a second candidate puts further copies in the pool's other zones in turn.
    """
    if is_daemon_set_pod(context.record.pod) or any(map(is_size_label, selected_label_keys(context.spec))):
        return  # The pod is tied to one node, or to a size.
    lost_zones = zones_without_new_nodes(context.session)
    nodes = {
        node.name: node
        for node in nodes_to_copy(context)
        if node.name not in closed_nodes and node.metadata.labels.get(ZONE) not in lost_zones
    }
    factors_by_node = {
        name: factors for name, node in nodes.items() if (factors := _size_factors(context, node)) is not None
    }
    if not factors_by_node:
        return
    # A copy fails the same other filters as its source, for example if the pod's volume is in another zone.
    other_rejections = [mask for plugin, mask in context.rejected_by_plugin.items() if plugin != "NodeResourcesFit"]

    def preference(name: str) -> tuple[int, int, str]:
        row = context.cluster.nodes.row_of[name]
        return sum(mask[row] for mask in other_rejections), max(factors_by_node[name].values(), default=1), name

    best, *others = (nodes[name] for name in sorted(factors_by_node, key=preference))
    if not factors_by_node[best.name]:
        return  # An ordinary copy of that node would do.
    yield _larger_nodes_step(context, [best], factors_by_node[best.name], new_node_count=1)

    if needs_several_zones(context) and len(sources := one_node_per_zone(best, others)) > 1:
        yield _larger_nodes_step(context, sources, factors_by_node[best.name], new_node_count=1)


def _size_factors(context: FixContext, node: Node) -> dict[str, int] | None:
    """Return the factor by which each scarce resource must grow to hold the pod beside the node's DaemonSet pods.

    The result is empty if the node is large enough already, and None if no usual size is.
    """
    cluster = context.cluster
    row = cluster.nodes.row_of[node.name]
    records = (cluster.pods.records[pod_id] for pod_id in cluster.usage.pods[row])
    daemon_requests = [record.pod_class.requests for record in records if is_daemon_set_pod(record.pod)]
    factors = {}
    for resource, amount in context.requests.items():
        needed = amount + sum(requests.get(resource, 0) for requests in daemon_requests)
        allocatable = _amount(node.status.allocatable, resource)
        possible_factors = _SIZE_FACTORS if resource in DIVISIBLE_RESOURCES else (1,)
        factor = next((factor for factor in possible_factors if factor * allocatable >= needed), None)
        if factor is None:
            return None
        if factor > 1:
            factors[resource] = factor
    return factors


def _amount(amounts: Mapping[str, str | int | float], resource: str) -> int:
    return to_resource_units(resource, parse_quantity(amounts.get(resource, 0)))


def _rounded_up(resource: str, amount: int) -> str:
    """Format a node's size in whole cores or gibibytes, as instance types are described."""
    unit = 1000 if resource == "cpu" else 2**30
    return quantity_text(resource, ceil(amount / unit) * unit)


def _larger_nodes_step(
    context: FixContext, sources: Sequence[Node], factors: Mapping[str, int], new_node_count: int
) -> CandidateStep:
    """Return the candidate that adds enlarged copies of the `sources` in turn. All get the size of the first."""
    source = sources[0]
    allocatable = {}
    sizes = []
    for resource, factor in factors.items():
        amount = _amount(source.status.allocatable, resource)
        allocatable[resource] = quantity_text(resource, factor * amount)
        capacity = max(amount, _amount(source.status.capacity, resource))
        sizes.append(f"{_rounded_up(resource, factor * capacity)} {resource}")
    additions = []
    zones = []
    for index, node in enumerate(sources[:new_node_count]):
        count = len(range(index, new_node_count, len(sources)))
        additions.append(AddNode(count, node.name, first=True, allocatable=allocatable))
        if zone := node.metadata.labels.get(ZONE):
            zones.append(zone_phrase(zone) if count == new_node_count else f"{zone_phrase(zone)} ({count})")
    pool = node_pool(source)
    is_zonal = volume_topology(context) or needs_several_zones(context) or ZONE in selected_label_keys(context.spec)
    location = f", in {', '.join(zones)}" if zones and is_zonal else ""
    model = f"those in pool {pool}" if pool else source.name
    return CandidateStep(
        FixKind.NEW_NODE,
        f"Add {plural(new_node_count, 'node')} like {model}, but with at least {' and '.join(sizes)}{location}",
        explicit_changes=tuple(additions),
        consequence="That adds cost, so first check that the request is meant.",
        dedup_key="larger",
        is_last_resort=True,
        with_node_count=partial(_larger_nodes_step, context, sources, factors),
    )
