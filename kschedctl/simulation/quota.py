"""The ResourceQuota admission plugin: usage as loaded, plus the pods created and minus the pods deleted since."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import cached_property
from operator import add, sub
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.quota import (
    STORED_PODS,
    QuotaShortage,
    first_exceeded_entry,
    matches_scopes,
    missing_required_resources,
    total_usage,
)
from kschedctl.control_plane.admission.refused_fields import quota_settings
from kschedctl.control_plane.scheduler.cache.object_admission import NewObjectAdmitter
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.apps import StatefulSet
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage

_MAX_SHORT_GRACE_SECONDS: Final = 60
_Usage = dict[str, Quantity]
ExceededLimit = tuple[ResourceQuota, QuotaShortage]


class QuotaEntry(NamedTuple):
    """One limit of a quota, which is named as `namespace/name`."""

    quota: str
    name: str


class _Charge(NamedTuple):
    """Pods that start to count, or with a negative number stop. Those that are `only_stored` count as objects."""

    pod: AdmittedPod
    pod_count: int
    only_stored: bool = False

    def usage(self, quota: ResourceQuota) -> _Usage:
        usage = total_usage(quota, [self.pod] * abs(self.pod_count))
        return {name: ZERO if self.only_stored and name != STORED_PODS else amount for name, amount in usage.items()}


class QuotaLedger:
    """Tracks quota usage. Forks undo its changes.

    Args:
        cluster: The scheduler's cache, which holds the quotas and the undo journal.
        loaded_records: The pods that the quotas' `status.used` refers to.
        objects: The other objects that it refers to, if the cache already holds newer ones.
    """

    def __init__(
        self, cluster: ClusterState, loaded_records: Sequence[PodRecord], objects: ObjectStore | None = None
    ) -> None:
        self.objects = NewObjectAdmitter(cluster, objects or cluster.objects)
        self._cluster = cluster
        self._loaded_records = loaded_records
        self._indexed_object_store: object = None
        self._quotas_by_namespace: dict[str, list[ResourceQuota]] = {}
        self._charges_by_namespace: dict[str, list[_Charge]] = {}
        self._running_totals_by_quota: dict[str, tuple[ResourceQuota, list[_Usage]]] = {}
        """For each quota, the usage after each of the first changes in its namespace."""
        self._peaks: dict[QuotaEntry, Quantity] | None = None

    @contextmanager
    def measuring_peaks(self) -> Iterator[Mapping[QuotaEntry, Quantity]]:
        """Yield the most usage of each entry that a new pod asks for in the block, whether or not it is accepted."""
        self._peaks = {}
        try:
            yield self._peaks
        finally:
            self._peaks = None

    def quotas_in(self, namespace: str) -> Sequence[ResourceQuota]:
        """Return the quotas of a namespace."""
        if self._indexed_object_store is not self._cluster.objects:
            self._indexed_object_store = self._cluster.objects
            self._quotas_by_namespace = {}
            for quota in self._cluster.objects.all(ResourceQuota).values():
                self._quotas_by_namespace.setdefault(quota.namespace, []).append(quota)
        return self._quotas_by_namespace.get(namespace, ())

    def charge(self, pod: AdmittedPod, pod_count: int = 1, *, only_stored: bool = False) -> None:
        """Count a new pod, or with a negative number stop counting a deleted one. `only_stored` is for count/pods."""
        if self.quotas_in(pod.namespace):
            self._charges_by_namespace.setdefault(pod.namespace, []).append(_Charge(pod, pod_count, only_stored))
            self._cluster.journal.record(lambda: self._undo_last_charge(pod.namespace), visible_to_plugins=False)

    def recount(self, namespace: str, pods: Iterable[AdmittedPod]) -> None:
        """Count exactly these pods. Usage is not tracked while a namespace has no quota."""
        charged_pods = [
            *(_Charge(pod, 1) for pod in self._loaded_pods.get(namespace, ())),
            *self._charges_by_namespace.get(namespace, ()),
        ]
        for pod, pod_count, only_stored in (*charged_pods, *(_Charge(pod, -1) for pod in pods)):
            self.charge(pod, -pod_count, only_stored=only_stored)

    def _undo_last_charge(self, namespace: str) -> None:
        namespace_charges = self._charges_by_namespace[namespace]
        namespace_charges.pop()
        for quota in self.quotas_in(namespace):
            if quota.full_name in self._running_totals_by_quota:
                del self._running_totals_by_quota[quota.full_name][1][len(namespace_charges) + 1 :]

    def used(self, quota: ResourceQuota) -> _Usage:
        """Return the current usage. `status.used` also covers pods that are missing from the input."""
        cached_quota, running_totals = self._running_totals_by_quota.get(quota.full_name, (None, []))
        if cached_quota is not quota:
            loaded_usage = total_usage(quota, self._loaded_pods.get(quota.namespace, ()))
            reported = {name: parse_quantity(quota.status.used.get(name, "0")) for name in loaded_usage}
            running_totals = [{name: max(amount, reported[name]) for name, amount in loaded_usage.items()}]
            self._running_totals_by_quota[quota.full_name] = quota, running_totals
        for charge in self._charges_by_namespace.get(quota.namespace, [])[len(running_totals) - 1 :]:
            charged_usage = charge.usage(quota)
            apply = add if charge.pod_count > 0 else sub
            running_totals.append(
                {name: apply(used, charged_usage[name]) for name, used in running_totals[-1].items()}
            )
        return running_totals[-1]

    def block_reason(self, pod: AdmittedPod) -> BlockReason | None:
        """Return the quota that rejects a pod, or None if it is accepted."""
        for quota in self.quotas_in(pod.namespace):
            if not matches_scopes(quota, pod):
                continue
            if missing := dict(missing_required_resources(quota, pod.spec)):
                init_names = {container.name for container in pod.spec.init_containers}
                containers = (f"{'init ' * (name in init_names)}container {name}" for name in missing.values())
                unset_in = " and ".join(dict.fromkeys(containers))
                reason_text = f"{', '.join(missing)} in {unset_in}, which ResourceQuota {quota.full_name} requires"
                reason = self._over_quota(quota, reason_text, pod, tuple(missing), are_unset=True)
                return replace(reason, unset_in=unset_in, unset_containers=tuple(dict.fromkeys(missing.values())))
            if (shortfall := self._exceeded_entry(quota, pod)) is not None:
                hard_limit, used, requested = shortfall.formatted_amounts
                amounts = f"{shortfall.name}: {used} of {hard_limit} used, {requested} requested"
                reason = self._over_quota(quota, f"ResourceQuota {quota.full_name} ({amounts})", pod, [shortfall.name])
                return replace(reason, shortages=(shortfall,))
        return None

    def _exceeded_entry(self, quota: ResourceQuota, pod: AdmittedPod) -> QuotaShortage | None:
        used = self.used(quota)
        requested = total_usage(quota, [pod])
        if self._peaks is not None:
            for name, amount in requested.items():
                entry = QuotaEntry(quota.full_name, name)
                self._peaks[entry] = max(used[name] + amount, self._peaks.get(entry, ZERO))
        return first_exceeded_entry(quota, used, requested)

    def _over_quota(
        self, quota: ResourceQuota, text: str, pod: AdmittedPod, entries: Sequence[str], *, are_unset: bool = False
    ) -> BlockReason:
        key = WorkloadKey("ResourceQuota", quota.namespace, quota.name)
        controller = pod.metadata.controller
        owner = controller and self._cluster.objects.find(StatefulSet, controller.name, pod.namespace)
        settings = quota_settings(quota, entries, pod.spec, owner, are_unset=are_unset)
        return BlockReason(Stage.CREATE, BlockCode.QUOTA, key, text, tuple(entries) if are_unset else (), settings)

    def exceeded_limits(
        self, pods: Sequence[tuple[AdmittedPod, int]], *, counts_objects: bool = True
    ) -> list[ExceededLimit]:
        """Return every limit that creating each pod the given number of times would exceed.

        `counts_objects` includes the PVCs and other objects that the pods need. Each counts once.
        """
        exceeded_limits = []
        for namespace in sorted({pod.namespace for pod, _ in pods}):
            own_pods = [(pod, pod_count) for pod, pod_count in pods if pod.namespace == namespace]
            for quota in self.quotas_in(namespace):
                usage_per_pod = [(total_usage(quota, [pod]), pod_count) for pod, pod_count in own_pods]
                for name, used in self.used(quota).items():
                    hard_limit = parse_quantity(quota.spec.hard[name])
                    requested = sum((multiply(usage[name], pod_count) for usage, pod_count in usage_per_pod), ZERO)
                    if requested != ZERO and used + requested > hard_limit:
                        exceeded_limits.append((quota, QuotaShortage(name, hard_limit, used, requested)))
                if counts_objects:
                    shortages = self.objects.shortages(quota, (pod for pod, _ in own_pods))
                    exceeded_limits += ((quota, shortage) for shortage in shortages)
        return exceeded_limits

    def object_block_reason(self, namespace: str, objects: Sequence[TopLevel]) -> BlockReason | None:
        """Return the quota that rejects one of some new objects, without counting them."""
        if (rejection := self.objects.rejection(namespace, objects, self.quotas_in(namespace))) is None:
            return None
        return BlockReason(
            Stage.CREATE, BlockCode.QUOTA, WorkloadKey("ResourceQuota", namespace, rejection.name), rejection.text
        )

    def admit_objects(self, pod: AdmittedPod) -> BlockReason | None:
        """Count the new PVCs and ReplicaSet that a pod needs, unless one is rejected."""
        quotas = self.quotas_in(pod.namespace)
        if (rejection := self.objects.admit(pod, quotas)) is None:
            return None
        quota = next(quota for quota in quotas if quota.name == rejection.name)
        shortages = tuple(self.objects.shortages(quota, [pod]))
        reason = self._over_quota(quota, rejection.text, pod, [shortage.name for shortage in shortages])
        return replace(reason, shortages=shortages)

    def max_sets(self, pods: Sequence[AdmittedPod], set_limit: int) -> int:
        """Return how many times a set of pods can be created, up to a limit."""
        if any(map(self.block_reason, pods)):
            return 0
        for namespace in {pod.namespace for pod in pods}:
            for quota in self.quotas_in(namespace):
                used = self.used(quota)
                for name, usage_per_set in total_usage(
                    quota, (pod for pod in pods if pod.namespace == namespace)
                ).items():
                    if usage_per_set > ZERO:
                        free = parse_quantity(quota.spec.hard[name]) - used[name]
                        set_limit = min(set_limit, free.nano // usage_per_set.nano)
        return set_limit

    @cached_property
    def _loaded_pods(self) -> Mapping[str, Iterable[AdmittedPod]]:
        return group_pairs((pod_record.namespace, pod_record.pod) for pod_record in self._loaded_records)


def stops_slowly(pod: Pod) -> bool:
    """Return whether a deleted pod may hold its quota for minutes."""
    return (pod.spec.termination_grace_period_seconds or 0) > _MAX_SHORT_GRACE_SECONDS


def multiply(quantity: Quantity, multiplier: int) -> Quantity:
    """Multiply by doubling, because addition keeps the quantity's decimal or binary units."""
    if multiplier < 2:
        return quantity if multiplier else ZERO
    return multiply(quantity + quantity, multiplier // 2) + multiply(quantity, multiplier % 2)
