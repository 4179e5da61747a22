"""Suggest fixes for pod groups that stay pending in a simulation."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.best_effort import best_effort
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.inspectors import newly_unschedulable_nodes
from kschedctl.reports.simulate.pod_groups import GroupOfPods
from kschedctl.reports.suggest.model import SuggestionReport
from kschedctl.simulation.session import Session
from kschedctl.simulation.tracked_pod import TrackedPod

_MAX_GROUPS: Final = 2


def with_group_fixes(
    pod_groups: Sequence[GroupOfPods], tracked_pods: Sequence[TrackedPod], session: Session, cluster: Cluster
) -> list[GroupOfPods]:
    """Add fixes to the first few unscheduled groups, based on the final cluster state."""
    updated_groups, searches_left = [], _MAX_GROUPS if cluster.options.fixes else 0
    for pod_group in pod_groups:
        tracked_pod = None if pod_group.satisfied or not pod_group.exists else _pending_member(pod_group, tracked_pods)
        if tracked_pod is not None and searches_left:
            searches_left -= 1
            pod_group = replace(pod_group, suggestions=_suggest_group_fixes(tracked_pod, session, cluster))
        updated_groups.append(pod_group)
    return updated_groups


def _pending_member(pod_group: GroupOfPods, tracked_pods: Sequence[TrackedPod]) -> TrackedPod | None:
    """Return a pending member of a group, if any."""
    group_members = (
        tracked_pod
        for tracked_pod in tracked_pods
        if f"{tracked_pod.pod.namespace}/{tracked_pod.pod.spec.pod_group}" == pod_group.name
    )
    return next(
        (tracked_pod for tracked_pod in group_members if tracked_pod.pending and tracked_pod.record is not None), None
    )


@best_effort
def _suggest_group_fixes(tracked_pod: TrackedPod, session: Session, cluster: Cluster) -> list[SuggestionReport]:
    from kschedctl.advice.fix_context import index_workloads
    from kschedctl.advice.group_search import group_suggestions
    from kschedctl.operations.patch_target import patch_target_for_pods
    from kschedctl.reports.suggest.build import suggestion_reports

    assert tracked_pod.record is not None
    closed_nodes = newly_unschedulable_nodes(cluster.session.cluster, session.cluster)
    group_fixes = group_suggestions(session, tracked_pod.record, closed_nodes=closed_nodes)
    patch_target = patch_target_for_pods(group_fixes.equivalent_pods or [tracked_pod.pod], index_workloads(session))
    return suggestion_reports(group_fixes.fixes, patch_target)
