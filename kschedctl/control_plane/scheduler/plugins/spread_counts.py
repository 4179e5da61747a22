"""Per-domain pod counts for topology spread constraints, and the plugin's rejection messages."""

from __future__ import annotations

from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.class_weights import ClassWeights
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.plugins.spread_constraints import SpreadConstraint

PLUGIN_NAME: Final = "PodTopologySpread"
REASON_SKEW: Final = "node(s) didn't match pod topology spread constraints"
REASON_MISSING_LABEL: Final = f"{REASON_SKEW} (missing required label)"

_NO_MINIMUM = np.iinfo(np.int64).max // 2
"""The sentinel for the minimum count when there are no domains."""


class HardConstraintCounts(Struct, frozen=True):
    """One hard constraint with its counts.

    Attributes:
        constraint: The constraint.
        counts: int64 (D,), matching pods of each domain on eligible nodes.
        eligible_domains: bool (D,), domains that have an eligible node.
        has_all_keys: bool (N,), nodes that carry the keys of all hard constraints.
        eligible: bool (N,), nodes whose pods count.
        weights: Not 0 for classes of pods that a hypothetical change counts.
        self_match: 1 where the candidate itself matches, else 0.
    """

    constraint: SpreadConstraint
    counts: Ints
    eligible_domains: Mask
    has_all_keys: Mask
    eligible: Mask
    weights: ClassWeights
    self_match: int

    @property
    def minimum(self) -> int:
        """The smallest count, or 0 if there are too few domains."""
        eligible_counts = self.counts[self.eligible_domains]
        has_enough_domains = len(eligible_counts) >= max(self.constraint.min_domains, 1)
        return int(eligible_counts.item(eligible_counts.argmin())) if has_enough_domains else 0

    def minimum_of_other_domains(self) -> Ints:
        """Return, for each domain, the smallest count among the other domains, int64 (D,)."""
        counts_by_domain = np.where(self.eligible_domains, self.counts, _NO_MINIMUM)
        if len(counts_by_domain) < 2:
            return np.full(len(counts_by_domain), _NO_MINIMUM)
        emptiest_domain = int(counts_by_domain.argmin())
        min_of_other_domains = np.full(len(counts_by_domain), counts_by_domain[emptiest_domain])
        min_of_other_domains[emptiest_domain] = np.delete(counts_by_domain, emptiest_domain).min()
        return min_of_other_domains

    def is_skewed(self, rows: Rows, count_delta: Ints | None) -> Mask:
        """Return the rows on which the pod would exceed maxSkew, bool (R,). See `skew` for `count_delta`."""
        if count_delta is not None:
            return self.skew(rows, count_delta) > self.constraint.max_skew
        # Evaluate once per domain, since there are few of them.
        counts_by_domain = self.counts if self.constraint.column.is_on_every_node else np.append(self.counts, 0)
        exceeds_max_skew: Mask = counts_by_domain > self.constraint.max_skew + self.minimum - self.self_match
        return exceeds_max_skew[rows.column(self.constraint.column.codes)]

    def skew(self, rows: Rows, count_delta: Ints | None) -> Ints:
        """Return the skew if the pod were placed on each row, int64 (R,). Meaningless without the label.

        `count_delta`, int64 (R,), is the hypothetical change in each row's own domain, or None for real rows.
        """
        domain_codes = rows.column(self.constraint.column.codes)
        domain_pod_count: Ints = np.append(self.counts, 0)[domain_codes]
        if count_delta is None:
            return domain_pod_count + self.self_match - self.minimum
        domain_pod_count = domain_pod_count + count_delta
        if int(self.eligible_domains.sum()) < max(self.constraint.min_domains, 1):
            return domain_pod_count + self.self_match
        min_of_other_domains = np.append(self.minimum_of_other_domains(), self.minimum)[domain_codes]
        in_eligible_domain = np.append(self.eligible_domains, False)[domain_codes]
        minimum = np.where(in_eligible_domain, np.minimum(domain_pod_count, min_of_other_domains), self.minimum)
        return domain_pod_count + self.self_match - minimum


class SpreadRowCounts(Struct, frozen=True):
    """The change in each hypothetical row's own domain, int64 (R, constraints)."""

    deltas: Ints

    def take(self, positions: Ints) -> SpreadRowCounts:
        """Return an independent copy for some rows."""
        return SpreadRowCounts(self.deltas[positions])


class SoftConstraintCounts(Struct, frozen=True):
    """One soft constraint, ready to score.

    Attributes:
        constraint: The constraint.
        weight: Logarithm of the number of domains.
        counts: int64 (N,), what counts for each node: pods of its domain, or of the node itself for the hostname.
    """

    constraint: SpreadConstraint
    weight: float
    counts: Ints


class SpreadScoreState(Struct, frozen=True):
    """The soft constraints, and which nodes are not scored.

    Attributes:
        counts: The constraints.
        ignored_nodes: bool (N,), nodes that get nothing.
        has_ignored_nodes: Whether there are any.
    """

    counts: tuple[SoftConstraintCounts, ...]
    ignored_nodes: Mask
    has_ignored_nodes: bool
