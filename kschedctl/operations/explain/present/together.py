"""Schedule all workloads of the manifests at once, after each has been evaluated alone.

Scripts rely on the exit code for each workload alone. So what fails only here is an unknown, not a blocker.
"""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.findings.checks.placement import REPLICAS_DO_NOT_FIT
from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.objects.grouping import group_pairs
from kschedctl.operations.explain.present.replicas import (
    CANNOT_SIMULATE,
    ReplicaTrial,
    count_replicas,
    joint_simulation,
    shortage_cause,
)
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.together import contention_text
from kschedctl.reports.summaries import caveat_of, with_caveats
from kschedctl.whatif.evaluation.preemption_cascade import CascadeVictim, victims_by_preemptor
from kschedctl.whatif.simulate import SimulationResult

if TYPE_CHECKING:
    from kschedctl.reports.preempt.model import Preemption


class JointAttempt:
    """One simulation of the manifests that `request` is from, and each workload's share of its result."""

    def __init__(self, request: PodEvaluationRequest) -> None:
        self._request = request
        self._result: SimulationResult | None = None
        self._obstacle = ""
        try:
            self._result = joint_simulation(request)
        except CANNOT_SIMULATE as error:
            self._obstacle = error.message

    @cached_property
    def _victims(self) -> dict[WorkloadKey, list[str]]:
        assert self._result is not None
        cascades = victims_by_preemptor(self._result.evictions, self._result.tasks)
        return group_pairs(
            (pod.workload, name) for pod, victims in cascades for victim in victims for name in _names(victim)
        )

    def trial(self, report: Explanation | Preemption, *, may_preempt: bool) -> ReplicaTrial:
        """Return how a report's workload fares. Its victims are an unknown, unless it `may_preempt`."""
        key = workload_of_pod(report.pod)
        passes_alone = report.verdict != "no" and not (report.replicas and report.replicas.finding)
        if (result := self._result) is None:
            message = f"the workloads cannot be simulated together: {self._obstacle}"
            trial = ReplicaTrial(report.cluster)
            return self._with_finding(trial, REPLICAS_DO_NOT_FIT.finding(message)) if passes_alone else trial
        victims = self._victims.get(key, [])
        fit = replace(count_replicas(result, key), preempted=len(victims), preempted_pods=victims)
        is_short = fit.fitting < fit.wanted
        if report.figures().pending and not (is_short or victims):
            # It needs another workload, or has a scheduling gate that a simulation lifts. Its own result stands.
            return ReplicaTrial(report.cluster)
        may_preempt |= bool(report.kueue and report.kueue.victims)  # Kueue's decision already names them
        if not (passes_alone and (is_short or (victims and not may_preempt))):
            return ReplicaTrial(report.cluster, fit, result)
        cause = shortage_cause(self._request, result, key) if is_short else None
        fit = replace(fit, cause=cause, finding=REPLICAS_DO_NOT_FIT.id)
        finding = REPLICAS_DO_NOT_FIT.finding(
            contention_text(key.full_name, fit), [key], evidence=cause.evidence if cause else ()
        )
        return self._with_finding(ReplicaTrial(report.cluster, fit, result), finding)

    def _with_finding(self, trial: ReplicaTrial, finding: Finding) -> ReplicaTrial:
        caveat = caveat_of(finding, self._request.loaded_cluster.allowed_caveats)
        return replace(trial, summary=with_caveats(trial.summary, caveat))


def _names(victim: CascadeVictim) -> list[str]:
    return [victim.pod.full_name, *(name for later in victim.victims for name in _names(later))]
