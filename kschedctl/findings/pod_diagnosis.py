"""Give a finding about pending pods their cause, in place of kube-scheduler's event."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec.structs import replace

from kschedctl.findings.finding import Finding
from kschedctl.objects.phrases import as_sentence

if TYPE_CHECKING:
    from kschedctl.simulation.tracked_pod import TrackedPod


def with_pod_cause(finding: Finding, pod: TrackedPod) -> Finding:
    """Replace the event that the evidence quotes, and general advice. A pod that was not inspected changes nothing."""
    if pod.inspected is None or not pod.inspected.reasons:
        return finding
    cause = pod.inspected.find_symptom()
    diagnosis = tuple(
        as_sentence(sentence.replace(pod.cause.rstrip("."), cause.text())) for sentence in finding.evidence
    )
    if finding.next_step or finding.command:
        return replace(finding, diagnosis=diagnosis)
    return replace(finding, diagnosis=diagnosis, next_step=cause.advice(), commands=tuple(cause.advice_commands()))
