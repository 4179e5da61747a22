"""Victim selection on all potential nodes at once (a vectorized `SelectVictimsOnNode`).

All lower-priority pods are removed. Step k then tries to reprieve the k-th pod of every node.
"""

from __future__ import annotations

from functools import partial

import numpy as np
from msgspec.structs import replace

from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.cache.node_rows import HypotheticalRows
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.framework.runtime import Framework, PreFilterPhase
from kschedctl.scheduler.framework.status import Code, Status
from kschedctl.scheduler.framework.versions import VersionBehavior
from kschedctl.scheduler.preemption.dry_run_cache import DryRunCache
from kschedctl.scheduler.preemption.group_victims_on_node import (
    NodeVictims,
    NodeVictimSearch,
    merge_candidates,
    rows_with_group_pods,
)
from kschedctl.scheduler.preemption.node_statuses import all_reprieved_status, row_statuses
from kschedctl.scheduler.preemption.pdb_violations import pdb_violating_victims
from kschedctl.scheduler.preemption.result import Candidates, DryRunResult
from kschedctl.scheduler.preemption.victim_order import PotentialVictims, ranked_victims, sort_by_importance

NO_VICTIMS = Status(Code.UNRESOLVABLE, ("No preemption victims found for incoming pod",))


def dry_run_preemption(
    framework: Framework, phase: PreFilterPhase, pod: PodRecord, cluster: ClusterState, potential_rows: Ints
) -> DryRunResult:
    """Find the victims on each potential node. `potential_rows` is int64 (R,), their rows."""
    if not framework.preempts_pod_groups and not cluster.pods.classes.has_priority_below(pod.priority):
        return DryRunResult(Candidates.empty(), dict.fromkeys(potential_rows.tolist(), NO_VICTIMS))
    has_group_pods = rows_with_group_pods(framework, cluster, potential_rows)
    select_victims = partial(_select_victims_on_nodes, framework, phase, pod, cluster)
    cache = DryRunCache.for_cluster(cluster)
    result = cache.dry_run(framework, phase, pod, cluster, potential_rows[~has_group_pods], select_victims)
    if not has_group_pods.any():
        return result
    group_victims: dict[int, NodeVictims] = {}
    for row in potential_rows[has_group_pods].tolist():
        node_victims = NodeVictimSearch(framework, pod, cluster, row, NO_VICTIMS).run()
        if isinstance(node_victims, Status):
            result.failed[row] = node_victims
        else:
            group_victims[row] = node_victims
    return DryRunResult(merge_candidates(result.candidates, group_victims, potential_rows), result.failed)


def _select_victims_on_nodes(
    framework: Framework, phase: PreFilterPhase, pod: PodRecord, cluster: ClusterState, potential_rows: Ints
) -> DryRunResult:
    """Find victims in one vectorized pass over nodes that have no pod group members."""
    victims = lower_priority_pods(cluster, pod, potential_rows)
    count = np.bincount(victims.rows, minlength=len(potential_rows))
    without_victims = potential_rows[count == 0]
    failed = dict.fromkeys(without_victims.tolist(), NO_VICTIMS)
    with_victims = np.flatnonzero(count)
    if not len(with_victims):
        return DryRunResult(Candidates.empty(), failed)
    potential_rows = potential_rows[with_victims]
    victims = PotentialVictims(victims.pods, np.searchsorted(with_victims, victims.rows), victims.ranks)
    trial_rows = framework.hypothetical_rows(phase, cluster, potential_rows)
    for pods in victims.by_rank(len(potential_rows)):
        framework.add_or_remove_pods(phase, trial_rows, pods, -1)
    filters = framework.run_filter_plugins_with_nominated_pods(pod, phase, trial_rows)
    for position in np.flatnonzero(filters.codes == Code.ERROR).tolist():
        status = filters.row_status(position)
        assert status is not None
        failed[int(potential_rows[position])] = replace(status, reasons=(filters.row_error(position) or "",))
    rejected = np.flatnonzero((filters.codes != 0) & (filters.codes != Code.ERROR))
    failed.update(zip(potential_rows[rejected].tolist(), row_statuses(filters, rejected), strict=True))
    feasible = np.flatnonzero(filters.feasible)
    candidates, reprieved_rows = _reprieve_pods(
        framework, phase, pod, trial_rows.take(feasible), _victims_on_rows(victims, feasible)
    )
    for row in reprieved_rows.tolist():
        failed[row] = all_reprieved_status(cluster.nodes.names[row], framework.version.facts)
    return DryRunResult(candidates, failed)


