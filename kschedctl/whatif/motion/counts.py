"""Correct the counts of PDBs and quotas from their pods.

A status is written after the pods change, and it is listed at another moment than they are.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.quota import STORED_PODS, is_pod_entry, total_usage
from kschedctl.objects.apps import CronJob, Job
from kschedctl.objects.core import PodDisruptionBudget, ResourceQuota
from kschedctl.objects.dra import DeviceClass
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.quantity import parse_quantity
from kschedctl.objects.selectors import lenient_selector
from kschedctl.simulation.eviction.disruption_budgets import SYNC_FAILED, counted_status
from kschedctl.simulation.recorded.records import RETRY_GRACE, Records
from kschedctl.simulation.session import Session
from kschedctl.simulation.store import Store

_DEVICE_CLASS_PREFIX: Final = "deviceclass.resource.kubernetes.io/"


class OutdatedCounts:
    """The statuses that disagree with the pods of the input. See `WorkloadProgress` for the arguments."""

    def __init__(self, records: Records, session: Session, has_all_pods: Callable[[str], bool]) -> None:
        self._records = records
        self._store = records.store
        self._session = session
        self._has_all_pods = has_all_pods

    def corrections(self) -> Iterator[tuple[TopLevel, str]]:
        """Yield each such object with its corrected status, and the reason if the old one may be right after all."""
        for pdb in self._store.all(PodDisruptionBudget):
            if (corrected_pdb := self._corrected_pdb(pdb)) and self._has_pods_of(pdb.namespace):
                yield corrected_pdb, self._doubt_about_pdb(pdb, corrected_pdb)
        for quota in self._store.all(ResourceQuota):
            if (corrected_quota := self._corrected_quota(quota)) and self._has_pods_of(quota.namespace):
                yield corrected_quota, self._doubt_about_quota(quota)

    def _has_pods_of(self, namespace: str) -> bool:
        """A snapshot has all pods that it could read. An export must show that by the counts of its workloads."""
        if not self._has_all_pods(namespace):
            return False
        if self._records.is_snapshot:
            return True
        counts = [
            (getattr(workload.status, "replicas", 0), len(self._store.pods_of(workload)))
            for workload in self._records.workloads
            if workload.namespace == namespace and not isinstance(workload, Job | CronJob)
        ]
        return bool(counts) and (self._is_busy(namespace) or all(listed >= reported for reported, listed in counts))

    def _is_busy(self, namespace: str) -> bool:
        """Return whether a pod was created or deleted so recently that a status may not have followed yet."""
        times = (pod.metadata.deletion_timestamp or pod.metadata.creation_timestamp for pod in self._pods[namespace])
        age = self._records.age(*times)
        return age is not None and age <= RETRY_GRACE

    @cached_property
    def _pods(self) -> dict[str, list[Pod]]:
        pods = group_pairs((obj.namespace, obj) for obj in self._records.objects if type(obj) is Pod)
        return {obj.namespace: pods.get(obj.namespace, []) for obj in self._records.objects}

    def _corrected_pdb(self, pdb: PodDisruptionBudget) -> PodDisruptionBudget | None:
        if pdb.metadata.is_handwritten or not is_counted(pdb):
            return None
        expected, desired, healthy = counted_status(self._store, pdb)
        if not (expected and self._knows_all_owners(pdb)):
            expected = pdb.status.expected_pods
            desired = pdb.status.desired_healthy
        corrected = with_counts(pdb, expected, desired, healthy)
        status = pdb.status
        is_same = (desired, healthy) == (status.desired_healthy, status.current_healthy)
        return None if is_same and corrected.status.disruptions_allowed == status.disruptions_allowed else corrected

    def _knows_all_owners(self, pdb: PodDisruptionBudget) -> bool:
        """Return whether the input has the replica counts from which a PDB may derive how many pods it expects."""
        pods = self._store.pods_matching(pdb.namespace, lenient_selector(pdb.spec.selector))
        ownership = self._store.ownership
        samples = {pod.metadata.owner_references: pod for pod in pods}.values()
        return all(ownership.workload(ownership.scale_owner(pod)) for pod in samples)

    def _doubt_about_pdb(self, pdb: PodDisruptionBudget, corrected: PodDisruptionBudget) -> str:
        if pdb.status.disruptions_allowed or not corrected.status.disruptions_allowed:
            return ""
        blocked = self._records.condition(pdb, "DisruptionAllowed", "False")
        age = self._records.age(blocked.time) if blocked else None
        if age is not None and age <= RETRY_GRACE:
            return ""
        return f"Its status allows no disruption, although {corrected.status.current_healthy} of its pods are ready"

    def _corrected_quota(self, quota: ResourceQuota) -> ResourceQuota | None:
        if quota.metadata.is_handwritten:
            return None
        usage = total_usage(quota, self._admitted_pods.get(quota.namespace, ()))
        if STORED_PODS in usage:
            finished = (pod for pod in self._pods[quota.namespace] if pod.is_terminal)
            usage[STORED_PODS] += total_usage(quota, map(self._session.admission.admit_existing, finished))[
                STORED_PODS
            ]
        lower = {
            name: str(usage[name])
            for name, reported in quota.status.used.items()
            if name in usage and self._has_all_users(name) and usage[name] < parse_quantity(reported)
        }
        return replace(quota, status=replace(quota.status, used=quota.status.used | lower)) if lower else None

    def _has_all_users(self, entry_name: str) -> bool:
        """Return whether the pods of the input are all that upstream counts for a quota's entry."""
        if entry_name == STORED_PODS:  # an export may leave out finished pods
            return self._records.is_snapshot
        resource = entry_name.removeprefix("requests.")
        is_also_claimed = resource.startswith(_DEVICE_CLASS_PREFIX) or any(
            device_class.spec.extended_resource_name == resource for device_class in self._store.all(DeviceClass)
        )
        return is_pod_entry(entry_name) and not is_also_claimed

    @cached_property
    def _admitted_pods(self) -> dict[str, list[AdmittedPod]]:
        return group_pairs((record.namespace, record.pod) for record in self._session.loaded_pods)

    def _doubt_about_quota(self, quota: ResourceQuota) -> str:
        return "" if self._is_busy(quota.namespace) else "Its status.used is higher than what its pods request"


def is_counted(pdb: PodDisruptionBudget) -> bool:
    """Return whether a PDB's status has counts that the disruption controller keeps up to date."""
    has_failed = any(condition.reason == SYNC_FAILED for condition in pdb.status.conditions)
    return pdb.status.expected_pods > 0 and not has_failed


def with_counts(pdb: PodDisruptionBudget, expected: int, desired: int, healthy: int) -> PodDisruptionBudget:
    """Return a PDB with the status that the disruption controller writes for some counts."""
    allowed = max(healthy - desired, 0) if expected > 0 else 0
    status = type(pdb.status)(allowed, current_healthy=healthy, desired_healthy=desired, expected_pods=expected)
    return replace(pdb, status=status)


def following_pods(pdb: PodDisruptionBudget, before: Store, after: Store) -> PodDisruptionBudget:
    """Return a PDB whose status has changed by as much as its pods have between two states."""
    old_counts = counted_status(before, pdb)
    new_counts = counted_status(after, pdb)
    if old_counts == new_counts or not is_counted(pdb):
        return pdb
    reported = (pdb.status.expected_pods, pdb.status.desired_healthy, pdb.status.current_healthy)
    counts = zip(reported, new_counts, old_counts, strict=True)
    return with_counts(pdb, *(max(count + new - old, 0) for count, new, old in counts))
