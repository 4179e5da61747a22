"""`cascade` and `study` with a scheduler instead of a session."""

from __future__ import annotations

from msgspec.structs import astuple, replace

from kschedctl.scheduling.cycle import Scheduler
from kschedctl.scheduling.decision import Decision
from kschedctl.simulation.quota import QuotaLedger
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation import cascade as current
from kschedctl.whatif.evaluation import preemption


class ReleasedCascade(current.Cascade, frozen=True):
    """A cascade with `cut`, which is false because the simulation always runs to its end."""

    cut: bool = False


def cascade(scheduler: Scheduler, decision: Decision, *, most: int | None = None) -> ReleasedCascade:
    """Follow the victims of a preemption. The result is complete even if there are more than `most`."""
    return ReleasedCascade(*astuple(current.cascade(_session(scheduler, decision), decision)))


def study(scheduler: Scheduler, decision: Decision) -> preemption.PreemptionStudy:
    """Analyze a preemption decision."""
    result = preemption.study(_session(scheduler, decision), decision)
    return replace(result, cascade=result.cascade and ReleasedCascade(*astuple(result.cascade)))


def _session(scheduler: Scheduler, decision: Decision) -> Session:
    cluster = decision.cluster
    session = Session(list(cluster.objects), scheduler.configuration).with_scheduler(scheduler)
    others = [record for record in cluster.pods.records if record.id != decision.pod.id]
    session.cluster, session.quotas = cluster, QuotaLedger(cluster, others)
    return session
