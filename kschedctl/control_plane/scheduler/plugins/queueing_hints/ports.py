"""Queueing hints for NodePorts."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.cache.host_ports import ports_conflict
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Interest, Resource

NODE_PORTS_INTERESTS: tuple[Interest, ...]


def _is_schedulable_after_pod_deleted(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    """Return whether the deleted pod held a host port that this pod needs."""
    freed_ports = event.old.pod_class.ports
    return any(ports_conflict(requested_port, port) for requested_port in pod.pod_class.ports for port in freed_ports)


NODE_PORTS_INTERESTS = (
    Interest(Resource.ASSIGNED_POD, Action.DELETE, _is_schedulable_after_pod_deleted),
    Interest(Resource.NODE, Action.ADD),
)
