"""Distinct pod `(namespace, labels)` pairs in append-only columns, so selectors evaluate only new pairs."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_labels import encode_label_values, requirement_mask
from kschedctl.objects.selectors import Selector


class LabelGroups:
    """Groups of pods with the same namespace and labels.

    A label column is built when a selector first uses its key, and extended as groups are added.
    """

    def __init__(self) -> None:
        self._labels_by_group: list[Mapping[str, str]] = []
        self._namespace_by_group: list[str] = []
        self._namespace_codes = _GrowingColumn()
        self._column_by_label_key: dict[str, _GrowingColumn] = {}
        self._mask_by_selector: dict[Selector, Mask] = {}

    def __len__(self) -> int:
        return len(self._labels_by_group)

    def add(self, namespace: str, labels: Mapping[str, str]) -> int:
        """Add a group and return its index."""
        self._namespace_by_group.append(namespace)
        self._labels_by_group.append(labels)
        return len(self._labels_by_group) - 1

    def namespace(self, group: int) -> str:
        """Return the namespace of a group."""
        return self._namespace_by_group[group]

    def labels(self, group: int) -> Mapping[str, str]:
        """Return a group's labels. Do not modify the result."""
        return self._labels_by_group[group]

    def matching(self, selector: Selector) -> Mask:
        """Return the groups whose labels match, in any namespace, bool (G,). Do not modify the result."""
        group_mask = self._mask_by_selector.get(selector, np.zeros(0, bool))
        if len(group_mask) < len(self._labels_by_group):
            new_matches = self._match_groups_from(selector, len(group_mask))
            group_mask = self._mask_by_selector[selector] = np.append(group_mask, new_matches)
        return group_mask

    def in_namespaces(self, accepts_namespace: Callable[[str], bool]) -> Mask:
        """Return the groups whose namespace passes `accepts_namespace`, bool (G,), calling it once per namespace."""
        column = self._namespace_codes
        column.extend(self._namespace_by_group[column.size :])
        return np.fromiter(map(accepts_namespace, column.code_of), bool, len(column.code_of))[column.codes]

    def _match_groups_from(self, selector: Selector, first_group: int) -> Mask:
        """Return which groups from `first_group` on match."""
        group_matches = np.full(len(self._labels_by_group) - first_group, not selector.matches_nothing)
        for requirement in selector.requirements:
            column = self._label_column(requirement.key)
            group_matches &= requirement_mask(requirement, column.codes[first_group:], column.code_of)
        return group_matches

    def _label_column(self, label_key: str) -> _GrowingColumn:
        column = self._column_by_label_key.setdefault(label_key, _GrowingColumn())
        column.extend([labels.get(label_key) for labels in self._labels_by_group[column.size :]])
        return column


class _GrowingColumn:
    """A column of values, encoded as integers in order of first appearance. A missing value is -1."""

    def __init__(self) -> None:
        self.codes: Ints = np.zeros(0, np.int64)
        self.code_of: dict[str, int] = {}

    @property
    def size(self) -> int:
        return len(self.codes)

    def extend(self, label_values: Sequence[str | None]) -> None:
        if label_values:
            self.codes = np.append(self.codes, encode_label_values(label_values, self.code_of))
