"""Search for the fixes of a simulation, drain or scenario, and add them to its report."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from typing import Final, TypeVar

from msgspec.structs import replace

from kschedctl.advice.best_effort import best_effort
from kschedctl.advice.confirmation import Confirmation
from kschedctl.advice.definitions import Definitions
from kschedctl.advice.fix import Fix
from kschedctl.advice.fix_admission import FixAdmission
from kschedctl.advice.question import FailedSimulation, PodToFix, QuestionFailures, TrialInputs, WholeQuestion
from kschedctl.advice.search import FixSearch
from kschedctl.advice.trials import MAX_CYCLES, MIN_RUNS, Trials, trial_options
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.errors import UsageError
from kschedctl.findings.checks.drains import DRAIN_BLOCKED_BY_PDB
from kschedctl.findings.subjects import SettledCluster
from kschedctl.objects.mismatch import Mismatch
from kschedctl.objects.proposal import Proposal
from kschedctl.operations.blocked_pods import blocked_at_end
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.prepared import PreparedSimulation
from kschedctl.reports.blocked_by import blocked_by_caveat
from kschedctl.reports.compat_keys import with_fixes, with_pod_fixes
from kschedctl.reports.drain.model import Drain
from kschedctl.reports.model import Caveat
from kschedctl.reports.simulate.model import Simulation
from kschedctl.reports.simulate.pending_inspection import cause_of_pod
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.pod_groups import waits_for_group
from kschedctl.simulation.session import Session
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.changes.changes import DrainNodes
from kschedctl.whatif.changes.targets import find_nodes_to_drain
from kschedctl.whatif.orders import Question
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, changed_cluster
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.manifest_set import ManifestSet

ReportT = TypeVar("ReportT", "Simulation", "Drain")
FailureFinder = Callable[[SimulationResult, TrialInputs], QuestionFailures]

_MAX_WORKLOADS: Final = 5
_MAX_WORKLOADS_IF_LARGE: Final = 2
_MAX_SMALL_CLUSTER_NODES: Final = 1000
_MAX_PODS_FOR_SEVERAL: Final = 2000
_CYCLES_FOR_WORKLOADS: Final = 2000
_CYCLES_IF_FIXED: Final = 200
"""With a complete fix for the question, those for single workloads appear only in JSON."""


def whole_question(
    cluster: Cluster,
    release: ManifestSet,
    options: SchedulingOptions,
    first: SimulationResult,
    main: Question,
    find_failures: FailureFinder,
    base: ManifestSet | None = None,
    counts_blocker: Callable[[Caveat], bool] = lambda _: True,
) -> WholeQuestion:
    """Describe a question whose `main` simulation gave `first`, which was inspected. See `Advice` for the rest."""
    admission = FixAdmission(cluster.session, release, first.api_state, cluster.pod_templates)
    definitions = Definitions(release, first.api_state.loaded, base, admission)
    blocked_pods = dict[WorkloadKey, PodToFix | None]()

    def blocked_pod(result: SimulationResult, pod: TrackedPod, has_trials: bool) -> PodToFix | None:
        if pod.workload not in blocked_pods:
            blocked_pods[pod.workload] = blocked_at_end(cluster, definitions, result, pod, has_trials=has_trials)
        return blocked_pods[pod.workload]

    def proposals_of_blockers(result: SimulationResult, inputs: TrialInputs) -> list[list[Proposal]]:
        caveats = cluster.caveats(SettledCluster(cluster.input, result, inputs.release))
        return [caveat.proposals for caveat in caveats if caveat.blocks and counts_blocker(caveat)]

    causes = {pod.workload: pod for pod in reversed(first.pending)}
    return WholeQuestion(
        session=cluster.session,
        options=trial_options(options),
        spec=replace(first.spec, record_events=False),
        main=main,
        definitions=definitions,
        pod_templates=cluster.pod_templates,
        find_failures=find_failures,
        blocked_pod=blocked_pod,
        proposals_of_blockers=proposals_of_blockers,
        misconfigured=frozenset(key for key, pod in causes.items() if _is_misconfigured(pod)),
        closed_nodes=cluster.closed,
        restorations=cluster.restorations,
        mismatches={pod.workload: _mismatches(pod) for pod in reversed(first.unscheduled)},
    )


def _is_misconfigured(pod: TrackedPod) -> bool:
    """Return whether more nodes would only work around a pod's cause, or would have the same fault."""
    cause = cause_of_pod(pod)
    return cause is not None and cause.rules_out_more_nodes()


