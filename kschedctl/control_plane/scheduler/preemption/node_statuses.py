"""Statuses for many rejected rows, building each distinct status only once."""

from __future__ import annotations

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints
from kschedctl.control_plane.scheduler.framework.filter_phase import FilterPhase
from kschedctl.control_plane.scheduler.framework.status import Code, Status
from kschedctl.control_plane.scheduler.framework.verdicts import Verdicts
from kschedctl.control_plane.scheduler.framework.versions import VersionBehavior

_MAX_BIT_PATTERN = 1 << 60
"""Bit patterns above this are renumbered to avoid overflow. Doing so imports numpy.ma, which is slow."""


ALL_REPRIEVED = Status(Code.UNRESOLVABLE, ("No preemption victims found for incoming pod",))
"""Compared by identity, because a node without lower-priority pods has the same text."""


def all_reprieved_status(node: str, facts: VersionBehavior) -> Status:
    """Return the status of a node that needs no eviction, because only an extender rejected it."""
    if facts.victimless_nodes_are_errors:
        return Status(Code.ERROR, (f'expected at least one victim pod on node "{node}"',))
    return ALL_REPRIEVED


def row_statuses(filter_phase: FilterPhase, rows: Ints) -> list[Status]:
    """Return kube-scheduler's status for each rejected row in `rows`, int64 (k,), in the same order.

    Rows that the same plugin rejects for the same reasons share one status.
    """
    if not len(rows):
        return []
    status_by_position = np.empty(len(rows), object)
    # A node with nominated pods may get its status from a separate filter pass.
    nominated_nodes, _ = filter_phase.rows.cluster.nominations.by_row(filter_phase.rows.cluster.nodes)
    has_nominations = np.zeros(filter_phase.rows.cluster.nodes.count, bool)
    has_nominations[nominated_nodes] = True
    needs_own_status = has_nominations[filter_phase.rows.index[rows]]
    lacks_status = ~needs_own_status
    for _, verdicts in filter_phase.verdicts:
        if verdicts.codes is None:
            continue
        rejected_positions = np.flatnonzero(lacks_status & (verdicts.codes[rows] != 0))
        lacks_status[rejected_positions] = False
        needs_own_status[rejected_positions] = True
        for same_reason_group in _group_by_reasons(verdicts, rows[rejected_positions]):
            same_positions = rejected_positions[same_reason_group]
            status_by_position[same_positions] = filter_phase.row_status(int(rows[same_positions[0]]))
            needs_own_status[same_positions] = False
    for position in np.flatnonzero(needs_own_status | lacks_status).tolist():
        status_by_position[position] = filter_phase.row_status(int(rows[position]))
    return list(status_by_position)


def _group_by_reasons(verdicts: Verdicts, rows: Ints) -> list[Ints]:
    """Group row positions by code and reasons, omitting rows whose reason text is computed per row."""
    assert verdicts.codes is not None
    reason_pattern = verdicts.codes[rows].astype(np.int64)
    has_fixed_text = np.ones(len(rows), bool)
    for mask, reason in verdicts.reasons:
        reason_pattern = 2 * reason_pattern + mask[rows]
        if reason_pattern.max(initial=0) > _MAX_BIT_PATTERN:
            _, reason_pattern = np.unique(reason_pattern, return_inverse=True)
        if not isinstance(reason, str):
            has_fixed_text &= ~mask[rows]
    patterns = sorted(set(reason_pattern[has_fixed_text].tolist()))
    return [np.flatnonzero(has_fixed_text & (reason_pattern == pattern)) for pattern in patterns]
