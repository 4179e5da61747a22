"""Fixes that add copies of existing nodes."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.causes.nodes.taint_fixes import untolerated_taints
from kschedctl.causes.pools.lost_groups import nodes_of_failing_groups, retired_pools, zones_without_new_nodes
from kschedctl.causes.steps.candidate import CandidateStep
from kschedctl.causes.steps.context import FixContext
from kschedctl.causes.steps.edits import ObjectCreation
from kschedctl.causes.steps.kinds import FixKind, Risk
from kschedctl.objects.apps import DaemonSet
from kschedctl.objects.dra import ResourceSlice
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.node import Node
from kschedctl.objects.node_pools import node_pool
from kschedctl.objects.phrases import plural
from kschedctl.objects.pod import Pod
from kschedctl.objects.pod_requests import to_resource_units
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.storage import CsiNode
from kschedctl.objects.taint_roles import CONTROL_PLANE_ROLES
from kschedctl.objects.units import format_quantity, format_resource_amount
from kschedctl.objects.well_known import HOSTNAME, INSTANCE_TYPE, TOPOLOGY_LABELS, UNREACHABLE_TAINT, ZONE
from kschedctl.products.accelerators import names_accelerator
from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.volumes.claims import claim_uses
from kschedctl.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.scheduler.volumes.topology import affinity_terms
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.nodes import add_nodes
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.node_planning.shared_faults import shared_faults
from kschedctl.whatif.own_nodes import is_system_node, own_nodes
from kschedctl.workloads.controllers import is_daemon_set_pod

_MAX_NODE_TYPES: Final = 4
_ZONE_SUFFIX: Final = re.compile(r"[a-z]{0,8}\d{0,3}$")
"""What differs between the zones of one region, as in `eu-west-1a`, `europe-west1-b` and `eastus-1`."""
_STORAGE_PLUGINS: Final = ("VolumeBinding", "VolumeZone")


def new_node_fixes(context: FixContext, closed_nodes: Collection[str] = ()) -> Iterator[CandidateStep]:
    """Add one node of each suitable type. Verification raises the count to cover all replicas.

    None is added in a zone that has failed or is being evacuated: it has all the `closed_nodes` nodes, and no other
    suitable one.
    """
    if is_daemon_set_pod(context.record.pod):
        return
    nodes = context.cluster.nodes.objects
    spec = context.spec
    node_rows = _suitable_rows(context, np.arange(len(nodes)))
    evacuated_zones = _evacuated_zones(nodes, node_rows, closed_nodes) | zones_without_new_nodes(context.session)
    type_rows = _distinct_node_types(context, [row for row in node_rows if _zone(nodes[row]) not in evacuated_zones])
    topology = _volume_topology(context)
    volume_conflict = _rejected_mask(context, *_STORAGE_PLUGINS)
    spreads_over_zones = _spreads_over_zones(context)
    is_zonal = (
        spreads_over_zones or bool(topology or evacuated_zones) or ZONE in str((spec.node_selector, spec.affinity))
    )
    for row in type_rows[:_MAX_NODE_TYPES]:
        source_node = nodes[row]
        needs_other_zone = volume_conflict[row] and topology
        template = _with_topology(source_node, topology) if needs_other_zone else source_node
        templates = {_zone(template): (template, source_node)}
        for node in (nodes[other_row] for other_row in type_rows if spreads_over_zones and not needs_other_zone):
            if (
                len(
                    {
                        (node_pool(compared_node), compared_node.status.allocatable.get("cpu"))
                        for compared_node in (node, source_node)
                    }
                )
                == 1
            ):
                templates.setdefault(_zone(node), (node, node))
        if _zone(template) not in evacuated_zones and _is_within_reach(source_node, template):
            yield _add_nodes_step(context, list(templates.values()), is_zonal, 1)


def _is_within_reach(source: Node, template: Node) -> bool:
    """Return whether a pool could create a node there. Its nodes gain no label, and stay in their region."""
    if template is source or node_pool(source) is None:
        return True
    regions = {_ZONE_SUFFIX.sub("", _zone(node) or "") for node in (source, template)}
    return template.metadata.labels.keys() == source.metadata.labels.keys() and len(regions) == 1


def _evacuated_zones(nodes: Sequence[Node], suitable: Iterable[int], closed: Collection[str]) -> set[str | None]:
    closed_zones = {_zone(node) for node in nodes if node.name in closed}
    open_zones = {_zone(nodes[row]) for row in suitable if nodes[row].name not in closed}
    return closed_zones - open_zones if open_zones and len(closed_zones) == 1 < len(closed) else set()


def _zone(node: Node) -> str | None:
    return node.metadata.labels.get(ZONE)


def _spreads_over_zones(context: FixContext) -> bool:
    """Return whether the replicas may need new nodes in several zones."""
    spec = context.spec
    owner = context.pod.metadata.controller
    anti_affinity = spec.affinity.pod_anti_affinity if spec.affinity else None
    topology_keys = [
        constraint.topology_key
        for constraint in spec.topology_spread_constraints
        if constraint.when_unsatisfiable == "DoNotSchedule"
    ]
    topology_keys += [term.topology_key for term in (anti_affinity.required if anti_affinity else ())]
    return ZONE in topology_keys or bool(owner and owner.kind == "StatefulSet" and _volume_topology(context))


def add_nodes_text(
    source_node: Node, new_node_count: int, *, continues: bool = False, lacks_pool: bool = False
) -> str:
    """Word the instruction to add copies of a node.

    It `continues` a sentence that adds others. `lacks_pool` says that the input has no NodePool for the node.
    """
    add, check = ("", "check") if continues else ("Add ", "Check")
    pool = node_pool(source_node)
    instance_type = source_node.metadata.labels.get(INSTANCE_TYPE)
    size = "" if instance_type else _size_text(source_node)
    nodes_text = plural(new_node_count, f"{instance_type} node" if instance_type else "node")
    if pool is None:
        return f"{add}{nodes_text} like {source_node.name}{size}"
    if karpenter_pool := source_node.metadata.labels.get(NODE_POOL):  # a NodePool has no size to raise by hand
        if lacks_pool:
            create = "recreate" if continues else "Recreate"
            recreation = f"{create} NodePool {karpenter_pool} if it was deleted"
            return f"{recreation}, with limits that let Karpenter add {nodes_text}"
        return f"{check} that the limits and requirements of NodePool {karpenter_pool} let Karpenter add {nodes_text}"
    return f"{add}{nodes_text} to pool {pool}{size}"


def _lacks_pool(context: FixContext, node: Node) -> bool:
    return context.cluster.objects.find(NodePool, node.metadata.labels.get(NODE_POOL, "")) is None


def zone_phrase(zone: str) -> str:
    """Name a zone, with that word if a name such as `a` or `2` would not be understood alone."""
    return zone if "-" in zone else f"zone {zone}"


def _size_text(node: Node) -> str:
    amounts = node.status.capacity or node.status.allocatable
    if "cpu" not in amounts or "memory" not in amounts:
        return ""
    memory = format_resource_amount("memory", to_resource_units("memory", parse_quantity(amounts["memory"])))
    return f" ({format_quantity('cpu', amounts['cpu'])} cpu, {memory})"


def _add_nodes_step(
    context: FixContext, templates: list[tuple[Node, Node]], is_zonal: bool, new_node_count: int
) -> CandidateStep:
    """Add nodes round-robin from `templates`, each a new node and the existing node that it copies."""
    edits = []
    additions = []
    locations = []
    for index, (template, source_node) in enumerate(templates[:new_node_count]):
        node_count = len(range(index, new_node_count, len(templates)))
        labels = template.metadata.labels
        edits.append(ObjectCreation(_new_node_objects(context, template, source_node, node_count)))
        changed_labels = {key: value for key, value in labels.items() if source_node.metadata.labels.get(key) != value}
        additions.append(AddNode(node_count, source_node.name, labels=changed_labels, first=True))
        labels_text = " and ".join(f"{label_key}={label_value}" for label_key, label_value in changed_labels.items())
        location = labels.get(ZONE) if ZONE in changed_labels or not changed_labels else labels_text
        if location:
            location = zone_phrase(location) if location == labels.get(ZONE) else location
            locations.append(location if node_count == new_node_count else f"{location} ({node_count})")
    fix_text = add_nodes_text(templates[0][1], new_node_count, lacks_pool=_lacks_pool(context, templates[0][1]))
    if is_zonal and locations:
        fix_text += f" in {', '.join(locations)}"
    step = CandidateStep(
        FixKind.NEW_NODE,
        fix_text,
        tuple(edits),
        explicit_changes=tuple(additions),
        dedup_key="shape",
        with_node_count=partial(_add_nodes_step, context, templates, is_zonal),
    )
    healthy_zones = _healthy_zones(context)
    zones = [_zone(template) for template, _ in templates[:new_node_count]]
    if doubtful_zones := [zone for zone in zones if zone and zone not in healthy_zones]:
        return replace(
            step,
            cost_factor=2,
            risk=Risk.TRADE_OFF,
            consequence=f"That works only if zone {doubtful_zones[0]} is available.",
        )
    if _needs_devices(context):
        return replace(
            step, cost_factor=2, risk=Risk.TRADE_OFF, consequence="Nodes with these devices can be expensive."
        )
    if locations and _volume_topology(context):
        return replace(step, consequence="That adds cost. The pod's volumes require that location.")
    return step


def _healthy_zones(context: FixContext) -> set[str | None]:
    return {_zone(node) for node in context.nodes if all(taint.key != UNREACHABLE_TAINT for taint in node.spec.taints)}


def _needs_devices(context: FixContext) -> bool:
    return bool(context.spec.resource_claims) or any(map(names_accelerator, context.requests))


def add_nodes_like(
    context: FixContext, node_rows: Ints, new_node_count: int, text_suffix: str
) -> CandidateStep | None:
    """Add nodes of the smallest suitable type among `node_rows`. `text_suffix` is appended to the text."""
    type_rows = _distinct_node_types(context, _suitable_rows(context, node_rows))
    if not type_rows:
        return None
    source_node = context.cluster.nodes.objects[type_rows[0]]
    node_creation = ObjectCreation(_new_node_objects(context, source_node, source_node, new_node_count))
    return CandidateStep(
        FixKind.NEW_NODE,
        add_nodes_text(source_node, new_node_count, lacks_pool=_lacks_pool(context, source_node)) + text_suffix,
        (node_creation,),
        cost_factor=new_node_count,
        explicit_changes=(AddNode(new_node_count, source_node.name, first=True),),
        dedup_key="shape",
    )


def _suitable_rows(context: FixContext, node_rows: Ints) -> list[int]:
    """Return the worker nodes whose copies the pod could use without wasting a GPU, closest first."""
    cluster = context.cluster
    nodes = context.cluster.nodes.objects
    own_workers = {node.name for node in _own_workers(context)}
    suitable_mask = np.array([node.name in own_workers for node in nodes], bool)
    for name, requested_amount in context.requests.items():
        suitable_mask &= context.allocatable(name) >= requested_amount
    if not _needs_devices(context):
        for name in filter(names_accelerator, {name for node in nodes for name in node.status.allocatable}):
            suitable_mask &= context.allocatable(name) == 0
        slice_specs = (resource_slice.spec for resource_slice in cluster.objects.all(ResourceSlice).values())
        gpu_node_names = {spec.node_name for spec in slice_specs if names_accelerator(spec.driver)}
        suitable_mask &= np.array([node.name not in gpu_node_names for node in nodes], bool)
    if cluster.objects.has_any(NodePool):  # a trial with the autoscaler shows what those pools would create
        suitable_mask &= np.array([NODE_POOL not in node.metadata.labels for node in nodes], bool)
    if retired := retired_pools(nodes):
        suitable_mask &= np.array([node_pool(node) not in retired for node in nodes], bool)
    if failing := nodes_of_failing_groups(context.session).union(shared_faults(nodes)):
        suitable_mask &= np.array([node.name not in failing for node in nodes], bool)
    constraint_masks = [mask for name, mask in context.rejected_by_plugin.items() if name != "NodeResourcesFit"]
    node_rows = node_rows[suitable_mask[node_rows]]
    distance_from_fit = sum(constraint_masks) + context.shortfall() / 2
    return [int(row) for row in node_rows[distance_from_fit[node_rows].argsort(kind="stable")]]


def _own_workers(context: FixContext) -> list[Node]:
    """Return the pod's own nodes in any zone, since a copy can be created where its volumes are.

    A control plane node counts only if it is open to all pods, and the pod has no other nodes.
    """
    pod = Pod(metadata=context.pod.metadata, spec=replace(context.spec, volumes=()))
    nodes = own_nodes(pod, context.nodes, context.cluster.objects.find).nodes
    # A copy loses only the taints of the node controller, and not one that a faulty agent has left.
    nodes = [
        node
        for node in nodes
        if all(taint.key.startswith("node.kubernetes.io/") for taint in untolerated_taints(context, node))
    ]
    workers = [node for node in nodes if CONTROL_PLANE_ROLES.isdisjoint(node.metadata.labels)]
    return workers or [node for node in nodes if not is_system_node(node)]


def _distinct_node_types(context: FixContext, node_rows: list[int]) -> list[int]:
    """Return one row per node type: first those in a suitable location, then the smallest."""
    volume_conflict = _rejected_mask(context, *_STORAGE_PLUGINS)
    affinity_mismatch = _rejected_mask(context, "NodeAffinity")
    spread_conflict = _rejected_mask(context, "PodTopologySpread", "InterPodAffinity")
    spreads_over_zones = _spreads_over_zones(context)
    type_rows = dict[object, int]()
    for row in node_rows:
        node = context.cluster.nodes.objects[row]
        allocatable_amounts = tuple(sorted(node.status.allocatable.items(), key=str))
        conflicts = (affinity_mismatch[row], volume_conflict[row], spread_conflict[row])
        type_rows.setdefault((allocatable_amounts, spreads_over_zones and _zone(node), conflicts), row)
    allocatable_cpu = context.allocatable("cpu")
    ordered_rows = sorted(
        type_rows.values(), key=lambda row: (volume_conflict[row], spread_conflict[row], allocatable_cpu[row])
    )
    # DaemonSet pods may leave too little on the small types, so the largest is always among those tried.
    largest_type_row = sorted(ordered_rows, key=lambda row: -allocatable_cpu[row])[:1]
    return list(dict.fromkeys([*ordered_rows[: _MAX_NODE_TYPES - 1], *largest_type_row, *ordered_rows]))


def _rejected_mask(context: FixContext, *plugins: str) -> Mask:
    """Return the mask of nodes that any of the plugins rejects."""
    empty_mask = np.zeros(context.cluster.nodes.count, bool)
    return np.asarray(np.any([context.rejected_by_plugin.get(plugin, empty_mask) for plugin in plugins], axis=0))


def _volume_topology(context: FixContext) -> Mapping[str, str]:
    """Return the node labels that the pod's bound volumes require, if a new node can have them."""
    catalog = ClusterStorage.of(context.cluster).catalog
    labels: dict[str, str] = {}
    for claim_use in claim_uses(context.pod):
        claim = catalog.claims.get(claim_use.key)
        volume = catalog.volumes.get(claim.spec.volume_name) if claim is not None else None
        affinity = volume.spec.node_affinity if volume is not None else None
        terms = affinity_terms(affinity.required) if affinity is not None else ()
        for requirement in terms[0] if terms else ():
            if requirement.operator != "In" or requirement.key == HOSTNAME:
                return {}
            if labels.setdefault(requirement.key, requirement.values[0]) not in requirement.values:
                return {}
    return labels


