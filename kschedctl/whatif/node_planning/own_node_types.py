"""The node types that a cluster already has, for a plan without a catalogue."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from math import log2
from typing import TYPE_CHECKING

import msgspec

from kschedctl.control_plane.scheduler.cache.mutation.fargate import is_fargate_node
from kschedctl.errors import Place
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import node_pool, pool_or_instance_type
from kschedctl.objects.nodes.taint_roles import CONTROL_PLANE_ROLES
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.tolerations import is_tolerated
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.well_known import HOSTNAME, INSTANCE_TYPE, TOPOLOGY_LABELS, ZONE
from kschedctl.products.accelerators import names_accelerator
from kschedctl.products.platforms import is_fault_domain
from kschedctl.simulation.nodes.lifecycle import lasting_taints
from kschedctl.whatif.changes.utilization import is_tainted_control_plane
from kschedctl.whatif.node_planning.shared_faults import shared_faults

if TYPE_CHECKING:
    from kschedctl.simulation.simulator import Simulator
    from kschedctl.simulation.state.api_state import ApiState
    from kschedctl.whatif.node_planning.node_type_catalog import NodeType, NodeTypeCatalog


def own_node_types(nodes: Sequence[Node], pods: Iterable[Pod], *, may_waste_devices: bool = True) -> NodeTypeCatalog:
    """Return one type for each kind of worker node, in the zones that have it.

    Nodes are of one kind if they differ in nothing that matters to the `pods`. The types have no prices, so nodes
    with accelerators, which would pass for cheap, are left out unless a pod asks for one. If `may_waste_devices`
    is set, they stay if the cluster has no other nodes.
    """
    from kschedctl.whatif.node_planning.node_type_catalog import NodeType, NodeTypeCatalog  # slow, and rarely needed

    specs = [pod.spec for pod in pods]
    pod_specs = msgspec.json.encode(specs).decode()
    workers = [node for node in nodes if not is_tainted_control_plane(node) and not is_fargate_node(node)]
    plain_workers = [node for node in workers if CONTROL_PLANE_ROLES.isdisjoint(node.metadata.labels)]
    # If taints reserve them all for other pods, an open control plane serves as the workers.
    if not all(_is_reserved(node, specs) for node in plain_workers):
        workers = plain_workers
    faults = shared_faults(nodes)
    workers = [node for node in workers if node.name not in faults]
    if not (names_accelerator(pod_specs) or '"resourceClaims"' in pod_specs):
        workers = [node for node in workers if not _has_accelerator(node)] or (workers if may_waste_devices else [])
    label_keys = {key for node in workers for key in node.metadata.labels} - {HOSTNAME, *TOPOLOGY_LABELS}
    selected_keys = sorted(key for key in label_keys if f'"{key}"' in pod_specs)
    nodes_by_kind: dict[object, list[Node]] = {}
    for node in sorted(workers, key=lambda node: (_amount(node, "cpu"), _amount(node, "memory"), node.name)):
        labels = node.metadata.labels
        amounts = [round(_amount(node, "cpu")), round(_amount(node, "memory") / 2**30)]
        if INSTANCE_TYPE in labels:
            # Machines of one type differ a little. But some distributions give all machines the same type.
            amounts = [round(log2(amount or 1)) for amount in amounts]
        size = (labels.get(INSTANCE_TYPE), *amounts)
        resources = frozenset(name for name in node.status.allocatable if "/" in name and _amount(node, name))
        kind = (node_pool(node), size, resources, lasting_taints(node), *map(labels.get, selected_keys))
        nodes_by_kind.setdefault(kind, []).append(node)
    # The smallest node stands for its kind, so that any of them would do.
    kinds = sorted(nodes_by_kind.values(), key=lambda kind_nodes: (-len(kind_nodes), kind_nodes[0].name))
    name_counts = Counter(_type_name(kind_nodes[0]) for kind_nodes in kinds)
    node_types = tuple(
        NodeType(
            name=name if name_counts[name := _type_name(kind_nodes[0])] == 1 else f"like-{kind_nodes[0].name}",
            like=kind_nodes[0].name,
            zones=tuple(sorted({zone for node in kind_nodes if (zone := node.metadata.labels.get(ZONE))})),
        )
        for kind_nodes in kinds
    )
    return NodeTypeCatalog(node_types, (Place(),) * len(node_types), priced=False)


def selectable_zones(nodes: Iterable[Node]) -> set[str]:
    """Return the zones of some nodes in which other nodes can be created too."""
    labels = (node.metadata.labels for node in nodes)
    return {
        zone for node_labels in labels if (zone := node_labels.get(ZONE)) and not is_fault_domain(node_labels, zone)
    }


def _is_reserved(node: Node, specs: Sequence[PodSpec]) -> bool:
    """Return whether there are pods, and a lasting taint keeps each of them off a node."""
    taints = [taint for taint in lasting_taints(node) if taint.is_hard]
    return bool(specs) and not any(all(is_tolerated(spec.tolerations, taint) for taint in taints) for spec in specs)


def _type_name(node: Node) -> str:
    return pool_or_instance_type(node) or f"like-{node.name}"


def _has_accelerator(node: Node) -> bool:
    return any(names_accelerator(name) and _amount(node, name) for name in node.status.allocatable)


def _amount(node: Node, resource: str) -> float:
    return parse_quantity(node.status.allocatable.get(resource, 0)).nano / 1e9


def one_node_of_each_type(
    settled: Simulator, offered: Sequence[NodeType] = (), *, among: Sequence[Node] = ()
) -> list[Callable[[ApiState], None]]:
    """Return the functions that each add a node of one type in one zone, for the `offered` types and the cluster's.

    With `among`, only those nodes stand for the cluster.
    """
    own_types = own_node_types(among or settled.api_state.nodes, (task.pod for task in settled.tasks)).shapes
    return [each.add_nodes_change(zone, 1).apply for each in (*offered, *own_types) for zone in each.zones or ("",)]
