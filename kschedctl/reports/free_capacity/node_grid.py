"""Node grids annotated with free capacity and topology."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence

from msgspec.structs import replace

from kschedctl.objects.text.units import format_distinct_amounts
from kschedctl.reports.free_capacity.charted_resources import charted_resources
from kschedctl.reports.free_capacity.model import NodeRoom
from kschedctl.reports.free_capacity.utilization_charts import utilization_strips
from kschedctl.reports.layout.charts import Chart, NodeGrid, NodeGroup, NodePartition, NodeShading
from kschedctl.reports.layout.node_names import natural_key


def capacity_grid(
    title: str, groups: Sequence[NodeGroup], grouped_by: str, node_capacities: Sequence[NodeRoom]
) -> NodeGrid:
    """Build a node grid and add each node's capacity to its description."""
    description_by_node = {node_capacity.name: node_capacity_text(node_capacity) for node_capacity in node_capacities}

    def describe(group: NodeGroup, node_name: str, text: str) -> tuple[str, str]:
        return node_name, "; ".join(filter(None, (text or group.label, description_by_node.get(node_name))))

    return NodeGrid(
        title,
        [replace(group, nodes=[describe(group, *node) for node in group.nodes]) for group in groups],
        grouped_by,
        shadings=[_free_capacity_shading(name, node_capacities) for name in charted_resources(node_capacities)],
        partitions=_partitions(node_capacities),
    )


def node_capacity_text(node_capacity: NodeRoom) -> str:
    """Describe a node's location, free capacity and largest pods."""
    labels = (node_capacity.zone, node_capacity.pool, node_capacity.rack, node_capacity.closed)
    node_facts = [label for label in labels if label]
    if node_capacity.after is None:
        return ", ".join([*node_facts, "removed"])
    for resource in charted_resources([node_capacity]):
        free_text, allocatable = format_distinct_amounts(
            resource, (node_capacity.free(resource), node_capacity.allocatable[resource])
        )
        node_facts.append(f"{resource} {free_text} of {allocatable} free")
    if node_capacity.largest:
        node_facts.append(f"largest pods: {', '.join(node_capacity.largest)}")
    return ", ".join(node_facts)


def _free_capacity_shading(resource: str, node_capacities: Sequence[NodeRoom]) -> NodeShading:
    shares = ((node.name, node.share(resource)) for node in node_capacities)
    free_by_node = {name: min(max(0.0, 1 - share), 1.0) for name, share in shares if share is not None}
    return NodeShading(f"free {resource}", free_by_node)


def _partitions(node_capacities: Sequence[NodeRoom]) -> list[NodePartition]:
    """Group nodes by zone, pool and rack, skipping labels that have only one value."""
    partitions = []
    for label in ("zone", "pool", "rack"):
        group_by_node = {node.name: group for node in node_capacities if (group := getattr(node, label)) is not None}
        if len(set(group_by_node.values())) > 1:
            partitions.append(NodePartition(label, group_by_node))
    return partitions


def capacity_charts(
    title: str,
    groups: Sequence[tuple[str, Mapping[str, str]]],
    node_capacities: Sequence[NodeRoom],
    bad_labels: Collection[str] = (),
    *,
    default_label: str = "other nodes",
    grouped_by: str = "result",
    eligible: Collection[str] | None = None,
) -> list[Chart]:
    """Chart the nodes by result and by utilization.

    Args:
        title: The title of the node grid.
        groups: (label, description by node name). Other nodes are grouped by their state.
        node_capacities: The capacity of every node.
        bad_labels: The labels of undesirable results.
        default_label: The label for schedulable nodes that are in no group.
        grouped_by: The name of the grouping criterion.
        eligible: Limits the utilization chart to these nodes.
    """
    ungrouped_nodes = {node_capacity.name: node_capacity for node_capacity in node_capacities}
    node_groups: list[NodeGroup] = []
    for label, nodes in groups:
        described_nodes = [(node_name, nodes[node_name]) for node_name in sorted(nodes, key=natural_key)]
        node_groups.append(NodeGroup(label, label not in bad_labels, described_nodes))
        for node_name, _ in described_nodes:
            ungrouped_nodes.pop(node_name, None)
    leftover_groups: dict[str, list[tuple[str, str]]] = {default_label: []}
    for node in ungrouped_nodes.values():
        label = node.closed or ("removed" if node.after is None else default_label)
        leftover_groups.setdefault(label, []).append((node.name, ""))
    node_groups += [
        NodeGroup(label, label == default_label, nodes, is_neutral=label == default_label)
        for label, nodes in leftover_groups.items()
    ]
    node_groups = [group for group in node_groups if group.nodes]
    grids = [capacity_grid(title, node_groups, grouped_by, node_capacities)] if node_groups else []
    return [*grids, *utilization_strips(node_capacities, eligible)]
