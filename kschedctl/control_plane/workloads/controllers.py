"""Classification of pods by controller, which determines whether an evicted pod is recreated."""

from __future__ import annotations

from typing import Final

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.objects.pod import Pod

MIRROR_ANNOTATION: Final = "kubernetes.io/config.mirror"


def is_static_pod(pod: Pod | AdmittedPod) -> bool:
    """Return whether this is the mirror pod of a static pod."""
    owner = pod.metadata.controller
    return MIRROR_ANNOTATION in pod.metadata.annotations or (owner is not None and owner.kind == "Node")


def is_daemon_set_pod(pod: Pod | AdmittedPod) -> bool:
    """Return whether a DaemonSet controls the pod."""
    owner = pod.metadata.controller
    return owner is not None and owner.kind == "DaemonSet"


def is_recreated(pod: Pod | AdmittedPod) -> bool:
    """Return whether a controller would create a replacement that can run on another node."""
    return pod.metadata.controller is not None and not is_daemon_set_pod(pod) and not is_static_pod(pod)
