"""Per-domain pod counts for inter-pod affinity terms, and the plugin's rejection messages."""

from __future__ import annotations

from typing import Final

import numpy as np
import numpy.typing as npt
from msgspec import Struct, field

from kschedctl.cluster.affinity_terms import AffinityTerms
from kschedctl.cluster.class_weights import ClassWeights
from kschedctl.cluster.counts import PodCount
from kschedctl.cluster.domains import spread_over
from kschedctl.cluster.labels import LabelColumn
from kschedctl.cluster.rows import Rows
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.verdicts import Mask
from kschedctl.plugins.existing_terms import TermsTowards

Ints = npt.NDArray[np.int64]

PLUGIN: Final = "InterPodAffinity"
REASON_AFFINITY: Final = "node(s) didn't match pod affinity rules"
REASON_ANTI_AFFINITY: Final = "node(s) didn't match pod anti-affinity rules"
REASON_EXISTING: Final = "node(s) didn't satisfy existing pods anti-affinity rules"


class TermCounter(Struct, frozen=True):
    """The number of matches for a term in each topology domain.

    Attributes:
        key: The topology key.
        column: That label's column.
        weights: The weight of one pod of each class.
        counts: int64 (D,), the sum for each domain.
        met: bool (N,), nodes whose domain has at least one match. None unless requested.
    """

    key: str
    column: LabelColumn
    weights: ClassWeights
    counts: Ints
    met: Mask | None = None
    _examples: dict[int, int] = field(default_factory=dict)

    @classmethod
    def of(cls, key: str, count: PodCount, cluster: ClusterState, *, met: bool = False) -> TermCounter:
        """Sum a per-node count over a key's domains. With `met`, also compute the `met` mask."""
        column = cluster.nodes.column(key)
        counts = count.by_domain(column)
        return cls(key, column, count.weights, counts, count.met(column) if met else None)

    def on(self, rows: Rows, delta: Ints | None) -> Ints:
        """Return each row's domain count (0 without the label) plus its hypothetical `delta`, int64 (R,)."""
        found = rows.column(spread_over(self.column, self.counts))
        return found if delta is None else found + delta

    def is_met(self, rows: Rows, delta: Ints | None) -> Mask:
        """Return the rows whose domain has a match after applying `delta`, bool (R,)."""
        if delta is None and self.met is not None:
            return rows.column(self.met)
        return self.labelled(rows) & (self.on(rows, delta) > 0)

    def labelled(self, rows: Rows) -> Mask:
        """Return the rows that have the key, bool (R,)."""
        return np.asarray(rows.column(self.column.codes) >= 0)

    def example(self, code: int, cluster: ClusterState) -> int | None:
        """Return the first matching pod in a domain, for reports. The first call indexes all domains."""
        if not self._examples:
            table = cluster.pods
            there = np.flatnonzero((table.node >= 0) & (self.weights.dense() != 0)[table.pod_class])[::-1]
            codes = self.column.codes[table.node[there]]
            self._examples.update(zip(codes.tolist(), there.tolist(), strict=True))
        return self._examples.get(code)


class FilterState(Struct, frozen=True):
    """The InterPodAffinity filter state, with one counter per term.

    Attributes:
        affinity: One per required affinity term of the incoming pod, counting pods that match all those
            terms.
        anti: One per required anti-affinity term of the incoming pod.
        existing: One per topology key of existing pods' anti-affinity terms that match the incoming pod.
        self_match: Whether the incoming pod matches all its own required terms.
        terms: The incoming pod's terms.
        towards: The existing pods' terms that match the incoming pod.
        keeps_namespace_selector: Whether a namespace selector is also matched against unknown namespaces.
    """

    affinity: tuple[TermCounter, ...]
    anti: tuple[TermCounter, ...]
    existing: tuple[TermCounter, ...]
    self_match: bool
    terms: AffinityTerms
    towards: TermsTowards
    keeps_namespace_selector: bool

    @property
    def counters(self) -> tuple[TermCounter, ...]:
        """All counters, in the column order of `AffinityRowCounts`."""
        return (*self.affinity, *self.anti, *self.existing)


class AffinityRowCounts(Struct, frozen=True):
    """The change in each hypothetical row's own domain, int64 (R, counters)."""

    deltas: Ints

    def take(self, at: Ints) -> AffinityRowCounts:
        """Return an independent copy for some rows."""
        return AffinityRowCounts(self.deltas[at])
