"""Attached volumes for hypothetical rows, each with its own added or removed pods."""

from __future__ import annotations

from collections import defaultdict

import numpy as np

from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.volumes.attached_volumes import AttachedVolumes


class AttachmentOverlay:
    """The current attachments of R nodes, plus per-row differences."""

    def __init__(self, attached: AttachedVolumes, node_rows: Ints) -> None:
        """Start with no differences. `node_rows`, int64 (R,), holds the node rows."""
        self._attached = attached
        self._node_rows = node_rows
        self._pod_count_deltas: dict[str, dict[int, int]] = defaultdict(dict)
        self._attached_deltas: dict[str, Ints] = {}
        self._error_pod_deltas: dict[int, dict[int, int]] = defaultdict(lambda: defaultdict(int))

    def take(self, positions: Ints) -> AttachmentOverlay:
        """Return an independent copy of some of the rows, positions int64 (k,)."""
        subset = AttachmentOverlay(self._attached, self._node_rows[positions])
        subset._attached_deltas = {
            driver: change[positions] for driver, change in self._attached_deltas.items()
        }
        new_rows = defaultdict(list)
        for new, old in enumerate(positions.tolist()):
            new_rows[old].append(new)
        for name, deltas in self._pod_count_deltas.items():
            subset._pod_count_deltas[name] = {new: n for old, n in deltas.items() for new in new_rows[old]}
        for old, pods in self._error_pod_deltas.items():
            for new in new_rows[old]:
                subset._error_pod_deltas[new].update(pods)
        return subset

    def apply_pods(self, pods: Ints, sign: int) -> None:
        """Add (+1) or remove (-1) one pod per row: ids int64 (R,), or -1 if nothing changes."""
        rows = np.flatnonzero(pods >= 0)
        for row in rows[self._attached.may_attach(pods[rows])].tolist():
            self.apply_pod(row, int(pods[row]), sign)

    def apply_pod(self, row: int, pod: int, sign: int) -> None:
        """Add or remove one pod on one row."""
        node = int(self._node_rows[row])
        attached = self._attached.pod_attachments(pod, node)
        if attached.error is not None:
            self._error_pod_deltas[row][pod] += sign
        for name, driver in attached.volumes.items():
            before = self._pod_count(name, row)
            after = before + sign
            self._pod_count_deltas[name][row] = after - self._attached.pod_count(name, node)
            if not (before and after) and not self._attached.has_volume_attachment(name, node):
                if driver not in self._attached_deltas:
                    self._attached_deltas[driver] = np.zeros(len(self._node_rows), np.int64)
                self._attached_deltas[driver][row] += sign

    def attached_counts(self, driver: str) -> Ints:
        """Return how many volumes of a driver each row has, int64 (R,)."""
        actual = self._attached.attached_counts(driver)[self._node_rows]
        return actual + self._attached_deltas[driver] if driver in self._attached_deltas else actual

    def nodes_using(self, name: str) -> Mask:
        """Return the rows on which some pod uses a volume, bool (R,)."""
        in_use = self._attached.nodes_using(name)[self._node_rows]
        for row in self._pod_count_deltas.get(name, ()):
            in_use[row] = self._pod_count(name, row) > 0
        return in_use

    def pod_errors(self) -> dict[int, dict[int, str]]:
        """Return, by row, the error for each pod whose attachments cannot be determined."""
        has_errors = np.isin(self._node_rows, self._attached.error_rows())
        errors_by_row = {}
        for row in {*np.flatnonzero(has_errors).tolist(), *self._error_pod_deltas}:
            node = int(self._node_rows[row])
            pods = dict(self._attached.pod_errors(node))
            for pod, sign in self._error_pod_deltas[row].items() if row in self._error_pod_deltas else ():
                if sign > 0:
                    pods[pod] = self._attached.pod_attachments(pod, node).error or ""
                elif sign < 0:
                    pods.pop(pod, None)
            if pods:
                errors_by_row[row] = pods
        return errors_by_row

    def _pod_count(self, name: str, row: int) -> int:
        change = self._pod_count_deltas[name].get(row, 0) if name in self._pod_count_deltas else 0
        return self._attached.pod_count(name, int(self._node_rows[row])) + change
