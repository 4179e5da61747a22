"""NodeResourcesFit and NodeResourcesBalancedAllocation in one pass, for profiles that score only cpu and memory.

The plugins define the results. This computes the same ones with fewer array operations, because the
terms that do not depend on the incoming pod are kept in a table. Each formula takes either whole columns or the
numbers of one node, for which plain arithmetic is faster than arrays.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from functools import cached_property
from operator import itemgetter, sub
from typing import Any, Final

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Mask
from kschedctl.control_plane.scheduler.cache.lasting_extension import LastingExtension
from kschedctl.control_plane.scheduler.cache.resource_index import CPU, MEMORY
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.plugins.node_resources_balanced_allocation import (
    NodeResourcesBalancedAllocation,
)
from kschedctl.control_plane.scheduler.plugins.node_resources_fit import NodeResourcesFit
from kschedctl.control_plane.scheduler.plugins.resource_scoring import ScoredResource

_MAX_EXACT: Final = 2**46
"""Below this amount (64Ti), a percentage in float64 rounds down to the same integer as in int64."""
_MAX_SINGLE_UPDATES: Final = 12
_MAX_SINGLE_EVALUATIONS: Final = 4
BALANCE_TERM: Final = 6
FREE_PODS: Final = 7
FREE_RESOURCES_START: Final = 8
"""Positions in the result of `node_terms`."""
_scored_terms: Final = itemgetter(*range(FREE_PODS))


class Arithmetic(Struct, frozen=True):
    """The functions and constants that differ between numbers and arrays.

    NumPy converts a Python float on every call, which is slow for short arrays, so they get 0-d arrays instead.
    """

    minimum: Callable[[Any, Any], Any]
    floor: Callable[[Any], Any]
    half: Any
    unity: Any
    hundred: Any


# The built-in `min` is slower than a comparison.
SCALAR_OPS: Final = Arithmetic(lambda left, right: left if left < right else right, math.floor, 0.5, 1.0, 100.0)
ARRAY_OPS: Final = Arithmetic(np.minimum, np.floor, np.array(0.5), np.array(1.0), np.array(100.0))


def _balance_score(cpu: Any, memory: Any, arithmetic: Arithmetic) -> Any:
    """Score two utilization fractions. The order of the operations is upstream's, and decides the last bit."""
    minimum = arithmetic.minimum
    unity = arithmetic.unity
    difference = abs(minimum(cpu, unity) - minimum(memory, unity))
    return arithmetic.floor((unity - difference * arithmetic.half) * arithmetic.hundred)


def node_terms(allocatable: Any, requested: Any, non_zero: Any, free_pods: Any, arithmetic: Arithmetic) -> list[Any]:
    """Return what `ResourceFormula.evaluate` reads of one node or of many. The first three are indexed by resource."""
    scored = allocatable[CPU], allocatable[MEMORY], requested[CPU], requested[MEMORY]
    return [*scored, *non_zero, balance_term(scored, arithmetic), free_pods, *map(sub, allocatable, requested)]


def balance_term(terms: Any, arithmetic: Arithmetic) -> Any:
    """Return the one term that is no sum over a node's pods, from the others."""
    return _balance_score(terms[2] / terms[0], terms[3] / terms[1], arithmetic) - 150


def pod_terms(requests: Floats, non_zero: Floats) -> Floats:
    """Return what each of some pods adds to the terms of its node, apart from the `balance_term`, float64 (T, P)."""
    zeros = np.zeros(requests.shape[1])
    return np.array([zeros, zeros, requests[CPU], requests[MEMORY], *non_zero, zeros, zeros - 1, *-requests])


