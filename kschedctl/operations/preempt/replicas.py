"""Add to the report on one pod what all replicas of its workload preempt."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence

from msgspec.structs import asdict, replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.present.replicas import ReplicaTrial
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.reports.preempt.model import Displaced, EvictedPod, Preemptor, ReplicaPreemptions
from kschedctl.reports.preempt.victims import PodAgeAndOwnerLookup, cascade_victim_report, victim_report
from kschedctl.whatif.evaluation.preemption import pdb_charges_for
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


def victim_reports(victims: Sequence[Displaced], known: Sequence[EvictedPod], cluster: Cluster) -> list[EvictedPod]:
    """Describe the victims of all replicas, most important first. `known` are those of the evaluated pod."""
    if {victim.full_name for victim in victims} == {victim.full_name for victim in known}:
        return list(known)
    state = cluster.session.cluster
    pod_lookup = PodAgeAndOwnerLookup(state, cluster.summary.taken_at)
    breaks_budget = {victim.full_name: victim.breaks_budget for victim in victims}
    reports = []
    for pod, charges in pdb_charges_for(state, breaks_budget, cluster.scheduler.version.facts).items():
        record = state.pods.records[pod]
        reports.append(victim_report(record, pod_lookup, charges, breaks_budget=breaks_budget[record.full_name]))
    return reports
