"""Queueing hints for NodeResourcesFit."""

from __future__ import annotations

from collections.abc import Mapping

from kschedctl.cluster.nodes import allocatable_of
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.cluster_event import Action, ClusterEvent, Interest, Resource
from kschedctl.objects.pod_requests import CPU, EPHEMERAL_STORAGE, MEMORY, pod_requests
from kschedctl.objects.resource import DeviceClass
from kschedctl.plugins.device_backed import DeviceBackedResources


class ResourceHints:
    """Requeues when an empty node could fit the pod, or another pod frees resources.

    Args:
        devices: Which resources devices can provide.
        resizes: The gate InPlacePodVerticalScaling.
        device_classes: The gate DRAExtendedResource.
        shrinking_nodes: Also requeue a pod whose nominated node has become too small for it.
    """

    def __init__(
        self,
        devices: DeviceBackedResources,
        *,
        resizes: bool,
        device_classes: bool,
        shrinking_nodes: bool = False,
    ) -> None:
        self._shrinking_nodes = shrinking_nodes
        self._devices = devices
        self._resizes = resizes
        self._device_classes = device_classes

    def interests(self) -> tuple[Interest, ...]:
        """Register for deleted and scaled-down pods, new and larger nodes, and DeviceClasses."""
        found = [
            Interest(Resource.ASSIGNED_POD, Action.DELETE),
            Interest(Resource.NODE, Action.ADD | Action.UPDATE_NODE_ALLOCATABLE, self._node_fits),
        ]
        if self._resizes:
            found.append(Interest(Resource.ASSIGNED_POD, Action.UPDATE_POD_SCALE_DOWN, _gives_back))
            found.append(Interest(Resource.TARGET_POD, Action.UPDATE_POD_SCALE_DOWN))
        if self._device_classes:
            found.append(Interest(Resource.DEVICE_CLASS, Action.ADD | Action.UPDATE, _class_backs))
        return tuple(found)

    def _node_fits(self, pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
        """Return whether the pod would fit the node if it were empty. An updated node must also have grown."""
        wanted = _requests(pod, cluster)
        offer = allocatable_of(event.new, cluster.resources)
        if not self._fits_empty(wanted, offer, cluster):
            return (
                self._shrinking_nodes
                and event.old is not None
                and pod.pod.nominated_node_name == event.new.name
                and not pod.pod.spec.pod_group
                and any(wanted.get(name, 0) > offer.get(name, 0) for name in (CPU, MEMORY, EPHEMERAL_STORAGE))
                and self._fits_empty(wanted, allocatable_of(event.old, cluster.resources), cluster)
            )
        if event.old is None or self._by_devices(wanted, offer, cluster):
            return True
        before = allocatable_of(event.old, cluster.resources)
        return any(offer.get(name, 0) > before.get(name, 0) for name in ("pods", *wanted))

    def _fits_empty(self, wanted: Mapping[str, int], offer: Mapping[str, int], cluster: ClusterState) -> bool:
        own = wanted.keys() - self._by_devices(wanted, offer, cluster)
        return offer.get("pods", 0) >= 1 and all(wanted[name] <= offer.get(name, 0) for name in own)

    def _by_devices(
        self, wanted: Mapping[str, int], offer: Mapping[str, int], cluster: ClusterState
    ) -> set[str]:
        backed = self._devices.left_to_devices(wanted, cluster)
        return {name for name in backed if not self._devices.is_offered(name, offer)}


def _requests(pod: PodRecord, cluster: ClusterState) -> dict[str, int]:
    """Return the pod's positive requests in scheduler units."""
    requests = pod_requests(pod.pod.spec)
    amounts = {name: cluster.resources.units(name, amount) for name, amount in requests.items()}
    return {name: amount for name, amount in amounts.items() if amount > 0}


def _gives_back(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    """Return whether another pod lowered its request for a resource that this pod needs."""
    before, after = event.old.pod_class.requests, event.new.pod_class.requests
    return any(before.get(name, 0) > after.get(name, 0) for name in _requests(pod, cluster))


def _class_backs(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    """Return whether a DeviceClass started to back a resource that the pod requests."""
    from kschedctl.dra.classes import IMPLICIT_PREFIX  # imported lazily

    new: DeviceClass = event.new
    named = new.spec.extended_resource_name
    if event.old is not None and (event.old.spec.extended_resource_name or "") == (named or ""):
        return False
    names = {named} if event.old is not None else {named, IMPLICIT_PREFIX + new.name}
    return not names.isdisjoint(pod_requests(pod.pod.spec))
