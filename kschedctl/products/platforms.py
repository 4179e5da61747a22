"""What managed platforms do differently."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from kschedctl.objects.pod import PodSpec
from kschedctl.products.fact import ProductFact

GKE_BIN_PACKING: Final = "gke.io/optimize-utilization-scheduler"
AUTOPILOT_ANNOTATION: Final = "autopilot.gke.io/warden-version"
FARGATE_SCHEDULER: Final = "fargate-scheduler"
EKS_COMPUTE_TYPE: Final = "eks.amazonaws.com/compute-type"
FARGATE: Final = "fargate"
"""The value of the `EKS_COMPUTE_TYPE` label and taint on a Fargate node."""


class Platform(ProductFact, frozen=True):
    """A Kubernetes distribution.

    Attributes:
        name: The value for `--platform`.
        version_marker: A substring of its API server and kubelet versions.
        node_labels: Label keys that only its nodes have.
        schedulers: The scheduler names that it serves in addition to `default-scheduler`.
        tolerates_extended_resources: Whether it enables the ExtendedResourceToleration admission plugin.
        selector_annotation: The namespace annotation that admission merges into the nodeSelector of new pods.
        default_selector_setting: The setting whose selector applies in namespaces without that annotation. An empty
            annotation turns it off.
    """

    name: str
    version_marker: str = ""
    node_labels: tuple[str, ...] = ()
    schedulers: tuple[str, ...] = ()
    tolerates_extended_resources: bool = False
    selector_annotation: str = ""
    default_selector_setting: str = ""


UNDETECTED: Final = Platform("auto")
OPENSHIFT: Final = Platform(
    "openshift",
    node_labels=("node.openshift.io/os_id",),
    selector_annotation="openshift.io/node-selector",
    default_selector_setting="spec.defaultNodeSelector of Scheduler cluster",
    source="openshift/openshift-docs 0b60d86aad: modules/nodes-pods-daemonsets-creating.adoc",
)
EKS: Final = Platform(
    "eks",
    version_marker="-eks-",
    node_labels=("eks.amazonaws.com/nodegroup", "eks.amazonaws.com/capacityType", EKS_COMPUTE_TYPE),
    schedulers=(FARGATE_SCHEDULER,),
    tolerates_extended_resources=True,
    source="awsdocs/amazon-eks-user-guide 4d52b4d0: latest/ug/clusters/platform-versions.adoc, nodes/",
)
GKE: Final = Platform(
    "gke",
    version_marker="-gke.",
    node_labels=("cloud.google.com/gke-nodepool",),
    schedulers=(GKE_BIN_PACKING, "gke.io/default-scheduler"),
    tolerates_extended_resources=True,
    source="https://cloud.google.com/kubernetes-engine/docs/concepts/cluster-autoscaler",
)
AKS: Final = Platform(
    "aks",
    node_labels=("kubernetes.azure.com/cluster", "kubernetes.azure.com/agentpool"),
    schedulers=("aks-system",),
    tolerates_extended_resources=True,
    selector_annotation="scheduler.alpha.kubernetes.io/node-selector",
    source="MicrosoftDocs/azure-aks-docs fb060abe6: articles/aks/faq.yml, use-labels.md, configure-aks-scheduler.md",
)


def is_fault_domain(labels: Mapping[str, str], zone: str) -> bool:
    """Return whether a node's zone label is no zone. Azure labels a node without one with its fault domain."""
    return zone.isdecimal() and any(key in labels for key in AKS.node_labels)


PLATFORMS: Final = {platform.name: platform for platform in (UNDETECTED, OPENSHIFT, EKS, GKE, AKS, Platform("none"))}
PLATFORM_BY_SCHEDULER: Final = {name: platform for platform in PLATFORMS.values() for name in platform.schedulers}


