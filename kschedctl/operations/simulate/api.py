"""The Python API of `simulate`: apply manifests and changes, then schedule all pending pods.

    from kschedctl import Cluster, DrainNodes, SimulationQuestion, simulate

    question = SimulationQuestion(manifests=["release/"], changes=[DrainNodes("n4")])
    answer = simulate(Cluster.load("prod.json.gz"), question)
    for workload in answer.workloads:
        print(workload.title, workload.placed, "of", workload.wanted)

The result is a `kschedctl.reports.simulate.model.Simulation`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import BinaryIO

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.findings.required_kinds import Effects
from kschedctl.diagnosis.findings.subjects import RepeatedQuestion
from kschedctl.objects.meta import TopLevel
from kschedctl.observer import SILENT, Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.shared.answer import DiagnosedQuestion, SimulatedQuestion, answer
from kschedctl.operations.shared.at_rest import running_plan
from kschedctl.operations.shared.inputs import background
from kschedctl.operations.shared.inputs.inspectors import inspector
from kschedctl.operations.shared.inputs.options import SimulationOptions
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation, head_of
from kschedctl.operations.shared.open_question import OpenQuestion
from kschedctl.operations.shared.orders import repeat_question
from kschedctl.operations.simulate.rollout_notes import cross_revision_notes, spread_caveats
from kschedctl.reports.blocked import named_workload
from kschedctl.reports.model import Caveat
from kschedctl.reports.simulate.build import simulation_report
from kschedctl.reports.simulate.model import Simulation
from kschedctl.reports.summaries import with_caveats
from kschedctl.simulation.scheduler.arrivals import load_arrivals
from kschedctl.simulation.scheduler.replay import ReplaySettings
from kschedctl.whatif.orders import Question
from kschedctl.whatif.rollout_spread import spreads_after_rollout
from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec
from kschedctl.whatif.simulate import simulate as run_plan
from kschedctl.whatif.stalled_rollouts import simulate_and_resume, unfinished_workloads, with_resumed_rollouts


class SimulationQuestion(SimulationOptions, frozen=True, kw_only=True):
    """Options for `simulate`, in addition to those of `SimulationOptions`.

    Attributes:
        timeline: Include the event log in the report.
        replay: Queue pods at their creation times, and report how long they wait.
        arrivals: A file of timed pod arrivals and changes. Implies `replay`.
        until: When to stop a replay, in seconds. None runs until no events remain.
        detail: Include each pod's filter results and scores in the report.
        pruned: Manifests of the previous revision whose live objects the deploy tool deletes.
        retries_refused: Let controllers retry their refused pods even if it `spares_others`.
        passing_work: The short Jobs and the CronJobs whose pods finish once all else has settled.
    """

    timeline: bool = False
    replay: bool = False
    arrivals: str | None = None
    until: float | None = None
    detail: bool = False
    pruned: Sequence[TopLevel] = ()
    retries_refused: bool = False
    passing_work: frozenset[WorkloadKey] = frozenset()

    @property
    def is_replay(self) -> bool:
        """Whether pods are queued on a clock."""
        return self.replay or self.arrivals is not None

    def with_default_autoscaling(self, cluster: Cluster) -> Cluster:
        """Count a detected autoscaler, except in a replay, where its nodes would come only after the last arrival."""
        return cluster if self.is_replay else cluster.with_detected_autoscaler(self.changes)

    def scheduling(self, base: SchedulingOptions) -> SchedulingOptions:
        """Return the scheduler options, with all filter results and scores if the report includes them."""
        options = super().scheduling(base)
        return replace(options, every_failure=self.detail, score_single=self.detail, reuse=not self.detail)

    def with_changes_of(self, request: PreparedSimulation) -> SimulationQuestion:
        """Return the question with the changes of a request that was made from it, which may include a fix."""
        options = request.options
        pruned = options.pruned if isinstance(options, SimulationQuestion) else self.pruned
        return replace(self, changes=options.changes, change_texts=options.change_texts, pruned=pruned)


_DEFAULT_QUESTION = SimulationQuestion()


def simulate(
    cluster: Cluster,
    question: SimulationQuestion = _DEFAULT_QUESTION,
    *,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> Simulation:
    """Apply manifests and changes to a copy of a cluster, and schedule the new and pending pods.

    Raises:
        UsageError: The target of a change was not found.
        InputError: The manifests or cluster objects are invalid.
    """
    prepared = PreparedSimulation.read(question.with_default_autoscaling(cluster), question, stdin, observer)
    if not question.is_replay:
        prepared = prepared.with_background(background.for_simulation(prepared))

    def ask(at_rest: PreparedSimulation, progress: Observer) -> DiagnosedQuestion[Simulation]:
        return _diagnose(at_rest, question.with_changes_of(at_rest), progress, stdin, will_drain=False, repeats=True)

    shows_workloads = running_plan(prepared) is None
    asked = OpenQuestion(
        ask,
        change_of=running_plan,
        shows_workloads=shows_workloads,
        starts_at_once=True,
        is_about_instant=question.is_replay,
    )
    report: Simulation = answer(prepared, asked, observer)
    steps = (step for fix in report.fixes_for_question for step in fix.steps)
    rollout_steps = [step.text for step in steps if step.kind == FixKind.ROLLOUT]
    return replace(report.with_fixes_in_details(), next_steps=rollout_steps)


class SimulationRun(Struct, frozen=True):
    """A simulation's raw result, its report, and what the autoscalers do about its pending pods."""

    result: SimulationResult
    report: Simulation
    scale_up: ScaleUpOutcome | None = None


