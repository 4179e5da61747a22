"""Propose adding nodes for a pending pod, as copies of existing nodes that suit the pod.

For example, the pod's volume is in zone b, where pool `general` has no node. The candidate copies a node of that pool
with its DaemonSet pods, changes the zone label, and reads "Add 1 m5.large node to pool general in zone b".

The caller tests each candidate. A "row" is the index of a node in the node table, and a mask has one boolean per row.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.volumes.claims import claim_uses
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.topology import affinity_terms
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.diagnosis.causes.lost_groups import nodes_of_failing_groups, retired_pools, zones_without_new_nodes
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep
from kschedctl.diagnosis.causes.steps.context import FixContext
from kschedctl.diagnosis.causes.steps.kinds import FixKind, Risk
from kschedctl.objects.dra import ResourceSlice
from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.node import Node, is_unreachable
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.nodes.taint_roles import CONTROL_PLANE_ROLES
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import to_resource_units
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.text.phrases import plural
from kschedctl.objects.text.units import format_quantity, format_resource_amount
from kschedctl.objects.well_known import HOSTNAME, INSTANCE_TYPE, TOPOLOGY_LABELS, ZONE
from kschedctl.products.accelerators import names_accelerator
from kschedctl.whatif.changes.changes import AddNode
from kschedctl.whatif.node_planning.shared_faults import shared_faults
from kschedctl.whatif.own_nodes import is_system_node, own_nodes

_MAX_NODE_TYPES: Final = 4
_ZONE_SUFFIX: Final = re.compile(r"[a-z]{0,8}\d{0,3}$")
"""What differs between the zones of one region, as in `eu-west-1a`, `europe-west1-b` and `eastus-1`."""
_STORAGE_PLUGINS: Final = ("VolumeBinding", "VolumeZone")


class _NodeCopy(NamedTuple):
    """A new node's `template`, which is the existing node `source`, possibly with the labels of another location."""

    template: Node
    source: Node


def new_node_fixes(context: FixContext, closed_nodes: Collection[str] = ()) -> Iterator[CandidateStep]:
    """Yield a candidate with one new node for each of a few suitable types. The search later raises the count.

    `closed_nodes` names the nodes that the simulation takes out of service. No node is added in a zone that is
    evacuated in this way, or that is down.
    """
    if is_daemon_set_pod(context.record.pod):
        return
    nodes = context.cluster.nodes.objects
    node_rows = _suitable_rows(context, np.arange(len(nodes)))
    excluded_zones = set[str | None](zones_without_new_nodes(context.session))
    closed = [node for node in nodes if node.name in closed_nodes]
    if zone := evacuated_group([*closed, *(nodes[row] for row in node_rows)], closed_nodes, _zone):
        excluded_zones.add(zone)
    type_rows = _distinct_node_types(context, [row for row in node_rows if _zone(nodes[row]) not in excluded_zones])
    volume_labels = volume_topology(context)
    volume_conflict = _rejected_mask(context, *_STORAGE_PLUGINS)
    spreads_over_zones = needs_several_zones(context)
    mentions_zone = ZONE in str((context.spec.node_selector, context.spec.affinity))
    names_location = bool(spreads_over_zones or volume_labels or excluded_zones or mentions_zone)

    for row in type_rows[:_MAX_NODE_TYPES]:
        source = nodes[row]
        if volume_conflict[row] and volume_labels:
            copies = [_NodeCopy(_with_topology(source, volume_labels), source)]
        elif spreads_over_zones:
            copies = [_NodeCopy(node, node) for node in one_node_per_zone(source, (nodes[each] for each in type_rows))]
        else:
            copies = [_NodeCopy(source, source)]
        template = copies[0].template
        if _zone(template) not in excluded_zones and _pool_can_create(source, template):
            yield _add_nodes_step(context, copies, names_location, new_node_count=1)


def one_node_per_zone(source: Node, nodes: Iterable[Node]) -> list[Node]:
    """Return `source`, and then for each other zone a node with the same pool and cpu."""
    node_by_zone = {_zone(source): source}
    for node in nodes:
        has_same_cpu = node.status.allocatable.get("cpu") == source.status.allocatable.get("cpu")
        if has_same_cpu and node_pool(node) == node_pool(source):
            node_by_zone.setdefault(_zone(node), node)
    return list(node_by_zone.values())


