"""Charts for a `drain` report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from kschedctl.objects.phrases import plural
from kschedctl.reports.drain import sentences
from kschedctl.reports.drain.model import Drain, DrainedPod
from kschedctl.reports.figures import Branch, BranchTree, Figure, StackedBars
from kschedctl.reports.rooms.eligible import eligible_for_any
from kschedctl.reports.rooms.grid import room_figures
from kschedctl.reports.simulate.lanes import run_figures
from kschedctl.reports.simulate.model import EvictedVictim
from kschedctl.reports.simulate.other_schedulers import other_scheduler_pods
from kschedctl.reports.simulate.sentences import then
from kschedctl.reports.tone import Tone
from kschedctl.reports.upgrade.document import upgrade_figures

_MAX_COLORS: Final = 9
_MAX_TREE_PODS: Final = 500


def figures(report: Drain) -> list[Figure]:
    """Build the charts. Nodes are labeled as drained only if the whole drain succeeds."""
    if report.upgrade:
        return [*upgrade_figures(report, report.upgrade), *run_figures(report.timeline or [], report.seconds)]
    incoming = _by_node((pod.placed_on, pod.full_name) for pod in report.evicted)
    problems = _problem_nodes(report)
    outgoing = _by_node((pod.node, pod.full_name) for pod in report.evicted)
    targets = set(report.nodes)
    clear = targets.difference(*problems.values())
    groups = [
        *problems.items(),
        (
            "drained" if report.possible else "no blocker on this node",
            {name: f"evicts {_named(outgoing, name)}" for name in clear},
        ),
        ("receives pods", {name: f"receives {_named(incoming, name)}" for name in incoming.keys() - targets}),
    ]
    eligible = eligible_for_any(report.pending)
    return [
        *room_figures("Nodes by drain result", groups, report.rooms, bad=problems, eligible=eligible),
        *([_waves(report)] if report.evicted else []),
        *run_figures(report.timeline or [], report.seconds),
        *([_tree(report)] if report.evicted else []),
    ]


def _problem_nodes(report: Drain) -> dict[str, dict[str, str]]:
    """Group the nodes that cannot be drained safely by their first problem, and name the affected pods."""
    held = {pod for deadlock in report.deadlocks for pod in deadlock.pods}
    targets = set(report.nodes)
    pending = {pod for group in report.pending for pod in group.pods}
    preemptors = {victim.by for victim in report.evictions if victim.pod in pending}
    for victim in reversed(report.evictions):
        if victim.pod in preemptors:
            preemptors.add(victim.by)
    movable = [*report.treated("evict"), *report.treated("delete")]
    problems = {
        "blocked by a PodDisruptionBudget": [pod for pod in movable if pod.full_name in held],
        "blocked by a pod that kubectl drain refuses to evict": report.treated("refuse"),
        "pods are not evicted": [pod for pod in movable if pod.wave is None],
        "replacement pods are not scheduled": [pod for pod in report.treated("evict") if not pod.placed_on],
        "replacement pods return to a cordoned node": [pod for pod in movable if pod.placed_on in targets],
        "preempted pods are not rescheduled": [pod for pod in movable if pod.full_name in preemptors],
    }
    groups: dict[str, dict[str, str]] = {}
    seen: set[str] = set()
    for label, pods in () if report.possible else problems.items():
        by_node = _by_node((pod.node, pod.full_name) for pod in pods if pod.node not in seen)
        groups[label] = {node: f"{label}: {_named(by_node, node)}" for node in by_node}
        seen.update(by_node)
    return groups


def _by_node(pods: Iterable[tuple[str | None, str]]) -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for node, pod in pods:
        if node is not None:
            found.setdefault(node, []).append(pod)
    return found


def _named(pods: Mapping[str, Sequence[str]], node: str) -> str:
    return ", ".join(pods.get(node, ())) or "no pods"


def _waves(report: Drain) -> StackedBars:
    """Chart the evictions per wave and workload."""
    sizes = Counter(pod.workload for pod in report.evicted)
    named = (
        {workload for workload, _ in sizes.most_common(_MAX_COLORS)}
        if len(sizes) > _MAX_COLORS + 1
        else set(sizes)
    )
    others = plural(len(sizes) - len(named), "other workload")
    counts = Counter((pod.wave, pod.workload if pod.workload in named else others) for pod in report.evicted)
    parts = [
        *(workload for workload in sizes if workload in named),
        *([others] if len(sizes) > len(named) else []),
    ]
    waves = sorted({pod.wave for pod in report.evicted if pod.wave is not None})
    bars = [(f"wave {wave}", [counts[wave, part] for part in parts]) for wave in waves]
    return StackedBars("Evicted pods by wave", parts, bars)


def _tree(report: Drain) -> BranchTree:
    """List each node's evicted pods and the pods that their replacements preempt."""
    by: dict[str, list[EvictedVictim]] = {}
    for victim in report.evictions:
        by.setdefault(victim.by, []).append(victim)
    theirs = frozenset(other_scheduler_pods(report.pending))
    pods: dict[str, list[DrainedPod]] = {}
    for pod in report.evicted[:_MAX_TREE_PODS]:
        pods.setdefault(pod.node, []).append(pod)
    branches = [
        Branch(
            node,
            f"{plural(len(own), 'pod')} evicted",
            Tone.PLAIN,
            [_pod(pod, by, theirs) for pod in own],
        )
        for node, own in pods.items()
    ]
    if (left := len(report.evicted) - _MAX_TREE_PODS) > 0:
        branches.append(Branch(plural(left, "more pod")))
    return BranchTree("Evicted pods and their replacements", branches)


def _pod(pod: DrainedPod, by: Mapping[str, Sequence[EvictedVictim]], theirs: Collection[str]) -> Branch:
    waited = f", after waiting for {', '.join(pod.waited_for)}" if pod.waited_for else ""
    told = f"wave {pod.wave}{waited}: {sentences.destination(pod, theirs)}"
    return Branch(
        pod.full_name,
        told,
        Tone.YES if pod.placed_on else Tone.NO,
        _victims(pod.full_name, by, {pod.full_name}),
    )


def _victims(pod: str, by: Mapping[str, Sequence[EvictedVictim]], seen: set[str]) -> list[Branch]:
    """List a pod's victims recursively. `seen` breaks cycles."""
    found = []
    for victim in by.get(pod, ()):
        below = [] if victim.pod in seen else _victims(victim.pod, by, {*seen, victim.pod})
        told = f"evicted from {victim.node}, {then(victim)}"
        found.append(Branch(victim.pod, told, Tone.YES if victim.placed_on else Tone.NO, below))
    return found
