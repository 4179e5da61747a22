"""The causes that only the evaluation of a single pod shows. They are chosen before a report is worded."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.diagnosis.causes.base import BlockedWorkload
from kschedctl.diagnosis.causes.stages.base import StageCause
from kschedctl.objects.reporting.wording import Wording
from kschedctl.reports.explain.group_cause import as_group_member
from kschedctl.reports.explain.model import Explanation
from kschedctl.simulation.stages import BlockCode


def pod_cause(report: Explanation, entry: BlockedWorkload) -> BlockedWorkload:
    """Return the entry of the evaluated pod, given what the scheduler or a check has found."""
    cause = entry.cause
    if isinstance(cause, StageCause) and (words := _unattempted_wording(report, cause)):
        entry = replace(entry, cause=replace(cause, reason=replace(cause.reason, wording=words)))
    return as_group_member(entry, report.group) if report.group else entry


def _unattempted_wording(report: Explanation, cause: StageCause) -> Wording | None:
    """Word why no filter has run."""
    pod = report.pod
    if report.evaluated_outcome == "Terminating" and pod.exists:
        return Wording(
            f"{pod.full_name} is terminating{f' on {pod.running_on}' if pod.running_on else ''}",
            ("It has been deleted, and stays until its containers have stopped and its finalizers are removed.",),
            names_workload=True,
        )
    if cause.code == BlockCode.UNSCHEDULABLE and not report.cluster.nodes:
        return Wording("the cluster has no nodes", advice="Add a node")
    return None
