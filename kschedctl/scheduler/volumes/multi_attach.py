"""ReadWriteOnce PVCs in use on another node. kube-scheduler ignores this, but attaching the volume fails."""

from __future__ import annotations

from collections import defaultdict
from typing import Final

import numpy as np

from kschedctl.objects.pod import PodSpec
from kschedctl.objects.storage import CsiDriver, PersistentVolume, PersistentVolumeClaim, StorageClass
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState

_READ_WRITE_ONCE: Final = "ReadWriteOnce"
_SHARED_ACCESS_MODES: Final = frozenset(("ReadWriteMany", "ReadOnlyMany"))
_MAX_NODES_PER_CLAIM: Final = 2


class ClaimUsers:
    """The running pods that currently use each PVC."""

    def __init__(self, cluster: ClusterState) -> None:
        self._cluster = cluster
        pod_classes = cluster.pods.classes
        claims_by_class = {
            class_index: claims
            for class_index in range(len(pod_classes))
            if (claims := _claim_keys(pod_classes[class_index].spec, pod_classes[class_index].namespace))
        }
        self._first_pod_by_node: dict[tuple[str, str], dict[int, int]] = defaultdict(dict)
        """For each PVC, the first pod on up to two nodes. That is enough to find a user on any other node."""
        has_claims = np.isin(cluster.pods.pod_class, np.array(list(claims_by_class), np.int64))
        for pod in np.flatnonzero(has_claims & (cluster.pods.node >= 0)).tolist():
            row = int(cluster.pods.node[pod])
            for claim_key in claims_by_class[int(cluster.pods.pod_class[pod])]:
                pod_by_row = self._first_pod_by_node[claim_key]
                if len(pod_by_row) < _MAX_NODES_PER_CLAIM:
                    pod_by_row.setdefault(row, pod)

    def attached_elsewhere(self, pod: PodRecord, node: int) -> tuple[str, PodRecord] | None:
        """Return a PVC of the pod that is in use on a node other than row `node`, and its user, if any.

        The pod must be unassigned or on `node`.
        """
        cluster = self._cluster
        for claim_key in _claim_keys(pod.pod.spec, pod.namespace):
            claim = cluster.objects.find(PersistentVolumeClaim, claim_key[1], claim_key[0])
            if claim is None:
                continue
            # Upstream's IsMultiAttachAllowed reads the modes of the PersistentVolume, which may exceed the PVC's.
            volume = cluster.objects.find(PersistentVolume, claim.spec.volume_name)
            access_modes = (volume and volume.spec.access_modes) or claim.spec.access_modes
            is_exclusive = _READ_WRITE_ONCE in access_modes and not _SHARED_ACCESS_MODES & set(access_modes)
            if not is_exclusive or requires_attachment(cluster, *claim_key) is False:
                continue
            for row, other_pod_id in self._first_pod_by_node.get(claim_key, {}).items():
                if row != node:
                    return claim_key[1], cluster.pods.records[other_pod_id]
        return None


def requires_attachment(cluster: ClusterState, namespace: str, name: str) -> bool | None:
    """Return whether the attach/detach controller handles a PVC's volume, or None if the input does not say."""
    objects = cluster.objects
    if (claim := objects.find(PersistentVolumeClaim, name, namespace)) is None:
        return None
    if (volume := objects.find(PersistentVolume, claim.spec.volume_name)) is None:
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


def _claim_keys(spec: PodSpec, namespace: str) -> list[tuple[str, str]]:
    """Return the claims that a pod names, as namespace and name."""
    claim_sources = (volume.persistent_volume_claim for volume in spec.volumes)
    return [(namespace, claim_source.claim_name) for claim_source in claim_sources if claim_source is not None]


def are_revisions(pod: PodRecord, other: PodRecord) -> bool:
    """Return whether two pods belong to different ReplicaSets of one Deployment, which names them NAME-HASH."""
    owners = (pod.pod.metadata.controller, other.pod.metadata.controller)
    names = {owner.name for owner in owners if owner is not None and owner.kind == "ReplicaSet"}
    prefixes = {name.rpartition("-")[0] for name in names}
    return len(names) == 2 and len(prefixes) == 1 and "" not in prefixes
