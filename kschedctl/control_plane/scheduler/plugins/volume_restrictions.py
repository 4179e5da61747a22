"""VolumeRestrictions: conflicts between legacy inline disks, and ReadWriteOncePod PVCs."""

from __future__ import annotations

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.cluster_event import Interest
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import PreFilterResult, RowState
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.control_plane.scheduler.framework.rejection_cause import Cause, CauseCode
from kschedctl.control_plane.scheduler.framework.status import Code, Detail, Status
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts, first_failures
from kschedctl.control_plane.scheduler.plugins.volume_plugin import VolumePlugin
from kschedctl.control_plane.scheduler.volumes.claims import READ_WRITE_ONCE_POD, ClaimKey, claim_uses
from kschedctl.control_plane.scheduler.volumes.cluster_storage import ClusterStorage
from kschedctl.control_plane.scheduler.volumes.legacy_disks import LegacyDisk, legacy_disks
from kschedctl.objects.go.semantics import quote

REASON_DISK_CONFLICT = "node(s) had no available disk"
REASON_READ_WRITE_ONCE_POD_CONFLICT = (
    "node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod"
)


class _PreFilterState(Struct, frozen=True):
    disks: tuple[LegacyDisk, ...]
    read_write_once_pod_pvcs: tuple[ClaimKey, ...]
    """PVCs with the ReadWriteOncePod access mode."""
    in_use: int
    """The number of those PVCs that a pod in the cluster already uses."""


class _RowConflicts(Struct):
    """Per-row counts, each int64 (R,): pods with a conflicting disk, and ReadWriteOncePod PVCs in use."""

    conflicts: Ints
    in_use: Ints

    def take(self, positions: Ints) -> _RowConflicts:
        return _RowConflicts(self.conflicts[positions], self.in_use[positions])


