"""The Warnings of node autoscalers that say nothing about new nodes. Every other Warning counts as a failure."""

from __future__ import annotations

import re
from typing import Final

from kschedctl.products.fact import ProductFact


class AutoscalerEvents(ProductFact, frozen=True):
    """An autoscaler's reporting component, and a pattern for its reasons that are not about launching nodes."""

    component: str
    unrelated: str


AUTOSCALER_EVENTS: Final = (
    AutoscalerEvents(
        "karpenter",
        "Disrupt|Drain|Terminat|Repair|Consistency|TaintMissing|Interrupt|Instance(Stopping|Unhealthy)",
        source="kubernetes-sigs/karpenter v1.15.2: pkg/events/reason.go; the AWS provider's interruption/events",
    ),
    AutoscalerEvents(
        "cluster-autoscaler",
        "ScaleDown|Cleanup|DeleteUnregistered|PriorityConfigMap",
        source="sigs.k8s.io/cluster-autoscaler v0.0.0-k8s.v1.37.0: pkg/core/, pkg/utils/taints/, pkg/expander/",
    ),
)
AUTOSCALER_COMPONENTS: Final = tuple(row.component for row in AUTOSCALER_EVENTS)


def may_concern_new_nodes(reason: str) -> bool:
    """Return whether an autoscaler's Warning is not known to be about something else."""
    return not any(re.search(row.unrelated, reason) for row in AUTOSCALER_EVENTS)
