"""The kinds of pods as columns, so that one NumPy step can score many different pods."""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Sequence
from copy import copy
from enum import Enum, auto
from typing import Any, Final, NamedTuple

import numpy as np
from numpy.typing import ArrayLike, DTypeLike, NDArray

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.scheduler.cache.resource_index import CPU, MEMORY
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.plugin import AnyPlugin
from kschedctl.control_plane.scheduler.framework.runtime import Framework
from kschedctl.control_plane.scheduler.plugins.resource_fast_path import (
    ARRAY_OPS,
    FREE_RESOURCES_START,
    ResourceFormula,
    node_terms,
    pod_terms,
)
from kschedctl.objects.well_known import HOSTNAME
from kschedctl.whatif.arrays.pod_kinds import PodKind, Spread

_NORMALIZING_PLUGINS: Final = 2
"""NodeAffinity and TaintToleration. Each divides by the highest raw score among the feasible nodes."""


class Effect(Enum):
    """What the pods in a topology domain do to a new pod."""

    HARD_SPREAD = auto()
    SOFT_SPREAD = auto()
    REQUIRED_ANTI_AFFINITY = auto()
    PREFERRED_AFFINITY = auto()


class Tally(NamedTuple):
    """A way to count pods by topology domain, which many kinds share.

    Attributes:
        effect: What the counts do.
        key: The topology key.
        is_by_node: Whether each node is a domain, whatever its labels.
        nodes: For a hard spread, the row in `RuleTable.masks` of the nodes that make a domain eligible.
        honors_cordon: Whether a cordoned one does not.
        max_excess: How many more pods than the emptiest eligible domain one may have, before the new pod.
        min_domains: The constraint's minDomains.
    """

    effect: Effect
    key: str
    is_by_node: bool = False
    nodes: int = 0
    honors_cordon: bool = False
    max_excess: int = 0
    min_domains: int = 1


class Stack:
    """Rows of one length, to which more can be added."""

    def __init__(self, rows: ArrayLike, dtype: DTypeLike) -> None:
        self.rows: NDArray[Any] = np.array(rows, dtype)
        self._buffer = self.rows
        self._starts: dict[bytes, int] = {self.rows.tobytes(): 0}

    def extend(self, rows: ArrayLike) -> int:
        """Add some rows, and return the index of the first."""
        start = len(self.rows)
        end = start + len(added := np.asarray(rows))
        if end > len(self._buffer):
            self._buffer = np.resize(self.rows, (2 * end, self.rows.shape[1]))
        self._buffer[start:end] = added
        self.rows = self._buffer[:end]
        return start

    def share(self, rows: ArrayLike) -> int:
        """Like `extend`, unless the same rows have been shared before."""
        if (key := np.asarray(rows, self.rows.dtype).tobytes()) not in self._starts:
            self._starts[key] = self.extend(rows)
        return self._starts[key]

    def with_columns(self, columns: Sequence[int]) -> Stack:
        """Return a stack with some of the columns, which may repeat."""
        return Stack(self.rows.take(columns, axis=1), self.rows.dtype)


