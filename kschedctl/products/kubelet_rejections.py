"""What the reason for which a kubelet rejects a pod means, and what to do about it.

The reasons are from admissionRejectionReasons in Kubernetes' pkg/kubelet, and from its CPU manager.
"""

from __future__ import annotations

from typing import Final, NamedTuple


class RejectionMeaning(NamedTuple):
    """The cause as a clause about a workload, and the step."""

    cause: str
    next_step: str


_OTHER_OS: Final = RejectionMeaning(
    "its pods go to a node with another operating system", "Add the nodeSelector kubernetes.io/os to the pod template"
)
KUBELET_REJECTIONS: Final = {
    "SysctlForbidden": RejectionMeaning(
        "the kubelet forbids a sysctl that its pods set",
        "Remove the sysctl from securityContext.sysctls, or run the pods on nodes whose kubelet lists it in "
        "allowedUnsafeSysctls. Only namespaced sysctls, such as net.*, can be listed",
    ),
    "AppArmor": RejectionMeaning(
        "its node cannot enforce its AppArmor profile",
        "Run the pods on nodes that have AppArmor enabled and the profile loaded, or remove the profile",
    ),
    "SupplementalGroupsPolicyNotSupported": RejectionMeaning(
        "its node's container runtime does not support supplementalGroupsPolicy: Strict",
        "Run the pods on nodes with status.features.supplementalGroupsPolicy: true, or remove that policy",
    ),
    "PodLevelResourcesNotSupported": RejectionMeaning(
        "its node does not support pod-level resources", "Move spec.resources to the containers"
    ),
    "InitContainerRestartPolicyForbidden": RejectionMeaning(
        "its node does not support sidecar containers", "Upgrade that kubelet, or make the sidecar a regular container"
    ),
    "PodFeatureUnsupported": RejectionMeaning(
        "its node lacks a feature that its pods use", "Upgrade that kubelet, or enable the feature in it"
    ),
    "PodOSNotSupported": _OTHER_OS,
    "PodOSSelectorNodeLabelDoesNotMatch": _OTHER_OS,
    "TopologyAffinityError": RejectionMeaning(
        "the kubelet cannot align its resources on NUMA nodes, which the scheduler does not see",
        "Lower the requests to fit one NUMA node, or use nodes with a less strict topologyManagerPolicy",
    ),
    "SMTAlignmentError": RejectionMeaning(
        "the kubelet assigns only whole physical cores",
        "Request a multiple of the node's threads per core, and check that enough whole cores are free",
    ),
    "UnexpectedAdmissionError": RejectionMeaning(
        "the kubelet cannot allocate its devices, CPUs or memory",
        "Check the device plugin and the kubelet's log on the node of the failed pods",
    ),
    "VolumeAttachmentLimitExceeded": RejectionMeaning(
        "its node can attach no more volumes", "Make the CSI driver report the node's real limit in the CSINode"
    ),
}
