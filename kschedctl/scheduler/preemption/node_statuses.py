"""Statuses for many rejected rows, building each distinct status only once."""

from __future__ import annotations

import numpy as np

from kschedctl.scheduler.cache.arrays import Ints
from kschedctl.scheduler.framework.filter_phase import FilterPhase
from kschedctl.scheduler.framework.status import Code, Status
from kschedctl.scheduler.framework.verdicts import Verdicts
from kschedctl.scheduler.framework.versions import VersionBehavior

_MAX_BIT_PATTERN = 1 << 60
"""Bit patterns above this are renumbered to avoid overflow. Doing so imports numpy.ma, which is slow."""


ALL_REPRIEVED = Status(Code.UNRESOLVABLE, ("No preemption victims found for incoming pod",))
"""Compared by identity, because a node without lower-priority pods has the same text."""


def all_reprieved_status(node: str, facts: VersionBehavior) -> Status:
    """Return the status of a node that needs no eviction, because only an extender rejected it."""
    if facts.victimless_nodes_are_errors:
        return Status(Code.ERROR, (f'expected at least one victim pod on node "{node}"',))
    return ALL_REPRIEVED


def row_statuses(phase: FilterPhase, rows: Ints) -> list[Status]:
    """Return kube-scheduler's status for each rejected row in `rows`, int64 (k,), in the same order.

    Rows that the same plugin rejects for the same reasons share one status.
    """
    results = np.empty(len(rows), object)
    # A node with nominated pods may get its status from a separate filter pass.
    nominated_nodes, _ = phase.rows.cluster.nominations.by_row(phase.rows.cluster.nodes)
    needs_own_status = np.isin(phase.rows.index[rows], nominated_nodes)
    unassigned = ~needs_own_status
    for _, verdicts in phase.verdicts:
        if verdicts.codes is None:
            continue
        rejected = np.flatnonzero(unassigned & (verdicts.codes[rows] != 0))
        unassigned[rejected] = False
        needs_own_status[rejected] = True
        for group in _group_by_reasons(verdicts, rows[rejected]):
            results[rejected[group]] = phase.row_status(int(rows[rejected[group[0]]]))
            needs_own_status[rejected[group]] = False
    for position in np.flatnonzero(needs_own_status | unassigned).tolist():
        results[position] = phase.row_status(int(rows[position]))
    return list(results)


def _group_by_reasons(verdicts: Verdicts, rows: Ints) -> list[Ints]:
    """Group row positions by code and reasons, omitting rows whose reason text is computed per row."""
    assert verdicts.codes is not None
    pattern = verdicts.codes[rows].astype(np.int64)
    has_fixed_text = np.ones(len(rows), bool)
    for mask, reason in verdicts.reasons:
        pattern = 2 * pattern + mask[rows]
        if pattern.max(initial=0) > _MAX_BIT_PATTERN:
            _, pattern = np.unique(pattern, return_inverse=True)
        if not isinstance(reason, str):
            has_fixed_text &= ~mask[rows]
    return [
        np.flatnonzero(has_fixed_text & (pattern == distinct))
        for distinct in sorted(set(pattern[has_fixed_text].tolist()))
    ]
