"""An index of pods by template. Binding can change a pod's labels and class, but not its template."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints

_MAX_UNSORTED_PODS: Final = 4096
_FULL_SCAN_THRESHOLD: Final = 64


class PodsByTemplate:
    """Pod ids sorted by template, plus a small index of recently added or changed pods."""

    def __init__(self) -> None:
        self._sorted_pods: Ints = np.zeros(0, np.int64)
        self._template_offsets: Ints = np.zeros(1, np.int64)
        self._indexed_count = self._unsorted_count = 0
        self._unsorted_pods: dict[int, set[int]] = {}
        self._changed_pod_ids: list[int] = []

    def mark_changed(self, pod: int) -> None:
        """Record that a pod's template changed."""
        self._changed_pod_ids.append(pod)

    def truncate(self, pod_count: int) -> None:
        """Truncate the index to the first `pod_count` pods."""
        self._indexed_count = min(self._indexed_count, pod_count)

    def candidate_pods(self, templates: Sequence[int], template_by_class: Ints, pod_class: Ints) -> Ints:
        """Return a superset of the pods with these templates, as distinct ids, int64 (k,).

        Args:
            templates: The template indices to look up.
            template_by_class: int64 (C,), the template of each class.
            pod_class: int64 (P,), the class of each pod.
        """
        if len(templates) > _FULL_SCAN_THRESHOLD:
            return np.arange(len(pod_class))
        pod_count = len(pod_class)
        self._unsorted_count += pod_count - self._indexed_count + len(self._changed_pod_ids)
        if self._unsorted_count > _MAX_UNSORTED_PODS:
            self._sort_by_template(template_by_class[pod_class])
        for pod in (*self._changed_pod_ids, *range(self._indexed_count, pod_count)):
            if pod < pod_count:
                self._unsorted_pods.setdefault(template_by_class.item(pod_class.item(pod)), set()).add(pod)
        self._indexed_count = pod_count
        self._changed_pod_ids = []
        pods: set[int] = set()
        for template_index in templates:
            if template_index < len(self._template_offsets) - 1:
                start_offset, end_offset = self._template_offsets[template_index : template_index + 2].tolist()
                if (
                    end_offset - start_offset > _FULL_SCAN_THRESHOLD + pod_count // _FULL_SCAN_THRESHOLD
                ):  # one array operation over all pods is faster
                    return np.arange(pod_count)
                pods.update(self._sorted_pods[start_offset:end_offset].tolist())
            pods.update(self._unsorted_pods.get(template_index, ()))
        return np.array([pod for pod in pods if pod < pod_count], np.int64)

    def _sort_by_template(self, template_by_pod: Ints) -> None:
        self._sorted_pods = np.argsort(template_by_pod, kind="stable")
        self._template_offsets = np.append(0, np.cumsum(np.bincount(template_by_pod)))
        self._indexed_count = len(template_by_pod)
        self._changed_pod_ids = []
        self._unsorted_pods = {}
        self._unsorted_count = 0
