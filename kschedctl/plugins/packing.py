"""The three scoring strategies of NodeResourcesFit."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

import numpy as np
import numpy.typing as npt
from msgspec import Struct

from kschedctl.cluster.demand import Demand
from kschedctl.cluster.resources import CPU, EPHEMERAL_STORAGE, MEMORY
from kschedctl.cluster.rows import Rows
from kschedctl.framework.arithmetic import saturating_add, truncated_divide

if TYPE_CHECKING:
    from kschedctl.dra.class_counts import ClassCounts
    from kschedctl.framework.configuration.args import ScoringStrategy
    from kschedctl.framework.versions import Facts

Ints = npt.NDArray[np.int64]
Mask = npt.NDArray[np.bool_]
MAX_SCORE = 100
_SHAPE_SCALE = 10
"""The factor from shape scores (0 to 10) to node scores (0 to 100)."""


def scored_requests(demand: Demand, facts: Facts) -> dict[str, int]:
    """Return the requests that NodeResourcesFit scores for an incoming pod, in scheduler units."""
    if facts.fit_scores_effective_requests:
        return {**demand.requests, "cpu": demand.non_zero[0], "memory": demand.non_zero[1]}
    return demand.scored


class Packing(Struct, frozen=True):
    """One configured resource: its column, its weight, and what the pod adds to it."""

    column: int
    weight: int
    added: int
    devices: ClassCounts | None = None
    """The device counts to use on nodes that do not provide the resource."""
    added_by_node: Ints | None = None
    """int64 (N,). Replaces `added` if the pod's devices consume node resources."""

    @property
    def counts(self) -> bool:
        """Whether the resource is scored. Scalar resources are scored only if the pod requests them."""
        return self.added != 0 or self.column <= EPHEMERAL_STORAGE or self.added_by_node is not None

    def amounts(self, rows: Rows, usage: Ints) -> tuple[Ints, Ints]:
        """Return each row's allocatable and used amounts, int64 (R,). Rows with 0 allocatable are not scored.

        `usage`, int64 (R, columns), is the usage table that the calling plugin scores by.
        """
        total, used = rows.allocatable[:, self.column], usage[:, self.column]
        if self.added_by_node is not None and self.column > EPHEMERAL_STORAGE:
            total = np.where(self.added_by_node[rows.index] == 0, 0, total)
        if self.devices is None:
            return total, used
        lacks = total == 0
        return (
            np.where(lacks, self.devices.total[rows.index], total),
            np.where(lacks, self.devices.taken()[rows.index], used),
        )

    def with_pod(self, used: Ints, rows: Rows) -> Ints:
        """Add the incoming pod to each row's usage, int64 (R,)."""
        added = self.added if self.added_by_node is None else self.added_by_node[rows.index]
        return saturating_add(used, added) if rows.cluster.resources.may_saturate else used + added


