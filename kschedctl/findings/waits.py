"""The finding for a workload that lacks ready pods now, if the input does not prove that it is stuck."""

from __future__ import annotations

from kschedctl.findings.checks.recorded_failures import WORKLOAD_WAITING
from kschedctl.findings.finding import Finding
from kschedctl.objects.wording import Wording
from kschedctl.workloads import WorkloadKey


def waiting_finding(workload: WorkloadKey, words: Wording) -> Finding:
    """Return the same unknown for `explain` and `simulate`."""
    return WORKLOAD_WAITING.finding(
        f"{workload.in_words} lacks pods because {words.reason}",
        [workload],
        evidence=[*words.evidence, "That may be intended or temporary."],
        next_step=words.advice,
        commands=words.commands,
    )
