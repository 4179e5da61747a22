"""Charts for a `drain` report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.text.phrases import plural
from kschedctl.reports.drain import sentences
from kschedctl.reports.drain.model import Drain, DrainedPod
from kschedctl.reports.drain.upgrade_document import upgrade_charts
from kschedctl.reports.free_capacity.node_grid import capacity_charts
from kschedctl.reports.grouping import grouped
from kschedctl.reports.hung_drains import hanging_pods
from kschedctl.reports.layout.charts import Chart, StackedBars, TreeBranch, TreeChart
from kschedctl.reports.layout.tone import Tone
from kschedctl.reports.simulate.failures import eligible_for_any_pod
from kschedctl.reports.simulate.model import EvictedVictim
from kschedctl.reports.simulate.other_schedulers import other_scheduler_pods
from kschedctl.reports.simulate.pool_chart import pool_charts, pool_loads
from kschedctl.reports.simulate.sentences import replacement_outcome_text
from kschedctl.reports.simulate.timeline_charts import timeline_charts

_MAX_COLORS: Final = 9
_MAX_TREE_PODS: Final = 500


def build_charts(report: Drain) -> list[Chart]:
    """Build the charts. Nodes are labeled as drained only if the whole drain succeeds."""
    uncounted_pods = "" if report.succeeds else "pods that are pending or stay on a cordoned node"
    pools = pool_charts(pool_loads(report.load), uncounted_pods)
    timeline = timeline_charts(report.timeline or [], report.seconds)
    if report.upgrade:
        return [*pools, *upgrade_charts(report, report.upgrade), *timeline]
    arriving = _pods_by_node((pod.placed_on, pod.full_name) for pod in report.evicted)
    nodes_by_problem = _problem_nodes(report)
    evicted = _pods_by_node((pod.node, pod.full_name) for pod in report.evicted)
    drained_nodes = set(report.nodes)
    unblocked_nodes = drained_nodes.difference(*nodes_by_problem.values())
    evicting = {node: f"evicts {_pod_names_text(evicted, node)}" for node in unblocked_nodes}
    receiving = {node: f"receives {_pod_names_text(arriving, node)}" for node in arriving.keys() - drained_nodes}
    node_groups = [
        *nodes_by_problem.items(),
        ("drained" if report.succeeds else "no blocker on this node", evicting),
        ("receives pods", receiving),
    ]
    eligible = eligible_for_any_pod(report.pending)
    return [
        *pools,
        *capacity_charts("Nodes by drain result", node_groups, report.rooms, nodes_by_problem, eligible=eligible),
        *([_waves_chart(report)] if report.evicted else []),
        *timeline,
        *([_eviction_tree(report)] if report.evicted else []),
    ]


def _problem_nodes(report: Drain) -> dict[str, dict[str, str]]:
    """Group the nodes that cannot be drained safely by their first problem, and name the affected pods."""
    if report.succeeds:
        return {}
    nodes_by_problem: dict[str, dict[str, str]] = {}
    grouped_nodes: set[str] = set()
    for problem, pods in _pods_by_problem(report).items():
        pods_by_node = _pods_by_node((pod.node, pod.full_name) for pod in pods if pod.node not in grouped_nodes)
        nodes_by_problem[problem] = {
            node: f"{problem}: {_pod_names_text(pods_by_node, node)}" for node in pods_by_node
        }
        grouped_nodes.update(pods_by_node)
    return nodes_by_problem


def _pods_by_problem(report: Drain) -> dict[str, list[DrainedPod]]:
    blocked_pods = {pod for blocking_pdb in report.deadlocks for pod in blocking_pdb.pods}
    drained_nodes = set(report.nodes)
    preemptors = _preemptors_of_pending_pods(report)
    evictable = [*report.treated("evict"), *report.treated("delete")]
    hanging = hanging_pods(report.cluster)
    return {
        "blocked by a pod that is stuck terminating": [pod for pod in report.pods if pod.full_name in hanging],
        "blocked by a PodDisruptionBudget": [pod for pod in evictable if pod.full_name in blocked_pods],
        "blocked by a pod that kubectl drain refuses to evict": report.treated("refuse"),
        "pods are not evicted": [pod for pod in evictable if pod.wave is None],
        "replacement pods are not scheduled": [pod for pod in report.treated("evict") if not pod.placed_on],
        "replacement pods return to a cordoned node": [pod for pod in evictable if pod.placed_on in drained_nodes],
        "preempted pods are not rescheduled": [pod for pod in evictable if pod.full_name in preemptors],
    }


def _preemptors_of_pending_pods(report: Drain) -> set[str]:
    """Return the pods that leave a victim pending, directly or through a chain of preemptions."""
    pending_pod_names = {pod for group in report.pending for pod in group.pods}
    preemptors = {victim.by for victim in report.evictions if victim.pod in pending_pod_names}
    for victim in reversed(report.evictions):
        if victim.pod in preemptors:
            preemptors.add(victim.by)
    return preemptors


def _pods_by_node(pods: Iterable[tuple[str | None, str]]) -> dict[str, list[str]]:
    return group_pairs((node, pod) for node, pod in pods if node is not None)


def _pod_names_text(pods: Mapping[str, Sequence[str]], node: str) -> str:
    return ", ".join(pods.get(node, ())) or "no pods"


def _waves_chart(report: Drain) -> StackedBars:
    """Chart the evictions per wave and workload."""
    evictions_by_workload = Counter(pod.workload for pod in report.evicted)
    named_workloads = (
        {workload for workload, _ in evictions_by_workload.most_common(_MAX_COLORS)}
        if len(evictions_by_workload) > _MAX_COLORS + 1
        else set(evictions_by_workload)
    )
    others_label = plural(len(evictions_by_workload) - len(named_workloads), "other workload")
    counts = Counter(
        (pod.wave, pod.workload if pod.workload in named_workloads else others_label) for pod in report.evicted
    )
    workload_labels = [
        *(workload for workload in evictions_by_workload if workload in named_workloads),
        *([others_label] if len(evictions_by_workload) > len(named_workloads) else []),
    ]
    waves = sorted({pod.wave for pod in report.evicted if pod.wave is not None})
    wave_bars = [(f"wave {wave}", [counts[wave, label] for label in workload_labels]) for wave in waves]
    return StackedBars("Evicted pods by wave", workload_labels, wave_bars)


def _eviction_tree(report: Drain) -> TreeChart:
    """List each node's evicted pods and the pods that their replacements preempt."""
    victims_by_preemptor = {
        victims[0].by: victims for victims in grouped(report.evictions, lambda eviction: eviction.by)
    }
    other_scheduler_pod_names = frozenset(other_scheduler_pods(report.pending))
    tree_branches = [
        TreeBranch(
            node_pods[0].node,
            f"{plural(len(node_pods), 'pod')} evicted",
            Tone.PLAIN,
            [_pod_branch(pod, victims_by_preemptor, other_scheduler_pod_names) for pod in node_pods],
        )
        for node_pods in grouped(report.evicted[:_MAX_TREE_PODS], lambda pod: pod.node)
    ]
    if (omitted_count := len(report.evicted) - _MAX_TREE_PODS) > 0:
        tree_branches.append(TreeBranch(plural(omitted_count, "more pod")))
    return TreeChart("Evicted pods and their replacements", tree_branches)


