"""The caveat for an input that has Karpenter's nodes but not its NodePools."""

from __future__ import annotations

from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.reports.caveats.missing_kinds import Gaps
from kschedctl.reports.model import Caveat
from kschedctl.simulation.session import Session


def missing_node_pools_caveat(session: Session, gaps: Gaps) -> Caveat | None:
    """Return the caveat for a report with unschedulable pods, if it applies."""
    cluster, gap = session.cluster, gaps.get(NodePool)
    if gap is not None and (gap.text or gap.reason == "OtherVersion"):
        cause = (
            f"its NodePools were not read: {gap.text or gap.detail or 'only karpenter.sh/v1 is supported'}"
        )
    elif cluster.objects.all(NodePool) or not any(
        NODE_POOL in node.metadata.labels for node in cluster.nodes.objects
    ):
        return None
    elif gap is not None:
        cause = f"its NodePools could not be read: {gap.reason} (see snapshot rbac)"
    else:
        cause = "the input has no NodePool (kubectl get nodepools)"
    message = f"Karpenter may add nodes, but {cause}"
    return Caveat(code="scale-up-unknown", message=message, may_change_answer=session.autoscaling.enabled)
