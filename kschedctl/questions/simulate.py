"""The Python API of `simulate`: apply manifests and changes, then schedule all pending pods.

    from kschedctl import Cluster, DrainNodes, SimulationQuestion, simulate

    question = SimulationQuestion(manifests=["release/"], changes=[DrainNodes("n4")])
    answer = simulate(Cluster.load("prod.json.gz"), question)
    for workload in answer.workloads:
        print(workload.title, workload.placed, "of", workload.wanted)

The result is a `kschedctl.reports.simulate.model.Simulation`, the model that `-o json` prints.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import BinaryIO

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.observer import SILENT, Observer
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.group_advice import with_suggestions
from kschedctl.questions.heads import (
    adds_nodes,
    head_of,
    texts_of,
    unjudged,
    with_caveats_of_run,
)
from kschedctl.questions.inspectors import add_suggestions, inspector
from kschedctl.questions.manifests import read_manifests
from kschedctl.questions.rollout_notes import spread_notes, surge_steps
from kschedctl.reports.caveats.kinds_read import Effects
from kschedctl.reports.explain.build import ReportHead
from kschedctl.reports.model import Caveat
from kschedctl.reports.simulate.build import simulation_report
from kschedctl.reports.simulate.model import Simulation
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.simulation.modes import EffectsModel, RolloutMode
from kschedctl.simulation.scheduler.arrivals import load_arrivals
from kschedctl.simulation.scheduler.replay import Replay
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.manifests import Release
from kschedctl.whatif.simulate import Plan, SimulationResult
from kschedctl.whatif.simulate import simulate as run_plan


class SimulationQuestion(Struct, frozen=True, kw_only=True):
    """Options for `simulate`.

    Attributes:
        manifests: Manifest files or directories to apply, or `-` for `stdin`.
        changes: Changes to apply after the manifests, in order.
        change_texts: How the report describes each change. If None, descriptions are generated.
        rollout: What happens to the running pods of workloads that the manifests update. By default, each
            workload's own update strategy applies.
        namespace: The namespace for manifest objects that have none.
        single_pass: Try each pod only once. Implies immediate effects.
        effects: How long evicted pods hold their resources.
        timeline: Include the event log in the report.
        replay: Queue pods at their creation times, and report how long they wait.
        arrivals: A file of timed pod arrivals and changes. Implies `replay`.
        until: When to stop a replay, in seconds. None runs until no events remain.
        preemption: Whether pods may preempt others.
        detail: Include each pod's filter results and scores in the report.
        ignore_pending: Keep pods that were already pending out of the verdict.
    """

    manifests: Sequence[str] = ()
    changes: Sequence[Change] = ()
    change_texts: Sequence[str] | None = None
    rollout: RolloutMode = RolloutMode.ROLLING
    namespace: str | None = None
    single_pass: bool = False
    effects: EffectsModel = EffectsModel.IN_FLIGHT
    timeline: bool = False
    replay: bool = False
    arrivals: str | None = None
    until: float | None = None
    preemption: bool = True
    detail: bool = False
    ignore_pending: bool = False


_AS_IT_IS = SimulationQuestion()


def simulate(
    cluster: Cluster,
    question: SimulationQuestion = _AS_IT_IS,
    *,
    stdin: BinaryIO | None = None,
    observer: Observer = SILENT,
) -> Simulation:
    """Apply manifests and changes to a copy of a cluster, and schedule the new and pending pods.

    Raises:
        UsageError: The target of a change was not found.
        InputError: The manifests or cluster objects are invalid.
    """
    release = read_manifests(
        cluster, question.manifests, namespace=question.namespace, stdin=stdin, observer=observer
    )
    return run_question(cluster, question, release, observer, stdin).report


class SimulationRun(Struct, frozen=True):
    """A simulation's raw result and its report."""

    found: SimulationResult
    report: Simulation