class ResourceTable(LastingExtension):
    """The terms of every node.

    Attributes:
        terms: float64 (T, N).
        columns: Its T rows.
        is_exact: Whether all amounts are in the range that the formulas cover.
    """

    _last_result: tuple[ResourceFormula, Mask, Floats] | None
    _changed_terms: dict[int, list[Any]]

    def __init__(self, cluster: ClusterState) -> None:
        self._rebuild(cluster)

    def __getstate__(self) -> dict[str, object]:
        """Make a copy rebuild itself, because pickling would detach `columns` from `terms`."""
        return {"_generation": None}

    @classmethod
    def for_cluster(cls, cluster: ClusterState) -> ResourceTable | None:
        """Return the cluster's up-to-date table, or None if its amounts need the plugins."""
        resource_table = cluster.extension(cls, cls)
        if (
            resource_table._generation is not cluster.nodes.generation
            or resource_table._move_cursor.log is not cluster.changes
            or resource_table._resource_count != len(cluster.resources.names)
        ):
            resource_table._rebuild(cluster)
        elif resource_table.is_exact and resource_table._move_cursor.position != cluster.changes.end:
            resource_table._apply_pod_moves(cluster)
        return resource_table if resource_table.is_exact else None

    def evaluate(self, formula: ResourceFormula) -> tuple[Mask, Floats]:
        """Evaluate a formula for all nodes. The arrays are valid until the table changes, and must not be written."""
        if self._last_result is None or self._last_result[0] is not formula:
            self._last_result = formula, *formula.evaluate(self.columns, ARRAY_OPS)
        else:  # replicas follow each other, and each changes one node
            for row, terms in self._changed_terms.items():
                self._last_result[1][row], self._last_result[2][row] = formula.evaluate(terms, SCALAR_OPS)
        self._changed_terms.clear()
        return self._last_result[1:]

    def _rebuild(self, cluster: ClusterState) -> None:
        nodes = cluster.nodes
        usage = cluster.usage
        self._last_result = None
        self._changed_terms = {}
        requested = usage.requested
        allocatable = nodes.allocatable
        non_zero = usage.non_zero
        self._generation = nodes.generation
        self._resource_count = len(cluster.resources.names)
        self._move_cursor = cluster.changes.cursor()
        self.is_exact = bool(nodes.count and allocatable[:, : MEMORY + 1].all()) and all(
            amounts.view(np.uint64).max() < _MAX_EXACT for amounts in (allocatable, requested, non_zero)
        )
        if self.is_exact:
            free_pods = nodes.allowed_pods - usage.pod_count
            terms = node_terms(allocatable.T, requested.T, non_zero.T, free_pods, ARRAY_OPS)
            self.terms: Floats = np.array(terms, np.float64)
            self.columns = list(self.terms)

    def _apply_pod_moves(self, cluster: ClusterState) -> None:
        pod_moves = self._move_cursor.read_new()
        nodes = cluster.nodes
        usage = cluster.usage
        rows = {move.row for move in pod_moves or ()}
        requests = usage.requested
        if not 0 < len(rows) <= _MAX_SINGLE_UPDATES or requests.shape[1] != self._resource_count:
            self._rebuild(cluster)
            return
        for row in rows:
            requested = requests[row].tolist()
            non_zero = usage.non_zero[row].tolist()
            if min(resource_amounts := requested + non_zero) < 0 or max(resource_amounts) >= _MAX_EXACT:
                self.is_exact = False
                return
            free_pods = nodes.allowed_pods.item(row) - len(usage.pods[row])
            terms = node_terms(nodes.allocatable[row].tolist(), requested, non_zero, free_pods, SCALAR_OPS)
            self.terms[:, row] = self._changed_terms[row] = terms
        if len(self._changed_terms) > _MAX_SINGLE_EVALUATIONS:
            self._last_result = None
            self._changed_terms = {}


