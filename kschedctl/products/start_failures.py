"""What the recorded failure of a bound pod means, and what to do about it."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final, NamedTuple

_MOVE: Final = "Cordon the node, delete the pod so that it is recreated elsewhere, and uncordon the node"
_ATTACHED_ELSEWHERE: Final = (
    "Multi-Attach|Waiting for detach|Volume is already (exclusively attached|used by)|VolumeInUse"
)
_THROTTLED_PULL: Final = "pull QPS exceeded|toomanyrequests|Too Many Requests|rate limit"
"""The words of the kubelet's throttledImageService, and a registry's TOOMANYREQUESTS or HTTP status 429."""
_ATTACHMENTS: Final = "kubectl get volumeattachments"
_PODS_ON_NODE: Final = "kubectl get pods -A --field-selector spec.nodeName={node}"


class StartFailure(NamedTuple):
    """A pattern for `reason: message`, the cause as a clause, the step, and any command for it."""

    pattern: str
    cause: str
    next_step: str
    command: str = ""


_START_FAILURES: Final = (
    StartFailure(
        r"^FailedAttachVolume.*((Request|Rate) ?Limit ?Exceeded|TooManyRequests|Throttl)",  # kubernetes#76079
        "the cloud throttles the requests to attach the volume",
        "Wait for the retry. If that lasts, find what else calls the cloud's API, or ask for a higher rate limit",
    ),
    StartFailure(
        # OpenStack's words are those of Nova's TooManyDiskDevices.
        r"^FailedAttachVolume.*(ResourceExhausted|LimitExceeded|max(imum)? (allowed )?number of (?!attempts))",
        "the node can attach no more volumes, although the limit that its CSI driver reports allows this one",
        f"{_MOVE}. To prevent it, make the CSI driver report a lower limit (allocatable.count in the CSINode): "
        "boot disks and other devices may use attachment slots",
    ),
    StartFailure(
        f"^FailedAttachVolume.*({_ATTACHED_ELSEWHERE})",
        "the volume is still attached to another node",
        "Find that node in the VolumeAttachments, and stop the pod that uses the volume there. Do not "
        "force a detach while that pod may write",
        _ATTACHMENTS,
    ),
    StartFailure(
        r"not found in the list of registered CSI drivers|CSINode \S+ does not contain driver",
        "the volume's CSI driver is not registered on the node",
        "Get the driver's DaemonSet pod running on that node: check its tolerations, nodeSelector and logs",
        _PODS_ON_NODE,
    ),
    StartFailure(
        r"^FailedAttachVolume",
        "the volume cannot be attached to the node",
        "Check the error in its VolumeAttachment and the CSI controller's logs",
        _ATTACHMENTS,
    ),
    StartFailure(
        r"^FailedMount.*((secret|configmap)s? \S+ not found|non-existent (secret|config) key)",
        "a Secret or ConfigMap that the pod mounts is missing or lacks a key",
        "Create what the message names in the pod's namespace, or correct the volume. The kubelet then retries",
    ),
    StartFailure(
        r"^FailedMount.*hostPath type check failed",
        "the node lacks the pod's hostPath",
        "Create that path on the node, or limit the pod to nodes that have it",
    ),
    StartFailure(
        r"^Failed(Mount|MapVolume)",
        "a volume cannot be mounted on the node",
        "Check the volume that the message names, and the logs of its CSI driver on that node. Keep the PVC",
    ),
    StartFailure(
        r"^VolumePermissionChangeInProgress",  # Kubernetes: pkg/volume/volume_linux.go
        "the kubelet is giving each file of a volume to the pod's fsGroup",
        "Wait until it has finished. To skip that next time, set securityContext.fsGroupChangePolicy: OnRootMismatch",
    ),
    StartFailure(
        r"^Pulling:",
        "the kubelet has begun to pull its image, but has not started its containers",
        "Check the size of the image, and the node's connection to the registry",
    ),
    StartFailure(
        # The second line has the words of Azure CNI (errNoAvailableAddresses), Azure CNS and Calico
        # (IPAMAssignments.PartialFulfillmentError).
        r"^FailedCreatePodSandBox.*(assign an IP|allocate (an )?IP|no (available )?IP|range is full"
        r"|No available addresses|not enough IPs|Assigned 0 out of \d+ requested IP)",
        "the network plugin has no IP address for the pod",
        f"Free or add addresses in the node's subnet or pod CIDR. If other nodes have some: {_MOVE.lower()}",
    ),
    StartFailure(
        r"^FailedCreatePodSandBox.*(no runtime for|RuntimeHandler \S+ not supported)",
        "the node's container runtime lacks the handler of the pod's RuntimeClass",
        "Install that handler, or set scheduling.nodeSelector in the RuntimeClass to nodes that have it",
    ),
    StartFailure(
        r"^NetworkNotReady|^FailedCreatePodSandBox.*(network|cni)",
        "the node's network plugin cannot set up the pod",
        "Check the CNI plugin's pod on that node and its logs",
        _PODS_ON_NODE,
    ),
    StartFailure(
        r"^FailedCreatePodSandBox",
        "the node cannot create the pod's sandbox",
        f"Check the container runtime on that node. If other nodes work: {_MOVE.lower()}",
    ),
)


@lru_cache(maxsize=256)  # the replicas of a workload fail with the same words
def start_failure_of(reason: str, message: str) -> StartFailure | None:
    """Classify a record, if it is about attaching, mounting, the sandbox or a slow pull."""
    text = f"{reason}: {message}"
    return next((row for row in _START_FAILURES if re.search(row.pattern, text, re.IGNORECASE | re.DOTALL)), None)


def is_attached_elsewhere(reason: str, message: str) -> bool:
    """Return whether a record can mean that another node has the volume. A redacted one has no message."""
    return reason == "FailedAttachVolume" and (not message or bool(re.search(_ATTACHED_ELSEWHERE, message)))


def is_throttled_pull(reason: str, message: str) -> bool:
    """Return whether an image pull has failed only on a rate limit, so that the kubelet's next attempt may work."""
    is_pull = reason in ("ErrImagePull", "ImagePullBackOff")
    return is_pull and bool(re.search(_THROTTLED_PULL, message, re.IGNORECASE))


def named_volume_users(message: str) -> list[str]:
    """Return the pods that a Multi-Attach error names, if it names all that use the volume."""
    match = re.search(r"Volume is already used by pod\(s\) ([\w.-]+(?:, [\w.-]+)*)$", message)
    return match[1].split(", ") if match else []
