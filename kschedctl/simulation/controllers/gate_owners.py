"""The controllers that remove scheduling gates, about which the input says nothing."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.queue.timed_changes import to_api_pod
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.products.pod_controllers import is_simulated_key
from kschedctl.simulation.controllers.controller import Controller

if TYPE_CHECKING:
    from kschedctl.simulation.state.api_state import ApiState


def foreign_gates(spec: PodSpec) -> list[str]:
    """Return the scheduling gates that no simulated controller removes."""
    return [gate.name for gate in spec.scheduling_gates if not is_simulated_key(gate.name)]


def without_foreign_gates(pod: Pod) -> Pod:
    """Return a pod as it is once those gates are removed."""
    if not pod.spec.scheduling_gates:
        return pod
    gates = tuple(gate for gate in pod.spec.scheduling_gates if is_simulated_key(gate.name))
    return replace(pod, spec=replace(pod.spec, scheduling_gates=gates))


class GateOwners(Controller):
    """Releases new gated pods once the others have settled, to check whether they fit. A check reports that."""

    def on_idle(self, api_state: ApiState) -> bool:
        """Remove the foreign gates of new pods. Pods that were gated in the input stay so."""
        if api_state.session is not None and not api_state.session.cluster.pods.classes.has_gated_pods:
            return False
        gated_pods = [
            tracked_pod.record.pod
            for tracked_pod in api_state.tracked_by_key.values()
            if tracked_pod.node is None
            and not tracked_pod.was_pending
            and tracked_pod.key not in api_state.uncreated_pods
            and tracked_pod.record is not None
            and foreign_gates(tracked_pod.record.pod.spec)
        ]
        for pod in gated_pods:
            api_state.put(without_foreign_gates(to_api_pod(pod)))
        return bool(gated_pods)
