"""What was decided and found for the scenarios of a gate. Trials are compared by these values, without a report."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.advice.search_budget import SearchBudget
from kschedctl.errors import KschedError
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.operations.shared.orders import OrderFix, with_search_notes
from kschedctl.operations.shared.standing import Standing
from kschedctl.operations.shared.workload_fixes import WorkloadFixes
from kschedctl.reports.blocked import merged_entries
from kschedctl.reports.cause_settings import with_evidence
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.gate.build import (
    fix_reports,
    scenario_causes,
)
from kschedctl.reports.gate.model import (
    ChangeImpact,
    RepositoryEdit,
    RepositorySource,
    ScenarioVerdict,
)
from kschedctl.reports.model import (
    Blocked,
    Caveat,
    SimulatedAnswer,
    SourcePlace,
    VerdictName,
    verdict_of,
    worst_answer,
)
from kschedctl.reports.summaries import with_caveats
from kschedctl.whatif.scenarios.scenario import Scenario

if TYPE_CHECKING:
    from kschedctl.reports.diagnostic.advice_results import AdviceResults


class ScenarioFacts(Struct, frozen=True, dict=True):
    """What deciding a scenario has shown. It keeps no simulation, since a gate may have many scenarios.

    Attributes:
        verdict: The checked expectations, and the findings.
        blocked: The workloads that fail it.
        prepared: Its cluster and release.
        base: The base revision of that release.
        helm_caveats: The findings about Helm's history, which no base revision can excuse.
        edit_caveats: The findings about `--edit`, for which the same holds.

    For the other fields, see `ScenarioResult`.
    """

    verdict: ScenarioVerdict
    blocked: Sequence[Blocked]
    prepared: PreparedSimulation
    base: ManifestSet | None = None
    only_new: bool = False
    excusable: bool = False
    unchanged_run_pods: int = 0
    helm_caveats: Sequence[Caveat] = ()
    edit_caveats: Sequence[Caveat] = ()

    @property
    def further_caveats(self) -> list[Caveat]:
        """The findings that `verdict` lacks, since the search for fixes must not count them."""
        return [*self.helm_caveats, *self.edit_caveats]

    @cached_property
    def final_verdict(self) -> ScenarioVerdict:
        """The verdict with those findings."""
        if not self.further_caveats:
            return self.verdict
        simulation = self.verdict.simulation
        summary = with_caveats(simulation.cluster, *self.further_caveats)
        return replace(self.verdict, simulation=replace(simulation, cluster=summary))

    @property
    def is_refused_by_helm(self) -> bool:
        """Whether Helm refuses the release. No change to the pods gets past that."""
        return any(caveat.blocks for caveat in self.helm_caveats)


class ScenarioFixes(Struct, frozen=True):
    """What the searches have found for a scenario.

    Attributes:
        found: The fixes for the whole scenario.
        fixes: The same as they are shown. For a chart, they are in its values.
        evidence: The search's own fixes. The settings that they correct lead those of a cause.
        for_workloads: The fixes for single workloads.
        for_orders: The fixes that make the orders of events agree.
        blocked: The blocked workloads without the advice that the search has refuted, if there was a search.
        notes: The changes that `--since` blames, and whether the search was cut.
        advice: The results of testing the advice of causes and findings.
        budget: The budget of the search, if there was one.
    """

    found: Sequence[Fix] = ()
    fixes: Sequence[FixReport] = ()
    evidence: Sequence[FixReport] = ()
    for_workloads: WorkloadFixes = WorkloadFixes()
    for_orders: Sequence[OrderFix] = ()
    blocked: Sequence[Blocked] | None = None
    notes: Sequence[Caveat] = ()
    advice: AdviceResults | None = None
    budget: SearchBudget | None = None

    def with_found(self, found: Sequence[Fix]) -> ScenarioFixes:
        """Return a copy with other fixes for the whole scenario."""
        return replace(self, found=found, fixes=fix_reports(found))

    def with_tested_advice(self, entries: Sequence[Blocked]) -> list[Blocked]:
        """Return blocked workloads with the advice that the tests support."""
        return self.advice.revised_entries(entries) if self.advice else list(entries)


class ScenarioDetails(Struct, frozen=True):
    """What no verdict and no fix rests on, so that a trial does without it.

    See `ScenarioResult` for the fields.
    """

    impact: ChangeImpact | None = None
    repository_sources: Sequence[RepositorySource] = ()
    passes_with_autoscaling: bool | None = None

    def in_repository(self, place: SourcePlace) -> SourcePlace:
        """Return the line to edit for a location in the manifests."""
        return {entry.rendered: entry.source for entry in self.repository_sources}.get(place, place)


class ScenarioRun(Struct, frozen=True, dict=True):
    """All that a scenario's report is built from. It has either `facts` or an `error`.

    The properties are what that report will say.
    """

    scenario: Scenario
    facts: ScenarioFacts | None = None
    fixes: ScenarioFixes = ScenarioFixes()
    details: ScenarioDetails = ScenarioDetails()
    error: KschedError | None = None

    @property
    def passed(self) -> bool:
        """Whether every expectation is met, and no finding is a blocker."""
        return self.facts is not None and self.facts.final_verdict.passed

    def simulated_answer(self) -> SimulatedAnswer:
        """See `ScenarioResult.simulated_answer`."""
        return self.facts.final_verdict.simulated_answer() if self.facts else "error"

    @cached_property
    def caveats(self) -> list[Caveat]:
        """The findings that count, with the notes and the tested advice of the searches."""
        if self.facts is None:
            return []
        summary = with_search_notes(self.facts.verdict.simulation.cluster, self.fixes.notes, self.fixes.for_orders)
        if self.facts.further_caveats:
            summary = with_caveats(summary, *self.facts.further_caveats)
        return self.fixes.advice.revised_summary(summary).caveats if self.fixes.advice else summary.caveats

    @property
    def blocked(self) -> Sequence[Blocked]:
        """The workloads that it adds to those of the whole gate."""
        return self.fixes.with_tested_advice(self._untested_blocked)

    @property
    def causes(self) -> Sequence[Blocked]:
        """The same, with the evidence of its findings and fixes, and the advice of its expectations."""
        return self.fixes.with_tested_advice(self.untested_causes)

    @property
    def _untested_blocked(self) -> Sequence[Blocked]:
        if self.facts is None:
            return ()
        return self.facts.blocked if self.fixes.blocked is None else self.fixes.blocked

    @cached_property
    def untested_causes(self) -> list[Blocked]:
        """The `causes` with the advice that they had before it was tested."""
        if self.facts is None:
            return []
        return scenario_causes(self._untested_blocked, self.facts.verdict, self.caveats, self.fixes.evidence)

    def standing(self, further_doubts: Sequence[Caveat] = ()) -> Standing:
        """Sum up its answer. It must have run."""
        assert self.facts is not None
        failures = () if self.passed else self.facts.final_verdict.failures()
        return Standing.of([*failures, *self.caveats, *further_doubts], self.blocked, fails=not self.passed)


class GateRuns(Struct, frozen=True):
    """All that a gate's report is built from: a run for each scenario, the `fixes` for all, and any `--edit`."""

    runs: Sequence[ScenarioRun]
    fixes: Sequence[FixReport] = ()
    edit: RepositoryEdit | None = None

    @property
    def all_scenarios_pass(self) -> bool:
        """Whether nothing fails. A finding may leave that uncertain."""
        return all(run.passed for run in self.runs)

    def simulated_answer(self) -> SimulatedAnswer:
        """See `Report.simulated_answer`."""
        return worst_answer(run.simulated_answer() for run in self.runs)

    @property
    def caveats(self) -> list[Caveat]:
        """The findings of all scenarios."""
        return [caveat for run in self.runs for caveat in run.caveats]

    @property
    def verdict(self) -> VerdictName:
        """The verdict that the report will have."""
        return verdict_of(self.simulated_answer(), self.caveats)

    @property
    def blocked(self) -> list[Blocked]:
        """The workloads that make the verdict no."""
        if self.verdict != "no":
            return []
        return with_evidence(merged_entries(run.blocked for run in self.runs), self.caveats, self.fixes)

    @property
    def has_advice(self) -> bool:
        """Whether a scenario has a fix, or advice that can be tested."""
        has_fixes = any(run.fixes.found or run.fixes.for_orders for run in self.runs)
        causes = [entry.leading_cause for entry in self.blocked]
        return has_fixes or any(cause.proposals for cause in causes) or any(each.proposals for each in self.caveats)
