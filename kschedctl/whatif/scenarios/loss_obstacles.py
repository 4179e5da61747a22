"""Find what keeps a replacement pod off the nodes that it is meant for, whatever other pools reject it for."""

from __future__ import annotations

from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.objects.phrases import join_with_or
from kschedctl.scheduler.cache.arrays import Mask
from kschedctl.scheduler.cache.node_rows import Rows
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import Stage
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.own_nodes import own_nodes
from kschedctl.whatif.scenarios.baseline import cause_of
from kschedctl.whatif.simulate import SimulationResult

_RULE_BY_PLUGIN: Final = {
    "InterPodAffinity": "pod affinity or anti-affinity",
    "PodTopologySpread": "their topology spread constraints",
    "NodePorts": "their host ports",
    "NodeVolumeLimits": "the volume limits of the other nodes",
}


class LossObstacle(Struct, frozen=True):
    """What happens to some pods, as the predicate of a sentence, and whether free capacity would be enough."""

    text: str
    is_capacity: bool = False


def loss_obstacle(pod: TrackedPod, trial: SimulationResult) -> LossObstacle:
    """Examine an unscheduled pod of a trial whose fork is still open."""
    reason = pod.reason
    if reason and reason.stage is Stage.CREATE and reason.blocker and reason.blocker.kind != "Pod":
        return LossObstacle(f"are no longer replaced, because of {reason.blocker.in_words}")
    if pod.record is not None and pod.outcome is Outcome.UNSCHEDULABLE:
        session = trial.session
        nodes = own_nodes(pod.record.pod, trial.api_state.nodes, trial.api_state.find).in_service
        if not nodes:
            return LossObstacle("stay pending, because no other node suits their selectors, tolerations and volumes")
        is_own = np.zeros_like(session.cluster.present.mask)
        is_own[[session.cluster.nodes.row_of[node.name] for node in nodes]] = True
        if resources := _short_resources(pod.record, session, _nodes_if_empty(pod.record, session, is_own)):
            return LossObstacle(f"stay pending for lack of {join_with_or(resources)}", is_capacity=True)
        for plugin, rule in _RULE_BY_PLUGIN.items():
            if _nodes_if_empty(pod.record, session, is_own, plugin).any():
                return LossObstacle(f"stay pending because of {rule}")
    return LossObstacle(f"stay pending ({cause_of(pod)})")


def _nodes_if_empty(pod: PodRecord, session: Session, nodes: Mask, *skipped: str) -> Mask:
    """Return those of `nodes` that no filter rejects, other than the one for resources and the `skipped` ones."""
    framework = session.scheduler.framework(pod.pod.spec.scheduler_name)
    if framework is None or (phase := framework.run_pre_filter_plugins(pod, session.cluster)).status is not None:
        return np.zeros_like(nodes)
    phase.skipped.update(("NodeResourcesFit", *skipped))
    passes: Mask = framework.run_filter_plugins(pod, phase, Rows(session.cluster), row_mask=nodes).codes == 0
    return nodes & passes


def _short_resources(pod: PodRecord, session: Session, nodes: Mask) -> list[str]:
    cluster = session.cluster
    requests = cluster.pods.classes.requests[pod.pod_class.index]
    free = (cluster.nodes.allocatable - cluster.usage.requested)[nodes].clip(0)
    resources = [cluster.resources.names[index] for index in np.flatnonzero((free < requests).any(axis=0))]
    lacks_slots = (cluster.usage.pod_count >= cluster.nodes.allowed_pods)[nodes].any()
    return [*resources, "pod slots"] if lacks_slots else resources
