"""The caveat for an input that has Karpenter's nodes but not its NodePools."""

from __future__ import annotations

from kschedctl.objects.karpenter import NodePool
from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.reports.model import Caveat
from kschedctl.simulation.session import Session


def missing_node_pools_caveat(session: Session) -> Caveat | None:
    """Return the caveat for a report with unschedulable pods, if it applies."""
    cluster = session.cluster
    if cluster.objects.all(NodePool) or not any(
        NODE_POOL in node.metadata.labels for node in cluster.nodes.objects
    ):
        return None
    message = "Karpenter may add nodes, but the input has no NodePool (kubectl get nodepools)"
    return Caveat(code="scale-up-unknown", message=message, may_change_answer=session.autoscaling.enabled)
