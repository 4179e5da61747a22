"""Node labels as interned columns: a selector is evaluated once per distinct value, never per node."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.objects.selectors import NodeTerm, Requirement


class LabelColumn(Struct, frozen=True, dict=True):
    """One label key over all nodes.

    Attributes:
        codes: int64 (N,), index into `values`, or -1 if the node lacks the key.
        values: The distinct values in order of first appearance.
        code_of: Value -> its index.
    """

    codes: Ints
    values: tuple[str, ...]
    code_of: Mapping[str, int]

    @cached_property
    def is_on_every_node(self) -> bool:
        """Whether every node has the key."""
        return bool((self.codes >= 0).all())

    @property
    def is_unique(self) -> bool:
        """Whether every node has its own value, as with hostnames."""
        return len(self.values) == len(self.codes)


class NodeLabels:
    """The labels of N nodes. Columns are built on first use and cached."""

    def __init__(self, node_names: Sequence[str], labels: Sequence[Mapping[str, str]]) -> None:
        self._node_names = node_names
        self._row_of = {name: row for row, name in enumerate(node_names)}
        self._labels_by_row = labels
        self._column_by_label_key: dict[str, LabelColumn] = {}
        self._requirement_masks: dict[Requirement, Mask] = {}
        self._term_masks: dict[NodeTerm, Mask] = {}

    def patched(self, labels_by_row: Mapping[int, Mapping[str, str]]) -> NodeLabels:
        """Return a copy with new labels on some rows, reusing cached results that involve no changed key."""
        labels = list(self._labels_by_row)
        changed_keys: set[str] = set()
        for row, new in labels_by_row.items():
            old = labels[row]
            changed_keys.update(key for key in old.keys() | new.keys() if old.get(key) != new.get(key))
            labels[row] = new
        patched_labels = NodeLabels(self._node_names, labels)
        patched_labels._column_by_label_key = {
            key: column for key, column in self._column_by_label_key.items() if key not in changed_keys
        }
        patched_labels._requirement_masks = {
            requirement: mask
            for requirement, mask in self._requirement_masks.items()
            if requirement.key not in changed_keys
        }
        patched_labels._term_masks = {
            term: mask
            for term, mask in self._term_masks.items()
            if changed_keys.isdisjoint(expression.key for expression in term.expressions)
        }
        return patched_labels

    def column(self, label_key: str) -> LabelColumn:
        """Return the column for a label key. Nodes without the label have code -1."""
        column = self._column_by_label_key.get(label_key)
        if column is None:
            code_of: dict[str, int] = {}
            codes = encode_label_values([labels.get(label_key) for labels in self._labels_by_row], code_of)
            codes.flags.writeable = False
            column = self._column_by_label_key[label_key] = LabelColumn(codes, tuple(code_of), code_of)
        return column

    def match_requirement(self, requirement: Requirement) -> Mask:
        """Return which nodes meet a requirement, bool (N,), read-only."""
        node_mask = self._requirement_masks.get(requirement)
        if node_mask is None:
            column = self.column(requirement.key)
            node_mask = requirement_mask(requirement, column.codes, column.code_of)
            self._requirement_masks[requirement] = node_mask
        return node_mask

    def match_terms(self, terms: Sequence[NodeTerm]) -> Mask:
        """Return the nodes that match at least one term, bool (N,). An empty list matches no node."""
        node_mask = np.zeros(len(self._node_names), bool)
        for term in terms:
            node_mask |= self._term_mask(term)
        return node_mask

    def match_labels(self, labels: Mapping[str, str]) -> Mask:
        """Return the nodes that have all these labels, bool (N,). An empty mapping matches every node."""
        node_mask = np.ones(len(self._node_names), bool)
        for label_key, label_value in labels.items():
            node_mask &= self.match_requirement(Requirement(label_key, "In", (label_value,)))
        return node_mask

    def _term_mask(self, term: NodeTerm) -> Mask:
        node_mask = self._term_masks.get(term)
        if node_mask is None:
            node_mask = np.ones(len(self._node_names), bool)
            for requirement in term.expressions:
                node_mask &= self.match_requirement(requirement)
            for field_requirement in term.fields:
                node_mask &= self._field_mask(field_requirement)
            self._term_masks[term] = node_mask
        return node_mask

    def _field_mask(self, field_requirement: Requirement) -> Mask:
        """Evaluate a field requirement. Any field other than `metadata.name` reads as empty."""
        if field_requirement.key != "metadata.name":
            return np.full(len(self._node_names), field_requirement.accepts(""))
        return requirement_mask(field_requirement, np.arange(len(self._node_names)), self._row_of)


def encode_label_values(label_values: Sequence[str | None], code_of: dict[str, int]) -> Ints:
    """Return the code of each cell, int64 (cells,), -1 for None; values that are new get the next codes."""
    for label_value in dict.fromkeys(label_values):
        if label_value is not None:
            code_of.setdefault(label_value, len(code_of))
    return np.array([-1 if label_value is None else code_of[label_value] for label_value in label_values], np.int64)


def requirement_mask(requirement: Requirement, codes: Ints, code_of: Mapping[str, int]) -> Mask:
    """Return which values meet a requirement. `In` and `NotIn` look up only the values that they list.

    Args:
        requirement: A requirement on one label key.
        codes: int64 (n,), the encoded values, with -1 for an absent key.
        code_of: The code of each value.
    """
    match requirement.operator:
        case "In" | "NotIn":
            is_listed = np.zeros(len(code_of) + 1, bool)
            is_listed[[code_of[label_value] for label_value in requirement.values if label_value in code_of]] = True
            return is_listed[codes] if requirement.operator == "In" else ~is_listed[codes]
        case "Exists":
            return np.asarray(codes >= 0)
        case "DoesNotExist":
            return np.asarray(codes < 0)
    accepted_by_code = [requirement.accepts(label_value) for label_value in code_of]
    return np.array([*accepted_by_code, requirement.accepts(None)], bool)[codes]
