"""The data model of `explain nodes`."""

from __future__ import annotations

from typing import Annotated, Literal

from kschedctl.objects.reporting.report_object import doc
from kschedctl.reports.blocked import DiagnosedReport
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.model import Caveat, ClusterSummary, SchedulerSummary, SimulatedAnswer
from kschedctl.reports.node.model import ListedNode


class NodeOverview(DiagnosedReport, frozen=True, kw_only=True):
    """The state and the capacity of every node. The verdict is no if one is unhealthy."""

    kind: Annotated[Literal["NodeOverview"], doc("The report kind.")] = "NodeOverview"
    scheduler: SchedulerSummary
    cluster: ClusterSummary
    nodes: Annotated[list[ListedNode], doc("The nodes by name, those that take no pods first.")]
    fixes: Annotated[list[FixReport], doc("Always empty.")] = []

    def simulated_answer(self) -> SimulatedAnswer:
        """See `Report.simulated_answer`."""
        return "no" if self.failures() else "yes"

    def failures(self) -> list[Caveat]:
        """See `Report.failures`."""
        return [entry.fault for entry in self.nodes if entry.fault and entry.state == "unhealthy"]
