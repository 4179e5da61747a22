"""NodeResourcesBalancedAllocation: favors nodes whose resources would be evenly utilized."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
import numpy.typing as npt

from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.rows import Rows
from kschedctl.cluster.state import ClusterState
from kschedctl.framework.configuration.args import NodeResourcesBalancedAllocationArgs
from kschedctl.framework.extension_points import ExtensionPoint
from kschedctl.framework.plugin import Plugin, PluginContext, PreScoreResult, Scores
from kschedctl.framework.plugin_spec import PluginSpec, Reads
from kschedctl.objects.go import INT64_MIN, wrap_int64
from kschedctl.plugins.device_backed import DeviceBackedResources
from kschedctl.plugins.packing import Packing
from kschedctl.plugins.signatures import Fragments, of_requests

Floats = npt.NDArray[np.float64]
Ints = npt.NDArray[np.int64]
Mask = npt.NDArray[np.bool_]

_MIN_INT64 = float(INT64_MIN)


class NodeResourcesBalancedAllocation(Plugin[None, tuple[Packing, ...]]):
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

    def signature(self, pod: PodRecord, cluster: ClusterState) -> Fragments | None:
        """Return the requests, or None if devices back any of them, since allocations differ per pod."""
        found = of_requests(pod.pod.spec)
        asked = pod.pod_class.requests
        return None if self._devices.left_to_devices(asked, cluster) else found

    def pre_score(
        self, pod: PodRecord, cluster: ClusterState, feasible: Ints
    ) -> PreScoreResult[tuple[Packing, ...]]:
        """Compute the pod's request for each configured resource. Skip if all are zero."""
        packing = tuple(
            Packing(column, 1, added, self._devices.counts(resource.name, cluster) if added else None)
            for resource in self.context.args.resources
            if (column := cluster.resources.column(resource.name)) is not None
            for added in [wrap_int64(pod.pod_class.requests.get(resource.name, 0))]
        )
        costed = self._devices.with_node_costs(
            packing, pod, cluster, feasible, lambda demand: demand.requests
        )
        if costed is not packing:
            return PreScoreResult(costed, reads_devices=True)
        skip = not any(p.added for p in packing)
        return PreScoreResult(packing, skip, reads_devices=any(p.devices is not None for p in packing))

    def score(self, state: tuple[Packing, ...], rows: Rows) -> Scores:
        """Score from 0 to 100. Versions that score the change use 50 to 100, with 75 for no change.

        A pod with no requests scores 0. It reaches this point only if the profile disables PreScore.
        """
        if not any(packing.added or packing.added_by_node is not None for packing in state):
            return np.zeros(len(rows), np.int64)
        if not self.context.facts.balance_is_relative:
            return np.asarray(_balance(state, rows, (True,))[0])
        balances = _balance(state, rows, (True, False))
        change: Ints = balances[0] - balances[1] + 50
        return 50 + ((change + (change < 0)) >> 1)  # halved toward zero


def _balance(state: Sequence[Packing], rows: Rows, worlds: Sequence[bool]) -> Ints:
    """Return `100 * (1 - stddev)` of the utilization fractions, truncated, int64 (worlds, R).

    Each entry of `worlds` says whether to include the incoming pod.
    """
    scored = [packing for packing in state if packing.counts]
    fractions, masks = np.empty((len(scored), len(worlds), len(rows))), []
    for at, packing in enumerate(scored):
        total, used = packing.amounts(rows, rows.requested)
        masks.append(has := None if np.count_nonzero(total) == len(total) else total != 0)
        own = fractions[at]
        for world, with_pod in enumerate(worlds):
            own[world] = packing.with_pod(used, rows) if with_pod else used
        own /= total.astype(np.float64) if has is None else np.where(has, total, np.inf)
    fractions[fractions > 1.0] = 1.0
    balance = (1.0 - _deviation(fractions, masks)) * 100.0
    balance[balance < _MIN_INT64] = _MIN_INT64  # out-of-range values convert to this on amd64
    return balance.astype(np.int64)


def _deviation(fractions: Floats, masks: Sequence[Mask | None]) -> Floats:
    """Return the standard deviation of the fractions, float64 (worlds, R), with a shortcut for two.

    Sums follow the configured order, which determines the last bit. Adding 0.0 for excluded resources is
    exact.

    Args:
        fractions: float64 (resources, worlds, R), with 0.0 on rows that lack it.
        masks: bool (R,) for each resource, the rows that have it, or None if all do.
    """
    if len(masks) == 2 and masks[0] is None and masks[1] is None:  # the common case, at 10% of the cost
        return np.asarray(np.abs((fractions[0] - fractions[1]) * 0.5))
    rows = fractions.shape[1:]
    has = [np.ones(rows, bool) if mask is None else mask for mask in masks]
    count = sum(has, np.zeros(rows, np.int64))
    safe = np.maximum(count, 1)
    mean = sum(fractions, np.zeros(rows)) / safe
    squares, difference, seen = np.zeros(rows), np.zeros(rows), np.zeros(rows, np.int64)
    for fraction, counts in zip(fractions, has, strict=True):
        squares += np.where(counts, (fraction - mean) * (fraction - mean), 0.0)
        difference += np.where(counts, np.where(seen == 0, fraction, -fraction), 0.0)
        seen += counts
    several = np.where(count > 2, np.sqrt(squares / safe), 0.0)
    return np.where(count == 2, np.abs(difference / 2), several)
