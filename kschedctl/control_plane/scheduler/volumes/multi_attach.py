"""ReadWriteOnce PVCs in use on another node. kube-scheduler ignores this, but attaching the volume fails."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator
from functools import cached_property
from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.volumes.claims import ClaimKey
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.objects.node import is_unreachable
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.storage import (
    CsiDriver,
    PersistentVolume,
    PersistentVolumeClaim,
    StorageClass,
    VolumeAttachment,
)

_READ_WRITE_ONCE: Final = "ReadWriteOnce"
_SHARED_ACCESS_MODES: Final = frozenset(("ReadWriteMany", "ReadOnlyMany"))


class AttachConflict(Struct, frozen=True):
    """A pod that cannot start on `node`, because `holder` uses its PVC on `holder_node`.

    It is certain if the volume is known to attach, and the holder is not about to release it.
    """

    pod: PodRecord
    node: str
    claim: str
    holder: PodRecord
    holder_node: str
    is_certain: bool

    def __str__(self) -> str:
        return (
            f"{self.pod.name} cannot start on {self.node}: PVC {self.claim} is ReadWriteOnce and in use by "
            f"{self.holder.name} on {self.holder_node} (Multi-Attach)"
        )


def attach_conflicts(cluster: ClusterState, pods: Iterable[PodRecord]) -> Iterator[AttachConflict]:
    """Yield the conflicts of the bound pods among some."""
    users = ClaimUsers(cluster)
    for pod in pods:
        row = int(cluster.pods.node[pod.id]) if pod.pod.spec.volumes else -1
        if row >= 0 and (conflict := users.conflict(pod, row)):
            yield conflict


class ClaimUsers:
    """The bound pods that use each PVC. The cluster must not change while this object is in use."""

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        self._holders_by_claim: dict[ClaimKey, dict[int, PodRecord]] = {}

    def conflict(self, pod: PodRecord, node: int) -> AttachConflict | None:
        """Return why a volume cannot be attached to row `node`. The pod must be unassigned or on that node."""
        cluster = self._cluster
        for key in _claim_keys(pod.pod.spec, pod.namespace):
            for row, holder in self._holders(key).items():
                if row != node:
                    holder_node = cluster.nodes.objects[row]
                    is_leaving = holder.pod.is_terminating and not is_unreachable(holder_node)
                    is_certain = bool(requires_attachment(cluster, *key)) and not is_leaving
                    node_name = cluster.nodes.names[node] if node >= 0 else ""
                    return AttachConflict(pod, node_name, key.name, holder, holder_node.name, is_certain)
        return None

    def is_exclusive(self, claim: PersistentVolumeClaim) -> bool:
        """Return whether only one node at a time may be able to use a PVC."""
        return _is_exclusive(self._cluster, claim)

    def shared_claim(self, pod: PodRecord) -> ClaimKey | None:
        """Return an attached volume that a pod shares with others, if they are all on its node."""
        pods = self._cluster.pods
        for key in _claim_keys(pod.pod.spec, pod.namespace):
            users = ClusterStorage.of(self._cluster).volume_users.pods_using(key)
            if len(users) > 1 and self._holders(key) and {pods.node[user] for user in users} == {pods.node[pod.id]}:
                return key if requires_attachment(self._cluster, *key) else None
        return None

    def nodes_with_shared_claims(self) -> list[str]:
        """Return the nodes that hold a volume for several pods, whose replacements may be separated."""
        pods = self._cluster.pods
        counts = np.bincount(pods.pod_class[pods.node >= 0], minlength=len(pods.classes)).tolist()
        user_counts = Counter[ClaimKey]()
        for pod_class in pods.classes.since(0):
            for key in _claim_keys(pod_class.spec, pod_class.namespace):
                user_counts[key] += counts[pod_class.index]
        rows = {row for key, count in user_counts.items() if count > 1 for row in self._holders(key)}
        return sorted(self._cluster.nodes.names[row] for row in rows)

    def _holders(self, key: ClaimKey) -> dict[int, PodRecord]:
        if key not in self._holders_by_claim:
            self._holders_by_claim[key] = self._find_holders(key)
        return self._holders_by_claim[key]

    def _find_holders(self, key: ClaimKey) -> dict[int, PodRecord]:
        """Return a pod for each node row that may have an exclusive volume. One that waits for it holds nothing."""
        cluster = self._cluster
        claim = cluster.objects.find(PersistentVolumeClaim, key.name, key.namespace)
        if claim is None or not _is_exclusive(cluster, claim):
            return {}
        users = [cluster.pods.records[pod_id] for pod_id in ClusterStorage.of(cluster).volume_users.pods_using(key)]
        if len(users) > 1:
            existing = [user for user in users if (user.pod.source or user.pod).spec.node_name]
            attached = [user for user in existing if (claim.spec.volume_name, user.pod.node_name) in self._attachments]
            started = [user for user in existing if user.pod.status.phase != "Pending"]
            # Any of the pods that already wait may get it. Among new pods, the first does.
            users = attached or started or (users if existing else users[:1])
        holders: dict[int, PodRecord] = {}
        for user in sorted(users, key=lambda user: (user.pod.is_terminating, user.id)):
            holders.setdefault(int(cluster.pods.node[user.id]), user)
        return holders

    @cached_property
    def _attachments(self) -> set[tuple[str | None, str]]:
        return {
            (attachment.spec.source.persistent_volume_name, attachment.spec.node_name)
            for attachment in self._cluster.objects.all(VolumeAttachment).values()
            if attachment.status.attached
        }


def _volume_of(cluster: ClusterState, claim: PersistentVolumeClaim) -> PersistentVolume | None:
    """Return the volume that a PVC is bound to, or that the scheduler has chosen for it."""
    if claim.spec.volume_name:
        return cluster.objects.find(PersistentVolume, claim.spec.volume_name)
    for name, reference in ClusterStorage.of(cluster).assumed.claim_by_volume.items():
        if reference.key == (claim.namespace, claim.name):
            return cluster.objects.find(PersistentVolume, name)
    return None


def _is_exclusive(cluster: ClusterState, claim: PersistentVolumeClaim) -> bool:
    """Follow upstream's IsMultiAttachAllowed, which reads the PersistentVolume's modes. They may exceed the PVC's."""
    volume = _volume_of(cluster, claim)
    access_modes = (volume and volume.spec.access_modes) or claim.spec.access_modes
    is_single_node = _READ_WRITE_ONCE in access_modes and _SHARED_ACCESS_MODES.isdisjoint(access_modes)
    return is_single_node and requires_attachment(cluster, claim.namespace, claim.name) is not False


