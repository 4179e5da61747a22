"""Statuses for many rejected rows, building each distinct status only once."""

from __future__ import annotations

import numpy as np
import numpy.typing as npt

from kschedctl.framework.filter_phase import FilterPhase
from kschedctl.framework.status import Code, Status
from kschedctl.framework.verdicts import Verdicts
from kschedctl.framework.versions import Facts

Ints = npt.NDArray[np.int64]

_WIDE = 1 << 60
"""Bit patterns above this are renumbered to avoid overflow. Doing so imports numpy.ma, which is slow."""


ALL_REPRIEVED = Status(Code.UNRESOLVABLE, ("No preemption victims found for incoming pod",))
"""Compared by identity, because a node without lower-priority pods has the same text."""


def all_reprieved(node: str, facts: Facts) -> Status:
    """Return the status of a node that needs no eviction, because only an extender rejected it."""
    if facts.victimless_nodes_are_errors:
        return Status(Code.ERROR, (f'expected at least one victim pod on node "{node}"',))
    return ALL_REPRIEVED


def statuses(phase: FilterPhase, rows: Ints) -> list[Status]:
    """Return kube-scheduler's status for each rejected row in `rows`, int64 (k,), in the same order.

    Rows that the same plugin rejects for the same reasons share one status.
    """
    found = np.empty(len(rows), object)
    # A node with nominated pods may get its status from a separate filter pass.
    crowded, _ = phase.rows.cluster.nominations.by_row(phase.rows.cluster.nodes)
    own = np.isin(phase.rows.index[rows], crowded)
    left = ~own
    for _, verdicts in phase.verdicts:
        if verdicts.codes is None:
            continue
        here = np.flatnonzero(left & (verdicts.codes[rows] != 0))
        left[here] = False
        own[here] = True
        for alike in _groups(verdicts, rows[here]):
            found[here[alike]] = phase.status_of(int(rows[here[alike[0]]]))
            own[here[alike]] = False
    for at in np.flatnonzero(own | left).tolist():
        found[at] = phase.status_of(int(rows[at]))
    return list(found)


def _groups(verdicts: Verdicts, rows: Ints) -> list[Ints]:
    """Group row positions by code and reasons, omitting rows whose reason text is computed per row."""
    assert verdicts.codes is not None
    pattern = verdicts.codes[rows].astype(np.int64)
    fixed = np.ones(len(rows), bool)
    for mask, reason in verdicts.reasons:
        pattern = 2 * pattern + mask[rows]
        if pattern.max(initial=0) > _WIDE:
            _, pattern = np.unique(pattern, return_inverse=True)
        if not isinstance(reason, str):
            fixed &= ~mask[rows]
    return [np.flatnonzero(fixed & (pattern == one)) for one in sorted(set(pattern[fixed].tolist()))]
