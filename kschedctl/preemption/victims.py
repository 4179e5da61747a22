"""Victim selection on all potential nodes at once (a vectorized `SelectVictimsOnNode`).

All lower-priority pods are removed. Step k then tries to reprieve the k-th pod of every node.
"""

from __future__ import annotations

from functools import partial

import numpy as np
import numpy.typing as npt
from msgspec.structs import replace

from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.rows import HypotheticalRows
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.runtime import Framework, PreFilterPhase
from kschedctl.framework.status import Code, Status
from kschedctl.framework.versions import Facts
from kschedctl.preemption.budgets import breaking_budgets
from kschedctl.preemption.importance import Victims, by_importance, ranked
from kschedctl.preemption.known_trials import KnownTrials
from kschedctl.preemption.result import Candidates, DryRun
from kschedctl.preemption.statuses import all_reprieved, statuses
from kschedctl.preemption.units_on_node import Found, NodeTrial, merged, with_groups

Ints = npt.NDArray[np.int64]
Mask = npt.NDArray[np.bool_]

NO_VICTIMS = Status(Code.UNRESOLVABLE, ("No preemption victims found for incoming pod",))


def dry_run(
    framework: Framework, phase: PreFilterPhase, pod: PodRecord, cluster: ClusterState, potential: Ints
) -> DryRun:
    """Find the victims on each potential node. `potential` is int64 (R,), their rows."""
    if not framework.takes_groups and not cluster.pods.classes.has_priority_below(pod.priority):
        return DryRun(Candidates.none(), dict.fromkeys(potential.tolist(), NO_VICTIMS))
    grouped = with_groups(framework, cluster, potential)
    in_lockstep = partial(_in_lockstep, framework, phase, pod, cluster)
    known = KnownTrials.of(cluster)
    tried = known.dry_run(framework, phase, pod, cluster, potential[~grouped], in_lockstep)
    if not grouped.any():
        return tried
    more: dict[int, Found] = {}
    for row in potential[grouped].tolist():
        found = NodeTrial(framework, pod, cluster, row, NO_VICTIMS).run()
        if isinstance(found, Status):
            tried.failed[row] = found
        else:
            more[row] = found
    return DryRun(merged(tried.candidates, more, potential), tried.failed)


def _in_lockstep(
    framework: Framework, phase: PreFilterPhase, pod: PodRecord, cluster: ClusterState, potential: Ints
) -> DryRun:
    """Find victims in one vectorized pass over nodes that have no pod group members."""
    victims = lower_pods(cluster, pod, potential)
    count = np.bincount(victims.rows, minlength=len(potential))
    alone = potential[count == 0]
    failed = dict.fromkeys(alone.tolist(), NO_VICTIMS)
    with_victims = np.flatnonzero(count)
    if not len(with_victims):
        return DryRun(Candidates.none(), failed)
    potential = potential[with_victims]
    victims = Victims(victims.pods, np.searchsorted(with_victims, victims.rows), victims.ranks)
    world = framework.hypothetical(phase, cluster, potential)
    for pods in victims.by_rank(len(potential)):
        framework.change(phase, world, pods, -1)
    emptied = framework.run_filters_with_nominated(pod, phase, world)
    for at in np.flatnonzero(emptied.codes == Code.ERROR).tolist():
        status = emptied.status_of(at)
        assert status is not None
        failed[int(potential[at])] = replace(status, reasons=(emptied.error_of(at) or "",))
    refused = np.flatnonzero((emptied.codes != 0) & (emptied.codes != Code.ERROR))
    failed.update(zip(potential[refused].tolist(), statuses(emptied, refused), strict=True))
    keep = np.flatnonzero(emptied.feasible)
    candidates, kept = _reprieve(framework, phase, pod, world.take(keep), _only(victims, keep))
    for row in kept.tolist():
        failed[row] = all_reprieved(cluster.nodes.names[row], framework.version.facts)
    return DryRun(candidates, failed)


def lower_pods(cluster: ClusterState, pod: PodRecord, potential: Ints) -> Victims:
    """Return the pods of lower priority on the potential nodes, in list order per row."""
    pods, counts = cluster.usage.listed(potential)
    rows = np.repeat(np.arange(len(potential)), counts)
    lower = (cluster.pods.classes.priority < pod.priority)[cluster.pods.pod_class[pods]]
    return ranked(pods[lower], rows[lower])


def _only(victims: Victims, keep: Ints) -> Victims:
    """Keep the victims on the ascending rows `keep`, and renumber those rows."""
    mine = np.isin(victims.rows, keep)
    return Victims(victims.pods[mine], np.searchsorted(keep, victims.rows[mine]), victims.ranks[mine])


def _reprieve(
    framework: Framework, phase: PreFilterPhase, pod: PodRecord, world: HypotheticalRows, victims: Victims
) -> tuple[Candidates, Ints]:
    """Reprieve as many pods as possible: PDB-violating ones first, then the others, each by importance.

    Returns:
        The candidates, and the nodes that turn out to need no eviction.
    """
    facts = framework.version.facts
    important = by_importance(world.cluster, victims, facts)
    breaking = breaking_budgets(world.cluster, important, facts)
    order = np.lexsort((important.ranks, ~breaking, important.rows))
    turns = Victims(important.pods[order], important.rows, important.ranks)
    index, count = world.index, len(world)
    evicted = np.zeros(len(turns.pods), bool)
    position = np.full((int(turns.ranks.max(initial=-1)) + 1, count), -1, np.int64)
    position[turns.ranks, turns.rows] = np.arange(len(turns.pods))
    world, crowded = framework.beside_rivals(pod, phase, world)
    node_of = np.append(np.arange(count), crowded)
    for rank, pods in enumerate(turns.by_rank(count)):
        comes = pods[node_of]
        framework.change(phase, world, comes, 1)
        passes = framework.run_filters(pod, phase, world, among=comes >= 0, moved=True).feasible
        fits = passes[:count]
        fits[crowded] &= passes[count:]
        refused = (pods >= 0) & ~fits
        evicted[position[rank, refused]] = True
        framework.change(phase, world, np.where(refused, pods, -1)[node_of], -1)
    found = _evictions(world.cluster, turns, evicted, breaking[order], facts)
    counts = np.bincount(turns.rows[evicted], minlength=count)
    bounds = np.append(0, np.cumsum(counts[counts > 0]))
    breaks = np.isin(found, turns.pods[breaking[order]])
    return Candidates(index[counts > 0], bounds, found, breaks), index[counts == 0]


def _evictions(cluster: ClusterState, turns: Victims, evicted: Mask, breaking: Mask, facts: Facts) -> Ints:
    """Return the victims by row, int64 (E,), re-sorting rows that had both PDB-violating and other pods."""
    rows = turns.rows
    count, broken = np.bincount(rows), np.bincount(rows, breaking)
    mixed = ((broken > 0) & (broken < count))[rows[evicted]]
    found = turns.pods[evicted]
    found[mixed] = by_importance(cluster, ranked(found[mixed], rows[evicted][mixed]), facts).pods
    return found
