"""The `compare` report's data model."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Literal

from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.reports.blocked import DiagnosedReport
from kschedctl.reports.fixes.model import FIXES_DOC, FixReport
from kschedctl.reports.model import (
    Blocked,
    Caveat,
    ClusterSummary,
    ScaleUpReport,
    SchedulerSummary,
    SimulatedAnswer,
    failure,
)


class Balance(ReportObject, frozen=True):
    """How evenly a resource is requested across nodes."""

    resource: Annotated[str, doc("The resource.")]
    used: Annotated[float, doc("Requests as a fraction of allocatable, on schedulable nodes.")]
    deviation: Annotated[float, doc("Standard deviation of node utilization.")]
    zones: Annotated[list[float], doc("The lowest and highest zone utilization. Empty without zones.")]
    pools: Annotated[list[float], doc("The lowest and highest pool utilization. Empty without pools.")]
    largest_free: Annotated[int, doc("The most that is free on one node, in millicores, bytes or as a count.")]
    largest_free_text: Annotated[str, doc("largestFree as a quantity.")]


class Side(ReportObject, frozen=True, kw_only=True):
    """One of the two sides."""

    label: Annotated[str, doc("A short name for the side.")]
    scheduler: SchedulerSummary
    cluster: ClusterSummary
    wanted: Annotated[int, doc("Number of pods to schedule.")]
    placed: Annotated[int, doc("Number of scheduled pods.")]
    evicted: Annotated[int, doc("How many pods were preempted.")]
    scale_up: Annotated[ScaleUpReport | None, doc("What the node autoscalers do. Null without --autoscale.")] = None
    nodes: Annotated[int, doc("Number of nodes.")]
    nodes_used: Annotated[int, doc("Number of nodes that run more than DaemonSet pods.")]
    balance: Annotated[list[Balance], doc("Balance of each requested resource.")]


class WhyThere(ReportObject, frozen=True, kw_only=True):
    """Why one side chose its node over the other side's."""

    side: Annotated[int, doc("0: the first, 1: the second.")]
    rejected: Annotated[str, doc("Why this side filters out the other side's node. Empty if it is feasible.")]
    ahead: Annotated[int | None, doc("This node's score minus the other node's. Null if not scored.")]
    plugins: Annotated[dict[str, int], doc("The weighted score difference by plugin.")]


class MovedPod(ReportObject, frozen=True, kw_only=True):
    """A pod whose result differs between the sides."""

    pod: Annotated[str, doc("namespace/name.")]
    workload: Annotated[str, doc("Kind/name of its workload.")]
    outcomes: Annotated[list[str], doc("The outcome on each side. Absent if the pod does not exist there.")]
    nodes: Annotated[list[str | None], doc("Its node on each side.")]
    messages: Annotated[list[str], doc("Why it is not scheduled, for each side. Empty if it is.")]
    why: Annotated[list[WhyThere], doc("Why each side chose its node. Only the first pods are explained.")]

    @property
    def is_regression(self) -> bool:
        """Whether it fails to be scheduled on the second side only."""
        return bool(self.messages[1]) and not self.messages[0]


class InvalidWorkload(ReportObject, frozen=True, kw_only=True):
    """A workload whose pods are invalid on both sides, so that there is nothing to compare."""

    workload: Annotated[str, doc("Its kind/name.")]
    message: Annotated[str, doc("Why the API server rejects its pods.")]


class SideBySide(DiagnosedReport, frozen=True, kw_only=True):
    """A comparison of two clusters or schedulers."""

    kind: Annotated[Literal["SideBySide"], doc("The report kind.")] = "SideBySide"
    fixes: Annotated[list[FixReport], FIXES_DOC] = []
    cluster: Annotated[ClusterSummary, doc("The first cluster, with the caveats and already pending pods of both.")]
    changes: Annotated[list[str], doc("Changes applied to the second side, in order.")]
    anew: Annotated[bool, doc("Whether running pods were rescheduled on both sides.")]
    sides: Annotated[list[Side], doc("The two sides.")]
    same: Annotated[bool, doc("Whether every pod has the same result on both sides.")]
    moved: Annotated[list[MovedPod], doc("Pods whose results differ, in order of arrival.")]
    invalid: Annotated[list[InvalidWorkload], doc("The workloads whose pods are invalid on both sides.")] = []
    regressions: Annotated[
        list[Blocked], doc("The workloads with pods that only the first side schedules, each with its cause.")
    ] = []
    fail_on_change: Annotated[bool, doc("Whether a difference makes the verdict no.")] = False

    def simulated_answer(self) -> SimulatedAnswer:
        """See `Report.simulated_answer`. A difference is a failure only with `fail_on_change`."""
        if not self.invalid:
            return "no" if self.fail_on_change and not self.same else "yes"
        return "no" if self.cluster.rejects_manifests else "error"

    def failures(self) -> Iterable[Caveat]:
        """See `Report.failures`."""
        if not self.invalid:
            return [failure("differs", "some pods have another result on the second side")]
        return (failure("invalid", entry.message, "create", workloads=[entry.workload]) for entry in self.invalid)
