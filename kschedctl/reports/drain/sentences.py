"""The wording of the `drain` report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from itertools import groupby

from msgspec import Struct

from kschedctl.objects.phrases import plural
from kschedctl.reports.drain.model import SEVERAL_BUDGETS, Drain, DrainedPod, HeldByBudget
from kschedctl.reports.header import cluster_facts
from kschedctl.reports.node_names import nodes_phrase
from kschedctl.reports.sentences import join_names
from kschedctl.reports.simulate.other_schedulers import other_scheduler_pods
from kschedctl.reports.simulate.sentences import kubelet_rejection_rows, not_created_rows
from kschedctl.reports.upgrade.document import upgrade_verdict
from kschedctl.scheduler.framework.rejection_cause import CauseCode

_MAX_PDBS = 5
_NOT_RESCHEDULED = {
    "delete": ("deleted", "permanently: no controller"),
    "finished": ("deleted", "already completed"),
    "daemon": ("ignored", "DaemonSet-managed"),
    "static": ("ignored", "static"),
    "ending": ("ignored", "already terminating"),
}


def verdict(report: Drain) -> str:
    """Summarize the result in one sentence, including the pods that `--force` deletes."""
    text = upgrade_verdict(report, report.upgrade) if report.upgrade else _drain_verdict(report)
    deleted_pods = [pod for pod in report.evicted if pod.treatment == "delete"]
    if not deleted_pods:
        return text
    return f"{text}; --force permanently deletes {plural(len(deleted_pods), 'pod')} without a controller"


def _drain_verdict(report: Drain) -> str:
    nodes = nodes_phrase(report.nodes)
    evicted_count = len(report.evicted)
    if report.possible:
        if not evicted_count:
            return f"{nodes} can be drained: no pods to evict"
        return f"{nodes} can be drained: {plural(evicted_count, 'pod')} evicted in {plural(report.waves, 'wave')}"
    parts = []
    if unmanaged_pods := report.treated("refuse"):
        parts.append(f"{plural(len(unmanaged_pods), 'pod')} without a controller")
    if blocked_pods := {pod for blocking_pdb in report.deadlocks for pod in blocking_pdb.pods}:
        parts.append(f"{plural(len(blocked_pods), 'pod')} blocked by a PodDisruptionBudget")
    if report.undecided:
        pods = plural(len(report.not_judged), "pod")
        return f"Cannot determine whether {nodes} can be drained: {pods} not evaluated"
    waiting_count, other_scheduler_count = (
        len(report.waits_for_removal),
        len(other_scheduler_pods(report.pending)),
    )
    pending_count = report.without_node - len(report.not_judged) - other_scheduler_count
    if not (parts or report.not_created or report.returning or report.refused or report.not_judged):
        clauses = []
        if waiting_count:
            nodes_are = "the node is" if len(report.nodes) == 1 else "the nodes are"
            clauses.append(
                f"{plural(waiting_count, 'pod')} {'stays' if waiting_count == 1 else 'stay'} "
                f"pending until {nodes_are} deleted"
            )
        if other_scheduler_count:
            clauses.append(
                f"{plural(other_scheduler_count, 'pod')} {'is' if other_scheduler_count == 1 else 'are'} "
                "left to another scheduler"
            )
        if clauses and pending_count == waiting_count:
            return f"{nodes} can be emptied, but {' and '.join(clauses)}"
    if other_scheduler_count:
        parts.append(f"{plural(other_scheduler_count, 'pod')} left to another scheduler")
    if pending_count:
        parts.append(f"{plural(pending_count, 'replacement pod')} would stay pending")
    if not_created_count := sum(group.count for group in report.not_created):
        parts.append(f"{plural(not_created_count, 'replacement pod')} would not be created")
    if report.not_judged:
        parts.append(f"{plural(len(report.not_judged), 'pod')} not evaluated")
    if report.returning:
        parts.append(f"{plural(len(report.returning), 'pod')} would return despite the cordon")
    if rejected_count := sum(group.count for group in report.refused):
        parts.append(f"{plural(rejected_count, 'pod')} would be rejected by the kubelet")
    return (
        f"{nodes} cannot be {'' if unmanaged_pods or blocked_pods else 'safely '}drained: {', '.join(parts)}"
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
    evicted = sorted(report.evicted, key=lambda pod: (pod.wave or 0, pod.workload))
    groups, other_scheduler_pod_names = [], frozenset(other_scheduler_pods(report.pending))
    for (wave, workload), group in groupby(evicted, key=lambda pod: (pod.wave or 0, pod.workload)):
        pods = list(group)
        pdbs = list(dict.fromkeys(budget for pod in pods for budget in pod.waited_for))
        origins, destinations = (
            (pod.node for pod in pods),
            (destination_text(pod, other_scheduler_pod_names) for pod in pods),
        )
        move = EvictionGroup(
            wave, workload, len(pods), _with_counts(origins), _with_counts(destinations), pdbs
        )
        groups.append(move)
    return groups


def not_rescheduled_rows(report: Drain) -> list[tuple[str, str]]:
    """List the pods that the drain ignores, or deletes without a replacement."""
    return [
        (label, f"{join_names(names)} ({reason})")
        for treatment, (label, reason) in _NOT_RESCHEDULED.items()
        if (names := [pod.full_name for pod in report.pods if pod.treatment == treatment])
    ]


def blocker_rows(report: Drain, *, brief: bool = False) -> Iterator[tuple[str, str]]:
    """Yield what blocks evictions or keeps replacement pods from running, apart from scheduler filters."""
    if unmanaged := [pod.full_name for pod in report.treated("refuse")]:
        has, them = ("has", "it") if len(unmanaged) == 1 else ("have", "them")
        yield (
            "blocked",
            f"{join_names(unmanaged)} {has} no controller; --force would delete {them} permanently",
        )
    # PDBs that wait for pending pods are a consequence, so a brief report sums them up after the causes.
    should_merge = brief and sum(map(_only_waits_for_pending_pods, report.deadlocks)) > 1
    texts = list(
        _blocking_pdbs(
            pdb for pdb in report.deadlocks if not (should_merge and _only_waits_for_pending_pods(pdb))
        )
    )
    if brief and len(texts) > _MAX_PDBS + 1:
        texts[_MAX_PDBS:] = [f"{len(texts) - _MAX_PDBS} more PDBs, see -o wide"]
    yield from (("blocked", text) for text in texts)
    if waiting := report.waits_for_removal:
        keys = " and ".join(dict.fromkeys(key for entry in waiting for key in entry.topology_keys))
        nodes, are = ("node", "is") if len(report.nodes) == 1 else ("nodes", "are")
        until, warning = f" until the drained {nodes} {are} deleted or uncordoned", ""
        if report.deadlocks or unmanaged:
            until, warning = "", " Do not delete a node that still runs blocked pods."
        text = (
            f"{join_names([entry.pod for entry in waiting], 2)} cannot be rescheduled{until}. "
            f"Topology spread over {keys} still counts the cordoned {nodes}, where the fewest replicas "
            f"run, so any other node would exceed maxSkew.{warning}"
        )
        yield "waiting", text
    if report.returning:
        reason = "the pod template tolerates the cordon or sets spec.nodeName"
        yield "returning", f"{join_names(report.returning)} would be recreated on a drained node: {reason}"
    yield from not_created_rows(report.not_created)
    yield from kubelet_rejection_rows(report.refused)
    if should_merge:
        pdbs = join_names([pdb.budget for pdb in report.deadlocks if _only_waits_for_pending_pods(pdb)])
        yield "blocked", f"PDBs {pdbs} allow no further evictions while some of their pods are pending."


def _only_waits_for_pending_pods(pdb: HeldByBudget) -> bool:
    return bool(pdb.waits_for) and not pdb.overlapping


def _blocking_pdbs(deadlocks: Iterable[HeldByBudget]) -> Iterator[str]:
    overlapping: dict[tuple[str, ...], list[str]] = {}
    for pdb in deadlocks:
        if pdb.overlapping:
            overlapping.setdefault(tuple(pdb.pods), []).append(pdb.budget)
        else:
            waiting = (
                f". It is waiting for {join_names(pdb.waits_for)} to be scheduled" if pdb.waits_for else ""
            )
            yield f"Cannot evict {join_names(pdb.pods)}. PDB {pdb.budget} {pdb.why}{waiting}."
    for pods, pdbs in overlapping.items():
        yield f"Cannot evict {join_names(pods)}: {SEVERAL_BUDGETS} ({join_names(pdbs)})."


def next_steps(report: Drain) -> Iterator[str]:
    """Yield what to do about the blockers that have no verified fix."""
    fixed = {fix.unblocks for fix in report.suggestions}
    steps = (pdb.next_step for pdb in report.deadlocks if pdb.next_step and pdb.budget not in fixed)
    yield from list(dict.fromkeys(steps))[:_MAX_PDBS]
    if any(group.blocked_by_quota for group in report.not_created):
        yield (
            "Raise the ResourceQuota before draining, to at least its usage plus the replacement pods' requests. "
            "It rejects them even after the old pods terminate, so it may have changed since those pods started"
        )
    yield from _nodes_to_keep(report)
    if report.treated("refuse"):
        yield "Ask the owners of the pods without a controller to move them, or to agree to --force"
    if report.returning:
        yield "Remove spec.nodeName or narrow the tolerations in the template of the returning pods"
    if report.waits_for_removal and not report.deadlocks:
        yield (
            "If the drained nodes are being retired, delete them once they are empty. "
            "If not, the wait ends when you uncordon them"
        )
        if all(entry.avoided_by_honor for entry in report.waits_for_removal):
            yield (
                "To avoid the wait, set nodeTaintsPolicy: Honor in the spread constraint before draining "
                "(a template change, which can restart the pods)"
            )


def _nodes_to_keep(report: Drain) -> Iterator[str]:
    """Name the nodes whose pods cannot leave because of their volumes, if the drain has other nodes."""
    volume_bound_workloads = {
        group.workload
        for group in report.pending
        if not group.suggestions
        and any(reason.cause.code == CauseCode.VOLUME_TOPOLOGY for reason in group.reasons)
    }
    nodes = sorted(
        {pod.node for pod in report.pods if pod.workload in volume_bound_workloads and pod.placed_on is None}
    )
    if 0 < len(nodes) < len(report.nodes):
        yield (
            f"To keep {join_names(sorted(volume_bound_workloads))} running, leave "
            f"{join_names(nodes, 5)} out of the drain and simulate again"
        )


def notes(report: Drain) -> list[tuple[str, str]]:
    """Return the rows below the fixes: nodes that the verdict only counts, pods that do not move, and caveats."""
    if report.upgrade:  # the step table names the nodes
        return [
            *(row for row in not_rescheduled_rows(report) if row[0] != "ignored"),
            *cluster_facts(report.cluster),
        ]
    is_count_only = nodes_phrase(report.nodes) == plural(len(report.nodes), "node")
    nodes = [("nodes", join_names(report.nodes, 6))] if is_count_only and report.nodes else []
    return [*nodes, *not_rescheduled_rows(report), *cluster_facts(report.cluster)]


def destination_text(pod: DrainedPod, other_scheduler_pod_names: Collection[str]) -> str:
    """Return the replacement's node or a placeholder.

    `other_scheduler_pod_names` lists the pods of other schedulers.
    """
    if pod.placed_on or pod.treatment == "delete":
        return pod.placed_on or "<deleted>"
    if pod.refused:
        return "<rejected>"
    if pod.full_name in other_scheduler_pod_names:
        return "<unknown>"
    return "<not created>" if pod.not_created else "<pending>"


def _with_counts(nodes: Iterable[str]) -> list[tuple[str, str]]:
    """Pair each node with its count, omitting a count of 1."""
    return [(node, "" if count == 1 else f":{count}") for node, count in sorted(Counter(nodes).items())]