class RuleTable:
    """What decides the nodes of some pods of a cluster. A pod is named by its position among them.

    The kind 0 fits nowhere, and is that of every pod until it is added.

    Attributes:
        resources: The R columns of the cluster's resources that the pods request, starting with cpu and memory.
        node_terms: float64 (T, N), what the resource plugins read of each node today.
        pod_terms: float64 (T, P), what each pod adds to that.
        formula: The formula that all kinds share, apart from its amounts.
        kind_of: int64 (P,).
        amounts: For each kind, its R requests, the two amounts of each resource score, whether it has the second
            score, and the constant part of its raw score for spreading.
        indexes: For each kind, its row in `masks`, its row in `scores`, its first row in `counted` and their number,
            and for each plugin that normalizes, its first row in `scores`.
        masks: Sets of nodes, bool (N,) each. The first has all nodes.
        scores: Weighted scores, int64 (N,) each. A plugin that normalizes has the rank of each node's raw score,
            and then the scores for each rank that may be the highest among the feasible nodes.
        counted: A row for each pod that a kind counts: that pod, the index of a tally, the row in `masks` of the
            nodes on which it counts, 1 if it does not on a cordoned one, and its weight.
        domains: For each tally, the domain of each node, int64 (N,), from 1. It is 0 without the label.
        domain_counts: For each tally, its highest domain plus 1.
    """

    def __init__(self, cluster: ClusterState, framework: Framework, pods: Ints) -> None:
        self._nodes = nodes = cluster.nodes
        usage = cluster.usage
        classes = cluster.pods.classes
        pod_class = cluster.pods.pod_class[pods]
        requests = classes.requests[pod_class, : len(cluster.resources.names)]
        self.resources = list(dict.fromkeys([CPU, MEMORY, *np.flatnonzero(requests.any(axis=0)).tolist()]))
        allocatable = nodes.allocatable.T[self.resources].astype(float)
        allocatable[[CPU, MEMORY]] = allocatable[[CPU, MEMORY]].clip(1)  # the scores divide by them
        requested = usage.requested.T[self.resources]
        free_pods = nodes.allowed_pods - usage.pod_count
        self.node_terms: Floats = np.array(node_terms(allocatable, requested, usage.non_zero.T, free_pods, ARRAY_OPS))
        self.pod_terms = pod_terms(
            requests.T[self.resources].astype(float), classes.non_zero[pod_class].T.astype(float)
        )
        self.profile = framework.profile
        self.formula: ResourceFormula | None = None
        self.kind_of = np.zeros(len(pods), np.int64)
        self.amounts = Stack([[np.inf] * len(self.resources) + [0, 0, 0, 0, 1, 0]], float)
        self.indexes = Stack([[0] * (4 + _NORMALIZING_PLUGINS)], np.int64)
        self.masks = Stack(np.ones((1, nodes.count)), bool)
        self.scores = Stack(np.zeros((2, nodes.count)), np.int64)
        self.counted = Stack(np.zeros((0, 5)), np.int64)
        self.domains = Stack(np.zeros((0, nodes.count)), np.int64)
        self.domain_counts: list[int] = []
        self.tallies: list[Tally] = []
        self._tally_indexes: dict[Tally, int] = {}
        self._normalized_rows: dict[Hashable, int] = {}

    def add(self, kind: PodKind, pods: Ints | Sequence[int]) -> None:
        """Give some pods a kind that has a formula. The pods that it counts must have this table's numbers."""
        formula = kind.formula
        assert formula is not None
        if self.formula is None or not self.formula.balanced:
            self.formula = formula
        requests = dict(formula.requests)
        self.kind_of[pods] = self.amounts.extend(
            [
                [
                    *(requests.get(FREE_RESOURCES_START + column, -np.inf) for column in self.resources),
                    *formula.fit[1:],
                    *(formula.balanced or formula.fit)[1:],
                    formula.balanced is not None,
                    sum(spread.rule.constraint.max_skew - 1 for spread in kind.soft),
                ]
            ]
        )
        first_counted = len(self.counted.rows)
        for counted_pods, *way in self._counts(kind):
            start = self.counted.extend(np.empty((len(counted_pods), 1), np.int64))
            self.counted.rows[start:, 0] = counted_pods
            self.counted.rows[start:, 1:] = way
        normalized = [self._normalized(*scores) for scores in kind.normalized]
        self.indexes.extend(
            [
                [
                    self._mask(kind.usable),
                    0 if kind.scores is None else self.scores.share(kind.scores[None]),
                    first_counted,
                    len(self.counted.rows) - first_counted,
                    *normalized,
                    *[0] * (_NORMALIZING_PLUGINS - len(normalized)),
                ]
            ]
        )

    def _mask(self, nodes: Mask | bool) -> int:
        return self.masks.share([np.full(self._nodes.count, nodes) if isinstance(nodes, bool) else nodes])

    def _counts(self, kind: PodKind) -> Iterator[tuple[Ints, int, int, bool, int]]:
        for spread in kind.hard:
            constraint = spread.rule.constraint
            nodes = self._mask(spread.nodes)
            tally = Tally(
                Effect.HARD_SPREAD,
                constraint.topology_key,
                nodes=nodes,
                honors_cordon=_honors_cordon(spread),
                max_excess=constraint.max_skew - spread.rule.self_match,
                min_domains=max(constraint.min_domains or 1, 1),
            )
            yield spread.pods, self._tally_index(tally), nodes, tally.honors_cordon, 1
        for spread in kind.soft:
            key = spread.rule.constraint.topology_key
            index = self._tally_index(Tally(Effect.SOFT_SPREAD, key, is_by_node=key == HOSTNAME))
            if key == HOSTNAME:  # upstream counts a node's own pods, without the inclusion policies
                yield spread.pods, index, 0, False, 1
            else:
                yield spread.pods, index, self._mask(spread.nodes), _honors_cordon(spread), 1
        for term in kind.terms:
            effect = Effect.PREFERRED_AFFINITY if term.weight else Effect.REQUIRED_ANTI_AFFINITY
            column = self._nodes.column(term.key)
            is_by_node = term.key == HOSTNAME and column.is_unique
            yield term.pods, self._tally_index(Tally(effect, term.key, is_by_node)), 0, False, term.weight or 1

    def _tally_index(self, tally: Tally) -> int:
        if tally not in self._tally_indexes:
            self._tally_indexes[tally] = self.domains.extend([self._nodes.column(tally.key).codes + 1])
            self.domain_counts.append(len(self._nodes.column(tally.key).values) + 1)
            self.tallies.append(tally)
        return self._tally_indexes[tally]

    def _normalized(self, plugin: AnyPlugin, weight: int, raw_scores: Ints) -> int:
        if (key := (plugin.name, raw_scores.tobytes())) not in self._normalized_rows:
            levels, ranks = np.unique(raw_scores, return_inverse=True)
            rows = self._nodes.rows
            scores = [weight * plugin.normalize(None, np.minimum(raw_scores, level), rows) for level in levels]
            self._normalized_rows[key] = self.scores.extend([ranks, *scores]) if len(levels) > 1 else 0
        return self._normalized_rows[key]

    def with_copies(self, rows: Sequence[int]) -> RuleTable:
        """Return a table that ends with a copy of each of some nodes. No further kind may be added to it."""
        larger = copy(self)
        all_rows = [*range(self.node_terms.shape[1]), *rows]
        larger.node_terms = self.node_terms.take(all_rows, axis=1)
        larger.masks = self.masks.with_columns(all_rows)
        larger.scores = self.scores.with_columns(all_rows)
        larger.domains = self.domains.with_columns(all_rows)
        for tally, domains in zip(self.tallies, larger.domains.rows, strict=True):
            if tally.key == HOSTNAME and rows:
                domains[-len(rows) :] = domains.max() + 1 + np.arange(len(rows))
        larger.domain_counts = (larger.domains.rows.max(axis=1, initial=0) + 1).tolist()
        return larger


def _honors_cordon(spread: Spread) -> bool:
    return spread.rule.constraint.node_taints_policy == "Honor"
