"""The caveat for results that leave out the preemptions of deferred resizes."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from kschedctl.objects.phrases import names_text
from kschedctl.reports.model import Caveat, ClusterSummary
from kschedctl.simulation.session import Session

RESIZE_PREEMPTS: Final = "resize-preempts"


def resize_caveats(session: Session) -> list[Caveat]:
    """Return a caveat if the deferred resize of a running pod is about to preempt other pods."""
    cluster, mark = session.cluster, session.cluster.mark()
    running = (pod for pod in session.deferred_resizes if cluster.pods.node[pod.id] >= 0)
    names = [pod.full_name for pod in running if session.scheduler.decide(pod, cluster).makes_room]
    cluster.undo_to(mark)
    if not names:
        return []
    text = (
        f"resizing {names_text(names)} will preempt pods, which this result does not include "
        f"(kschedctl preempt {names[0]})"
    )
    return [Caveat(code=RESIZE_PREEMPTS, message=text, may_change_answer=True)]


def without_resize_caveat(summary: ClusterSummary) -> ClusterSummary:
    """Remove the caveat from a report that includes those preemptions."""
    return replace(summary, caveats=[c for c in summary.caveats if c.code != RESIZE_PREEMPTS])
