"""SchedulingGates: a pod with gates never enters the queue."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Action, ClusterEvent, Interest, Resource
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import Plugin
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads


class SchedulingGates(Plugin[None, None]):
    """Keeps pods that have scheduling gates out of the active queue."""

    spec = PluginSpec(name="SchedulingGates", points=frozenset({ExtensionPoint.PRE_ENQUEUE}), reads=Reads.NODES)

    def interests(self) -> tuple[Interest, ...]:
        """Requeue when the pod's last scheduling gate is removed."""
        return (Interest(Resource.TARGET_POD, Action.UPDATE_POD_SCHEDULING_GATES_ELIMINATED, _has_no_gates),)

    def pre_enqueue(self, pod: PodRecord, cluster: ClusterState) -> str | None:
        """Gate the pod while it has scheduling gates, and list them."""
        gates = pod.pod.spec.scheduling_gates
        if not gates:
            return None
        return f"waiting for scheduling gates: [{' '.join(gate.name for gate in gates)}]"


def _has_no_gates(pod: PodRecord, event: ClusterEvent, cluster: ClusterState) -> bool:
    return not event.new.pod.spec.scheduling_gates
