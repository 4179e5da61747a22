"""The DefaultPreemption algorithm: eligibility, candidate nodes, victims and node choice."""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Sequence
from itertools import groupby

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.cluster.group_tree import effective_priority
from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.state import ClusterState
from kschedctl.extenders.call import CallError, ExtenderVerb
from kschedctl.extenders.chain import Extenders
from kschedctl.framework.fit_error import fit_error
from kschedctl.framework.runtime import Framework, PreFilterPhase
from kschedctl.framework.status import Code, Status
from kschedctl.preemption.result import Candidates, DryRun, PreemptionResult
from kschedctl.preemption.statuses import ALL_REPRIEVED

Ints = npt.NDArray[np.int64]

NEVER = "not eligible due to preemptionPolicy=Never."
TERMINATING = "not eligible due to a terminating pod on the nominated node."
NONE_LEFT = "no candidate node for preemption"
NOT_HELPFUL = "Preemption is not helpful for scheduling"
RESIZE_TERMINATING = "not eligible due to a terminating pod on the assigned node."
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
    from kschedctl.preemption.choice import choose
    from kschedctl.preemption.extended import extended
    from kschedctl.preemption.victims import dry_run

    if (refusal := _not_eligible(framework, pod, cluster, codes, nominated)) is not None:
        return PreemptionResult(eligible=False, message=refusal)
    potential = cluster.present.order[codes[cluster.present.order] == int(Code.UNSCHEDULABLE)]
    if limits is not None and len(potential):
        offset = limits.source.randrange(len(potential))
        potential = np.roll(potential, -offset)
    tried = dry_run(framework, phase, pod, cluster, potential)
    candidates = tried.candidates
    if limits is not None:
        candidates = _limited(candidates, len(potential), limits)
    victimless: list[int] = []
    if extenders is not None and any(c.has(ExtenderVerb.PREEMPT) for c in extenders.interested(pod.pod)):
        victimless = [row for row, status in tried.failed.items() if status is ALL_REPRIEVED]
        tried = DryRun(candidates, {row: s for row, s in tried.failed.items() if s is not ALL_REPRIEVED})
    if not candidates and not victimless and (errors := tried.errors):
        texts = list(dict.fromkeys(errors[row] for row in cluster.present.order.tolist() if row in errors))
        return PreemptionResult(eligible=True, message=_aggregate(texts), failed=tried.failed, error=True)
    if not candidates and framework.is_resize(pod):
        return _failed_resize(tried)
    if not candidates and not victimless:
        return PreemptionResult(eligible=True, failed=tried.failed, message=_no_candidates(cluster, tried))
    if extenders is not None:
        try:
            candidates = extended(extenders, pod, cluster, candidates, victimless)
        except CallError as error:
            return PreemptionResult(eligible=True, message=str(error), failed=tried.failed, error=True)
        if not candidates:
            return PreemptionResult(
                eligible=True, failed=tried.failed, message=NONE_LEFT, keeps_nomination=True
            )
    left, lost = choose(cluster, candidates)
    left.sort(key=cluster.nodes.names.__getitem__)
    return PreemptionResult(
        eligible=True,
        candidates=candidates,
        failed=tried.failed,
        criteria=lost,
        chosen=tuple(left),
        nominated=left[0],
    )


def _not_eligible(
    framework: Framework,
    pod: PodRecord,
    cluster: ClusterState,
    codes: npt.NDArray[np.uint8],
    nominated: str,
) -> str | None:
    """Return why the pod may not preempt, if it may not (upstream `PodEligibleToPreemptOthers`)."""
    if pod.pod.preemption_policy == "Never":
        return NEVER
    resize = framework.is_resize(pod)
    row = cluster.row_of(pod.pod.node_name if resize else nominated)
    if row is None or (codes[row] == Code.UNRESOLVABLE and not resize):
        return None
    by_group = framework.takes_groups and not framework.version.facts.groups.victims_keep_pod_priority
    for other in cluster.usage.pods[row]:
        record = cluster.pods.records[other]
        own = effective_priority(cluster, record) if by_group else record.priority
        if own < pod.priority and is_preempted(record):
            return RESIZE_TERMINATING if resize else TERMINATING
    return None


def is_preempted(record: PodRecord) -> bool:
    """Return whether a pod is terminating because kube-scheduler evicted it."""
    if not record.pod.is_terminating:
        return False
    target = next((c for c in record.pod.status.conditions if c.type == "DisruptionTarget"), None)
    return target is not None and (target.status, target.reason) == ("True", "PreemptionByScheduler")


def _limited(candidates: Candidates, nodes: int, limits: CandidateLimits) -> Candidates:
    """Truncate as kube-scheduler does: once there are enough candidates and one of them violates no PDB."""
    wanted = min(max(nodes * limits.percentage // 100, limits.absolute), nodes)
    enough = np.cumsum(candidates.violations == 0) > 0
    enough[: max(wanted - 1, 0)] = False
    return candidates.first(int(np.argmax(enough)) + 1) if enough.any() else candidates


def _failed_resize(tried: DryRun) -> PreemptionResult:
    """Describe why preemption cannot free enough for a resize. Its message counts only the pod's own node."""
    from kschedctl.preemption.victims import NO_VICTIMS

    failed = {row: _RESIZE_NO_VICTIMS if s is NO_VICTIMS else s for row, s in tried.failed.items()}
    reasons = [reason for status in failed.values() for reason in status.reasons] or [_RESIZE_NOT_HELPFUL]
    return PreemptionResult(eligible=True, failed=failed, message=fit_error(1, Counter(reasons)))


def _no_candidates(cluster: ClusterState, tried: DryRun) -> str:
    """Build the nested FitError message. Nodes that were not tried count as "not helpful"."""
    count = cluster.present.count
    reasons: dict[str, int] = {}
    for status, run in groupby(tried.failed.values()):  # most neighbors have the same status
        nodes = len(list(run))
        for reason in status.reasons:
            reasons[reason] = reasons.get(reason, 0) + nodes
    if untried := count - len(tried.failed):
        reasons[NOT_HELPFUL] = reasons.get(NOT_HELPFUL, 0) + untried
    return fit_error(count, reasons)


def _aggregate(texts: Sequence[str]) -> str:
    return texts[0] if len(texts) == 1 else f"[{', '.join(texts)}]"
