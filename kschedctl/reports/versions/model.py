"""The data model of version comparisons."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Literal

from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.reports.blocked import DiagnosedReport
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.fixes.model import FIXES_DOC, FixReport
from kschedctl.reports.model import (
    Caveat,
    ClusterSummary,
    PodSummary,
    SimulatedAnswer,
    worst_answer,
)
from kschedctl.reports.simulate.model import Simulation


class ApiChange(ReportObject, frozen=True, kw_only=True):
    """A part of the manifests that one version's API server rejects or drops."""

    version: Annotated[str, doc("The version.")]
    text: Annotated[str, doc("An API version that it does not serve, or fields that it drops.")]


class VersionNode(ReportObject, frozen=True, kw_only=True):
    """A node whose filter result or score differs between the versions."""

    node: Annotated[str, doc("Its name.")]
    verdicts: Annotated[list[str], doc("Filter reasons by version. Empty if the node is feasible.")]
    totals: Annotated[list[int | None], doc("Total score by version. Null if not scored.")]
    plugins: Annotated[dict[str, list[int]], doc("Weighted scores by version, for the plugins that differ.")]


class ExplanationVersions(DiagnosedReport, frozen=True, kw_only=True):
    """One pod's scheduling result in two versions."""

    kind: Annotated[Literal["ExplanationVersions"], doc("The report kind.")] = "ExplanationVersions"
    fixes: Annotated[list[FixReport], FIXES_DOC] = []
    versions: Annotated[list[str], doc("The two versions, in the order given.")]
    pod: PodSummary
    cluster: ClusterSummary
    same: Annotated[bool, doc("Whether nothing differs.")]
    outcomes: Annotated[list[str], doc("The outcome by version.")]
    selected_nodes: Annotated[list[str | None], doc("The selected node by version.")]
    nodes: Annotated[list[VersionNode], doc("Nodes whose filter results or scores differ.")]
    events: Annotated[list[str], doc("The event message by version. Empty if they are equal.")]
    api: Annotated[list[ApiChange], doc("Parts of the manifests that only one version rejects or drops.")]
    answers: Annotated[list[Explanation], doc("The full report by version.")]

    @property
    def outcome(self) -> str:
        """The worse of both outcomes."""
        return next((outcome for outcome in self.outcomes if outcome != "Scheduled"), "Scheduled")

    def simulated_answer(self) -> SimulatedAnswer:
        """See `Report.simulated_answer`."""
        return worst_answer(version_report.simulated_answer() for version_report in self.answers)

    def failures(self) -> Iterable[Caveat]:
        """See `Report.failures`."""
        return _failures(self.answers)


class PodVersions(ReportObject, frozen=True, kw_only=True):
    """A pod whose result differs between the versions."""

    pod: Annotated[str, doc("namespace/name.")]
    workload: Annotated[str, doc("Kind/name of its workload.")]
    outcomes: Annotated[list[str], doc("The outcome by version. Absent if the pod does not exist there.")]
    nodes: Annotated[list[str | None], doc("Its node by version.")]


class SimulationVersions(DiagnosedReport, frozen=True, kw_only=True):
    """One simulation's result in two versions."""

    kind: Annotated[Literal["SimulationVersions"], doc("The report kind.")] = "SimulationVersions"
    fixes: Annotated[list[FixReport], FIXES_DOC] = []
    versions: Annotated[list[str], doc("The two versions, in the order given.")]
    cluster: ClusterSummary
    same: Annotated[bool, doc("Whether nothing differs.")]
    wanted: Annotated[list[int], doc("Number of pods to schedule, by version.")]
    placed: Annotated[list[int], doc("Number of scheduled pods, by version.")]
    pods: Annotated[list[PodVersions], doc("Pods whose results differ.")]
    evicted: Annotated[
        dict[str, list[bool]], doc("Pods that only one version preempts, with a flag for each version.")
    ]
    api: Annotated[list[ApiChange], doc("Parts of the manifests that only one version rejects or drops.")]
    answers: Annotated[list[Simulation], doc("The full report by version.")]

    def simulated_answer(self) -> SimulatedAnswer:
        """See `Report.simulated_answer`."""
        return worst_answer(version_report.simulated_answer() for version_report in self.answers)

    def failures(self) -> Iterable[Caveat]:
        """See `Report.failures`."""
        return _failures(self.answers)


def _failures(reports: Iterable[Explanation | Simulation]) -> Iterable[Caveat]:
    return (
        failure for report in reports if report.simulated_answer() in ("no", "error") for failure in report.failures()
    )