class LimitedPriorities(ProductFact, frozen=True):
    """PriorityClasses that a pod may use only if a ResourceQuota in its namespace selects them (`limitedResources`).

    Attributes:
        platform: The platform that limits them.
        classes: Their names.
        own_quota: The name of the quota that the platform creates for its own pods.
        own_namespaces: A shell-style pattern for each namespace that has such a quota.
    """

    platform: Platform
    classes: tuple[str, ...]
    own_quota: str
    own_namespaces: tuple[str, ...]


LIMITED_PRIORITIES: Final = (
    LimitedPriorities(
        GKE,
        ("system-cluster-critical", "system-node-critical"),
        "gcp-critical-pods",
        ("kube-system", "gke-managed-*"),
        source="istio/istio.io 00d0cab15e: content/en/docs/ambient/install/platform-prerequisites/index.md",
    ),
)


class NodeSystem(ProductFact, frozen=True):
    """An operating system that also configures the API server. Its users can change these defaults.

    Attributes:
        name: The first word of `status.nodeInfo.osImage` on its nodes.
        security_level: The Pod Security level of a namespace that has no label for it.
        exempt_namespaces: The namespaces to which that level does not apply.
    """

    name: str
    security_level: str
    exempt_namespaces: tuple[str, ...]


NODE_SYSTEMS: Final = (
    NodeSystem(
        "Talos",
        "baseline",
        ("kube-system",),
        source="https://docs.siderolabs.com/kubernetes-guides/security/pod-security",
    ),
)


def node_system(os_image: str) -> NodeSystem | None:
    """Return the row for a node's image, such as `Talos (v1.12.6)`."""
    return next((row for row in NODE_SYSTEMS if row.name == os_image.partition(" ")[0]), None)


class ServerlessPods(ProductFact, frozen=True):
    """A service that starts a node for each pod.

    Attributes:
        name: Its name in reports.
        scheduler: The `schedulerName` of its pods.
        sizes: The smallest and largest node, by resource. The steps in between affect only the price.
        reserved: What it adds to a pod's requests before it picks a size.
        unsupported_fields: The fields of a pod, its containers, ports and security contexts that it refuses.
        unsupported_drivers: The storage provisioners whose volumes it cannot mount.
        labels: The labels of its nodes that a pod can select.
    """

    name: str
    scheduler: str
    sizes: Mapping[str, tuple[str, str]]
    reserved: Mapping[str, str]
    unsupported_fields: tuple[str, ...]
    unsupported_drivers: tuple[str, ...]
    labels: Mapping[str, str]


EKS_FARGATE: Final = ServerlessPods(
    "Fargate",
    FARGATE_SCHEDULER,
    {"cpu": ("250m", "16"), "memory": ("512Mi", "120Gi"), "ephemeral-storage": ("20Gi", "175Gi")},
    {"memory": "256Mi"},
    ("hostNetwork", "hostPort", "privileged"),
    ("ebs.csi.aws.com", "kubernetes.io/aws-ebs"),
    {EKS_COMPUTE_TYPE: FARGATE, "kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64"},
    source="awsdocs/amazon-eks-user-guide 4d52b4d0: latest/ug/nodes/fargate.adoc and fargate-pod-configuration.adoc",
)


class SystemNamespaces(ProductFact, frozen=True):
    """The namespaces that a platform reserves for its own components."""

    prefix: str


SYSTEM_NAMESPACES: Final = (
    SystemNamespaces("kube-", source="https://kubernetes.io/docs/concepts/overview/working-with-objects/namespaces/"),
    SystemNamespaces(
        "openshift-", source="openshift/openshift-docs 0955f0fe9d: applications/projects/working-with-projects.adoc"
    ),
)


def is_system_component(namespace: str, spec: PodSpec) -> bool:
    """Return whether a pod is part of the platform, by its namespace or its PriorityClass."""
    is_critical = spec.priority_class_name.startswith("system-")
    return is_critical or any(namespace.startswith(row.prefix) for row in SYSTEM_NAMESPACES)
