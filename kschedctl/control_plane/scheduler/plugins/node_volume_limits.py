"""NodeVolumeLimits: enforces each node's attach limit per CSI driver."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping

import numpy as np
from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Interest
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import Plugin, PluginContext, PreFilterResult, RowState
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Code, Detail
from kschedctl.control_plane.scheduler.framework.verdicts import PASS, Verdicts, first_failures
from kschedctl.control_plane.scheduler.plugins.signatures import SignatureFragments, volumes_signature
from kschedctl.control_plane.scheduler.volumes.attached_volumes import AttachedVolumes
from kschedctl.control_plane.scheduler.volumes.attachment_overlay import AttachmentOverlay
from kschedctl.control_plane.scheduler.volumes.attachments import (
    AttachmentError,
    MissingClaimError,
    attachable_volumes,
    may_attach,
)
from kschedctl.control_plane.scheduler.volumes.catalog import StorageCatalog
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.csi_nodes import NO_LIMIT, CountedPlugins
from kschedctl.objects.text.units import ATTACHMENTS_PREFIX

REASON = "node(s) exceed max volume count"


class _VolumesToAttach(Struct, frozen=True):
    """The volumes that the pod would attach on one group of nodes, or the error in determining them."""

    nodes: Mask
    """bool (N,): the nodes in the group, which all count the same in-tree plugins as CSI volumes."""
    volumes: Mapping[str, str] = field(default_factory=dict)
    """The driver of each volume, by unique volume name."""
    code: Code = Code.SUCCESS
    error_message: str = ""


class AttachLimitShortage(Struct, frozen=True):
    """A CSI driver whose attach limit on a node is too low for the pod.

    Attributes:
        driver: The driver name.
        limit: The attach limit.
        used: The number of attached volumes.
        new_volumes: The number that the pod would add.
    """

    driver: str
    limit: int
    used: int
    new_volumes: int


class NodeVolumeLimits(Plugin[tuple[_VolumesToAttach, ...], None]):
    """Compares incrementally maintained attachment counts with each node's limits."""

    spec = PluginSpec(
        name="NodeVolumeLimits",
        points=frozenset({ExtensionPoint.PRE_FILTER, ExtensionPoint.FILTER}),
        has_row_state=True,
    )

    def __init__(self, context: PluginContext) -> None:
        super().__init__(context)
        self._checks_driver_installed = context.gates.enabled("VolumeLimitScaling")
        self._requires_all_drivers = context.facts.every_csi_driver_must_be_present
        self._portworx_by_annotation = context.facts.portworx_by_annotation

    def signature(self, pod: PodRecord, cluster: ClusterState) -> SignatureFragments:
        """Return the volumes."""
        return volumes_signature(pod)

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on removed attachments and raised limits."""
        from kschedctl.control_plane.scheduler.plugins.queueing_hints.volumes import VOLUME_LIMITS_INTERESTS

        return VOLUME_LIMITS_INTERESTS

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[tuple[_VolumesToAttach, ...]]:
        """Find the volumes that the pod would attach, per node group. Skip if none can count; never reject."""
        if not may_attach(pod.pod):
            return PreFilterResult((), skip=True)
        storage = ClusterStorage.of(cluster)
        node_groups = storage.nodes_by_counted_plugins(portworx_by_annotation=self._portworx_by_annotation)
        state = tuple(
            _volumes_to_attach(pod, storage.catalog, plugins, nodes) for plugins, nodes in node_groups.items()
        )
        return PreFilterResult(state)

    def filter(self, state: tuple[_VolumesToAttach, ...], rows: Rows) -> Verdicts:
        """Reject rows on which a driver would exceed its attach limit."""
        check_verdicts: list[Verdicts] = []
        for group in state:
            nodes = rows.column(group.nodes)
            if group.error_message:
                check_verdicts.append(Verdicts.reject(nodes, group.code, group.error_message))
            elif group.volumes and nodes.any():
                check_verdicts += self._check_node_group(group, nodes, rows)
        return first_failures(*check_verdicts)

    def _check_node_group(self, group: _VolumesToAttach, nodes: Mask, rows: Rows) -> list[Verdicts]:
        storage = ClusterStorage.of(rows.cluster)
        check_verdicts = [self._reject_missing_drivers(group, nodes, rows)] if self._checks_driver_installed else []
        nodes_with_limit = nodes & rows.column(storage.csi_nodes.has_attach_limit)
        if nodes_with_limit.any():
            attachments = self._row_attachments(rows, self._attached_volumes(rows.cluster))
            check_verdicts += [
                _reject_attachment_errors(nodes_with_limit, rows, attachments),
                _reject_over_limit(group, nodes_with_limit, rows, attachments),
            ]
        return check_verdicts

    def _reject_missing_drivers(self, group: _VolumesToAttach, nodes: Mask, rows: Rows) -> Verdicts:
        """Reject nodes that lack a required driver, reporting the first one by name."""
        csi_nodes = ClusterStorage.of(rows.cluster).csi_nodes
        check_verdicts = []
        for driver in self._required_drivers(group, rows.cluster):
            lacks_driver = nodes & ~rows.column(csi_nodes.nodes_with_driver(driver))
            check_verdicts.append(Verdicts.reject(lacks_driver, Code.UNSCHEDULABLE, _not_installed(driver)))
        return first_failures(*check_verdicts)

    def _required_drivers(self, group: _VolumesToAttach, cluster: ClusterState) -> Iterator[str]:
        """Yield the drivers without which a node is rejected, sorted by name."""
        drivers = ClusterStorage.of(cluster).catalog.drivers
        for driver in sorted(set(group.volumes.values()) & drivers.keys()):
            if self._requires_all_drivers or drivers[driver].spec.prevent_pod_scheduling_if_missing:
                yield driver

    def _attached_volumes(self, cluster: ClusterState) -> AttachedVolumes:
        return ClusterStorage.of(cluster).attached_volumes(portworx_by_annotation=self._portworx_by_annotation)

    def row_state(self, state: tuple[_VolumesToAttach, ...], rows: Rows) -> AttachmentOverlay:
        """Start from the current attachments."""
        return AttachmentOverlay(self._attached_volumes(rows.cluster), rows.index)

    def change(
        self, state: tuple[_VolumesToAttach, ...], row_state: RowState, rows: Rows, pods: Ints, sign: int
    ) -> None:
        """Attach or detach the volumes of the added or removed pods."""
        assert isinstance(row_state, AttachmentOverlay)
        row_state.apply_pods(pods, sign)

    def _row_attachments(self, rows: Rows, attached_volumes: AttachedVolumes) -> AttachmentOverlay:
        """Return the rows' attachments, rebuilt from their pods if the profile disables PreFilter."""
        row_state = rows.row_states.get(self.name) if rows.hypothetical else None
        if isinstance(row_state, AttachmentOverlay):
            return row_state
        attachments = AttachmentOverlay(attached_volumes, rows.index)
        if rows.hypothetical:
            for row in range(len(rows)):
                row_pods = Counter(rows.pods(row))
                real_pods = Counter(rows.cluster.usage.pods[rows.index[row]])
                for pod in row_pods - real_pods:
                    attachments.apply_pod(row, pod, 1)
                for pod in real_pods - row_pods:
                    attachments.apply_pod(row, pod, -1)
        return attachments

    def shortages(self, state: tuple[_VolumesToAttach, ...], rows: Rows, row: int) -> Iterator[AttachLimitShortage]:
        """Yield the drivers whose limit the pod would exceed on a row, sorted by name."""
        csi_nodes = ClusterStorage.of(rows.cluster).csi_nodes
        attachments = self._row_attachments(rows, self._attached_volumes(rows.cluster))
        (volumes,) = (group.volumes for group in state if group.nodes[rows.index[row]])
        for driver in sorted(set(volumes.values())):
            attach_limit = int(rows.column(csi_nodes.attach_limits(driver))[row])
            attached_count = int(attachments.attached_counts(driver)[row])
            new_count = int(_count_new_volumes(volumes, driver, attachments, len(rows))[row])
            if attach_limit != NO_LIMIT and new_count and attached_count + new_count > attach_limit:
                yield AttachLimitShortage(driver, attach_limit, attached_count, new_count)

    def _missing_driver(self, state: tuple[_VolumesToAttach, ...], rows: Rows, row: int) -> str | None:
        if not self._checks_driver_installed:
            return None
        csi_nodes = ClusterStorage.of(rows.cluster).csi_nodes
        (group,) = (group for group in state if group.nodes[rows.index[row]])
        drivers = self._required_drivers(group, rows.cluster)
        return next((driver for driver in drivers if not rows.column(csi_nodes.nodes_with_driver(driver))[row]), None)

    def details(self, state: tuple[_VolumesToAttach, ...], rows: Rows, row: int) -> tuple[Detail, ...]:
        """Report a missing driver, or else the limit, usage and need of each driver that would exceed its limit."""
        node_name = rows.node(row).name
        if driver := self._missing_driver(state, rows, row):
            reason = _not_installed(driver)
            return (Detail(self.name, reason, reason, reason, cause=Cause(CauseCode.CSI_DRIVER_MISSING, driver)),)
        return tuple(
            Detail(
                self.name,
                REASON,
                f"{ATTACHMENTS_PREFIX}{shortage.driver}",
                f"Volume attach limit for {shortage.driver}: {shortage.used} of {shortage.limit} used on {node_name}, "
                f"this pod needs {shortage.new_volumes} more",
                shortage.new_volumes,
                shortage.limit - shortage.used,
                shortage.limit,
                Cause(CauseCode.VOLUME_ATTACH_LIMIT, shortage.driver),
            )
            for shortage in self.shortages(state, rows, row)
        )


