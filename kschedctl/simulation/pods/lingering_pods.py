"""The cautious way for a pod that a simulation removes: it keeps its capacity, or its controller creates it again."""

from __future__ import annotations

from enum import Flag, auto
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.workloads.controllers import MIRROR_ANNOTATION
from kschedctl.objects.meta import Condition, ObjectMeta, OwnerReference
from kschedctl.objects.pod import Pod, PodStatus

_STAND_IN: Final = "kschedctl-stand-in"
_END_OF_GRACE: Final = "2200-01-01T00:00:00Z"
_NEVER_A_VICTIM: Final = 2**31 - 1
_PREEMPTED: Final = Condition(type="DisruptionTarget", status="True", reason="PreemptionByScheduler")


class Lingering(Flag):
    """What happens once such a pod is removed. It can be both."""

    KEEPS_CAPACITY = auto()
    RETURNS = auto()


def stand_in_key(pod: Pod) -> tuple[str, str]:
    """Return the namespace and name of a pod's stand-in."""
    return pod.namespace, f"{pod.name}-ending"


def stand_in_for(pod: Pod) -> Pod:
    """Return a pod that only holds what another does: requests, host ports, quota, PVCs, and labels that repel others.

    It is a static pod that terminates, so that no controller counts it, no drain waits for it, and nothing moves it.
    Only a timed run can end it. That of a pending pod only competes for a node.
    """
    namespace, name = stand_in_key(pod)
    metadata = ObjectMeta(name, namespace=namespace, annotations={MIRROR_ANNOTATION: _STAND_IN})
    spec = replace(pod.spec, volumes=(), resource_claims=())
    if not pod.spec.node_name:
        return Pod(api_version="v1", kind="Pod", metadata=metadata, spec=spec, status=PodStatus("Pending"))
    owners = (OwnerReference(api_version="v1", kind="Node", name=pod.spec.node_name, controller=True),)
    labels = pod.metadata.labels
    metadata = replace(metadata, labels=labels, owner_references=owners, deletion_timestamp=_END_OF_GRACE)
    claims = tuple(volume for volume in pod.spec.volumes if volume.persistent_volume_claim)
    spec = replace(spec, priority=_NEVER_A_VICTIM, volumes=claims)
    return Pod(api_version="v1", kind="Pod", metadata=metadata, spec=spec, status=PodStatus("Running"))


def stand_in_for_victim(pod: Pod, deletion_timestamp: str) -> Pod:
    """Return the stand-in for a preempted pod. The preemptor waits for it, and does not choose other victims."""
    stand_in = stand_in_for(pod)
    return replace(
        stand_in,
        metadata=replace(stand_in.metadata, deletion_timestamp=deletion_timestamp),
        spec=replace(stand_in.spec, priority=pod.spec.priority),
        status=replace(stand_in.status, conditions=(_PREEMPTED,)),
    )


def is_stand_in(pod: Pod | AdmittedPod) -> bool:
    """Return whether a pod only holds the capacity of another."""
    return pod.metadata.annotations.get(MIRROR_ANNOTATION) == _STAND_IN
