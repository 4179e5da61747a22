"""Filter and score nodes for many pods in one step, as the scheduler would for each of them alone.

Shapes use s for the orders of a step, W for the pods of each, L for all those pods, and M for the scored nodes.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import lru_cache
from math import log
from typing import Any, Final, NamedTuple

import numpy as np
from msgspec.structs import replace
from numpy.typing import NDArray

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.scheduler.framework.scoring import MAX_NODE_SCORE
from kschedctl.control_plane.scheduler.plugins.resource_fast_path import ARRAY_OPS, FREE_PODS, FREE_RESOURCES_START
from kschedctl.whatif.arrays.placement import NO_NODE, Placement
from kschedctl.whatif.arrays.rule_table import Effect, Tally

NO_FIT: Final = -1.0
_COLUMN_OPS: Final = replace(ARRAY_OPS)
"""A formula converts its amounts for `ARRAY_OPS` itself, and these are arrays already."""


def node_totals(
    placement: Placement, orders: Ints, pods: Ints, rows: Ints | None = None, overdraft: Floats | None = None
) -> Floats:
    """Return each pod's total score on each node, float64 (s, W, M), or `NO_FIT`. Equal parts are left out.

    Args:
        placement: The state.
        orders: int64 (s,), ascending.
        pods: int64 (s, W).
        rows: int64 (s, M), the nodes to score in each order, if not all.
        overdraft: float64 (1 + R, s, M), the pod slots and resources that count as free in addition.
    """
    return _Step(placement, orders, pods, rows).totals(overdraft)


class _Counts(NamedTuple):
    """The pods that each pod of a step counts in one way, float64 (L, D), by domain or by scored node."""

    tally: Tally
    tally_index: int
    by_domain: Floats


class _Step:
    def __init__(self, placement: Placement, orders: Ints, pods: Ints, rows: Ints | None) -> None:
        self._placement = placement
        self._rules = rules = placement.rules
        self._orders = orders
        self._wave_size = pods.shape[1]
        self._rows = rows
        self._node_count = placement.terms.shape[2]
        self._width = self._node_count if rows is None else rows.shape[1]
        self._order_of_pod = orders.repeat(self._wave_size)
        self._rows_of_pod = None if rows is None else rows.repeat(self._wave_size, axis=0)
        kinds = rules.kind_of.take(pods.reshape(-1))
        self._amounts = rules.amounts.rows.take(kinds, axis=0).T
        self._indexes = rules.indexes.rows.take(kinds, axis=0).T

    def totals(self, overdraft: Floats | None) -> Floats:
        rules = self._rules
        usable, scores, first_counted, counted_count, *normalized = self._indexes
        fits, totals = self._resources(overdraft)
        fits &= self._look_up(rules.masks.rows, usable)
        counts = list(self._counts(first_counted, counted_count))
        for own in counts:
            if own.tally.effect in (Effect.HARD_SPREAD, Effect.REQUIRED_ANTI_AFFINITY):
                self._filter(own, fits)
        if len(rules.scores.rows) > 2:
            totals += self._look_up(rules.scores.rows, scores)
            for first_rows in filter(np.any, normalized):
                highest_ranks = (self._look_up(rules.scores.rows, first_rows) * fits).max(axis=1)
                totals += self._look_up(rules.scores.rows, first_rows + 1 + highest_ranks)
        if spreads := [own for own in counts if own.tally.effect is Effect.SOFT_SPREAD]:
            totals += self._spread_scores(spreads, fits)
        if preferences := [own for own in counts if own.tally.effect is Effect.PREFERRED_AFFINITY]:
            self._add_affinity_scores(preferences, fits, totals)
        return np.where(fits, totals, NO_FIT).reshape(len(self._orders), self._wave_size, self._width)

    def _look_up(self, table: NDArray[Any], indexes: Ints) -> NDArray[Any]:
        """Return a row of a table for each pod, (L, M)."""
        if self._rows_of_pod is None:
            return table.take(indexes, axis=0)
        return _cells(table, indexes[:, None], self._rows_of_pod)

    def _of_orders(self, array: NDArray[Any]) -> NDArray[Any]:
        """Select from (..., S, N), and return (..., s, 1, M)."""
        if self._rows is not None:
            cells = self._orders[:, None] * self._node_count + self._rows
            array = array.reshape(*array.shape[:-2], -1).take(cells, axis=-1)
        elif len(self._orders) < array.shape[-2]:
            array = array.take(self._orders, axis=-2)
        return array[..., None, :]

    def _resources(self, overdraft: Floats | None) -> tuple[Mask, Floats]:
        """Evaluate the scheduler's formula with a column of amounts. The results are (L, M)."""
        formula = self._rules.formula
        assert formula is not None
        terms = self._of_orders(self._placement.terms)
        if overdraft is not None:
            terms = np.concatenate([terms[:FREE_PODS], terms[FREE_PODS:] + overdraft[:, :, None]])
        amounts = self._amounts.reshape(-1, len(self._orders), self._wave_size, 1)
        *requests, fit_cpu, fit_memory, balanced_cpu, balanced_memory, is_balanced, _ = amounts
        columns = replace(
            formula,
            requests=list(enumerate(requests, FREE_RESOURCES_START)),
            fit=(formula.fit[0], fit_cpu, fit_memory),
            balanced=formula.balanced and (formula.balanced[0], balanced_cpu, balanced_memory),
        )
        terms_by_pod = list(terms)
        terms_by_pod[FREE_PODS] = (terms[FREE_PODS] * self._of_orders(self._placement.is_open)).repeat(
            self._wave_size, axis=1
        )
        fits, totals = columns.evaluate(terms_by_pod, _COLUMN_OPS)
        if formula.balanced and not is_balanced.all():  # that plugin skips a pod without requests
            unbalanced = replace(columns, balanced=None).evaluate(terms_by_pod, _COLUMN_OPS)[1]
            totals = np.where(is_balanced, totals, unbalanced)
        return fits.reshape(-1, self._width), totals.reshape(-1, self._width)

    def _counts(self, first_rows: Ints, sizes: Ints) -> Iterator[_Counts]:
        """Count for all pods and tallies at once, in one row of cells for each pod."""
        rules = self._rules
        placement = self._placement
        owners = np.arange(len(sizes)).repeat(sizes)
        entries = np.arange(len(owners)) + (first_rows + sizes - sizes.cumsum()).repeat(sizes)
        pods, tallies, masks, honors_cordon, weights = rules.counted.rows.take(entries, axis=0).T.copy()
        orders = self._order_of_pod.repeat(sizes)
        hosts = _cells(placement.host, orders, pods)
        is_bound = hosts != NO_NODE
        hosts = hosts.astype(np.int64) * is_bound
        node_states = placement.node_states.reshape(-1, self._node_count)
        weights *= (
            is_bound
            & _cells(rules.masks.rows, masks, hosts)
            & _cells(node_states, honors_cordon * len(placement.host) + orders, hosts)
        )
        is_by_node = np.array([tally.is_by_node for tally in rules.tallies], bool)
        is_used = np.bincount(tallies, minlength=len(is_by_node)) > 0
        widths = np.where(is_by_node, self._width + 1, np.array(rules.domain_counts, np.int64)) * is_used
        starts = widths.cumsum() - widths
        width = int(widths.sum())
        domains = _cells(rules.domains.rows, tallies, hosts)
        domains = np.where(is_by_node.take(tallies), self._columns(owners, hosts), domains)
        cells = owners * width + starts.take(tallies) + domains
        sums = np.asarray(np.bincount(cells, weights, len(sizes) * width), float)
        for index in is_used.nonzero()[0].tolist():
            by_domain = sums.reshape(len(sizes), width)[:, starts[index] : starts[index] + widths[index]]
            by_domain[:, 0] = 0  # the nodes that lack the label, or that are not scored
            yield _Counts(rules.tallies[index], index, by_domain)

    def _columns(self, owners: Ints, hosts: Ints) -> Ints:
        """Return the position of each host among the nodes that are scored for a pod, from 1. It is 0 for others."""
        if self._rows is None:
            return hosts + 1
        columns = np.zeros((len(self._rows), self._node_count), np.int32)
        columns[np.arange(len(self._rows))[:, None], self._rows] = np.arange(1, self._width + 1)
        return _cells(columns, owners // self._wave_size, hosts)

    def _by_node(self, counts: _Counts, by_domain: NDArray[Any], pods: Ints | slice) -> NDArray[Any]:
        """Spread values for the domains of some pods over their scored nodes."""
        if counts.tally.is_by_node:
            return by_domain[:, 1:]
        domains = self._rules.domains.rows[counts.tally_index]
        if self._rows_of_pod is None:
            return np.asarray(by_domain.take(domains, axis=1))
        first_cells = np.arange(0, by_domain.size, by_domain.shape[1])[:, None]
        return np.asarray(by_domain.take(first_cells + domains.take(self._rows_of_pod[pods])))

    def _filter(self, counts: _Counts, fits: Mask) -> None:
        tally = counts.tally
        pods = np.flatnonzero(counts.by_domain.any(axis=1))
        by_domain = counts.by_domain.take(pods, axis=0)
        most: Floats | int = 0
        if tally.effect is Effect.HARD_SPREAD:
            eligible = self._placement.eligible_domains(counts.tally_index).take(self._order_of_pod[pods], axis=0)
            least = by_domain.min(axis=1, where=eligible, initial=by_domain.max(initial=0))
            most = (tally.max_excess + least * (eligible.sum(axis=1) >= tally.min_domains))[:, None]
        fits[pods] &= self._by_node(counts, by_domain <= most, pods)

    def _spread_scores(self, spreads: Sequence[_Counts], fits: Mask) -> Floats:
        """Return the weighted scores of the ScheduleAnyway constraints, rounded as upstream does."""
        logarithms = _logarithms(self._node_count)
        raw = self._amounts[-1][:, None] + 0.5
        for counts in spreads:
            weights = logarithms.take(self._feasible_domain_counts(counts, fits))
            raw = raw + self._by_node(counts, counts.by_domain * weights[:, None], slice(None))
        rounded = np.floor(raw, out=raw)
        high = (rounded * fits).max(axis=1, keepdims=True)
        low = np.where(fits, rounded, high).min(axis=1, keepdims=True)
        normalized: Floats = np.floor(MAX_NODE_SCORE * (high + low - rounded) / np.maximum(high, 1))
        return normalized * self._rules.profile.weight("PodTopologySpread")

    def _feasible_domain_counts(self, counts: _Counts, fits: Mask) -> Ints:
        if counts.tally.is_by_node:
            return np.asarray(np.count_nonzero(fits, axis=1) * self._node_count // self._width)
        domains = self._rules.domains.rows[counts.tally_index]
        domains = domains if self._rows_of_pod is None else domains.take(self._rows_of_pod)
        has_node = np.zeros(counts.by_domain.shape, bool)
        has_node.reshape(-1)[domains * fits + np.arange(0, has_node.size, len(has_node[0]))[:, None]] = True
        return np.asarray(has_node[:, 1:].sum(axis=1))

    def _add_affinity_scores(self, preferences: Sequence[_Counts], fits: Mask, totals: Floats) -> None:
        pods = np.flatnonzero(np.any([counts.by_domain.any(axis=1) for counts in preferences], axis=0))
        raw = np.sum([self._by_node(counts, counts.by_domain[pods], pods) for counts in preferences], axis=0)
        own_fits = fits[pods]
        high = raw.max(axis=1, keepdims=True, where=own_fits, initial=raw.min(initial=0))
        low = np.where(own_fits, raw, high).min(axis=1, keepdims=True)
        normalized = np.floor((raw - low) / np.maximum(high - low, 1) * MAX_NODE_SCORE)
        totals[pods] += self._rules.profile.weight("InterPodAffinity") * normalized


def _cells(table: NDArray[Any], rows: Ints, columns: Ints) -> NDArray[Any]:
    """Return `table[rows, columns]`, several times faster."""
    return np.asarray(table.take(rows * table.shape[1] + columns))


@lru_cache(4)
def _logarithms(node_count: int) -> Floats:
    """Return the weight of a pod for each number of domains. NumPy's logarithm may differ in the last bit."""
    return np.array([log(count + 2) for count in range(node_count + 1)])