def _with_topology(node: Node, topology: Mapping[str, str]) -> Node:
    """Copy a node to another location, keeping its zone and region consistent with the driver's labels."""
    old_labels = node.metadata.labels
    new_value_by_old = {old_labels[key]: value for key, value in topology.items() if key in old_labels}
    labels = {
        key: new_value_by_old.get(value, value) if key in TOPOLOGY_LABELS else value
        for key, value in old_labels.items()
    }
    return replace(node, metadata=replace(node.metadata, labels=labels | dict(topology)))


def _new_node_objects(
    context: FixContext, template: Node, source_node: Node, new_node_count: int
) -> tuple[Node | Pod | CsiNode | ResourceSlice, ...]:
    """Build new nodes with the DaemonSet pods, CSI drivers and devices of `source_node`."""
    cluster = context.cluster
    row = cluster.nodes.row_of[source_node.name]
    node_pods = [cluster.pods.records[pod_id].pod.source for pod_id in cluster.usage.pods[row]]
    nodes = list(cluster.nodes.objects)
    related_objects = [*cluster.objects.all(DaemonSet).values(), *cluster.objects.all(ResourceSlice).values()]
    csi_node = cluster.objects.find(CsiNode, source_node.name)
    api_state = ApiState([*nodes, *filter(None, node_pods), *related_objects, *filter(None, [csi_node])])
    existing_ids = {id(obj) for obj in api_state.objects}
    add_nodes(api_state, template, new_node_count, source_node)
    return tuple(obj for obj in api_state.objects if id(obj) not in existing_ids)  # type: ignore[misc]
