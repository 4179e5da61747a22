"""Charts for a `drain` report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.charts import Chart, StackedBars, TreeBranch, TreeChart
from kschedctl.reports.drain import sentences
from kschedctl.reports.drain.model import Drain, DrainedPod
from kschedctl.reports.free_capacity.eligible_nodes import eligible_for_any_pod
from kschedctl.reports.free_capacity.node_grid import capacity_charts
from kschedctl.reports.simulate.model import EvictedVictim
from kschedctl.reports.simulate.other_schedulers import other_scheduler_pods
from kschedctl.reports.simulate.sentences import replacement_outcome_text
from kschedctl.reports.simulate.timeline_charts import timeline_charts
from kschedctl.reports.tone import Tone
from kschedctl.reports.upgrade.document import upgrade_charts

_MAX_COLORS: Final = 9
_MAX_TREE_PODS: Final = 500


def build_charts(report: Drain) -> list[Chart]:
    """Build the charts. Nodes are labeled as drained only if the whole drain succeeds."""
    if report.upgrade:
        return [
            *upgrade_charts(report, report.upgrade),
            *timeline_charts(report.timeline or [], report.seconds),
        ]
    incoming = _pods_by_node((pod.placed_on, pod.full_name) for pod in report.evicted)
    problems = _problem_nodes(report)
    outgoing = _pods_by_node((pod.node, pod.full_name) for pod in report.evicted)
    targets = set(report.nodes)
    unblocked_nodes = targets.difference(*problems.values())
    groups = [
        *problems.items(),
        (
            "drained" if report.possible else "no blocker on this node",
            {name: f"evicts {_pod_names_text(outgoing, name)}" for name in unblocked_nodes},
        ),
        (
            "receives pods",
            {name: f"receives {_pod_names_text(incoming, name)}" for name in incoming.keys() - targets},
        ),
    ]
    eligible = eligible_for_any_pod(report.pending)
    return [
        *capacity_charts(
            "Nodes by drain result", groups, report.rooms, bad_labels=problems, eligible=eligible
        ),
        *([_waves_chart(report)] if report.evicted else []),
        *timeline_charts(report.timeline or [], report.seconds),
        *([_eviction_tree(report)] if report.evicted else []),
    ]


def _problem_nodes(report: Drain) -> dict[str, dict[str, str]]:
    """Group the nodes that cannot be drained safely by their first problem, and name the affected pods."""
    blocked_pods = {pod for blocking_pdb in report.deadlocks for pod in blocking_pdb.pods}
    targets = set(report.nodes)
    pending = {pod for group in report.pending for pod in group.pods}
    preemptors = {victim.by for victim in report.evictions if victim.pod in pending}
    for victim in reversed(report.evictions):
        if victim.pod in preemptors:
            preemptors.add(victim.by)
    movable = [*report.treated("evict"), *report.treated("delete")]
    problems = {
        "blocked by a PodDisruptionBudget": [pod for pod in movable if pod.full_name in blocked_pods],
        "blocked by a pod that kubectl drain refuses to evict": report.treated("refuse"),
        "pods are not evicted": [pod for pod in movable if pod.wave is None],
        "replacement pods are not scheduled": [pod for pod in report.treated("evict") if not pod.placed_on],
        "replacement pods return to a cordoned node": [pod for pod in movable if pod.placed_on in targets],
        "preempted pods are not rescheduled": [pod for pod in movable if pod.full_name in preemptors],
    }
    groups: dict[str, dict[str, str]] = {}
    seen: set[str] = set()
    for label, pods in () if report.possible else problems.items():
        by_node = _pods_by_node((pod.node, pod.full_name) for pod in pods if pod.node not in seen)
        groups[label] = {node: f"{label}: {_pod_names_text(by_node, node)}" for node in by_node}
        seen.update(by_node)
    return groups


def _pods_by_node(pods: Iterable[tuple[str | None, str]]) -> dict[str, list[str]]:
    pods_by_node: dict[str, list[str]] = {}
    for node, pod in pods:
        if node is not None:
            pods_by_node.setdefault(node, []).append(pod)
    return pods_by_node


def _pod_names_text(pods: Mapping[str, Sequence[str]], node: str) -> str:
    return ", ".join(pods.get(node, ())) or "no pods"


def _waves_chart(report: Drain) -> StackedBars:
    """Chart the evictions per wave and workload."""
    sizes = Counter(pod.workload for pod in report.evicted)
    named_workloads = (
        {workload for workload, _ in sizes.most_common(_MAX_COLORS)}
        if len(sizes) > _MAX_COLORS + 1
        else set(sizes)
    )
    others_label = plural(len(sizes) - len(named_workloads), "other workload")
    counts = Counter(
        (pod.wave, pod.workload if pod.workload in named_workloads else others_label)
        for pod in report.evicted
    )
    parts = [
        *(workload for workload in sizes if workload in named_workloads),
        *([others_label] if len(sizes) > len(named_workloads) else []),
    ]
    waves = sorted({pod.wave for pod in report.evicted if pod.wave is not None})
    bars = [(f"wave {wave}", [counts[wave, part] for part in parts]) for wave in waves]
    return StackedBars("Evicted pods by wave", parts, bars)


def _eviction_tree(report: Drain) -> TreeChart:
    """List each node's evicted pods and the pods that their replacements preempt."""
    victims_by_preemptor: dict[str, list[EvictedVictim]] = {}
    for victim in report.evictions:
        victims_by_preemptor.setdefault(victim.by, []).append(victim)
    other_scheduler_pod_names = frozenset(other_scheduler_pods(report.pending))
    pods: dict[str, list[DrainedPod]] = {}
    for pod in report.evicted[:_MAX_TREE_PODS]:
        pods.setdefault(pod.node, []).append(pod)
    branches = [
        TreeBranch(
            node,
            f"{plural(len(node_pods), 'pod')} evicted",
            Tone.PLAIN,
            [_pod_branch(pod, victims_by_preemptor, other_scheduler_pod_names) for pod in node_pods],
        )
        for node, node_pods in pods.items()
    ]
    if (omitted_count := len(report.evicted) - _MAX_TREE_PODS) > 0:
        branches.append(TreeBranch(plural(omitted_count, "more pod")))
    return TreeChart("Evicted pods and their replacements", branches)


def _pod_branch(
    pod: DrainedPod,
    victims_by_preemptor: Mapping[str, Sequence[EvictedVictim]],
    other_scheduler_pod_names: Collection[str],
) -> TreeBranch:
    delay_text = f", after waiting for {', '.join(pod.waited_for)}" if pod.waited_for else ""
    description = f"wave {pod.wave}{delay_text}: {sentences.destination_text(pod, other_scheduler_pod_names)}"
    return TreeBranch(
        pod.full_name,
        description,
        Tone.YES if pod.placed_on else Tone.NO,
        _victim_branches(pod.full_name, victims_by_preemptor, {pod.full_name}),
    )


def _victim_branches(
    pod: str, victims_by_preemptor: Mapping[str, Sequence[EvictedVictim]], seen: set[str]
) -> list[TreeBranch]:
    """List a pod's victims recursively. `seen` breaks cycles."""
    branches = []
    for victim in victims_by_preemptor.get(pod, ()):
        children = (
            []
            if victim.pod in seen
            else _victim_branches(victim.pod, victims_by_preemptor, {*seen, victim.pod})
        )
        description = f"evicted from {victim.node}, {replacement_outcome_text(victim)}"
        branches.append(
            TreeBranch(victim.pod, description, Tone.YES if victim.placed_on else Tone.NO, children)
        )
    return branches
