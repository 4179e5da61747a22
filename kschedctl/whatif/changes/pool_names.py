"""The names under which reports list node pools, and the way back from such a name to its nodes."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Final

import numpy as np

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.workloads.controllers import is_recreated
from kschedctl.errors import UsageError
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_group_members import GroupMatcher
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.objects.nodes.node_selection import did_you_mean
from kschedctl.objects.nodes.taint_roles import CONTROL_PLANE_ROLES
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.well_known import HOSTNAME, OS
from kschedctl.simulation.nodes.lifecycle import lasting_taints
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.changes.utilization import is_tainted_control_plane, unschedulable_reason

UNNAMED_POOL: Final = "<none>"
_ROLE_PREFIX: Final = "node-role.kubernetes.io/"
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
    parts = dict(_pool_parts(nodes, lambda node: api_state.pods_on([node.name])))
    name = next((part or UNNAMED_POOL for part, role in pool_roles(parts).items() if role == name), name)
    parts.pop("", None)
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


def pool_roles(pools: Mapping[str, Sequence[Node]]) -> dict[str, str]:
    """Return the node role that can stand for each pool without a label: one that only its nodes have, and all do."""
    labeled = ((key, node) for nodes in pools.values() for node in nodes for key in node.metadata.labels)
    holders = group_pairs((key, node) for key, node in labeled if key.startswith(_ROLE_PREFIX))
    return {
        name: role
        for key in sorted(holders.keys() - CONTROL_PLANE_ROLES)
        if (role := key.removeprefix(_ROLE_PREFIX)) not in pools
        for name, nodes in pools.items()
        if holders[key] == nodes and not pool_or_instance_type(nodes[0])
    }


def _group_members(nodes: list[Node], name: str) -> list[Node]:
    """Return the nodes of a node group, under the name that Cluster Autoscaler has for it."""
    return list(filter(GroupMatcher([name]).group_for_node, nodes))


def pool_rows(cluster: ClusterState, among: Iterable[int] | None = None) -> list[tuple[str, list[int]]]:
    """Return each set of nodes that the same ordinary pods can use, with its name. Both are sorted by name."""
    row_of = cluster.nodes.row_of

    def pods_on(node: Node) -> list[AdmittedPod]:
        return [cluster.pods.records[pod].pod for pod in cluster.usage.pods[row_of[node.name]]]

    rows = range(len(cluster.nodes.objects)) if among is None else among
    nodes = [cluster.nodes.objects[row] for row in rows if cluster.present.mask[row]]
    return sorted((name, [row_of[node.name] for node in part]) for name, part in _pool_parts(nodes, pods_on))


def _pool_parts(
    nodes: list[Node], pods_on: Callable[[Node], Iterable[Pod | AdmittedPod]]
) -> Iterator[tuple[str, list[Node]]]:
    """Split each pool by what keeps its pods from some nodes: taints, the OS, and the labels that all select."""
    workers = [node for node in nodes if unschedulable_reason(node) is None and not is_tainted_control_plane(node)]
    workers.sort(key=lambda node: node.name)
    for pool, members in group_pairs((pool_or_instance_type(node) or "", node) for node in workers).items():
        pods = (pod for node in members for pod in pods_on(node))
        selectors = [set(pod.spec.node_selector or ()) for pod in pods if is_recreated(pod)]
        keys = (set.intersection(*selectors) if selectors else set()) - {HOSTNAME} | {OS}
        traits = {node.name: _traits(node, keys) for node in members}
        common = set.intersection(*traits.values())
        parts = group_pairs((", ".join(sorted(traits[node.name] - common)), node) for node in members)
        for own, part in parts.items():
            yield f"{pool} ({own})" if pool and own else pool or own, part


def _traits(node: Node, label_keys: set[str]) -> set[str]:
    labels = (f"{key}={value}" for key, value in node.metadata.labels.items() if key in label_keys)
    return {*labels, *(str(taint) for taint in lasting_taints(node) if taint.is_hard)}


def worst_first(cluster: ClusterState, rows: Sequence[int]) -> list[int]:
    """Sort nodes by size, and then by their largest pod, which is the hardest to reschedule."""
    largest_node = np.maximum(cluster.nodes.allocatable[rows].max(axis=0), 1)

    def weight(row: int) -> tuple[float, float]:
        requests = cluster.pods.classes.requests[cluster.pods.pod_class[list(cluster.usage.pods[row])]]
        size = round(float((cluster.nodes.allocatable[row] / largest_node).sum()), 1)
        return -size, -float((requests / largest_node).max(initial=0))

    return sorted(rows, key=weight)
