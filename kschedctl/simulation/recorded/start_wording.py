"""Word why a pod that has a node does not start."""

from __future__ import annotations

from shlex import join
from typing import TYPE_CHECKING, Final

from kschedctl.objects.pod import CRASH_REASONS, Pod
from kschedctl.objects.reporting.wording import Wording, describe_command, quotation
from kschedctl.products.start_failures import start_failure_of

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.volumes.multi_attach import AttachConflict
    from kschedctl.simulation.recorded.records import Record

_NO_IMAGE: Final = ("the kubelet cannot pull {image}", "Check the image name, registry access and imagePullSecrets")
_REASON_AND_ADVICE: Final = {
    "ErrImagePull": _NO_IMAGE,
    "ImagePullBackOff": _NO_IMAGE,
    "InvalidImageName": ("the name of {image} is invalid", "Correct the image name"),
    "CreateContainerConfigError": (
        "the kubelet cannot build the configuration of {container}",
        "Check its ConfigMaps, Secrets and securityContext",
    ),
    "PodInitializing": ("its init containers do not finish", "Check what its init containers wait for"),
    "ContainerCreating": (
        "the kubelet has not created its containers, and no Event says why",
        "Check volume mounts, the pod network (CNI, free IP addresses) and image pulls",
    ),
}
_UNKNOWN_FAILURE: Final = ("the kubelet has not started {container}", "Read the pod's Events")


def start_wording(pod: Pod, record: Record) -> Wording:
    """Word why a bound pod does not run."""
    state = f"Pod {pod.name} on {pod.spec.node_name} shows {record.reason}"
    evidence = quotation(state, record.message.removeprefix(f"Error: {record.reason}")) or (f"{state}.",)
    if failure := start_failure_of(record.reason, record.message):
        command = failure.command.format(node=join([pod.spec.node_name]))
        return Wording(failure.cause, evidence, failure.next_step, (command,) if command else ())
    if record.reason in CRASH_REASONS:
        return _crash_wording(pod, evidence)
    statuses = pod.status.all_container_statuses
    name = next((status.name for status in statuses if status.waiting_reason == record.reason), "")
    image = next((container.image for container in pod.spec.all_containers if container.name == name), "")
    reason, advice = _REASON_AND_ADVICE.get(record.reason, _UNKNOWN_FAILURE)
    reason = reason.format(
        container=f"container {name}" if name else "its container", image=f"image {image}" if image else "its image"
    )
    return Wording(reason, evidence, advice, (describe_command("Pod", pod.namespace, pod.name),))


def _crash_wording(pod: Pod, evidence: tuple[str, ...]) -> Wording:
    statuses = pod.status.all_container_statuses
    status = next((status for status in statuses if status.failure_reason or status.has_crashed_again), None)
    container = f"container {status.name}" if status and status.name else "its container"
    command = join(["kubectl", "logs", pod.name, "--previous", "--all-containers", "-n", pod.namespace])
    if status is None or status.last_exit is None or status.last_exit.reason != "OOMKilled":
        return Wording(f"{container} keeps crashing", evidence, "Read the logs of the last crash", (command,))
    reason = f"{container} keeps crashing, and was last OOMKilled"
    # The reason is the same if the node runs out of memory, so this does not claim that the limit was reached.
    if limit := pod.spec.memory_limit_of(status.name):
        advice = f"Raise resources.limits.memory of {container} above {limit}. If it should need less, read its logs"
        return Wording(f"{reason} with a memory limit of {limit}", evidence, advice, (command,), asides=evidence)
    advice = f"Request the memory that {container} needs, or make it use less. It has no memory limit of its own"
    return Wording(reason, evidence, advice, asides=evidence)


def unbound_claim_wording(claim: str, node: str) -> Wording:
    """Word a PVC that is never bound, because its pod sets `nodeName`."""
    return Wording(
        f"PVC {claim} waits for the scheduler to select a node, but nodeName bypasses the scheduler",
        ("Its StorageClass has volumeBindingMode: WaitForFirstConsumer.",),
        f"Replace nodeName with a nodeSelector for the kubernetes.io/hostname label of {node}",
    )


def attached_elsewhere_wording(claim: str, node: str, holder: str, holder_node: str, *, is_rollout: bool) -> Wording:
    """Word a volume that pod `holder` keeps on another node. In a rollout, that is the old pod."""
    conflict = f"{holder} uses the volume, so {node} cannot attach it (Multi-Attach)."
    if not is_rollout:
        return Wording(
            f"its ReadWriteOnce PVC {claim} is in use on {holder_node}",
            (conflict,),
            "Give each pod its own PVC, use a ReadWriteMany volume, or keep both pods on one node with pod affinity",
        )
    return Wording(
        f"the new pod needs ReadWriteOnce PVC {claim}, which the old pod uses on {holder_node}",
        (conflict, "The old pod stays until the new one is ready."),
        "At the cost of an outage, set the Deployment's strategy to Recreate, so that the old pod stops first",
        alternative="Copy the data to a ReadWriteMany volume if two pods may share it, and keep rolling updates",
    )


def joining_advice(conflict: AttachConflict) -> str:
    """Advise a pod to join the other workload whose volume it mounts. Return an empty string for replicas.

    Such a pod usually needs the data, as a backup does, so a PVC of its own would only hide the failure.
    """
    pod = conflict.pod.pod
    holder = conflict.holder.pod
    if pod.metadata.controller is not None and pod.metadata.controller == holder.metadata.controller:
        return ""
    advice = (
        f"Let the pod use node {conflict.holder_node}, and keep it next to {conflict.holder.full_name} "
        "with a required pod affinity"
    )
    # Admission gives every pod tolerations with a time limit, which open no node to it.
    lasting = (toleration for toleration in holder.spec.tolerations if toleration.toleration_seconds is None)
    if any(toleration not in pod.spec.tolerations for toleration in lasting):
        advice += ", and copy that pod's tolerations"
    return f"{advice}. Use a separate PVC only if it does not need this data"
