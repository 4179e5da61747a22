"""Add to the report on one pod what all replicas of its workload preempt."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from msgspec.structs import asdict, replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.operations.explain.present.replicas import ReplicaTrial
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.reports.preempt.model import Preemptor, ReplicaPreemptions
from kschedctl.reports.preempt.victims import PodAgeAndOwnerLookup, cascade_victim_report
from kschedctl.whatif.evaluation.preemption_cascade import victims_by_preemptor


def with_pending_replicas(requests: Sequence[PodEvaluationRequest]) -> list[PodEvaluationRequest]:
    """Let the first request for each workload with several pending pods stand for all of them."""
    owners = [request.owner for request in requests]
    pod_counts = Counter[WorkloadKey]()
    for owner, request in zip(owners, requests, strict=True):
        pod_counts[owner] += 1 + len(request.equivalent_pods)
    # The later replicas of a StatefulSet may not exist yet, because they wait for the pending one.
    workloads = frozenset(owner for owner, count in pod_counts.items() if count > 1 or owner.kind == "StatefulSet")
    remaining = set(workloads)
    marked = []
    for owner, request in zip(owners, requests, strict=True):
        marked.append(replace(request, pending_workloads=workloads) if owner in remaining else request)
        remaining.discard(owner)
    return marked


def replica_preemptions(
    trial: ReplicaTrial, request: PodEvaluationRequest, only: WorkloadKey | None = None
) -> ReplicaPreemptions | None:
    """Return how many replicas fit, with the victims of each. Return None if they were not counted.

    `only` selects the preemptors of one workload from a simulation of several.
    """
    result = trial.result
    if result is None or trial.fit is None:
        return None
    pod_lookup = PodAgeAndOwnerLookup(result.session.cluster, None)
    profile_names = [profile.scheduler_name for profile in request.cluster.scheduler.profiles]
    preemptors = [
        Preemptor(pod.name, pod.node, [cascade_victim_report(victim, pod_lookup, profile_names) for victim in victims])
        for pod, victims in victims_by_preemptor(result.evictions, result.tasks)
        if only in (None, pod.workload)
    ]
    return ReplicaPreemptions(**asdict(trial.fit), preemptors=preemptors)
