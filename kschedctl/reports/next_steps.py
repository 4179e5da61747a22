"""General next steps for failures that have no fix verified by simulation."""

from __future__ import annotations

from types import MappingProxyType
from typing import Final

FAILURE_ADVICE: Final = (
    "Check the spare capacity, spread constraints and volumes of the pods that cannot be rescheduled. "
    "For verified fixes, use the same inputs and --fail-mode with: "
    "kschedctl simulate --fail-domain topology.kubernetes.io/zone=ZONE (or kubernetes.io/hostname=NODE)"
)

ADVICE_BY_RULE: Final = MappingProxyType(
    {
        "headroom": "Add nodes or lower requests to restore the headroom",
        "survives": FAILURE_ADVICE,
        "drainable": "To see fixes for a blocked drain: kschedctl drain NODE",
        "no-preemption": "Add nodes before the release, or check that its pods need their PriorityClass",
        "on-nodes": "Restrict the workload to the expected nodes with a nodeSelector or node affinity",
        "spread": "Check the workload's topologySpreadConstraints, and that each domain has free capacity",
        "nodes-needed": "Check the release's replicas and requests, or allow more nodes in the scenario",
        "cost": "Check the release's replicas and requests, or allow a higher cost in the scenario",
        "no-unread": "Describe the pod templates of these kinds with --pod-templates",
        "served": "Move the manifests to an API version that the cluster serves",
        "upgradable": "To see the steps and fixes: kschedctl drain -l POOL --replace",
    }
)
"""Next steps for failed gate expectations."""
