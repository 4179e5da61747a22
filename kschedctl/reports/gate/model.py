"""The `gate` report's data model."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import cached_property
from typing import Annotated, Literal

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.objects.reporting.report_object import NamedObject, ReportObject, doc
from kschedctl.objects.reporting.wording import Wording
from kschedctl.reports.answer_summary import AnswerSummary
from kschedctl.reports.blocked import DiagnosedReport
from kschedctl.reports.fixes.model import FIXES_DOC, OWN_FIXES_DOC, FilePatch, FixReport, question_fixes
from kschedctl.reports.hung_drains import STUCK_TERMINATING
from kschedctl.reports.model import (
    Blocked,
    Caveat,
    ClusterSummary,
    SchedulerSummary,
    SimulatedAnswer,
    SourcePlace,
    failure,
    worst_answer,
)
from kschedctl.reports.simulate.model import Simulation, placement_figures
from kschedctl.reports.wording.set_aside import SET_ASIDE_DOC, SetAside
from kschedctl.whatif.scenarios.check_results import LossChange
from kschedctl.whatif.scenarios.pool_counting import PoolCounting
from kschedctl.whatif.scenarios.rule_ids import RuleName


class GateFinding(ReportObject, frozen=True):
    """A violation of an expectation."""

    message: Annotated[str, doc("What is wrong, in a sentence.")]
    workload: Annotated[str | None, doc("Kind/name of the affected workload. Null if there is no single one.")]
    source: Annotated[SourcePlace, doc("The responsible line in the manifests, or else the expectation.")]
    already_pending: Annotated[bool, doc("Whether only pods that were pending before any change cause it.")] = False
    next_step: Annotated[str, doc("General advice for an unschedulable pod. Not verified by simulation.")] = ""
    summary: Annotated[str, doc("The message without the scheduler's event. Empty if that is the same.")] = ""
    cause: Annotated[str, doc("Equal for findings of one expectation that have the same cause. May be empty.")] = ""
    change: Annotated[
        Literal["new", "worse", "existing"] | None,
        doc("How it compares with the base revision, or else with the unchanged cluster. Null if not compared."),
    ] = None
    failed: Annotated[list[str], doc("The nodes or zones whose failure causes it, if any.")] = []
    facts: Annotated[list[str], doc("The parts of `summary`, the main one first.")] = []
    pods: Annotated[int, doc("The number of pods without a node that it is about. 0 for other findings.")] = 0
    parts: Annotated[list[GateFinding], doc("If a failure affects several workloads, a finding for each.")] = []
    code: Annotated[str, doc("The code of what keeps its pods from the scheduler, if anything does.")] = ""
    drained: Annotated[list[str], doc("The nodes of the first drain that it blocks, if any.")] = []
    wording: Annotated[Wording | None, doc("Its cause and advice. Null if those of a blocked workload apply.")] = None
    event: Annotated[str, doc("kube-scheduler's message for its first pod. May be empty.")] = ""
    advice: Annotated[str, doc("`nextStep` without the name of the workload.")] = ""
    excusable: Annotated[bool, doc("Whether the change is not to blame, so that `--only-new` ignores it.")] = False
    loss_change: Annotated[LossChange | None, doc("The figures of a loss that the change makes worse.")] = None
    premises: Annotated[list[str], doc("Sentences on the Jobs and CronJob runs that are counted, or are not.")] = []


class CheckedGrowth(ReportObject, frozen=True):
    """How much of the load the expectation `growth` has covered."""

    selections: Annotated[list[str], doc("The selected workloads. Empty for all.")]
    share: Annotated[float, doc("The fraction of their cpu requests whose replicas grew.")]
    all_requests_fit: Annotated[bool, doc("Whether those replicas fit, and the other requests can grow as much.")]
    name: Annotated[str, doc("The growth in words, such as `20% growth`.")] = "the growth"


_COUNTING_DOC = doc("What its figures count, unlike those of `capacity`. Null before 0.17.")


class CheckedPool(ReportObject, frozen=True):
    """A node pool that the expectation `maxUtilization` has measured."""

    name: Annotated[str, doc("The value of its pool label. Empty for nodes that have none.")]
    nodes: Annotated[list[str], doc("The schedulable nodes that were counted.")]
    resource: Annotated[str, doc("The limited resource.")]
    requested: Annotated[int, doc("In millicores for cpu, otherwise in whole units.")]
    allocatable: Annotated[int, doc("In the same unit.")]
    requested_before: Annotated[int | None, doc("The requests without the change. Null if not compared.")] = None
    allocatable_before: Annotated[int | None, doc("The allocatable amount without the change.")] = None
    counting: Annotated[PoolCounting | None, _COUNTING_DOC] = None


class Expectation(ReportObject, frozen=True):
    """An expectation and its result."""

    rule: Annotated[RuleName, doc("The expectation type.")]
    title: Annotated[str, doc("What is expected.")]
    passed: Annotated[bool, doc("Whether it is met.")]
    source: Annotated[SourcePlace, doc("Its location in the scenario file.")]
    findings: Annotated[list[GateFinding], doc("Why it failed. Empty if it passed.")]
    next_steps: Annotated[list[str], doc("What to do about the first few blocked drains, or the first failure.")] = []
    excused: Annotated[
        list[GateFinding], doc("Violations that the run met, and for which the change is not to blame.")
    ] = []
    smallest_surge: Annotated[int | None, doc("The smallest maxSurge with which a failed upgrade completes.")] = None
    growth: Annotated[CheckedGrowth | None, doc("Null for other rules than `growth`.")] = None
    set_aside: Annotated[SetAside, SET_ASIDE_DOC] = field(default_factory=SetAside)
    pinned_obstacles: Annotated[list[NamedObject], doc("The workloads whose pinned pods fail `survives`.")] = []
    pools: Annotated[list[CheckedPool], doc("For `max-utilization`, the measured pools, the fullest first.")] = []
    can_set_surge: Annotated[bool, doc("Whether the platform has a setting for `smallestSurge`.")] = False
    relative_title: Annotated[str, doc("What was shown in place of `title`, if only the change was judged.")] = ""
    warnings: Annotated[list[Wording], doc("What the change causes, and a comparison lets pass.")] = []


class WorkloadRequests(ReportObject, frozen=True):
    """The pods that a workload wants, and what they request together."""

    pods: Annotated[int, doc("Replicas, the parallelism of a Job, or the nodes of a DaemonSet.")]
    requests: Annotated[dict[str, int], doc("Total requests by resource: millicores for cpu, otherwise whole units.")]


class ChangedField(ReportObject, frozen=True):
    """A field that scheduling reads. A value is null if it is not set, and empty if it is too large to quote."""

    field: Annotated[str, doc("Its path in the workload's spec, its pod's spec, a container or its autoscaler.")]
    before: Annotated[str | None, doc("The earlier value.")]
    after: Annotated[str | None, doc("The later value.")]


class ChangedWorkload(ReportObject, frozen=True):
    """A workload that is added, deleted, resized or rolled out."""

    workload: Annotated[str, doc("Kind/name, after the namespace unless that is default.")]
    before: Annotated[WorkloadRequests | None, doc("Null if the change adds it.")]
    after: Annotated[WorkloadRequests | None, doc("Null if the change deletes it.")]
    fields: Annotated[list[ChangedField], doc("What the change edits. Empty if it adds or deletes the workload.")] = []
    drift: Annotated[
        list[ChangedField], doc("What the cluster has (`before`) unlike the base revision (`after`).")
    ] = []


class PoolRequests(ReportObject, frozen=True):
    """A node pool's schedulable nodes, and what the pods on them request."""

    nodes: Annotated[int, doc("Number of nodes.")]
    requested: Annotated[dict[str, int], doc("By resource: millicores for cpu, otherwise whole units.")]
    allocatable: Annotated[dict[str, int], doc("By resource, in the same units.")]


