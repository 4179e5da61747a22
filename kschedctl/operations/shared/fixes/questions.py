"""Put the questions of commands to the search for fixes. Those about single pods are in `pod_questions`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.best_effort import best_effort
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.advice.fix_admission import FixAdmission
from kschedctl.diagnosis.advice.question import (
    NO_BETTER,
    STILL_FAILS,
    FailedSimulation,
    FixOutcome,
    PodToFix,
    TrialInputs,
    TrialQuestion,
)
from kschedctl.diagnosis.advice.search.loop import find_fixes
from kschedctl.diagnosis.advice.search.proof import FixQuestion, pdb_fix, without_repeated_changes
from kschedctl.diagnosis.advice.search_budget import current_budget
from kschedctl.diagnosis.advice.search_limits import SearchLimits
from kschedctl.diagnosis.advice.sources.pdb_steps import pdb_trials
from kschedctl.diagnosis.advice.sources.priority_steps import priority_options
from kschedctl.diagnosis.advice.trials import MAX_CYCLES, MIN_RUNS, Trials, trial_options
from kschedctl.diagnosis.causes.stages.quota import causes_with_unstarted_pods
from kschedctl.diagnosis.causes.steps.fix_keys import joined_fixes
from kschedctl.diagnosis.causes.steps.kinds import NODE_KINDS, FixKind, FixScope
from kschedctl.diagnosis.causes.steps.step import Steps, changes_of
from kschedctl.diagnosis.findings.checks.drains import DRAIN_BLOCKED_BY_PDB
from kschedctl.diagnosis.findings.subjects import DrainedNodes, SettledCluster
from kschedctl.errors import UsageError
from kschedctl.objects.reporting.mismatch import Mismatch
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.fixes.blocked_pods import blocked_at_end, with_autoscaler_step
from kschedctl.operations.shared.fixes.labels import with_new_doubt
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.operations.shared.workload_fixes import WorkloadFixes
from kschedctl.reports.blocked_by import blocked_by_caveat
from kschedctl.reports.drain.model import Drain
from kschedctl.reports.fixes.build import fix_report
from kschedctl.reports.fixes.model import FixReport
from kschedctl.reports.model import Caveat
from kschedctl.reports.simulate.model import Simulation
from kschedctl.reports.simulate.pending_inspection import cause_of_pod
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.scheduler.pod_groups import waits_for_group
from kschedctl.simulation.session import Session
from kschedctl.whatif.changes.changes import AddNode, Change, DrainNodes
from kschedctl.whatif.changes.targets import find_nodes_to_drain
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.orders import OrderComparison, Question
from kschedctl.whatif.risks.disruption import Disruption
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec, changed_cluster
from kschedctl.whatif.trial_record import TrialCause

Ask = Callable[[Sequence[Change]], FixOutcome]
FailureFinder = Callable[[SimulationResult, TrialInputs], FixOutcome]

_ONE_FIX: Final = SearchLimits(max_fixes=1)
_MAX_WORKLOADS: Final = 5
_MAX_WORKLOADS_IF_LARGE: Final = 2
_MAX_SMALL_CLUSTER_NODES: Final = 1000
_MAX_PODS_FOR_SEVERAL: Final = 2000
_CYCLES_FOR_WORKLOADS: Final = 2000
_CYCLES_IF_FIXED: Final = 200
"""With a complete fix for the question, those for single workloads appear only in JSON."""
_CHECKS_PER_VERDICT: Final = 2
"""A no is also compared with the state before the change, or with other orders of events."""


def trial_question(
    cluster: Cluster,
    release: ManifestSet,
    options: SchedulingOptions,
    first: SimulationResult,
    main: Question,
    find_failures: FailureFinder,
    base: ManifestSet | None = None,
    counts_blocker: Callable[[Caveat], bool] = lambda _: True,
) -> TrialQuestion:
    """Describe a question whose `main` simulation gave `first`, which was inspected. See `Advice` for the rest."""
    admission = FixAdmission(cluster.session, release, first.api_state, cluster.pod_templates)
    definitions = Definitions(release, first.api_state.loaded, base, admission, cluster.documents)
    blocked_pods = dict[WorkloadKey, PodToFix | None]()

    def blocked_pod(result: SimulationResult, pod: TrackedPod, has_trials: bool) -> PodToFix | None:
        if pod.workload not in blocked_pods:
            blocked_pods[pod.workload] = blocked_at_end(cluster, definitions, result, pod, has_trials=has_trials)
        return blocked_pods[pod.workload]

    def proposals_of_blockers(result: SimulationResult, inputs: TrialInputs) -> list[list[Proposal]]:
        caveats = cluster.caveats(SettledCluster(cluster.input, result, inputs.release))
        return [caveat.proposals for caveat in caveats if caveat.blocks and counts_blocker(caveat)]

    first_pods = {pod.workload: pod for pod in reversed(first.pending)}
    causes = {key: cause for key, pod in first_pods.items() if (cause := cause_of_pod(pod))}
    return TrialQuestion(
        session=cluster.session,
        options=trial_options(options),
        spec=replace(first.spec, record_events=False),
        main=main,
        definitions=definitions,
        pod_templates=cluster.pod_templates,
        find_failures=find_failures,
        blocked_pod=blocked_pod,
        proposals_of_blockers=proposals_of_blockers,
        causes={**causes_with_unstarted_pods(first), **causes},
        closed_nodes=cluster.question.closed,
        restorations=cluster.question.restorations,
        mismatches={pod.workload: _mismatches(pod) for pod in reversed(first.unscheduled)},
    )


def _mismatches(pod: TrackedPod) -> Sequence[Mismatch]:
    cause = cause_of_pod(pod) or pod.reason
    return cause.mismatches if cause else ()


def failures_of_checks(
    caveats: Iterable[Caveat], result: SimulationResult | None = None, *, is_blocked: bool = False
) -> FixOutcome:
    """Return what still fails after a simulation that succeeds, given the findings about it."""
    blockers = [caveat for caveat in caveats if caveat.blocks]
    has_drain = result is not None and any(isinstance(change, DrainNodes) for change in result.spec.changes)
    if has_drain and any(blocker.code == DRAIN_BLOCKED_BY_PDB.id for blocker in blockers):
        return FixOutcome([FailedSimulation(Question(_drain_as_pdbs_allow))])
    refused = {
        WorkloadKey.parse(title): blocked_by_caveat(blocker).reason
        for blocker in reversed(blockers)
        if blocker.stage and blocker.offers_changes
        for title in blocker.workloads
    }
    return FixOutcome(is_blocked=is_blocked or bool(blockers), refused=refused)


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


def definitions_of(cluster: Cluster, release: ManifestSet | None = None) -> Definitions:
    """Return where the objects of a cluster and a release are defined."""
    release = ManifestSet() if release is None else release
    admission = FixAdmission(cluster.session, release, pod_templates=cluster.pod_templates)
    return Definitions(release, cluster.records.store, admission=admission, cluster_documents=cluster.documents)


def fixes_from_trials(trials: Trials, ask: Ask | None = None) -> list[Fix]:
    """Return the fixes for all that fails in some trials. `ask` is needed if the command does more than they do."""
    definitions = trials.question.definitions
    fixes = find_fixes(
        FixQuestion(definitions=definitions, ask=ask or trials.ask, outcome=trials.outcome(()), trials=trials)
    )
    if trials.lacks_cycles and not any(fix.removes_cause for fix in fixes):
        current_budget().was_cut = True
    return fixes


def fixes_among(
    options: Sequence[Sequence[Steps]],
    definitions: Definitions,
    ask: Ask,
    blocked: Iterable[WorkloadKey] = (),
    scope: FixScope = "question",
    rivals: Sequence[Fix] = (),
) -> list[Fix]:
    """Return the best fix for failures that bring their own steps, ranked among its `rivals`, or else nothing.

    `options` has the alternatives for each failure.
    """
    admitted = [[steps for steps in own if not definitions.refuses(changes_of(steps))] for own in options]
    outcome = replace(NO_BETTER, options=admitted, remaining=frozenset(blocked))
    question = FixQuestion(definitions=definitions, ask=ask, outcome=outcome, scope=scope, rivals=rivals)
    return find_fixes(question, SearchLimits(max_fixes=1 + len(rivals)))


def tested_advice(steps: Steps, definitions: Definitions, ask: Ask, causes: frozenset[TrialCause]) -> list[Fix]:
    """Return those of some alternative steps that clear some causes, or else those that are known to fail."""
    outcome = replace(NO_BETTER, options=[[(step,) for step in steps]], causes=causes)
    # The advice is given in any case, so the user must learn if it loses data.
    limits = SearchLimits(allow_disruptive=True)
    return find_fixes(FixQuestion(definitions=definitions, ask=ask, outcome=outcome), limits)


def fix_for_all_parts(fixes: Sequence[Fix], ask: Ask) -> Fix | None:
    """Return one fix from those for separate failures, such as scenarios, with only the steps that it needs."""
    parts = without_repeated_changes(fixes)
    if not parts or parts[0].definitions is None:
        return None
    # The nodes that make up for a zone usually make up for one node too.
    largest = max(reversed(parts), key=_added_nodes)
    selections = [[part for part in parts if not _added_nodes(part) or part is largest], parts]
    options = [tuple(step for part in selection for step in part.steps) for selection in selections]
    helped = frozenset(key for fix in fixes for key in fix.record.helped)
    all_changes = [change for part in parts for change in part.changes]

    def ask_for_all(changes: Sequence[Change]) -> FixOutcome:
        outcome = ask(changes)
        return outcome if outcome.passes or changes == all_changes else NO_BETTER

    outcome = replace(NO_BETTER, options=[options], remaining=helped)
    question = FixQuestion(definitions=parts[0].definitions, ask=ask_for_all, outcome=outcome, parts=parts)
    return next(iter(find_fixes(question, _ONE_FIX)), None)


def _added_nodes(fix: Fix) -> int:
    """Return how many nodes a fix adds, or 0 if it also does something else."""
    counts = [change.count for change in fix.changes if isinstance(change, AddNode)]
    return sum(counts) if len(counts) == len(fix.changes) else 0


def fix_for_all_orders(
    comparison: OrderComparison,
    session: Session,
    options: SchedulingOptions,
    spec: SimulationSpec,
    first: SimulationResult,
) -> Fix | None:
    """Return a fix for a question that fails in some orders of events, if one works in all orders tried."""
    main = comparison.question
    release = ManifestSet(tuple(spec.manifests))
    admission = FixAdmission(first.session, release, first.api_state)
    definitions = Definitions(release, first.api_state.loaded, admission=admission)
    simulations = TrialQuestion(
        session=session,
        options=replace(trial_options(options), orders=len(comparison.orders)),
        spec=replace(spec, record_events=False, measures_slack=True),
        main=main,
        definitions=definitions,
        find_failures=lambda result, _: FixOutcome(is_blocked=bool(main.problem(result))),
    )
    trials = Trials(simulations, len(first.tasks), first)
    simulation = FailedSimulation(main, lambda pod: not pod.was_pending, own_problem=main.problem)
    question = FixQuestion(
        definitions=definitions,
        ask=trials.ask,
        outcome=FixOutcome([trials.in_order(simulation, comparison.failure)]),
        trials=trials,
        source_kinds={FixKind.STORAGE_CLASS, *NODE_KINDS},  # The other orders show that the workloads can run.
        scope="result",
    )
    return next((fix for fix in find_fixes(question, _ONE_FIX) if fix.is_complete and not fix.depends_on_order), None)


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
        ask: Runs the command with further changes, if it does more than `main` and `find_failures`.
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
        ask: Ask | None = None,
    ) -> None:
        self._later_simulations = [FailedSimulation(trial) for trial in later_trials]
        self._prepared = prepared
        self._first = first
        self._main_simulation = FailedSimulation(main)
        cluster = prepared.cluster

        def find_within_budget(result: SimulationResult, inputs: TrialInputs) -> FixOutcome:
            if result is not first:
                current_budget().require_question()
            return (find_failures or self._find_failures)(result, inputs)

        current_budget().allow_for_verdict(len(first.tasks) + _CHECKS_PER_VERDICT * find_failures_cycles)
        question = trial_question(
            cluster, prepared.release, options, first, main, find_within_budget, base, counts_blocker
        )
        self._trials = Trials(replace(question, find_failures_cycles=find_failures_cycles), len(first.tasks), first)
        # A replay has its own order of events, and extenders would get new calls.
        self._can_ask = first.spec.replay is None and cluster.session.scheduler.transport is None
        self._trials.allow(MAX_CYCLES if self._can_ask else 0)
        self.beyond_edits = frozenset[WorkloadKey]()
        """The workloads for which a failed check offered steps, none of which made the question pass."""
        self.fixes = self._for_question(ask)
        self._best = next(iter(self.fixes), None)

    def _find_failures(self, result: SimulationResult, inputs: TrialInputs) -> FixOutcome:
        if not result.succeeds:
            return FixOutcome([self._main_simulation])
        for simulation in self._later_simulations:
            if simulation.problem(simulation.question.run(inputs.session, self._trials.question.options, inputs.spec)):
                return FixOutcome([simulation])
        caveats = self._caveats_of(result, inputs.release)
        return with_new_doubt(failures_of_checks(caveats, result), caveats, lambda: self._caveats_without_fix)

    @cached_property
    def _caveats_without_fix(self) -> list[Caveat]:
        return self._caveats_of(self._first, self._prepared.release)

    def _caveats_of(self, result: SimulationResult, release: ManifestSet) -> list[Caveat]:
        cluster = self._prepared.cluster
        settled = replace(self._prepared, release=release).settled(result)
        drained = [DrainedNodes(result)] if isinstance(result, DrainSimulation) else []
        return [*cluster.summary.caveats, *cluster.caveats(settled, *drained)]

    @best_effort
    def _for_question(self, ask: Ask | None) -> list[Fix]:
        trials = self._trials
        if not self._can_ask:
            return []
        if trials.lacks_cycles:
            current_budget().was_cut = True
            return []
        outcome = trials.outcome(())
        definitions = trials.question.definitions

        def ask_with_options(changes: Sequence[Change]) -> FixOutcome:
            after = trials.ask(changes) if trials.runs_left else NO_BETTER
            if not after.passes:
                return replace(NO_BETTER, remaining=after.remaining)
            return replace(after, depends_on_order=after.depends_on_order or trials.has_failing_order(changes))

        if not outcome.options:
            fixes = fixes_from_trials(trials, ask)
            if fixes or not any(simulation.is_hypothetical for simulation in outcome.simulations):
                return fixes
            by_preemptor = priority_options(self._first, definitions)
            return fixes_among(list(by_preemptor.values()), definitions, ask_with_options, by_preemptor)
        fixes = fixes_among(outcome.options, definitions, ask_with_options, outcome.remaining)
        # With several failures, the trials do not show which of them has no working option.
        if not fixes and len(outcome.options) == 1 and outcome.options[0] and trials.runs_left:
            self.beyond_edits = outcome.remaining
        return fixes

    @best_effort
    def _for_pdbs(self) -> list[Fix]:
        """Return the fixes for the PDBs that block the drain."""
        self._trials.allow(MAX_CYCLES if self._can_ask else 0)
        failures = self._trials.failures([self._main_simulation])
        return [pdb_fix(trial, failures.definitions) for trial in pdb_trials(self._trials, failures) if trial.nodes]

    def for_workloads(self, report: Simulation | Drain, scale_up: ScaleUpOutcome | None) -> WorkloadFixes:
        """Search for the first few groups of pending pods. `scale_up` is a preview of what the autoscalers do."""
        for_pdbs = list(map(fix_report, self._for_pdbs())) if isinstance(report, Drain) else []
        cycles = _CYCLES_IF_FIXED if self._best and self._best.is_complete else _CYCLES_FOR_WORKLOADS
        self._trials.allow(cycles if self._can_ask else 0)
        first = self._first
        pending = {pod.name: pod for pod in self._first.tasks if pod.pending}
        is_large = first.session.cluster.nodes.count > _MAX_SMALL_CLUSTER_NODES
        count = (
            1 if len(first.tasks) > _MAX_PODS_FOR_SEVERAL else _MAX_WORKLOADS_IF_LARGE if is_large else _MAX_WORKLOADS
        )
        gangs = {f"{pod.pod.namespace}/{pod.pod.spec.pod_group}": pod for pod in reversed(pending.values())}
        for_groups: dict[int, list[FixReport]] = {}
        for index, gang in enumerate(report.groups):
            if gang.exists and not gang.satisfied and gang.name in gangs and len(for_groups) < count:
                for_groups[index] = list(map(fix_report, self._for_workload([gangs[gang.name]], scale_up)))
        for_pending: dict[int, list[FixReport]] = {}
        for index, group in sorted(enumerate(report.pending), key=lambda pair: pair[1].already_pending):
            pods = [pending[name] for name in group.pods if name in pending and self._is_alone(pending[name])]
            if pods and len(for_groups) + len(for_pending) < count:
                for_pending[index] = list(map(fix_report, self._for_workload(pods, scale_up)))
        return WorkloadFixes(for_pending, for_groups, for_pdbs)

    def _is_alone(self, pod: TrackedPod) -> bool:
        is_unschedulable = pod.outcome is Outcome.UNSCHEDULABLE and pod.record is not None
        return is_unschedulable and not (pod.record and waits_for_group(self._first.session, pod.record))

    @best_effort
    def _for_workload(self, pods: Sequence[TrackedPod], scale_up: ScaleUpOutcome | None) -> list[Fix]:
        question = self._trials.question
        if (blocked := question.blocked_pod(self._first, pods[0], self._trials.runs_left >= MIN_RUNS)) is None:
            return []
        blocked = replace(blocked, represents_identical_bare_pods=blocked.workload.kind == "Pod" and len(pods) > 1)
        cause = cause_of_pod(pods[0])
        unwanted = cause.rules_out if cause and not blocked.is_in_group else frozenset()
        if blocked.is_in_group and scale_up is not None and scale_up.succeeds:
            unwanted |= {FixKind.NEW_NODE}
        is_open = not self._first.succeeds and (self._best is None or blocked.workload in self._best.record.blocked)
        key = blocked.workload
        own_pods = FailedSimulation(
            question.main,
            lambda pod: pod.workload == key,
            own_problem=lambda result: "blocked" if key in result.affected_workloads else "",
        )

        def ask(changes: Sequence[Change]) -> FixOutcome:
            return FixOutcome() if is_open and self._trials.ask(changes).passes else STILL_FAILS

        for_workload = FixQuestion(
            definitions=question.definitions,
            ask=ask,
            outcome=FixOutcome([own_pods], remaining=frozenset([key])),
            trials=self._trials,
            pod=with_autoscaler_step(blocked, scale_up, question.session),
            # The search for the whole question has tried the other sources.
            source_kinds=(FixKind.REVERT, FixKind.UNDO, FixKind.POOL_LIMIT) if blocked.pod_trial else (),
            ruled_out=unwanted,
        )
        fixes = [fix for fix in find_fixes(for_workload) if unwanted.isdisjoint(fix.kinds)]
        savable = (
            fix for fix in fixes if is_open and fix.record.helped and question.definitions.can_make(fix.changes)
        )
        self.fixes = joined_fixes(self.fixes, savable)
        return fixes
