"""Decide which nodes a pool has after its replacement: their zones, the old ones that stay, and the new ones."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.autoscaling.instance_types.estimates import Bound
from kschedctl.control_plane.autoscaling.instance_types.labels import zone_from_labels
from kschedctl.control_plane.autoscaling.instance_types.new_node import node_name
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_recreated, is_static_pod
from kschedctl.control_plane.workloads.daemon_set import matches_node
from kschedctl.control_plane.workloads.uneven_labels import required_labels, uneven_labels
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.meta import ObjectMeta
from kschedctl.objects.node import Node, NodeSpec
from kschedctl.objects.nodes.karpenter_labels import NODE_POOL
from kschedctl.objects.nodes.node_pools import node_pool, pool_or_instance_type
from kschedctl.objects.nodes.taint_roles import CONTROL_PLANE_ROLES
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import ARCH, HOSTNAME, INSTANCE_TYPE, TOPOLOGY_LABELS
from kschedctl.products.node_types import is_machine_label
from kschedctl.simulation.eviction.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.nodes.lifecycle import add_nodes, daemon_pods, lasting_taints, replace_hardware
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.volumes.attachments import host_data_volume, local_volumes_by_node
from kschedctl.whatif.changes.pool_names import pool_members
from kschedctl.whatif.changes.pool_types import PoolType, architecture
from kschedctl.whatif.changes.utilization import unschedulable_reason


def zone_of(node: Node) -> str:
    """Return a node's zone. Empty if it has none."""
    return zone_from_labels(node.metadata.labels)


