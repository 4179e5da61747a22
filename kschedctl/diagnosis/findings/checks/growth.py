"""The doubt about a growth of replicas that does not stand for the cluster."""

from __future__ import annotations

from kschedctl.diagnosis.findings.finding import Excuse, Weight
from kschedctl.diagnosis.findings.registry import register
from kschedctl.simulation.stages import Stage

GROWTH_COVERS_LITTLE = register(
    "growth-covers-little",
    Stage.SCHEDULE,
    Weight.UNKNOWN,
    "The workloads that grow have under half of the cpu requests, and a pool's requests cannot grow as much.",
    "few of the requests grow",
    "Plan with the room of each pool (requestGrowth in JSON)",
    can_change="yes",
    excuse=Excuse.SHARED,
)
