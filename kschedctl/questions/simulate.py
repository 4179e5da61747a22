"""The Python API of `simulate`: apply manifests and changes, then schedule all pending pods.

    from kschedctl import Cluster, DrainNodes, SimulationQuestion, simulate

    question = SimulationQuestion(manifests=["release/"], changes=[DrainNodes("n4")])
    answer = simulate(Cluster.load("prod.json.gz"), question)
    for workload in answer.workloads:
        print(workload.title, workload.placed, "of", workload.wanted)

The result is a `kschedctl.reports.simulate.model.Simulation`, the model that `-o json` prints.
"""

from __future__ import annotations

from typing import BinaryIO

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.findings.required_kinds import Effects
from kschedctl.observer import SILENT, Observer
from kschedctl.questions.cluster import Cluster
from kschedctl.questions.group_advice import with_suggestions
from kschedctl.questions.inspectors import add_suggestions, inspector
from kschedctl.questions.options import SimulationOptions
from kschedctl.questions.prepared import PreparedSimulation, head_of
from kschedctl.questions.rollout_notes import spread_notes, surge_steps
from kschedctl.reports.simulate.build import simulation_report
from kschedctl.reports.simulate.model import Simulation
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.simulation.scheduler.arrivals import load_arrivals
from kschedctl.simulation.scheduler.replay import Replay
from kschedctl.whatif.manifests import Release
from kschedctl.whatif.simulate import Plan, SimulationResult
from kschedctl.whatif.simulate import simulate as run_plan


class SimulationQuestion(SimulationOptions, frozen=True, kw_only=True):
    """Options for `simulate`, in addition to those of `SimulationOptions`.

    Attributes:
        timeline: Include the event log in the report.
        replay: Queue pods at their creation times, and report how long they wait.
        arrivals: A file of timed pod arrivals and changes. Implies `replay`.
        until: When to stop a replay, in seconds. None runs until no events remain.
        detail: Include each pod's filter results and scores in the report.
    """

    timeline: bool = False
    replay: bool = False
    arrivals: str | None = None
    until: float | None = None
    detail: bool = False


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
    prepared = PreparedSimulation.read(cluster, question, stdin, observer)
    return run_question(cluster, question, prepared.release, observer, stdin).report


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
    prepared, detail = PreparedSimulation(cluster, question, release), question.detail
    options, plan = options_of(cluster, question), replace(plan_of(question, release, stdin), counts=True)
    found = run_plan(
        cluster.session,
        options,
        plan,
        inspector=inspector(cluster, prepared.head, detail=detail),
        inspect_all=detail,
        observer=observer,
    )
    add_suggestions(found, cluster, release=release)
    settled = prepared.settled(found, Effects(drains=drains))
    report = simulation_report(
        found,
        prepared.checked(settled),
        changes=prepared.change_texts,
        rollout=str(question.rollout),
        places=release.places,
        detail=detail,
        timeline=question.timeline,
        not_judged=list(settled.unevaluated),
    )
    if not all(group.satisfied for group in report.groups):
        groups = with_suggestions(report.groups, found.tasks, found.session, cluster)
        report = replace(report, groups=groups)
    if found.pending and found.session.has_autoscaler:
        from kschedctl.questions.scale_up import with_autoscaler_advice

        report = with_autoscaler_advice(
            report, found, cluster, lambda loaded: run_plan(loaded, options, plan)
        )
    if found.rollouts:
        notes, steps = spread_notes(cluster, options, plan, found), surge_steps(cluster, options, plan, found)
        report = replace(report, notes=[*report.notes, *notes, *steps], next_steps=steps)
    return SimulationRun(found, report)


def run_of(cluster: Cluster, question: SimulationQuestion, release: Release) -> SimulationResult:
    """Run a simulation without the cost of building a report."""
    explained = inspector(cluster, head_of(cluster)) if cluster.gaps else None
    plan = replace(plan_of(question, release), counts=True)
    return run_plan(cluster.session, options_of(cluster, question), plan, inspector=explained)


def plan_of(question: SimulationQuestion, release: Release, stdin: BinaryIO | None = None) -> Plan:
    """Convert the options to a `Plan`.

    Raises:
        InputError: The arrivals file is invalid.
    """
    return question.plan(release.objects, replay=_replay(question, stdin), tells=question.timeline)


def options_of(cluster: Cluster, question: SimulationQuestion) -> SchedulingOptions:
    """Return the scheduler options for a simulation."""
    detail = question.detail
    return replace(
        question.scheduling(cluster.options), every_failure=detail, score_single=detail, reuse=not detail
    )


def _replay(question: SimulationQuestion, stdin: BinaryIO | None) -> Replay | None:
    if not question.replay and question.arrivals is None:
        return None
    arrivals = () if question.arrivals is None else load_arrivals(question.arrivals, stdin)
    return Replay(arrivals, question.until)
