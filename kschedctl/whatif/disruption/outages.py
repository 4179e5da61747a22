"""Find the workloads that a disruption leaves without any running pod, permanently or while their pods move."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, NamedTuple

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.simulation.pods.tracked_pod import PodOrigin, TrackedPod
from kschedctl.simulation.state.losses import running_pods
from kschedctl.whatif.changes.changes import FailDomain

if TYPE_CHECKING:
    from kschedctl.simulation.controllers.node_drainer import PodOnDrainedNode
    from kschedctl.whatif.simulate import SimulationResult


class WorkloadOutage(NamedTuple):
    """A workload that loses all its running `pods`. It `recovers` if a replacement pod runs in the end."""

    workload: WorkloadKey
    pods: int
    recovers: bool


def workload_outages(
    result: SimulationResult, unevaluated_pods: Sequence[str], drained_pods: Sequence[PodOnDrainedNode] = ()
) -> Iterator[WorkloadOutage]:
    """Yield the outages of workloads that were running. Nothing is claimed if a pod's fate is unknown."""
    state = result.api_state
    disrupted = (pod for pod in result.tasks if pod.origin in (PodOrigin.DISPLACED, PodOrigin.PREEMPTED))
    evictions = group_pairs((pod.workload, pod) for pod in drained_pods if pod.wave and is_ready(pod.pod))
    for workload, replacements in group_pairs((pod.workload, pod) for pod in disrupted).items():
        is_unknown = any(pod.outcome is Outcome.NO_PROFILE or pod.name in unevaluated_pods for pod in replacements)
        if is_unknown or not _is_service(replacements[0].pod):
            continue
        before = running_pods(state.loaded, workload)
        if not before:
            continue
        after = running_pods(state, workload) if state.has_any(Node) else []
        if not after:
            yield WorkloadOutage(workload, len(before), recovers=any(pod.placed for pod in replacements))
        elif _are_replacements(after, replacements) and _stop_together(before, result, evictions.get(workload, ())):
            yield WorkloadOutage(workload, len(before), recovers=True)


def _is_service(pod: Pod) -> bool:
    """Return whether a pod is meant to run all the time, unlike a batch pod or the agent of one node."""
    owner = pod.metadata.controller
    runs_to_completion = pod.spec.restart_policy in ("Never", "OnFailure")
    return owner is not None and owner.kind not in ("Job", "DaemonSet") and not runs_to_completion


def _are_replacements(pods: Sequence[Pod], replacements: Sequence[TrackedPod]) -> bool:
    return {(pod.namespace, pod.name) for pod in pods} <= {replacement.key for replacement in replacements}


def _stop_together(pods: Sequence[Pod], result: SimulationResult, evictions: Sequence[PodOnDrainedNode]) -> bool:
    """Return whether all pods of a workload stop at once: in one wave of a drain, or with their failure domain."""
    if evictions:
        # An upgrade can evict the same replica several times. It keeps its task.
        replica_count = max(len(pods), len({pod.task for pod in evictions}))
        waves = group_pairs((pod.wave, pod) for pod in evictions)
        return any(len(wave) >= replica_count for wave in waves.values())
    if len(pods) == 1:
        return True
    failures = [change for change in result.spec.changes if isinstance(change, FailDomain)]
    nodes = (result.api_state.loaded.find(Node, pod.spec.node_name) for pod in pods)
    return all(
        node is not None and any(node.metadata.labels.get(failure.key) == failure.value for failure in failures)
        for node in nodes
    )
