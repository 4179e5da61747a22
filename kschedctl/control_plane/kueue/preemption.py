"""Kueue's classic preemption: which admitted workloads give up their quota (upstream `scheduler/preemption`)."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from msgspec import Struct

from kschedctl.control_plane.kueue.quota_tree import QueueNode, QuotaNode
from kschedctl.control_plane.kueue.workload_info import FlavorResource, Usage, WorkloadInfo

IN_CLUSTER_QUEUE: Final = "InClusterQueue"
IN_COHORT_RECLAMATION: Final = "InCohortReclamation"
IN_COHORT_WHILE_BORROWING: Final = "InCohortReclaimWhileBorrowing"


class PreemptionTarget(Struct, frozen=True, gc=False):
    """A workload that may be preempted.

    Attributes:
        workload: The workload.
        queue: Its ClusterQueue.
        reason: Kueue's reason.
        common_cohort: The lowest Cohort above both ClusterQueues. None if they are the same.
        allows_borrowing: Whether the preemptor may borrow after preempting it.
    """

    workload: WorkloadInfo
    queue: QueueNode
    reason: str
    common_cohort: QuotaNode | None = None
    allows_borrowing: bool = True


def classical_preemptions(
    preemptor: WorkloadInfo, queue: QueueNode, requests: Usage, contested: Collection[FlavorResource]
) -> list[PreemptionTarget]:
    """Return a minimal set of workloads without which the requests fit, or nothing.

    `contested` are the resources that do not fit now.
    """
    policy = queue.spec.preemption
    own = [
        PreemptionTarget(workload, queue, IN_CLUSTER_QUEUE)
        for workload in _preemptible(preemptor, queue, policy.within_cluster_queue, contested)
    ]
    by_hierarchy, by_priority = _candidates_in_cohort(preemptor, queue, requests, contested)
    candidates = [
        target for group in (by_hierarchy, by_priority, own) for target in sorted(group, key=_candidate_order)
    ]
    must_not_borrow = policy.borrow_within_cohort.policy == "Never"
    attempts: tuple[bool, ...]
    if len(candidates) == len(own) or (
        must_not_borrow and any(queue.usage[key] >= queue.nominal[key] for key in contested)
    ):
        attempts = (True,)
    else:
        attempts = (False, True) if must_not_borrow and not by_hierarchy else (True, False)
    for may_borrow in attempts:
        targets = []
        fits = False
        for candidate in candidates:
            if _is_valid(candidate, contested, may_borrow):
                candidate.queue.remove_usage(candidate.workload.usage)
                targets.append(candidate)
                if fits := _workload_fits(queue, requests, may_borrow):
                    _fill_back_workloads(targets, queue, requests, may_borrow)
                    break
        for target in targets:
            target.queue.add_usage(target.workload.usage)
        if fits:
            return targets
    return []


def _candidate_order(candidate: PreemptionTarget) -> tuple[int, int, str]:
    """Prefer low priority, then recent admission."""
    return candidate.workload.priority, -candidate.workload.reserved_at, candidate.workload.uid


def _preemptible(
    preemptor: WorkloadInfo, queue: QueueNode, policy: str, contested: Collection[FlavorResource]
) -> list[WorkloadInfo]:
    """Follow SatisfiesPreemptionPolicy and WorkloadUsesResources."""
    if policy == "Never":
        return []
    priority = preemptor.priority
    allows_equal = policy == "LowerOrNewerEqualPriority"
    return [
        workload
        for workload in queue.admitted
        if (
            policy == "Any"
            or workload.priority < priority
            or (allows_equal and workload.priority == priority and preemptor.queued_at < workload.queued_at)
        )
        and not workload.usage.keys().isdisjoint(contested)
    ]


def _candidates_in_cohort(
    preemptor: WorkloadInfo, queue: QueueNode, requests: Usage, contested: Collection[FlavorResource]
) -> tuple[list[PreemptionTarget], list[PreemptionTarget]]:
    """Return the borrowers over which the preemptor has a hierarchical advantage, and the others.

    It has the advantage once it fits in the quota of a subtree that the borrower is not part of.
    """
    policy = queue.spec.preemption
    by_hierarchy: list[PreemptionTarget] = []
    by_priority: list[PreemptionTarget] = []
    if policy.reclaim_within_cohort == "Never":
        return by_hierarchy, by_priority
    while_borrowing = policy.borrow_within_cohort
    has_advantage = False
    for below, cohort in zip([queue, *queue.ancestors], queue.ancestors, strict=False):
        has_advantage = has_advantage or not any(below.borrows_with(key, amount) for key, amount in requests.items())
        requests = {key: max(0, amount - below.local_available(key)) for key, amount in requests.items()}
        for borrower in _borrowing_queues(cohort, below, contested):
            for workload in _preemptible(preemptor, borrower, policy.reclaim_within_cohort, contested):
                threshold = while_borrowing.max_priority_threshold
                if has_advantage:
                    by_hierarchy.append(PreemptionTarget(workload, borrower, IN_COHORT_RECLAMATION, cohort))
                elif (
                    while_borrowing.policy == "Never"
                    or workload.priority >= preemptor.priority
                    or (threshold is not None and workload.priority > threshold)
                ):
                    by_priority.append(PreemptionTarget(workload, borrower, IN_COHORT_RECLAMATION, cohort, False))
                else:
                    by_priority.append(PreemptionTarget(workload, borrower, IN_COHORT_WHILE_BORROWING, cohort))
    return by_hierarchy, by_priority


def _borrowing_queues(
    cohort: QuotaNode, skipped: QuotaNode, contested: Collection[FlavorResource]
) -> Iterator[QueueNode]:
    for child in cohort.children:
        if child is skipped or child.is_within_nominal(contested):
            continue
        if not isinstance(child, QueueNode):
            yield from _borrowing_queues(child, skipped, contested)
        elif not child.inactive_reason:
            yield child


def _is_valid(candidate: PreemptionTarget, contested: Collection[FlavorResource], may_borrow: bool) -> bool:
    """Return whether a candidate's subtree still borrows, now that earlier candidates are gone."""
    if candidate.common_cohort is None:
        return True
    if may_borrow and not candidate.allows_borrowing:
        return False
    path = [candidate.queue, *candidate.queue.ancestors]
    return not any(node.is_within_nominal(contested) for node in path[: path.index(candidate.common_cohort)])


def _workload_fits(queue: QueueNode, requests: Usage, may_borrow: bool) -> bool:
    for key, amount in requests.items():
        if (not may_borrow and queue.borrows_with(key, amount)) or amount > max(0, queue.available(key)):
            return False
    return True


def _fill_back_workloads(targets: list[PreemptionTarget], queue: QueueNode, requests: Usage, may_borrow: bool) -> None:
    """Spare the targets that the later ones made unnecessary."""
    for index in range(len(targets) - 2, -1, -1):
        target = targets[index]
        target.queue.add_usage(target.workload.usage)
        if _workload_fits(queue, requests, may_borrow):
            del targets[index]
        else:
            target.queue.remove_usage(target.workload.usage)
