"""Prove that a pod which may be preempted gets another node, so that it is no victim of a shortage."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Final

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.simulation.session import Session
from kschedctl.whatif.disruption.crowding import Crowd, Crowding
from kschedctl.whatif.disruption.feasible_nodes import feasible_nodes
from kschedctl.whatif.simulate import SimulationResult

PodCounts = Sequence[tuple[PodRecord, int]]
"""Kinds of pod, each with how many of them may need a node."""

_MAX_KINDS: Final = 250
"""More, as after the loss of a zone, take long to evaluate and hardly ever pass."""


def surely_rescheduled(
    result: SimulationResult, victims: Mapping[WorkloadKey, PodCounts], rivals: PodCounts
) -> set[WorkloadKey]:
    """Return the workloads whose `victims` are scheduled even after all other victims and the `rivals`.

    The rivals of this order already use capacity, and count once more because another order places them elsewhere.
    """
    kinds = [(key, record, count) for key, own in victims.items() for record, count in own]
    if not kinds or len(kinds) + len(rivals) > _MAX_KINDS or result.api_state.scale_up.nodes:
        return set()
    session = result.session
    records = [*(record for _, record, _ in kinds), *(record for record, _ in rivals)]
    counts = np.array([*(count for _, _, count in kinds), *(count for _, count in rivals)])
    crowd = Crowd(Crowding(session), [record.pod_class for record in records], ())

    def is_rescheduled(index: int) -> bool:
        framework = session.scheduler.framework(records[index].pod.spec.scheduler_name)
        if framework is None or not _is_replaced_at_once(records[index], session):
            return False
        with session.cluster.fork():
            replacement = session.cluster.add_pod(replace(records[index].pod, node_name=""))
            nodes = feasible_nodes(framework, replacement, session)
        return nodes is not None and crowd.leaves_a_node_for(index, nodes, counts, counts > 0)

    return set(victims) - {key for index, (key, _, _) in enumerate(kinds) if not is_rescheduled(index)}


def _is_replaced_at_once(record: PodRecord, session: Session) -> bool:
    owner = record.pod.metadata.controller
    spec = record.pod.spec
    if owner is None or owner.kind != "ReplicaSet" or spec.claim_names or spec.resource_claims:
        return False
    return session.quotas.block_reason(record.pod) is None
