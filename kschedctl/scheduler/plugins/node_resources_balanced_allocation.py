"""NodeResourcesBalancedAllocation: favors nodes whose resources would be evenly utilized."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np

from kschedctl.objects.go_semantics import INT64_MIN, wrap_int64
from kschedctl.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.scheduler.cache.node_rows import Rows
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cache.state import ClusterState
from kschedctl.scheduler.framework.configuration.plugin_args import NodeResourcesBalancedAllocationArgs
from kschedctl.scheduler.framework.extension_points import ExtensionPoint
from kschedctl.scheduler.framework.plugin import Plugin, PluginContext, PreScoreResult, Scores
from kschedctl.scheduler.framework.plugin_spec import PluginSpec, Reads
from kschedctl.scheduler.plugins.dra_extended_resources import DeviceBackedResources
from kschedctl.scheduler.plugins.resource_scoring import ScoredResource
from kschedctl.scheduler.plugins.signatures import SignatureFragments, requests_signature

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
        self._devices = DeviceBackedResources(context)

    def signature(self, pod: PodRecord, cluster: ClusterState) -> SignatureFragments | None:
        """Return the requests, or None if devices back any of them, since allocations differ per pod."""
        fragments = requests_signature(pod.pod.spec)
        requests = pod.pod_class.requests
        return None if self._devices.delegated_to_dra(requests, cluster) else fragments

    def pre_score(
        self, pod: PodRecord, cluster: ClusterState, feasible: Ints
    ) -> PreScoreResult[tuple[ScoredResource, ...]]:
        """Compute the pod's request for each configured resource. Skip if all are zero."""
        resources = tuple(
            ScoredResource(
                column, 1, added, self._devices.device_counts(resource.name, cluster) if added else None
            )
            for resource in self.context.args.resources
            if (column := cluster.resources.column(resource.name)) is not None
            for added in [wrap_int64(pod.pod_class.requests.get(resource.name, 0))]
        )
        with_device_costs = self._devices.with_node_costs(
            resources, pod, cluster, feasible, lambda demand: demand.requests
        )
        if with_device_costs is not resources:
            return PreScoreResult(with_device_costs, reads_devices=True)
        skip = not any(p.pod_request for p in resources)
        return PreScoreResult(resources, skip, reads_devices=any(p.devices is not None for p in resources))

    def score(self, state: tuple[ScoredResource, ...], rows: Rows) -> Scores:
        """Score from 0 to 100. Versions that score the change use 50 to 100, with 75 for no change.

        A pod with no requests scores 0. It reaches this point only if the profile disables PreScore.
        """
        if not any(packing.pod_request or packing.pod_request_by_node is not None for packing in state):
            return np.zeros(len(rows), np.int64)
        if not self.context.facts.balance_is_relative:
            return np.asarray(_balanced_resource_scores(state, rows, (True,))[0])
        balances = _balanced_resource_scores(state, rows, (True, False))
        change: Ints = balances[0] - balances[1] + 50
        return 50 + ((change + (change < 0)) >> 1)  # halved toward zero


def _balanced_resource_scores(state: Sequence[ScoredResource], rows: Rows, variants: Sequence[bool]) -> Ints:
    """Return `100 * (1 - stddev)` of the utilization fractions, truncated, int64 (worlds, R).

    Each entry of `variants` says whether to include the incoming pod.
    """
    scored = [resource for resource in state if resource.is_scored]
    fractions, masks = np.empty((len(scored), len(variants), len(rows))), []
    for position, resource in enumerate(scored):
        total, used = resource.allocatable_and_used(rows, rows.requested)
        masks.append(has_resource := None if np.count_nonzero(total) == len(total) else total != 0)
        resource_fractions = fractions[position]
        for variant, with_pod in enumerate(variants):
            resource_fractions[variant] = resource.with_pod(used, rows) if with_pod else used
        resource_fractions /= (
            total.astype(np.float64) if has_resource is None else np.where(has_resource, total, np.inf)
        )
    fractions[fractions > 1.0] = 1.0
    balance = (1.0 - _standard_deviation(fractions, masks)) * 100.0
    balance[balance < _MIN_INT64] = _MIN_INT64  # out-of-range values convert to this on amd64
    return balance.astype(np.int64)


def _standard_deviation(fractions: Floats, masks: Sequence[Mask | None]) -> Floats:
    """Return the standard deviation of the fractions, float64 (worlds, R), with a shortcut for two.

    Sums follow the configured order, which determines the last bit. Adding 0.0 for excluded resources is
    exact.

    Args:
        fractions: float64 (resources, worlds, R), with 0.0 on rows that lack it.
        masks: bool (R,) for each resource, the rows that have it, or None if all do.
    """
    if len(masks) == 2 and masks[0] is None and masks[1] is None:  # the common case, at 10% of the cost
        return np.asarray(np.abs((fractions[0] - fractions[1]) * 0.5))
    shape = fractions.shape[1:]
    has_resource = [np.ones(shape, bool) if mask is None else mask for mask in masks]
    count = sum(has_resource, np.zeros(shape, np.int64))
    divisor = np.maximum(count, 1)
    mean = sum(fractions, np.zeros(shape)) / divisor
    squares, difference, included_so_far = np.zeros(shape), np.zeros(shape), np.zeros(shape, np.int64)
    for fraction, is_included in zip(fractions, has_resource, strict=True):
        squares += np.where(is_included, (fraction - mean) * (fraction - mean), 0.0)
        difference += np.where(is_included, np.where(included_so_far == 0, fraction, -fraction), 0.0)
        included_so_far += is_included
    general_deviation = np.where(count > 2, np.sqrt(squares / divisor), 0.0)
    return np.where(count == 2, np.abs(difference / 2), general_deviation)
