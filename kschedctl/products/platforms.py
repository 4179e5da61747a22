"""What managed platforms do differently."""

from __future__ import annotations

from typing import Final

from msgspec import Struct

GKE_BIN_PACKING: Final = "gke.io/optimize-utilization-scheduler"
AUTOPILOT_ANNOTATION: Final = "autopilot.gke.io/warden-version"
FARGATE_SCHEDULER: Final = "fargate-scheduler"
EKS_COMPUTE_TYPE: Final = "eks.amazonaws.com/compute-type"
FARGATE: Final = "fargate"
"""The value of the `EKS_COMPUTE_TYPE` label and taint on a Fargate node."""


class Platform(Struct, frozen=True):
    """A Kubernetes distribution.

    Attributes:
        name: The value for `--platform`.
        version_marker: A substring of its API server and kubelet versions.
        node_labels: Label keys that only its nodes have.
        schedulers: The scheduler names that it serves in addition to `default-scheduler`.
        tolerates_extended_resources: Whether it enables the ExtendedResourceToleration admission plugin.
        selector_annotation: The namespace annotation that admission merges into the nodeSelector of new pods.
    """

    name: str
    version_marker: str = ""
    node_labels: tuple[str, ...] = ()
    schedulers: tuple[str, ...] = ()
    tolerates_extended_resources: bool = False
    selector_annotation: str = ""


UNDETECTED: Final = Platform("auto")
OPENSHIFT: Final = Platform(
    "openshift", node_labels=("node.openshift.io/os_id",), selector_annotation="openshift.io/node-selector"
)
EKS: Final = Platform(
    "eks",
    version_marker="-eks-",
    node_labels=("eks.amazonaws.com/nodegroup", "eks.amazonaws.com/capacityType", EKS_COMPUTE_TYPE),
    schedulers=(FARGATE_SCHEDULER,),
    tolerates_extended_resources=True,
)
GKE: Final = Platform(
    "gke",
    version_marker="-gke.",
    node_labels=("cloud.google.com/gke-nodepool",),
    schedulers=(GKE_BIN_PACKING, "gke.io/default-scheduler"),
    tolerates_extended_resources=True,
)
AKS: Final = Platform(
    "aks",
    node_labels=("kubernetes.azure.com/cluster", "kubernetes.azure.com/agentpool"),
    schedulers=("aks-system",),
    tolerates_extended_resources=True,
    selector_annotation="scheduler.alpha.kubernetes.io/node-selector",
)
PLATFORMS: Final = {p.name: p for p in (UNDETECTED, OPENSHIFT, EKS, GKE, AKS, Platform("none"))}
PLATFORM_BY_SCHEDULER: Final = {name: p for p in PLATFORMS.values() for name in p.schedulers}