def lower_priority_pods(cluster: ClusterState, pod: PodRecord, potential_rows: Ints) -> PotentialVictims:
    """Return the pods of lower priority on the potential nodes, in list order per row."""
    pods, counts = cluster.usage.pod_ids_on(potential_rows)
    rows = np.repeat(np.arange(len(potential_rows)), counts)
    is_lower = (cluster.pods.classes.priority < pod.priority)[cluster.pods.pod_class[pods]]
    return ranked_victims(pods[is_lower], rows[is_lower])


def _victims_on_rows(victims: PotentialVictims, kept_rows: Ints) -> PotentialVictims:
    """Keep the victims on the ascending rows `kept_rows`, and renumber those rows."""
    is_kept = np.isin(victims.rows, kept_rows)
    return PotentialVictims(
        victims.pods[is_kept], np.searchsorted(kept_rows, victims.rows[is_kept]), victims.ranks[is_kept]
    )


def _reprieve_pods(
    framework: Framework,
    phase: PreFilterPhase,
    pod: PodRecord,
    trial_rows: HypotheticalRows,
    victims: PotentialVictims,
) -> tuple[Candidates, Ints]:
    """Reprieve as many pods as possible: PDB-violating ones first, then the others, each by importance.

    Returns:
        The candidates, and the nodes that turn out to need no eviction.
    """
    facts = framework.version.facts
    by_rank = sort_by_importance(trial_rows.cluster, victims, facts)
    violating = pdb_violating_victims(trial_rows.cluster, by_rank, facts)
    order = np.lexsort((by_rank.ranks, ~violating, by_rank.rows))
    reprieve_order = PotentialVictims(by_rank.pods[order], by_rank.rows, by_rank.ranks)
    index, count = trial_rows.index, len(trial_rows)
    evicted = np.zeros(len(reprieve_order.pods), bool)
    position = np.full((int(reprieve_order.ranks.max(initial=-1)) + 1, count), -1, np.int64)
    position[reprieve_order.ranks, reprieve_order.rows] = np.arange(len(reprieve_order.pods))
    trial_rows, nominated_rows = framework.append_rows_with_nominated_pods(pod, phase, trial_rows)
    original_row = np.append(np.arange(count), nominated_rows)
    for rank, pods in enumerate(reprieve_order.by_rank(count)):
        returning = pods[original_row]
        framework.add_or_remove_pods(phase, trial_rows, returning, 1)
        passes = framework.run_filter_plugins(
            pod, phase, trial_rows, row_mask=returning >= 0, skip_node_filters=True
        ).feasible
        fits = passes[:count]
        fits[nominated_rows] &= passes[count:]
        must_evict = (pods >= 0) & ~fits
        evicted[position[rank, must_evict]] = True
        framework.add_or_remove_pods(phase, trial_rows, np.where(must_evict, pods, -1)[original_row], -1)
    victim_ids = _ordered_victims(trial_rows.cluster, reprieve_order, evicted, violating[order], facts)
    counts = np.bincount(reprieve_order.rows[evicted], minlength=count)
    bounds = np.append(0, np.cumsum(counts[counts > 0]))
    violates_pdb = np.isin(victim_ids, reprieve_order.pods[violating[order]])
    return Candidates(index[counts > 0], bounds, victim_ids, violates_pdb), index[counts == 0]


def _ordered_victims(
    cluster: ClusterState,
    reprieve_order: PotentialVictims,
    evicted: Mask,
    violating: Mask,
    facts: VersionBehavior,
) -> Ints:
    """Return the victims by row, int64 (E,), re-sorting rows that had both PDB-violating and other pods."""
    rows = reprieve_order.rows
    count, violating_count = np.bincount(rows), np.bincount(rows, violating)
    mixed = ((violating_count > 0) & (violating_count < count))[rows[evicted]]
    victim_ids = reprieve_order.pods[evicted]
    victim_ids[mixed] = sort_by_importance(
        cluster, ranked_victims(victim_ids[mixed], rows[evicted][mixed]), facts
    ).pods
    return victim_ids
