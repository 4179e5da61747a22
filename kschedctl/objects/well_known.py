"""Well-known Kubernetes node labels and taints."""

from __future__ import annotations

from typing import Final

HOSTNAME: Final = "kubernetes.io/hostname"
OS: Final = "kubernetes.io/os"
ARCH: Final = "kubernetes.io/arch"
INSTANCE_TYPE: Final = "node.kubernetes.io/instance-type"
ZONE: Final = "topology.kubernetes.io/zone"
REGION: Final = "topology.kubernetes.io/region"
BETA_ZONE: Final = "failure-domain.beta.kubernetes.io/zone"
BETA_REGION: Final = "failure-domain.beta.kubernetes.io/region"
TOPOLOGY_LABELS: Final = (BETA_ZONE, BETA_REGION, ZONE, REGION)
DOMAIN_NOUNS: Final = {HOSTNAME: "node", ZONE: "zone", BETA_ZONE: "zone", REGION: "region"}
"""What a topology key divides the cluster into."""
ZONE_SEPARATOR: Final = "__"
"""Separates the zones in a multi-zone PersistentVolume's label."""

CORDON_TAINT: Final = "node.kubernetes.io/unschedulable"
NOT_READY_TAINT: Final = "node.kubernetes.io/not-ready"
OUT_OF_SERVICE_TAINT: Final = "node.kubernetes.io/out-of-service"
UNREACHABLE_TAINT: Final = "node.kubernetes.io/unreachable"
TRANSIENT_TAINTS: Final = (
    "node.kubernetes.io/",
    "node.cloudprovider.kubernetes.io/",
    "ToBeDeletedByClusterAutoscaler",
    "DeletionCandidateOfClusterAutoscaler",
    "karpenter.sh/disrupt",
    "karpenter.sh/unregistered",
)
"""Key prefixes of taints that describe the state of one node, so that a new node of its pool lacks them."""

ACCEPT_RISKS: Final = "kschedctl.dev/accept-risks"
"""An annotation that lists the events whose risks `check` accepts for a workload."""

VERSION_LABELS: Final = ("helm.sh/chart", "chart", "app.kubernetes.io/version")
"""Labels that a new version of a chart changes on all its objects."""
