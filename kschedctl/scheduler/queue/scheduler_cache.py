"""The scheduler's cache and nominations, as updated by watch events."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.defaults import default_node
from kschedctl.objects.node import Node
from kschedctl.scheduler.cache.node_order import NodeTree
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.cache.pod_group_members import GroupMembers
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.queue.image_states import ImageStates


class SchedulerCache:
    """Updates a `ClusterState` as kube-scheduler updates its cache.

    Args:
        cluster: The state to update.
        on_cache_reset: Called when the cluster's derived caches are reset.
        indexed_pods: The pods to index, or None for all.

    Attributes:
        records: The scheduler's version of each pod, by `namespace/name`.
    """

    def __init__(
        self,
        cluster: ClusterState,
        on_cache_reset: Callable[[ClusterState], None] | None = None,
        indexed_pods: Sequence[PodRecord] | None = None,
    ) -> None:
        self.cluster = cluster
        indexed_pods = cluster.pods.records if indexed_pods is None else indexed_pods
        self.records = {record.full_name: record for record in indexed_pods}
        self._on_cache_reset = on_cache_reset
        self._node_list_is_stale = True
        self._images = ImageStates()
        self._pods_on_missing_nodes: dict[str, list[str]] = {}
        for record in indexed_pods:
            if record.pod.node_name and not self._is_placed(record):
                self._pods_on_missing_nodes.setdefault(record.pod.node_name, []).append(record.full_name)

    @cached_property
    def _nodes(self) -> dict[str, Node]:
        return {node.name: node for node in self.cluster.nodes_by_addition()}

    @cached_property
    def _node_tree(self) -> NodeTree:
        return NodeTree((node.name, node.metadata.labels) for node in self.cluster.nodes_by_addition())

    def is_assumed(self, key: str) -> bool:
        """Return whether a pod is on a node in the cache, but its binding has not been observed."""
        record = self.records.get(key)
        return record is not None and self._is_placed(record) and not record.pod.node_name

    def _is_placed(self, record: PodRecord) -> bool:
        return bool(self.cluster.pods.node[record.id] >= 0)

    def update_snapshot(self) -> None:
        """Take a snapshot for the next cycle."""
        self._node_list_is_stale = False
        self._images.take_snapshot(self.cluster)

    def touch(self, node: str) -> None:
        """Record that a pod was assumed or forgotten on a node."""
        self._images.touch(node)

    # Assigned pods

    def add_assigned(self, pod: AdmittedPod) -> PodRecord:
        """Add a bound pod, or confirm an assumed one."""
        self._images.touch(pod.node_name)
        cached = self.records.get(pod.full_name)
        if cached is not None and self._is_placed(cached):
            record = self.cluster.restate(cached.id, pod)
        else:
            record = self.cluster.add_pod(pod)
            self._place(record)
        self.records[pod.full_name] = record
        return record

    def _place(self, record: PodRecord) -> None:
        """Add a pod to its node. If the node is missing, keep the pod until the node appears."""
        row = self.cluster.nodes.row_of.get(record.pod.node_name)
        if row is None:
            self._pods_on_missing_nodes.setdefault(record.pod.node_name, []).append(record.full_name)
        else:
            self.cluster.assume(record.id, row)

    def update_assigned(self, pod: AdmittedPod) -> PodRecord:
        """Update a bound pod, which moves to the end of its node's pod list."""
        self._images.touch(pod.node_name)
        cached = self.records[pod.full_name]
        if pod.spec.pod_group:
            GroupMembers.for_cluster(self.cluster).remove_pod(cached)
        if not self._is_placed(cached):
            self._remove_from_missing_node(cached)
            record = self.cluster.add_pod(pod)
            self._place(record)
        else:
            record = self.cluster.replace(cached.id, pod)
        self.records[pod.full_name] = record
        return record

    def remove_assigned(self, key: str) -> None:
        """Remove a bound pod."""
        cached = self.records.pop(key)
        self._images.touch(cached.pod.node_name)
        if self._is_placed(cached):
            self.cluster.remove(cached.id)
        else:
            self._remove_from_missing_node(cached)

    def _remove_from_missing_node(self, record: PodRecord) -> None:
        """Remove a pod from a missing node's list. The last pod takes its position."""
        pod_keys = self._pods_on_missing_nodes[record.pod.node_name]
        position = pod_keys.index(record.full_name)
        last = pod_keys.pop()
        if position < len(pod_keys):
            pod_keys[position] = last

    # Unassigned pods

    def put_unassigned(self, pod: AdmittedPod) -> PodRecord:
        """Add or update an unbound pod, carrying over its nomination."""
        cached = self.records.get(pod.full_name)
        record = self.records[pod.full_name] = self.cluster.add_pod(pod)
        if pod.spec.pod_group:
            GroupMembers.for_cluster(self.cluster).add_queued_pod(record)
        if cached is not None:
            GroupMembers.for_cluster(self.cluster).remove_pod(cached)
            self._carry_nomination(cached, record)
        return record

    def _carry_nomination(self, old: PodRecord, new: PodRecord) -> None:
        """Use the API's nominated node. Keep the in-memory one only if neither version of the pod sets it."""
        node = new.pod.nominated_node_name
        if not node and not old.pod.nominated_node_name:
            node = self.cluster.nominated_node(old.id)
        self.cluster.drop_nomination(old.id)
        self.nominate(new, node)

    def remove_unassigned(self, key: str) -> None:
        """Remove an unbound pod."""
        cached = self.records.pop(key)
        GroupMembers.for_cluster(self.cluster).remove_pod(cached)
        self.cluster.drop_nomination(cached.id)

    def nominate(self, record: PodRecord, node: str) -> None:
        """Set a pod's nominated node, or clear it if the name is empty."""
        self.cluster.drop_nomination(record.id)
        if node:
            self.cluster.nominate(record.id, node)

    # Nodes and other objects

    def put_node(self, node: Node) -> Node:
        """Add or update a node, and return it with defaults. A new node gets the pods already bound to it."""
        node = default_node(node)
        self._images.record_node_change(self.cluster.nodes, node.name, node)
        is_new = node.name not in self._nodes
        self._nodes[node.name] = node
        if not is_new:
            if self._node_tree.update(
                node.name, node.metadata.labels, rebuild_order=self._node_list_is_stale
            ):
                self._set_nodes()
            else:
                self.cluster.patch_nodes([node], reorder=False)
            return node
        self._node_tree.add(node.name, node.metadata.labels)
        self._set_nodes()
        for key in self._pods_on_missing_nodes.pop(node.name, ()):
            self._place(self.records[key])
        return node

    def remove_node(self, name: str) -> None:
        """Remove a node, and keep its pods in case it returns."""
        self._images.record_node_change(self.cluster.nodes, name, None)
        row = self.cluster.nodes.row_of[name]
        pod_keys = [self.cluster.pods.records[pod].full_name for pod in self.cluster.usage.pods[row]]
        if pod_keys:
            self._pods_on_missing_nodes[name] = pod_keys
        del self._nodes[name]
        self._node_tree.remove(name)
        self._set_nodes()

    def _set_nodes(self) -> None:
        self._node_list_is_stale = True
        self.cluster.set_nodes(list(self._nodes.values()), self._node_tree.order)

    def set_objects(self, objects: ObjectStore, *, is_own_write: bool = False) -> None:
        """Replace all objects other than pods and nodes. `is_own_write` means that the scheduler made the change."""
        self.cluster.set_objects(objects, keep_derived=is_own_write)
        if not is_own_write and self._on_cache_reset is not None:
            self._on_cache_reset(self.cluster)
