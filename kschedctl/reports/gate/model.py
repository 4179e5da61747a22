"""The `gate` report's data model."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Annotated, Literal

from kschedctl.reports.model import (
    API_VERSION,
    Caveat,
    Findings,
    Report,
    ReportObject,
    SchedulerSummary,
    SimulatedAnswer,
    SourcePlace,
    Verdict,
    doc,
    failure,
    worst_answer,
)
from kschedctl.reports.simulate.model import Simulation
from kschedctl.whatif.scenarios.rule_ids import RuleName


class GateFinding(ReportObject, frozen=True):
    """A violation of an expectation."""

    message: Annotated[str, doc("What is wrong, in a sentence.")]
    workload: Annotated[str | None, doc("Kind/name of the affected workload. Null if there is no single one.")]
    source: Annotated[SourcePlace, doc("The responsible line in the manifests, or else the expectation.")]
    already_pending: Annotated[bool, doc("Whether only pods that were pending before any change cause it.")] = False
    next_step: Annotated[str, doc("General advice for an unschedulable pod. Not verified by simulation.")] = ""


class Expectation(ReportObject, frozen=True):
    """An expectation and its result."""

    rule: Annotated[RuleName, doc("The expectation type.")]
    title: Annotated[str, doc("What is expected.")]
    passed: Annotated[bool, doc("Whether it is met.")]
    source: Annotated[SourcePlace, doc("Its location in the scenario file.")]
    findings: Annotated[list[GateFinding], doc("Why it failed. Empty if it passed.")]
    next_steps: Annotated[list[str], doc("What to do about the first few blocked drains, or the first failure.")] = []


class ScenarioResult(ReportObject, frozen=True):
    """One scenario's result."""

    name: Annotated[str, doc("Its name.")]
    description: Annotated[str, doc("The description from the scenario file.")]
    source: Annotated[SourcePlace, doc("Its location in the scenario file.")]
    passed: Annotated[bool, doc("Whether every expectation is met, and no caveat is a blocker.")]
    error: Annotated[str | None, doc("Why it could not be run. Null if it ran.")]
    expectations: Annotated[list[Expectation], doc("The expectations.")]
    simulation: Annotated[Simulation | None, doc("The simulation result. Null if it could not be run.")]
    nodes: Annotated[list[str], doc("Names of the simulated nodes.")] = []
    allowed_caveats: Annotated[list[str], doc("Ids of the caveats that the scenario accepts.")] = []
    passes_with_autoscaling: Annotated[
        bool | None,
        doc("Whether it would pass with `autoscale`. Null unless it fails without, and there is an autoscaler."),
    ] = None
    unchanged: Annotated[bool, doc("Whether it has neither manifests nor changes.")] = False

    @property
    def findings(self) -> list[GateFinding]:
        """The findings of all expectations."""
        return [finding for expectation in self.expectations for finding in expectation.findings]

    @property
    def caveats(self) -> list[Caveat]:
        """The simulation's caveats."""
        return [] if self.simulation is None else self.simulation.cluster.caveats

    @property
    def blockers(self) -> list[Caveat]:
        """The caveats that fail the scenario."""
        return [caveat for caveat in self.caveats if caveat.blocks]

    def simulated_answer(self) -> SimulatedAnswer:
        """Return the answer of the expectations. A pod that is invalid or was not evaluated leaves no answer."""
        is_met = all(expectation.passed for expectation in self.expectations)
        if self.simulation is None or self.simulation.failed or (self.simulation.not_judged and not is_met):
            return "error"
        return "yes" if is_met else "no"


class Gate(Report, frozen=True, kw_only=True):
    """The results of all scenarios."""

    api_version: Annotated[Literal["kschedctl.dev/v1alpha1"], doc("Version of this format.")] = API_VERSION
    kind: Annotated[Literal["Gate"], doc("The report kind.")] = "Gate"
    verdict: Verdict = "unknown"
    findings: Findings = []
    version: Annotated[str, doc("Version of kschedctl.")]
    scheduler: SchedulerSummary
    passed: Annotated[bool, doc("Whether every scenario passed.")]
    scenarios: Annotated[list[ScenarioResult], doc("The scenarios, in order.")]

    @property
    def failed(self) -> list[ScenarioResult]:
        """Scenarios that ran and failed."""
        return [scenario for scenario in self.scenarios if not scenario.passed and scenario.error is None]

    @property
    def errors(self) -> list[ScenarioResult]:
        """Scenarios that could not be run."""
        return [scenario for scenario in self.scenarios if scenario.error is not None]

    def simulated_answer(self) -> SimulatedAnswer:
        """See `Report.simulated_answer`."""
        return worst_answer(scenario.simulated_answer() for scenario in self.scenarios)

    def failures(self) -> Iterable[Caveat]:
        """See `Report.failures`."""
        return (
            failure(
                expectation.rule, finding.message, workloads=filter(None, [finding.workload]), source=finding.source
            )
            for scenario in self.scenarios
            for expectation in scenario.expectations
            for finding in expectation.findings
        )

    def all_caveats(self) -> Sequence[Caveat]:
        """See `Report.all_caveats`."""
        return [caveat for scenario in self.scenarios for caveat in scenario.caveats]
