"""Detection of victims whose eviction would violate a PodDisruptionBudget."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import chain, pairwise

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.pod_table import PodTable
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.versions import VersionBehavior
from kschedctl.control_plane.scheduler.preemption.pdb_index import PdbIndex
from kschedctl.control_plane.scheduler.preemption.victim_order import PotentialVictims
from kschedctl.objects.core import PodDisruptionBudget


class PdbDisruptions(Struct, frozen=True):
    """Disruptions counted against PDBs, with one entry per PDB and matching victim.

    Attributes:
        pdbs: All PDBs.
        pdb_index: int64 (k,), the PDB's index, ascending.
        victim_index: int64 (k,), the victim's index, ascending within each PDB.
        disruptions_used: int64 (k,), the running count for this PDB and node, including this victim. 0 if the
            victim is not counted.
        is_violation: bool (k,), whether that count exceeds the allowed disruptions.
    """

    pdbs: Sequence[PodDisruptionBudget]
    pdb_index: Ints
    victim_index: Ints
    disruptions_used: Ints
    is_violation: Mask


def pdb_violating_victims(cluster: ClusterState, victims: PotentialVictims, facts: VersionBehavior) -> Mask:
    """Return which victims would violate a PDB, bool (V,). They must be sorted by importance per row."""
    violating_mask = np.zeros(len(victims.pods), bool)
    if not cluster.objects.has_any(PodDisruptionBudget):
        return violating_mask
    disruptions = count_pdb_disruptions(cluster, victims, facts)
    violating_mask[disruptions.victim_index[disruptions.is_violation]] = True
    return violating_mask


def count_pdb_disruptions(cluster: ClusterState, victims: PotentialVictims, facts: VersionBehavior) -> PdbDisruptions:
    """Count victims, sorted by importance per row, against the PDBs that select them.

    Every potential victim counts, even if it is later reprieved. Depending on the version, it counts against
    all matching PDBs or only up to the first one that it violates.
    """
    index = PdbIndex.for_cluster(cluster, empty_matches=facts.empty_budget_selector_matches)
    pdbs_by_group, pdb, victim = _pdb_victim_pairs(cluster, victims, index)
    row = victims.rows[victim]
    disruptions_allowed = index.disruptions_allowed[pdb]
    is_counted = ~_already_disrupted(cluster.pods, index, pdb, victims.pods[victim])
    round_by_pdb = np.zeros(len(index.pdbs), np.int64)
    if not facts.every_budget_is_charged:
        round_by_pdb = _pdb_rounds(pdbs_by_group, len(index.pdbs))
    has_violated = np.zeros(len(victims.pods), bool)
    disruptions_used = np.zeros(len(pdb), np.int64)
    is_violation = np.zeros(len(pdb), bool)
    for round_number in range(int(round_by_pdb.max(initial=0)) + 1):
        pairs = np.flatnonzero(round_by_pdb[pdb] == round_number)
        is_charged = is_counted[pairs] & ~has_violated[victim[pairs]]
        disruptions_used[pairs] = np.where(is_charged, _running_count(is_charged, pdb[pairs], row[pairs]), 0)
        is_violation[pairs] = is_charged & (disruptions_used[pairs] > disruptions_allowed[pairs])
        has_violated[victim[pairs[is_violation[pairs]]]] = True
    return PdbDisruptions(index.pdbs, pdb, victim, disruptions_used, is_violation)


def _pdb_victim_pairs(
    cluster: ClusterState, victims: PotentialVictims, index: PdbIndex
) -> tuple[list[list[int]], Ints, Ints]:
    """Return the PDBs of each victim label group, and the sorted (PDB, victim) pairs as two arrays."""
    pod_table = cluster.pods
    groups, victim_group = np.unique(pod_table.classes.group[pod_table.pod_class[victims.pods]], return_inverse=True)
    pdbs_by_group = [index.matching_pdbs(group) for group in groups.tolist()]
    count_by_group = np.fromiter(map(len, pdbs_by_group), np.int64, len(pdbs_by_group))
    all_pdbs = np.fromiter(chain.from_iterable(pdbs_by_group), np.int64, int(count_by_group.sum()))
    count_by_victim = count_by_group[victim_group]
    victim = np.repeat(np.arange(len(victim_group)), count_by_victim)
    offsets = np.arange(len(victim)) - np.repeat(np.cumsum(count_by_victim) - count_by_victim, count_by_victim)
    pdb = all_pdbs[(np.cumsum(count_by_group) - count_by_group)[victim_group[victim]] + offsets]
    pair_order = np.argsort(pdb, kind="stable")
    return pdbs_by_group, pdb[pair_order], victim[pair_order]


def _pdb_rounds(pdbs_by_group: Iterable[Sequence[int]], pdb_count: int) -> Ints:
    """Assign each PDB a round, int64 (budgets,), later than that of earlier PDBs selecting the same pods."""
    round_by_pdb = [0] * pdb_count
    for earlier_pdb, later_pdb in sorted({pdb_pair for pdbs in pdbs_by_group for pdb_pair in pairwise(pdbs)}):
        round_by_pdb[later_pdb] = max(round_by_pdb[later_pdb], round_by_pdb[earlier_pdb] + 1)
    return np.array(round_by_pdb, np.int64)


def _already_disrupted(pod_table: PodTable, index: PdbIndex, pdb: Ints, pods: Ints) -> Mask:
    """Return which pods, ids int64 (k,), are in their PDB's `status.disruptedPods`, bool (k,)."""
    is_disrupted = index.has_disrupted_pods[pdb]
    for position in np.flatnonzero(is_disrupted).tolist():
        disrupted_pod_names = index.pdbs[pdb[position]].status.disrupted_pods
        is_disrupted[position] = pod_table.records[pods[position]].name in disrupted_pod_names
    return is_disrupted


def _running_count(is_charged: Mask, pdb: Ints, row: Ints) -> Ints:
    """Return the inclusive running count of `is_charged` for each PDB and row, int64 (k,).

    `pdb` and `row`, int64 (k,), give each entry's PDB and row. Equal pairs must be adjacent.
    """
    cumulative_count = np.cumsum(is_charged)
    run_starts = np.flatnonzero((np.diff(pdb, prepend=-1) != 0) | (np.diff(row, prepend=-1) != 0))
    count_before_start: Ints = (cumulative_count - is_charged)[run_starts]
    return np.asarray(cumulative_count - np.repeat(count_before_start, np.diff(run_starts, append=len(is_charged))))