def _pod_branch(
    pod: DrainedPod,
    victims_by_preemptor: Mapping[str, Sequence[EvictedVictim]],
    other_scheduler_pod_names: Collection[str],
) -> TreeBranch:
    delay_text = f", after waiting for {', '.join(pod.waited_for)}" if pod.waited_for else ""
    description = f"wave {pod.wave}{delay_text}: {sentences.destination_text(pod, other_scheduler_pod_names)}"
    victims = _victim_branches(pod.full_name, victims_by_preemptor, {pod.full_name})
    return TreeBranch(pod.full_name, description, Tone.YES if pod.placed_on else Tone.NO, victims)


def _victim_branches(
    pod: str, victims_by_preemptor: Mapping[str, Sequence[EvictedVictim]], visited_pods: set[str]
) -> list[TreeBranch]:
    """List a pod's victims recursively. `visited_pods` breaks cycles."""
    tree_branches = []
    for victim in victims_by_preemptor.get(pod, ()):
        remaining_victims = {} if victim.pod in visited_pods else victims_by_preemptor
        children = _victim_branches(victim.pod, remaining_victims, {*visited_pods, victim.pod})
        description = f"evicted from {victim.node}, {replacement_outcome_text(victim)}"
        tree_branches.append(TreeBranch(victim.pod, description, Tone.YES if victim.placed_on else Tone.NO, children))
    return tree_branches
