"""Cluster events and queueing hints, with which plugins declare what may unblock a rejected pod."""

from __future__ import annotations

from collections.abc import Callable, Collection
from enum import Flag, StrEnum, auto
from typing import TYPE_CHECKING, Any

from msgspec import Struct

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
    from kschedctl.control_plane.scheduler.cache.state import ClusterState
else:  # help() evaluates field annotations
    PodRecord = ClusterState = object


class Resource(StrEnum):
    """The resource that an event is about. The value is part of the event's name."""

    ASSIGNED_POD = "AssignedPod"
    """A pod that is bound or nominated to a node."""
    TARGET_POD = "TargetPod"
    """The pending pod itself."""
    UNSCHEDULED_POD = "UnscheduledPod"
    """A pod that is not assigned to a node."""
    NODE = "Node"
    PERSISTENT_VOLUME = "PersistentVolume"
    PERSISTENT_VOLUME_CLAIM = "PersistentVolumeClaim"
    STORAGE_CLASS = "storage.k8s.io/StorageClass"
    CSI_NODE = "storage.k8s.io/CSINode"
    CSI_DRIVER = "storage.k8s.io/CSIDriver"
    CSI_STORAGE_CAPACITY = "storage.k8s.io/CSIStorageCapacity"
    VOLUME_ATTACHMENT = "storage.k8s.io/VolumeAttachment"
    RESOURCE_CLAIM = "resource.k8s.io/ResourceClaim"
    RESOURCE_SLICE = "resource.k8s.io/ResourceSlice"
    DEVICE_CLASS = "resource.k8s.io/DeviceClass"
    WORKLOAD = "scheduling.k8s.io/Workload"
    POD_GROUP = "scheduling.k8s.io/PodGroup"
    ANYTHING = "*"
    """A wildcard event, which requeues every pod regardless of the plugin that rejected it."""


class Action(Flag):
    """The type of change. Only node and pod updates have subtypes; all others are a plain UPDATE."""

    ADD = auto()
    DELETE = auto()
    UPDATE_NODE_ALLOCATABLE = auto()
    UPDATE_NODE_LABEL = auto()
    UPDATE_NODE_TAINT = auto()
    """The node's taints changed, or the node was uncordoned."""
    UPDATE_NODE_CONDITION = auto()
    UPDATE_NODE_ANNOTATION = auto()
    UPDATE_NODE_DECLARED_FEATURE = auto()
    UPDATE_POD_LABEL = auto()
    UPDATE_POD_SCALE_DOWN = auto()
    UPDATE_POD_TOLERATION = auto()
    UPDATE_POD_SCHEDULING_GATES_ELIMINATED = auto()
    UPDATE_POD_GENERATED_RESOURCE_CLAIM = auto()
    UPDATE_NODE_PREEMPTION_POLICY = auto()
    UPDATE = (
        UPDATE_NODE_ALLOCATABLE
        | UPDATE_NODE_LABEL
        | UPDATE_NODE_TAINT
        | UPDATE_NODE_CONDITION
        | UPDATE_NODE_ANNOTATION
        | UPDATE_NODE_DECLARED_FEATURE
        | UPDATE_POD_LABEL
        | UPDATE_POD_SCALE_DOWN
        | UPDATE_POD_TOLERATION
        | UPDATE_POD_SCHEDULING_GATES_ELIMINATED
        | UPDATE_POD_GENERATED_RESOURCE_CLAIM
        | UPDATE_NODE_PREEMPTION_POLICY
    )
    """In an event, an update of no specific subtype. In an `Interest`, any update."""

    @property
    def upstream(self) -> str:
        """The action's name in kube-scheduler, such as `UpdateNodeTaint`."""
        return (self.name or "").title().replace("_", "")


class ClusterEvent(Struct, frozen=True):
    """A change to a cluster object.

    Attributes:
        resource: The kind of object.
        action: A single action, or UPDATE.
        old: The previous object, or None if it was added. Pods are `PodRecord`s.
        new: The current object, or None if it was deleted.
        name: kube-scheduler's label for the event, if it does not follow from resource and action.
    """

    resource: Resource
    action: Action
    old: Any = None
    new: Any = None
    name: str = ""


QueueingHintFn = Callable[["PodRecord", ClusterEvent, "ClusterState"], bool]
"""A queueing hint: whether the event may make a rejected pod schedulable. It sees the updated cluster."""


class Interest(Struct, frozen=True):
    """Events that may unblock pods that a plugin rejected (upstream `ClusterEventWithHint`).

    Attributes:
        resource: The kind of object.
        actions: The types of change.
        hint: Decides whether to requeue a given pod. None always requeues.
        labels: For a pending pod, returns labels of which an assigned pod needs one for `hint` to be true, or None
            if any pod may matter. This lets the queue skip unrelated pods.
    """

    resource: Resource
    actions: Action
    hint: QueueingHintFn | None = None
    labels: Callable[[PodRecord], Collection[tuple[str, str]] | None] | None = None

    def covers(self, event: ClusterEvent) -> bool:
        """Return whether the event matches. A plain UPDATE matches only an interest in all updates."""
        return self.resource is event.resource and event.action in self.actions
