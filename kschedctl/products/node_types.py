"""What follows from a node's type: the resources that each platform reserves, its labels and its architecture."""

from __future__ import annotations

import re
from math import inf
from typing import Final

from kschedctl.products.fact import ProductFact

Tiers = tuple[tuple[float, float], ...]
"""The size of each tier, and the fraction of it that is reserved."""


class NodeReservation(ProductFact, frozen=True):
    """What a platform keeps from pods, in millicores and MiB. Of two rules for memory, the lower result applies.

    Attributes:
        cpu: The reservation by CPU.
        memory: The reservation by memory, if any.
        memory_by_pods: A fixed amount and an amount for each pod slot, if any.
        eviction_memory: The hard eviction threshold.
        pool_sets_pod_limit: Whether the pod limit is a setting of the pool, whatever its node type.
    """

    cpu: Tiers
    memory: Tiers = ()
    memory_by_pods: tuple[int, int] | None = None
    eviction_memory: int = 100
    pool_sets_pod_limit: bool = True


_CPU_TIERS: Final = ((1000, 0.06), (1000, 0.01), (2000, 0.005), (inf, 0.0025))
RESERVATIONS: Final = {
    "eks": NodeReservation(
        _CPU_TIERS,
        memory_by_pods=(255, 11),
        pool_sets_pod_limit=False,
        source="aws/karpenter-provider-aws v1.14.1: pkg/providers/instancetype/types.go",
    ),
    "gke": NodeReservation(
        _CPU_TIERS,
        memory=((4096, 0.25), (4096, 0.2), (8192, 0.1), (114_688, 0.06), (inf, 0.02)),
        source="https://cloud.google.com/kubernetes-engine/docs/concepts/plan-node-sizes",
    ),
    "aks": NodeReservation(
        ((1000, 0.06), (1000, 0.04), (2000, 0.02), (inf, 0.01)),
        memory=((inf, 0.25),),
        memory_by_pods=(50, 20),
        source="MicrosoftDocs/azure-aks-docs 11fb7fb821: articles/aks/node-resource-reservations.md",
    ),
}


class MachineNames(ProductFact, frozen=True):
    """Patterns for the start of the label keys that describe a machine, and of the names of Arm types."""

    labels: str
    arm_types: str = ""


MACHINE_NAMES: Final = (
    MachineNames(
        r"((beta|node)\.)?kubernetes\.io/(arch|instance-type)$",
        source="https://kubernetes.io/docs/reference/labels-annotations-taints/",
    ),
    MachineNames(
        r"(karpenter\.k8s\.aws|eks\.amazonaws\.com)/instance-|k8s\.amazonaws\.com/accelerator",
        r"(a1|[a-z]+\d+g[a-z]*)\.",
        source="https://docs.aws.amazon.com/ec2/latest/instancetypes/instance-type-names.html",
    ),
    MachineNames(
        r"cloud\.google\.com/(machine-family|gke-accelerator)",
        r"(t2a|c4a|n4a)-",
        source="https://cloud.google.com/compute/docs/instances/arm-on-compute",
    ),
    MachineNames(
        r"(karpenter|kubernetes)\.azure\.com/(sku-|accelerator)",
        r"Standard_[A-Z]+\d+p",
        source="MicrosoftDocs/azure-compute-docs 006d1a97ca: articles/virtual-machines/vm-naming-conventions.md",
    ),
    MachineNames(r"nvidia\.com/", source="NVIDIA/k8s-device-plugin v0.20.0: README.md"),
    MachineNames(
        r"feature\.node\.kubernetes\.io/(cpu|pci)-",
        source="kubernetes-sigs/node-feature-discovery 03ea5cd01c: docs/usage/features.md",
    ),
)


def is_machine_label(key: str) -> bool:
    """Return whether a node label describes the machine, and not the pool."""
    return any(re.match(row.labels, key) for row in MACHINE_NAMES)


def architecture_of(type_name: str) -> str:
    """Return the architecture that the name of a node type suggests."""
    return "arm64" if any(row.arm_types and re.match(row.arm_types, type_name) for row in MACHINE_NAMES) else "amd64"
