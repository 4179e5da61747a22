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
    has_group_pods = rows_with_group_pods(framework, cluster, potential_rows)
    select_victims = partial(_select_victims_on_nodes, framework, phase, pod, cluster)
    dry_run_cache = DryRunCache.for_cluster(cluster)
    result = dry_run_cache.dry_run(framework, phase, pod, cluster, potential_rows[~has_group_pods], select_victims)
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
    victim_count_by_row = np.bincount(victims.rows, minlength=len(potential_rows))
    without_victims = potential_rows[victim_count_by_row == 0]
    failed = dict.fromkeys(without_victims.tolist(), NO_VICTIMS)
    with_victims = np.flatnonzero(victim_count_by_row)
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
    rejected_positions = np.flatnonzero((filters.codes != 0) & (filters.codes != Code.ERROR))
    rejected_rows = potential_rows[rejected_positions].tolist()
    failed.update(zip(rejected_rows, row_statuses(filters, rejected_positions), strict=True))
    feasible_positions = np.flatnonzero(filters.feasible)
    if not len(feasible_positions):
        return DryRunResult(Candidates.empty(), failed)
    candidates, reprieved_rows = _reprieve_pods(
        framework, phase, pod, trial_rows.take(feasible_positions), _victims_on_rows(victims, feasible_positions)
    )
    for row in reprieved_rows.tolist():
        failed[row] = all_reprieved_status(cluster.nodes.names[row], framework.version.facts)
    return DryRunResult(candidates, failed)


def lower_priority_pods(cluster: ClusterState, pod: PodRecord, potential_rows: Ints) -> PotentialVictims:
    """Return the pods of lower priority on the potential nodes, in list order per row."""
    pods, pod_count_by_row = cluster.usage.pod_ids_on(potential_rows)
    rows = np.repeat(np.arange(len(potential_rows)), pod_count_by_row)
    is_lower_priority = (cluster.pods.classes.priority < pod.priority)[cluster.pods.pod_class[pods]]
    return ranked_victims(pods[is_lower_priority], rows[is_lower_priority])


def _victims_on_rows(victims: PotentialVictims, kept_rows: Ints) -> PotentialVictims:
    """Keep the victims on the ascending rows `kept_rows`, and renumber those rows."""
    is_kept = np.isin(victims.rows, kept_rows)
    new_rows = np.searchsorted(kept_rows, victims.rows[is_kept])
    return PotentialVictims(victims.pods[is_kept], new_rows, victims.ranks[is_kept])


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
    ranked = sort_by_importance(trial_rows.cluster, victims, facts)
    violating_mask = pdb_violating_victims(trial_rows.cluster, ranked, facts)
    sort_order = np.lexsort((ranked.ranks, ~violating_mask, ranked.rows))
    reprieve_order = PotentialVictims(ranked.pods[sort_order], ranked.rows, ranked.ranks)
    node_rows = trial_rows.index
    row_count = len(trial_rows)
    evicted_mask = np.zeros(len(reprieve_order.pods), bool)
    position_by_rank = np.full((int(reprieve_order.ranks.max(initial=-1)) + 1, row_count), -1, np.int64)
    position_by_rank[reprieve_order.ranks, reprieve_order.rows] = np.arange(len(reprieve_order.pods))
    trial_rows, nominated_rows = framework.append_rows_with_nominated_pods(pod, phase, trial_rows)
    original_row = np.append(np.arange(row_count), nominated_rows)
    for rank, pods in enumerate(reprieve_order.by_rank(row_count)):
        returning_pods = pods[original_row]
        framework.add_or_remove_pods(phase, trial_rows, returning_pods, 1)
        passing_mask = framework.run_filter_plugins(
            pod, phase, trial_rows, row_mask=returning_pods >= 0, skip_node_filters=True
        ).feasible
        fitting_mask = passing_mask[:row_count]
        fitting_mask[nominated_rows] &= passing_mask[row_count:]
        must_evict = (pods >= 0) & ~fitting_mask
        evicted_mask[position_by_rank[rank, must_evict]] = True
        framework.add_or_remove_pods(phase, trial_rows, np.where(must_evict, pods, -1)[original_row], -1)
    victim_ids = _ordered_victims(trial_rows.cluster, reprieve_order, evicted_mask, violating_mask[sort_order], facts)
    victim_counts = np.bincount(reprieve_order.rows[evicted_mask], minlength=row_count)
    victim_offsets = np.append(0, np.cumsum(victim_counts[victim_counts > 0]))
    violates_pdb = np.isin(victim_ids, reprieve_order.pods[violating_mask[sort_order]])
    candidates = Candidates(node_rows[victim_counts > 0], victim_offsets, victim_ids, violates_pdb)
    return candidates, node_rows[victim_counts == 0]


def _ordered_victims(
    cluster: ClusterState,
    reprieve_order: PotentialVictims,
    evicted_mask: Mask,
    violating_mask: Mask,
    facts: VersionBehavior,
) -> Ints:
    """Return the victims by row, int64 (E,), re-sorting rows that had both PDB-violating and other pods."""
    rows = reprieve_order.rows
    victim_count_by_row = np.bincount(rows)
    violating_count = np.bincount(rows, violating_mask)
    is_on_mixed_node = ((violating_count > 0) & (violating_count < victim_count_by_row))[rows[evicted_mask]]
    victim_ids = reprieve_order.pods[evicted_mask]
    mixed_victims = ranked_victims(victim_ids[is_on_mixed_node], rows[evicted_mask][is_on_mixed_node])
    victim_ids[is_on_mixed_node] = sort_by_importance(cluster, mixed_victims, facts).pods
    return victim_ids
