"""Pod group membership, and which members are scheduled."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord, PodTableCursor

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.state import ClusterState

GroupKey = tuple[str, str]
"""The namespace and name of a pod group."""


def pod_group_key(pod: PodRecord) -> GroupKey | None:
    """Return the key of the pod's PodGroup, if it references one."""
    group = pod.pod.spec.scheduling_group
    return (pod.namespace, group.pod_group_name) if group is not None else None


GangKey = tuple[str, str, str, str]
"""Namespace, workload, pod group and replica key. Identifies a gang in 1.35, which has no PodGroup kind."""


def workload_gang_key(pod: PodRecord) -> GangKey | None:
    """Return the key of the gang in the pod's `spec.workloadRef` (1.35), if it has one."""
    workload = pod.pod.spec.workload_ref
    if workload is None:
        return None
    return pod.namespace, workload.name, workload.pod_group, workload.pod_group_replica_key


def _group_keys(pod: PodRecord) -> list[GroupKey | GangKey]:
    return [group_key for group_key in (pod_group_key(pod), workload_gang_key(pod)) if group_key is not None]


class GroupMembers:
    """The group members known to the scheduler: bound, assumed and queued pods.

    This excludes other schedulers' pending pods, deleted pods, and pods that were added only to be evaluated.
    """

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._pod_ids_by_group: dict[GroupKey | GangKey, list[int]] = {}
        self._pod_cursor = PodTableCursor(cluster.pods)
        self._removed_ids: set[int] = set()
        self._loaded_pod_count = len(cluster.pods.records)
        self._added_ids: set[int] = set()
        cluster.on_removal(self.remove_pod)

    @classmethod
    def for_cluster(cls, cluster: ClusterState) -> GroupMembers:
        """Return the cluster's instance. Call this once before any pod is added or removed."""
        return cluster.extension(cls, cls)

    def add_queued_pod(self, pod: PodRecord) -> None:
        """Count a pod that was added after the cluster was loaded as queued."""
        if pod.id not in self._added_ids:
            self._added_ids.add(pod.id)
            self._cluster.journal.record(lambda: self._added_ids.discard(pod.id))

    def remove_pod(self, pod: PodRecord) -> None:
        """Stop counting a pod that was deleted or replaced."""
        if pod.id not in self._removed_ids and (pod_group_key(pod) or workload_gang_key(pod)):
            self._removed_ids.add(pod.id)
            self._cluster.journal.record(lambda: self._removed_ids.discard(pod.id))

    def known_pod_ids(self, group: GroupKey | GangKey) -> list[int]:
        """Return the ids of all members, in order of arrival."""
        return [pod for pod in self._member_ids(group) if self._is_known(pod)]

    def scheduled_pod_ids(self, group: GroupKey | GangKey) -> list[int]:
        """Return the ids of the members that are on a node, or assumed to be, in order of arrival."""
        return [pod for pod in self._member_ids(group) if self._is_scheduled(pod)]

    def _member_ids(self, group: GroupKey | GangKey) -> list[int]:
        removed_pods, added_pods = self._pod_cursor.read_changes()
        for pod in removed_pods:
            for group_key in _group_keys(pod):
                self._pod_ids_by_group[group_key].pop()
        for pod in added_pods:
            for group_key in _group_keys(pod):
                self._pod_ids_by_group.setdefault(group_key, []).append(pod.id)
        return self._pod_ids_by_group.get(group, [])

    def _is_scheduled(self, pod_id: int) -> bool:
        if self._cluster.pods.node[pod_id] >= 0:
            return True
        return pod_id not in self._removed_ids and bool(self._cluster.pods.records[pod_id].pod.node_name)

    def _is_known(self, pod_id: int) -> bool:
        if self._is_scheduled(pod_id):
            return True
        was_queued = pod_id < self._loaded_pod_count or pod_id in self._added_ids
        return (
            was_queued and pod_id not in self._removed_ids and self._cluster.queues(self._cluster.pods.records[pod_id])
        )
