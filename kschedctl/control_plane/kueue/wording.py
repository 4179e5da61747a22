"""Word why Kueue does not admit a workload, and what to do about it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from kschedctl.control_plane.kueue.diagnosis import blocking_object, owner_key
from kschedctl.control_plane.kueue.manager import QueueManager
from kschedctl.control_plane.kueue.waiting import FlavorMismatch, FlavorProblem, Shortage, WaitCode
from kschedctl.control_plane.kueue.workload_info import WorkloadInfo
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.patches.json_patch import add_op, split_pointer
from kschedctl.objects.reporting.mismatch import Mismatch
from kschedctl.objects.reporting.proposal import Proposal, ProposedPatch
from kschedctl.objects.reporting.wording import Wording, describe_command, quotation
from kschedctl.objects.text.phrases import as_sentence, format_names
from kschedctl.objects.text.units import format_distinct_amounts

_INVALID: Final = ("Kueue rejects its requests, as {detail}", "Correct those requests, and recreate the workload")
_REASON_AND_ADVICE: Final = {
    WaitCode.DEACTIVATED: (
        "its Kueue Workload is deactivated, with spec.active set to false",
        "Find out why it was deactivated, and then set spec.active to true",
    ),
    WaitCode.NO_LOCAL_QUEUE: (
        "it asks Kueue for {local}, which does not exist",
        "Create {local}, or correct the label kueue.x-k8s.io/queue-name",
    ),
    WaitCode.LOCAL_QUEUE_INACTIVE: (
        "{local} admits nothing, because its stopPolicy is {detail}",
        "Ask the owner of {local} to set stopPolicy to None, or use another queue",
    ),
    WaitCode.NO_CLUSTER_QUEUE: (
        "{local} points to {queue}, which does not exist",
        "Create {queue}, or use another LocalQueue",
    ),
    WaitCode.CLUSTER_QUEUE_INACTIVE: (
        "{queue} is inactive, because {detail}",
        "Ask the owner of {queue} to activate it, or use another queue",
    ),
    WaitCode.NAMESPACE_MISMATCH: (
        "the namespaceSelector of {queue} does not select namespace {namespace}",
        "Label namespace {namespace} to match that selector, or use another queue",
    ),
    WaitCode.UNCOVERED_RESOURCE: (
        "its pods request {detail}, which is not in the coveredResources of {queue}",
        "Add {detail} to a resource group of {queue}, or stop requesting it. A LimitRange or a RuntimeClass may add "
        "the request",
    ),
    WaitCode.NO_MATCHING_FLAVOR: (
        "{problem}",
        "Recreate the workload with a toleration or a selector that suits the flavor. Waiting, more quota and more "
        "nodes do not help",
    ),
    WaitCode.EXCEEDS_MAXIMUM: (
        "{problem}",
        "Request {ceiling} for all its pods together, or ask the owner of {queue} for a higher nominalQuota",
    ),
    WaitCode.QUOTA_IN_USE: ("{problem}", "Wait for workloads to finish, or raise the nominalQuota of {queue}"),
    WaitCode.SKIPPED: (
        "another ClusterQueue in the cohort reserves the quota for its first waiting workload",
        "Wait for workloads to finish, or raise the nominalQuota of {queue}",
    ),
    WaitCode.BEHIND_HEAD: (
        "{queue} is StrictFIFO and keeps it behind {rival}, which is not admitted",
        "Set queueingStrategy: BestEffortFIFO in {queue}, although {rival} may then wait longer. Or give this "
        "workload a higher priority",
    ),
    WaitCode.ENDLESS_PREEMPTION: (
        "Kueue would endlessly admit it, and preempt it for {rival}",
        "Change the priorities, or the preemption policies of the ClusterQueues",
    ),
}
_NEEDS_INSPECTION: Final = (
    WaitCode.DEACTIVATED,
    WaitCode.NAMESPACE_MISMATCH,
    WaitCode.CLUSTER_QUEUE_INACTIVE,
    WaitCode.QUOTA_IN_USE,
)


def recorded_wait_wording(namespace: str, status: str) -> Wording:
    """Word a wait that only the `status` of a Workload in the real cluster explains."""
    return unexplained_wait_wording(namespace, "Kueue has not admitted it", quotation("Its status says", status))


def unexplained_wait_wording(namespace: str, reason: str, evidence: tuple[str, ...] = ()) -> Wording:
    """Word a wait for which the only advice is to inspect the Workload."""
    command = describe_command("workloads.kueue.x-k8s.io", namespace)
    return Wording(reason, evidence, "Read the conditions of its Workload", (command,))


def wait_wording(manager: QueueManager, workload: WorkloadInfo, mismatches: Sequence[Mismatch] = ()) -> Wording:
    """Word the wait of a workload that is not admitted. Its `mismatches` give the quota that would be enough."""
    waiting = workload.waiting
    source = workload.source
    queue = f"ClusterQueue {workload.cluster_queue}"
    subject = f"its pod set {waiting.pod_set}" if waiting.pod_set and len(workload.pod_sets) > 1 else "it"
    problems = [
        _problem_text(problem, subject, queue)
        for problem in sorted(waiting.problems, key=lambda problem: _rank(problem, waiting.code))
    ]
    rival = workload.preemptions[-1].by if workload.preemptions else None
    evidence = list(map(as_sentence, problems[1:]))
    evidence[:0] = _request_per_pod(workload)
    if rival is not None and workload not in manager.endless:
        evidence.insert(0, f"It is preempted by {owner_key(rival.source).in_words}.")
    if waiting.code is WaitCode.BEHIND_HEAD and (node := manager.queues.get(workload.cluster_queue)):
        rival = manager.pending[node].head
    slots = {
        "queue": queue,
        "local": f"LocalQueue {source.namespace}/{source.spec.queue_name}",
        "namespace": source.namespace,
        "detail": waiting.detail,
        "problem": problems[0] if problems else f"no flavor of {queue} suits it",
        "ceiling": _ceiling(waiting.problems),
        "rival": owner_key(rival.source).in_words if rival else "an earlier workload",
    }
    reason, advice = (text.format_map(slots) for text in _REASON_AND_ADVICE.get(waiting.code, _INVALID))
    commands = (describe_command(*blocking_object(workload)),) if waiting.code in _NEEDS_INSPECTION else ()
    return Wording(reason, tuple(evidence), advice, commands, proposals=tuple(_proposals(workload, mismatches)))


def _proposals(workload: WorkloadInfo, mismatches: Sequence[Mismatch]) -> Iterator[Proposal]:
    """Yield the change of the ClusterQueue that the advice names, if its value is known."""
    waiting = workload.waiting
    queue = ("ClusterQueue", "", workload.cluster_queue)
    if waiting.code is WaitCode.BEHIND_HEAD:
        yield Proposal(
            f"Set queueingStrategy: BestEffortFIFO in ClusterQueue {workload.cluster_queue}",
            "Earlier workloads may then wait longer, so ask the queue's owner first.",
            [ProposedPatch.of(queue, add_op("BestEffortFIFO", "spec", "queueingStrategy"))],
            names_object=True,
            other_advice="Give this workload a higher priority",
        )
    if waiting.code not in (WaitCode.EXCEEDS_MAXIMUM, WaitCode.QUOTA_IN_USE):
        return
    ends_by_itself = waiting.code is WaitCode.QUOTA_IN_USE
    smaller_request = f"Request {_ceiling(waiting.problems)} for all its pods together"
    quotas = {mismatch.has.path: mismatch for mismatch in mismatches if mismatch.has}
    paths = (path for path in quotas if path.endswith("/nominalQuota"))
    for flavor_paths in group_pairs((path.partition("/resources/")[0], path) for path in paths).values():
        amounts = format_names([f"{quotas[path].required} {quotas[path].key}" for path in flavor_paths])
        operations = (add_op(quotas[path].required, *split_pointer(path)) for path in flavor_paths)
        yield Proposal(
            f"Raise the nominalQuota of ClusterQueue {workload.cluster_queue} to {amounts}",
            "Ask the quota's owner first.",
            [ProposedPatch.of(queue, *operations)],
            names_object=True,
            other_advice="Wait for workloads to finish" if ends_by_itself else smaller_request,
            is_workaround=ends_by_itself,
        )


def _request_per_pod(workload: WorkloadInfo) -> list[str]:
    """Break down the total in the headline, which no manifest shows."""
    waiting = workload.waiting
    problem = min(waiting.problems, key=lambda problem: _rank(problem, waiting.code), default=None)
    if not isinstance(problem, Shortage) or len(workload.pod_sets) != 1:
        return []
    (pod_set,) = workload.pod_sets
    resource = problem.resource
    request = pod_set.requests.get(resource, 0)
    if pod_set.count < 2 or resource == "pods" or request * pod_set.count != problem.requested:
        return []
    amount, _ = format_distinct_amounts(resource, (request, problem.requested))
    return [f"Kueue admits its {pod_set.count} pods together, and each requests {amount} {resource}."]


def _ceiling(problems: Sequence[FlavorProblem]) -> str:
    """Return the most that a workload may request, if only one limit is in the way."""
    match [problem for problem in problems if isinstance(problem, Shortage) and problem.is_maximum]:
        case [limit] if limit.available:
            _, available = format_distinct_amounts(limit.resource, (limit.requested, limit.available))
            return f"at most {available} {limit.resource}"
    return "less"


def _rank(problem: FlavorProblem, code: WaitCode) -> int:
    """Put the problems first that have decided the code."""
    return 2 if isinstance(problem, FlavorMismatch) else int(problem.is_maximum != (code is WaitCode.EXCEEDS_MAXIMUM))


def _problem_text(problem: FlavorProblem, subject: str, queue: str) -> str:
    flavor = f"flavor {problem.flavor}"
    if isinstance(problem, FlavorMismatch):
        if problem.taint:
            return f"{subject} does not tolerate the taint {problem.taint} of {flavor} in {queue}"
        return f"{subject} selects nodes that do not match the nodeLabels of {flavor} in {queue}"
    requested, available = format_distinct_amounts(problem.resource, (problem.requested, problem.available))
    supply = f"allows at most {available}" if problem.is_maximum else f"has {available} unused"
    return f"{subject} requests {requested} {problem.resource}, but {queue} {supply} in {flavor}"