def run_question(
    cluster: Cluster,
    question: SimulationQuestion,
    release: Release,
    observer: Observer = SILENT,
    stdin: BinaryIO | None = None,
    *,
    drains: bool = False,
) -> SimulationRun:
    """Like `simulate`, but take loaded manifests and also return the raw result.

    Set `drains` if the caller will drain nodes afterward, to include the caveats for that.
    """
    detail = question.detail
    options = options_of(cluster, question)
    head = head_of(cluster, release)
    plan = replace(plan_of(question, release, stdin), counts=True)
    found = run_plan(
        cluster.session,
        options,
        plan,
        inspector=inspector(cluster, head, detail=detail),
        inspect_all=detail,
        observer=observer,
    )
    add_suggestions(found, cluster, release=release)
    report = _report(cluster, head, found, release, question, drains=drains)
    if not all(group.satisfied for group in report.groups):
        groups = with_suggestions(report.groups, found.tasks, found.session, cluster)
        report = replace(report, groups=groups)
    if found.pending and found.session.has_autoscaler:
        from kschedctl.questions.scale_up import with_autoscaler_advice

        report = with_autoscaler_advice(
            report, found, cluster.session, lambda loaded: run_plan(loaded, options, plan)
        )
    if found.rollouts:
        notes, steps = spread_notes(cluster, options, plan, found), surge_steps(cluster, options, plan, found)
        report = replace(report, notes=[*report.notes, *notes, *steps], next_steps=steps)
    return SimulationRun(found, report)


def run_of(cluster: Cluster, question: SimulationQuestion, release: Release) -> SimulationResult:
    """Run a simulation without the cost of building a report."""
    explained = inspector(cluster, head_of(cluster, release)) if cluster.gaps else None
    plan = replace(plan_of(question, release), counts=True)
    return run_plan(cluster.session, options_of(cluster, question), plan, inspector=explained)


def caveats_of_run(
    cluster: Cluster,
    found: SimulationResult,
    release: Release,
    question: SimulationQuestion,
    *,
    drains: bool = False,
) -> tuple[list[Caveat], Mapping[str, str]]:
    """Return a simulation's caveats, and the pods that could not be fully evaluated with the reasons."""
    head, whys = _head_after(cluster, head_of(cluster, release), found, question, drains=drains)
    return head.cluster.caveats, whys


def plan_of(question: SimulationQuestion, release: Release, stdin: BinaryIO | None = None) -> Plan:
    """Convert the options to a `Plan`.

    Raises:
        InputError: The arrivals file is invalid.
    """
    return Plan(
        release.objects,
        question.rollout,
        question.changes,
        question.single_pass,
        question.effects,
        _replay(question, stdin),
        question.timeline,
        ignore_pending=question.ignore_pending,
    )


def options_of(cluster: Cluster, question: SimulationQuestion) -> SchedulingOptions:
    """Return the scheduler options for a simulation."""
    detail = question.detail
    return replace(
        cluster.options,
        preemption=question.preemption,
        every_failure=detail,
        score_single=detail,
        reuse=not detail,
    )


def _replay(question: SimulationQuestion, stdin: BinaryIO | None) -> Replay | None:
    if not question.replay and question.arrivals is None:
        return None
    arrivals = () if question.arrivals is None else load_arrivals(question.arrivals, stdin)
    return Replay(arrivals, question.until)


def _report(
    cluster: Cluster,
    head: ReportHead,
    found: SimulationResult,
    release: Release,
    question: SimulationQuestion,
    *,
    drains: bool,
) -> Simulation:
    head, whys = _head_after(cluster, head, found, question, drains=drains)
    return simulation_report(
        found,
        head,
        changes=texts_of(question.changes, question.change_texts),
        rollout=str(question.rollout),
        places=release.places,
        detail=question.detail,
        timeline=question.timeline,
        not_judged=list(whys),
    )


def _head_after(
    cluster: Cluster,
    head: ReportHead,
    found: SimulationResult,
    question: SimulationQuestion,
    *,
    drains: bool,
) -> tuple[ReportHead, Mapping[str, str]]:
    """Return the header with the run's caveats, and the result of `unjudged`."""
    effects = Effects(
        preempts=bool(found.evictions),
        drains=drains,
        new_nodes=adds_nodes(question.changes),
        changes=bool(found.plan.manifests or question.changes),
    )
    whys = unjudged(cluster, found.session, found.unscheduled)
    return with_caveats_of_run(head, cluster, found, effects, whys), whys
