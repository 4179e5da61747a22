"""The DefaultPreemption algorithm: eligibility, candidate nodes, victims and node choice."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Sequence
from itertools import groupby

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.scheduler.cache.pod_group_tree import effective_priority
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.extenders.chain import Extenders
from kschedctl.scheduler.extenders.transport import ExtenderCallError, ExtenderVerb
from kschedctl.scheduler.framework.fit_error import fit_error_message
from kschedctl.scheduler.framework.runtime import Framework, PreFilterPhase
from kschedctl.scheduler.framework.status import Code, Status
from kschedctl.scheduler.preemption.node_statuses import ALL_REPRIEVED
from kschedctl.scheduler.preemption.result import Candidates, DryRunResult, PreemptionResult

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
    codes: npt.NDArray[np.uint8],
    nominated: str,
    *,
    limits: CandidateLimits | None = None,
    extenders: Extenders | None = None,
) -> PreemptionResult:
    """Find a node on which `pod` fits after lower-priority pods are evicted.

    Args:
        framework: The pod's profile.
        phase: The PreFilter result of the failed cycle.
        pod: The preemptor.
        cluster: The cluster, which is left unchanged.
        codes: uint8 (N,), every node's status code in that cycle, including nodes excluded by PreFilter.
        nominated: The pod's nominated node, or an empty string.
        limits: Limit the number of candidates as kube-scheduler does. None tries every potential node.
        extenders: Extenders that may filter the candidates.
    """
    from kschedctl.scheduler.preemption.extender_filter import call_extenders
    from kschedctl.scheduler.preemption.pick_node import pick_one_node_for_preemption
    from kschedctl.scheduler.preemption.select_victims import dry_run_preemption

    if (ineligible_reason := _ineligibility_reason(framework, pod, cluster, codes, nominated)) is not None:
        return PreemptionResult(eligible=False, message=ineligible_reason)
    potential_rows = cluster.present.order[codes[cluster.present.order] == int(Code.UNSCHEDULABLE)]
    if limits is not None and len(potential_rows):
        offset = limits.source.randrange(len(potential_rows))
        potential_rows = np.roll(potential_rows, -offset)
    dry_run_result = dry_run_preemption(framework, phase, pod, cluster, potential_rows)
    candidates = dry_run_result.candidates
    if limits is not None:
        candidates = _limit_candidates(candidates, len(potential_rows), limits)
    victimless: list[int] = []
    if extenders is not None and any(
        c.supports(ExtenderVerb.PREEMPT) for c in extenders.interested_clients(pod.pod)
    ):
        victimless = [row for row, status in dry_run_result.failed.items() if status is ALL_REPRIEVED]
        dry_run_result = DryRunResult(
            candidates, {row: s for row, s in dry_run_result.failed.items() if s is not ALL_REPRIEVED}
        )
    if not candidates and not victimless and (errors := dry_run_result.errors):
        texts = list(dict.fromkeys(errors[row] for row in cluster.present.order.tolist() if row in errors))
        return PreemptionResult(
            eligible=True, message=_aggregate_errors(texts), failed=dry_run_result.failed, error=True
        )
    if not candidates and framework.is_resize(pod):
        return _failed_resize_result(dry_run_result)
    if not candidates and not victimless:
        return PreemptionResult(
            eligible=True,
            failed=dry_run_result.failed,
            message=_no_candidates_message(cluster, dry_run_result),
        )
    if extenders is not None:
        try:
            candidates = call_extenders(extenders, pod, cluster, candidates, victimless)
        except ExtenderCallError as error:
            return PreemptionResult(
                eligible=True, message=str(error), failed=dry_run_result.failed, error=True
            )
        if not candidates:
            return PreemptionResult(
                eligible=True,
                failed=dry_run_result.failed,
                message=REASON_NO_CANDIDATE,
                keeps_nomination=True,
            )
    best_rows, eliminated_by = pick_one_node_for_preemption(cluster, candidates)
    best_rows.sort(key=cluster.nodes.names.__getitem__)
    return PreemptionResult(
        eligible=True,
        candidates=candidates,
        failed=dry_run_result.failed,
        eliminated_by=eliminated_by,
        best_rows=tuple(best_rows),
        nominated=best_rows[0],
    )


def _ineligibility_reason(
    framework: Framework,
    pod: PodRecord,
    cluster: ClusterState,
    codes: npt.NDArray[np.uint8],
    nominated: str,
) -> str | None:
    """Return why the pod may not preempt, if it may not (upstream `PodEligibleToPreemptOthers`)."""
    if pod.pod.preemption_policy == "Never":
        return REASON_POLICY_NEVER
    is_resize = framework.is_resize(pod)
    row = cluster.row_of(pod.pod.node_name if is_resize else nominated)
    # Upstream lets a pod preempt again once its nominated node has become unresolvable.
    if row is None or (codes[row] == Code.UNRESOLVABLE and not is_resize):
        return None
    by_group = framework.preempts_pod_groups and not framework.version.facts.groups.victims_keep_pod_priority
    for other in cluster.usage.pods[row]:
        record = cluster.pods.records[other]
        priority = effective_priority(cluster, record) if by_group else record.priority
        if priority < pod.priority and pod_terminating_by_preemption(record):
            return REASON_RESIZE_TERMINATING_POD if is_resize else REASON_TERMINATING_POD
    return None


def pod_terminating_by_preemption(record: PodRecord) -> bool:
    """Return whether a pod is terminating because kube-scheduler evicted it."""
    if not record.pod.is_terminating:
        return False
    target = next((c for c in record.pod.status.conditions if c.type == "DisruptionTarget"), None)
    return target is not None and (target.status, target.reason) == ("True", "PreemptionByScheduler")


def _limit_candidates(candidates: Candidates, node_count: int, limits: CandidateLimits) -> Candidates:
    """Truncate as kube-scheduler does: once there are enough candidates and one of them violates no PDB."""
    num_candidates = min(max(node_count * limits.percentage // 100, limits.absolute), node_count)
    has_enough = np.cumsum(candidates.num_pdb_violations == 0) > 0
    has_enough[: max(num_candidates - 1, 0)] = False
    return candidates.first(int(np.argmax(has_enough)) + 1) if has_enough.any() else candidates


def _failed_resize_result(dry_run_result: DryRunResult) -> PreemptionResult:
    """Describe why preemption cannot free enough for a resize. Its message counts only the pod's own node."""
    from kschedctl.scheduler.preemption.select_victims import NO_VICTIMS

    failed = {row: _RESIZE_NO_VICTIMS if s is NO_VICTIMS else s for row, s in dry_run_result.failed.items()}
    reasons = [reason for status in failed.values() for reason in status.reasons] or [_RESIZE_NOT_HELPFUL]
    return PreemptionResult(eligible=True, failed=failed, message=fit_error_message(1, Counter(reasons)))


def _no_candidates_message(cluster: ClusterState, dry_run_result: DryRunResult) -> str:
    """Build the nested FitError message. Nodes that were not tried count as "not helpful"."""
    count = cluster.present.count
    reasons: dict[str, int] = {}
    for status, same_status in groupby(dry_run_result.failed.values()):  # most neighbors have the same status
        node_count = len(list(same_status))
        for reason in status.reasons:
            reasons[reason] = reasons.get(reason, 0) + node_count
    if untried := count - len(dry_run_result.failed):
        reasons[REASON_NOT_HELPFUL] = reasons.get(REASON_NOT_HELPFUL, 0) + untried
    return fit_error_message(count, reasons)


def _aggregate_errors(texts: Sequence[str]) -> str:
    return texts[0] if len(texts) == 1 else f"[{', '.join(texts)}]"