class PoolNodes:
    """The nodes of one pool. Like a drain, it leaves out those that other changes have added.

    If a pool has both workers and control plane nodes, as k3s and RKE2 label them, only the workers are its members.

    Raises:
        UsageError: The pool was not found.
    """

    def __init__(self, api_state: ApiState, name: str) -> None:
        self._api_state = api_state
        self.name = name
        nodes = pool_members(api_state, name)
        workers = [node for node in nodes if CONTROL_PLANE_ROLES.isdisjoint(node.metadata.labels)]
        self.members = workers or nodes
        self.is_control_plane = not workers
        self._by_zone = group_pairs((zone_of(node), node) for node in self.members)
        # Karpenter chooses the labels of each node for its pods.
        self._uneven_keys = set() if NODE_POOL in self.members[0].metadata.labels else uneven_labels(self.members)

    def zones_for(self, pool_type: PoolType) -> list[str]:
        """Return the pool's zones that offer a type."""
        return sorted(zone for zone in self._by_zone if not (zone and pool_type.zones) or zone in pool_type.zones)

    def movable_pods(self, nodes: Sequence[Node]) -> list[Pod]:
        """Return the pods that a drain of some nodes evicts."""
        pods = self._api_state.pods_on(node.name for node in nodes)
        return [pod for pod in pods if not (is_daemon_set_pod(pod) or is_static_pod(pod))]

    def is_pinned(self, pod: Pod) -> bool:
        """Return whether a running pod selects its node by a label that new nodes do not inherit."""
        node = next(node for node in self.members if node.name == pod.spec.node_name)
        spec = replace(pod.spec, topology_spread_constraints=())
        return bool(required_labels(spec, node, {HOSTNAME, *self._uneven_keys}))

    def spread(self, count: int, zones: Sequence[str], *, is_new_pool: bool) -> dict[str, int]:
        """Reach `count` from today's sizes, by adding to the smallest zone or taking from the largest.

        A tie favors the zone with more volumes. A provider need not do so for a new pool, so other orders vary it.
        """
        sizes = {zone: len(self._by_zone[zone]) for zone in zones}
        needs = {}
        for zone in zones:
            pods = self.movable_pods(self._by_zone[zone])
            needs[zone] = (self._api_state.order.rank(zone) * is_new_pool, *drain_effort(pods))
        ranked = sorted(zones, key=needs.__getitem__, reverse=True)
        for _ in range(count - sum(sizes.values())):
            sizes[min(ranked, key=sizes.__getitem__)] += 1
        for _ in range(sum(sizes.values()) - count):
            sizes[max(reversed(ranked), key=sizes.__getitem__)] -= 1
        return sizes

    def hardest_to_drain(self, nodes: Sequence[Node], count: int) -> list[Node]:
        """Return the `count` nodes that had best stay."""
        if len(nodes) <= count:
            return list(nodes)
        pdbs = DisruptionBudgets(self._api_state)
        local_volumes = local_volumes_by_node(self._api_state)

        def is_tied(pod: Pod, node: Node) -> bool:
            needs_label = required_labels(pod.spec, node, {HOSTNAME, *self._uneven_keys})
            return not is_recreated(pod) or any(
                (needs_label, pdbs.refusing(pod), host_data_volume(pod, self._api_state))
            )

        def rank(node: Node) -> tuple[int, ...]:
            pods = self.movable_pods([node])
            must_stay = node.name in local_volumes or any(is_tied(pod, node) for pod in pods)
            return must_stay, unschedulable_reason(node) is None, *drain_effort(pods)

        return sorted(nodes, key=rank, reverse=True)[:count]

    def add(self, pool_type: PoolType, zone: str, count: int, bound: Bound) -> list[Node]:
        """Add nodes of a type, with the pool's settings and their DaemonSet pods."""
        api_state = self._api_state
        nodes = add_nodes(api_state, self.new_node(pool_type, zone, bound), count, self._peer(zone))
        replace_hardware(api_state, nodes, pool_type.like, pool_type.csi_node)
        # If a DaemonSet is not in the input, its pod was copied from a node of the old type.
        for pod in daemon_pods(api_state, {node.name for node in nodes}):
            if not matches_node(replace(pod.spec, affinity=None), nodes[0]):
                api_state.delete_pod(pod)
        return nodes

    def _peer(self, zone: str) -> Node:
        return min(self._by_zone[zone], key=lambda node: unschedulable_reason(node) is not None)

    def new_node(self, pool_type: PoolType, zone: str, bound: Bound) -> Node:
        """Return a node of a type, with the labels and taints that the pool has in one of its zones."""
        peer = self._peer(zone)
        name = node_name(pool_or_instance_type(peer) or "node", zone)
        taint_counts = Counter(taint for node in self.members for taint in lasting_taints(node))
        taints = [taint for taint, count in taint_counts.items() if 2 * count > len(self.members)]
        resources = pool_type.allocatable(bound)
        status = replace(peer.status, capacity=resources, allocatable=resources, conditions=())
        return replace(
            peer,
            metadata=ObjectMeta(
                name=name, labels=self._labels(pool_type, peer, name), annotations=peer.metadata.annotations
            ),
            spec=NodeSpec(taints=tuple(dict.fromkeys([*taints, *pool_type.taints]))),
            status=status,
        )

    def _labels(self, pool_type: PoolType, peer: Node, name: str) -> dict[str, str]:
        old_labels = peer.metadata.labels
        labels = {key: value for key, value in pool_type.labels.items() if key not in TOPOLOGY_LABELS}
        for key, value in old_labels.items():
            if key == HOSTNAME or (
                value in (peer.name, old_labels.get(HOSTNAME)) and value not in (node_pool(peer), zone_of(peer))
            ):
                labels[key] = name
            elif not (is_machine_label(key) or key in self._uneven_keys):
                labels[key] = value
        labels[ARCH] = architecture(pool_type.labels)
        for beta_key, key in ((f"beta.{ARCH}", ARCH), ("beta.kubernetes.io/instance-type", INSTANCE_TYPE)):
            if beta_key in old_labels and key in labels:
                labels[beta_key] = labels[key]
        return labels


def drain_effort(pods: Sequence[Pod | AdmittedPod]) -> tuple[int, int]:
    """Return a sort key for moving some pods. A volume takes long to move, and ties its pod to a zone."""
    return sum(bool(pod.spec.claim_names) for pod in pods), len(pods)