def _pool_can_create(source: Node, template: Node) -> bool:
    """Return whether the pool of `source` could create `template`. A pool keeps its region and its label keys."""
    if template is source or node_pool(source) is None:
        return True
    regions = {_ZONE_SUFFIX.sub("", _zone(node) or "") for node in (source, template)}
    return template.metadata.labels.keys() == source.metadata.labels.keys() and len(regions) == 1


def evacuated_group(
    nodes: Sequence[Node], closed_nodes: Collection[str], group_of: Callable[[Node], str | None]
) -> str | None:
    """Return the zone or pool that the user is evidently vacating, if any. `group_of` gives a node's zone or pool.

    That is the case if the `closed_nodes` are exactly the `nodes` of one group. Closing a single node, or every node,
    shows no such intent.
    """
    closed_groups = {group_of(node) for node in nodes if node.name in closed_nodes}
    open_groups = {group_of(node) for node in nodes if node.name not in closed_nodes}
    if len(closed_nodes) < 2 or len(closed_groups) != 1 or not open_groups:
        return None
    return next(iter(closed_groups - open_groups), None)


def _zone(node: Node) -> str | None:
    return node.metadata.labels.get(ZONE)


def needs_several_zones(context: FixContext) -> bool:
    """Return whether the replicas may need new nodes in several zones."""
    spec = context.spec
    owner = context.pod.metadata.controller
    topology_keys = [
        constraint.topology_key
        for constraint in spec.topology_spread_constraints
        if constraint.when_unsatisfiable == "DoNotSchedule"
    ]
    topology_keys += [term.topology_key for term in spec.anti_affinity.required]
    return ZONE in topology_keys or bool(owner and owner.kind == "StatefulSet" and volume_topology(context))


def add_nodes_text(
    source_node: Node, new_node_count: int, *, continues: bool = False, lacks_pool: bool = False
) -> str:
    """Word the instruction to add copies of a node, such as "Add 2 m5.large nodes to pool general".

    With `continues`, the text follows another such instruction, so it has no capital letter and no second "Add".
    `lacks_pool` means that the node's Karpenter NodePool is not in the input.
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


def zone_phrase(zone: str) -> str:
    """Return a zone's name for a sentence. A short name such as `a` or `2` gets the prefix "zone"."""
    return zone if "-" in zone else f"zone {zone}"


def _size_text(node: Node) -> str:
    """Return a suffix such as " (4 cpu, 16Gi)", or an empty string if the node does not report both amounts."""
    amounts = node.status.capacity or node.status.allocatable
    if "cpu" not in amounts or "memory" not in amounts:
        return ""
    memory = format_resource_amount("memory", to_resource_units("memory", parse_quantity(amounts["memory"])))
    return f" ({format_quantity('cpu', amounts['cpu'])} cpu, {memory})"


def _add_nodes_step(
    context: FixContext, copies: list[_NodeCopy], names_location: bool, new_node_count: int
) -> CandidateStep:
    """Return the candidate that adds `new_node_count` nodes, taking the `copies` in turn.

    With `names_location`, the text also says where the nodes must be.
    """
    used_copies = copies[:new_node_count]
    nodes_per_copy, remainder = divmod(new_node_count, len(copies))
    additions = []
    locations = []
    for index, (template, source) in enumerate(used_copies):
        node_count = nodes_per_copy + 1 if index < remainder else nodes_per_copy
        labels = template.metadata.labels
        changed_labels = {key: value for key, value in labels.items() if source.metadata.labels.get(key) != value}
        additions.append(AddNode(node_count, source.name, labels=changed_labels, first=True))
        if location := _location_text(template, changed_labels):
            locations.append(location if node_count == new_node_count else f"{location} ({node_count})")

    first_source = copies[0].source
    lacks_pool = context.cluster.objects.find(NodePool, first_source.metadata.labels.get(NODE_POOL, "")) is None
    fix_text = add_nodes_text(first_source, new_node_count, lacks_pool=lacks_pool)
    if names_location and locations:
        fix_text += f" in {', '.join(locations)}"
    step = CandidateStep(
        FixKind.NEW_NODE,
        fix_text,
        explicit_changes=tuple(additions),
        dedup_key="shape",
        with_node_count=partial(_add_nodes_step, context, copies, names_location),
    )
    if warning := _trade_off_warning(context, used_copies):
        return replace(step, cost_factor=2, risk=Risk.TRADE_OFF, consequence=warning)
    if locations and volume_topology(context):
        return replace(step, consequence="That adds cost. The pod's volumes require that location.")
    return step


