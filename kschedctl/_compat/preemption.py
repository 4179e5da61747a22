"""`cascade` and `study` with a scheduler instead of a session."""

from __future__ import annotations

from msgspec.structs import astuple, replace

from kschedctl.scheduler.cycle.decision import Decision
from kschedctl.scheduler.cycle.schedule_one import Scheduler
from kschedctl.simulation.quota import QuotaLedger
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation import preemption
from kschedctl.whatif.evaluation import preemption_cascade as current


class ReleasedCascade(current.PreemptionCascade, frozen=True):
    """A cascade with `cut`, which is false because the simulation always runs to its end."""

    cut: bool = False


def cascade(scheduler: Scheduler, decision: Decision, *, most: int | None = None) -> ReleasedCascade:
    """Follow the victims of a preemption. The result is complete even if there are more than `most`."""
    return ReleasedCascade(*astuple(current.simulate_cascade(_session(scheduler, decision), decision)))


def study(scheduler: Scheduler, decision: Decision) -> preemption.PreemptionAnalysis:
    """Analyze a preemption decision."""
    result = preemption.analyze_preemption(_session(scheduler, decision), decision)
    return replace(result, cascade=result.cascade and ReleasedCascade(*astuple(result.cascade)))


def _session(scheduler: Scheduler, decision: Decision) -> Session:
    cluster = decision.cluster
    session = Session(list(cluster.objects), scheduler.configuration).with_scheduler(scheduler)
    others = [record for record in cluster.pods.records if record.id != decision.pod.id]
    session.cluster = cluster
    session.quotas = QuotaLedger(cluster, others)
    return session
