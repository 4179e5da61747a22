"""WaitForFirstConsumer PVCs of pods that bypass the scheduler. Nothing selects a node for them."""

from __future__ import annotations

from collections.abc import Iterator

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.volumes.claims import SELECTED_NODE_ANNOTATION, claim_class_name
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim, StorageClass


def claim_awaiting_scheduler(cluster: ClusterState, pod: PodRecord) -> str:
    """Return the name of a PVC that stays Pending because the pod has a `nodeName`, or an empty string."""
    for name in pvc_names(pod.pod) if pod.pod.node_name else ():
        claim = cluster.objects.find(PersistentVolumeClaim, name, pod.namespace)
        if claim is None or claim.spec.volume_name or SELECTED_NODE_ANNOTATION in claim.metadata.annotations:
            continue
        storage_class = cluster.objects.find(StorageClass, claim_class_name(claim))
        is_delayed = storage_class is not None and storage_class.volume_binding_mode == "WaitForFirstConsumer"
        if is_delayed and not _is_bound_otherwise(cluster, claim):
            return name
    return ""


def _is_bound_otherwise(cluster: ClusterState, claim: PersistentVolumeClaim) -> bool:
    """Return whether a volume is reserved for a PVC, or a pod that the scheduler sees uses it too."""
    references = (volume.spec.claim_ref for volume in cluster.objects.all(PersistentVolume).values())
    if any(ref and (ref.namespace, ref.name) == (claim.namespace, claim.name) for ref in references):
        return True
    unbound_pods = (pod for pod in cluster.pods.records if pod.namespace == claim.namespace and not pod.pod.node_name)
    return any(claim.name in pvc_names(pod.pod) for pod in unbound_pods)


def pvc_names(pod: Pod | AdmittedPod) -> Iterator[str]:
    """Yield the names of a pod's PVCs, including the generated ones."""
    for volume in pod.spec.volumes:
        if volume.persistent_volume_claim is not None:
            yield volume.persistent_volume_claim.claim_name
        elif volume.ephemeral is not None:
            yield f"{pod.name}-{volume.name}"