class ChangedPool(ReportObject, frozen=True):
    """A node pool whose size or requests change."""

    name: Annotated[str, doc("The value of its pool label. Empty for the nodes that have none.")]
    before: Annotated[PoolRequests, doc("Without the change.")]
    after: Annotated[PoolRequests, doc("With the change.")]
    counting: Annotated[PoolCounting | None, _COUNTING_DOC] = None


class Margin(ReportObject, frozen=True):
    """A disruption that the cluster handled before the change. It does not affect the verdict."""

    kind: Annotated[
        Literal["drain", "node", "zone", "rollout", "scale-up"],
        doc("A drain, the loss of a node or a zone, the next rollout, or scaling to an autoscaler's maximum."),
    ]
    message: Annotated[str, doc("What happens now, in a sentence.")]
    source: Annotated[SourcePlace | None, doc("The affected object in the manifests, if it is there.")]
    domain: Annotated[str, doc("The node or zone that fails. Empty for other kinds.")] = ""
    effect: Annotated[str, doc("The part of `message` that says what then happens. Empty without a domain.")] = ""


class ChangeImpact(ReportObject, frozen=True):
    """What the change does, compared with the base revision or else with the unchanged cluster."""

    workloads: Annotated[list[ChangedWorkload], doc("The changed workloads, with the largest change first.")]
    pools: Annotated[list[ChangedPool], doc("The changed node pools.")]
    lost_margins: Annotated[list[Margin], doc("The margins that are lost and that no expectation checks.")]
    skips_failures: Annotated[bool, doc("Whether the cluster is too large to try node and zone failures unasked.")]
    other_objects: Annotated[
        list[str], doc("Other changed objects that scheduling reads, such as PDBs or quotas.")
    ] = []


