"""Convert Kueue's decision for a workload."""

from __future__ import annotations

from itertools import groupby, islice
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.kueue.diagnosis import describe_problem, owner_key, quota_holders, recorded_status
from kschedctl.control_plane.kueue.manager import QueueManager
from kschedctl.control_plane.kueue.waiting import FlavorProblem, Shortage
from kschedctl.control_plane.kueue.workload_info import WorkloadInfo
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.diagnosis.causes.base import named
from kschedctl.reports.kueue.model import (
    FlavorShortage,
    KueueDecision,
    PodSetAdmission,
    PreemptedWorkload,
    QuotaUser,
    cause_title,
)
from kschedctl.simulation.stages import BlockReason

_MAX_USERS: Final = 20


def cause_text(reason: BlockReason) -> str:
    """Name the blocker, the kind of reason and its details: `ClusterQueue/a (quota in use): ...`."""
    return f"{cause_title(str(reason.blocker), reason.code)}: {reason.text}"


def without_workload(key: WorkloadKey, local_queue: str, reason: BlockReason) -> KueueDecision:
    """Describe a job for which Kueue creates no Workload."""
    return KueueDecision(workload=named(key), local_queue=local_queue, code=reason.code, cause=cause_text(reason))


def kueue_decision(manager: QueueManager, workload: WorkloadInfo, reason: BlockReason | None) -> KueueDecision:
    """Describe a Workload that is admitted, or held for a reason."""
    source = workload.source
    assigned = {pod_set.name: pod_set for pod_set in workload.assigned or ()}
    pod_sets = []
    for pod_set in source.spec.pod_sets:
        admitted, flavors = (own.count, own.flavors) if (own := assigned.get(pod_set.name)) else (0, {})
        known_flavors = filter(None, map(manager.flavors.get, flavors.values()))
        labels = dict(label for flavor in known_flavors for label in flavor.spec.node_labels.items())
        pod_sets.append(
            PodSetAdmission(
                name=pod_set.name, requested=pod_set.count, admitted=admitted, flavors=flavors, node_selector=labels
            )
        )
    decision = KueueDecision(
        workload=named(owner_key(source)),
        local_queue=source.spec.queue_name,
        cluster_queue=workload.cluster_queue or None,
        priority=workload.priority,
        admitted=reason is None,
        code=reason.code if reason else None,
        cause=cause_text(reason) if reason else "",
        recorded=recorded_status(source),
        pod_sets=pod_sets,
        borrows=workload.borrows,
    )
    if workload.assigned is not None:
        return replace(decision, victims=_victims(manager, workload))
    users = [
        QuotaUser(
            workload=named(owner_key(holder.workload.source)),
            cluster_queue=holder.workload.cluster_queue,
            priority=holder.workload.priority,
            flavor=holder.flavor,
            resource=holder.resource,
            amount=holder.amount,
        )
        for _, holders in groupby(quota_holders(manager, workload), lambda holder: (holder.flavor, holder.resource))
        for holder in islice(holders, _MAX_USERS)
    ]
    return replace(decision, shortages=list(map(_shortage, workload.waiting.problems)), quota_users=users)


def _shortage(problem: FlavorProblem) -> FlavorShortage:
    shortage = FlavorShortage(flavor=problem.flavor, message=describe_problem(problem))
    if not isinstance(problem, Shortage):
        return shortage
    return replace(
        shortage,
        resource=problem.resource,
        requested=problem.requested,
        available=problem.available,
        exceeds_maximum=problem.is_maximum,
    )


def _victims(manager: QueueManager, preemptor: WorkloadInfo) -> list[PreemptedWorkload]:
    return [
        PreemptedWorkload(
            workload=named(owner_key(victim.source)),
            cluster_queue=victim.cluster_queue,
            priority=victim.priority,
            pods=sum(pod_set.count for pod_set in victim.pod_sets),
            reason=reasons[0],
            readmitted=victim.assigned is not None,
        )
        for victim in manager.workloads.values()
        if (reasons := [preemption.reason for preemption in victim.preemptions if preemption.by is preemptor])
    ]
