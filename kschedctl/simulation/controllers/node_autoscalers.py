"""Runs the cluster's node autoscalers on the unschedulable pods, and adds the nodes that they ask for."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from typing import Final

from kschedctl.autoscaling.results import NewNode, NoNodeCode, NoNodeReason, ScaleUp
from kschedctl.scheduling.decision import Outcome
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.nodes import launch_nodes
from kschedctl.simulation.store import Key
from kschedctl.simulation.task import Task
from kschedctl.simulation.world import World
from kschedctl.workloads.controllers import is_daemon

ScaleUpPass = Callable[[World, Sequence[Task]], ScaleUp]
"""One pass of an autoscaler over unschedulable pods. It must leave the world unchanged."""

MAX_NEW_NODES: Final = 5000
"""The most nodes that one simulation adds. Kubernetes supports no larger cluster."""
_MAX_FUTILE_PASSES: Final = 3


def detected_autoscalers(world: World) -> list[ScaleUpPass]:
    """Return the autoscalers that the input shows. Their code is imported only then."""
    passes: list[ScaleUpPass] = []
    # Karpenter

    # Cluster Autoscaler

    return passes


def unschedulable_tasks(world: World) -> list[Task]:
    """Return the pods that an autoscaler considers: those that the scheduler rejected, except DaemonSet pods."""
    return [
        task
        for task in world.task_of.values()
        if task.node is None
        and task.outcome is Outcome.UNSCHEDULABLE
        and task.record is not None
        and task.key not in world.requested
        and not is_daemon(task.pod)
    ]


class NodeAutoscalers(Controller):
    """Adds nodes until no autoscaler asks for one, and records the result in `World.scale_up`."""

    def __init__(self) -> None:
        self._futile: Counter[Key] = Counter()
        self._last_nodes: list[NewNode] = []
        self._abandoned: dict[Key, tuple[NoNodeReason, ...]] = {}

    def on_idle(self, world: World) -> bool:
        """Run one pass of each autoscaler, until one adds nodes."""
        if not world.autoscaling.enabled:
            return False
        total, pending = world.scale_up, unschedulable_tasks(world)
        self._count_futile_pass(world)
        total.reasons = dict(self._abandoned)
        pending = [task for task in pending if task.key not in self._abandoned]
        for run_pass in detected_autoscalers(world) if pending else ():
            result = run_pass(world, pending)
            total.unmodeled = list(dict.fromkeys(total.unmodeled + result.unmodeled))
            total.notes = list(dict.fromkeys(total.notes + result.notes))
            for key, reasons in result.reasons.items():
                total.reasons[key] = total.reasons.get(key, ()) + reasons
            if result.nodes:
                allowed = MAX_NEW_NODES - len(total.nodes)
                for new in () if allowed else result.nodes:
                    self._abandon(new, new.pods, f"the simulation adds at most {MAX_NEW_NODES} nodes")
                self._last_nodes = launch_nodes(world, result.nodes[:allowed])
                total.nodes += self._last_nodes
                return True
        return False

    def _count_futile_pass(self, world: World) -> None:
        """Stop adding nodes for pods that the scheduler keeps rejecting on them."""
        nodes, self._last_nodes = self._last_nodes, []
        names = {new.node.name for new in nodes}
        if not names or any(
            task.node in names and not is_daemon(task.pod) for task in world.task_of.values()
        ):
            return
        for key, new in {pod: added for added in nodes for pod in added.pods}.items():
            self._futile[key] += 1
            if self._futile[key] >= _MAX_FUTILE_PASSES:
                self._abandon(new, [key], "nodes are added, but kube-scheduler rejects the pod on them")

    def _abandon(self, new: NewNode, pods: Sequence[Key], message: str) -> None:
        reason = NoNodeReason(new.autoscaler, new.pool, NoNodeCode.UNKNOWN, message)
        self._abandoned.update(dict.fromkeys(pods, (reason,)))