def _location_text(template: Node, changed_labels: Mapping[str, str]) -> str:
    """Say where a new node must be: in its zone, or with other labels if only these differ from the copied node."""
    if changed_labels and ZONE not in changed_labels:
        return " and ".join(f"{key}={value}" for key, value in changed_labels.items())
    zone = _zone(template)
    return zone_phrase(zone) if zone else ""


def _trade_off_warning(context: FixContext, copies: Sequence[_NodeCopy]) -> str:
    """Return a warning if the new nodes may be unavailable or expensive, or else an empty string."""
    healthy_zones = _healthy_zones(context)
    for copy in copies:
        zone = _zone(copy.template)
        if zone and zone not in healthy_zones:
            return f"That works only if zone {zone} is available."
    return "Nodes with these devices can be expensive." if _needs_devices(context) else ""


def _healthy_zones(context: FixContext) -> set[str | None]:
    """Return the zones that have at least one reachable node."""
    return {_zone(node) for node in context.nodes if not is_unreachable(node)}


def _needs_devices(context: FixContext) -> bool:
    return bool(context.spec.resource_claims) or any(map(names_accelerator, context.requests))


def add_nodes_like(
    context: FixContext, node_rows: Ints, new_node_count: int, text_suffix: str
) -> CandidateStep | None:
    """Return the candidate that adds copies of the best node type among `node_rows`, or None if no type suits."""
    type_rows = _distinct_node_types(context, _suitable_rows(context, node_rows))
    if not type_rows:
        return None
    source_node = context.cluster.nodes.objects[type_rows[0]]
    step = _add_nodes_step(context, [_NodeCopy(source_node, source_node)], False, new_node_count)
    return replace(step, text=step.text + text_suffix, cost_factor=new_node_count, with_node_count=None)


def _suitable_rows(context: FixContext, node_rows: Ints) -> list[int]:
    """Return the `node_rows` that are worth copying and large enough, starting with those that the pod nearly fits."""
    nodes = context.cluster.nodes.objects
    names = {node.name for node in nodes_to_copy(context)}
    suitable_mask = np.array([node.name in names for node in nodes], bool)
    for resource, requested_amount in context.requests.items():
        suitable_mask &= context.allocatable(resource) >= requested_amount
    suitable_rows = node_rows[suitable_mask[node_rows]]

    # Each failed filter counts 1. A shortage counts less, because a new node starts empty.
    filter_masks = [mask for plugin, mask in context.rejected_by_plugin.items() if plugin != "NodeResourcesFit"]
    distance_from_fit = sum(filter_masks) + context.shortfall() / 2
    closest_first = distance_from_fit[suitable_rows].argsort(kind="stable")
    return [int(row) for row in suitable_rows[closest_first]]


def nodes_to_copy(context: FixContext) -> list[Node]:
    """Return the nodes that are meant for the pod, have no accelerator that it would waste, and can be multiplied."""
    excluded_names = _nodes_not_to_copy(context)
    if not _needs_devices(context):
        node_names = context.cluster.nodes.names
        excluded_names.update(node_names[row] for row in np.flatnonzero(_accelerator_mask(context)))
    return [node for node in _own_workers(context) if node.name not in excluded_names]


def _nodes_not_to_copy(context: FixContext) -> set[str]:
    """Return the names of the nodes whose copies would fail, or whose pool is retired or is Karpenter's to grow."""
    nodes = context.cluster.nodes.objects
    names = nodes_of_failing_groups(context.session).union(shared_faults(nodes))
    if context.cluster.objects.has_any(NodePool):  # A trial with the autoscaler shows what a NodePool would create.
        names.update(node.name for node in nodes if NODE_POOL in node.metadata.labels)
    if retired := retired_pools(nodes):
        names.update(node.name for node in nodes if node_pool(node) in retired)
    return names


