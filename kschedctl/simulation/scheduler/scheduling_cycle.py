"""One scheduling cycle whose effects are immediate."""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cycle.apply_decision import (
    apply_post_filter_changes,
    decision_after_rejection,
    evict_and_retry,
    place_pod,
)
from kschedctl.control_plane.scheduler.cycle.decision import Decision, Outcome
from kschedctl.control_plane.scheduler.cycle.post_filter import RUN_POST_FILTER, SKIP_POST_FILTER
from kschedctl.control_plane.scheduler.cycle.schedule_one import Scheduler
from kschedctl.control_plane.scheduler.preemption.result import Candidate


class CycleResult(Struct, frozen=True):
    """The last decision of a cycle, and the victims that were removed before it."""

    decision: Decision
    preempted: Candidate | None = None

    @property
    def node(self) -> str | None:
        """The node that the pod was assigned to."""
        return self.decision.selected_node if self.decision.outcome is Outcome.SCHEDULED else None


def nominated_candidate(decision: Decision) -> Candidate | None:
    """Return the node and victims that preemption chose, if any."""
    preemption = decision.preemption
    return None if preemption is None or preemption.nominated is None else preemption.candidates[preemption.nominated]


def decide(
    scheduler: Scheduler, cluster: ClusterState, pod: PodRecord, scope: Ints | None = None, *, preempt: bool = True
) -> Decision:
    """Decide where a pod goes, and try again after each ResourceClaim that PostFilter deallocates."""
    post_filter = RUN_POST_FILTER if preempt else SKIP_POST_FILTER
    while True:
        decision = scheduler.decide(pod, cluster, scope=scope, post_filter=post_filter)
        if not preempt or decision.nominated_by_preemption or not apply_post_filter_changes(decision):
            return decision


def run_cycle(
    scheduler: Scheduler,
    cluster: ClusterState,
    pod: PodRecord,
    scope: Ints | None = None,
    *,
    preempt: bool = True,
    on_decision: Callable[[Decision], object] | None = None,
) -> CycleResult:
    """Assign a pod to a node in the scheduler's cache, removing its victims at once.

    Args:
        scheduler: Makes the decision.
        cluster: The cache to change.
        pod: An unbound pod.
        scope: The rows of the only nodes to consider, or None for all.
        preempt: Whether to run the PostFilter plugins.
        on_decision: Called with the first decision, before the cache changes.
    """
    decision = decide(scheduler, cluster, pod, scope, preempt=preempt)
    if on_decision is not None:
        on_decision(decision)
    if (preemption_candidate := nominated_candidate(decision)) is not None:
        apply_post_filter_changes(decision)
        decision = evict_and_retry(scheduler, decision, scope)
    if decision.outcome is Outcome.SCHEDULED and (rejection := place_pod(decision)) is not None:
        decision = decision_after_rejection(decision, rejection)
    return CycleResult(decision, preemption_candidate)