def requires_attachment(cluster: ClusterState, namespace: str, name: str) -> bool | None:
    """Return whether the attach/detach controller handles a PVC's volume, or None if the input does not say."""
    objects = cluster.objects
    if (claim := objects.find(PersistentVolumeClaim, name, namespace)) is None:
        return None
    if (volume := _volume_of(cluster, claim)) is None:
        storage_class = objects.find(StorageClass, claim.spec.storage_class_name or "")
        driver_name = storage_class.provisioner if storage_class else ""
    elif volume.spec.csi is None:
        spec = volume.spec
        if spec.local or spec.host_path or spec.nfs or spec.azure_file:
            return False
        cloud_disks = (spec.aws_elastic_block_store, spec.gce_persistent_disk, spec.azure_disk, spec.cinder)
        return any((*cloud_disks, spec.iscsi, spec.rbd, spec.vsphere_volume)) or None
    else:
        driver_name = volume.spec.csi.driver
    if (driver := objects.find(CsiDriver, driver_name)) is not None:
        return driver.spec.attach_required is not False
    # Upstream's skipAttach attaches the volumes of a driver that has no CSIDriver object.
    return True if volume is not None else None


def _claim_keys(spec: PodSpec, namespace: str) -> list[ClaimKey]:
    """Return the claims that a pod names."""
    return [ClaimKey(namespace, name) for name in spec.claim_names]


def are_revisions(pod: PodRecord, other: PodRecord) -> bool:
    """Return whether two pods belong to different ReplicaSets of one Deployment, which names them NAME-HASH."""
    owners = (pod.pod.metadata.controller, other.pod.metadata.controller)
    names = {owner.name for owner in owners if owner is not None and owner.kind == "ReplicaSet"}
    prefixes = {name.rpartition("-")[0] for name in names}
    return len(names) == 2 and len(prefixes) == 1 and "" not in prefixes
