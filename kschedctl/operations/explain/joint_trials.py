"""Decide whether the reports on single pods leave open what all pods in question do together."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.operations.shared.inputs.pod_selection import PodEvaluationRequest
from kschedctl.reports.blocked_by import workload_of_pod
from kschedctl.reports.explain.model import Explanation

if TYPE_CHECKING:
    from kschedctl.operations.explain.present.replicas import ReplicaTrial
    from kschedctl.operations.explain.present.together import JointAttempt
    from kschedctl.reports.preempt.model import Preemption


class JointTrials:
    """Schedules the pods of several requests at once, but only when a report on one of them depends on that."""

    def __init__(self, requests: Sequence[PodEvaluationRequest], *, may_preempt: bool = False) -> None:
        self._may_preempt = may_preempt
        self._from_manifests = [request for request in requests if not request.is_from_cluster]
        self._missing = list(filter(_is_missing, requests))
        self._missing_names = {request.pod.full_name for request in self._missing}

    @cached_property
    def attempt(self) -> JointAttempt:
        """The simulation."""
        from kschedctl.operations.explain.present.together import JointAttempt  # one pod needs no simulation

        return JointAttempt(self._from_manifests, self._missing)

    def for_manifests(self, reports: Sequence[Explanation | Preemption]) -> list[ReplicaTrial | None]:
        """Return for each report on a manifest how its workload fares, or None if that adds nothing."""
        keys = {workload_of_pod(request.pod_summary()) for request in self._from_manifests}

        def takes_part(report: Explanation | Preemption) -> bool:
            return report.pod.is_from_manifest and workload_of_pod(report.pod) in keys

        own = list(filter(takes_part, reports))
        if not own or not self._is_open(own):
            return [None] * len(reports)
        return [
            self.attempt.manifest_trial(report, may_preempt=self._may_preempt) if takes_part(report) else None
            for report in reports
        ]

    def _is_open(self, reports: Sequence[Explanation | Preemption]) -> bool:
        first = reports[0]
        if any(report.simulated_answer() in ("error", "undecided") for report in reports):
            return False
        if self._missing:
            return True
        if first.group is not None and all(report.group == first.group for report in reports):
            return False  # the group's cycle has tried them together
        if len({workload_of_pod(report.pod) for report in reports}) > 1:
            return True
        # Only a simulation names the victims of further replicas, and the pods of the workloads that Kueue stops.
        has_more_victims = first.figures().victims and self._from_manifests[0].may_have_more_replicas
        return first.replicas is None and bool(has_more_victims or (first.kueue and first.kueue.victims))

    def for_missing_pods(self, report: Explanation | Preemption) -> ReplicaTrial | None:
        """Return how the missing pods of a report fare, or None if it fails alone or has the only pod."""
        if report.verdict == "no" or report.simulated_answer() != "yes" or report.pod.is_from_manifest:
            return None
        if report.pod.full_name not in self._missing_names:
            return None
        is_alone = len(self._missing) == 1 and not self._from_manifests and not self._missing[0].equivalent_pods
        if is_alone and all(status.workload.kind == "Pod" for status in report.pod.statuses):
            return None
        return self.attempt.missing_trial(report, may_preempt=self._may_preempt)


def _is_missing(request: PodEvaluationRequest) -> bool:
    """Return whether a request is for a pending pod, or for a workload that has yet to create pods."""
    if isinstance(request.pod, PodRecord):
        pod = request.pod.pod
        return pod.source is not None and not (pod.node_name or pod.is_terminating)
    return any(status.ready < (status.desired or 0) for status in request.statuses)