def _not_installed(driver: str) -> str:
    return f"{driver} CSI driver is not installed on the node"


def _volumes_to_attach(
    pod: PodRecord, catalog: StorageCatalog, counted_plugins: CountedPlugins, nodes: Mask
) -> _VolumesToAttach:
    try:
        return _VolumesToAttach(nodes, attachable_volumes(pod.pod, catalog, counted_plugins, strict=True))
    except MissingClaimError as error:
        return _VolumesToAttach(nodes, code=Code.UNRESOLVABLE, error_message=str(error))
    except AttachmentError as error:
        return _VolumesToAttach(nodes, code=Code.ERROR, error_message=str(error))


def _reject_over_limit(
    volumes_to_attach: _VolumesToAttach, nodes_with_limit: Mask, rows: Rows, attachments: AttachmentOverlay
) -> Verdicts:
    """Reject rows on which the pod's new volumes would exceed a driver's limit."""
    csi_nodes = ClusterStorage.of(rows.cluster).csi_nodes
    exceeds_limit = np.zeros(len(rows), bool)
    for driver in sorted(set(volumes_to_attach.volumes.values())):
        attach_limit = rows.column(csi_nodes.attach_limits(driver))
        has_limit = attach_limit != NO_LIMIT
        if has_limit.any():
            new_counts = _count_new_volumes(volumes_to_attach.volumes, driver, attachments, len(rows))
            total_counts = attachments.attached_counts(driver) + new_counts
            exceeds_limit |= has_limit & (new_counts > 0) & (total_counts > attach_limit)
    return Verdicts.reject(exceeds_limit & nodes_with_limit, Code.UNSCHEDULABLE, REASON)


def _reject_attachment_errors(nodes_with_limit: Mask, rows: Rows, attachments: AttachmentOverlay) -> Verdicts:
    """Fail on nodes that have a limit and a pod with unresolvable attachments, reporting the first such pod."""
    if not (errors_by_row := attachments.pod_errors()):
        return PASS
    has_attach_error = np.zeros(len(nodes_with_limit), bool)
    has_attach_error[list(errors_by_row)] = True
    first_error_by_row = {
        row: next(pods[pod] for pod in rows.pods(row) if pod in pods) for row, pods in errors_by_row.items()
    }
    return Verdicts.reject(has_attach_error & nodes_with_limit, Code.ERROR, first_error_by_row.__getitem__)


def _count_new_volumes(
    volumes: Mapping[str, str], driver: str, attachments: AttachmentOverlay, row_count: int
) -> Ints:
    """Return how many of the pod's volumes of a driver no pod on the row uses yet, int64 (R,)."""
    new_counts = np.zeros(row_count, np.int64)
    for volume_name, volume_driver in volumes.items():
        if volume_driver == driver:
            new_counts += ~attachments.nodes_using(volume_name)
    return new_counts
