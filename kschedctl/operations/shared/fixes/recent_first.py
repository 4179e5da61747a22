"""Search for the fixes of what has just broken, if abandoned pods are pending too.

A search for all pods would mix a change for those into the step, or find no complete fix and settle for a poor one.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.advice.fix import Fix
from kschedctl.diagnosis.advice.question import STILL_FAILS, FailedSimulation, FixOutcome, TrialInputs
from kschedctl.diagnosis.advice.search.proof import limited_by
from kschedctl.diagnosis.causes.base import key_of_named
from kschedctl.operations.shared.fixes.questions import Advice, failures_of_checks
from kschedctl.operations.shared.inputs.prepared import PreparedSimulation
from kschedctl.reports.model import Blocked
from kschedctl.reports.recency import Staleness
from kschedctl.whatif.orders import Question
from kschedctl.whatif.simulate import SimulationResult


def with_recent_first(
    fixes: Sequence[Fix],
    blocked: Sequence[Blocked],
    prepared: PreparedSimulation,
    main: Question,
    first: SimulationResult,
) -> list[Fix]:
    """Lead with the fixes for the recently `blocked` workloads. Of the `fixes` for all, keep those for the others."""
    abandoned = {key_of_named(entry.workload) for entry in blocked if Staleness.of(entry).is_forgotten}
    abandoned -= {pod.workload for pod in first.unscheduled if not pod.was_pending}  # the question has changed these
    if not abandoned or abandoned.issuperset(key_of_named(entry.workload) for entry in blocked):
        return list(fixes)
    complete = {fix.key: fix for fix in fixes if fix.is_complete}
    for_recent = [
        complete.get(fix.key) or limited_by(fix, STILL_FAILS)
        for fix in _fixes_without(abandoned, prepared, main, first)
    ]
    helped = {key for fix in for_recent for key in fix.helps}
    for_others = (fix for fix in fixes if fix.helps and helped.isdisjoint(fix.helps))
    return [*for_recent, *(limited_by(fix, STILL_FAILS) if fix.helps <= abandoned else fix for fix in for_others)]


def _fixes_without(
    abandoned: set[WorkloadKey], prepared: PreparedSimulation, main: Question, first: SimulationResult
) -> list[Fix]:
    """The abandoned pods need no node, but stay in the trials because they may take what a fix frees."""
    simulation = FailedSimulation(
        main,
        lambda pod: pod.workload not in abandoned,
        own_problem=lambda result: "" if abandoned.issuperset(result.affected_workloads) else "blocked",
    )

    def find_failures(result: SimulationResult, inputs: TrialInputs) -> FixOutcome:
        if simulation.problem(result):
            return FixOutcome([simulation])
        cluster = prepared.cluster
        settled = replace(prepared, release=inputs.release).settled(result)
        return failures_of_checks([*cluster.summary.caveats, *cluster.caveats(settled)], result)

    return Advice(prepared, prepared.scheduling, first, main, find_failures).fixes
