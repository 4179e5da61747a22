"""The three scoring strategies of NodeResourcesFit."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import pairwise
from typing import TYPE_CHECKING

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_demand import PodDemand
from kschedctl.control_plane.scheduler.cache.resource_index import CPU, EPHEMERAL_STORAGE, MEMORY
from kschedctl.control_plane.scheduler.framework.int64_arithmetic import saturating_add, truncated_divide

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.dra.class_counts import ClassCounts
    from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import ScoringStrategy
    from kschedctl.control_plane.scheduler.framework.versions import VersionBehavior

MAX_NODE_SCORE = 100
_SHAPE_SCALE = 10
"""The factor from shape scores (0 to 10) to node scores (0 to 100)."""


def scored_requests(demand: PodDemand, version_behavior: VersionBehavior) -> dict[str, int]:
    """Return the requests that NodeResourcesFit scores for an incoming pod, in scheduler units."""
    if version_behavior.fit_scores_effective_requests:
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
        return self.pod_request != 0 or self.column <= EPHEMERAL_STORAGE or self.pod_request_by_node is not None

    def allocatable_and_used(self, rows: Rows, usage: Ints) -> tuple[Ints, Ints]:
        """Return each row's allocatable and used amounts, int64 (R,). Rows with 0 allocatable are not scored.

        `usage`, int64 (R, columns), is the usage table that the calling plugin scores by.
        """
        allocatable_amounts = rows.allocatable[:, self.column]
        used_amounts = usage[:, self.column]
        if self.pod_request_by_node is not None and self.column > EPHEMERAL_STORAGE:
            allocatable_amounts = np.where(self.pod_request_by_node[rows.index] == 0, 0, allocatable_amounts)
        if self.devices is None:
            return allocatable_amounts, used_amounts
        not_provided = allocatable_amounts == 0
        return (
            np.where(not_provided, self.devices.total[rows.index], allocatable_amounts),
            np.where(not_provided, self.devices.allocated_counts()[rows.index], used_amounts),
        )

    def with_pod(self, used_amounts: Ints, rows: Rows) -> Ints:
        """Add the incoming pod to each row's usage, int64 (R,)."""
        pod_request = self.pod_request if self.pod_request_by_node is None else self.pod_request_by_node[rows.index]
        if rows.cluster.resources.may_saturate:
            return saturating_add(used_amounts, pod_request)
        return used_amounts + pod_request


def _percent(partial_amounts: Ints, allocatable_amounts: Ints, rows: Rows) -> Ints:
    """Return `part * 100 / total`, rounded down. Versions that saturate keep it exact and within 0 to 100."""
    if not rows.cluster.resources.may_saturate:
        return truncated_divide(partial_amounts * MAX_NODE_SCORE, allocatable_amounts)
    exact_percent = partial_amounts.astype(object) * MAX_NODE_SCORE // allocatable_amounts.astype(object)
    return np.where(allocatable_amounts > 0, np.clip(exact_percent, 0, MAX_NODE_SCORE), 0).astype(np.int64)


class ScoredAmounts(Struct, frozen=True):
    """The scored resources, in configured order.

    Attributes:
        resources: The K resources.
        weights: int64 (K, 1).
        has_resource: bool (K, R), the rows that have each resource.
        total: int64 (K, R), allocatable, with 1 in place of 0 so that it is safe to divide by.
        used: int64 (K, R), usage including the incoming pod.
    """

    resources: Sequence[ScoredResource]
    weights: Ints
    has_resource: Mask
    total: Ints
    used: Ints

    @classmethod
    def for_rows(cls, state: Sequence[ScoredResource], rows: Rows) -> ScoredAmounts:
        """Collect the amounts for `rows`."""
        scored_resources = [resource for resource in state if resource.is_scored]
        amounts = [
            resource.allocatable_and_used(rows, rows.non_zero if resource.column in (CPU, MEMORY) else rows.requested)
            for resource in scored_resources
        ]
        scored_amounts = np.array(amounts, np.int64).reshape(len(scored_resources), 2, len(rows))
        weights = np.array([resource.weight for resource in scored_resources], np.int64)[:, None]
        allocatable_amounts = scored_amounts[:, 0]
        has_resource = allocatable_amounts != 0
        if np.count_nonzero(has_resource) < has_resource.size:
            allocatable_amounts = np.where(has_resource, allocatable_amounts, 1)
        used_amounts = scored_amounts[:, 1]
        for position, resource in enumerate(scored_resources):
            used_amounts[position] = resource.with_pod(used_amounts[position], rows)
        return cls(scored_resources, weights, has_resource, allocatable_amounts, used_amounts)

    def weighted_sums(self, scores: Ints, is_included: Mask) -> tuple[Ints, Ints]:
        """Sum weighted `scores` and weights over the entries in `is_included`, both (K, R), giving int64 (R,) each."""
        weighted_score_sum = np.where(is_included, scores * self.weights, 0).sum(axis=0)
        return weighted_score_sum, np.where(is_included, self.weights, 0).sum(axis=0)


