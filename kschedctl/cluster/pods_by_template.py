"""An index of pods by template. Binding can change a pod's labels and class, but not its template."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import numpy as np
import numpy.typing as npt

Ints = npt.NDArray[np.int64]

_MOST_LATE: Final = 4096
_MANY: Final = 64


class PodsByTemplate:
    """Pod ids sorted by template, plus a small index of recently added or changed pods."""

    def __init__(self) -> None:
        self._order: Ints = np.zeros(0, np.int64)
        self._begins: Ints = np.zeros(1, np.int64)
        self._indexed = self._late_count = 0
        self._late: dict[int, set[int]] = {}
        self._changed: list[int] = []

    def change(self, pod: int) -> None:
        """Record that a pod's template changed."""
        self._changed.append(pod)

    def keep(self, pods: int) -> None:
        """Truncate the index to the first `pods` pods."""
        self._indexed = min(self._indexed, pods)

    def of(self, templates: Sequence[int], template: Ints, pod_class: Ints) -> Ints:
        """Return a superset of the pods with these templates, as distinct ids, int64 (k,).

        Args:
            templates: The template indices to look up.
            template: int64 (C,), the template of each class.
            pod_class: int64 (P,), the class of each pod.
        """
        if len(templates) > _MANY:
            return np.arange(len(pod_class))
        size = len(pod_class)
        self._late_count += size - self._indexed + len(self._changed)
        if self._late_count > _MOST_LATE:
            self._sort(template[pod_class])
        for pod in (*self._changed, *range(self._indexed, size)):
            if pod < size:
                self._late.setdefault(template.item(pod_class.item(pod)), set()).add(pod)
        self._indexed, self._changed = size, []
        pods: set[int] = set()
        for wanted in templates:
            if wanted < len(self._begins) - 1:
                begin, end = self._begins[wanted : wanted + 2].tolist()
                if end - begin > _MANY + size // _MANY:  # one array operation over all pods is faster
                    return np.arange(size)
                pods.update(self._order[begin:end].tolist())
            pods.update(self._late.get(wanted, ()))
        return np.array([pod for pod in pods if pod < size], np.int64)

    def _sort(self, template: Ints) -> None:
        self._order = np.argsort(template, kind="stable")
        self._begins = np.append(0, np.cumsum(np.bincount(template)))
        self._indexed, self._changed, self._late, self._late_count = len(template), [], {}, 0
