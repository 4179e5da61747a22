"""The DaemonSet pods that set up their nodes, such as device plugins."""

from __future__ import annotations

from itertools import takewhile

from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.nodes.agents.new_nodes import follow_edits
from kschedctl.simulation.nodes.agents.repairs import set_up
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.state.added_nodes import Provision
from kschedctl.simulation.state.api_state import ApiState


class NodeAgentController(Controller):
    """Keeps what nodes offer in line with the agents that run there."""

    def __init__(self) -> None:
        self._seen_pods: set[TrackedPod] = set()
        self._unbound_daemon_pods: list[TrackedPod] = []
        self._provided: set[tuple[str, Provision]] = set()

    def reconcile(self, api_state: ApiState) -> None:
        """Let added nodes follow the edits that come after them."""
        if api_state.added_nodes:
            follow_edits(api_state)

    def on_idle(self, api_state: ApiState) -> bool:
        """Set up the existing nodes that have got a DaemonSet pod since the last call."""
        new_pods = list(takewhile(lambda pod: pod not in self._seen_pods, reversed(api_state.tracked_pods)))
        self._seen_pods.update(new_pods)
        daemon_pods = [*self._unbound_daemon_pods, *(pod for pod in new_pods if is_daemon_set_pod(pod.pod))]
        self._unbound_daemon_pods = [pod for pod in daemon_pods if not pod.placed]
        node_names = sorted({pod.node for pod in daemon_pods if pod.node})
        changes = [set_up(api_state, name, self._provided) for name in node_names]
        return any(changes) or bool(api_state.added_nodes and follow_edits(api_state))
