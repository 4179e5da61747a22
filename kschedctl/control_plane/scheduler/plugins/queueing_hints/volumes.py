"""Queueing hints for the volume plugins."""

from __future__ import annotations

from collections.abc import Mapping

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Interest, Resource
from kschedctl.control_plane.scheduler.volumes.attachments import may_attach
from kschedctl.control_plane.scheduler.volumes.claims import claim_key, claim_uses
from kschedctl.control_plane.scheduler.volumes.csi_migration import MIGRATED_PLUGINS_ANNOTATION, in_tree_plugin
from kschedctl.control_plane.scheduler.volumes.legacy_disks import legacy_disks
from kschedctl.control_plane.scheduler.volumes.pod_volumes import WAIT_FOR_FIRST_CONSUMER
from kschedctl.control_plane.scheduler.volumes.provisioning import volume_limit
from kschedctl.objects.storage import CsiNode, CsiStorageCapacity, PersistentVolume
from kschedctl.objects.well_known import TOPOLOGY_LABELS, ZONE_SEPARATOR

_ADD_OR_UPDATE = Action.ADD | Action.UPDATE
_NODE_INTEREST = Interest(Resource.NODE, Action.ADD | Action.UPDATE_NODE_LABEL)


def _pod_uses_pvc(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    """Return whether the pod uses the PVC, including through a generic ephemeral volume."""
    return any(claim_use.key == claim_key(event.new) for claim_use in claim_uses(pod.pod))


def _pod_references_pvc(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    """Return whether the pod references the PVC directly."""
    return any(claim_use.key == claim_key(event.new) for claim_use in claim_uses(pod.pod) if not claim_use.ephemeral)


def _deleted_pod_shared_volume(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    """Return whether the deleted pod, in the same namespace, used the same disk or PVC."""
    deleted_pod: PodRecord = event.old
    if deleted_pod.namespace != pod.namespace:
        return False
    freed_disks = legacy_disks(deleted_pod.pod.spec)
    if any(disk.conflicts_with(freed_disk) for disk in legacy_disks(pod.pod.spec) for freed_disk in freed_disks):
        return True
    claims = {claim_use.key for claim_use in claim_uses(pod.pod) if not claim_use.ephemeral}
    return any(claim_use.key in claims for claim_use in claim_uses(deleted_pod.pod) if not claim_use.ephemeral)


VOLUME_RESTRICTIONS_INTERESTS = (
    Interest(Resource.ASSIGNED_POD, Action.DELETE, _deleted_pod_shared_volume),
    Interest(Resource.NODE, Action.ADD),
    Interest(Resource.PERSISTENT_VOLUME_CLAIM, Action.ADD, _pod_references_pvc),
)
"""The queueing hints for VolumeRestrictions."""


def _is_schedulable_after_csi_node_change(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    key = MIGRATED_PLUGINS_ANNOTATION
    if event.old is None:
        return True
    return bool(event.old.metadata.annotations.get(key, "") != event.new.metadata.annotations.get(key, ""))


def _is_schedulable_after_csi_driver_change(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    """Return whether the driver of one of the pod's inline volumes stopped publishing capacity."""
    if not event.old.spec.storage_capacity or event.new.spec.storage_capacity:
        return False
    return any(volume.csi is not None and volume.csi.driver == event.new.name for volume in pod.pod.spec.volumes)


def _is_schedulable_after_csi_storage_capacity_change(
    pod: PodRecord, event: ClusterEvent, cluster: ClusterState
) -> bool:
    old_capacity: CsiStorageCapacity | None = event.old
    if old_capacity is None:
        return True
    old_volume_limit = volume_limit(old_capacity)
    new_volume_limit = volume_limit(event.new)
    return new_volume_limit is not None and (old_volume_limit is None or new_volume_limit > old_volume_limit)


def _is_schedulable_after_storage_class_change(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    return event.old is None or event.old.allowed_topologies != event.new.allowed_topologies


VOLUME_BINDING_INTERESTS = (
    Interest(Resource.STORAGE_CLASS, _ADD_OR_UPDATE, _is_schedulable_after_storage_class_change),
    Interest(Resource.PERSISTENT_VOLUME_CLAIM, _ADD_OR_UPDATE, _pod_uses_pvc),
    Interest(Resource.PERSISTENT_VOLUME, _ADD_OR_UPDATE),
    _NODE_INTEREST,
    Interest(Resource.CSI_NODE, _ADD_OR_UPDATE, _is_schedulable_after_csi_node_change),
    Interest(Resource.CSI_DRIVER, Action.UPDATE, _is_schedulable_after_csi_driver_change),
    Interest(Resource.CSI_STORAGE_CAPACITY, _ADD_OR_UPDATE, _is_schedulable_after_csi_storage_capacity_change),
)
"""The queueing hints for VolumeBinding."""


def _is_schedulable_after_storage_class_added(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    return bool(event.new.volume_binding_mode == WAIT_FOR_FIRST_CONSUMER)


def _is_schedulable_after_persistent_volume_change(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    return event.old is None or _volume_zones(event.old) != _volume_zones(event.new)


def _volume_zones(volume: PersistentVolume) -> dict[str, set[str]]:
    labels = volume.metadata.labels
    return {key: set(labels[key].split(ZONE_SEPARATOR)) for key in TOPOLOGY_LABELS if key in labels}


VOLUME_ZONE_INTERESTS = (
    Interest(Resource.STORAGE_CLASS, Action.ADD, _is_schedulable_after_storage_class_added),
    _NODE_INTEREST,
    Interest(Resource.PERSISTENT_VOLUME_CLAIM, _ADD_OR_UPDATE, _pod_references_pvc),
    Interest(Resource.PERSISTENT_VOLUME, _ADD_OR_UPDATE, _is_schedulable_after_persistent_volume_change),
)
"""The queueing hints for VolumeZone."""


def _deleted_pod_had_attachable_volumes(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    """Return whether the deleted pod had volumes that count toward attach limits."""
    return may_attach(event.old.pod)


def _is_schedulable_after_volume_attachment_deleted(
    pod: PodRecord, event: ClusterEvent, cluster: ClusterState
) -> bool:
    """Return whether the pod has a PVC, or an inline volume of the deleted attachment's driver."""
    volumes = pod.pod.spec.volumes
    drivers = {plugin.driver for volume in volumes if (plugin := in_tree_plugin(volume)) is not None}
    return event.old.spec.attacher in drivers or any(pod_volume.persistent_volume_claim for pod_volume in volumes)


def _is_schedulable_after_csi_node_updated(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    old_attach_limits = _attach_limits(event.old)
    new_attach_limits = _attach_limits(event.new)
    return any(limit > old_attach_limits.get(driver, 0) for driver, limit in new_attach_limits.items())


def _attach_limits(node: CsiNode) -> Mapping[str, int]:
    return {driver.name: (driver.allocatable.count or 0) if driver.allocatable else 0 for driver in node.spec.drivers}


VOLUME_LIMITS_INTERESTS = (
    Interest(Resource.CSI_NODE, Action.ADD),
    Interest(Resource.CSI_NODE, Action.UPDATE, _is_schedulable_after_csi_node_updated),
    Interest(Resource.ASSIGNED_POD, Action.DELETE, _deleted_pod_had_attachable_volumes),
    Interest(Resource.PERSISTENT_VOLUME_CLAIM, Action.ADD, _pod_uses_pvc),
    Interest(Resource.VOLUME_ATTACHMENT, Action.DELETE, _is_schedulable_after_volume_attachment_deleted),
)
"""The queueing hints for NodeVolumeLimits."""