def _mismatches(pod: TrackedPod) -> Sequence[Mismatch]:
    cause = cause_of_pod(pod) or pod.reason
    return cause.mismatches if cause else ()


def failures_of_checks(
    caveats: Iterable[Caveat], result: SimulationResult | None = None, *, is_blocked: bool = False
) -> QuestionFailures:
    """Return what still fails after a simulation that succeeds, given the findings about it."""
    blockers = [caveat for caveat in caveats if caveat.blocks]
    has_drain = result is not None and any(isinstance(change, DrainNodes) for change in result.spec.changes)
    if has_drain and any(blocker.code == DRAIN_BLOCKED_BY_PDB.id for blocker in blockers):
        return QuestionFailures([FailedSimulation(Question(_drain_as_pdbs_allow))])
    refused = {
        WorkloadKey.parse(title): blocked_by_caveat(blocker).reason
        for blocker in reversed(blockers)
        if blocker.stage and blocker.suggests_changes
        for title in blocker.workloads
    }
    return QuestionFailures(is_blocked=is_blocked or bool(blockers), refused=refused)


def _drain_as_pdbs_allow(session: Session, options: SchedulingOptions, spec: SimulationSpec) -> SimulationResult:
    """Carry out the `DrainNodes` changes as `drain` does. They bypass PDBs, and so do not show what would help."""
    targets = [change.nodes for change in spec.changes if isinstance(change, DrainNodes)]
    changes = [change for change in spec.changes if not isinstance(change, DrainNodes)]
    spec = replace(spec, changes=changes)
    cluster = changed_cluster(session, options, spec)
    nodes: list[str] = []
    for target in targets:
        with suppress(UsageError):  # a later change removes these nodes
            nodes += (node.name for node in find_nodes_to_drain(cluster, target))
    return Disruption(DisruptionKind.DRAIN, tuple(dict.fromkeys(nodes))).after_changes(session, options, spec)


