"""The ClusterState extension for ResourceClaims and devices, created on first use."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.dra.claim_tracker import ClaimTracker, DeviceInventory, Undo
from kschedctl.control_plane.scheduler.dra.device_classes import DeviceClassIndex, may_be_device_backed
from kschedctl.control_plane.scheduler.dra.features import Features
from kschedctl.control_plane.scheduler.dra.version_rules import ExtendedResourceRules
from kschedctl.objects.dra import DeviceClass, DeviceTaintRule, ResourceClaim, ResourceSlice


class _LedgerChange(Struct, frozen=True):
    """A change that applies to every ledger, including ledgers created later."""

    apply: Callable[[ClaimTracker], Undo]
    undo_by_features: dict[Features, Undo] = field(default_factory=dict)


class ClusterDevices:
    """Holds one claim ledger per feature set, since features determine what an allocation occupies.

    Attributes:
        releases_on_delete: Whether to simulate the controller that releases the devices of deleted pods.
    """

    def __init__(self, cluster: ClusterState) -> None:
        self.releases_on_delete = True
        self._cluster = cluster
        self._ledgers: dict[Features, ClaimTracker] = {}
        self._class_indexes: dict[ExtendedResourceRules, DeviceClassIndex] = {}
        self._changes: list[_LedgerChange] = []
        cluster.on_removal(self._on_pod_removed)

    def class_index(self, rules: ExtendedResourceRules) -> DeviceClassIndex:
        """Return the DeviceClass index without building a ledger."""
        device_class_index = self._class_indexes.get(rules)
        if device_class_index is None:
            device_class_index = DeviceClassIndex(self._cluster.objects.all(DeviceClass).values(), rules)
            self._class_indexes[rules] = device_class_index
        return device_class_index

    @classmethod
    def for_cluster(cls, cluster: ClusterState) -> ClusterDevices:
        """Return the claims and devices of a cluster."""
        return cluster.extension(cls, cls)

    def ledger(self, features: Features) -> ClaimTracker:
        """Return the up-to-date ledger for a feature set."""
        ledger = self._ledgers.get(features)
        if ledger is None:
            ledger = self._ledgers[features] = self._new_ledger(features)
            for change in self._changes:
                change.undo_by_features[features] = change.apply(ledger)
        return ledger

    def claims(self) -> list[ResourceClaim]:
        """Return the current claims, or the loaded ones if no ledger has been built yet."""
        for ledger in self._ledgers.values():
            return list(ledger.claims.values())
        return list(self._cluster.objects.all(ResourceClaim).values())

    def _new_ledger(self, features: Features) -> ClaimTracker:
        objects = self._cluster.objects
        devices = DeviceInventory(
            objects.all(ResourceSlice).values(),
            self.class_index(features.extended_rules),
            objects.all(DeviceTaintRule).values(),
        )
        claims = objects.all(ResourceClaim).values()
        return ClaimTracker(devices, claims, features=features)

    def _on_pod_removed(self, pod: PodRecord) -> None:
        """Release the devices of a deleted pod. The change is journaled."""
        if self.releases_on_delete and _may_hold_devices(pod):
            self._apply_change(lambda ledger: ledger.release(pod.pod))

    def _apply_change(self, change: Callable[[ClaimTracker], Undo]) -> None:
        ledger_change = _LedgerChange(change)
        for features, ledger in self._ledgers.items():
            ledger_change.undo_by_features[features] = change(ledger)
        self._changes.append(ledger_change)
        self.record_undo(self._undo_last_change)

    def _undo_last_change(self) -> None:
        for undo in self._changes.pop().undo_by_features.values():
            undo()

    def record_undo(self, undo: Undo) -> None:
        """Add an undo step to the cluster's journal."""
        self._cluster.journal.record(undo)


def _may_hold_devices(pod: PodRecord) -> bool:
    """Return whether a pod has claims or requests resources that devices could back. Most do not."""
    return bool(pod.pod.spec.resource_claims) or any(map(may_be_device_backed, pod.pod_class.requests))
