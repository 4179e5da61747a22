"""Find the running pods that end up without a node with a change, and do not without it, whoever owns them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from typing import NamedTuple

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.grouping import group_pairs
from kschedctl.simulation.pods.tracked_pod import pod_count
from kschedctl.simulation.store import Store
from kschedctl.whatif.scenarios.values import ALL, MANIFEST_PODS, Expectations
from kschedctl.whatif.simulate import SimulationResult


class Displacement(NamedTuple):
    """A workload with fewer running pods than in the input, although it still wants them.

    Attributes:
        workload: The workload, or a bare pod.
        lost: How many running pods it has lost.
        running: How many it had.
        priority: Their priority.
        preemptors: The workloads that have preempted them, if any have.
    """

    workload: WorkloadKey
    lost: int
    running: int
    priority: int
    preemptors: tuple[WorkloadKey, ...]


def is_filler(workload: WorkloadKey, priority: int) -> bool:
    """Return whether pods only hold room for others, so that they have asked to be preempted and lose no work."""
    return priority < 0 and workload.kind == "Deployment"


def displacements(result: SimulationResult, expectations: Expectations) -> list[Displacement]:
    """Return what a simulation has displaced. If a scenario says which pods may wait, only preempted pods count."""
    victims = group_pairs((victim.workload, victim) for victim in result.evictions)
    waiting = group_pairs((pod.workload, pod) for pod in result.tried_pods if not (pod.placed or pod.was_pending))
    bare_pods = {key for key in victims if key.kind == "Pod"}
    keys = waiting.keys() | bare_pods
    if expectations.schedulable not in (ALL, MANIFEST_PODS):
        keys &= victims.keys()
    if not keys:
        return []
    before = running_counts(result.api_state.loaded)
    after = running_counts(result.api_state)
    workload_of = {pod.name: pod.workload for pod in result.tried_pods}
    found = []
    for key in sorted(keys):
        lost = min(before[key] - after[key], pod_count(waiting[key]) if key in waiting else 1)
        own_victims = victims.get(key, [])
        records = [victim.record for victim in own_victims] or [pod.record for pod in waiting[key] if pod.record]
        priority = max((record.priority for record in records), default=0)
        if lost > 0 and not is_filler(key, priority):
            preemptors = {workload_of[each.preemptor] for each in own_victims if each.preemptor in workload_of}
            found.append(Displacement(key, lost, before[key], priority, tuple(sorted(preemptors))))
    return found


def further_displacements(after: Sequence[Displacement], before: Collection[Displacement]) -> list[Displacement]:
    """Return the losses that only a change has, the highest priority first. Another choice of victim is none."""
    lost_anyway = {each.workload: each.lost for each in before}
    further = (
        each
        for each in after
        if each.lost > lost_anyway.get(each.workload, 0)
        and _lost_from(each.priority, after) > _lost_from(each.priority, before)
    )
    return sorted(further, key=lambda each: -each.priority)


def _lost_from(priority: int, displaced: Collection[Displacement]) -> int:
    return sum(each.lost for each in displaced if each.priority >= priority)


def running_counts(store: Store) -> Counter[WorkloadKey]:
    """Count the pods that each workload has on nodes."""
    pods = (pod for pod in store.pods if pod.spec.node_name and not (pod.is_terminating or pod.is_terminal))
    return Counter(map(store.workload_of, pods))
