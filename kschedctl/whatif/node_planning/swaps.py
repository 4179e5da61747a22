"""Recognize a swap: a replacement in which every node of a pool gives way to one that is at least as large.

The new nodes can hold the pods exactly as the old ones do. If a node loss then does more harm, that is due to where
the drains happen to put the pods, as after any upgrade of today's nodes. It must not count against the node type.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from math import inf
from typing import Final

from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.control_plane.workloads.daemon_set import matches_node
from kschedctl.objects.dra import ResourceSlice
from kschedctl.objects.node import Node, allocatable_of
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import pod_requests
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.storage import CsiNode
from kschedctl.simulation.state.pool_move import PoolMove
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.pool_nodes import zone_of
from kschedctl.whatif.changes.pool_types import PoolType, architecture

_EQUAL_MEMORY: Final = 0.99
"""Machines of one size differ in what their firmware and kernel take."""


def can_stand_in(pool_type: PoolType, members: Sequence[Node], store: Store) -> bool:
    """Return whether a node of a type offers all that any of the `members` does."""
    nodes_with_devices = {device_slice.spec.node_name for device_slice in store.all(ResourceSlice)}
    new_limits = _attach_limits(store.find(CsiNode, pool_type.like.name) if pool_type.like else pool_type.csi_node)
    for node in members:
        if node.name in nodes_with_devices or not (_is_as_large(pool_type, node) and _is_as_usable(pool_type, node)):
            return False
        old_limits = _attach_limits(store.find(CsiNode, node.name))
        if any(limit < old_limits.get(driver, inf) for driver, limit in new_limits.items()):
            return False
    return True


def runs_same_pods(move: PoolMove, specs: Sequence[PodSpec], store: Store) -> bool:
    """Return whether each pod that fits an empty old node of a pool also fits an empty node of the new type."""
    daemon_pods = filter(is_daemon_set_pod, store.pods_on(node.name for node in move.nodes[:1]))
    overhead = sum((_requests(pod.spec) for pod in daemon_pods), Counter[str]())

    def fits(spec: PodSpec, nodes: Sequence[Node]) -> bool:
        requests = _requests(spec) + overhead
        return any(
            matches_node(spec, node)
            and all(
                amount <= parse_quantity(allocatable_of(node).get(name, 0)).nano for name, amount in requests.items()
            )
            for node in nodes
        )

    new_taints = {taint for node in move.added for taint in node.spec.taints}
    if new_taints.difference(*(node.spec.taints for node in move.members)):
        return False
    return all(fits(spec, move.nodes) or not fits(spec, move.members) for spec in specs)


def _requests(spec: PodSpec) -> Counter[str]:
    return Counter({name: amount.nano for name, amount in pod_requests(spec).items()})


def _is_as_large(pool_type: PoolType, node: Node) -> bool:
    for resource, old_amount in allocatable_of(node).items():
        if resource == "ephemeral-storage" or resource.startswith("attachable-volumes-"):
            continue  # the pool chooses its disks, and CSINodes have the attach limits
        is_memory = resource == "memory"
        new_amount = pool_type.allocatable("likely" if is_memory else "low").get(resource, 0)
        if parse_quantity(new_amount).nano < parse_quantity(old_amount).nano * (_EQUAL_MEMORY if is_memory else 1):
            return False
    return True


def _is_as_usable(pool_type: PoolType, node: Node) -> bool:
    is_offered = not pool_type.zones or zone_of(node) in pool_type.zones
    has_same_architecture = architecture(pool_type.labels) == architecture(node.metadata.labels)
    return is_offered and has_same_architecture and set(pool_type.taints) <= set(node.spec.taints)


def _attach_limits(csi_node: CsiNode | None) -> dict[str, int]:
    drivers = csi_node.spec.drivers if csi_node else ()
    return {
        driver.name: driver.allocatable.count for driver in drivers if driver.allocatable and driver.allocatable.count
    }
