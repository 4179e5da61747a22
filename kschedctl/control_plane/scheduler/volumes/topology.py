"""Storage topology: one form for PV node affinity, `allowedTopologies` and capacity topology.

Each set of terms is evaluated once for all nodes. Local volumes produce thousands of terms that each name one
host, so `In` uses an index by label value, and results are stored as row lists instead of masks.
"""

from __future__ import annotations

from typing import Protocol, TypeAlias

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_labels import LabelColumn
from kschedctl.objects.meta import LabelSelector, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm
from kschedctl.objects.selectors import Requirement, lenient_node_terms, lenient_selector
from kschedctl.objects.storage import StorageClass

TopologyTerms: TypeAlias = tuple[tuple[Requirement, ...], ...]
"""Requirements on node labels, ANDed within a term; the terms are ORed."""

EVERYWHERE: TopologyTerms = ((),)
NOWHERE: TopologyTerms = ()


class NodeLabelColumns(Protocol):
    """The node table methods that storage logic uses."""

    @property
    def names(self) -> list[str]:
        """Node names by row."""

    @property
    def row_of(self) -> dict[str, int]:
        """Node name -> row."""

    def column(self, key: str) -> LabelColumn:
        """Return a label key over all nodes."""

    def match_requirement(self, requirement: Requirement) -> Mask:
        """Return which nodes meet a requirement, bool (N,)."""


def affinity_terms(required_selector: NodeSelector | None) -> TopologyTerms:
    """Convert a PV's required node affinity to terms.

    Only labels count: the node's name is not given to the matcher, so a term of fields alone matches every
    node. A malformed term matches nothing.
    """
    if required_selector is None:
        return EVERYWHERE
    return tuple(term.expressions for term in lenient_node_terms(required_selector))


def allowed_topology_terms(storage_class: StorageClass) -> TopologyTerms:
    """Convert `allowedTopologies` to terms. Empty allows all nodes, and a malformed term matches none."""
    if not storage_class.allowed_topologies:
        return EVERYWHERE
    terms = tuple(
        NodeSelectorTerm(
            match_expressions=tuple(
                NodeSelectorRequirement(key=label_expression.key, operator="In", values=label_expression.values)
                for label_expression in term.match_label_expressions
            )
        )
        for term in storage_class.allowed_topologies
    )
    return affinity_terms(NodeSelector(node_selector_terms=terms))


def selector_terms(selector: LabelSelector | None) -> TopologyTerms:
    """Return the nodes that a capacity's topology selects: none without a selector or with a malformed one."""
    parsed_selector = lenient_selector(selector)
    return NOWHERE if parsed_selector.matches_nothing else (parsed_selector.requirements,)


class NodeTopology:
    """Evaluates terms against the N nodes of one node table and caches the results."""

    def __init__(self, nodes: NodeLabelColumns) -> None:
        self._nodes = nodes
        self._node_count = len(nodes.names)
        self._rows_by_terms: dict[TopologyTerms, Ints] = {}
        self._rows_by_value: dict[str, dict[str, Ints]] = {}

    @property
    def count(self) -> int:
        """Number of nodes N."""
        return self._node_count

    def matching_rows(self, terms: TopologyTerms) -> Ints:
        """Return the rows that match one of the terms, int64, ascending, read-only."""
        rows = self._rows_by_terms.get(terms)
        if rows is None:
            term_rows = [self._rows_matching_term(term) for term in terms]
            rows = term_rows[0] if len(term_rows) == 1 else np.unique(np.concatenate([_NO_ROWS, *term_rows]))
            self._rows_by_terms[terms] = rows
        return rows

    def mask(self, terms: TopologyTerms) -> Mask:
        """Return which nodes match one of the terms, bool (N,)."""
        mask = np.zeros(self._node_count, bool)
        mask[self.matching_rows(terms)] = True
        return mask

    def _rows_matching_term(self, term: tuple[Requirement, ...]) -> Ints:
        if len(term) == 1 and term[0].operator == "In":
            rows_by_value = self._label_value_index(term[0].key)
            value_rows = [rows_by_value[value] for value in sorted(set(term[0].values)) if value in rows_by_value]
            return value_rows[0] if len(value_rows) == 1 else np.sort(np.concatenate([_NO_ROWS, *value_rows]))
        mask = np.ones(self._node_count, bool)
        for requirement in term:
            mask &= self._nodes.match_requirement(requirement)
        return np.flatnonzero(mask)

    def _label_value_index(self, key: str) -> dict[str, Ints]:
        """Return the rows that have each value of a label, in ascending order."""
        rows_by_value = self._rows_by_value.get(key)
        if rows_by_value is None:
            label_column = self._nodes.column(key)
            rows_by_code = np.argsort(label_column.codes, kind="stable")
            code_starts = np.searchsorted(label_column.codes[rows_by_code], np.arange(len(label_column.values) + 1))
            rows_by_value = {
                value: rows_by_code[code_starts[code] : code_starts[code + 1]]
                for code, value in enumerate(label_column.values)
            }
            self._rows_by_value[key] = rows_by_value
        return rows_by_value


_NO_ROWS: Ints = np.zeros(0, np.int64)
