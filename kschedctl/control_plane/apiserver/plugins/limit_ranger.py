"""LimitRanger: default requests and limits, and the bounds on pods and PVCs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from kschedctl.control_plane.admission.limit_range import (
    apply_limit_ranges,
    limit_range_problems,
    pvc_limit_range_problem,
)
from kschedctl.control_plane.admission.rejection import FieldProblem, RuleViolation
from kschedctl.control_plane.apiserver.plugin import AdmissionPlugin
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.workload import key_of, setting_of
from kschedctl.objects.core import LimitRange
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.pod_requests import parse_quantities
from kschedctl.objects.storage import PersistentVolumeClaim


class LimitRanger(AdmissionPlugin):
    """Applies the LimitRanges of a namespace."""

    name = "LimitRanger"
    reads = (LimitRange,)

    @property
    def is_enabled(self) -> bool:
        """See `AdmissionPlugin.is_enabled`."""
        return self.state.objects.has_any(LimitRange)

    def handles(self, request: AdmissionRequest) -> bool:
        """See `AdmissionPlugin.handles`."""
        is_limited = request.key.namespace in self.state.context.limit_ranges
        return is_limited and (request.creates_pod or isinstance(request.object, PersistentVolumeClaim))

    def mutate(self, request: AdmissionRequest) -> AdmissionRequest:
        """See `AdmissionPlugin.mutate`."""
        if not request.creates_pod:
            return request
        limit_ranges = self.state.context.limit_ranges.get(request.key.namespace, ())
        return request.with_spec(apply_limit_ranges(request.pod.spec, limit_ranges))

    def validate(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        """See `AdmissionPlugin.validate`."""
        limit_ranges = self.state.context.limit_ranges.get(request.key.namespace, ())
        if isinstance(request.object, PersistentVolumeClaim):
            yield from _claim_violations(request, request.object, limit_ranges)
        elif not any(violation.is_invalid for violation in request.violations):
            written = request.submitted.spec if isinstance(request.submitted, Pod) else None
            for problem in limit_range_problems(request.pod.spec, limit_ranges, written):
                yield limit_range_violation(problem, request.key.namespace)


def limit_range_violation(problem: FieldProblem, namespace: str) -> RuleViolation:
    """Blame a pod's error on the LimitRange that it names."""
    culprit = WorkloadKey("LimitRange", namespace, problem.limit_range)
    return RuleViolation.of(problem, rule="limit-range-rejected", culprit=culprit, is_invalid=True)


def _claim_violations(
    request: AdmissionRequest, claim: PersistentVolumeClaim, limit_ranges: Sequence[LimitRange]
) -> Iterator[RuleViolation]:
    if isinstance(old_claim := request.old_object, PersistentVolumeClaim):
        old_size = parse_quantities(old_claim.spec.resources.requests)
        if old_size == parse_quantities(claim.spec.resources.requests):
            return  # a deploy tool does not send what is unchanged
    for limit_range in limit_ranges:
        if message := pvc_limit_range_problem(claim, [limit_range]):
            yield RuleViolation(
                "",
                message,
                rule="limit-range-rejected" if request.sender else "apply-rejected",
                culprit=key_of(limit_range),
                settings=(setting_of(key_of(limit_range), "spec", "limits"),),
            )
            return