class ResourceFormula(Struct, frozen=True, dict=True):
    """What the two plugins compute for one pod.

    Attributes:
        requests: The position of each requested resource's free amount among the terms, and the request.
        fit: The weight of NodeResourcesFit, and the cpu and memory that it scores.
        balanced: The same for NodeResourcesBalancedAllocation, or None if it skips the pod.
        is_most_allocated: Whether the strategy is MostAllocated rather than LeastAllocated.
        is_relative: Whether this version scores the change in balance.
    """

    requests: list[tuple[int, float]]
    fit: tuple[int, float, float]
    balanced: tuple[int, float, float] | None
    is_most_allocated: bool
    is_relative: bool

    @classmethod
    def for_plugins(
        cls, filters: Sequence[tuple[AnyPlugin, Any]], scorers: Sequence[tuple[AnyPlugin, int, Any]]
    ) -> ResourceFormula | None:
        """Return the formula for these plugins and states, or None if it does not cover them."""
        scoring = {
            type(plugin): _scored_cpu_and_memory(weight, state)
            for plugin, weight, state in scorers
            if type(plugin) in (NodeResourcesFit, NodeResourcesBalancedAllocation)  # a subclass may differ
        }
        fit_scoring = scoring.get(NodeResourcesFit)
        if len(filters) != 1 or fit_scoring is None or len(scoring) < len(scorers) or None in scoring.values():
            return None
        ((plugin, requests),) = filters
        if type(plugin) is not NodeResourcesFit:
            return None
        if any(request.delegated_to_dra or request.current_node_row >= 0 for request in requests):
            return None
        strategy = plugin.context.args.scoring_strategy.type
        balanced_scoring = scoring.get(NodeResourcesBalancedAllocation)
        if strategy not in ("LeastAllocated", "MostAllocated"):
            return None
        return cls(
            [(FREE_RESOURCES_START + request.column, float(request.amount)) for request in requests],
            fit_scoring,
            balanced_scoring if balanced_scoring and any(balanced_scoring[1:]) else None,
            is_most_allocated=strategy == "MostAllocated",
            is_relative=plugin.context.facts.balance_is_relative,
        )

    @cached_property
    def _as_arrays(self) -> tuple[Any, Any, Any]:
        """`requests`, `fit` and `balanced` with their amounts as 0-d arrays; see `Arithmetic`."""
        terms = (*self.requests, self.fit, self.balanced)
        *requests, fit, balanced = (term and (term[0], *map(np.array, term[1:])) for term in terms)
        return requests, fit, balanced

    def fits(self, terms: Any, arithmetic: Arithmetic) -> Any:
        """Return whether the pod fits, from the terms of one node or of many."""
        has_capacity = terms[FREE_PODS] >= arithmetic.unity
        for position, amount in self._as_arrays[0] if arithmetic is ARRAY_OPS else self.requests:
            has_capacity &= terms[position] >= amount
        return has_capacity

    def evaluate(self, terms: Any, arithmetic: Arithmetic) -> tuple[Any, Any]:
        """Return whether the pod `fits`, and its weighted score."""
        fit_scoring, balanced_scoring = self._as_arrays[1:] if arithmetic is ARRAY_OPS else (self.fit, self.balanced)
        cpu, memory, used_cpu, used_memory, scored_cpu, scored_memory, balance_offset = _scored_terms(terms)
        weight, added_cpu, added_memory = fit_scoring
        floor = arithmetic.floor
        cpu_numerator = arithmetic.minimum(scored_cpu + added_cpu, cpu)
        memory_numerator = arithmetic.minimum(scored_memory + added_memory, memory)
        if not self.is_most_allocated:
            cpu_numerator = cpu - cpu_numerator
            memory_numerator = memory - memory_numerator
        cpu_score = floor(cpu_numerator * arithmetic.hundred / cpu)
        memory_score = floor(memory_numerator * arithmetic.hundred / memory)
        total_score = floor((cpu_score + memory_score) * arithmetic.half)
        if weight != 1:
            total_score *= weight
        if balanced_scoring is not None:
            weight, added_cpu, added_memory = balanced_scoring
            score = _balance_score((used_cpu + added_cpu) / cpu, (used_memory + added_memory) / memory, arithmetic)
            if self.is_relative:  # 50 + (50 + after - before) / 2
                score = floor((score - balance_offset) * arithmetic.half)
            total_score += score if weight == 1 else weight * score
        return self.fits(terms, arithmetic), total_score


def _scored_cpu_and_memory(weight: int, state: Sequence[ScoredResource]) -> tuple[int, float, float] | None:
    """Return the weight with the pod's cpu and memory, if only those two are scored, and equally."""
    match [resource for resource in state if resource.is_scored]:
        case [ScoredResource(first_column, 1, cpu, None, None), ScoredResource(second_column, 1, memory, None, None)]:
            if (first_column, second_column) == (CPU, MEMORY) and 0 <= cpu < _MAX_EXACT and 0 <= memory < _MAX_EXACT:
                return weight, float(cpu), float(memory)
    return None
