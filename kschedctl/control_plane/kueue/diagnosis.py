"""Why a workload waits: the object that blocks it, the quota that is short and the workloads that hold it."""

from __future__ import annotations

from msgspec import Struct

from kschedctl.control_plane.kueue.manager import QueueManager
from kschedctl.control_plane.kueue.quota_tree import QueueNode
from kschedctl.control_plane.kueue.waiting import FlavorMismatch, FlavorProblem, Shortage, WaitCode, Waiting
from kschedctl.control_plane.kueue.workload_info import WorkloadInfo
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.objects.kueue import KueueWorkload
from kschedctl.objects.text.phrases import format_names
from kschedctl.objects.text.units import format_distinct_amounts, format_resource_amount


class QuotaHolder(Struct, frozen=True):
    """An admitted workload that uses a resource which another one needs."""

    workload: WorkloadInfo
    flavor: str
    resource: str
    amount: int


def owner_key(workload: KueueWorkload) -> WorkloadKey:
    """Return the object that users know a Workload by: its Job, custom resource or only pod."""
    owners = workload.metadata.owner_references
    owner = next((owner for owner in owners if owner.kind != "Pod"), owners[0] if len(owners) == 1 else None)
    kind, name = (owner.kind, owner.name) if owner else ("Workload", workload.name)
    return WorkloadKey(kind, workload.namespace, name)


def recorded_status(workload: KueueWorkload) -> str:
    """Return why a Workload waits according to its status, or an empty string."""
    checks = [check for check in workload.status.admission_checks if check.state != "Ready"]
    if checks and workload.status.admission:
        states = [f"AdmissionCheck {check.name} is {check.state}" for check in checks]
        return f"quota is reserved, but {format_names(states)}"
    condition = workload.condition("QuotaReserved", "False")
    return (condition.message or f"QuotaReserved is False ({condition.reason})") if condition else ""


def quota_holders(manager: QueueManager, workload: WorkloadInfo) -> list[QuotaHolder]:
    """Return the users of each short resource, largest first: in its own ClusterQueue, and borrowers in the cohort."""
    queue = manager.queues.get(workload.cluster_queue)
    holders = []
    for problem in workload.waiting.problems if queue else ():
        if isinstance(problem, Shortage) and not problem.is_maximum and queue is not None:
            key = problem.flavor, problem.resource
            queues = [node for node in queue.root.subtree() if isinstance(node, QueueNode)]
            users = [node for node in queues if node is queue or node.borrows_with(key)]
            if problem.requested > queue.nominal[key]:
                users = queues  # it has to borrow, so any use in the cohort is in the way
            uses = (
                QuotaHolder(workload, *key, workload.usage[key])
                for node in users
                for workload in node.admitted
                if workload.usage.get(key)
            )
            holders += sorted(uses, key=lambda holder: -holder.amount)
    return holders


def blocking_object(workload: WorkloadInfo) -> WorkloadKey:
    """Return the object that keeps a workload waiting."""
    source = workload.source
    match workload.waiting.code:
        case WaitCode.DEACTIVATED:
            return WorkloadKey("Workload", source.namespace, source.name)
        case WaitCode.NO_LOCAL_QUEUE | WaitCode.LOCAL_QUEUE_INACTIVE | WaitCode.NO_CLUSTER_QUEUE:
            return WorkloadKey("LocalQueue", source.namespace, source.spec.queue_name)
        case _:
            return WorkloadKey("ClusterQueue", "", workload.cluster_queue)


def describe_wait(manager: QueueManager, workload: WorkloadInfo) -> str:
    """Return the cause in a clause that follows the name of the blocking object."""
    waiting = workload.waiting
    queue = manager.queues.get(workload.cluster_queue)
    if waiting.code is WaitCode.BEHIND_HEAD and queue and (head := manager.pending[queue].head):
        return f"StrictFIFO keeps it behind {owner_key(head.source)}, which is not admitted"
    if waiting.code is WaitCode.ENDLESS_PREEMPTION:
        return f"Kueue would endlessly admit it, and preempt it for {owner_key(workload.preemptions[-1].by.source)}"
    pod_set = f"pod set {waiting.pod_set}: " if waiting.pod_set and len(workload.pod_sets) > 1 else ""
    return pod_set + _describe_waiting(waiting, workload)


def _describe_waiting(waiting: Waiting, workload: WorkloadInfo) -> str:
    if waiting.problems:
        problems = sorted(
            waiting.problems, key=lambda problem: 2 if isinstance(problem, FlavorMismatch) else int(problem.is_maximum)
        )
        more = f"; and {len(problems) - 3} more" if len(problems) > 3 else ""
        return "; ".join(f"flavor {problem.flavor}: {describe_problem(problem)}" for problem in problems[:3]) + more
    return {
        WaitCode.DEACTIVATED: "its spec.active is false",
        WaitCode.NO_LOCAL_QUEUE: "the LocalQueue does not exist",
        WaitCode.LOCAL_QUEUE_INACTIVE: f"its stopPolicy is {waiting.detail}",
        WaitCode.NO_CLUSTER_QUEUE: f"ClusterQueue {workload.cluster_queue} does not exist",
        WaitCode.CLUSTER_QUEUE_INACTIVE: f"the ClusterQueue is inactive, because {waiting.detail}",
        WaitCode.NAMESPACE_MISMATCH: f"its namespaceSelector does not select namespace {workload.source.namespace}",
        WaitCode.UNCOVERED_RESOURCE: f"the pods request {waiting.detail}, which is not in its coveredResources",
        WaitCode.SKIPPED: "another ClusterQueue in the cohort reserves the quota for its first waiting workload",
    }.get(waiting.code, waiting.detail)


def describe_problem(problem: FlavorProblem) -> str:
    """Return why one flavor does not fit."""
    if isinstance(problem, FlavorMismatch):
        return f"untolerated taint {problem.taint}" if problem.taint else "nodeLabels do not match the node affinity"
    requested, available = format_distinct_amounts(problem.resource, (problem.requested, problem.available))
    if problem.is_maximum:
        return f"requests {requested} {problem.resource}, but the quota allows at most {available}"
    missing = format_resource_amount(problem.resource, problem.requested - problem.available)
    return f"requests {requested} {problem.resource}, {available} unused, {missing} more needed"
