"""The wording of the `drain` report."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from itertools import groupby

from msgspec import Struct

from kschedctl.framework.cause import CauseCode
from kschedctl.objects.phrases import plural
from kschedctl.reports.drain.model import SEVERAL_BUDGETS, Drain, DrainedPod, HeldByBudget
from kschedctl.reports.head import cluster_facts
from kschedctl.reports.node_names import nodes_phrase
from kschedctl.reports.sentences import listed
from kschedctl.reports.simulate.other_schedulers import other_scheduler_pods
from kschedctl.reports.simulate.sentences import not_created, refused
from kschedctl.reports.upgrade.document import upgrade_verdict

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
    answer = upgrade_verdict(report, report.upgrade) if report.upgrade else _answer(report)
    lost = [pod for pod in report.evicted if pod.treatment == "delete"]
    if not lost:
        return answer
    return f"{answer}; --force permanently deletes {plural(len(lost), 'pod')} without a controller"


def _answer(report: Drain) -> str:
    nodes = nodes_phrase(report.nodes)
    moved = len(report.evicted)
    if report.possible:
        if not moved:
            return f"{nodes} can be drained: no pods to evict"
        return f"{nodes} can be drained: {plural(moved, 'pod')} evicted in {plural(report.waves, 'wave')}"
    parts = []
    if refused := report.treated("refuse"):
        parts.append(f"{plural(len(refused), 'pod')} without a controller")
    if held := {pod for deadlock in report.deadlocks for pod in deadlock.pods}:
        parts.append(f"{plural(len(held), 'pod')} blocked by a PodDisruptionBudget")
    if report.undecided:
        pods = plural(len(report.not_judged), "pod")
        return f"Cannot determine whether {nodes} can be drained: {pods} not evaluated"
    waits, elsewhere = len(report.waits_for_removal), len(other_scheduler_pods(report.pending))
    left = report.without_node - len(report.not_judged) - elsewhere
    if not (parts or report.not_created or report.returning or report.refused or report.not_judged):
        then = []
        if waits:
            what = "the node is" if len(report.nodes) == 1 else "the nodes are"
            then.append(
                f"{plural(waits, 'pod')} {'stays' if waits == 1 else 'stay'} pending until {what} deleted"
            )
        if elsewhere:
            then.append(
                f"{plural(elsewhere, 'pod')} {'is' if elsewhere == 1 else 'are'} left to another scheduler"
            )
        if then and left == waits:
            return f"{nodes} can be emptied, but {' and '.join(then)}"
    if elsewhere:
        parts.append(f"{plural(elsewhere, 'pod')} left to another scheduler")
    if left:
        parts.append(f"{plural(left, 'replacement pod')} would stay pending")
    if absent := sum(group.count for group in report.not_created):
        parts.append(f"{plural(absent, 'replacement pod')} would not be created")
    if report.not_judged:
        parts.append(f"{plural(len(report.not_judged), 'pod')} not evaluated")
    if report.returning:
        parts.append(f"{plural(len(report.returning), 'pod')} would return despite the cordon")
    if failing := sum(group.count for group in report.refused):
        parts.append(f"{plural(failing, 'pod')} would be rejected by the kubelet")
    return f"{nodes} cannot be {'' if refused or held else 'safely '}drained: {', '.join(parts)}"


class Move(Struct, frozen=True):
    """The pods of one workload that are evicted in the same wave.

    `origins` and `destinations` pair node names with counts such as `:3`. `waited_for` names the PDBs that
    delayed the evictions.
    """

    wave: int
    workload: str
    pods: int
    origins: list[tuple[str, str]]
    destinations: list[tuple[str, str]]
    waited_for: list[str]


def moves(report: Drain) -> list[Move]:
    """Group evictions by wave and workload."""
    evicted = sorted(report.evicted, key=lambda pod: (pod.wave or 0, pod.workload))
    found, theirs = [], frozenset(other_scheduler_pods(report.pending))
    for (wave, workload), group in groupby(evicted, key=lambda pod: (pod.wave or 0, pod.workload)):
        pods = list(group)
        budgets = list(dict.fromkeys(budget for pod in pods for budget in pod.waited_for))
        origins, destinations = (pod.node for pod in pods), (destination(pod, theirs) for pod in pods)
        move = Move(wave, workload, len(pods), _counted(origins), _counted(destinations), budgets)
        found.append(move)
    return found


def others(report: Drain) -> list[tuple[str, str]]:
    """List the pods that the drain ignores, or deletes without a replacement."""
    return [
        (label, f"{listed(names)} ({reason})")
        for treatment, (label, reason) in _NOT_RESCHEDULED.items()
        if (names := [pod.full_name for pod in report.pods if pod.treatment == treatment])
    ]


def blockers(report: Drain, *, brief: bool = False) -> Iterator[tuple[str, str]]:
    """Yield what blocks evictions or keeps replacement pods from running, apart from scheduler filters."""
    if unmanaged := [pod.full_name for pod in report.treated("refuse")]:
        has, them = ("has", "it") if len(unmanaged) == 1 else ("have", "them")
        yield "blocked", f"{listed(unmanaged)} {has} no controller; --force would delete {them} permanently"
    # PDBs that wait for pending pods are a consequence, so a brief report sums them up after the causes.
    merges = brief and sum(map(_only_waits, report.deadlocks)) > 1
    texts = list(_blocking_pdbs(pdb for pdb in report.deadlocks if not (merges and _only_waits(pdb))))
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
            f"{listed([entry.pod for entry in waiting], 2)} cannot be rescheduled{until}. "
            f"Topology spread over {keys} still counts the cordoned {nodes}, where the fewest replicas "
            f"run, so any other node would exceed maxSkew.{warning}"
        )
        yield "waiting", text
    if report.returning:
        reason = "the pod template tolerates the cordon or sets spec.nodeName"
        yield "returning", f"{listed(report.returning)} would be recreated on a drained node: {reason}"
    yield from not_created(report.not_created)
    yield from refused(report.refused)
    if merges:
        pdbs = listed([pdb.budget for pdb in report.deadlocks if _only_waits(pdb)])
        yield "blocked", f"PDBs {pdbs} allow no further evictions while some of their pods are pending."


def _only_waits(pdb: HeldByBudget) -> bool:
    return bool(pdb.waits_for) and not pdb.overlapping


def _blocking_pdbs(deadlocks: Iterable[HeldByBudget]) -> Iterator[str]:
    overlapping: dict[tuple[str, ...], list[str]] = {}
    for pdb in deadlocks:
        if pdb.overlapping:
            overlapping.setdefault(tuple(pdb.pods), []).append(pdb.budget)
        else:
            waiting = f". It is waiting for {listed(pdb.waits_for)} to be scheduled" if pdb.waits_for else ""
            yield f"Cannot evict {listed(pdb.pods)}. PDB {pdb.budget} {pdb.why}{waiting}."
    for pods, pdbs in overlapping.items():
        yield f"Cannot evict {listed(pods)}: {SEVERAL_BUDGETS} ({listed(pdbs)})."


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
    tied = {
        group.workload
        for group in report.pending
        if not group.suggestions
        and any(reason.cause.code == CauseCode.VOLUME_TOPOLOGY for reason in group.reasons)
    }
    nodes = sorted({pod.node for pod in report.pods if pod.workload in tied and pod.placed_on is None})
    if 0 < len(nodes) < len(report.nodes):
        yield f"To keep {listed(sorted(tied))} running, leave {listed(nodes, 5)} out of the drain and simulate again"


def notes(report: Drain) -> list[tuple[str, str]]:
    """Return the rows below the fixes: nodes that the verdict only counts, pods that do not move, and caveats."""
    if report.upgrade:  # the step table names the nodes
        return [*(row for row in others(report) if row[0] != "ignored"), *cluster_facts(report.cluster)]
    counted = nodes_phrase(report.nodes) == plural(len(report.nodes), "node")
    nodes = [("nodes", listed(report.nodes, 6))] if counted and report.nodes else []
    return [*nodes, *others(report), *cluster_facts(report.cluster)]


def destination(pod: DrainedPod, theirs: Collection[str]) -> str:
    """Return the replacement's node or a placeholder. `theirs` lists the pods of other schedulers."""
    if pod.placed_on or pod.treatment == "delete":
        return pod.placed_on or "<deleted>"
    if pod.refused:
        return "<rejected>"
    if pod.full_name in theirs:
        return "<unknown>"
    return "<not created>" if pod.not_created else "<pending>"


def _counted(nodes: Iterable[str]) -> list[tuple[str, str]]:
    """Pair each node with its count, omitting a count of 1."""
    return [(node, "" if count == 1 else f":{count}") for node, count in sorted(Counter(nodes).items())]
