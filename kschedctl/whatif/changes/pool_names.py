"""The names under which reports list node pools, and the way back from such a name to its nodes."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from kschedctl.errors import UsageError
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.node_group_members import GroupMatcher
from kschedctl.objects.node_pools import pool_or_instance_type
from kschedctl.objects.node_selection import did_you_mean
from kschedctl.objects.phrases import format_names
from kschedctl.objects.taint_roles import CONTROL_PLANE_ROLES
from kschedctl.objects.well_known import HOSTNAME, OS
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.nodes import lasting_taints
from kschedctl.whatif.changes.utilization import is_tainted_control_plane, unschedulable_reason
from kschedctl.workloads.controllers import is_recreated

UNNAMED_POOL: Final = "<none>"
_UNNAMED_POOL_ALIASES: Final = ("all nodes", "(no pool label)", "none")


def pool_members(api_state: ApiState, name: str) -> list[Node]:
    """Return the nodes of a pool, under any name that a report gives it. Nodes that changes have added are left out.

    Raises:
        UsageError: The pool was not found.
    """
    nodes = [node for node in api_state.nodes if api_state.loaded.find(Node, node.name)]
    pools = group_pairs((pool_or_instance_type(node) or "", node) for node in nodes)
    unnamed = pools.pop("", [])
    if name in pools:
        return pools[name]
    parts = _named_parts(api_state, nodes)
    in_parts = {node.name for members in parts.values() for node in members}
    workers = [node for node in unnamed if CONTROL_PLANE_ROLES.isdisjoint(node.metadata.labels)]
    pools = parts | pools
    if unnamed:
        pools[UNNAMED_POOL] = [node for node in workers if node.name not in in_parts] or workers or unnamed
    members = pools.get(UNNAMED_POOL if name in _UNNAMED_POOL_ALIASES else name) or _group_members(nodes, name)
    if not members:
        hint = f"The pools are {format_names(sorted(pools), 8)}." if pools else "The cluster has no nodes."
        raise UsageError(f"node pool {name!r} not found", hint=did_you_mean(name, sorted(pools)) or hint)
    return members


def _group_members(nodes: list[Node], name: str) -> list[Node]:
    """Return the nodes of a node group, under the name that Cluster Autoscaler has for it."""
    return list(filter(GroupMatcher([name]).group_for_node, nodes))


def _named_parts(api_state: ApiState, nodes: list[Node]) -> dict[str, list[Node]]:
    """Return the rows of the overview that have a name."""
    if api_state.session is None:
        return {}
    cluster = api_state.session.cluster
    part_by_node = {cluster.nodes.names[row]: name for name, rows in pool_rows(cluster) for row in rows}
    return group_pairs((part_by_node[node.name], node) for node in nodes if part_by_node.get(node.name))


def pool_rows(cluster: ClusterState) -> list[tuple[str, list[int]]]:
    """Return each set of nodes that the same ordinary pods can use, with its name. Both are sorted by name."""
    nodes = sorted(enumerate(cluster.nodes.objects), key=lambda item: item[1].name)
    rows_by_pool = group_pairs(
        (pool_or_instance_type(node) or "", row)
        for row, node in nodes
        if cluster.present.mask[row] and unschedulable_reason(node) is None and not is_tainted_control_plane(node)
    )
    return sorted(part for whole in rows_by_pool.items() for part in _parts(cluster, *whole))


def _parts(cluster: ClusterState, pool: str, rows: list[int]) -> Iterator[tuple[str, list[int]]]:
    """Split a pool by what keeps its pods from some of its nodes: taints, the OS, and the labels that all select."""
    records = (cluster.pods.records[pod] for row in rows for pod in cluster.usage.pods[row])
    selectors = [set(record.pod.spec.node_selector or ()) for record in records if is_recreated(record.pod)]
    keys = (set.intersection(*selectors) if selectors else set()) - {HOSTNAME} | {OS}
    traits = {}
    for row in rows:
        node = cluster.nodes.objects[row]
        labels = (f"{key}={value}" for key, value in node.metadata.labels.items() if key in keys)
        traits[row] = {*labels, *(str(taint) for taint in lasting_taints(node) if taint.is_hard)}
    common = set.intersection(*traits.values())
    for own, part in group_pairs((", ".join(sorted(traits[row] - common)), row) for row in rows).items():
        yield f"{pool} ({own})" if pool and own else pool or own, part
