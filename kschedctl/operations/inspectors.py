"""Inspect a simulation's decisions as they are made, and suggest fixes for unschedulable pods."""

from __future__ import annotations

from collections.abc import Callable, Collection
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.best_effort import best_effort
from kschedctl.operations.cluster import Cluster
from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.simulate.build import make_explainer
from kschedctl.reports.simulate.pending_inspection import Inspection, Inspector
from kschedctl.reports.suggest.model import SuggestionReport
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.simulation.pod_groups import waits_for_group
from kschedctl.simulation.scheduler.loop import DecisionInspector
from kschedctl.simulation.session import Session
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.manifests import ManifestSet
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WorkloadKey

_MAX_SMALL_CLUSTER_NODES: Final = 1000
_MAX_SEARCHES: Final = 5
_MAX_SEARCHES_IF_LARGE: Final = 2


def inspector(
    cluster: Cluster, head: ReportHeader, *, detail: bool = False, suggest: bool = False
) -> Callable[[Session], DecisionInspector]:
    """Return a factory for the callback that explains failures, and with `detail` also placements.

    `suggest` attaches fixes to the first few failures. Prefer `add_suggestions`, which knows the other pending pods.
    """
    inspect = make_explainer(head) if detail else Inspector(keep_node_results=bool(cluster.gaps)).inspect
    return lambda session: _inspect_with_fixes(inspect, cluster, session) if suggest else inspect


def _inspect_with_fixes(inspect: DecisionInspector, cluster: Cluster, session: Session) -> DecisionInspector:
    from kschedctl.advice.fix_commands import patch_target_for_pod
    from kschedctl.advice.fix_context import index_workloads
    from kschedctl.advice.search import suggest_fixes
    from kschedctl.reports.suggest.build import suggestion_reports

    searches_left = (
        _MAX_SEARCHES if session.cluster.nodes.count <= _MAX_SMALL_CLUSTER_NODES else _MAX_SEARCHES_IF_LARGE
    )

    def inspect_and_suggest(decision: Decision) -> object:
        nonlocal searches_left
        report, pod = inspect(decision), decision.pod
        if (
            decision.outcome is not Outcome.UNSCHEDULABLE
            or decision.group
            or not (searches_left and pod.pod.source)
        ):
            return report
        searches_left -= 1
        fixes = suggest_fixes(
            session,
            pod,
            decision,
            closed_nodes=newly_unschedulable_nodes(cluster.session.cluster, session.cluster),
        )
        report = replace(
            report, suggestions=suggestion_reports(fixes, patch_target_for_pod(pod, index_workloads(session)))
        )
        return replace(report, searched="briefly") if isinstance(report, Explanation) else report

    return inspect_and_suggest


def add_suggestions(
    result: SimulationResult,
    cluster: Cluster,
    draining: Collection[str] = (),
    manifest_set: ManifestSet | None = None,
) -> None:
    """Attach fixes to the first few groups of pods that are unschedulable at the end of a simulation."""
    groups: dict[tuple[WorkloadKey | int, str], list[TrackedPod]] = {}
    for tracked_pod in sorted(
        (tracked_pod for tracked_pod in result.tasks if tracked_pod.pending),
        key=lambda tracked_pod: tracked_pod.was_pending,
    ):
        if tracked_pod.outcome is Outcome.UNSCHEDULABLE and isinstance(
            tracked_pod.inspected, Explanation | Inspection
        ):
            owner = id(tracked_pod.inspected) if tracked_pod.workload.kind == "Pod" else tracked_pod.workload
            groups.setdefault((owner, tracked_pod.message), []).append(tracked_pod)
    limit = (
        _MAX_SEARCHES
        if result.session.cluster.nodes.count <= _MAX_SMALL_CLUSTER_NODES
        else _MAX_SEARCHES_IF_LARGE
    )
    for tracked_pods in list(groups.values())[:limit]:
        fixes, first_inspection = (
            _suggest_fixes(result, tracked_pods[0], cluster, draining, manifest_set),
            tracked_pods[0].inspected,
        )
        if fixes and tracked_pods[1:] and tracked_pods[0].workload.kind == "Pod":
            from kschedctl.reports.suggest.build import mark_verified_for_one_pod

            fixes = list(map(mark_verified_for_one_pod, fixes))
        report = replace(first_inspection, suggestions=fixes)
        report = replace(report, searched="briefly") if isinstance(report, Explanation) else report
        for tracked_pod in tracked_pods:
            tracked_pod.inspected = (
                report if tracked_pod.inspected is first_inspection else tracked_pod.inspected
            )


def newly_unschedulable_nodes(before: ClusterState, after: ClusterState) -> frozenset[str]:
    """Return the nodes that gained a cordon or a hard taint. Those are deliberate, so fixes must not undo them."""
    old_nodes = before.nodes

    def became_unschedulable(row: int, name: str) -> bool:
        old_row = old_nodes.row_of.get(name)
        node = after.nodes.objects[row]
        if old_row is None or node is old_nodes.objects[old_row]:
            return False
        new_taints = set(node.spec.taints) - set(old_nodes.objects[old_row].spec.taints)
        cordoned = node.spec.unschedulable and not old_nodes.objects[old_row].spec.unschedulable
        return cordoned or any(taint.is_hard for taint in new_taints)

    return frozenset(name for row, name in enumerate(after.nodes.names) if became_unschedulable(row, name))


@best_effort
def _suggest_fixes(
    result: SimulationResult,
    tracked_pod: TrackedPod,
    cluster: Cluster,
    draining: Collection[str],
    manifest_set: ManifestSet | None,
) -> list[SuggestionReport]:
    session = result.session
    if (
        tracked_pod.record is None
        or tracked_pod.record.pod.source is None
        or waits_for_group(session, tracked_pod.record)
    ):
        return []
    from kschedctl.advice.fix_commands import patch_target_for_pod
    from kschedctl.advice.fix_context import index_workloads
    from kschedctl.advice.search import suggest_fixes
    from kschedctl.advice.workload_verifier import WorkloadProgress
    from kschedctl.operations.pod_selection import manifest_files
    from kschedctl.reports.suggest.build import suggestion_reports

    decision = session.scheduler.decide(tracked_pod.record, session.cluster)
    pending = [other.record for other in result.tasks if other.pending and other.record]
    owners = index_workloads(session).owner_chain(tracked_pod.pod)
    progress = WorkloadProgress(
        pending, any(rollout.workload in owners for rollout in result.stuck_rollouts), draining
    )
    closed_nodes = newly_unschedulable_nodes(cluster.session.cluster, session.cluster).union(draining)
    fixes = suggest_fixes(session, decision.pod, decision, closed_nodes=closed_nodes, progress=progress)
    patch_target = patch_target_for_pod(decision.pod, index_workloads(session))
    if manifest_set is not None:
        manifests = manifest_files(manifest_set)
        patch_target = replace(
            patch_target, manifests=manifests, file=manifests.files.get(patch_target.target)
        )
    return suggestion_reports(fixes, patch_target)
