"""The wording of the `drain` report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable
from itertools import groupby

from msgspec import Struct

from kschedctl.objects.phrases import nodes_phrase, plural
from kschedctl.reports.drain.model import Drain, DrainedPod
from kschedctl.reports.sentences import join_names
from kschedctl.reports.simulate.other_schedulers import other_scheduler_pods
from kschedctl.reports.upgrade.document import upgrade_verdict

_NOT_RESCHEDULED = {
    "delete": ("deleted", "permanently: no controller"),
    "restored": ("deleted", "the platform creates them again"),
    "finished": ("deleted", "already completed"),
    "daemon": ("ignored", "DaemonSet-managed"),
    "static": ("ignored", "static"),
    "ending": ("ignored", "already terminating"),
}


def verdict(report: Drain) -> str:
    """Summarize the result in one sentence, including the pods that `--force` deletes."""
    verdict_text = upgrade_verdict(report, report.upgrade) if report.upgrade else _drain_verdict(report)
    deleted_pods = [pod for pod in report.evicted if _fate(pod) == "delete"]
    if not deleted_pods:
        return verdict_text
    return f"{verdict_text}; --force permanently deletes {plural(len(deleted_pods), 'pod')} without a controller"


def _fate(pod: DrainedPod) -> str:
    return "restored" if pod.treatment == "delete" and pod.returns_with_node else pod.treatment


def _drain_verdict(report: Drain) -> str:
    nodes_text = nodes_phrase(report.nodes)
    evicted_count = len(report.evicted)
    if report.possible:
        if not evicted_count:
            return f"{nodes_text} can be drained: no pods to evict"
        return f"{nodes_text} can be drained: {plural(evicted_count, 'pod')} evicted in {plural(report.waves, 'wave')}"
    if report.undecided:
        pod_count_text = plural(len(report.not_judged), "pod")
        return f"Cannot determine whether {nodes_text} can be drained: {pod_count_text} not evaluated"
    blocked_pods = {pod for blocking_pdb in report.deadlocks for pod in blocking_pdb.pods}
    blockers = _count_phrases(
        (len(report.treated("refuse")), "pod", "without a controller"),
        (len(blocked_pods), "pod", "blocked by a PodDisruptionBudget"),
        (len(report.denied), "request", "refused by admission"),
    )
    if not blockers and (clauses := _outcome_after_emptying(report)):
        return f"{nodes_text} can be emptied, but {' and '.join(clauses)}"
    other_scheduler_count = len(other_scheduler_pods(report.pending))
    pending_count = report.without_node - len(report.not_judged) - other_scheduler_count
    is_from_drain = pending_count <= sum(not pod.placed_on for pod in report.evicted)
    others = _count_phrases(
        (other_scheduler_count, "pod", "left to another scheduler"),
        (pending_count, "replacement pod" if is_from_drain else "pod", "would stay pending"),
        (sum(group.count for group in report.not_created), "replacement pod", "would not be created"),
        (len(report.not_judged), "pod", "not evaluated"),
        (len(report.returning), "pod", "would return despite the cordon"),
        (sum(group.count for group in report.refused), "pod", "would be rejected by the kubelet"),
    )
    blocked_nodes = {pod.node for pod in report.pods if pod.full_name in blocked_pods or pod.treatment == "refuse"}
    blocked_nodes.update(request.node for request in report.denied)
    if not others and 0 < len(blocked_nodes) < len(report.nodes):
        nodes_text = f"{len(blocked_nodes)} of {len(report.nodes)} nodes ({join_names(sorted(blocked_nodes), 2)})"
    return f"{nodes_text} cannot be {'' if blockers else 'safely '}drained: {', '.join([*blockers, *others])}"


def _count_phrases(*counts: tuple[int, str, str]) -> list[str]:
    return [f"{plural(count, noun)} {state}" for count, noun, state in counts if count]


def _outcome_after_emptying(report: Drain) -> list[str]:
    """Describe the pods without a node, if they only wait for the nodes' deletion or for another scheduler."""
    waiting_count = len(report.waits_for_removal)
    other_count = len(other_scheduler_pods(report.pending))
    has_failure = report.not_created or report.returning or report.refused or report.not_judged
    if has_failure or report.without_node != waiting_count + other_count:
        return []
    nodes_are = "the node is" if len(report.nodes) == 1 else "the nodes are"
    return _count_phrases(
        (waiting_count, "pod", f"{'stays' if waiting_count == 1 else 'stay'} pending until {nodes_are} deleted"),
        (other_count, "pod", f"{'is' if other_count == 1 else 'are'} left to another scheduler"),
    )


