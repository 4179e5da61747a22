"""The findings about all pods of a workload together. They need trials, so the operations produce them."""

from __future__ import annotations

from kschedctl.diagnosis.findings.finding import Excuse, Weight
from kschedctl.diagnosis.findings.registry import register
from kschedctl.simulation.stages import Stage

UNEVEN_SPREAD = register(
    "uneven-spread",
    Stage.SCHEDULE,
    Weight.NOTE,
    "Pods exceed their own maxSkew, also after a rollout, or crowd into one node or zone.",
)
REPLICAS_END_TOGETHER = register(
    "replicas-end-together",
    Stage.SCHEDULE,
    Weight.NOTE,
    "An install or update newly leaves all replicas on one node or in one zone.",
    "the replicas of {} end up together",
)
REPLICAS_DO_NOT_FIT = register(
    "replicas-do-not-fit",
    Stage.SCHEDULE,
    Weight.BLOCKER,
    "In `explain` or `preempt`, a pod fits alone, but not with the other pods in question. In `explain`, also if they "
    "fit only by preemption. It is an unknown if they cannot be simulated together.",
    "not all replicas of {} fit",
    "Lower the replicas, or make room for them",
    excuse=Excuse.SHARED,
)
