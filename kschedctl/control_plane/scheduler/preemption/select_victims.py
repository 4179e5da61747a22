"""Victim selection on all potential nodes at once (a vectorized `SelectVictimsOnNode`).

All lower-priority pods are removed. Step k then tries to reprieve the k-th pod of every node.
"""

from __future__ import annotations

from functools import partial

import numpy as np
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import HypotheticalRows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin_spec import Reads
from kschedctl.control_plane.scheduler.framework.runtime import Framework, PreFilterPhase
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.framework.versions import VersionBehavior
from kschedctl.control_plane.scheduler.plugins.node_resources_fit import NodeResourcesFit
from kschedctl.control_plane.scheduler.preemption.dry_run_cache import DryRunCache
from kschedctl.control_plane.scheduler.preemption.group_victims_on_node import (
    NodeVictims,
    NodeVictimSearch,
    merge_candidates,
    rows_with_group_pods,
)
from kschedctl.control_plane.scheduler.preemption.node_statuses import all_reprieved_status, row_statuses
from kschedctl.control_plane.scheduler.preemption.pdb_violations import pdb_violating_victims
from kschedctl.control_plane.scheduler.preemption.result import Candidates, DryRunResult
from kschedctl.control_plane.scheduler.preemption.victim_order import (
    PotentialVictims,
    ranked_victims,
    sort_by_importance,
)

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
    pods_by_rank = victims.by_rank(len(potential_rows))
    if trial_rows.row_states:  # a plugin's hook takes one pod per row
        for pods in pods_by_rank:
            framework.add_or_remove_pods(phase, trial_rows, pods, -1)
    else:
        trial_rows.remove_pods(np.array(pods_by_rank))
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
    is_lower_priority = cluster.pods.classes.priority.take(cluster.pods.pod_class.take(pods)) < pod.priority
    return ranked_victims(pods[is_lower_priority], rows[is_lower_priority])


def _victims_on_rows(victims: PotentialVictims, kept_rows: Ints) -> PotentialVictims:
    """Keep the victims on the ascending rows `kept_rows`, and renumber those rows."""
    if len(kept_rows) > victims.rows[-1]:
        return victims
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
    sort_order = np.lexsort((~violating_mask, ranked.rows))
    reprieve_order = PotentialVictims(ranked.pods[sort_order], ranked.rows, ranked.ranks)
    node_rows = trial_rows.index
    row_count = len(trial_rows)
    pods_by_rank = np.array(reprieve_order.by_rank(row_count))
    trial_rows, nominated_rows = framework.append_rows_with_nominated_pods(pod, phase, trial_rows)
    must_evict = _evictions_by_resources(framework, phase, pod, trial_rows, nominated_rows, pods_by_rank)
    if must_evict is None:
        must_evict = _evictions_by_filters(framework, phase, pod, trial_rows, nominated_rows, pods_by_rank)
    evicted_mask = must_evict[reprieve_order.ranks, reprieve_order.rows]

    victim_ids = _ordered_victims(trial_rows.cluster, reprieve_order, evicted_mask, violating_mask[sort_order], facts)
    victim_counts = np.bincount(reprieve_order.rows[evicted_mask], minlength=row_count)
    victim_offsets = np.append(0, np.cumsum(victim_counts[victim_counts > 0]))
    violates_pdb = np.isin(victim_ids, reprieve_order.pods[violating_mask[sort_order]])
    candidates = Candidates(node_rows[victim_counts > 0], victim_offsets, victim_ids, violates_pdb)
    return candidates, node_rows[victim_counts == 0]


def _evictions_by_filters(
    framework: Framework,
    phase: PreFilterPhase,
    pod: PodRecord,
    trial_rows: HypotheticalRows,
    nominated_rows: Ints,
    pods_by_rank: Ints,
) -> Mask:
    """Add `pods_by_rank`, int64 (k, R), back in turn, and return those beside which `pod` no longer fits, bool (k, R).

    `trial_rows` holds the R rows, and then a copy of each of `nominated_rows` with its nominated pods.
    """
    row_count = pods_by_rank.shape[1]
    original_row = np.append(np.arange(row_count), nominated_rows)
    must_evict = np.zeros(pods_by_rank.shape, bool)
    for rank, pods in enumerate(pods_by_rank):
        returning_pods = pods[original_row]
        framework.add_or_remove_pods(phase, trial_rows, returning_pods, 1)
        passing_mask = framework.run_filter_plugins(
            pod, phase, trial_rows, row_mask=returning_pods >= 0, skip_node_filters=True
        ).feasible
        fitting_mask = passing_mask[:row_count]
        fitting_mask[nominated_rows] &= passing_mask[row_count:]
        must_evict[rank] = (pods >= 0) & ~fitting_mask
        framework.add_or_remove_pods(phase, trial_rows, np.where(must_evict[rank], pods, -1)[original_row], -1)
    return must_evict


def _evictions_by_resources(
    framework: Framework,
    phase: PreFilterPhase,
    pod: PodRecord,
    trial_rows: HypotheticalRows,
    nominated_rows: Ints,
    pods_by_rank: Ints,
) -> Mask | None:
    """Return the result of `_evictions_by_filters` by subtraction, or None unless only NodeResourcesFit reads pods."""
    cluster = trial_rows.cluster
    classes = cluster.pods.classes
    plugins = [
        plugin
        for plugin in framework.plugins_at(ExtensionPoint.FILTER)
        if plugin.name not in phase.skipped and plugin.spec.reads is not Reads.NODES
    ]
    if list(map(type, plugins)) != [NodeResourcesFit] or trial_rows.row_states or classes.resources.may_overflow:
        return None
    state = framework.filter_state(plugins[0], pod, phase, cluster)
    if (left_over := NodeResourcesFit.free_after_placement(state, trial_rows)) is None:
        return None
    columns, free = left_over
    row_count = pods_by_rank.shape[1]
    free[nominated_rows] = np.minimum(free[nominated_rows], free[row_count:])
    # Rows go on the last axis, because reducing a short last axis is slow.
    free = free[:row_count].T.copy()
    # The padding reads as some pod, but comes after the last pod of its row.
    requests = classes.requests.take(cluster.pods.pod_class.take(pods_by_rank), axis=0)
    needed_by_rank = np.ones((len(pods_by_rank), *free.shape), np.int64)  # the first amount is the pod count
    needed_by_rank[:, 1:] = requests.transpose(0, 2, 1)[:, columns]
    is_reprieved = np.zeros(pods_by_rank.shape, bool)
    for needed, fits in zip(needed_by_rank, is_reprieved, strict=True):
        np.logical_and.reduce(needed <= free, axis=0, out=fits)
        free -= needed * fits
    return ~is_reprieved & (pods_by_rank >= 0)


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
    if not is_on_mixed_node.any():
        return victim_ids
    mixed_victims = ranked_victims(victim_ids[is_on_mixed_node], rows[evicted_mask][is_on_mixed_node])
    victim_ids[is_on_mixed_node] = sort_by_importance(cluster, mixed_victims, facts).pods
    return victim_ids