def _percent(part: Ints, total: Ints, rows: Rows) -> Ints:
    """Return `part * 100 / total`, rounded down. Versions that saturate keep it exact and within 0 to 100."""
    if not rows.cluster.resources.may_saturate:
        return truncated_divide(part * MAX_SCORE, total)
    exact = np.clip(part.astype(object) * MAX_SCORE // total.astype(object), 0, MAX_SCORE)
    return np.where(total > 0, exact, 0).astype(np.int64)


class Usable(Struct, frozen=True):
    """The scored resources, in configured order.

    Attributes:
        resources: The K resources.
        weights: int64 (K, 1).
        has: bool (K, R), the rows that have each resource.
        everywhere: Whether every row has every resource.
        total: int64 (K, R), allocatable, with 1 in place of 0 so that it is safe to divide by.
        used: int64 (K, R), usage including the incoming pod.
    """

    resources: Sequence[Packing]
    weights: Ints
    has: Mask
    everywhere: bool
    total: Ints
    used: Ints

    @classmethod
    def of(cls, state: Sequence[Packing], rows: Rows) -> Usable:
        """Collect the amounts for `rows`."""
        counting = [packing for packing in state if packing.counts]
        amounts = np.array(
            [
                p.amounts(rows, rows.non_zero if p.column in (CPU, MEMORY) else rows.requested)
                for p in counting
            ],
            np.int64,
        ).reshape(len(counting), 2, len(rows))
        weights = np.array([packing.weight for packing in counting], np.int64)[:, None]
        total = amounts[:, 0]
        has = total != 0
        everywhere = np.count_nonzero(has) == has.size
        if not everywhere:
            total = np.where(has, total, 1)
        used = amounts[:, 1]
        for at, packing in enumerate(counting):
            used[at] = packing.with_pod(used[at], rows)
        return cls(counting, weights, has, everywhere, total, used)

    def sums(self, scores: Ints, counts: Mask) -> tuple[Ints, Ints]:
        """Sum weighted `scores` and weights over the entries in `counts`, both (K, R), giving int64 (R,) each."""
        total = np.where(counts, scores * self.weights, 0).sum(axis=0)
        return total, np.where(counts, self.weights, 0).sum(axis=0)


def least_allocated(state: Sequence[Packing], rows: Rows, strategy: ScoringStrategy) -> Ints:
    """Score emptier nodes higher, int64 (R,)."""
    return _mean_share(state, rows, free=True)


def most_allocated(state: Sequence[Packing], rows: Rows, strategy: ScoringStrategy) -> Ints:
    """Score fuller nodes higher, int64 (R,)."""
    return _mean_share(state, rows, free=False)


def _mean_share(state: Sequence[Packing], rows: Rows, *, free: bool) -> Ints:
    """Return the weighted mean of the free or used percentages, over the resources that each row has."""
    scores = np.zeros(len(rows), np.int64)
    weights: Ints | int = 0
    for packing in state:
        if not packing.counts:
            continue
        total, used = packing.amounts(
            rows, rows.non_zero if packing.column in (CPU, MEMORY) else rows.requested
        )
        weight: Ints | int = packing.weight
        if np.count_nonzero(total) < len(total):
            weight, total = np.where(total, weight, 0), np.where(total, total, 1)
        used = np.minimum(packing.with_pod(used, rows), total)
        percent = _percent(total - used if free else used, total, rows)
        scores += percent if isinstance(weight, int) and weight == 1 else percent * weight
        weights = weights + weight
    return truncated_divide(scores, weights + (weights == 0))


def requested_to_capacity_ratio(state: Sequence[Packing], rows: Rows, strategy: ScoringStrategy) -> Ints:
    """Score utilization on the configured curve, int64 (R,).

    Resources that score 0 are excluded from the weighted mean, and halves round up.
    """
    assert strategy.requested_to_capacity_ratio is not None
    shape = [
        (point.utilization, point.score * _SHAPE_SCALE)
        for point in strategy.requested_to_capacity_ratio.shape
    ]
    usable = Usable.of(state, rows)
    share = _percent(usable.used, usable.total, rows)
    scores = broken_line(shape, np.where(usable.used > usable.total, MAX_SCORE, share))
    total, weights = usable.sums(scores, usable.has & (scores > 0))
    mean = total.astype(np.float64) / np.where(weights == 0, 1, weights)
    return np.where(weights == 0, 0, np.floor(mean + 0.5)).astype(np.int64)


def broken_line(shape: Sequence[tuple[int, int]], points: Ints) -> Ints:
    """Evaluate a piecewise linear function with truncating division (upstream `BuildBrokenLinearFunction`)."""
    values = np.full(points.shape, shape[-1][1], np.int64)
    # Iterate right to left, so that each point ends up with the first segment that covers it.
    for (u0, s0), (u1, s1) in zip(reversed(shape[:-1]), reversed(shape[1:]), strict=True):
        inner = s0 + truncated_divide((s1 - s0) * (points - u0), u1 - u0)
        values = np.where(points <= u1, inner, values)
    return np.where(points <= shape[0][0], shape[0][1], values)


SCORERS: dict[str, Callable[[Sequence[Packing], Rows, ScoringStrategy], Ints]] = {
    "LeastAllocated": least_allocated,
    "MostAllocated": most_allocated,
    "RequestedToCapacityRatio": requested_to_capacity_ratio,
}
