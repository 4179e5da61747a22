"""The scheduler's cache and nominations, as updated by watch events."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.defaults import default_node
from kschedctl.control_plane.scheduler.cache.node_order import NodeTree
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.cache.pod_group_members import GroupMembers
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.queue.image_states import ImageStates
from kschedctl.objects.node import Node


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
        self.records = {pod_record.full_name: pod_record for pod_record in indexed_pods}
        self._on_cache_reset = on_cache_reset
        self._node_list_is_stale = True
        self._image_states = ImageStates()
        self._pods_on_missing_nodes: dict[str, list[str]] = {}
        for pod_record in indexed_pods:
            if pod_record.pod.node_name and not self._is_placed(pod_record):
                self._pods_on_missing_nodes.setdefault(pod_record.pod.node_name, []).append(pod_record.full_name)

    @cached_property
    def _nodes(self) -> dict[str, Node]:
        return {node.name: node for node in self.cluster.nodes_by_addition()}

    @cached_property
    def _node_tree(self) -> NodeTree:
        return NodeTree((node.name, node.metadata.labels) for node in self.cluster.nodes_by_addition())

    def is_assumed(self, pod_key: str) -> bool:
        """Return whether a pod is on a node in the cache, but its binding has not been observed."""
        pod_record = self.records.get(pod_key)
        return pod_record is not None and self._is_placed(pod_record) and not pod_record.pod.node_name

    def _is_placed(self, pod_record: PodRecord) -> bool:
        return bool(self.cluster.pods.node[pod_record.id] >= 0)

    def update_snapshot(self) -> None:
        """Take a snapshot for the next cycle."""
        self._node_list_is_stale = False
        self._image_states.take_snapshot(self.cluster)

    def touch(self, node: str) -> None:
        """Record that a pod was assumed or forgotten on a node."""
        self._image_states.touch(node)

    # Assigned pods

    def add_assigned(self, pod: AdmittedPod) -> PodRecord:
        """Add a bound pod, or confirm an assumed one."""
        self._image_states.touch(pod.node_name)
        cached_record = self.records.get(pod.full_name)
        if cached_record is not None and self._is_placed(cached_record):
            pod_record = self.cluster.restate(cached_record.id, pod)
        else:
            pod_record = self.cluster.add_pod(pod)
            self._place(pod_record)
        self.records[pod.full_name] = pod_record
        return pod_record

    def _place(self, pod_record: PodRecord) -> None:
        """Add a pod to its node. If the node is missing, keep the pod until the node appears."""
        row = self.cluster.nodes.row_of.get(pod_record.pod.node_name)
        if row is None:
            self._pods_on_missing_nodes.setdefault(pod_record.pod.node_name, []).append(pod_record.full_name)
        else:
            self.cluster.assume(pod_record.id, row)

    def update_assigned(self, pod: AdmittedPod) -> PodRecord:
        """Update a bound pod, which moves to the end of its node's pod list."""
        self._image_states.touch(pod.node_name)
        cached_record = self.records[pod.full_name]
        if pod.spec.pod_group:
            GroupMembers.for_cluster(self.cluster).remove_pod(cached_record)
        if not self._is_placed(cached_record):
            self._remove_from_missing_node(cached_record)
            pod_record = self.cluster.add_pod(pod)
            self._place(pod_record)
        else:
            pod_record = self.cluster.replace(cached_record.id, pod)
        self.records[pod.full_name] = pod_record
        return pod_record

    def remove_assigned(self, pod_key: str) -> None:
        """Remove a bound pod."""
        cached_record = self.records.pop(pod_key)
        self._image_states.touch(cached_record.pod.node_name)
        if self._is_placed(cached_record):
            self.cluster.remove(cached_record.id)
        else:
            self._remove_from_missing_node(cached_record)

    def _remove_from_missing_node(self, pod_record: PodRecord) -> None:
        """Remove a pod from a missing node's list. The last pod takes its position."""
        pod_keys = self._pods_on_missing_nodes[pod_record.pod.node_name]
        key_index = pod_keys.index(pod_record.full_name)
        last_pod_key = pod_keys.pop()
        if key_index < len(pod_keys):
            pod_keys[key_index] = last_pod_key

    # Unassigned pods

    def put_unassigned(self, pod: AdmittedPod) -> PodRecord:
        """Add or update an unbound pod, carrying over its nomination."""
        cached_record = self.records.get(pod.full_name)
        pod_record = self.records[pod.full_name] = self.cluster.add_pod(pod)
        if pod.spec.pod_group:
            GroupMembers.for_cluster(self.cluster).add_queued_pod(pod_record)
        if cached_record is not None:
            GroupMembers.for_cluster(self.cluster).remove_pod(cached_record)
            self._carry_nomination(cached_record, pod_record)
        return pod_record

    def _carry_nomination(self, old_record: PodRecord, new_record: PodRecord) -> None:
        """Use the API's nominated node. Keep the in-memory one only if neither version of the pod sets it."""
        node = new_record.pod.nominated_node_name
        if not node and not old_record.pod.nominated_node_name:
            node = self.cluster.nominated_node(old_record.id)
        self.cluster.drop_nomination(old_record.id)
        self.nominate(new_record, node)

    def remove_unassigned(self, pod_key: str) -> None:
        """Remove an unbound pod."""
        cached_record = self.records.pop(pod_key)
        GroupMembers.for_cluster(self.cluster).remove_pod(cached_record)
        self.cluster.drop_nomination(cached_record.id)

    def nominate(self, pod_record: PodRecord, node: str) -> None:
        """Set a pod's nominated node, or clear it if the name is empty."""
        self.cluster.drop_nomination(pod_record.id)
        if node:
            self.cluster.nominate(pod_record.id, node)

    # Nodes and other objects

    def put_node(self, node: Node) -> Node:
        """Add or update a node, and return it with defaults. A new node gets the pods already bound to it."""
        node = default_node(node)
        self._image_states.record_node_change(self.cluster.nodes, node.name, node)
        is_new = node.name not in self._nodes
        self._nodes[node.name] = node
        if not is_new:
            if self._node_tree.update(node.name, node.metadata.labels, rebuild_order=self._node_list_is_stale):
                self._set_nodes()
            else:
                self.cluster.patch_nodes([node], reorder=False)
            return node
        self._node_tree.add(node.name, node.metadata.labels)
        self._set_nodes()
        for pod_key in self._pods_on_missing_nodes.pop(node.name, ()):
            self._place(self.records[pod_key])
        return node

    def remove_node(self, name: str) -> None:
        """Remove a node, and keep its pods in case it returns."""
        self._image_states.record_node_change(self.cluster.nodes, name, None)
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
