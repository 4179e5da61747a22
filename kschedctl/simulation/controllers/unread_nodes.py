"""A stand-in for Nodes that could not be read."""

from __future__ import annotations

from typing import TYPE_CHECKING

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.objects.pod import Pod
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.state.api_state import ApiState

if TYPE_CHECKING:
    from kschedctl.simulation.informer import Informer


class UnreadNodes(Controller):
    """Plays the best case: every pod gets a node, and every pod that can end does."""

    def __init__(self, informer: Informer) -> None:
        self._informer = informer

    def on_idle(self, api_state: ApiState) -> bool:
        """Start the unschedulable pods. If there are none, end the pods that do not run forever."""
        tasks = [task for task in api_state.tracked_by_key.values() if task.outcome is Outcome.UNSCHEDULABLE]
        for task in tasks:
            record = task.record
            assert record is not None
            if self._informer.run is not None:
                self._informer.run.remove(record)
            api_state.bind(task, record, "unread")
        ending_pods = [] if tasks else list(filter(_may_end, api_state.all(Pod)))
        for pod in ending_pods:
            api_state.finish_pod(pod)
        return bool(tasks or ending_pods)


def _may_end(pod: Pod) -> bool:
    return bool(pod.spec.node_name) and (pod.is_terminating or pod.spec.restart_policy in ("Never", "OnFailure"))
