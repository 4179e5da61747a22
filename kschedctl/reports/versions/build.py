"""Compute the differences between two versions' reports."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.reports.blocked import merged_entries
from kschedctl.reports.explain.model import Explanation, NodeReport
from kschedctl.reports.model import ClusterSummary
from kschedctl.reports.simulate.model import PodPlacement, Simulation
from kschedctl.reports.summaries import with_caveats
from kschedctl.reports.versions.model import (
    ApiChange,
    ExplanationVersions,
    PodVersions,
    SimulationVersions,
    VersionNode,
)

ABSENT = "Absent"

_PodResult = tuple[str, str | None]
"""A pod's outcome and node."""


def compare_explanations(
    first_report: Explanation, second_report: Explanation, api_differences: Sequence[ApiChange] = ()
) -> ExplanationVersions:
    """Compare two explanations of the same pod."""
    reports = [first_report, second_report]
    nodes = list(_differing_nodes(first_report, second_report))
    outcomes = [report.evaluated_outcome for report in reports]
    selected_nodes = [report.selected_node for report in reports]
    events = [report.event.message if report.event else report.message for report in reports]
    is_same = not nodes and not api_differences and len({*outcomes}) == len({*selected_nodes}) == len({*events}) == 1
    return ExplanationVersions(
        versions=[report.scheduler.version for report in reports],
        pod=first_report.pod,
        cluster=_merged_cluster_summary(first_report.cluster, second_report.cluster),
        same=is_same,
        outcomes=[*outcomes],
        selected_nodes=selected_nodes,
        nodes=nodes,
        events=events if len({*events}) > 1 else [],
        api=list(api_differences),
        blocked_workloads=merged_entries(report.blocked_workloads for report in reports),
        answers=reports,
    )


def compare_simulations(
    first_report: Simulation, second_report: Simulation, api_differences: Sequence[ApiChange] = ()
) -> SimulationVersions:
    """Compare two simulations of the same input."""
    reports = [first_report, second_report]
    pods = list(_differing_pods(first_report, second_report))
    victims = [{victim.pod for victim in side.evictions} for side in reports]
    preempted_in_one = {pod: [pod in side for side in victims] for pod in sorted(victims[0] ^ victims[1])}
    return SimulationVersions(
        versions=[side.scheduler.version for side in reports],
        cluster=_merged_cluster_summary(first_report.cluster, second_report.cluster),
        same=not pods and not preempted_in_one and not api_differences,
        wanted=[side.wanted for side in reports],
        placed=[side.placed for side in reports],
        pods=pods,
        evicted=preempted_in_one,
        api=list(api_differences),
        blocked_workloads=merged_entries(report.blocked_workloads for report in reports),
        answers=[side.brief() for side in reports],
    )


def _merged_cluster_summary(first_cluster: ClusterSummary, second_cluster: ClusterSummary) -> ClusterSummary:
    """Merge both summaries. That one of the versions is not the cluster's is the point of the comparison."""
    already_pending_pods = list(dict.fromkeys([*first_cluster.already_pending, *second_cluster.already_pending]))
    caveats = (
        caveat for caveat in (*first_cluster.caveats, *second_cluster.caveats) if caveat.code != "other-version"
    )
    return with_caveats(replace(first_cluster, already_pending=already_pending_pods, caveats=[]), *caveats)


def _differing_nodes(first_report: Explanation, second_report: Explanation) -> Iterator[VersionNode]:
    nodes_after = {node.name: node for node in second_report.nodes}
    for node in first_report.nodes:
        second_version_node = nodes_after.get(node.name)
        if second_version_node is None:
            continue
        node_reports = node, second_version_node
        verdicts = [
            "" if node_report.status is None else ", ".join(node_report.status.reasons) for node_report in node_reports
        ]
        total_scores = [node_report.total for node_report in node_reports]
        plugin_names = {**node.scores, **second_version_node.scores}
        scores = {
            plugin: [_weighted_score(node_report, plugin) for node_report in node_reports] for plugin in plugin_names
        }
        differing_scores = {plugin: pair for plugin, pair in scores.items() if pair[0] != pair[1]}
        if verdicts[0] != verdicts[1] or total_scores[0] != total_scores[1] or differing_scores:
            yield VersionNode(node=node.name, verdicts=verdicts, totals=total_scores, plugins=differing_scores)


def _weighted_score(node: NodeReport, plugin: str) -> int:
    score = node.scores.get(plugin)
    return 0 if score is None else score.weighted


def _differing_pods(first_report: Simulation, second_report: Simulation) -> Iterator[PodVersions]:
    """Yield the pods whose results differ, ignoring replicas that only swap nodes."""
    pods_per_version = [
        {f"{pod.namespace}/{pod.name}": pod for pod in report.pods} for report in (first_report, second_report)
    ]
    differences_by_owner: dict[str, list[tuple[str, list[_PodResult]]]] = {}
    for pod_name in dict.fromkeys([*pods_per_version[0], *pods_per_version[1]]):
        pair = [pods_by_name.get(pod_name) for pods_by_name in pods_per_version]
        results: list[_PodResult] = [(ABSENT, None) if pod is None else (pod.outcome, pod.node) for pod in pair]
        if results[0] != results[1]:
            pod = next(pod for pod in pair if pod is not None)
            owner_key = pod.workload if _is_replica(pod) else pod_name
            differences_by_owner.setdefault(owner_key, []).append((pod_name, results))
    for pods in differences_by_owner.values():
        result_counts = [Counter(results[i] for _, results in pods) for i in (0, 1)]
        only_before = result_counts[0] - result_counts[1]
        only_after = iter((result_counts[1] - result_counts[0]).elements())
        for pod_name, (before, _) in pods:
            if only_before[before]:
                only_before[before] -= 1
                after = next(only_after)
                workload = next(side[pod_name].workload for side in pods_per_version if pod_name in side)
                outcomes = [before[0], after[0]]
                yield PodVersions(pod=pod_name, workload=workload, outcomes=outcomes, nodes=[before[1], after[1]])


def _is_replica(pod: PodPlacement) -> bool:
    """Check whether the pod is interchangeable with the others of its workload."""
    return pod.workload.split("/")[-2] not in ("Pod", "StatefulSet")
