"""Inspect a simulation's decisions as they are made, and suggest fixes for unschedulable pods."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Sequence
from typing import TYPE_CHECKING, Final

from msgspec.structs import replace

from kschedctl.advice.best_effort import best_effort
from kschedctl.objects.node import Node
from kschedctl.observer import Observer
from kschedctl.operations.cluster import Cluster
from kschedctl.reports.cause.evidence import without_workarounds
from kschedctl.reports.cause.of_pods import cause_of_pods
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

if TYPE_CHECKING:
    from kschedctl.advice.search import Suggestion
    from kschedctl.operations.owner_causes import OwnerCause

_MAX_TRACED: Final = 50
_MAX_PODS_FOR_SEARCHES: Final = 2000
_MAX_SMALL_CLUSTER_NODES: Final = 1000
_MAX_SEARCHES: Final = 5
_MAX_SEARCHES_IF_LARGE: Final = 2


def inspector(
    cluster: Cluster, head: ReportHeader, *, detail: bool = False, suggest: bool = False
) -> Callable[[Session], DecisionInspector]:
    """Return a factory for the callback that explains failures, and with `detail` also placements.

    `suggest` attaches fixes to the first few failures. Prefer `add_suggestions`, which knows the other pending pods.
    """
    inspect_decision = make_explainer(head) if detail else Inspector(keep_node_results=bool(cluster.gaps)).inspect
    return lambda session: _inspect_with_fixes(inspect_decision, cluster, session) if suggest else inspect_decision


def _inspect_with_fixes(inspect_decision: DecisionInspector, cluster: Cluster, session: Session) -> DecisionInspector:
    from kschedctl.advice.fix_commands import patch_target_for_pod
    from kschedctl.advice.fix_context import index_workloads
    from kschedctl.advice.search import suggest_fixes
    from kschedctl.reports.suggest.build import suggestion_reports

    searches_left = (
        _MAX_SEARCHES if session.cluster.nodes.count <= _MAX_SMALL_CLUSTER_NODES else _MAX_SEARCHES_IF_LARGE
    )

    def inspect_and_suggest(decision: Decision) -> object:
        nonlocal searches_left
        inspection_report, pod = inspect_decision(decision), decision.pod
        if decision.outcome is not Outcome.UNSCHEDULABLE or decision.group or not (searches_left and pod.pod.source):
            return inspection_report
        searches_left -= 1
        suggested_fixes = suggest_fixes(
            session, pod, decision, closed_nodes=newly_unschedulable_nodes(cluster.session.cluster, session.cluster)
        )
        inspection_report = replace(
            inspection_report,
            suggestions=suggestion_reports(suggested_fixes, patch_target_for_pod(pod, index_workloads(session))),
        )
        return (
            replace(inspection_report, searched="briefly")
            if isinstance(inspection_report, Explanation)
            else inspection_report
        )

    return inspect_and_suggest


def announce_failure(cluster: Cluster, observer: Observer) -> None:
    """Report a failed simulation as progress, because the search for its causes and fixes takes longer."""
    verdict = "" if cluster.gaps else "The answer is no. "  # pods that cannot be evaluated may leave no answer
    observer.progress(f"{verdict}Searching for {'fixes' if cluster.options.fixes else 'causes'}", 0, None)


def add_suggestions(
    simulation_result: SimulationResult,
    cluster: Cluster,
    draining_nodes: Collection[str] = (),
    manifest_set: ManifestSet | None = None,
) -> None:
    """Attach fixes to the first few groups of pods that are unschedulable at the end of a simulation."""
    pods_by_owner_and_reason: dict[tuple[WorkloadKey | int, str], list[TrackedPod]] = {}
    for tracked_pod in sorted(
        (tracked_pod for tracked_pod in simulation_result.tasks if tracked_pod.pending),
        key=lambda tracked_pod: tracked_pod.was_pending,
    ):
        if tracked_pod.outcome is Outcome.UNSCHEDULABLE and isinstance(
            tracked_pod.inspected, Explanation | Inspection
        ):
            owner_key = id(tracked_pod.inspected) if tracked_pod.workload.kind == "Pod" else tracked_pod.workload
            pods_by_owner_and_reason.setdefault((owner_key, tracked_pod.message), []).append(tracked_pod)
    max_searches = (
        _MAX_SEARCHES
        if simulation_result.session.cluster.nodes.count <= _MAX_SMALL_CLUSTER_NODES
        else _MAX_SEARCHES_IF_LARGE
    )
    max_searches = 1 if len(simulation_result.tasks) > _MAX_PODS_FOR_SEARCHES else max_searches
    for index, tracked_pods in enumerate(list(pods_by_owner_and_reason.values())[:_MAX_TRACED]):
        first_inspection = tracked_pods[0].inspected
        owner = next(iter(_owner_causes(simulation_result, tracked_pods[0])), None)
        if owner is None and index >= max_searches:
            continue
        suggested_fixes = owner.fixes if owner else None
        if suggested_fixes is None:
            suggested_fixes = (
                fixes_for_pod(simulation_result, tracked_pods[0], cluster, draining_nodes, manifest_set)
                if index < max_searches
                else []
            )
        if suggested_fixes and tracked_pods[1:] and tracked_pods[0].workload.kind == "Pod":
            from kschedctl.reports.suggest.build import mark_verified_for_one_pod

            suggested_fixes = list(map(mark_verified_for_one_pod, suggested_fixes))
        inspection_report = replace(first_inspection, suggestions=suggested_fixes)
        if owner is not None:
            suggested_fixes = without_workarounds(suggested_fixes, owner.cause)
            inspection_report = replace(inspection_report, cause=owner.cause, advice=None, suggestions=suggested_fixes)
        inspection_report = (
            replace(inspection_report, searched="briefly")
            if isinstance(inspection_report, Explanation)
            else inspection_report
        )
        for tracked_pod in tracked_pods:
            tracked_pod.inspected = (
                inspection_report if tracked_pod.inspected is first_inspection else tracked_pod.inspected
            )


@best_effort
def _owner_causes(simulation_result: SimulationResult, tracked_pod: TrackedPod) -> list[OwnerCause]:
    from kschedctl.operations.owner_causes import owner_cause

    api_state, inspection = simulation_result.api_state, tracked_pod.inspected
    if tracked_pod.record is None or not getattr(inspection, "reasons", None):
        return []
    owner = owner_cause(
        simulation_result.session,
        tracked_pod.record,
        inspection.reasons,
        later_steps=api_state.release_steps,
        is_outdated=tracked_pod.key in api_state.outdated_pods,
    )
    return [owner] if owner else []


def newly_unschedulable_nodes(cluster_before: ClusterState, cluster_after: ClusterState) -> frozenset[str]:
    """Return the nodes that gained a cordon or a hard taint. Those are deliberate, so fixes must not undo them."""
    old_nodes = cluster_before.nodes

    def became_unschedulable(row: int, node_name: str) -> bool:
        old_row = old_nodes.row_of.get(node_name)
        node = cluster_after.nodes.objects[row]
        if old_row is None or node is old_nodes.objects[old_row]:
            return False
        new_taints = set(node.spec.taints) - set(old_nodes.objects[old_row].spec.taints)
        newly_cordoned = node.spec.unschedulable and not old_nodes.objects[old_row].spec.unschedulable
        return newly_cordoned or any(taint.is_hard for taint in new_taints)

    return frozenset(
        node_name for row, node_name in enumerate(cluster_after.nodes.names) if became_unschedulable(row, node_name)
    )


@best_effort
def fixes_for_pod(
    simulation_result: SimulationResult,
    tracked_pod: TrackedPod,
    cluster: Cluster,
    draining_nodes: Collection[str],
    manifest_set: ManifestSet | None,
) -> list[SuggestionReport]:
    """Return the fixes for the workload of a pod that is unschedulable at the end of a simulation."""
    session = simulation_result.session
    if (
        not cluster.options.fixes
        or tracked_pod.record is None
        or tracked_pod.record.pod.source is None
        or waits_for_group(session, tracked_pod.record)
    ):
        return []
    if any(owner.fixes is not None for owner in _owner_causes(simulation_result, tracked_pod)):
        return []  # a search would only find ways around that cause
    from kschedctl.advice.fix_commands import patch_target_for_pod
    from kschedctl.advice.fix_context import index_workloads
    from kschedctl.advice.manifests import manifest_files
    from kschedctl.advice.search import suggest_fixes
    from kschedctl.advice.workload_verifier import WorkloadProgress
    from kschedctl.reports.suggest.build import suggestion_reports
    from kschedctl.whatif.disruption.upgrade import UpgradeSimulation

    decision = session.scheduler.decide(tracked_pod.record, session.cluster)
    pending_records = [
        other_pod.record for other_pod in simulation_result.tasks if other_pod.pending and other_pod.record
    ]
    owner_chain = index_workloads(session).owner_chain(tracked_pod.pod)
    workload_progress = WorkloadProgress(
        pending_records,
        any(rollout.workload in owner_chain for rollout in simulation_result.stuck_rollouts),
        draining_nodes,
    )
    closed_nodes = newly_unschedulable_nodes(cluster.session.cluster, session.cluster).union(draining_nodes)
    suggested_fixes = suggest_fixes(
        session, decision.pod, decision, closed_nodes=closed_nodes, workload_progress=workload_progress
    )
    if not isinstance(simulation_result, UpgradeSimulation):  # an upgrade brings its nodes back
        open_nodes = [node for node in simulation_result.api_state.nodes if node.name not in closed_nodes]
        suggested_fixes = [fix for fix in suggested_fixes if not _undoes_question(fix, simulation_result, open_nodes)]
    patch_target = patch_target_for_pod(decision.pod, index_workloads(session))
    if manifest_set is not None:
        manifests = manifest_files(manifest_set)
        patch_target = replace(patch_target, manifests=manifests, file=manifests.files.get(patch_target.target))
    return without_workarounds(suggestion_reports(suggested_fixes, patch_target), cause_of_pods([tracked_pod]))


def _undoes_question(fix: Suggestion, result: SimulationResult, open_nodes: Sequence[Node]) -> bool:
    """Return whether a fix adds a node to a zone that was failed, or to a pool of several nodes that was emptied."""
    from kschedctl.advice.fix_step import ObjectCreation
    from kschedctl.objects.node_pools import node_pool

    creations = (edit for step in fix.changes for edit in step.edits if isinstance(edit, ObjectCreation))
    pool_sizes = Counter(map(node_pool, result.api_state.loaded.all(Node)))
    emptied = {pool for pool, size in pool_sizes.items() if pool and size > 1} - set(map(node_pool, open_nodes))
    return any(
        not result.api_state.autoscaling.failed_domains.isdisjoint(node.metadata.labels.items())
        or (bool(open_nodes) and node_pool(node) in emptied)
        for creation in creations
        for node in creation.objects
        if isinstance(node, Node)
    )
