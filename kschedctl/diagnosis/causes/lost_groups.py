"""Find the zones and pools that are failing or going away, so that no fix or plan adds a node to them.

For example, all nodes of pool workers-v1 are cordoned, and the nodes of workers-v2 are newer. The old pool is then
"retired", and new nodes belong in the new pool.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.cluster_autoscaler.detection import autoscaler_objects
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.nodes.node_group_members import GroupMatcher
from kschedctl.objects.nodes.node_pools import node_pool
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import ZONE
from kschedctl.simulation.nodes.node_edits import has_simulated_cordon
from kschedctl.simulation.recorded.zone_outages import failed_zones, zones_down_in
from kschedctl.simulation.session import Session
from kschedctl.whatif.node_planning.own_node_types import own_node_types, selectable_zones

if TYPE_CHECKING:
    from kschedctl.whatif.node_planning.node_type_catalog import NodeTypeCatalog


def zones_without_new_nodes(session: Session) -> set[str]:
    """Return the zones that are down, in the input or after the question's changes."""
    return failed_zones(session.cluster.nodes.objects) | zones_down_in(session.autoscaling.loaded)


def nodes_of_failing_groups(session: Session) -> set[str]:
    """Return the names of the nodes whose groups are in backoff. Resizing such a group by hand would fail too."""
    status = autoscaler_objects(session.autoscaling).status
    groups = status.node_groups if status else ()
    if not (failing_groups := {group.name for group in groups if group.backoff}):
        return set()
    matcher = GroupMatcher(group.name for group in groups)
    return {node.name for node in session.cluster.nodes.objects if matcher.group_for_node(node) in failing_groups}


def retired_pools(nodes: Sequence[Node]) -> dict[str, str]:
    """Map each fully cordoned pool to the newer pool that seems to replace it.

    All nodes of the replacement must be newer than all nodes of the cordoned pool. Among several such pools, the most
    similar name wins. A pool without a replacement is left out, because its cordons may be left over from maintenance.
    """
    cordoned_pools = _cordoned_pools(nodes)
    if cordoned_pools:
        # A pool that only the simulation has cordoned shows nothing about the real cluster.
        cordoned_pools &= {node_pool(node) for node in nodes if not has_simulated_cordon(node)}
    if not cordoned_pools:
        return {}
    creation_times = _creation_times_by_pool(nodes)
    open_pools = sorted(creation_times.keys() - cordoned_pools)
    replacements = {}
    for old_pool in sorted(cordoned_pools & creation_times.keys()):
        last_created = max(creation_times[old_pool])
        newer_pools = [pool for pool in open_pools if min(creation_times[pool]) > last_created]
        if newer_pools:
            replacements[old_pool] = get_close_matches(old_pool, newer_pools, n=1, cutoff=0)[0]
    return replacements


def _creation_times_by_pool(nodes: Sequence[Node]) -> dict[str, list[str]]:
    """Return the creation timestamps of each pool's nodes. Karpenter's nodes come and go, so they are left out."""
    creation_times: dict[str, list[str]] = {}
    for node in nodes:
        pool = node_pool(node)
        if pool and node.metadata.creation_timestamp and NODE_POOL not in node.metadata.labels:
            creation_times.setdefault(pool, []).append(node.metadata.creation_timestamp)
    return creation_times


def lasting_node_types(nodes: Sequence[Node], pods: Iterable[Pod]) -> NodeTypeCatalog:
    """Return a catalog of the cluster's existing node types, without failed zones and retired pools.

    A pool that replaces a retired pool is also offered in the retired pool's zones, where volumes may remain.
    """
    dead_zones = failed_zones(nodes)
    retired = retired_pools(nodes)
    nodes_in_live_zones = [node for node in nodes if node.metadata.labels.get(ZONE) not in dead_zones]
    catalog = own_node_types([node for node in nodes_in_live_zones if node_pool(node) not in retired], pods)
    pool_by_node = {node.name: node_pool(node) for node in nodes_in_live_zones}
    node_types = []
    for node_type in catalog.shapes:
        old_pools = {old for old, new in retired.items() if new == pool_by_node.get(node_type.like or "")}
        inherited_zones = selectable_zones(
            node for node in nodes_in_live_zones if pool_by_node[node.name] in old_pools
        )
        node_types.append(replace(node_type, zones=tuple(sorted({*node_type.zones, *inherited_zones}))))
    return replace(catalog, shapes=tuple(node_types))


def launchable_types(catalog: NodeTypeCatalog, session: Session) -> NodeTypeCatalog:
    """Return a user's node types without the zones that are down, and without copies of groups in backoff."""
    dead_zones = zones_without_new_nodes(session)
    nodes_in_backoff = nodes_of_failing_groups(session)
    node_by_name = {node.name: node for node in session.cluster.nodes.objects}
    node_types = []
    places = []
    for node_type, place in zip(catalog.shapes, catalog.places, strict=True):
        model_node = node_type.template or node_by_name.get(node_type.like)
        own_zone = model_node.metadata.labels.get(ZONE) if model_node else None
        if node_type.like in nodes_in_backoff or dead_zones.issuperset(node_type.zones or [own_zone]):
            continue
        node_types.append(replace(node_type, zones=tuple(zone for zone in node_type.zones if zone not in dead_zones)))
        places.append(place)
    return replace(catalog, shapes=tuple(node_types), places=tuple(places))


def _cordoned_pools(nodes: Sequence[Node]) -> set[str]:
    """Return the pools that have at least two nodes, all of them cordoned. One cordon says nothing about a pool."""
    cordon_counts = Counter(node_pool(node) for node in nodes if node.spec.unschedulable)
    if not cordon_counts:
        return set()
    open_pools = {node_pool(node) for node in nodes if not node.spec.unschedulable}
    if not open_pools:
        return set()  # The whole cluster is cordoned, which singles out no pool.
    return {pool for pool, count in cordon_counts.items() if pool and count > 1 and pool not in open_pools}
