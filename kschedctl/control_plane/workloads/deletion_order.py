"""The order in which controllers delete pods when scaling down."""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Callable, Iterable

from kschedctl.control_plane.workloads.readiness import is_ready
from kschedctl.objects.go.semantics import parse_int
from kschedctl.objects.pod import Pod
from kschedctl.objects.times import epoch_seconds

DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"
_VALID_COST = re.compile(r"-|0$|[1-9]")
"""A valid deletion cost has no plus sign and no leading zero."""
_PHASE_RANKS = {"Pending": 0, "Unknown": 1}
_RUNNING_RANK = 2


def _no_rank(_name: str) -> int:
    return 0


def replica_deletion_order(
    pods: Iterable[Pod],
    related_pods: Iterable[Pod] | None = None,
    *,
    now: float | None = None,
    rank: Callable[[str], int] = _no_rank,
) -> list[Pod]:
    """Sort pods in the order that a ReplicaSet deletes them, as upstream ActivePodsWithRanks does.

    The criteria, in order: unassigned, earlier phase, not ready, lower deletion cost, more related pods on the same
    node, ready for a shorter time, lower UID. The start time stands in for a ready time that the input lacks.
    Restart counts decide only between pods that became ready in the same second, which `rank` orders.

    Args:
        pods: The pods of one ReplicaSet.
        related_pods: The active pods of all ReplicaSets of its Deployment. Defaults to `pods`.
        now: The time in seconds since 1970. With it, ages with the same binary logarithm are equal.
        rank: Breaks ties by pod name, ahead of the UID.
    """
    candidate_pods = list(pods)
    pods_per_node = Counter(pod.spec.node_name for pod in (candidate_pods if related_pods is None else related_pods))
    return sorted(
        candidate_pods,
        key=lambda pod: (
            *_health_rank(pod),
            _deletion_cost(pod),
            -pods_per_node[pod.spec.node_name],
            _age_rank(pod, now),
            rank(pod.name),
            pod.uid,
        ),
    )


def job_deletion_order(pods: Iterable[Pod], rank: Callable[[str], int] = _no_rank) -> list[Pod]:
    """Sort pods in a Job's deletion order, as upstream ActivePods does: by health, and then youngest first."""
    return sorted(pods, key=lambda pod: (*_health_rank(pod), _age_rank(pod, None), rank(pod.name), pod.name))


def _age_rank(pod: Pod, now: float | None) -> float:
    """Follow upstream logarithmicRankDiff, which counts nanoseconds. A simulated pod has no time and is youngest."""
    timestamp = pod.status.kschedctl_ready_time or pod.status.start_time or pod.metadata.creation_timestamp
    if not timestamp or (started_at := epoch_seconds(timestamp)) is None:
        return -math.inf
    if now is None:
        return -started_at
    return int(math.log2((now - started_at) * 1e9)) if now > started_at else -1


def _health_rank(pod: Pod) -> tuple[bool, int, bool]:
    return bool(pod.spec.node_name), _PHASE_RANKS.get(pod.status.phase, _RUNNING_RANK), is_ready(pod)


def _deletion_cost(pod: Pod) -> int:
    cost_text = pod.metadata.annotations.get(DELETION_COST)
    return parse_int(cost_text, 32) or 0 if cost_text and _VALID_COST.match(cost_text) else 0
