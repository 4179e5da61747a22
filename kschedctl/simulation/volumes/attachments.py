"""The volumes that do not follow a pod to another node: those that are attached elsewhere, and host paths."""

from __future__ import annotations

from collections.abc import Container, Iterable

from kschedctl.control_plane.scheduler.volumes.claims import claim_uses
from kschedctl.control_plane.scheduler.volumes.multi_attach import AttachConflict, attach_conflicts
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.pods.host_paths import has_only_system_paths
from kschedctl.objects.storage import PersistentVolume, PersistentVolumeClaim
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store


def waiting_for_volumes(session: Session, pods: Iterable[TrackedPod]) -> dict[TrackedPod, AttachConflict]:
    """Return the conflict of each such pod, whether or not it is certain."""
    scheduled = [(pod.record, pod) for pod in pods if pod.record and pod.record.pod.spec.volumes and pod.placed]
    pod_by_id = {record.id: pod for record, pod in scheduled}
    conflicts = attach_conflicts(session.cluster, (record for record, _ in scheduled))
    return {pod_by_id[conflict.pod.id]: conflict for conflict in conflicts}


def blocked_by_volumes(session: Session, pods: Iterable[TrackedPod]) -> dict[TrackedPod, AttachConflict]:
    """Return only the conflicts that fail a trial."""
    if "multi-attach" in session.admission_inputs.accepted:
        return {}
    return {pod: conflict for pod, conflict in waiting_for_volumes(session, pods).items() if conflict.is_certain}


def host_data_volume(pod: Pod, store: Store, disposable: Container[str] = ()) -> str:
    """Return the name of a volume that may hold a pod's data on its node, although nothing ties the pod there."""
    for volume in (volume for volume in pod.spec.volumes if volume.name not in disposable):
        if volume.host_path is not None and not _has_no_host_data(pod, store):
            return volume.name
        source = volume.persistent_volume_claim
        claim = source and store.find(PersistentVolumeClaim, source.claim_name, pod.namespace)
        bound = claim and store.find(PersistentVolume, claim.spec.volume_name)
        if bound and bound.spec.host_path is not None and bound.spec.node_affinity is None:
            return volume.name
    return ""


def named_hosts(volume: PersistentVolume) -> set[str]:
    """Return the values in a PV's node affinity that can be node names. Each local driver has its own label key."""
    affinity = volume.spec.node_affinity
    terms = affinity.required.node_selector_terms if affinity and affinity.required else ()
    rules = (rule for term in terms for rule in term.match_expressions)
    return {name for rule in rules if rule.operator == "In" and not rule.key.endswith("zone") for name in rule.values}


def uses_local_volume(pod: Pod, node_name: str, store: Store) -> bool:
    """Return whether a pod has a bound PersistentVolume whose node affinity names only one node."""
    node = store.find(Node, node_name)
    own_names = {node_name, node.metadata.labels.get(HOSTNAME) if node else None}
    for use in claim_uses(pod):
        claim = store.find(PersistentVolumeClaim, use.key.name, use.key.namespace)
        volume = store.find(PersistentVolume, claim.spec.volume_name) if claim else None
        if volume and (hosts := named_hosts(volume)) and hosts <= own_names:
            return True
    return False


def local_volumes_by_node(store: Store) -> dict[str, list[str]]:
    """Map nodes to the bound PersistentVolumes whose node affinity names only them, and that no pod there uses."""
    node_by_name = {
        name: node.name for node in store.nodes for name in (node.name, node.metadata.labels.get(HOSTNAME))
    }
    volumes: dict[str, list[str]] = {}
    for volume in store.all(PersistentVolume):
        nodes = {node_by_name[name] for name in named_hosts(volume) if name in node_by_name}
        if volume.status.phase != "Bound" or len(nodes) != 1:
            continue
        uses = (use.key for pod in store.pods_on(nodes) for use in claim_uses(pod))
        claims = (store.find(PersistentVolumeClaim, key.name, key.namespace) for key in uses)
        if not any(claim and claim.spec.volume_name == volume.name for claim in claims):
            volumes.setdefault(nodes.pop(), []).append(volume.name)
    return volumes


def _has_no_host_data(pod: Pod, store: Store) -> bool:
    for workload in filter(None, map(store.ownership.workload, store.ownership.owner_chain(pod))):
        template = pod_template(workload)
        if template.kschedctl_no_host_data or (
            isinstance(template.spec, ManifestPodSpec) and has_only_system_paths(template.spec.written)
        ):
            return True
    return False
