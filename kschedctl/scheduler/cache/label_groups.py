"""Distinct pod `(namespace, labels)` pairs in append-only columns, so selectors evaluate only new pairs."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

import numpy as np

from kschedctl.objects.selectors import Selector
from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.cache.node_labels import encode_label_values, requirement_mask


class LabelGroups:
    """Groups of pods with the same namespace and labels.

    A label column is built when a selector first uses its key, and extended as groups are added.
    """

    def __init__(self) -> None:
        self._labels: list[Mapping[str, str]] = []
        self._namespaces: list[str] = []
        self._namespace_codes = _GrowingColumn()
        self._columns: dict[str, _GrowingColumn] = {}
        self._masks: dict[Selector, Mask] = {}

    def __len__(self) -> int:
        return len(self._labels)

    def add(self, namespace: str, labels: Mapping[str, str]) -> int:
        """Add a group and return its index."""
        self._namespaces.append(namespace)
        self._labels.append(labels)
        return len(self._labels) - 1

    def namespace(self, group: int) -> str:
        """Return the namespace of a group."""
        return self._namespaces[group]

    def labels(self, group: int) -> Mapping[str, str]:
        """Return a group's labels. Do not modify the result."""
        return self._labels[group]

    def matching(self, selector: Selector) -> Mask:
        """Return the groups whose labels match, in any namespace, bool (G,). Do not modify the result."""
        mask = self._masks.get(selector, np.zeros(0, bool))
        if len(mask) < len(self._labels):
            mask = self._masks[selector] = np.append(mask, self._match(selector, len(mask)))
        return mask

    def matching_in(self, namespace: str, selector: Selector) -> Mask:
        """Return the groups of one namespace whose labels match, bool (G,)."""
        column = self._namespace_codes
        if column.size < len(self._namespaces):
            column.extend(self._namespaces[column.size :])
        in_namespace: Mask = column.codes == column.code_of.get(namespace, -1)
        return self.matching(selector) & in_namespace

    def in_namespaces(self, accepts: Callable[[str], bool]) -> Mask:
        """Return the groups whose namespace passes `accepts`, bool (G,), calling it once per namespace."""
        column = self._namespace_codes
        column.extend(self._namespaces[column.size :])
        return np.fromiter(map(accepts, column.code_of), bool, len(column.code_of))[column.codes]

    def _match(self, selector: Selector, start: int) -> Mask:
        """Return which groups from `start` on match."""
        matches = np.full(len(self._labels) - start, not selector.matches_nothing)
        for requirement in selector.requirements:
            column = self._column(requirement.key)
            matches &= requirement_mask(requirement, column.codes[start:], column.code_of)
        return matches

    def _column(self, key: str) -> _GrowingColumn:
        column = self._columns.setdefault(key, _GrowingColumn())
        column.extend([labels.get(key) for labels in self._labels[column.size :]])
        return column


class _GrowingColumn:
    """A column of values, encoded as integers in order of first appearance. A missing value is -1."""

    def __init__(self) -> None:
        self.codes: Ints = np.zeros(0, np.int64)
        self.code_of: dict[str, int] = {}

    @property
    def size(self) -> int:
        return len(self.codes)

    def extend(self, values: Sequence[str | None]) -> None:
        if values:
            self.codes = np.append(self.codes, encode_label_values(values, self.code_of))
