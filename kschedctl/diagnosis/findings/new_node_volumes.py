"""Find a new node that may get more volumes than it can attach.

A node without a CSINode has no limit in the simulation. The limits of the existing nodes suggest its real one.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from math import ceil

from msgspec import Struct

from kschedctl.control_plane.scheduler.volumes.attachments import may_attach
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.diagnosis.findings.attach_limits import volumes_by_node
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node, allocatable_of
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.storage import CsiNode
from kschedctl.objects.well_known import INSTANCE_TYPE
from kschedctl.simulation.store import Store
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.replica_nodes import ReplicaNodes
from kschedctl.whatif.simulate import SimulationResult


class VolumeExcess(Struct, frozen=True):
    """A `node` that gets `count` volumes of a `driver`, although it may attach only `limit`."""

    node: str
    driver: str
    count: int
    limit: int


class NewNodeVolumes:
    """The volumes that the new nodes without a CSINode get in a simulation."""

    def __init__(self, result: SimulationResult) -> None:
        self._result = result
        api_state = result.api_state
        self._new_nodes = [
            node
            for node in api_state.nodes
            if not (api_state.loaded.find(Node, node.name) or api_state.find(CsiNode, node.name))
        ]
        self._known_limits = dict(group_pairs(_known_limits(api_state.loaded))) if self._new_nodes else {}

    def first_excess(self, lost_nodes: int = 0, lost_zones: int = 0) -> VolumeExcess | None:
        """Check each node, also with all the volumes that it can take over from the fullest nodes or zones."""
        if not self._known_limits:
            return None
        api_state = self._result.api_state
        cluster = self._result.session.cluster
        catalog = ClusterStorage.of(cluster).catalog
        zones = {node.name: node.metadata.first_label(ZONE_KEYS) or "" for node in api_state.nodes}
        pods = (
            (name, cluster.pods.records[pod_id].pod)
            for name in zones
            if (row := cluster.row_of(name)) is not None
            for pod_id in cluster.usage.pods[row]
        )
        places = [(host, pod) for host, pod in pods if may_attach(pod)]
        own_volumes = volumes_by_node(places, catalog)
        replica_nodes = ReplicaNodes(api_state, self._new_nodes)
        usable = [replica_nodes.own_nodes_of(pod) for _, pod in places] if lost_nodes or lost_zones else []
        for node in self._new_nodes:
            movable = [place for place, names in zip(places, usable, strict=False) if node.name in names]
            by_node = volumes_by_node(((host, pod) for host, pod in movable if host != node.name), catalog)
            by_zone = volumes_by_node(((zones[host], pod) for host, pod in movable), catalog)
            by_zone.pop(zones[node.name], None)  # the node fails with its own zone
            own = Counter(own_volumes.get(node.name, {}).values())
            for driver, limits in sorted(self._known_limits.items()):
                count = own[driver] + max(_most(by_node, driver, lost_nodes), _most(by_zone, driver, lost_zones))
                if count > (limit := _lowest_likely_limit(node, limits)):
                    return VolumeExcess(node.name, driver, count, limit)
        return None


def _known_limits(loaded: Store) -> Iterator[tuple[str, tuple[Node, int]]]:
    """Yield each driver's limit on each node that has one."""
    for node in loaded.nodes:
        csi_node = loaded.find(CsiNode, node.name)
        for driver in csi_node.spec.drivers if csi_node else ():
            if driver.allocatable and driver.allocatable.count:
                yield driver.name, (node, driver.allocatable.count)


def _most(volumes: Mapping[str, Mapping[str, str]], driver: str, place_count: int) -> int:
    """Count a driver's volumes in the places that have the most."""
    counts = sorted((Counter(own.values())[driver] for own in volumes.values()), reverse=True)
    return sum(counts[:place_count])


def _lowest_likely_limit(node: Node, known: Sequence[tuple[Node, int]]) -> int:
    """Return the limit of a node's type, or else the lowest one, since a larger type need not take more.

    A type below all known ones gets its share by cpu, because some clouds allow a number of disks per core.
    """
    node_type = node.metadata.labels.get(INSTANCE_TYPE)
    if same := [
        limit for other, limit in known if node_type and other.metadata.labels.get(INSTANCE_TYPE) == node_type
    ]:
        return min(same)
    lowest = min(limit for _, limit in known)
    fewest_cores = min(_cores(other) for other, _ in known)
    return max(lowest * min(_cores(node), fewest_cores) // fewest_cores, 1)


def _cores(node: Node) -> int:
    """Round up, to undo what the kubelet reserves."""
    return max(ceil(parse_quantity(allocatable_of(node).get("cpu", 0)).nano / 10**9), 1)