class VolumeRestrictions(VolumePlugin[_PreFilterState, None]):
    """Checks conflicts once per pod class."""

    spec = PluginSpec(
        name="VolumeRestrictions",
        points=frozenset({ExtensionPoint.PRE_FILTER, ExtensionPoint.FILTER}),
        reads=Reads.PODS,
        has_row_state=True,
        filter_state_missing='cannot read "PreFilterVolumeRestrictions" from cycleState',
    )

    def interests(self) -> tuple[Interest, ...]:
        """Requeue on released volumes, new PVCs and new nodes."""
        from kschedctl.control_plane.scheduler.plugins.queueing_hints.volumes import VOLUME_RESTRICTIONS_INTERESTS

        return VOLUME_RESTRICTIONS_INTERESTS

    def pre_filter(self, pod: PodRecord, cluster: ClusterState) -> PreFilterResult[_PreFilterState]:
        """Compute the pod's disks and exclusive claims. Skip if nothing can conflict."""
        storage = ClusterStorage.of(cluster)
        exclusive_claims: dict[ClaimKey, None] = {}
        for claim_use in claim_uses(pod.pod):
            if claim_use.ephemeral:
                continue
            claim = storage.catalog.claims.get(claim_use.key)
            if claim is None:
                reason = f"persistentvolumeclaim {quote(claim_use.key.name)} not found"
                return PreFilterResult(status=Status(Code.UNRESOLVABLE, (reason,)))
            if READ_WRITE_ONCE_POD in claim.spec.access_modes:
                exclusive_claims[claim_use.key] = None
        disks = legacy_disks(pod.pod.spec)
        claims_in_use = sum(1 for claim_key in exclusive_claims if storage.volume_users.pods_using(claim_key))
        return PreFilterResult(
            _PreFilterState(disks, tuple(exclusive_claims), claims_in_use),
            skip=not disks and not claims_in_use,
            for_good=not disks and not exclusive_claims,
        )

    def filter(self, state: _PreFilterState, rows: Rows) -> Verdicts:
        """Reject rows with a conflicting disk. Also reject all other rows if a ReadWriteOncePod PVC is in use."""
        row_conflicts = rows.row_states[self.name] if rows.hypothetical else self.row_state(state, rows)
        assert isinstance(row_conflicts, _RowConflicts)
        return first_failures(
            Verdicts.reject(row_conflicts.conflicts > 0, Code.UNSCHEDULABLE, REASON_DISK_CONFLICT),
            Verdicts.reject(row_conflicts.in_use > 0, Code.UNSCHEDULABLE, REASON_READ_WRITE_ONCE_POD_CONFLICT),
        )

    def row_state(self, state: _PreFilterState, rows: Rows) -> _RowConflicts:
        """Start from the current disk conflicts and PVC usage."""
        claims_in_use = np.full(len(rows), state.in_use)
        if not state.disks:
            return _RowConflicts(np.zeros(len(rows), np.int64), claims_in_use)
        cluster = rows.cluster
        conflict_weights = ClusterStorage.of(cluster).volume_users.conflicting_classes(state.disks)
        conflicts = cluster.pods.sum_by_node(conflict_weights, cluster.nodes.count)
        return _RowConflicts(conflicts[rows.index], claims_in_use)

    def change(self, state: _PreFilterState, row_state: RowState, rows: Rows, pods: Ints, sign: int) -> None:
        """Update the counts per volume. As upstream, PVCs are matched by name regardless of namespace."""
        assert isinstance(row_state, _RowConflicts)
        cluster = rows.cluster
        volume_users = ClusterStorage.of(cluster).volume_users
        changed_rows = np.flatnonzero(pods >= 0)
        pod_class = cluster.pods.pod_class[pods[changed_rows]]
        if state.disks:
            row_state.conflicts[changed_rows] += sign * volume_users.conflicting_classes(state.disks)[pod_class]
        for claim_key in state.read_write_once_pod_pvcs:
            for class_index, volume_count in volume_users.volume_counts_for_claim(claim_key.name).items():
                row_state.in_use[changed_rows[pod_class == class_index]] += sign * volume_count

    def details(self, state: _PreFilterState, rows: Rows, row: int) -> tuple[Detail, ...]:
        """Name the pod that holds the disk or PVC."""
        cluster = rows.cluster
        volume_users = ClusterStorage.of(cluster).volume_users
        verdicts = self.filter(state, rows)
        reasons = verdicts.reasons_of(row) if verdicts.codes is not None else ()
        if REASON_DISK_CONFLICT in reasons:
            conflicting_classes = volume_users.conflicting_classes(state.disks)
            node_pods = (cluster.pods.records[pod] for pod in rows.pods(row))
            pod_names = [pod.full_name for pod in node_pods if conflicting_classes[pod.pod_class.index]]
            text = f"Disk is in use on this node by {', '.join(pod_names)}"
            cause = Cause(CauseCode.VOLUME_IN_USE)
            return (Detail(self.name, REASON_DISK_CONFLICT, "Disk is in use", text, cause=cause),)
        if REASON_READ_WRITE_ONCE_POD_CONFLICT in reasons:
            claim_keys = state.read_write_once_pod_pvcs
            return tuple(_claim_detail(key, cluster, volume_users.pods_using(key)) for key in claim_keys)
        return ()


def _claim_detail(claim_key: ClaimKey, cluster: ClusterState, pods: list[int]) -> Detail:
    records = cluster.pods.records
    node_names = cluster.nodes.names
    pod_names = [f"{records[pod].full_name} on {node_names[cluster.pods.node[pod]]}" for pod in pods]
    subject = f"PVC {claim_key.name} is in use"
    text = f"PVC {claim_key.name} is ReadWriteOncePod and in use by {', '.join(pod_names)}"
    cause = Cause.of_pvc(CauseCode.VOLUME_IN_USE, claim_key.namespace, claim_key.name)
    return Detail(VolumeRestrictions.spec.name, REASON_READ_WRITE_ONCE_POD_CONFLICT, subject, text, cause=cause)
