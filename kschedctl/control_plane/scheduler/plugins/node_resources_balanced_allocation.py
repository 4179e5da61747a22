"""NodeResourcesBalancedAllocation: favors nodes whose resources would be evenly utilized."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.scheduler.cache.node_rows import Rows
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cache.state import ClusterState
from kschedctl.control_plane.scheduler.framework.configuration.plugin_args import NodeResourcesBalancedAllocationArgs
from kschedctl.control_plane.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.control_plane.scheduler.framework.plugin import Plugin, PluginContext, PreScoreResult, Scores
from kschedctl.control_plane.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.control_plane.scheduler.plugins.dra_extended_resources import DeviceBackedResources
from kschedctl.control_plane.scheduler.plugins.resource_scoring import ScoredResource
from kschedctl.control_plane.scheduler.plugins.signatures import SignatureFragments, requests_signature
from kschedctl.objects.go.semantics import INT64_MIN, wrap_int64

_MIN_INT64 = float(INT64_MIN)


class NodeResourcesBalancedAllocation(Plugin[None, tuple[ScoredResource, ...]]):
    """Scores the resulting balance (1.34) or the change in balance (1.36)."""

    spec = PluginSpec(
        name="NodeResourcesBalancedAllocation",
        points=frozenset({ExtensionPoint.PRE_SCORE, ExtensionPoint.SCORE}),
        args=NodeResourcesBalancedAllocationArgs,
        reads=Reads.USAGE,
        score_title="Balanced",
    )

    def __init__(self, context: PluginContext) -> None:
        super().__init__(context)
        self._device_resources = DeviceBackedResources(context)

    def signature(self, pod: PodRecord, cluster: ClusterState) -> SignatureFragments | None:
        """Return the requests, or None if devices back any of them, since allocations differ per pod."""
        signature_fragments = requests_signature(pod.pod.spec)
        requests = pod.pod_class.requests
        return None if self._device_resources.delegated_to_dra(requests, cluster) else signature_fragments

    def pre_score(
        self, pod: PodRecord, cluster: ClusterState, feasible: Ints
    ) -> PreScoreResult[tuple[ScoredResource, ...]]:
        """Compute the pod's request for each configured resource. Skip if all are zero."""
        scored = []
        for configured in self.context.args.resources:
            if (column := cluster.resources.column(configured.name)) is not None:
                pod_request = wrap_int64(pod.pod_class.requests.get(configured.name, 0))
                devices = self._device_resources.device_counts(configured.name, cluster) if pod_request else None
                scored.append(ScoredResource(column, 1, pod_request, devices))
        resources = tuple(scored)
        with_device_costs = self._device_resources.with_node_costs(
            resources, pod, cluster, feasible, lambda demand: demand.requests
        )
        if with_device_costs is not resources:
            return PreScoreResult(with_device_costs, reads_devices=True)
        requests_nothing = not any(resource.pod_request for resource in resources)
        reads_devices = any(resource.devices is not None for resource in resources)
        return PreScoreResult(resources, requests_nothing, reads_devices=reads_devices)

    def score(self, state: tuple[ScoredResource, ...], rows: Rows) -> Scores:
        """Score from 0 to 100. Versions that score the change use 50 to 100, with 75 for no change.

        A pod with no requests scores 0. It reaches this point only if the profile disables PreScore.
        """
        if not any(resource.pod_request or resource.pod_request_by_node is not None for resource in state):
            return np.zeros(len(rows), np.int64)
        if not self.context.facts.balance_is_relative:
            return np.asarray(_balanced_resource_scores(state, rows, (True,))[0])
        balance_scores = _balanced_resource_scores(state, rows, (True, False))
        balance_change: Ints = balance_scores[0] - balance_scores[1] + 50
        return 50 + ((balance_change + (balance_change < 0)) >> 1)  # halved toward zero

    def score_gap(self, pod: PodRecord, cluster: ClusterState, feasible: Ints, row: int, other: int) -> str:
        """State the rule, which differs between versions."""
        if self.context.facts.balance_is_relative:
            return "prefers nodes whose resource use the pod evens out"
        return "prefers nodes whose resources end up evenly used"


def _balanced_resource_scores(state: Sequence[ScoredResource], rows: Rows, with_pod_variants: Sequence[bool]) -> Ints:
    """Return `100 * (1 - stddev)` of the utilization fractions, truncated, int64 (worlds, R).

    Each entry of `with_pod_variants` says whether to include the incoming pod.
    """
    scored_resources = [resource for resource in state if resource.is_scored]
    used_fractions = np.empty((len(scored_resources), len(with_pod_variants), len(rows)))
    has_resource_masks = []
    for position, resource in enumerate(scored_resources):
        allocatable, used = resource.allocatable_and_used(rows, rows.requested)
        has_resource = None if np.count_nonzero(allocatable) == len(allocatable) else allocatable != 0
        has_resource_masks.append(has_resource)
        fractions = used_fractions[position]
        for variant, with_pod in enumerate(with_pod_variants):
            fractions[variant] = resource.with_pod(used, rows) if with_pod else used
        fractions /= allocatable.astype(float) if has_resource is None else np.where(has_resource, allocatable, np.inf)
    used_fractions[used_fractions > 1.0] = 1.0
    balance_scores = (1.0 - _standard_deviation(used_fractions, has_resource_masks)) * 100.0
    balance_scores[balance_scores < _MIN_INT64] = _MIN_INT64  # out-of-range values convert to this on amd64
    return balance_scores.astype(np.int64)


def _standard_deviation(used_fractions: Floats, has_resource_masks: Sequence[Mask | None]) -> Floats:
    """Return the standard deviation of the fractions, float64 (worlds, R), with a shortcut for two.

    Sums follow the configured order, which determines the last bit. Adding 0.0 for excluded resources is
    exact.

    Args:
        used_fractions: float64 (resources, worlds, R), with 0.0 on rows that lack it.
        has_resource_masks: bool (R,) for each resource, the rows that have it, or None if all do.
    """
    if len(has_resource_masks) == 2 and has_resource_masks[0] is None and has_resource_masks[1] is None:
        # The common case, at 10% of the cost.
        return np.asarray(np.abs((used_fractions[0] - used_fractions[1]) * 0.5))
    shape = used_fractions.shape[1:]
    has_resource = [np.ones(shape, bool) if mask is None else mask for mask in has_resource_masks]
    resource_count = sum(has_resource, np.zeros(shape, np.int64))
    divisor = np.maximum(resource_count, 1)
    mean = sum(used_fractions, np.zeros(shape)) / divisor
    squared_deviations = np.zeros(shape)
    difference = np.zeros(shape)
    included_so_far = np.zeros(shape, np.int64)
    for fraction, is_included in zip(used_fractions, has_resource, strict=True):
        squared_deviations += np.where(is_included, (fraction - mean) * (fraction - mean), 0.0)
        difference += np.where(is_included, np.where(included_so_far == 0, fraction, -fraction), 0.0)
        included_so_far += is_included
    general_deviation = np.where(resource_count > 2, np.sqrt(squared_deviations / divisor), 0.0)
    return np.where(resource_count == 2, np.abs(difference / 2), general_deviation)
