"""Node labels as interned columns: a selector is evaluated once per distinct value, never per node."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import cached_property

import numpy as np
from msgspec import Struct

from kschedctl.objects.selectors import NodeTerm, Requirement
from kschedctl.scheduler.cache.arrays import Ints, Mask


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

    def __init__(self, names: Sequence[str], labels: Sequence[Mapping[str, str]]) -> None:
        self._names = names
        self._row_of = {name: row for row, name in enumerate(names)}
        self._labels = labels
        self._columns: dict[str, LabelColumn] = {}
        self._requirement_masks: dict[Requirement, Mask] = {}
        self._term_masks: dict[NodeTerm, Mask] = {}

    def patched(self, labels_by_row: Mapping[int, Mapping[str, str]]) -> NodeLabels:
        """Return a copy with new labels on some rows, reusing cached results that involve no changed key."""
        labels = list(self._labels)
        changed_keys: set[str] = set()
        for row, new_labels in labels_by_row.items():
            changed_keys |= {
                key
                for key in labels[row].keys() | new_labels.keys()
                if labels[row].get(key) != new_labels.get(key)
            }
            labels[row] = new_labels
        clone = NodeLabels(self._names, labels)
        clone._columns = {key: column for key, column in self._columns.items() if key not in changed_keys}
        clone._requirement_masks = {
            requirement: mask
            for requirement, mask in self._requirement_masks.items()
            if requirement.key not in changed_keys
        }
        clone._term_masks = {
            term: mask
            for term, mask in self._term_masks.items()
            if changed_keys.isdisjoint(e.key for e in term.expressions)
        }
        return clone

    def column(self, key: str) -> LabelColumn:
        """Return the column for a label key. Nodes without the label have code -1."""
        column = self._columns.get(key)
        if column is None:
            code_of: dict[str, int] = {}
            codes = encode_label_values([labels.get(key) for labels in self._labels], code_of)
            codes.flags.writeable = False
            column = self._columns[key] = LabelColumn(codes, tuple(code_of), code_of)
        return column

    def match_requirement(self, requirement: Requirement) -> Mask:
        """Return which nodes meet a requirement, bool (N,), read-only."""
        matches = self._requirement_masks.get(requirement)
        if matches is None:
            column = self.column(requirement.key)
            matches = self._requirement_masks[requirement] = requirement_mask(
                requirement, column.codes, column.code_of
            )
        return matches

    def match_terms(self, terms: Sequence[NodeTerm]) -> Mask:
        """Return the nodes that match at least one term, bool (N,). An empty list matches no node."""
        matches = np.zeros(len(self._names), bool)
        for term in terms:
            matches |= self._term_mask(term)
        return matches

    def match_labels(self, labels: Mapping[str, str]) -> Mask:
        """Return the nodes that have all these labels, bool (N,). An empty mapping matches every node."""
        matches = np.ones(len(self._names), bool)
        for key, value in labels.items():
            matches &= self.match_requirement(Requirement(key, "In", (value,)))
        return matches

    def _term_mask(self, term: NodeTerm) -> Mask:
        matches = self._term_masks.get(term)
        if matches is None:
            matches = np.ones(len(self._names), bool)
            for requirement in term.expressions:
                matches &= self.match_requirement(requirement)
            for field in term.fields:
                matches &= self._field_mask(field)
            self._term_masks[term] = matches
        return matches

    def _field_mask(self, field: Requirement) -> Mask:
        """Evaluate a field requirement. Any field other than `metadata.name` reads as empty."""
        if field.key != "metadata.name":
            return np.full(len(self._names), field.accepts(""))
        return requirement_mask(field, np.arange(len(self._names)), self._row_of)


def encode_label_values(values: Sequence[str | None], code_of: dict[str, int]) -> Ints:
    """Return the code of each cell, int64 (cells,), -1 for None; values that are new get the next codes."""
    for value in dict.fromkeys(values):
        if value is not None:
            code_of.setdefault(value, len(code_of))
    return np.array([-1 if value is None else code_of[value] for value in values], np.int64)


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
            is_listed[[code_of[value] for value in requirement.values if value in code_of]] = True
            return is_listed[codes] if requirement.operator == "In" else ~is_listed[codes]
        case "Exists":
            return np.asarray(codes >= 0)
        case "DoesNotExist":
            return np.asarray(codes < 0)
    accepted_by_code = [requirement.accepts(value) for value in code_of]
    return np.array([*accepted_by_code, requirement.accepts(None)], bool)[codes]