class EvictionGroup(Struct, frozen=True):
    """The pods of one workload that are evicted in the same wave.

    `origins` and `destinations` pair node names with counts such as `:3`. `delaying_pdbs` names the PDBs that
    delayed the evictions.
    """

    wave: int
    workload: str
    pods: int
    origins: list[tuple[str, str]]
    destinations: list[tuple[str, str]]
    delaying_pdbs: list[str]


def eviction_groups(report: Drain) -> list[EvictionGroup]:
    """Group evictions by wave and workload."""
    evicted_pods = sorted(report.evicted, key=lambda pod: (pod.wave or 0, pod.workload))
    groups = []
    other_scheduler_pod_names = frozenset(other_scheduler_pods(report.pending))
    for (wave, workload), group in groupby(evicted_pods, key=lambda pod: (pod.wave or 0, pod.workload)):
        pods = list(group)
        pdbs = list(dict.fromkeys(pdb_name for pod in pods for pdb_name in pod.waited_for))
        origins = _with_counts(pod.node for pod in pods)
        destinations = _with_counts(destination_text(pod, other_scheduler_pod_names) for pod in pods)
        groups.append(EvictionGroup(wave, workload, len(pods), origins, destinations, pdbs))
    return groups


def not_rescheduled_rows(report: Drain) -> list[tuple[str, str]]:
    """List the pods that the drain ignores, or deletes without a replacement."""
    return [
        (label, f"{join_names(pod_names)} ({reason})")
        for treatment, (label, reason) in _NOT_RESCHEDULED.items()
        if (pod_names := [pod.full_name for pod in report.pods if _fate(pod) == treatment])
    ]


def notes(report: Drain) -> list[tuple[str, str]]:
    """Return the rows below the fixes: nodes that the verdict only counts, and pods that are deleted."""
    is_count_only = not report.upgrade and nodes_phrase(report.nodes) == plural(len(report.nodes), "node")
    node_rows = [("nodes", join_names(report.nodes, 6))] if is_count_only and report.nodes else []
    return [*node_rows, *(row for row in not_rescheduled_rows(report) if row[0] != "ignored")]


def background_notes(report: Drain) -> list[tuple[str, str]]:
    """Return the rows that need no action, or that a cause sums up: each of several PDBs, and ignored pods."""
    pdb_rows = [("blocked", f"PDB {pdb.budget} {pdb.why}") for pdb in report.deadlocks if len(report.deadlocks) > 1]
    return [*pdb_rows, *(row for row in not_rescheduled_rows(report) if row[0] == "ignored" and not report.upgrade)]


def destination_text(pod: DrainedPod, other_scheduler_pod_names: Collection[str]) -> str:
    """Return the replacement's node or a placeholder.

    `other_scheduler_pod_names` lists the pods of other schedulers.
    """
    if pod.placed_on or pod.treatment == "delete" or not pod.replaced:
        return pod.placed_on or "<deleted>"
    if pod.refused:
        return "<rejected>"
    if pod.full_name in other_scheduler_pod_names:
        return "<unknown>"
    return "<not created>" if pod.not_created else "<pending>"


def _with_counts(nodes: Iterable[str]) -> list[tuple[str, str]]:
    """Pair each node with its count, omitting a count of 1."""
    return [(node, "" if pod_count == 1 else f":{pod_count}") for node, pod_count in sorted(Counter(nodes).items())]
