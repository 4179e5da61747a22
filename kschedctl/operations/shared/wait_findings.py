"""Turn what a timed run has shown into a doubt, or else a warning."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import NamedTuple

from kschedctl.diagnosis.findings.finding import Finding
from kschedctl.objects.grouping import group_pairs
from kschedctl.simulation.state.timing import LateWait


class WaitJudge(NamedTuple):
    """What one answer knows about the waits that were measured on the way to it.

    Attributes:
        is_old: Says whether the cluster has a wait without the change too.
        min_node_count: The size of the planned cluster. Waits in a smaller one are those of a rejected plan.
    """

    is_old: Callable[[LateWait], bool] = lambda _: False
    min_node_count: int = 0


def wait_findings(
    waits: Sequence[LateWait], judge: WaitJudge, problem: str, is_open: Callable[[Finding], bool]
) -> list[Finding]:
    """Return the findings about the late waits of a timed run. `problem` says why its answer is worse, if it is."""
    if not (waits or problem):
        return []
    from kschedctl.diagnosis.findings.late_waits import late_wait, old_wait, slow_outcome  # few questions have any

    ranked = sorted((wait for wait in waits if wait.node_count >= judge.min_node_count), key=_rank)
    new_waits = [wait for wait in ranked if not judge.is_old(wait)]
    doubts = [late_wait(wait, new_waits) for wait in _one_of_each_kind(new_waits)]
    doubts += [slow_outcome(problem)] if problem else []
    return list(filter(is_open, doubts))[:1] or doubts[:1] or list(map(old_wait, ranked[:1]))


def _one_of_each_kind(waits: Sequence[LateWait]) -> list[LateWait]:
    """An earlier id accepts only some kinds of wait."""
    return [
        own[0] for own in group_pairs(((each.lack, each.limit, each.is_for_own_pods), each) for each in waits).values()
    ]


def _rank(wait: LateWait) -> tuple[bool, bool, float, str]:
    """Put trials last, and the next runs of CronJobs before them. Otherwise, the latest wait is first."""
    return (
        wait.trial is not None,
        wait.workload.kind == "CronJob",
        wait.deadline - wait.seconds,
        wait.trial.title if wait.trial else "",
    )
