"""Prove that the attach limits in CSINodes cannot decide a result, although the input has no CSINode.

A node can attach at least as many volumes of a driver as a node of its type has today.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from typing import Final

from kschedctl.control_plane.scheduler.volumes.attachments import AttachmentError, attachable_volumes, may_attach
from kschedctl.control_plane.scheduler.volumes.catalog import StorageCatalog
from kschedctl.control_plane.scheduler.volumes.claims import PodWithVolumes, claim_uses
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.csi_migration import COUNTED_PLUGINS
from kschedctl.diagnosis.findings.subjects import CreatedPods
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.well_known import INSTANCE_TYPE

_HANDWRITTEN_LIMIT: Final = 16
"""What any handwritten node can attach. It is the lowest default of upstream's former in-tree limit plugins."""
_UNKNOWN_DRIVER: Final = ""

_Volumes = dict[str, str]
"""The driver of each volume, by unique name."""


def stays_within_known_limits(created: CreatedPods) -> bool:
    """Return whether no node gets more volumes than it is known to take."""
    catalog = ClusterStorage.of(created.session.cluster).catalog
    loaded = created.cluster.session.autoscaling.loaded.objects
    running = (pod for pod in loaded if type(pod) is Pod and pod.status.phase == "Running")
    today = volumes_by_node(((pod.spec.node_name, pod) for pod in running), catalog)
    limits = _known_limits((node for node in loaded if type(node) is Node), today)
    floor = _HANDWRITTEN_LIMIT if created.cluster.is_handwritten else 0
    if (peaks := _peak_volumes(created, today, catalog)) is None:
        return False
    for node in created.session.cluster.nodes.objects:
        for driver, count in Counter(peaks.get(node.name, {}).values()).items():
            if count > max(floor, limits[_node_type(node), driver]):
                return False
    return True


def _peak_volumes(
    created: CreatedPods, today: Mapping[str, _Volumes], catalog: StorageCatalog
) -> dict[str, _Volumes] | None:
    """Return the most volumes that each node may have at once, or None if the places of the pods are not known."""
    cluster = created.session.cluster
    records = cluster.pods.records
    places = [
        (node.name, records[pod_id].pod)
        for node in cluster.nodes.objects
        for pod_id in cluster.usage.pods[cluster.nodes.row_of[node.name]]
    ]
    if created.chosen_node:
        places += ((created.chosen_node, record.pod) for record in created.pods)
    elif created.simulator is None and not (created.is_trial or created.is_filled):
        return None
    peaks = volumes_by_node(places, catalog)
    in_use = {name: driver for volumes in peaks.values() for name, driver in volumes.items()}
    if created.is_trial:  # its pods are samples, and all displaced pods may meet on any node
        return {node.name: in_use for node in cluster.nodes.objects}
    for node_name, volumes in today.items():
        # A volume that is not moved but given up stays attached while a rollout adds its replacement.
        peaks.setdefault(node_name, {}).update({name: volumes[name] for name in volumes.keys() - in_use.keys()})
    return peaks


def volumes_by_node(places: Iterable[tuple[str, PodWithVolumes]], catalog: StorageCatalog) -> dict[str, _Volumes]:
    """Return the volumes that the pods in each place attach."""
    volumes: dict[str, _Volumes] = {}
    for node_name, pod in places:
        if may_attach(pod):
            volumes.setdefault(node_name, {}).update(_volumes_of(pod, catalog))
    return volumes


def _volumes_of(pod: PodWithVolumes, catalog: StorageCatalog) -> Iterator[tuple[str, str]]:
    try:
        yield from attachable_volumes(pod, catalog, COUNTED_PLUGINS, strict=False).items()
    except AttachmentError:
        return  # the scheduler refuses that pod in words of its own
    for use in claim_uses(pod):
        if use.ephemeral and use.key not in catalog.claims:
            yield str(use.key), _UNKNOWN_DRIVER


def _known_limits(nodes: Iterable[Node], today: Mapping[str, _Volumes]) -> Counter[tuple[str, str]]:
    """Return the most volumes that one node has today, by node type and driver."""
    limits = Counter[tuple[str, str]]()
    for node in nodes:
        drivers = (driver for driver in today.get(node.name, {}).values() if driver != _UNKNOWN_DRIVER)
        limits |= Counter((_node_type(node), driver) for driver in drivers)
    return limits


def _node_type(node: Node) -> str:
    """A node without an instance type vouches only for itself."""
    return node.metadata.labels.get(INSTANCE_TYPE) or f"node/{node.name}"