class RepositorySource(ReportObject, frozen=True):
    """Where a rendered line comes from."""

    rendered: Annotated[SourcePlace, doc("A source of a finding.")]
    source: Annotated[SourcePlace, doc("The Helm template or Kustomize input, relative to the working directory.")]


class ScenarioVerdict(Struct, frozen=True):
    """The results that decide a scenario. The search for causes and fixes starts from them, and cannot change them.

    Attributes:
        expectations: The checked expectations.
        simulation: The simulation, with only the caveats that count.
        excused_caveats: The caveats that the base revision has too.
    """

    expectations: Sequence[Expectation]
    simulation: Simulation
    excused_caveats: Sequence[Caveat] = ()

    @property
    def meets_expectations(self) -> bool:
        """Whether every expectation is met."""
        return all(expectation.passed for expectation in self.expectations)

    @property
    def blockers(self) -> list[Caveat]:
        """The caveats that fail the scenario."""
        return self.simulation.cluster.blockers

    @property
    def passed(self) -> bool:
        """Whether every expectation is met, and no caveat is a blocker."""
        return self.meets_expectations and not self.blockers

    @property
    def findings(self) -> list[GateFinding]:
        """The findings of all expectations."""
        return [finding for expectation in self.expectations for finding in expectation.findings]

    def simulated_answer(self) -> SimulatedAnswer:
        """See `ScenarioResult.simulated_answer`."""
        cluster = self.simulation.cluster
        if cluster.unevaluated and not cluster.nodes:  # only a pod that fails before it needs a node decides
            return "no" if self.simulation.simulated_answer() == "no" and not self.meets_expectations else "undecided"
        if self.meets_expectations:
            return "error" if self._has_unexplained_pod_error() else "yes"
        if self.simulation.undecided:
            return "undecided"
        if self._has_unexplained_pod_error() or self.simulation.not_judged:
            return "error"
        unevaluated = {name for caveat in cluster.caveats if caveat.is_unevaluated for name in caveat.workloads}
        failing = _workloads_of(self.findings)
        return "undecided" if failing and failing <= unevaluated else "no"

    def _has_unexplained_pod_error(self) -> bool:
        """Return whether a pod is invalid or makes a plugin fail, unless a blocker or the base accounts for it."""
        cluster = self.simulation.cluster
        # The blocker that rejects an invalid template decides, even if the base revision excuses it.
        is_rejected = replace(cluster, caveats=[*cluster.caveats, *self.excused_caveats]).rejects_manifests
        if is_rejected or not self.simulation.failed:
            return False
        excused = _workloads_of(finding for expectation in self.expectations for finding in expectation.excused)
        failed_groups = (group for group in self.simulation.pending if group.outcome in ("Invalid", "Error"))
        failed = {workload for group in failed_groups for workload in (group.workload, *group.other_workloads)}
        return not (failed and failed <= excused)

    def failures(self) -> Iterator[Caveat]:
        """See `ScenarioResult.failures`."""
        if self.simulated_answer() == "error":
            yield from self.simulation.failures()
        blockers = self.blockers
        for expectation in self.expectations:
            for finding in expectation.findings:
                if not _repeats_blocker(finding, blockers):
                    workloads = filter(None, [finding.workload])
                    yield failure(expectation.rule, finding.message, workloads=workloads, source=finding.source)


def _workloads_of(findings: Iterable[GateFinding]) -> set[str | None]:
    return {part.workload for finding in findings for part in finding.parts or [finding]}


def _repeats_blocker(finding: GateFinding, blockers: Iterable[Caveat]) -> bool:
    if finding.code == STUCK_TERMINATING:  # it was derived from that blocker
        return True
    return any(blocker.code == finding.code and finding.workload in blocker.workloads for blocker in blockers)