def simulate_with_report(
    cluster: Cluster,
    question: SimulationQuestion,
    manifest_set: ManifestSet,
    observer: Observer = SILENT,
    stdin: BinaryIO | None = None,
) -> SimulationRun:
    """Like `simulate`, but take loaded manifests, search only for the fix of a race, and keep the raw result."""
    prepared = PreparedSimulation(cluster, question, manifest_set)
    diagnosis = _diagnose(prepared, question, observer, stdin, will_drain=False, repeats=True)
    report = diagnosis.final_report(diagnosis.search_for_orders())
    return SimulationRun(diagnosis.result, report, diagnosis.scale_up)


def simulate_once(
    cluster: Cluster, question: SimulationQuestion, manifest_set: ManifestSet, *, will_drain: bool
) -> SimulationRun:
    """Simulate in one order of events, for a caller that has its own idea of success. Search for nothing.

    Set `will_drain` if the caller will drain nodes afterward, to include the caveats for that.
    """
    prepared = PreparedSimulation(cluster, question, manifest_set)
    diagnosis = _diagnose(prepared, question, SILENT, None, will_drain=will_drain, repeats=False)
    return SimulationRun(diagnosis.result, diagnosis.report, diagnosis.scale_up)


def _diagnose(
    prepared: PreparedSimulation,
    question: SimulationQuestion,
    observer: Observer,
    stdin: BinaryIO | None,
    *,
    will_drain: bool,
    repeats: bool,
) -> DiagnosedQuestion[Simulation]:
    cluster = prepared.cluster
    options = prepared.scheduling
    spec = simulation_spec(question, prepared.release, stdin)
    spec = replace(spec, count_excess_pods=True, measures_slack=cluster.options.orders != 1)
    make_inspector = inspector(cluster, prepared.head, detail=question.detail)
    run = partial(
        run_plan, cluster.session, options, inspector=make_inspector, inspect_all=question.detail, observer=observer
    )
    has_changes = bool(spec.manifests or spec.changes or spec.pruned)
    if not (has_changes or spec.spares_others or spec.single_pass or spec.replay):
        spec = replace(spec, is_about_present=True, resumed=unfinished_workloads(cluster.records, cluster.session))
    result = with_resumed_rollouts(run, spec)
    spec = replace(spec, changes=result.spec.changes)
    if repeats and not result.succeeds:
        observer.progress("Searching for causes", 0, None)

    def build_report(repeated: RepeatedQuestion) -> Simulation:
        settled_cluster = prepared.settled(result, Effects(drains=will_drain))
        report = simulation_report(
            result,
            prepared.checked(settled_cluster, repeated),
            changes=prepared.change_texts,
            rollout=str(question.rollout),
            locations=prepared.release.workload_locations,
            detail=question.detail,
            timeline=question.timeline,
            unevaluated_pods=list(settled_cluster.unevaluated),
        )
        report = replace(report, asked_namespaces=prepared.asked_namespaces)
        if repeats and has_changes and report.only_already_pending and repeated.comparison is None:
            report = replace(report, cluster=with_caveats(report.cluster, *_timing_notes(prepared, spec)))
        if not (result.rollouts or spec.manifests):
            return report
        spreads = spreads_after_rollout(result.session, result.tasks, result.rollouts)
        notes = list(cross_revision_notes(result, spreads))
        summary = with_caveats(report.cluster, *spread_caveats(cluster, result, spreads))
        return replace(report, cluster=summary, notes=[*report.notes, *notes], background_notes=notes)

    def ask_again(changed: PreparedSimulation) -> Simulation:
        return simulate_with_report(changed.cluster, question.with_changes_of(changed), changed.release).report

    main = Question(simulate_and_resume)
    simulated = SimulatedQuestion(
        spec=spec,
        main=main,
        result=result,
        order_trials=[main] if repeats else [],
        run_inspected=lambda session: run_plan(session, options, spec),
        ask_again=None if spec.replay else ask_again,  # The arrivals of a replay may have come from stdin.
        is_answered_by_main=True,
        wants_fixes=None if result.succeeds else True,
    )
    diagnosis = DiagnosedQuestion(prepared, simulated, build_report)
    if question.detail and diagnosis.report.verdict == "no":
        diagnosis.report = _with_blocked_details(diagnosis.report)
    return diagnosis


