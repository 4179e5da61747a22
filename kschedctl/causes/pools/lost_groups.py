"""The zones and pools that the input shows to be failing or going away. No fix adds a node to them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.autoscaling.cluster_autoscaler.detection import autoscaler_objects
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.node import Node
from kschedctl.objects.node_pools import node_pool
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import ZONE
from kschedctl.simulation.node_edits import has_simulated_cordon
from kschedctl.simulation.session import Session
from kschedctl.simulation.zone_outages import failed_zones, zones_down_in
from kschedctl.whatif.node_planning.own_node_types import own_node_types, selectable_zones

if TYPE_CHECKING:
    from kschedctl.whatif.node_planning.node_type_catalog import NodeTypeCatalog


def zones_without_new_nodes(session: Session) -> set[str]:
    """Return the zones that are down, in the input or after the question's changes."""
    return failed_zones(session.cluster.nodes.objects) | zones_down_in(session.autoscaling.loaded)


def nodes_of_failing_groups(session: Session) -> set[str]:
    """Return the nodes of the groups that are in backoff. A resize by hand would fail as the autoscaler's has."""
    status = autoscaler_objects(session.autoscaling).status
    groups = status.node_groups if status else ()
    if not (failing := {group.name for group in groups if group.backoff}):
        return set()
    from kschedctl.objects.node_group_members import GroupMatcher  # few clusters have a group in backoff

    matcher = GroupMatcher(group.name for group in groups)
    return {node.name for node in session.cluster.nodes.objects if matcher.group_for_node(node) in failing}


def retired_pools(nodes: Sequence[Node]) -> dict[str, str]:
    """Map each pool whose nodes are all cordoned, some already in the input, to the newer pool that replaces it.

    Without such a pool, the cordons may be left over from maintenance.
    """
    pools = _cordoned_pools(nodes)
    pools &= {node_pool(node) for node in nodes if pools and not has_simulated_cordon(node)}
    if not pools:
        return {}
    created: dict[str, list[str]] = {}
    for node in nodes:
        if (pool := node_pool(node)) and node.metadata.creation_timestamp and NODE_POOL not in node.metadata.labels:
            created.setdefault(pool, []).append(node.metadata.creation_timestamp)
    open_pools = [pool for pool in sorted(created) if pool not in pools]
    successors = {}
    for pool in sorted(pools & created.keys()):
        newer = [other for other in open_pools if min(created[other]) > max(created[pool])]
        for successor in get_close_matches(pool, newer, 1, 0):
            successors[pool] = successor
    return successors


def lasting_node_types(nodes: Sequence[Node], pods: Iterable[Pod]) -> NodeTypeCatalog:
    """Return the cluster's own node types outside such zones and pools. A pool gains the zones of one it replaces."""
    failed = failed_zones(nodes)
    retired = retired_pools(nodes)
    healthy = [node for node in nodes if node.metadata.labels.get(ZONE) not in failed]
    catalog = own_node_types([node for node in healthy if node_pool(node) not in retired], pods)
    pool_of = {node.name: node_pool(node) for node in healthy}
    node_types = []
    for node_type in catalog.shapes:
        old_pools = {old for old, new in retired.items() if new == pool_of.get(node_type.like or "")}
        zones = selectable_zones(node for node in healthy if pool_of[node.name] in old_pools)
        node_types.append(replace(node_type, zones=tuple(sorted({*node_type.zones, *zones}))))
    return replace(catalog, shapes=tuple(node_types))


def launchable_types(catalog: NodeTypeCatalog, session: Session) -> NodeTypeCatalog:
    """Return a user's node types without the zones that are down, and without copies of groups in backoff."""
    dead_zones = zones_without_new_nodes(session)
    failing = nodes_of_failing_groups(session)
    nodes = {node.name: node for node in session.cluster.nodes.objects}
    node_types = []
    places = []
    for node_type, place in zip(catalog.shapes, catalog.places, strict=True):
        model = node_type.template or nodes.get(node_type.like)
        own_zone = model.metadata.labels.get(ZONE) if model else None
        if node_type.like in failing or dead_zones.issuperset(node_type.zones or [own_zone]):
            continue
        node_types.append(replace(node_type, zones=tuple(zone for zone in node_type.zones if zone not in dead_zones)))
        places.append(place)
    return replace(catalog, shapes=tuple(node_types), places=tuple(places))


def _cordoned_pools(nodes: Sequence[Node]) -> set[str]:
    """Return the pools whose nodes are all cordoned. One node says nothing about its pool, and nor do all nodes."""
    counts = Counter(node_pool(node) for node in nodes if node.spec.unschedulable)
    open_pools = {node_pool(node) for node in nodes if not node.spec.unschedulable} if counts else set()
    return {pool for pool, count in counts.items() if pool and count > 1 and open_pools and pool not in open_pools}
