"""Queueing hints for NodeResourcesFit."""

from __future__ import annotations

from collections.abc import Mapping

from kschedctl.control_plane.scheduler.cache.node_table import node_allocatable
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.dra.device_classes import IMPLICIT_PREFIX
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Interest, Resource
from kschedctl.control_plane.scheduler.plugins.dra_extended_resources import DeviceBackedResources
from kschedctl.objects.dra import DeviceClass
from kschedctl.objects.pods.pod_requests import CPU, EPHEMERAL_STORAGE, MEMORY, pod_requests


class ResourceHints:
    """Requeues when an empty node could fit the pod, or another pod frees resources.

    Args:
        devices: Which resources devices can provide.
        resizes: The gate InPlacePodVerticalScaling.
        device_classes: The gate DRAExtendedResource.
        shrinking_nodes: Also requeue a pod whose nominated node has become too small for it.
    """

    def __init__(
        self, devices: DeviceBackedResources, *, resizes: bool, device_classes: bool, shrinking_nodes: bool = False
    ) -> None:
        self._requeue_on_node_shrink = shrinking_nodes
        self._device_resources = devices
        self._in_place_resize_enabled = resizes
        self._dra_extended_resources_enabled = device_classes

    def interests(self) -> tuple[Interest, ...]:
        """Register for deleted and scaled-down pods, new and larger nodes, and DeviceClasses."""
        node_actions = Action.ADD | Action.UPDATE_NODE_ALLOCATABLE
        interests = [
            Interest(Resource.ASSIGNED_POD, Action.DELETE),
            Interest(Resource.NODE, node_actions, self._is_schedulable_after_node_change),
        ]
        if self._in_place_resize_enabled:
            scale_down = Action.UPDATE_POD_SCALE_DOWN
            interests.append(Interest(Resource.ASSIGNED_POD, scale_down, _is_schedulable_after_pod_scale_down))
            interests.append(Interest(Resource.TARGET_POD, scale_down))
        if self._dra_extended_resources_enabled:
            class_actions = Action.ADD | Action.UPDATE
            interests.append(Interest(Resource.DEVICE_CLASS, class_actions, _is_schedulable_after_device_class_event))
        return tuple(interests)

    def _is_schedulable_after_node_change(self, pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
        """Return whether the pod would fit the node if it were empty. An updated node must also have grown."""
        requests = _positive_requests(pod, cluster)
        allocatable = node_allocatable(event.new, cluster.resources)
        if not self._fits_empty_node(requests, allocatable, cluster):
            return (
                self._requeue_on_node_shrink
                and event.old is not None
                and pod.pod.nominated_node_name == event.new.name
                and not pod.pod.spec.pod_group
                and any(requests.get(name, 0) > allocatable.get(name, 0) for name in (CPU, MEMORY, EPHEMERAL_STORAGE))
                and self._fits_empty_node(requests, node_allocatable(event.old, cluster.resources), cluster)
            )
        if event.old is None or self._resources_from_devices(requests, allocatable, cluster):
            return True
        old_allocatable = node_allocatable(event.old, cluster.resources)
        return any(allocatable.get(name, 0) > old_allocatable.get(name, 0) for name in ("pods", *requests))

    def _fits_empty_node(
        self, requests: Mapping[str, int], allocatable: Mapping[str, int], cluster: ClusterState
    ) -> bool:
        node_resources = requests.keys() - self._resources_from_devices(requests, allocatable, cluster)
        has_capacity = all(requests[name] <= allocatable.get(name, 0) for name in node_resources)
        return has_capacity and allocatable.get("pods", 0) >= 1

    def _resources_from_devices(
        self, requests: Mapping[str, int], allocatable: Mapping[str, int], cluster: ClusterState
    ) -> set[str]:
        delegated = self._device_resources.delegated_to_dra(requests, cluster)
        return {name for name in delegated if not self._device_resources.is_provided_by_node(name, allocatable)}


def _positive_requests(pod: PodRecord, cluster: ClusterState) -> dict[str, int]:
    """Return the pod's positive requests in scheduler units."""
    requests = pod_requests(pod.pod.spec)
    request_amounts = {name: cluster.resources.units(name, amount) for name, amount in requests.items()}
    return {name: amount for name, amount in request_amounts.items() if amount > 0}


def _is_schedulable_after_pod_scale_down(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    """Return whether another pod lowered its request for a resource that this pod needs."""
    old_requests = event.old.pod_class.requests
    new_requests = event.new.pod_class.requests
    return any(old_requests.get(name, 0) > new_requests.get(name, 0) for name in _positive_requests(pod, cluster))


def _is_schedulable_after_device_class_event(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    """Return whether a DeviceClass started to back a resource that the pod requests."""
    new_device_class: DeviceClass = event.new
    resource_name = new_device_class.spec.extended_resource_name
    if event.old is not None and (event.old.spec.extended_resource_name or "") == (resource_name or ""):
        return False
    resource_names = {resource_name}
    if event.old is None:
        resource_names.add(IMPLICIT_PREFIX + new_device_class.name)
    return not resource_names.isdisjoint(pod_requests(pod.pod.spec))