def _timing_notes(prepared: PreparedSimulation, spec: SimulationSpec) -> list[Caveat]:
    """Say if the new pods fit only in some orders. Other pending pods fail every order, so it changes no verdict."""
    options = replace(prepared.scheduling, fixes=False)
    own_spec = replace(spec, ignore_pending=True)
    repeated = repeat_question(Question(simulate_and_resume), prepared.cluster.session, options, own_spec)
    caveats = prepared.cluster.caveats(RepeatedQuestion(repeated.comparison))
    return [replace(caveat, weight="note", summary="", next_step="") for caveat in caveats]


def _with_blocked_details(report: Simulation) -> Simulation:
    entries = {entry.workload: [entry] for entry in report.blocked_workloads}
    pods = [
        replace(pod, detail=replace(pod.detail, blocked_workloads=entries.get(named_workload(pod.workload), [])))
        if pod.detail
        else pod
        for pod in report.pods
    ]
    return replace(report, pods=pods)


def simulate_without_report(
    cluster: Cluster, question: SimulationQuestion, manifest_set: ManifestSet
) -> SimulationResult:
    """Run a simulation without the cost of building a report."""
    make_inspector = inspector(cluster, head_of(cluster)) if cluster.gaps else None
    spec = simulation_spec(question, manifest_set)
    spec = replace(spec, count_excess_pods=True, measures_slack=cluster.options.orders != 1)
    return run_plan(cluster.session, scheduling_options(cluster, question), spec, inspector=make_inspector)


def simulation_spec(
    question: SimulationQuestion, manifest_set: ManifestSet, stdin: BinaryIO | None = None
) -> SimulationSpec:
    """Convert the options to a `SimulationSpec`.

    Raises:
        InputError: The arrivals file is invalid.
    """
    return question.plan(
        (*manifest_set.objects, *manifest_set.restarted),
        release=manifest_set,
        pruned=question.pruned,
        retries_refused=question.retries_refused,
        passing_work=question.passing_work,
        replay=_replay_settings(question, stdin),
        record_events=question.timeline,
    )


def scheduling_options(cluster: Cluster, question: SimulationQuestion) -> SchedulingOptions:
    """Return the scheduler options for a simulation."""
    return question.scheduling(cluster.options)


def _replay_settings(question: SimulationQuestion, stdin: BinaryIO | None) -> ReplaySettings | None:
    if not question.is_replay:
        return None
    arrivals = () if question.arrivals is None else load_arrivals(question.arrivals, stdin)
    return ReplaySettings(arrivals, question.until)