def _accelerator_mask(context: FixContext) -> Mask:
    """Return the mask of nodes that offer an accelerator, in a ResourceSlice or as an extended resource."""
    nodes = context.cluster.nodes.objects
    slice_specs = (resource_slice.spec for resource_slice in context.cluster.objects.all(ResourceSlice).values())
    names_with_slice = {spec.node_name for spec in slice_specs if names_accelerator(spec.driver)}
    mask = np.array([node.name in names_with_slice for node in nodes], bool)
    resources = {resource for node in nodes for resource in node.status.allocatable}
    for resource in filter(names_accelerator, resources):
        mask |= context.allocatable(resource) != 0
    return mask


def _own_workers(context: FixContext) -> list[Node]:
    """Return the worker nodes that the pod is meant for. Volumes are ignored, because a copy can go to their zone.

    A control plane node counts only if it is open to all pods, and the pod has no other nodes.
    """
    pod_without_volumes = Pod(metadata=context.pod.metadata, spec=replace(context.spec, volumes=()))
    nodes = own_nodes(pod_without_volumes, context.nodes, context.cluster.objects.find).nodes
    # A copy loses only the taints of the node controller, and not one that a faulty agent has left.
    nodes = [
        node
        for node in nodes
        if all(taint.key.startswith("node.kubernetes.io/") for taint in context.untolerated_taints(node))
    ]
    workers = [node for node in nodes if CONTROL_PLANE_ROLES.isdisjoint(node.metadata.labels)]
    return workers or [node for node in nodes if not is_system_node(node)]


def _distinct_node_types(context: FixContext, node_rows: list[int]) -> list[int]:
    """Return one of `node_rows` for each node type. Types in a suitable location come first, and then small types.

    Nodes are of one type if they have the same allocatable amounts and fail the same placement rules. If the replicas
    spread over zones, the zone must be the same too.
    """
    volume_conflict = _rejected_mask(context, *_STORAGE_PLUGINS)
    affinity_mismatch = _rejected_mask(context, "NodeAffinity")
    spread_conflict = _rejected_mask(context, "PodTopologySpread", "InterPodAffinity")
    spreads_over_zones = needs_several_zones(context)
    first_row_by_type = dict[object, int]()
    for row in node_rows:
        node = context.cluster.nodes.objects[row]
        allocatable_amounts = tuple(sorted(node.status.allocatable.items(), key=str))
        conflicts = (affinity_mismatch[row], volume_conflict[row], spread_conflict[row])
        zone = _zone(node) if spreads_over_zones else None
        first_row_by_type.setdefault((allocatable_amounts, zone, conflicts), row)
    allocatable_cpu = context.allocatable("cpu")
    ordered_rows = sorted(
        first_row_by_type.values(), key=lambda row: (volume_conflict[row], spread_conflict[row], allocatable_cpu[row])
    )
    # DaemonSet pods may leave too little on the small types, so the largest is always among those tried.
    largest_type_row = sorted(ordered_rows, key=lambda row: -allocatable_cpu[row])[:1]
    return list(dict.fromkeys([*ordered_rows[: _MAX_NODE_TYPES - 1], *largest_type_row, *ordered_rows]))


def _rejected_mask(context: FixContext, *plugins: str) -> Mask:
    """Return the mask of nodes that any of the plugins rejects."""
    empty_mask = np.zeros(context.cluster.nodes.count, bool)
    return np.asarray(np.any([context.rejected_by_plugin.get(plugin, empty_mask) for plugin in plugins], axis=0))


def volume_topology(context: FixContext) -> Mapping[str, str]:
    """Return the labels that a new node needs to reach the pod's bound volumes, from the first term of each PV.

    The result is empty if a volume is on one host, uses an operator other than In, or contradicts another volume.
    """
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
            chosen_value = labels.setdefault(requirement.key, requirement.values[0])
            if chosen_value not in requirement.values:
                return {}
    return labels


def _with_topology(node: Node, topology: Mapping[str, str]) -> Node:
    """Return a copy of `node` with the labels in `topology`.

    A CSI driver may have its own zone label. If that label changes, a standard label with the same value follows.
    """
    old_labels = node.metadata.labels
    new_value_by_old = {old_labels[key]: value for key, value in topology.items() if key in old_labels}
    labels = {
        key: new_value_by_old.get(value, value) if key in TOPOLOGY_LABELS else value
        for key, value in old_labels.items()
    }
    return replace(node, metadata=replace(node.metadata, labels=labels | dict(topology)))
