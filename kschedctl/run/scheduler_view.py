"""The scheduler's cache and nominations, as updated by watch events."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property

from kschedctl.admission.admitted import AdmittedPod
from kschedctl.admission.defaults import default_node
from kschedctl.cluster.group_members import GroupMembers
from kschedctl.cluster.node_order import NodeTree
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.cluster.store import ObjectStore
from kschedctl.objects.node import Node
from kschedctl.run.image_states import ImageStates


class SchedulerView:
    """Updates a `ClusterState` as kube-scheduler updates its cache.

    Args:
        cluster: The state to update.
        rebuilt: Called when the cluster's derived caches are reset.
        known: The pods to index, or None for all.

    Attributes:
        records: The scheduler's version of each pod, by `namespace/name`.
    """

    def __init__(
        self,
        cluster: ClusterState,
        rebuilt: Callable[[ClusterState], None] | None = None,
        known: Sequence[PodRecord] | None = None,
    ) -> None:
        self.cluster = cluster
        known = cluster.pods.records if known is None else known
        self.records = {record.full_name: record for record in known}
        self._rebuilt = rebuilt
        self._list_is_open = True
        self._images = ImageStates()
        self._ghosts: dict[str, list[str]] = {}
        for record in known:
            if record.pod.node_name and not self._is_placed(record):
                self._ghosts.setdefault(record.pod.node_name, []).append(record.full_name)

    @cached_property
    def _nodes(self) -> dict[str, Node]:
        return {node.name: node for node in self.cluster.nodes_by_addition()}

    @cached_property
    def _tree(self) -> NodeTree:
        return NodeTree((node.name, node.metadata.labels) for node in self.cluster.nodes_by_addition())

    def is_assumed(self, key: str) -> bool:
        """Return whether a pod is on a node in the cache, but its binding has not been observed."""
        record = self.records.get(key)
        return record is not None and self._is_placed(record) and not record.pod.node_name

    def _is_placed(self, record: PodRecord) -> bool:
        return bool(self.cluster.pods.node[record.id] >= 0)

    def begin_cycle(self) -> None:
        """Take a snapshot for the next cycle."""
        self._list_is_open = False
        self._images.take_snapshot(self.cluster)

    def touch(self, node: str) -> None:
        """Record that a pod was assumed or forgotten on a node."""
        self._images.touch(node)

    # Assigned pods

    def add_assigned(self, pod: AdmittedPod) -> PodRecord:
        """Add a bound pod, or confirm an assumed one."""
        self._images.touch(pod.node_name)
        known = self.records.get(pod.full_name)
        if known is not None and self._is_placed(known):
            record = self.cluster.restate(known.id, pod)
        else:
            record = self.cluster.add_pod(pod)
            self._place(record)
        self.records[pod.full_name] = record
        return record

    def _place(self, record: PodRecord) -> None:
        """Add a pod to its node. If the node is missing, keep the pod until the node appears."""
        row = self.cluster.nodes.row_of.get(record.pod.node_name)
        if row is None:
            self._ghosts.setdefault(record.pod.node_name, []).append(record.full_name)
        else:
            self.cluster.assume(record.id, row)

    def update_assigned(self, pod: AdmittedPod) -> PodRecord:
        """Update a bound pod, which moves to the end of its node's pod list."""
        self._images.touch(pod.node_name)
        known = self.records[pod.full_name]
        if pod.spec.pod_group:
            GroupMembers.of(self.cluster).leave(known)
        if not self._is_placed(known):
            self._forget_ghost(known)
            record = self.cluster.add_pod(pod)
            self._place(record)
        else:
            record = self.cluster.replace(known.id, pod)
        self.records[pod.full_name] = record
        return record

    def remove_assigned(self, key: str) -> None:
        """Remove a bound pod."""
        known = self.records.pop(key)
        self._images.touch(known.pod.node_name)
        if self._is_placed(known):
            self.cluster.remove(known.id)
        else:
            self._forget_ghost(known)

    def _forget_ghost(self, record: PodRecord) -> None:
        """Remove a pod from a missing node's list. The last pod takes its position."""
        listed = self._ghosts[record.pod.node_name]
        at = listed.index(record.full_name)
        last = listed.pop()
        if at < len(listed):
            listed[at] = last

    # Unassigned pods

    def put_waiting(self, pod: AdmittedPod) -> PodRecord:
        """Add or update an unbound pod, carrying over its nomination."""
        known = self.records.get(pod.full_name)
        record = self.records[pod.full_name] = self.cluster.add_pod(pod)
        if pod.spec.pod_group:
            GroupMembers.of(self.cluster).arrive(record)
        if known is not None:
            GroupMembers.of(self.cluster).leave(known)
            self._carry_nomination(known, record)
        return record

    def _carry_nomination(self, old: PodRecord, new: PodRecord) -> None:
        """Use the API's nominated node. Keep the in-memory one only if neither version of the pod sets it."""
        node = new.pod.nominated_node_name
        if not node and not old.pod.nominated_node_name:
            node = self.cluster.nominated_node(old.id)
        self.cluster.drop_nomination(old.id)
        self.nominate(new, node)

    def remove_waiting(self, key: str) -> None:
        """Remove an unbound pod."""
        known = self.records.pop(key)
        GroupMembers.of(self.cluster).leave(known)
        self.cluster.drop_nomination(known.id)

    def nominate(self, record: PodRecord, node: str) -> None:
        """Set a pod's nominated node, or clear it if the name is empty."""
        self.cluster.drop_nomination(record.id)
        if node:
            self.cluster.nominate(record.id, node)

    # Nodes and other objects

    def put_node(self, node: Node) -> Node:
        """Add or update a node, and return it with defaults. A new node gets the pods already bound to it."""
        node = default_node(node)
        self._images.change(self.cluster.nodes, node.name, node)
        new = node.name not in self._nodes
        self._nodes[node.name] = node
        if not new:
            if self._tree.update(node.name, node.metadata.labels, lists=self._list_is_open):
                self._set_nodes()
            else:
                self.cluster.patch_nodes([node], reorder=False)
            return node
        self._tree.add(node.name, node.metadata.labels)
        self._set_nodes()
        for key in self._ghosts.pop(node.name, ()):
            self._place(self.records[key])
        return node

    def remove_node(self, name: str) -> None:
        """Remove a node, and keep its pods in case it returns."""
        self._images.change(self.cluster.nodes, name, None)
        row = self.cluster.nodes.row_of[name]
        listed = [self.cluster.pods.records[pod].full_name for pod in self.cluster.usage.pods[row]]
        if listed:
            self._ghosts[name] = listed
        del self._nodes[name]
        self._tree.remove(name)
        self._set_nodes()

    def _set_nodes(self) -> None:
        self._list_is_open = True
        self.cluster.set_nodes(list(self._nodes.values()), self._tree.order)

    def set_objects(self, objects: ObjectStore, *, known: bool = False) -> None:
        """Replace all objects other than pods and nodes. `known` means that the scheduler made the change."""
        self.cluster.set_objects(objects, keep_derived=known)
        if not known and self._rebuilt is not None:
            self._rebuilt(self.cluster)
