"""Compute the differences between two versions' reports."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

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
    before: Explanation, after: Explanation, api_differences: Sequence[ApiChange] = ()
) -> ExplanationVersions:
    """Compare two explanations of the same pod."""
    reports = [before, after]
    nodes = list(_differing_nodes(before, after))
    outcomes, selected = [report.outcome for report in reports], [report.selected_node for report in reports]
    events = [report.event.message if report.event else report.message for report in reports]
    same = not nodes and not api_differences and len({*outcomes}) == len({*selected}) == len({*events}) == 1
    return ExplanationVersions(
        versions=[report.scheduler.version for report in reports],
        pod=before.pod,
        cluster=_merged_cluster_summary(before.cluster, after.cluster),
        same=same,
        outcomes=[*outcomes],
        selected_nodes=selected,
        nodes=nodes,
        events=events if len({*events}) > 1 else [],
        api=list(api_differences),
        answers=reports,
    )


def compare_simulations(
    before: Simulation, after: Simulation, api_differences: Sequence[ApiChange] = ()
) -> SimulationVersions:
    """Compare two simulations of the same input."""
    reports = [before, after]
    pods = list(_differing_pods(before, after))
    evicted = [{victim.pod for victim in side.evictions} for side in reports]
    preempted_in_one = {pod: [pod in side for side in evicted] for pod in sorted(evicted[0] ^ evicted[1])}
    return SimulationVersions(
        versions=[side.scheduler.version for side in reports],
        cluster=_merged_cluster_summary(before.cluster, after.cluster),
        same=not pods and not preempted_in_one and not api_differences,
        wanted=[side.wanted for side in reports],
        placed=[side.placed for side in reports],
        pods=pods,
        evicted=preempted_in_one,
        api=list(api_differences),
        answers=[side.brief() for side in reports],
    )


def _merged_cluster_summary(before: ClusterSummary, after: ClusterSummary) -> ClusterSummary:
    """Merge both summaries. That one of the versions is not the cluster's is the point of the comparison."""
    pending = list(dict.fromkeys([*before.already_pending, *after.already_pending]))
    caveats = (caveat for caveat in (*before.caveats, *after.caveats) if caveat.code != "other-version")
    return with_caveats(replace(before, already_pending=pending, caveats=[]), *caveats)


def _differing_nodes(before: Explanation, after: Explanation) -> Iterator[VersionNode]:
    nodes_after = {node.name: node for node in after.nodes}
    for node in before.nodes:
        other = nodes_after.get(node.name)
        if other is None:
            continue
        verdicts, totals = (
            [_filter_reasons_text(node), _filter_reasons_text(other)],
            [node.total, other.total],
        )
        plugins = {
            name: scores
            for name in {**node.scores, **other.scores}
            if (scores := [_weighted_score(node, name), _weighted_score(other, name)])[0] != scores[1]
        }
        if verdicts[0] != verdicts[1] or totals[0] != totals[1] or plugins:
            yield VersionNode(node=node.name, verdicts=verdicts, totals=totals, plugins=plugins)


def _filter_reasons_text(node: NodeReport) -> str:
    return "" if node.status is None else ", ".join(node.status.reasons)


def _weighted_score(node: NodeReport, plugin: str) -> int:
    score = node.scores.get(plugin)
    return 0 if score is None else score.weighted


def _differing_pods(before: Simulation, after: Simulation) -> Iterator[PodVersions]:
    """Yield the pods whose results differ, ignoring replicas that only swap nodes."""
    sides = [{f"{pod.namespace}/{pod.name}": pod for pod in report.pods} for report in (before, after)]
    differing: dict[str, list[tuple[str, list[_PodResult]]]] = {}
    for name in dict.fromkeys([*sides[0], *sides[1]]):
        pod_by_version = [side.get(name) for side in sides]
        results: list[_PodResult] = [
            (ABSENT, None) if pod is None else (pod.outcome, pod.node) for pod in pod_by_version
        ]
        if results[0] != results[1]:
            pod = next(pod for pod in pod_by_version if pod is not None)
            key = pod.workload if _is_replica(pod) else name
            differing.setdefault(key, []).append((name, results))
    for pods in differing.values():
        result_counts = [Counter(results[i] for _, results in pods) for i in (0, 1)]
        only_before, only_after = (
            result_counts[0] - result_counts[1],
            iter((result_counts[1] - result_counts[0]).elements()),
        )
        for name, results in pods:
            if only_before[results[0]]:
                only_before[results[0]] -= 1
                result_after = next(only_after)
                workload = next(side[name].workload for side in sides if name in side)
                yield PodVersions(
                    pod=name,
                    workload=workload,
                    outcomes=[results[0][0], result_after[0]],
                    nodes=[results[0][1], result_after[1]],
                )


def _is_replica(pod: PodPlacement) -> bool:
    """Check whether the pod is interchangeable with the others of its workload."""
    return pod.workload.split("/")[-2] not in ("Pod", "StatefulSet")
