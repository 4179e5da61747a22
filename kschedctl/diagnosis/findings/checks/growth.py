"""Checks for a growth of replicas that does not stand for the cluster, or for the percentage that was asked."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.diagnosis.findings.finding import Excuse, Finding, Prominence, Weight
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import SettledCluster
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import plural
from kschedctl.simulation.stages import Stage

GROWTH_COVERS_LITTLE = register(
    "growth-covers-little",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The workloads that grow have under half of the cpu requests, and a pool's requests cannot grow as much.",
    "few of the requests grow",
    "Plan with the CAN GROW of each pool (canGrow in JSON)",
    can_change="yes",
    excuse=Excuse.SHARED,
)
GROWTH_ROUNDED_UP = register(
    "growth-rounded-up",
    Stage.APPLY,
    Weight.NOTE,
    "Whole replicas add over three points more than the asked percentage to a pool's growing workloads.",
    prominence=Prominence.WITH_RESULT,
)


@runs_on(SettledCluster)
def rounded_growth(settled: SettledCluster) -> Iterator[Finding]:
    """Say how much growth was simulated in the worst pool, if that is clearly more than was asked."""
    overshoots = settled.result.api_state.overshoots
    for asked, own in group_pairs((overshoot.asked, overshoot) for overshoot in overshoots).items():
        worst = own[0]
        place = f" in pool {worst.pool}" if worst.pool else ""
        yield GROWTH_ROUNDED_UP.finding(
            f"pods are whole, so {asked:g}% adds {plural(worst.pods, 'pod')}, "
            f"which is {worst.simulated:.0f}% more {worst.resource}{place}"
        )
