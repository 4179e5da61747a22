"""Explain the pod at which a count ends."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.decision import Decision
from kschedctl.control_plane.scheduler.cycle.schedule_one import with_every_failure
from kschedctl.diagnosis.causes.base import BlockCause, BlockedWorkload
from kschedctl.diagnosis.causes.diagnosis.diagnose import diagnose
from kschedctl.diagnosis.causes.facts import PodFacts
from kschedctl.diagnosis.findings.unread_kinds import why_inspected
from kschedctl.objects.apps import Deployment, ReplicaSet, StatefulSet
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.reports.capacity.model import Capacity
from kschedctl.reports.explain.build import ReportHeader, explanation_and_symptom
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.summaries import pod_summary
from kschedctl.simulation.pods.tracked_pod import outcome_reason
from kschedctl.simulation.stages import BlockCode, Stage
from kschedctl.whatif.capacity.fill_cluster import CapacityResult as Filled
from kschedctl.whatif.capacity.fill_cluster import FillRequest
from kschedctl.whatif.changes.changes import Scale
from kschedctl.whatif.changes.replicas import ReplicaSource
from kschedctl.whatif.simulate import SimulationSpec

_MAX_NEW_PODS_FOR_FIXES: Final = 500


class NextPodExplainer:
    """Explains the pod that ends a count, and keeps it with its symptom in case the answer is no."""

    def __init__(self, header: ReportHeader) -> None:
        self._header = header
        self.last: tuple[PodRecord, BlockCause] | None = None

    def __call__(self, decision: Decision) -> Explanation:
        """Explain a decision that has found no node."""
        pod = decision.pod
        summary = pod_summary(pod.namespace, pod.name, priority=pod.priority)
        explanation, symptom = explanation_and_symptom(with_every_failure(decision), self._header, summary)
        self.last = (pod, symptom) if symptom else None
        return explanation


def workloads_at_limit(
    report: Capacity, sources: Sequence[ReplicaSource], filled: Filled, next_pod: tuple[PodRecord, BlockCause] | None
) -> Iterator[BlockedWorkload]:
    """Return the workload whose next pod does not fit, with its cause."""
    from kschedctl.operations.shared.diagnosis import blocked

    blocked_workloads = []
    if (index := filled.fill_result.blocking_supply) is not None:
        source = sources[index]
        pod = filled.source_pods[index]
        count = source.pods_per_set * (report.target.missing if report.target else 1)
        if (reason := filled.fill_result.reason) is not None:
            blocked_workloads.append(blocked.blocked_by_reason(reason, source.key, count, pod))
        elif next_pod is not None and report.reasons:
            record, symptom = next_pod
            pool_reasons = next((pod.no_scale_up_reasons for pod in filled.pods_without_new_node), ())
            cause = diagnose(
                PodFacts(filled.session, record, report.reasons, symptom, pool_reasons, is_extra_replica=True)
            )
            blocked_workloads.append(
                BlockedWorkload(source.key, Stage.SCHEDULE, cause, count, pod, reasons=report.reasons)
            )
        else:
            reason = outcome_reason(filled.fill_result.outcome, pod, report.message)
            entry = blocked.blocked_by_reason(reason, source.key, count, pod)
            blocked_workloads.append(replace(entry, general_code=BlockCode.UNSCHEDULABLE))
    return blocked.as_unschedulable(blocked_workloads)


def unevaluated_workloads(cluster: Cluster, fill_request: FillRequest, filled: Filled) -> dict[str, str]:
    """Return the cause if the first unschedulable pod depends on kinds that could not be read."""
    if (blocking := filled.fill_result.blocking_supply) is None:
        return {}
    reason = why_inspected(cluster.gaps, filled.session, filled.session.added_pods, filled.fill_result.inspected)
    return {str(fill_request.wanted[blocking].key): reason} if reason else {}


def spec_with_sets(
    prepared: PreparedSimulation, sources: Sequence[ReplicaSource], filled: Filled, sets: int
) -> SimulationSpec:
    """Return a simulation in which each counted workload has the pods of some more sets."""
    assert filled.api_state is not None
    spec = prepared.plan(ignore_pending=True, count_excess_pods=True)
    scalings = []
    for source in sources:
        if isinstance(source.source, Deployment | StatefulSet | ReplicaSet):
            key = source.key
            existing_pods = sum(not pod.is_terminating for pod in filled.api_state.descendant_pods(key))
            new_pods = min(sets * source.pods_per_set, _MAX_NEW_PODS_FOR_FIXES)
            scalings.append(Scale(f"{key.namespace}/{key.kind}/{key.name}", existing_pods + new_pods))
    return replace(spec, changes=[*spec.changes, *scalings])
