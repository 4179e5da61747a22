"""The ResourceQuota admission plugin: usage as loaded, plus the pods created and minus the pods deleted since."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import cached_property

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.context import AdmissionContext
from kschedctl.admission.quota import (
    QuotaShortage,
    first_exceeded_entry,
    matches_scopes,
    missing_required_resources,
    total_usage,
)
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.quantity import ZERO, Quantity, parse_quantity
from kschedctl.scheduler.cache.object_admission import NewObjectAdmitter
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.workloads import WorkloadKey

_Usage = dict[str, Quantity]
ExceededLimit = tuple[ResourceQuota, QuotaShortage]


class QuotaLedger:
    """Tracks quota usage. Forks undo its changes.

    Args:
        cluster: The scheduler's cache, which holds the quotas and the undo journal.
        loaded: The pods that the quotas' `status.used` refers to.
        objects: The other objects that it refers to, if the cache already holds newer ones.
    """

    def __init__(
        self, cluster: ClusterState, loaded: Sequence[PodRecord], objects: ObjectStore | None = None
    ) -> None:
        self.objects = NewObjectAdmitter(cluster, objects or cluster.objects)
        self._cluster, self._loaded = cluster, loaded
        self._objects: object = None
        self._quotas: dict[str, list[ResourceQuota]] = {}
        self._changes: dict[str, list[tuple[AdmittedPod, int]]] = {}
        self._totals: dict[str, tuple[ResourceQuota, list[_Usage]]] = {}
        """For each quota, the usage after each of the first changes in its namespace."""

    def quotas_in(self, namespace: str) -> Sequence[ResourceQuota]:
        """Return the quotas of a namespace."""
        if self._objects is not self._cluster.objects:
            self._objects, self._quotas = self._cluster.objects, {}
            for quota in self._cluster.objects.all(ResourceQuota).values():
                self._quotas.setdefault(quota.namespace, []).append(quota)
        return self._quotas.get(namespace, ())

    def charge(self, pod: AdmittedPod, count: int = 1) -> None:
        """Count a new pod, or with a negative number stop counting a deleted one."""
        if self.quotas_in(pod.namespace):
            self._changes.setdefault(pod.namespace, []).append((pod, count))
            self._cluster.journal.record(lambda: self._undo(pod.namespace), visible_to_plugins=False)

    def recount(self, namespace: str, pods: Iterable[AdmittedPod]) -> None:
        """Count exactly these pods. Usage is not tracked while a namespace has no quota."""
        counted = [
            *((pod, 1) for pod in self._loaded_pods.get(namespace, ())),
            *self._changes.get(namespace, ()),
        ]
        for pod, count in (*counted, *((pod, -1) for pod in pods)):
            self.charge(pod, -count)

    def _undo(self, namespace: str) -> None:
        changes = self._changes[namespace]
        changes.pop()
        for quota in self.quotas_in(namespace):
            if quota.full_name in self._totals:
                del self._totals[quota.full_name][1][len(changes) + 1 :]

    def used(self, quota: ResourceQuota) -> _Usage:
        """Return the current usage. `status.used` also covers pods that are missing from the input."""
        cached_quota, totals = self._totals.get(quota.full_name, (None, []))
        if cached_quota is not quota:
            loaded_usage = total_usage(quota, self._loaded_pods.get(quota.namespace, ()))
            totals = [
                {
                    name: max(loaded_usage[name], parse_quantity(quota.status.used.get(name, "0")))
                    for name in loaded_usage
                }
            ]
            self._totals[quota.full_name] = quota, totals
        for pod, count in self._changes.get(quota.namespace, [])[len(totals) - 1 :]:
            usage = total_usage(quota, [pod] * abs(count))
            totals.append(
                {n: used + usage[n] if count > 0 else used - usage[n] for n, used in totals[-1].items()}
            )
        return totals[-1]

    def rejection(self, pod: AdmittedPod) -> str:
        """Describe what a pod needs before the API server accepts it. Return "" if it is accepted."""
        reason = self.block_reason(pod)
        return "" if reason is None else reason.text

    def block_reason(self, pod: AdmittedPod) -> BlockReason | None:
        """Return the quota that rejects a pod, or None if it is accepted."""
        for quota in self.quotas_in(pod.namespace):
            if not matches_scopes(quota, pod):
                continue
            for resource, container in missing_required_resources(quota, pod.spec):
                text = f"{resource} in container {container}, which ResourceQuota {quota.full_name} requires"
                return _over_quota(quota.namespace, quota.name, text)
            if (
                short := first_exceeded_entry(quota, self.used(quota), total_usage(quota, [pod]))
            ) is not None:
                limit, used, requested = short.formatted_amounts
                amounts = f"{short.name}: {used} of {limit} used, {requested} requested"
                return _over_quota(
                    quota.namespace, quota.name, f"ResourceQuota {quota.full_name} ({amounts})"
                )
        return None

    def exceeded_limits(self, pods: Sequence[tuple[AdmittedPod, int]]) -> list[ExceededLimit]:
        """Return every limit that creating each pod the given number of times would exceed."""
        limits = []
        for namespace in sorted({pod.namespace for pod, _ in pods}):
            for quota in self.quotas_in(namespace):
                usages = [
                    (total_usage(quota, [pod]), count) for pod, count in pods if pod.namespace == namespace
                ]
                for name, used in self.used(quota).items():
                    hard, requested = (
                        parse_quantity(quota.spec.hard[name]),
                        sum((_multiply(u[name], n) for u, n in usages), ZERO),
                    )
                    if requested != ZERO and used + requested > hard:
                        limits.append((quota, QuotaShortage(name, hard, used, requested)))
        return limits

    def admit_objects(self, pod: AdmittedPod, context: AdmissionContext) -> BlockReason | None:
        """Count the new PVCs and ReplicaSet that a pod needs, unless one is rejected."""
        if (rejection := self.objects.admit(pod, self.quotas_in(pod.namespace), context)) is None:
            return None
        if rejection.by_quota:
            return _over_quota(pod.namespace, rejection.name, rejection.text)
        limit_range = WorkloadKey("LimitRange", pod.namespace, rejection.name)
        return BlockReason(Stage.CREATE, BlockCode.ADMISSION, limit_range, rejection.text)

    def max_sets(self, pods: Sequence[AdmittedPod], limit: int) -> int:
        """Return how many times a set of pods can be created, up to a limit."""
        if any(map(self.block_reason, pods)):
            return 0
        for namespace in {pod.namespace for pod in pods}:
            for quota in self.quotas_in(namespace):
                used = self.used(quota)
                for name, usage in total_usage(quota, (p for p in pods if p.namespace == namespace)).items():
                    if usage > ZERO:
                        limit = min(
                            limit, (parse_quantity(quota.spec.hard[name]) - used[name]).nano // usage.nano
                        )
        return limit

    @cached_property
    def _loaded_pods(self) -> dict[str, Iterable[AdmittedPod]]:
        pods: dict[str, list[AdmittedPod]] = {}
        for record in self._loaded:
            pods.setdefault(record.namespace, []).append(record.pod)
        return dict(pods)


def _over_quota(namespace: str, name: str, text: str) -> BlockReason:
    return BlockReason(Stage.CREATE, BlockCode.QUOTA, WorkloadKey("ResourceQuota", namespace, name), text)


def _multiply(quantity: Quantity, count: int) -> Quantity:
    """Multiply by doubling, because addition keeps the quantity's decimal or binary units."""
    if count < 2:
        return quantity if count else ZERO
    return _multiply(quantity + quantity, count // 2) + _multiply(quantity, count % 2)
