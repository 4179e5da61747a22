"""Pod group membership, and which members are scheduled."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kschedctl.cluster.pods import PodReader, PodRecord

if TYPE_CHECKING:
    from kschedctl.cluster.state import ClusterState

GroupKey = tuple[str, str]
"""The namespace and name of a pod group."""


def group_of(pod: PodRecord) -> GroupKey | None:
    """Return the key of the pod's PodGroup, if it references one."""
    group = pod.pod.spec.scheduling_group
    return (pod.namespace, group.pod_group_name) if group is not None else None


GangKey = tuple[str, str, str, str]
"""Namespace, workload, pod group and replica key. Identifies a gang in 1.35, which has no PodGroup kind."""


def gang_of(pod: PodRecord) -> GangKey | None:
    """Return the key of the gang in the pod's `spec.workloadRef` (1.35), if it has one."""
    workload = pod.pod.spec.workload_ref
    if workload is None:
        return None
    return pod.namespace, workload.name, workload.pod_group, workload.pod_group_replica_key


def _keys(pod: PodRecord) -> list[GroupKey | GangKey]:
    return [key for key in (group_of(pod), gang_of(pod)) if key is not None]


class GroupMembers:
    """The group members known to the scheduler: bound, assumed and queued pods.

    This excludes other schedulers' pending pods, deleted pods, and pods that were added only to be evaluated.
    """

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._members: dict[GroupKey | GangKey, list[int]] = {}
        self._reader = PodReader(cluster.pods)
        self._gone: set[int] = set()
        self._loaded = len(cluster.pods.records)
        self._arrived: set[int] = set()
        cluster.on_removal(self.leave)

    @classmethod
    def of(cls, cluster: ClusterState) -> GroupMembers:
        """Return the cluster's instance. Call this once before any pod is added or removed."""
        return cluster.extension(cls, cls)

    def arrive(self, pod: PodRecord) -> None:
        """Count a pod that was added after the cluster was loaded as queued."""
        if pod.id not in self._arrived:
            self._arrived.add(pod.id)
            self._cluster.journal.record(lambda: self._arrived.discard(pod.id))

    def leave(self, pod: PodRecord) -> None:
        """Stop counting a pod that was deleted or replaced."""
        if pod.id not in self._gone and (group_of(pod) or gang_of(pod)):
            self._gone.add(pod.id)
            self._cluster.journal.record(lambda: self._gone.discard(pod.id))

    def known(self, group: GroupKey | GangKey) -> list[int]:
        """Return the ids of all members, in order of arrival."""
        return [pod for pod in self._of(group) if self._is_known(pod)]

    def scheduled(self, group: GroupKey | GangKey) -> list[int]:
        """Return the ids of the members that are on a node, or assumed to be, in order of arrival."""
        return [pod for pod in self._of(group) if self._is_scheduled(pod)]

    def _of(self, group: GroupKey | GangKey) -> list[int]:
        gone, came = self._reader.news()
        for pod in gone:
            for key in _keys(pod):
                self._members[key].pop()
        for pod in came:
            for key in _keys(pod):
                self._members.setdefault(key, []).append(pod.id)
        return self._members.get(group, [])

    def _is_scheduled(self, pod: int) -> bool:
        if self._cluster.pods.node[pod] >= 0:
            return True
        return pod not in self._gone and bool(self._cluster.pods.records[pod].pod.node_name)

    def _is_known(self, pod: int) -> bool:
        if self._is_scheduled(pod):
            return True
        waits = pod < self._loaded or pod in self._arrived
        return waits and pod not in self._gone and self._cluster.queues(self._cluster.pods.records[pod])
