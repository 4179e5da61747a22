"""The three scoring strategies of NodeResourcesFit."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

import numpy as np
from msgspec import Struct

from kschedctl.scheduler.cache.arrays import Ints, Mask
from kschedctl.scheduler.cache.node_rows import Rows
from kschedctl.scheduler.cache.pod_demand import PodDemand
from kschedctl.scheduler.cache.resource_index import CPU, EPHEMERAL_STORAGE, MEMORY
from kschedctl.scheduler.framework.int64_arithmetic import saturating_add, truncated_divide

if TYPE_CHECKING:
    from kschedctl.scheduler.dra.class_counts import ClassCounts
    from kschedctl.scheduler.framework.configuration.plugin_args import ScoringStrategy
    from kschedctl.scheduler.framework.versions import VersionBehavior

MAX_NODE_SCORE = 100
_SHAPE_SCALE = 10
"""The factor from shape scores (0 to 10) to node scores (0 to 100)."""


def scored_requests(demand: PodDemand, facts: VersionBehavior) -> dict[str, int]:
    """Return the requests that NodeResourcesFit scores for an incoming pod, in scheduler units."""
    if facts.fit_scores_effective_requests:
        return {**demand.requests, "cpu": demand.non_zero_requests[0], "memory": demand.non_zero_requests[1]}
    return demand.scoring_requests


class ScoredResource(Struct, frozen=True):
    """One configured resource: its column, its weight, and what the pod adds to it."""

    column: int
    weight: int
    pod_request: int
    devices: ClassCounts | None = None
    """The device counts to use on nodes that do not provide the resource."""
    pod_request_by_node: Ints | None = None
    """int64 (N,). Replaces `pod_request` if the pod's devices consume node resources."""

    @property
    def is_scored(self) -> bool:
        """Whether the resource is scored. Scalar resources are scored only if the pod requests them."""
        return (
            self.pod_request != 0 or self.column <= EPHEMERAL_STORAGE or self.pod_request_by_node is not None
        )

    def allocatable_and_used(self, rows: Rows, usage: Ints) -> tuple[Ints, Ints]:
        """Return each row's allocatable and used amounts, int64 (R,). Rows with 0 allocatable are not scored.

        `usage`, int64 (R, columns), is the usage table that the calling plugin scores by.
        """
        total, used = rows.allocatable[:, self.column], usage[:, self.column]
        if self.pod_request_by_node is not None and self.column > EPHEMERAL_STORAGE:
            total = np.where(self.pod_request_by_node[rows.index] == 0, 0, total)
        if self.devices is None:
            return total, used
        not_provided = total == 0
        return (
            np.where(not_provided, self.devices.total[rows.index], total),
            np.where(not_provided, self.devices.allocated_counts()[rows.index], used),
        )

    def with_pod(self, used: Ints, rows: Rows) -> Ints:
        """Add the incoming pod to each row's usage, int64 (R,)."""
        added = self.pod_request if self.pod_request_by_node is None else self.pod_request_by_node[rows.index]
        return saturating_add(used, added) if rows.cluster.resources.may_saturate else used + added


