"""Find what keeps a replacement pod off the nodes that it is meant for, whatever other pools reject it for."""

from __future__ import annotations

from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.framework.rejection_cause import SHORTAGES, CauseCode
from kschedctl.objects.node import Node
from kschedctl.objects.text.phrases import join_with_or
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.stages import Stage
from kschedctl.whatif.own_nodes import is_in_service, own_nodes
from kschedctl.whatif.room import current_rejections, lacking_room, sole_causes
from kschedctl.whatif.scenarios.baseline import cause_of
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.whatif.unmet_demands import unmet_demands

_CODES_BY_RULE: Final = {
    "pod affinity or anti-affinity": (
        CauseCode.POD_AFFINITY,
        CauseCode.POD_ANTI_AFFINITY,
        CauseCode.EXISTING_POD_ANTI_AFFINITY,
    ),
    "their topology spread constraints": (CauseCode.SPREAD_SKEW, CauseCode.SPREAD_LABEL),
    "their host ports": (CauseCode.HOST_PORT,),
    "the volume limits of the other nodes": (CauseCode.VOLUME_ATTACH_LIMIT,),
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
        own = own_nodes(pod.record.pod, trial.api_state.nodes, trial.api_state.find)
        if not (nodes := own.in_service):
            # The nodes that the trial takes out of service are not "other" ones.
            loaded = trial.api_state.loaded
            others = [
                node
                for node in trial.api_state.nodes
                if is_in_service(node) or not is_in_service(loaded.find(Node, node.name) or node)
            ]
            return LossObstacle(f"stay pending, because no other node {unmet_demands(own.demands, others, 'their')}")
        is_own = np.zeros_like(session.cluster.present.mask)
        is_own[[session.cluster.nodes.row_of[node.name] for node in nodes]] = True
        rejections = current_rejections(pod.record, session, is_own)
        if shortages := lacking_room(rejections):
            resources = dict.fromkeys(cause.key or "pod slots" for cause in shortages)
            return LossObstacle(f"stay pending for lack of {join_with_or(list(resources))}", is_capacity=True)
        for rule, codes in _CODES_BY_RULE.items():
            if sole_causes(rejections, (*SHORTAGES, *codes)):
                return LossObstacle(f"stay pending because of {rule}")
    return LossObstacle(f"stay pending ({cause_of(pod)})")