class ScenarioResult(ReportObject, frozen=True, dict=True):
    """One scenario's result."""

    name: Annotated[str, doc("Its name.")]
    description: Annotated[str, doc("The description from the scenario file.")]
    source: Annotated[SourcePlace, doc("Its location in the scenario file.")]
    passed: Annotated[bool, doc("Whether every expectation is met, and no caveat is a blocker.")]
    error: Annotated[str | None, doc("Why it could not be run. Null if it ran.")]
    expectations: Annotated[list[Expectation], doc("The expectations.")]
    simulation: Annotated[Simulation | None, doc("The simulation result. Null if it could not be run.")]
    nodes: Annotated[list[str], doc("Names of the simulated nodes.")] = []
    allowed_caveats: Annotated[list[str], doc("The caveats that the scenario accepts, as `ID` or `ID=TARGET`.")] = []
    passes_with_autoscaling: Annotated[
        bool | None,
        doc("Whether it would pass with `autoscale`. Null unless it fails without, and there is an autoscaler."),
    ] = None
    unchanged: Annotated[bool, doc("Whether it has neither manifests nor changes.")] = False
    has_base: Annotated[bool, doc("Whether it was compared with a base revision.")] = False
    excused_caveats: Annotated[list[Caveat], doc("Caveats, except notes, that exist without the change too.")] = []
    impact: Annotated[ChangeImpact | None, doc("What the change does. Null if there is nothing to compare.")] = None
    repository_sources: Annotated[list[RepositorySource], doc("The files behind rendered manifests.")] = []
    fixes: Annotated[list[FixReport], OWN_FIXES_DOC] = []
    causes: Annotated[list[Blocked], doc("The workloads that fail it, each with its cause. Empty before 0.9.")] = []
    node_pools: Annotated[dict[str, str], doc("The pool of each simulated node that has one.")] = {}
    only_new: Annotated[bool, doc("Whether only what the change makes worse counts, as with a base.")] = False
    excusable: Annotated[bool, doc("Whether it fails, but only for what `--only-new` ignores.")] = False
    unchanged_run_pods: Annotated[
        int, doc("How many of the scheduled pods are the next runs of CronJobs that the change leaves as they are.")
    ] = 0
    caveat_reasons: Annotated[dict[str, str], doc("The reasons that it gives for entries of `allowedCaveats`.")] = {}

    @property
    def fixes_for_question(self) -> list[FixReport]:
        """The fixes that were sought for all that fails."""
        return question_fixes(self.fixes)

    @property
    def is_default(self) -> bool:
        """Whether it stands in for a scenario file."""
        return not self.source.file

    @property
    def has_no_effect(self) -> bool:
        """Whether the change is known to leave everything that scheduling reads as it is."""
        impact = self.impact
        if any(caveat.is_loss for caveat in self.caveats):
            return False
        if self.simulation is not None and self.simulation.changes and self.simulation.removed:
            return False  # a workload that is deleted and created again ends as it began, but loses all its pods
        return impact is not None and not (
            impact.workloads or impact.pools or impact.lost_margins or impact.other_objects
        )

    @property
    def excused(self) -> list[GateFinding | Caveat]:
        """What does not count, because the base revision has it too."""
        return [
            *self.excused_caveats,
            *(finding for expectation in self.expectations for finding in expectation.excused),
        ]

    @property
    def warnings(self) -> list[Wording]:
        """What the change causes, and the expectations let pass."""
        return [warning for expectation in self.expectations for warning in expectation.warnings]

    @property
    def simulation_of_change(self) -> Simulation | None:
        """The simulation, with totals that leave out the `unchanged_run_pods`."""
        if (simulation := self.simulation) is None:
            return None
        count = self.unchanged_run_pods
        return replace(simulation, wanted=simulation.wanted - count, placed=simulation.placed - count)

    def figures(self) -> AnswerSummary:
        """Count its pods. Those that were already pending count only if they fail an expectation."""
        if (simulation := self.simulation_of_change) is None:
            return AnswerSummary()
        wanted = simulation.wanted
        failing = _workloads_of(finding for finding in self.findings if finding.pods or finding.workload)
        for group in simulation.pending:
            if group.already_pending and failing.isdisjoint([None, group.workload, *group.other_workloads]):
                wanted -= group.count
        return placement_figures(wanted, simulation.placed, simulation.workloads, simulation.evictions)

    def in_repository(self, place: SourcePlace) -> SourcePlace:
        """Return the line to edit for a location in the manifests."""
        return self._source_by_rendered.get(place, place)

    @cached_property
    def _source_by_rendered(self) -> dict[SourcePlace, SourcePlace]:
        return {entry.rendered: entry.source for entry in self.repository_sources}

    @property
    def findings(self) -> list[GateFinding]:
        """The findings of all expectations."""
        return [finding for expectation in self.expectations for finding in expectation.findings]

    @property
    def caveats(self) -> list[Caveat]:
        """The simulation's caveats."""
        return [] if self.simulation is None else self.simulation.cluster.caveats

    def repeats_blocker(self, finding: GateFinding) -> bool:
        """Return whether a blocker has the cause of a finding, as for pods that admission refuses."""
        return _repeats_blocker(finding, self.blockers)

    @property
    def blockers(self) -> list[Caveat]:
        """The caveats that fail the scenario."""
        return [caveat for caveat in self.caveats if caveat.blocks]

    def simulated_answer(self) -> SimulatedAnswer:
        """Return the answer of the expectations. A pod that is invalid or was not evaluated leaves no answer."""
        if self.simulation is None:
            return "error"
        return ScenarioVerdict(self.expectations, self.simulation, self.excused_caveats).simulated_answer()

    def failures(self) -> Iterator[Caveat]:
        """Yield why it fails, apart from its blockers."""
        if self.simulation is None:
            yield failure("scenario-failed", self.error or "", source=self.source)
        else:
            yield from ScenarioVerdict(self.expectations, self.simulation, self.excused_caveats).failures()


