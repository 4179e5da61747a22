"""Attached volumes for hypothetical rows, each with its own added or removed pods."""

from __future__ import annotations

from collections import defaultdict

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.volumes.attached_volumes import AttachedVolumes


class AttachmentOverlay:
    """The current attachments of R nodes, plus per-row differences."""

    def __init__(self, attached_volumes: AttachedVolumes, node_rows: Ints) -> None:
        """Start with no differences. `node_rows`, int64 (R,), holds the node rows."""
        self._attached_volumes = attached_volumes
        self._node_rows = node_rows
        self._pod_count_deltas: dict[str, dict[int, int]] = defaultdict(dict)
        self._attached_deltas: dict[str, Ints] = {}
        self._error_pod_deltas: dict[int, dict[int, int]] = defaultdict(lambda: defaultdict(int))

    def take(self, positions: Ints) -> AttachmentOverlay:
        """Return an independent copy of some of the rows, positions int64 (k,)."""
        subset = AttachmentOverlay(self._attached_volumes, self._node_rows[positions])
        subset._attached_deltas = {driver: delta[positions] for driver, delta in self._attached_deltas.items()}
        new_rows = defaultdict(list)
        for new_row, old_row in enumerate(positions.tolist()):
            new_rows[old_row].append(new_row)
        for volume_name, deltas_by_row in self._pod_count_deltas.items():
            subset._pod_count_deltas[volume_name] = {
                new_row: delta for old_row, delta in deltas_by_row.items() for new_row in new_rows[old_row]
            }
        for old_row, pods in self._error_pod_deltas.items():
            for new_row in new_rows[old_row]:
                subset._error_pod_deltas[new_row].update(pods)
        return subset

    def apply_pods(self, pods: Ints, sign: int) -> None:
        """Add (+1) or remove (-1) one pod per row: ids int64 (R,), or -1 if nothing changes."""
        rows = np.flatnonzero(pods >= 0)
        for row in rows[self._attached_volumes.may_attach(pods[rows])].tolist():
            self.apply_pod(row, int(pods[row]), sign)

    def apply_pod(self, row: int, pod: int, sign: int) -> None:
        """Add or remove one pod on one row."""
        node = int(self._node_rows[row])
        pod_attachments = self._attached_volumes.pod_attachments(pod, node)
        if pod_attachments.error is not None:
            self._error_pod_deltas[row][pod] += sign
        for volume, driver in pod_attachments.volumes.items():
            old_count = self._pod_count(volume, row)
            new_count = old_count + sign
            self._pod_count_deltas[volume][row] = new_count - self._attached_volumes.pod_count(volume, node)
            if not (old_count and new_count) and not self._attached_volumes.has_volume_attachment(volume, node):
                if driver not in self._attached_deltas:
                    self._attached_deltas[driver] = np.zeros(len(self._node_rows), np.int64)
                self._attached_deltas[driver][row] += sign

    def attached_counts(self, driver: str) -> Ints:
        """Return how many volumes of a driver each row has, int64 (R,)."""
        base_counts = self._attached_volumes.attached_counts(driver)[self._node_rows]
        return base_counts + self._attached_deltas[driver] if driver in self._attached_deltas else base_counts

    def nodes_using(self, volume_name: str) -> Mask:
        """Return the rows on which some pod uses a volume, bool (R,)."""
        in_use = self._attached_volumes.nodes_using(volume_name)[self._node_rows]
        for row in self._pod_count_deltas.get(volume_name, ()):
            in_use[row] = self._pod_count(volume_name, row) > 0
        return in_use

    def pod_errors(self) -> dict[int, dict[int, str]]:
        """Return, by row, the error for each pod whose attachments cannot be determined."""
        error_rows = self._attached_volumes.error_rows()
        if not (len(error_rows) or self._error_pod_deltas):
            return {}
        has_errors = np.isin(self._node_rows, error_rows)
        errors_by_row = {}
        for row in {*np.flatnonzero(has_errors).tolist(), *self._error_pod_deltas}:
            node = int(self._node_rows[row])
            error_by_pod = dict(self._attached_volumes.pod_errors(node))
            for pod, sign in self._error_pod_deltas[row].items() if row in self._error_pod_deltas else ():
                if sign > 0:
                    error_by_pod[pod] = self._attached_volumes.pod_attachments(pod, node).error or ""
                elif sign < 0:
                    error_by_pod.pop(pod, None)
            if error_by_pod:
                errors_by_row[row] = error_by_pod
        return errors_by_row

    def _pod_count(self, volume_name: str, row: int) -> int:
        count_delta = self._pod_count_deltas[volume_name].get(row, 0) if volume_name in self._pod_count_deltas else 0
        return self._attached_volumes.pod_count(volume_name, int(self._node_rows[row])) + count_delta
