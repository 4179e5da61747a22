"""A Workload with its requests and its state (upstream `workload.Info`)."""

from __future__ import annotations

from datetime import UTC, datetime
from functools import cached_property
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.kueue.pod_resources import Amounts, PodResources, to_amounts
from kschedctl.control_plane.kueue.waiting import WaitCode, Waiting
from kschedctl.objects.kueue import KueueAdmission, KueueWorkload, PodSetAssignment
from kschedctl.objects.meta import ResourceList, TimedCondition
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.times import epoch_seconds

FlavorResource = tuple[str, str]
Usage = dict[FlavorResource, int]

_LATEST_TIME: Final = 2**37
"""A time in the seventh millennium, so that the clock can advance and still be printed."""
NOT_TRIED: Final = Waiting(WaitCode.BEHIND_HEAD)


class PodSetInfo(Struct, frozen=True, gc=False):
    """A pod set that needs quota. `requests` are those of one pod, and `count` omits finished pods."""

    name: str
    spec: PodSpec
    requests: Amounts
    count: int
    problem: Waiting | None


class AssignedPodSet(Struct, frozen=True, gc=False):
    """The flavor and the total amount of each resource of a pod set."""

    name: str
    count: int
    flavors: dict[str, str]
    amounts: Amounts


class WorkloadPreemption(Struct, frozen=True):
    """An eviction in favor of another workload, with Kueue's reason, such as `InClusterQueue`."""

    by: WorkloadInfo
    reason: str


class WorkloadInfo:
    """A Workload in the queues.

    Attributes:
        source: The object as it was added.
        queued_at: Its place among workloads of the same priority, in seconds.
        cluster_queue: The ClusterQueue that it waits in or holds quota of, if there is one.
        assigned: Its quota, or None if it has none.
        usage: The same, by flavor and resource.
        reserved_at: When it got the quota.
        borrows: Whether it was admitted here, and took its ClusterQueue above the nominal quota.
        waiting: Why it has no quota.
        last_tried: For each pod set and resource, the flavor at which the last attempt stopped early.
        preemptions: Its preemptions, in order.
    """

    def __init__(self, source: KueueWorkload, pod_resources: PodResources, now: int) -> None:
        self.source = source
        self._pod_resources = pod_resources
        self.priority = source.spec.priority
        self.uid = source.metadata.uid or source.full_name
        eviction = source.condition("Evicted")
        restarts_wait = eviction is not None and eviction.reason in ("PodsReadyTimeout", "AdmissionCheck")
        queued_time = (
            eviction.last_transition_time if eviction and restarts_wait else source.metadata.creation_timestamp
        )
        self.queued_at = to_seconds(queued_time, now)
        self.cluster_queue = ""
        self.assigned: list[AssignedPodSet] | None = None
        self.usage: Usage = {}
        self.reserved_at = now
        self.borrows = False
        self.waiting = NOT_TRIED
        self.last_tried: dict[tuple[int, str], int] = {}
        self.preemptions: list[WorkloadPreemption] = []

    @cached_property
    def pod_sets(self) -> list[PodSetInfo]:
        """Follow totalRequestsFromPodSets."""
        counts = self._counts_after_reclaim()
        pod_sets = []
        for pod_set in self.source.spec.pod_sets:
            requests, problem = self._pod_resources.evaluate(pod_set.template.spec, self.source.namespace)
            pod_sets.append(PodSetInfo(pod_set.name, pod_set.template.spec, requests, counts[pod_set.name], problem))
        return pod_sets

    def _counts_after_reclaim(self) -> dict[str, int]:
        finished = {pods.name: pods.count for pods in self.source.status.reclaimable_pods}
        return {ps.name: max(ps.count - finished.get(ps.name, 0), 0) for ps in self.source.spec.pod_sets}

    def recorded_assignment(self, admission: KueueAdmission) -> list[AssignedPodSet]:
        """Follow totalRequestsFromAdmission."""
        remaining_counts = self._counts_after_reclaim()
        assigned = []
        total_counts = {pod_set.name: pod_set.count for pod_set in self.source.spec.pod_sets}
        for pod_set in admission.pod_set_assignments:
            count = total_counts.get(pod_set.name, 0) if pod_set.count is None else pod_set.count
            amounts = to_amounts(pod_set.resource_usage)
            remaining = remaining_counts.get(pod_set.name, count)
            if remaining < count:
                amounts = {resource: amount // count * remaining for resource, amount in amounts.items()}
            assigned.append(AssignedPodSet(pod_set.name, count, pod_set.flavors, amounts))
        return assigned

    def to_object(self) -> KueueWorkload:
        """Return the Workload with the status that Kueue would write, as far as it is read again."""
        admission = None
        conditions: tuple[TimedCondition, ...] = ()
        if self.assigned is not None:
            assignments = []
            for pod_set in self.assigned:
                amounts: ResourceList = {
                    name: f"{amount}m" if name == "cpu" else amount for name, amount in pod_set.amounts.items()
                }
                assignments.append(PodSetAssignment(pod_set.name, pod_set.flavors, amounts, pod_set.count))
            admission = KueueAdmission(self.cluster_queue, tuple(assignments))
            reserved_time = _to_timestamp(self.reserved_at)
            conditions = (TimedCondition("QuotaReserved", "True", last_transition_time=reserved_time),)
        return replace(
            self.source,
            metadata=replace(self.source.metadata, creation_timestamp=_to_timestamp(self.queued_at)),
            status=replace(self.source.status, admission=admission, conditions=conditions, admission_checks=()),
        )


def total_usage(pod_sets: list[AssignedPodSet]) -> Usage:
    """Sum the amounts by flavor and resource."""
    usage: Usage = {}
    for pod_set in pod_sets:
        for resource, flavor in pod_set.flavors.items():
            usage[flavor, resource] = usage.get((flavor, resource), 0) + pod_set.amounts.get(resource, 0)
    return usage


def to_seconds(timestamp: str | None, default: int) -> int:
    """Parse a time to seconds since 1970."""
    return min(int(epoch_seconds(timestamp) or default), _LATEST_TIME)


def _to_timestamp(seconds: int) -> str:
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
