"""What follows from a node's type: the resources that each platform reserves, its labels and its architecture."""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import cache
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
        pod_limit_range: Otherwise, the lowest and the highest limit that a type can have.
        cpu_by_type: The types for which a fixed amount replaces `cpu`.
        later_memory_by_pods: A Kubernetes version, and the `memory_by_pods` of the pools that are created from it on.
    """

    cpu: Tiers
    memory: Tiers = ()
    memory_by_pods: tuple[int, int] | None = None
    eviction_memory: int = 100
    pool_sets_pod_limit: bool = True
    pod_limit_range: tuple[int, int] | None = None
    cpu_by_type: Mapping[str, int] = {}
    later_memory_by_pods: tuple[tuple[int, int], tuple[int, int]] | None = None


_CPU_TIERS: Final = ((1000, 0.06), (1000, 0.01), (2000, 0.005), (inf, 0.0025))
RESERVATIONS: Final = {
    "eks": NodeReservation(
        _CPU_TIERS,
        memory_by_pods=(255, 11),
        pool_sets_pod_limit=False,
        pod_limit_range=(4, 737),
        source="aws/karpenter-provider-aws v1.14.1: pkg/providers/instancetype/types.go",
    ),
    "gke": NodeReservation(
        _CPU_TIERS,
        memory=((4096, 0.25), (4096, 0.2), (8192, 0.1), (114_688, 0.06), (inf, 0.02)),
        cpu_by_type={"e2-micro": 1060, "e2-small": 1060, "e2-medium": 1060},
        later_memory_by_pods=((1, 37), (500, 15)),
        source="https://cloud.google.com/kubernetes-engine/docs/concepts/plan-node-sizes",
    ),
    "aks": NodeReservation(
        ((1000, 0.06), (1000, 0.04), (2000, 0.02), (inf, 0.01)),
        memory=((inf, 0.25),),
        memory_by_pods=(50, 20),
        source="MicrosoftDocs/azure-aks-docs 11fb7fb821: articles/aks/node-resource-reservations.md",
    ),
}


class PodLimitCap(ProductFact, frozen=True):
    """The highest pod limit in one kind of pool, whatever the node type allows.

    Attributes:
        label: The label of its nodes.
        value: The value of that label. Empty if it may be any.
        limits: Numbers of CPUs, each with the limit for the types that have fewer.
    """

    label: str
    value: str
    limits: tuple[tuple[float, int], ...]


POD_LIMIT_CAPS: Final = (
    PodLimitCap(
        "eks.amazonaws.com/nodegroup",
        "",
        ((30, 110), (inf, 250)),
        source="awsdocs/amazon-eks-user-guide 4d52b4d0: latest/ug/nodes/create-managed-node-group.adoc",
    ),
    PodLimitCap(
        "eks.amazonaws.com/compute-type",
        "auto",
        ((inf, 110),),
        source="awsdocs/amazon-eks-user-guide 4d52b4d0: latest/ug/nodes/choosing-instance-type.adoc",
    ),
)


class MachineNames(ProductFact, frozen=True):
    """The labels that describe a machine, and what the name of its type says.

    Attributes:
        labels: A pattern for the start of their keys.
        arm_types: A pattern for the start of the names of Arm types.
        from_type_name: By label key, a pattern for the part of the type's name that is its value.
        device: The resource without which a node has none of these labels, if any.
        is_same_on_all_types: Whether every type with that device has the same values.
    """

    labels: str
    arm_types: str = ""
    from_type_name: Mapping[str, str] = {}
    device: str = ""
    is_same_on_all_types: bool = False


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
        {"cloud.google.com/machine-family": r"[a-z0-9]+(?=-)"},
        source="https://cloud.google.com/compute/docs/instances/arm-on-compute",
    ),
    MachineNames(
        r"(karpenter|kubernetes)\.azure\.com/(sku-|accelerator)",
        r"Standard_[A-Z]+\d+p",
        source="MicrosoftDocs/azure-compute-docs 006d1a97ca: articles/virtual-machines/vm-naming-conventions.md",
    ),
    MachineNames(
        r"nvidia\.com/(gpu\.(?!present|deploy\.|workload\.)|mig-|mig\.capable)",
        device="nvidia.com/gpu",
        source="NVIDIA/k8s-device-plugin v0.20.0: README.md",
    ),
    MachineNames(
        r"nvidia\.com/",
        device="nvidia.com/gpu",
        is_same_on_all_types=True,
        source="awslabs/amazon-eks-ami 81fec2e8: nodeadm/internal/kubelet/config.go",
    ),
    MachineNames(
        r"feature\.node\.kubernetes\.io/(cpu|pci)-",
        source="kubernetes-sigs/node-feature-discovery 03ea5cd01c: docs/usage/features.md",
    ),
)


class SizeLabels(ProductFact, frozen=True):
    """The labels whose values differ between the sizes of one family of types. `keys` is a pattern for whole keys."""

    keys: str


SIZE_LABELS: Final = (
    SizeLabels(
        r"(beta|node)\.kubernetes\.io/instance-type",
        source="https://kubernetes.io/docs/reference/labels-annotations-taints/",
    ),
    SizeLabels(
        r"karpenter\.k8s\.aws/instance-(size|cpu|memory)",
        source="aws/karpenter-provider-aws v1.14.1: pkg/providers/instancetype/types.go",
    ),
    SizeLabels(
        r"eks\.amazonaws\.com/instance-(size|cpu|memory)",
        source="awsdocs/amazon-eks-user-guide 01385604: latest/ug/automode/create-node-pool.adoc",
    ),
    SizeLabels(
        r"(karpenter|kubernetes)\.azure\.com/sku-(name|cpu|memory)",
        source="Azure/karpenter-provider-azure 00ae1126: pkg/apis/v1beta1/labels.go",
    ),
)


def is_size_label(key: str) -> bool:
    """Return whether a larger node would have another value of a label."""
    return any(re.fullmatch(row.keys, key) for row in SIZE_LABELS)


def pod_limit_cap(labels: Mapping[str, str], cpus: float) -> int | None:
    """Return the highest pod limit that the pool of a node with these labels gives to a type, if it has one."""
    for cap in POD_LIMIT_CAPS:
        if cap.label in labels and cap.value in ("", labels[cap.label]):
            return next(limit for max_cpus, limit in cap.limits if cpus < max_cpus)
    return None


@cache
def machine_label_row(key: str) -> MachineNames | None:
    """Return the first row that covers a label key."""
    return next((row for row in MACHINE_NAMES if re.match(row.labels, key)), None)


def is_machine_label(key: str) -> bool:
    """Return whether a node label describes the machine, and not the pool."""
    return machine_label_row(key) is not None


def architecture_of(type_name: str) -> str:
    """Return the architecture that the name of a node type suggests."""
    return "arm64" if any(row.arm_types and re.match(row.arm_types, type_name) for row in MACHINE_NAMES) else "amd64"