def _percent(part: Ints, total: Ints, rows: Rows) -> Ints:
    """Return `part * 100 / total`, rounded down. Versions that saturate keep it exact and within 0 to 100."""
    if not rows.cluster.resources.may_saturate:
        return truncated_divide(part * MAX_NODE_SCORE, total)
    exact = np.clip(part.astype(object) * MAX_NODE_SCORE // total.astype(object), 0, MAX_NODE_SCORE)
    return np.where(total > 0, exact, 0).astype(np.int64)


class ScoredAmounts(Struct, frozen=True):
    """The scored resources, in configured order.

    Attributes:
        resources: The K resources.
        weights: int64 (K, 1).
        has_resource: bool (K, R), the rows that have each resource.
        on_every_row: Whether every row has every resource.
        total: int64 (K, R), allocatable, with 1 in place of 0 so that it is safe to divide by.
        used: int64 (K, R), usage including the incoming pod.
    """

    resources: Sequence[ScoredResource]
    weights: Ints
    has_resource: Mask
    on_every_row: bool
    total: Ints
    used: Ints

    @classmethod
    def for_rows(cls, state: Sequence[ScoredResource], rows: Rows) -> ScoredAmounts:
        """Collect the amounts for `rows`."""
        scored = [resource for resource in state if resource.is_scored]
        amounts = np.array(
            [
                p.allocatable_and_used(rows, rows.non_zero if p.column in (CPU, MEMORY) else rows.requested)
                for p in scored
            ],
            np.int64,
        ).reshape(len(scored), 2, len(rows))
        weights = np.array([resource.weight for resource in scored], np.int64)[:, None]
        total = amounts[:, 0]
        has_resource = total != 0
        on_every_row = np.count_nonzero(has_resource) == has_resource.size
        if not on_every_row:
            total = np.where(has_resource, total, 1)
        used = amounts[:, 1]
        for position, resource in enumerate(scored):
            used[position] = resource.with_pod(used[position], rows)
        return cls(scored, weights, has_resource, on_every_row, total, used)

    def weighted_sums(self, scores: Ints, included: Mask) -> tuple[Ints, Ints]:
        """Sum weighted `scores` and weights over the entries in `included`, both (K, R), giving int64 (R,) each."""
        total = np.where(included, scores * self.weights, 0).sum(axis=0)
        return total, np.where(included, self.weights, 0).sum(axis=0)


def least_allocated(state: Sequence[ScoredResource], rows: Rows, strategy: ScoringStrategy) -> Ints:
    """Score emptier nodes higher, int64 (R,)."""
    return _weighted_mean_percent(state, rows, free=True)


def most_allocated(state: Sequence[ScoredResource], rows: Rows, strategy: ScoringStrategy) -> Ints:
    """Score fuller nodes higher, int64 (R,)."""
    return _weighted_mean_percent(state, rows, free=False)


def _weighted_mean_percent(state: Sequence[ScoredResource], rows: Rows, *, free: bool) -> Ints:
    """Return the weighted mean of the free or used percentages, over the resources that each row has."""
    scores = np.zeros(len(rows), np.int64)
    weights: Ints | int = 0
    for resource in state:
        if not resource.is_scored:
            continue
        total, used = resource.allocatable_and_used(
            rows, rows.non_zero if resource.column in (CPU, MEMORY) else rows.requested
        )
        weight: Ints | int = resource.weight
        if np.count_nonzero(total) < len(total):
            weight, total = np.where(total, weight, 0), np.where(total, total, 1)
        used = np.minimum(resource.with_pod(used, rows), total)
        percent = _percent(total - used if free else used, total, rows)
        scores += percent if isinstance(weight, int) and weight == 1 else percent * weight
        weights = weights + weight
    return truncated_divide(scores, weights + (weights == 0))


def requested_to_capacity_ratio(
    state: Sequence[ScoredResource], rows: Rows, strategy: ScoringStrategy
) -> Ints:
    """Score utilization on the configured curve, int64 (R,).

    Resources that score 0 are excluded from the weighted mean, and halves round up.
    """
    assert strategy.requested_to_capacity_ratio is not None
    shape = [
        (point.utilization, point.score * _SHAPE_SCALE)
        for point in strategy.requested_to_capacity_ratio.shape
    ]
    amounts = ScoredAmounts.for_rows(state, rows)
    utilization = _percent(amounts.used, amounts.total, rows)
    scores = broken_linear_function(
        shape, np.where(amounts.used > amounts.total, MAX_NODE_SCORE, utilization)
    )
    total, weights = amounts.weighted_sums(scores, amounts.has_resource & (scores > 0))
    mean = total.astype(np.float64) / np.where(weights == 0, 1, weights)
    return np.where(weights == 0, 0, np.floor(mean + 0.5)).astype(np.int64)


def broken_linear_function(shape: Sequence[tuple[int, int]], utilizations: Ints) -> Ints:
    """Evaluate a piecewise linear function with truncating division (upstream `BuildBrokenLinearFunction`)."""
    values = np.full(utilizations.shape, shape[-1][1], np.int64)
    # Iterate right to left, so that each point ends up with the first segment that covers it.
    for (u0, s0), (u1, s1) in zip(reversed(shape[:-1]), reversed(shape[1:]), strict=True):
        interpolated = s0 + truncated_divide((s1 - s0) * (utilizations - u0), u1 - u0)
        values = np.where(utilizations <= u1, interpolated, values)
    return np.where(utilizations <= shape[0][0], shape[0][1], values)


SCORERS: dict[str, Callable[[Sequence[ScoredResource], Rows, ScoringStrategy], Ints]] = {
    "LeastAllocated": least_allocated,
    "MostAllocated": most_allocated,
    "RequestedToCapacityRatio": requested_to_capacity_ratio,
}