class Advice:
    """The fixes for a question, and for its single workloads and PDBs. They share one search.

    Args:
        prepared: The cluster and the release.
        options: The scheduler options.
        first: The inspected result of `main`.
        main: The simulation that the command runs first.
        find_failures: Checks such a result. By default it must succeed, and the checks must find no blocker in it.
        find_failures_cycles: The scheduling cycles that `find_failures` takes.
        base: The base revision of the release.
        later_trials: What the default `find_failures` also requires to succeed, such as the loss of a node.
        counts_blocker: Selects the blockers that a fix must remove, and whose proposals are therefore tested.
    """

    def __init__(
        self,
        prepared: PreparedSimulation,
        options: SchedulingOptions,
        first: SimulationResult,
        main: Question,
        find_failures: FailureFinder | None = None,
        find_failures_cycles: int = 0,
        base: ManifestSet | None = None,
        later_trials: Sequence[Question] = (),
        counts_blocker: Callable[[Caveat], bool] = lambda _: True,
    ) -> None:
        self._later_simulations = [FailedSimulation(trial) for trial in later_trials]
        self._prepared = prepared
        self._first = first
        self._main_simulation = FailedSimulation(main)
        cluster = prepared.cluster
        question = whole_question(
            cluster, prepared.release, options, first, main, find_failures or self._find_failures, base, counts_blocker
        )
        self._trials = Trials(replace(question, find_failures_cycles=find_failures_cycles), len(first.tasks), first)
        # A replay has its own order of events, and extenders would get new calls.
        self._can_ask = first.spec.replay is None and cluster.session.scheduler.transport is None
        self._trials.allow(MAX_CYCLES if self._can_ask else 0)
        self._search = FixSearch(self._trials)
        self.fixes = self._for_question()
        self.beyond_edits = self._search.beyond_edits
        self._best = next(iter(self.fixes), None)

    def _find_failures(self, result: SimulationResult, inputs: TrialInputs) -> QuestionFailures:
        if not result.succeeds:
            return QuestionFailures([self._main_simulation])
        for simulation in self._later_simulations:
            if simulation.problem(simulation.question.run(inputs.session, self._trials.question.options, inputs.spec)):
                return QuestionFailures([simulation])
        cluster = self._prepared.cluster
        settled = replace(self._prepared, release=inputs.release).settled(result)
        return failures_of_checks([*cluster.summary.caveats, *cluster.caveats(settled)], result)

    @best_effort
    def _for_question(self) -> list[Fix]:
        return self._search.for_question(self._trials.ask_question(())) if self._can_ask else []

    @best_effort
    def _for_pdbs(self) -> list[Fix]:
        """Return the fixes for the PDBs that block the drain."""
        self._trials.allow(MAX_CYCLES if self._can_ask else 0)
        return self._search.for_pdbs(self._main_simulation)

    def with_workload_fixes(self, report: ReportT, scale_up: ScaleUpOutcome | None) -> ReportT:
        """Add fixes to the first few groups of pending pods. `scale_up` is a preview of what the autoscalers do."""
        if isinstance(report, Drain):
            report = with_fixes(report, self._for_pdbs(), "pdb_fixes", "suggestions")
        cycles = _CYCLES_IF_FIXED if self._best and self._best.is_complete else _CYCLES_FOR_WORKLOADS
        self._trials.allow(cycles if self._can_ask else 0)
        first = self._first
        pending = {pod.name: pod for pod in self._first.tasks if pod.pending}
        is_large = first.session.cluster.nodes.count > _MAX_SMALL_CLUSTER_NODES
        count = (
            1 if len(first.tasks) > _MAX_PODS_FOR_SEVERAL else _MAX_WORKLOADS_IF_LARGE if is_large else _MAX_WORKLOADS
        )
        searches = iter(range(count))
        gangs = {f"{pod.pod.namespace}/{pod.pod.spec.pod_group}": pod for pod in reversed(pending.values())}

        def fixes_for(pods: Sequence[TrackedPod]) -> list[Fix]:
            return self._for_workload(pods, scale_up) if pods and next(searches, None) is not None else []

        groups = [
            with_pod_fixes(group, fixes_for([gangs[group.name]]))
            if group.exists and not group.satisfied and group.name in gangs
            else group
            for group in report.groups
        ]
        by_position = {
            index: fixes_for(pods)
            for index, group in sorted(enumerate(report.pending), key=lambda pair: pair[1].already_pending)
            if (pods := [pending[name] for name in group.pods if name in pending and self._is_alone(pending[name])])
        }
        groups_of_pending = [with_pod_fixes(group, by_position.get(i, [])) for i, group in enumerate(report.pending)]
        return _with_details(replace(report, pending=groups_of_pending, groups=groups))

    def _is_alone(self, pod: TrackedPod) -> bool:
        is_unschedulable = pod.outcome is Outcome.UNSCHEDULABLE and pod.record is not None
        return is_unschedulable and not (pod.record and waits_for_group(self._first.session, pod.record))

    @best_effort
    def _for_workload(self, pods: Sequence[TrackedPod], scale_up: ScaleUpOutcome | None) -> list[Fix]:
        question = self._trials.question
        if (blocked := question.blocked_pod(self._first, pods[0], self._trials.runs_left >= MIN_RUNS)) is None:
            return []
        blocked = replace(blocked, represents_identical_bare_pods=blocked.workload.kind == "Pod" and len(pods) > 1)
        confirmation = Confirmation(self._trials, self._main_simulation, blocked)
        cause = cause_of_pod(pods[0])
        unwanted = cause.rules_out if cause and not blocked.is_in_group else frozenset()
        if blocked.is_in_group and scale_up is not None and scale_up.succeeds:
            unwanted |= {FixKind.NEW_NODE}
        candidates = self._search.for_workload(confirmation, scale_up)
        is_open = not self._first.succeeds and (self._best is None or blocked.workload in self._best.remaining)
        fixes = confirmation.proven(
            (fix for fix in candidates if unwanted.isdisjoint(fix.kinds)), asks_question=is_open
        )
        self.fixes += [fix for fix in fixes if is_open and fix.helps and question.definitions.can_make(fix.changes)]
        return fixes


def _with_details(report: ReportT) -> ReportT:
    """Repeat the fixes of pending pods in their explanations, if the report has those."""
    if not isinstance(report, Simulation) or not any(pod.detail for pod in report.pods):
        return report
    groups = {name: group for group in report.pending for name in group.pods if group.fixes}
    pods = [
        replace(
            pod,
            detail=replace(
                pod.detail, fixes=group.fixes, suggestions=group.suggestions, searched="briefly"
            ).with_only_savable_fixes(),
        )
        if pod.detail and (group := groups.get(f"{pod.namespace}/{pod.name}"))
        else pod
        for pod in report.pods
    ]
    return replace(report, pods=pods)
