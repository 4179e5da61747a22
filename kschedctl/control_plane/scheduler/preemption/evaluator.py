"""The DefaultPreemption algorithm: eligibility, candidate nodes, victims and node choice."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Sequence
from itertools import groupby

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.pod_group_tree import effective_priority
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.extenders.chain import Extenders
from kschedctl.control_plane.scheduler.extenders.transport import ExtenderCallError, ExtenderVerb
from kschedctl.control_plane.scheduler.framework.fit_error import fit_error_message
from kschedctl.control_plane.scheduler.framework.runtime import Framework, PreFilterPhase
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.preemption.node_statuses import ALL_REPRIEVED
from kschedctl.control_plane.scheduler.preemption.result import Candidates, DryRunResult, PreemptionResult, SameStatus
from kschedctl.objects.selectors import aggregate_errors

REASON_POLICY_NEVER = "not eligible due to preemptionPolicy=Never."
REASON_TERMINATING_POD = "not eligible due to a terminating pod on the nominated node."
REASON_NO_CANDIDATE = "no candidate node for preemption"
REASON_NOT_HELPFUL = "Preemption is not helpful for scheduling"
REASON_RESIZE_TERMINATING_POD = "not eligible due to a terminating pod on the assigned node."
_RESIZE_NOT_HELPFUL = "Preemption is not helpful for pod resize"
_RESIZE_NO_VICTIMS = Status(Code.UNRESOLVABLE, ("No preemption victims found for pod resize",))


class CandidateLimits(Struct, frozen=True):
    """The `minCandidateNodes*` arguments, and the random source for the search offset."""

    percentage: int
    absolute: int
    source: random.Random


def preempt(
    framework: Framework,
    phase: PreFilterPhase,
    pod: PodRecord,
    cluster: ClusterState,
    status_codes: npt.NDArray[np.uint8],
    nominated_node: str,
    *,
    candidate_limits: CandidateLimits | None = None,
    extenders: Extenders | None = None,
) -> PreemptionResult:
    """Select the node on which `pod` fits after lower-priority pods are evicted.

    Args:
        framework: The pod's profile.
        phase: The PreFilter result of the failed cycle.
        pod: The preemptor.
        cluster: The cluster, which is left unchanged.
        status_codes: uint8 (N,), every node's status code in that cycle, including nodes excluded by PreFilter.
        nominated_node: The pod's nominated node, or an empty string.
        candidate_limits: Limit the number of candidates as kube-scheduler does. None tries every potential node.
        extenders: Extenders that may filter the candidates.
    """
    from kschedctl.control_plane.scheduler.preemption.extender_filter import call_extenders
    from kschedctl.control_plane.scheduler.preemption.pick_node import pick_one_node_for_preemption
    from kschedctl.control_plane.scheduler.preemption.select_victims import NO_VICTIMS, dry_run_preemption

    if (ineligible_reason := _ineligibility_reason(framework, pod, cluster, status_codes, nominated_node)) is not None:
        return PreemptionResult(eligible=False, message=ineligible_reason)
    potential_rows = cluster.present.order[status_codes[cluster.present.order] == int(Code.UNSCHEDULABLE)]
    if candidate_limits is not None and len(potential_rows):
        start_offset = candidate_limits.source.randrange(len(potential_rows))
        potential_rows = np.roll(potential_rows, -start_offset)
    may_have_victims = framework.preempts_pod_groups or cluster.pods.classes.has_priority_below(pod.priority)
    if not may_have_victims and not framework.is_resize(pod):
        message = _no_candidates_message(cluster, [(NO_VICTIMS, len(potential_rows))] if len(potential_rows) else [])
        return PreemptionResult(eligible=True, failed=SameStatus(potential_rows, NO_VICTIMS), message=message)
    dry_run_result = dry_run_preemption(framework, phase, pod, cluster, potential_rows)
    candidates = dry_run_result.candidates
    failed = dry_run_result.failed
    if candidate_limits is not None:
        candidates = _limit_candidates(candidates, len(potential_rows), candidate_limits)
    victimless_rows: list[int] = []
    clients = [] if extenders is None else extenders.interested_clients(pod.pod)
    if any(client.supports(ExtenderVerb.PREEMPT) for client in clients):
        victimless_rows = [row for row, status in failed.items() if status is ALL_REPRIEVED]
        failed = {row: status for row, status in failed.items() if status is not ALL_REPRIEVED}
        dry_run_result = DryRunResult(candidates, failed)
    if not candidates and not victimless_rows and (error_by_row := dry_run_result.errors):
        error_texts = (error_by_row[row] for row in cluster.present.order.tolist() if row in error_by_row)
        return PreemptionResult(eligible=True, message=aggregate_errors(error_texts), failed=failed, error=True)
    if not candidates and framework.is_resize(pod):
        return _failed_resize_result(dry_run_result)
    if not candidates and not victimless_rows:
        # Most neighbors have the same status.
        status_counts = [(status, len(list(same))) for status, same in groupby(failed.values())]
        return PreemptionResult(eligible=True, failed=failed, message=_no_candidates_message(cluster, status_counts))
    if extenders is not None:
        try:
            candidates = call_extenders(extenders, pod, cluster, candidates, victimless_rows)
        except ExtenderCallError as error:
            return PreemptionResult(eligible=True, message=str(error), failed=failed, error=True)
        if not candidates:
            return PreemptionResult(eligible=True, failed=failed, message=REASON_NO_CANDIDATE, keeps_nomination=True)
    best_rows, eliminated_by = pick_one_node_for_preemption(cluster, candidates)
    best_rows.sort(key=cluster.nodes.names.__getitem__)
    return PreemptionResult(
        eligible=True,
        candidates=candidates,
        failed=failed,
        eliminated_by=eliminated_by,
        best_rows=tuple(best_rows),
        nominated=best_rows[0],
    )


def _ineligibility_reason(
    framework: Framework,
    pod: PodRecord,
    cluster: ClusterState,
    status_codes: npt.NDArray[np.uint8],
    nominated_node: str,
) -> str | None:
    """Return why the pod may not preempt, if it may not (upstream `PodEligibleToPreemptOthers`)."""
    if pod.pod.preemption_policy == "Never":
        return REASON_POLICY_NEVER
    is_resize = framework.is_resize(pod)
    row = cluster.row_of(pod.pod.node_name if is_resize else nominated_node)
    # Upstream lets a pod preempt again once its nominated node has become unresolvable.
    if row is None or (status_codes[row] == Code.UNRESOLVABLE and not is_resize):
        return None
    keeps_pod_priority = framework.version.facts.groups.victims_keep_pod_priority
    uses_group_priority = framework.preempts_pod_groups and not keeps_pod_priority
    for other_pod_id in cluster.usage.pods[row]:
        pod_record = cluster.pods.records[other_pod_id]
        priority = effective_priority(cluster, pod_record) if uses_group_priority else pod_record.priority
        if priority < pod.priority and pod_terminating_by_preemption(pod_record):
            return REASON_RESIZE_TERMINATING_POD if is_resize else REASON_TERMINATING_POD
    return None


def pod_terminating_by_preemption(pod_record: PodRecord) -> bool:
    """Return whether a pod is terminating because kube-scheduler evicted it."""
    if not pod_record.pod.is_terminating:
        return False
    for condition in pod_record.pod.status.conditions:
        if condition.type == "DisruptionTarget":
            return condition.status == "True" and condition.reason == "PreemptionByScheduler"
    return False


def _limit_candidates(candidates: Candidates, node_count: int, candidate_limits: CandidateLimits) -> Candidates:
    """Truncate as kube-scheduler does: once there are enough candidates and one of them violates no PDB."""
    num_candidates = min(max(node_count * candidate_limits.percentage // 100, candidate_limits.absolute), node_count)
    has_enough_candidates = np.cumsum(candidates.num_pdb_violations == 0) > 0
    has_enough_candidates[: max(num_candidates - 1, 0)] = False
    return candidates.first(int(np.argmax(has_enough_candidates)) + 1) if has_enough_candidates.any() else candidates


def _failed_resize_result(dry_run_result: DryRunResult) -> PreemptionResult:
    """Describe why preemption cannot free enough for a resize. Its message counts only the pod's own node."""
    from kschedctl.control_plane.scheduler.preemption.select_victims import NO_VICTIMS

    statuses = dry_run_result.failed.items()
    failed = {row: _RESIZE_NO_VICTIMS if status is NO_VICTIMS else status for row, status in statuses}
    reasons = [reason for status in failed.values() for reason in status.reasons] or [_RESIZE_NOT_HELPFUL]
    return PreemptionResult(eligible=True, failed=failed, message=fit_error_message(1, Counter(reasons)))


def _no_candidates_message(cluster: ClusterState, status_counts: Sequence[tuple[Status, int]]) -> str:
    """Build the nested FitError message. Nodes that were not tried count as "not helpful"."""
    total_node_count = cluster.present.count
    reason_counts: dict[str, int] = {}
    for status, node_count in status_counts:
        for reason in status.reasons:
            reason_counts[reason] = reason_counts.get(reason, 0) + node_count
    if untried_node_count := total_node_count - sum(node_count for _, node_count in status_counts):
        reason_counts[REASON_NOT_HELPFUL] = reason_counts.get(REASON_NOT_HELPFUL, 0) + untried_node_count
    return fit_error_message(total_node_count, reason_counts)
