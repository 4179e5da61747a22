"""The order in which controllers delete pods when scaling down."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable

from kschedctl.objects.go_semantics import parse_int
from kschedctl.objects.pod import Pod
from kschedctl.workloads.readiness import is_ready

DELETION_COST = "controller.kubernetes.io/pod-deletion-cost"
_VALID_COST = re.compile(r"-|0$|[1-9]")
"""A valid deletion cost has no plus sign and no leading zero."""
_PHASE_RANKS = {"Pending": 0, "Unknown": 1}
_RUNNING_RANK = 2


def replica_deletion_order(pods: Iterable[Pod]) -> list[Pod]:
    """Sort pods in the order that a ReplicaSet deletes them.

    The criteria, in order: unassigned, earlier phase, not ready, lower deletion cost, more replicas on the
    same node, newer. Time since becoming ready and restart counts are ignored.
    """
    candidate_pods = list(pods)
    pods_per_node = Counter(pod.spec.node_name for pod in candidate_pods)
    newest_first = _newest_first(candidate_pods)
    return sorted(
        newest_first, key=lambda pod: (*_health_rank(pod), _deletion_cost(pod), -pods_per_node[pod.spec.node_name])
    )


def job_deletion_order(pods: Iterable[Pod]) -> list[Pod]:
    """Sort pods in a Job's deletion order: as for a ReplicaSet, but without deletion cost and colocation."""
    return sorted(_newest_first(pods), key=_health_rank)


def _newest_first(pods: Iterable[Pod]) -> list[Pod]:
    name_sorted_pods = sorted(pods, key=lambda pod: pod.name)
    return sorted(name_sorted_pods, key=lambda pod: pod.metadata.creation_timestamp or "", reverse=True)


def _health_rank(pod: Pod) -> tuple[bool, int, bool]:
    return bool(pod.spec.node_name), _PHASE_RANKS.get(pod.status.phase, _RUNNING_RANK), is_ready(pod)


def _deletion_cost(pod: Pod) -> int:
    cost_text = pod.metadata.annotations.get(DELETION_COST, "0")
    return parse_int(cost_text, 32) or 0 if _VALID_COST.match(cost_text) else 0
