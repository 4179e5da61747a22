"""The EKS Fargate scheduler."""

from __future__ import annotations

from kschedctl.control_plane.scheduler.cache.mutation.fargate import fargate_node, unmet_needs
from kschedctl.products.platforms import FARGATE_SCHEDULER
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.state.api_state import ApiState


class FargateScheduler(Controller):
    """Gives each pod that names `fargate-scheduler` its own node."""

    def on_idle(self, api_state: ApiState) -> bool:
        """Add a node for each Fargate pod that kube-scheduler ignored."""
        session = api_state.session
        if session is None or session.mutator is None or not session.mutator.has_fargate:
            return False
        if FARGATE_SCHEDULER not in session.cluster.pods.classes.scheduler_names:
            return False
        pending_pods = [
            (tracked_pod, tracked_pod.record)
            for tracked_pod in api_state.tracked_by_key.values()
            if tracked_pod.node is None
            and tracked_pod.record
            and not tracked_pod.record.pod.spec.scheduling_gates
            and session.runs_on_fargate(tracked_pod.record.pod)
            and tracked_pod.key not in api_state.uncreated_pods
            and not (tracked_pod.was_pending and any(unmet_needs(tracked_pod.record.pod)))
        ]
        used_names = {node.name for node in api_state.nodes} if pending_pods else set()
        for tracked_pod, pod_record in pending_pods:
            node = fargate_node(pod_record.pod, used_names)
            used_names.add(node.name)
            api_state.put(node)
            tracked_pod.outcome = None
            api_state.assign(tracked_pod, pod_record, node.name)
        return bool(pending_pods)