class RepositoryEdit(ReportObject, frozen=True, kw_only=True):
    """The changes of `--edit` as a patch of the repository. The scenarios ran with exactly this patch."""

    file: Annotated[str, doc("The file of changes.")]
    patch: Annotated[FilePatch, doc("The edits. Fixes and places refer to the files as they are with it.")]
    edited: Annotated[list[NamedObject], doc("The workloads that it resizes, wholly or in part.")]
    unchanged: Annotated[list[NamedObject], doc("The workloads that already have the wanted amounts.")]
    not_edited: Annotated[
        list[NamedObject], doc("The workloads with a container that it leaves out. Each has a `not-edited` finding.")
    ]
    not_deployed: Annotated[list[NamedObject], doc("The workloads that the paths do not render.")]


class Gate(DiagnosedReport, frozen=True, kw_only=True):
    """The results of all scenarios."""

    kind: Annotated[Literal["Gate"], doc("The report kind.")] = "Gate"
    version: Annotated[str, doc("Version of kschedctl.")]
    scheduler: SchedulerSummary
    passed: Annotated[bool, doc("Whether the verdict is yes. Before 0.15, also if a pass was uncertain.")]
    scenarios: Annotated[list[ScenarioResult], doc("The scenarios, in order.")]
    fixes: Annotated[list[FixReport], FIXES_DOC] = []
    edit: Annotated[RepositoryEdit | None, doc("What `--edit` has done. Null without that option.")] = None

    @property
    def all_scenarios_pass(self) -> bool:
        """Whether nothing fails. A caveat may leave that uncertain."""
        return all(scenario.passed for scenario in self.scenarios)

    @property
    def file_patch(self) -> FilePatch | None:
        """The patch of `--edit`, or else the first fix that can be printed as a diff."""
        if self.edit:
            return self.edit.patch if self.edit.patch.exists else None
        return next((fix.file_patch for fix in self.fixes if fix.file_patch and fix.file_patch.exists), None)

    @property
    def failed(self) -> list[ScenarioResult]:
        """Scenarios that ran and failed."""
        return [scenario for scenario in self.scenarios if not scenario.passed and scenario.error is None]

    def all_clusters(self) -> list[ClusterSummary]:
        """See `Report.all_clusters`."""
        return [scenario.simulation.cluster for scenario in self.scenarios if scenario.simulation]

    @property
    def errors(self) -> list[ScenarioResult]:
        """Scenarios that could not be run."""
        return [scenario for scenario in self.scenarios if scenario.error is not None]

    def figures(self) -> AnswerSummary:
        """See `Report.figures`. Scenarios are alternatives, so the one with the most pending pods gives the counts."""
        parts = [scenario.figures() for scenario in self.scenarios]
        worst = max(parts, key=lambda part: (part.pending or 0, part.wanted or 0), default=AnswerSummary())
        return replace(worst, victims=AnswerSummary.total(parts).victims)

    def simulated_answer(self) -> SimulatedAnswer:
        """See `Report.simulated_answer`."""
        return worst_answer(scenario.simulated_answer() for scenario in self.scenarios)

    def failures(self) -> Iterable[Caveat]:
        """See `Report.failures`."""
        for scenario in self.scenarios:
            yield from scenario.failures()

    def all_caveats(self) -> Sequence[Caveat]:
        """See `Report.all_caveats`."""
        return [caveat for scenario in self.scenarios for caveat in scenario.caveats]
