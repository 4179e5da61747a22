"""Give a finding about pending pods their cause, in place of kube-scheduler's event."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.objects.text.phrases import as_sentence, plural

if TYPE_CHECKING:
    from kschedctl.simulation.pods.tracked_pod import TrackedPod


def with_pod_cause(finding: Finding, pending: Sequence[TrackedPod]) -> Finding:
    """Replace the last sentence of the evidence, which quotes the event, and any general advice.

    A pod that was not inspected has no cause, and leaves the finding as it is.
    """
    pod = pending[0]
    if pod.inspected is None or not pod.inspected.reasons:
        return finding
    cause = pod.inspected.find_symptom()
    pods = plural(sum(other.workload == pod.workload for other in pending), "pod")
    diagnosis = (
        *finding.evidence[:-1],
        as_sentence(f"{pod.workload.full_name} would have {pods} pending: {cause.text()}"),
    )
    if finding.next_step or finding.command:
        return replace(finding, diagnosis=diagnosis)
    return replace(finding, diagnosis=diagnosis, next_step=cause.advice(), commands=tuple(cause.advice_commands()))