def least_allocated(state: Sequence[ScoredResource], rows: Rows, strategy: ScoringStrategy) -> Ints:
    """Score emptier nodes higher, int64 (R,)."""
    return _weighted_mean_percent(state, rows, free=True)


def most_allocated(state: Sequence[ScoredResource], rows: Rows, strategy: ScoringStrategy) -> Ints:
    """Score fuller nodes higher, int64 (R,)."""
    return _weighted_mean_percent(state, rows, free=False)


def _weighted_mean_percent(state: Sequence[ScoredResource], rows: Rows, *, free: bool) -> Ints:
    """Return the weighted mean of the free or used percentages, over the resources that each row has."""
    scores = np.zeros(len(rows), np.int64)
    weight_sum: Ints | int = 0
    for resource in state:
        if not resource.is_scored:
            continue
        usage = rows.non_zero if resource.column in (CPU, MEMORY) else rows.requested
        allocatable_amounts, used_amounts = resource.allocatable_and_used(rows, usage)
        weight: Ints | int = resource.weight
        if np.count_nonzero(allocatable_amounts) < len(allocatable_amounts):
            weight = np.where(allocatable_amounts, weight, 0)
            allocatable_amounts = np.where(allocatable_amounts, allocatable_amounts, 1)
        used_amounts = np.minimum(resource.with_pod(used_amounts, rows), allocatable_amounts)
        percent = _percent(allocatable_amounts - used_amounts if free else used_amounts, allocatable_amounts, rows)
        scores += percent if isinstance(weight, int) and weight == 1 else percent * weight
        weight_sum = weight_sum + weight
    return truncated_divide(scores, weight_sum + (weight_sum == 0))


def requested_to_capacity_ratio(state: Sequence[ScoredResource], rows: Rows, strategy: ScoringStrategy) -> Ints:
    """Score utilization on the configured curve, int64 (R,).

    Resources that score 0 are excluded from the weighted mean, and halves round up.
    """
    assert strategy.requested_to_capacity_ratio is not None
    shape = [(point.utilization, point.score * _SHAPE_SCALE) for point in strategy.requested_to_capacity_ratio.shape]
    amounts = ScoredAmounts.for_rows(state, rows)
    utilization = _percent(amounts.used, amounts.total, rows)
    scores = broken_linear_function(shape, np.where(amounts.used > amounts.total, MAX_NODE_SCORE, utilization))
    weighted_score_sum, weight_sum = amounts.weighted_sums(scores, amounts.has_resource & (scores > 0))
    mean_score = weighted_score_sum.astype(np.float64) / np.where(weight_sum == 0, 1, weight_sum)
    return np.where(weight_sum == 0, 0, np.floor(mean_score + 0.5)).astype(np.int64)


def broken_linear_function(shape: Sequence[tuple[int, int]], utilizations: Ints) -> Ints:
    """Evaluate a piecewise linear function with truncating division (upstream `BuildBrokenLinearFunction`)."""
    shape_scores = np.full(utilizations.shape, shape[-1][1], np.int64)
    # Iterate right to left, so that each point ends up with the first segment that covers it.
    for (left, left_score), (right, right_score) in reversed(list(pairwise(shape))):
        increase = truncated_divide((right_score - left_score) * (utilizations - left), right - left)
        shape_scores = np.where(utilizations <= right, left_score + increase, shape_scores)
    return np.where(utilizations <= shape[0][0], shape[0][1], shape_scores)


SCORERS: dict[str, Callable[[Sequence[ScoredResource], Rows, ScoringStrategy], Ints]] = {
    "LeastAllocated": least_allocated,
    "MostAllocated": most_allocated,
    "RequestedToCapacityRatio": requested_to_capacity_ratio,
}
