"""Report on a pod that is blocked by its own workload's previous revision."""

from __future__ import annotations

from kschedctl.diagnosis.causes.base import BlockCause
from kschedctl.diagnosis.causes.changes.rollouts import OldPods
from kschedctl.reports.explain.model import Predecessors


def predecessors_report(cause: BlockCause) -> Predecessors | None:
    """Describe the old pods that a cause names, and their workload's update limits."""
    old = next((remark for remark in cause.facts() if isinstance(remark, OldPods)), None)
    if old is None:
        return None
    return Predecessors(
        kind=old.workload.kind,
        name=old.workload.name,
        pods=old.pods,
        node=old.node,
        terminating=old.are_terminating,
        replicas=old.replicas,
        max_surge=old.max_surge,
        max_unavailable=old.max_unavailable,
    )
