"""Per-domain pod counts for inter-pod affinity terms, and the plugin's rejection messages."""

from __future__ import annotations

from typing import Final

import numpy as np
from msgspec import Struct, field

from kschedctl.control_plane.scheduler.cache.affinity_terms import AffinityTerms
from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.class_weights import ClassWeights
from kschedctl.control_plane.scheduler.cache.node_labels import LabelColumn
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_counts import PodCount
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.cache.topology_domains import domain_values_by_node
from kschedctl.control_plane.scheduler.plugins.existing_affinity_terms import MatchingExistingTerms

PLUGIN_NAME: Final = "InterPodAffinity"
REASON_AFFINITY: Final = "node(s) didn't match pod affinity rules"
REASON_ANTI_AFFINITY: Final = "node(s) didn't match pod anti-affinity rules"
REASON_EXISTING_ANTI_AFFINITY: Final = "node(s) didn't satisfy existing pods anti-affinity rules"


class TermCounter(Struct, frozen=True):
    """The number of matches for a term in each topology domain.

    Attributes:
        topology_key: The topology key.
        column: That label's column.
        weights: The weight of one pod of each class.
        counts: int64 (D,), the sum for each domain.
        in_matching_domain: bool (N,), nodes whose domain has at least one match. None unless requested.
    """

    topology_key: str
    column: LabelColumn
    weights: ClassWeights
    counts: Ints
    in_matching_domain: Mask | None = None
    _example_pod_by_domain: dict[int, int] = field(default_factory=dict)

    @classmethod
    def from_pod_count(
        cls, topology_key: str, pod_count: PodCount, cluster: ClusterState, *, with_match_mask: bool = False
    ) -> TermCounter:
        """Sum a per-node count over a key's domains.

        With `with_match_mask`, also compute `in_matching_domain`.
        """
        column = cluster.nodes.column(topology_key)
        in_matching_domain = pod_count.met(column) if with_match_mask else None
        return cls(topology_key, column, pod_count.weights, pod_count.by_domain(column), in_matching_domain)

    def counts_by_row(self, rows: Rows, count_delta: Ints | None) -> Ints:
        """Return each row's domain count (0 without the label) plus its hypothetical `count_delta`, int64 (R,)."""
        row_counts = rows.column(domain_values_by_node(self.column, self.counts))
        return row_counts if count_delta is None else row_counts + count_delta

    def has_match(self, rows: Rows, count_delta: Ints | None) -> Mask:
        """Return the rows whose domain has a match after applying `count_delta`, bool (R,)."""
        if count_delta is None and self.in_matching_domain is not None:
            return rows.column(self.in_matching_domain)
        return self.has_topology_key(rows) & (self.counts_by_row(rows, count_delta) > 0)

    def has_topology_key(self, rows: Rows) -> Mask:
        """Return the rows that have the key, bool (R,)."""
        return np.asarray(rows.column(self.column.codes) >= 0)

    def example_pod(self, domain: int, cluster: ClusterState) -> int | None:
        """Return the first matching pod in a domain, for reports. The first call indexes all domains."""
        if not self._example_pod_by_domain:
            pod_table = cluster.pods
            is_matching = (pod_table.node >= 0) & (self.weights.to_dense() != 0)[pod_table.pod_class]
            matching_pods = np.flatnonzero(is_matching)[::-1]
            domain_codes = self.column.codes[pod_table.node[matching_pods]]
            self._example_pod_by_domain.update(zip(domain_codes.tolist(), matching_pods.tolist(), strict=True))
        return self._example_pod_by_domain.get(domain)


class AffinityFilterState(Struct, frozen=True):
    """The InterPodAffinity filter state, with one counter per term.

    Attributes:
        affinity: One per required affinity term of the incoming pod, counting pods that match all those
            terms.
        anti_affinity: One per required anti-affinity term of the incoming pod.
        existing_anti_affinity: One per topology key of existing pods' anti-affinity terms that match the incoming pod.
        self_match: Whether the incoming pod matches all its own required terms.
        terms: The incoming pod's terms.
        existing_terms: The existing pods' terms that match the incoming pod.
        keeps_namespace_selector: Whether a namespace selector is also matched against unknown namespaces.
    """

    affinity: tuple[TermCounter, ...]
    anti_affinity: tuple[TermCounter, ...]
    existing_anti_affinity: tuple[TermCounter, ...]
    self_match: bool
    terms: AffinityTerms
    existing_terms: MatchingExistingTerms
    keeps_namespace_selector: bool

    @property
    def counters(self) -> tuple[TermCounter, ...]:
        """All counters, in the column order of `AffinityRowCounts`."""
        return (*self.affinity, *self.anti_affinity, *self.existing_anti_affinity)


class AffinityRowCounts(Struct, frozen=True):
    """The change in each hypothetical row's own domain, int64 (R, counters)."""

    deltas: Ints

    def take(self, positions: Ints) -> AffinityRowCounts:
        """Return an independent copy for some rows."""
        return AffinityRowCounts(self.deltas[positions])
