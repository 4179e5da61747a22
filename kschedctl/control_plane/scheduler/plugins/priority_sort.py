"""PrioritySort: the order of the queue."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.cache.pod_group_tree import effective_priority
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import Plugin
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.control_plane.scheduler.framework.versions import GroupCycle


class PrioritySort(Plugin[None, None]):
    """Sorts by priority, then by arrival. A group that is queued as one uses its top-level priority."""

    spec = PluginSpec(name="PrioritySort", points=frozenset({ExtensionPoint.QUEUE_SORT}), reads=Reads.NODES)

    def queue_order(self, pod: PodRecord, cluster: ClusterState) -> tuple[int]:
        """Return the negated priority."""
        if pod.pod.spec.scheduling_group is not None and self.context.gates.group_cycle is GroupCycle.OF_GROUPS:
            return (-effective_priority(cluster, pod),)
        return (-pod.priority,)
