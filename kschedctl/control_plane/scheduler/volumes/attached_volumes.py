"""The volumes attached to each node, updated incrementally as pods are added and removed.

A volume counts once per node, however many pods use it. VolumeAttachments count even if unused, so evicting
their pods frees nothing.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence

import numpy as np
from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.lasting_extension import LastingExtension
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.volumes.attachments import AttachmentError, attachable_volumes, may_attach
from kschedctl.control_plane.scheduler.volumes.catalog import StorageCatalog
from kschedctl.control_plane.scheduler.volumes.csi_nodes import CountedPlugins


class PodAttachments(Struct, frozen=True):
    """The volumes that one pod attaches.

    Attributes:
        volumes: The driver for each unique volume name.
        error: Why they could not be determined, if so.
    """

    volumes: Mapping[str, str] = field(default_factory=dict)
    error: str | None = None


NO_ATTACHMENTS = PodAttachments()


class ClassAttachments:
    """What is known about the volumes of each pod class. It stays valid when nodes are added or removed."""

    def __init__(self) -> None:
        self.attachments: dict[tuple[int, CountedPlugins], PodAttachments] = {}


class _AttachingClasses(LastingExtension):
    """Which pod classes have a volume that could count. That depends on no other object."""

    def __init__(self, cluster: ClusterState) -> None:
        self._classes = cluster.pods.classes
        self._mask: Mask = np.zeros(0, bool)

    def mask(self) -> Mask:
        """Return a flag for each class, bool (C,)."""
        if new_flags := [may_attach(pod_class.pod) for pod_class in self._classes.since(len(self._mask))]:
            self._mask = np.append(self._mask, new_flags)
        return self._mask


class AttachedVolumes:
    """The unique volumes of the pods on N nodes."""

    def __init__(
        self,
        cluster: ClusterState,
        catalog: StorageCatalog,
        counted_plugins: Sequence[CountedPlugins],
        by_class: ClassAttachments | None = None,
    ) -> None:
        """Read the assigned pods. `counted_plugins` lists the in-tree plugins that count toward limits on each row."""
        self._cluster = cluster
        self._catalog = catalog
        self._counted_plugins = counted_plugins
        self._by_class = by_class or ClassAttachments()
        self._volume_attachments = [_volume_attachment_drivers(name, catalog) for name in cluster.nodes.names]
        self._rebuild()

    def _rebuild(self) -> None:
        """Rebuild from the pods currently on nodes."""
        cluster = self._cluster
        self._pod_counts: dict[str, dict[int, int]] = defaultdict(dict)
        self._counts_by_driver: dict[str, Ints] = {}
        self._errors_by_row: dict[int, dict[int, str]] = defaultdict(dict)
        self._change_cursor = cluster.changes.cursor()
        for row, attachments in enumerate(self._volume_attachments):
            for driver in attachments.values():
                self._driver_counts(driver)[row] += 1
        bound_pods = np.flatnonzero(cluster.pods.node >= 0)
        for pod in bound_pods[self.may_attach(bound_pods)].tolist():
            self._apply_pod_change(cluster.pods.records[pod], int(cluster.pods.node[pod]), 1)

    def sync(self) -> AttachedVolumes:
        """Apply the cluster's changes since the last call. The node table must not have changed."""
        pod_changes = self._change_cursor.read_new()
        if pod_changes is None:
            self._rebuild()
            return self
        for pod_change in pod_changes:
            self._apply_pod_change(pod_change.pod, pod_change.row, pod_change.sign)
        return self

    def may_attach(self, pods: Ints) -> Mask:
        """Return which of the pods have a volume that could count, ids int64 (k,) -> bool (k,)."""
        cluster = self._cluster
        return cluster.extension(_AttachingClasses, _AttachingClasses).mask()[cluster.pods.pod_class[pods]]

    def pod_attachments(self, pod: int, row: int) -> PodAttachments:
        """Return the volumes that a pod attaches on a node, ignoring missing PVCs."""
        return self._cached_attachments(self._cluster.pods.records[pod], row)

    def _cached_attachments(self, pod_record: PodRecord, row: int) -> PodAttachments:
        pod_class = pod_record.pod_class
        counted_plugins = self._counted_plugins[row]
        attachments = self._by_class.attachments.get((pod_class.index, counted_plugins))
        if attachments is None:
            attachments = _pod_attachments(pod_record, self._catalog, counted_plugins)
            # A generic ephemeral volume's PVC is named after the pod, so it differs between equivalent pods.
            if all(volume.ephemeral is None for volume in pod_class.spec.volumes):
                self._by_class.attachments[pod_class.index, counted_plugins] = attachments
        return attachments

    def attached_counts(self, driver: str) -> Ints:
        """Return each node's volume count for a driver, including VolumeAttachments, int64 (N,). Read-only."""
        return self._driver_counts(driver)

    def error_rows(self) -> Ints:
        """Return the rows with a pod whose attachments cannot be determined, int64, ascending."""
        return np.array(sorted(row for row, pods in self._errors_by_row.items() if pods), np.int64)

    def pod_count(self, volume_name: str, row: int) -> int:
        """Return how many pods on a node use a volume."""
        return self._pod_counts[volume_name].get(row, 0) if volume_name in self._pod_counts else 0

    def nodes_using(self, volume_name: str) -> Mask:
        """Return the nodes on which some pod uses a volume, bool (N,)."""
        node_mask = np.zeros(self._cluster.nodes.count, bool)
        if volume_name in self._pod_counts:
            node_mask[list(self._pod_counts[volume_name])] = True
        return node_mask

    def has_volume_attachment(self, volume_name: str, row: int) -> bool:
        """Return whether a VolumeAttachment exists for this volume and node."""
        return volume_name in self._volume_attachments[row]

    def pod_errors(self, row: int) -> Mapping[int, str]:
        """Return the error for each pod on a node whose attachments cannot be determined."""
        return self._errors_by_row.get(row, {})

    def _driver_counts(self, driver: str) -> Ints:
        attached_counts = self._counts_by_driver.get(driver)
        if attached_counts is None:
            attached_counts = self._counts_by_driver[driver] = np.zeros(self._cluster.nodes.count, np.int64)
        return attached_counts

    def _apply_pod_change(self, pod: PodRecord, row: int, sign: int) -> None:
        pod_attachments = self._cached_attachments(pod, row)
        if pod_attachments.error is not None:
            if sign > 0:
                self._errors_by_row[row][pod.id] = pod_attachments.error
            else:
                del self._errors_by_row[row][pod.id]
            return
        for volume_name, driver in pod_attachments.volumes.items():
            pod_counts = self._pod_counts[volume_name]
            old_pod_count = pod_counts.get(row, 0)
            new_pod_count = old_pod_count + sign
            if new_pod_count:
                pod_counts[row] = new_pod_count
            else:
                del pod_counts[row]
            if not (old_pod_count and new_pod_count) and volume_name not in self._volume_attachments[row]:
                self._driver_counts(driver)[row] += sign


def _pod_attachments(
    pod_record: PodRecord, catalog: StorageCatalog, counted_plugins: CountedPlugins
) -> PodAttachments:
    if not may_attach(pod_record.pod):
        return NO_ATTACHMENTS
    try:
        return PodAttachments(attachable_volumes(pod_record.pod, catalog, counted_plugins, strict=False))
    except AttachmentError as error:
        return PodAttachments(error=str(error))


def _volume_attachment_drivers(node: str, catalog: StorageCatalog) -> dict[str, str]:
    """Return a node's VolumeAttachments as drivers by unique name. Only existing CSI volumes count."""
    driver_by_volume = {}
    for attachment in catalog.attachments_by_node.get(node, ()):
        spec = attachment.spec
        volume = catalog.volumes.get(spec.source.persistent_volume_name or "")
        if spec.attacher and volume is not None and volume.spec.csi is not None:
            driver_by_volume[f"{spec.attacher}/{volume.spec.csi.volume_handle}"] = spec.attacher
    return driver_by_volume
