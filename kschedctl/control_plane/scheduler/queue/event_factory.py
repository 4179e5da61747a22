"""Cluster events for the scheduling queue, with kube-scheduler's names."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Resource
from kschedctl.objects.dra import DeviceClass, ResourceClaim, ResourceSlice
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod_groups import Workload
from kschedctl.objects.storage import (
    CsiDriver,
    CsiNode,
    CsiStorageCapacity,
    PersistentVolume,
    PersistentVolumeClaim,
    StorageClass,
    VolumeAttachment,
)

RESOURCE_BY_TYPE: Final[Mapping[type[TopLevel], Resource]] = {
    PersistentVolume: Resource.PERSISTENT_VOLUME,
    PersistentVolumeClaim: Resource.PERSISTENT_VOLUME_CLAIM,
    StorageClass: Resource.STORAGE_CLASS,
    CsiNode: Resource.CSI_NODE,
    CsiDriver: Resource.CSI_DRIVER,
    CsiStorageCapacity: Resource.CSI_STORAGE_CAPACITY,
    VolumeAttachment: Resource.VOLUME_ATTACHMENT,
    ResourceClaim: Resource.RESOURCE_CLAIM,
    ResourceSlice: Resource.RESOURCE_SLICE,
    DeviceClass: Resource.DEVICE_CLASS,
    Workload: Resource.WORKLOAD,
}
"""The kinds other than pods and nodes that produce cluster events."""


class ClusterEventFactory:
    """Creates events with the names that one kube-scheduler version uses.

    Args:
        target_pod: The resource name for an update of the queued pod itself.
        unscheduled_pod: The resource name for an unbound pod.
    """

    def __init__(self, target_pod: str, unscheduled_pod: str) -> None:
        self._resource_names = {Resource.TARGET_POD: target_pod, Resource.UNSCHEDULED_POD: unscheduled_pod}
        self._event_names: dict[tuple[Resource, Action], str] = {}

    def event(
        self, resource: Resource, action: Action, old_object: Any = None, new_object: Any = None
    ) -> ClusterEvent:
        """Create a named event."""
        return ClusterEvent(resource, action, old_object, new_object, self.name(resource, action))

    def name(self, resource: Resource, action: Action) -> str:
        """Return an event's name, such as `NodeAdd`."""
        event_name = self._event_names.get((resource, action))
        if event_name is None:
            event_name = f"{self._resource_names.get(resource, resource.value)}{action.upstream}"
            self._event_names[resource, action] = event_name
        return event_name

    def event_for_object(self, old_object: TopLevel | None, new_object: TopLevel | None) -> ClusterEvent | None:
        """Return the event for a changed object, or None if its kind is not in `RESOURCE_BY_TYPE`."""
        resource = RESOURCE_BY_TYPE.get(type(new_object if new_object is not None else old_object))  # type: ignore[arg-type]
        if resource is None:
            return None
        action = Action.ADD if old_object is None else Action.DELETE if new_object is None else Action.UPDATE
        return self.event(resource, action, old_object, new_object)
