"""The `sweep` report's data model."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Literal

from kschedctl.objects.reporting.report_object import ReportObject, doc
from kschedctl.reports.blocked import DiagnosedReport
from kschedctl.reports.fixes.model import FIXES_DOC, FixReport
from kschedctl.reports.model import (
    Caveat,
    ClusterSummary,
    SchedulerSummary,
    SimulatedAnswer,
    failure,
)

AxisName = Literal[
    "loseNodes",
    "loseDomains",
    "addNodes",
    "weight",
    "schedulers",
    "versions",
    "seeds",
    "releases",
    "changes",
    "scenarios",
]


class SweepAxis(ReportObject, frozen=True):
    """One dimension of the grid."""

    name: Annotated[str, doc("Its name.")]
    kind: Annotated[AxisName, doc("The axis type.")]
    values: Annotated[list[str], doc("Its values, in order.")]


class SweepTrial(ReportObject, frozen=True, kw_only=True):
    """One scenario's result."""

    values: Annotated[list[str], doc("The value on each axis, in the order of the axes.")]
    passed: Annotated[bool, doc("Whether every expectation is met, and no caveat is a blocker.")]
    error: Annotated[str | None, doc("Why it could not be run. Null if it ran.")]
    undecided: Annotated[
        bool, doc("Whether the result depends on pods that are invalid, hit a plugin error or were not evaluated.")
    ] = False
    nodes: Annotated[int, doc("Nodes at the end.")] = 0
    wanted: Annotated[int, doc("Number of pods to schedule.")] = 0
    placed: Annotated[int, doc("Number of scheduled pods.")] = 0
    evictions: Annotated[int, doc("Number of preempted pods.")] = 0
    lost: Annotated[int, doc("Number of pods that a change removes and no controller recreates.")] = 0
    seconds: Annotated[float, doc("Simulated time until the cluster converges.")] = 0.0
    load: Annotated[dict[str, float], doc("Final requests as a fraction of allocatable, by resource.")]
    placements: Annotated[str, doc("A digest that is equal for scenarios with identical placements.")] = ""
    requests: Annotated[int, doc("Requests that were sent to extenders.")] = 0
    findings: Annotated[list[str], doc("Why it failed.")]
    caveats: Annotated[list[Caveat], doc("Caveats in addition to the cluster's.")]
    only_already_pending: Annotated[
        bool, doc("Whether it fails only because of pods that were pending before any change.")
    ] = False
    new_nodes: Annotated[int | None, doc("Nodes that autoscalers add. Null without autoscaling.")] = None

    @property
    def left(self) -> int:
        """The number of unscheduled pods."""
        return self.wanted - self.placed


class SweepMap(ReportObject, frozen=True):
    """Heat map settings."""

    rows: Annotated[str | None, doc("The row axis. Null to choose automatically.")] = None
    columns: Annotated[str | None, doc("The column axis. Null to choose automatically.")] = None
    measure: Annotated[str, doc("The value shown: pending, evictions, or a resource name for its utilization.")] = (
        "pending"
    )


class ExtenderCost(ReportObject, frozen=True):
    """The estimated load on an extender."""

    url: Annotated[str, doc("The urlPrefix of the extender.")]
    requests: Annotated[int, doc("Estimated requests: one per verb for each pod that it handles, excluding retries.")]


class SweepReport(DiagnosedReport, frozen=True, kw_only=True):
    """A grid of scenarios."""

    kind: Annotated[Literal["SweepReport"], doc("The report kind.")] = "SweepReport"
    fixes: Annotated[list[FixReport], FIXES_DOC] = []
    name: Annotated[str, doc("Its name.")]
    description: Annotated[str, doc("The description from the sweep file.")]
    scheduler: Annotated[SchedulerSummary, doc("The scheduler, unless an axis overrides it.")]
    cluster: ClusterSummary
    axes: Annotated[list[SweepAxis], doc("The axes of the grid.")]
    map: Annotated[SweepMap, doc("The heat map settings.")]
    scenarios: Annotated[int, doc("Number of scenarios.")]
    resumed: Annotated[int, doc("Number of scenarios taken from saved results.")]
    extenders: Annotated[list[ExtenderCost], doc("Estimated extender requests for the scenarios left to run.")]
    passed: Annotated[bool | None, doc("Whether the verdict is yes. Null if no scenario was run.")]
    trials: Annotated[list[SweepTrial], doc("The results, with the last axis varying fastest. Empty with --plan.")]
    allowed_caveats: Annotated[list[str], doc("Ids of the caveats that the sweep or its scenarios accept.")] = []

    @property
    def all_scenarios_pass(self) -> bool:
        """Whether no scenario fails or has an error. A caveat may leave that uncertain."""
        return all(trial.passed for trial in self.trials)

    @property
    def failed(self) -> list[SweepTrial]:
        """Scenarios that ran and failed."""
        return [sweep_trial for sweep_trial in self.trials if not sweep_trial.passed and sweep_trial.error is None]

    @property
    def errors(self) -> list[SweepTrial]:
        """Scenarios that could not be run."""
        return [sweep_trial for sweep_trial in self.trials if sweep_trial.error is not None]

    @property
    def unevaluated(self) -> list[SweepTrial]:
        """The failed scenarios with pods that could not be evaluated."""
        return [trial for trial in self.failed if any(caveat.is_unevaluated for caveat in trial.caveats)]

    def simulated_answer(self) -> SimulatedAnswer:
        """See `Report.simulated_answer`."""
        if 0 < len(self.unevaluated) == len(self.failed) and not self.errors:
            return "undecided"
        if self.errors or any(trial.undecided for trial in self.trials):
            return "error"
        return "no" if self.failed else "yes"

    def failures(self) -> Iterable[Caveat]:
        """See `Report.failures`."""
        return (
            failure("scenario-failed", f"{' '.join(sweep_trial.values)}: {finding_text}")
            for sweep_trial in self.trials
            if sweep_trial.undecided or not sweep_trial.passed
            for finding_text in sweep_trial.findings or [sweep_trial.error or "some pods could not be evaluated"]
        )
