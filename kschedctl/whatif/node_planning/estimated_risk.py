"""Estimate in a `PackingModel` how often a plan fails. That can reject a plan, but never accept one.

A search that stops at the first plan to pass a dozen simulated orders has picked a lucky one as often as not. The
model tries many more, so its proposals keep a margin and seldom fail their verification.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.objects.apps import Deployment
from kschedctl.objects.grouping import group_pairs
from kschedctl.products.placeholder_pods import is_placeholder
from kschedctl.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.node_planning.packing_model import NO_NODE, Packing, PackingModel
from kschedctl.whatif.risks.disruption import FailureUnit
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.workloads import replica_count
from kschedctl.workloads.deployment import is_rolling_update, resolve_fenceposts

MAX_NODES_WITHOUT_MODEL: Final = 10
"""Up to this size, a search can simulate each of its steps, and single pods decide more than arithmetic does."""
FEW_ORDERS: Final = 4
"""Enough to bisect."""
MANY_ORDERS: Final = 96
"""A proposal passes all of these, so that it fails in about one order of a hundred."""
_LOSSES_PER_ORDER: Final = 12
_PLAIN_FAILURE: Final = 0.9


def is_modeled(node_count: int, tolerance: FailureTolerance) -> bool:
    """Return whether the model proposes the plans for a cluster."""
    return node_count > MAX_NODES_WITHOUT_MODEL and tolerance.nodes <= 1 and not tolerance.zones


class EstimatedRisk(Struct, frozen=True):
    """What seems to fail with a plan.

    Attributes:
        share: The fraction of the orders in which something fails.
        event: What fails first: a drain, a node loss or a rollout.
        limit: What is lacking, such as `cpu`.
        lost_nodes: The nodes whose loss fails, the most frequent first.
    """

    share: float
    event: DisruptionKind
    limit: str
    lost_nodes: tuple[str, ...] = ()

    @property
    def needs_bad_luck(self) -> bool:
        """Whether a simulation can pass without contradicting the model."""
        return self.share < _PLAIN_FAILURE

    @property
    def event_name(self) -> str:
        """The event in words."""
        return self.event.value.replace("-", " ")

    @property
    def text(self) -> str:
        """A clause that names no workload, since the model cannot tell which one is hit."""
        return f"a {self.event_name} would fail about {self.share:.0%} of the time ({self.limit})"


class RiskEstimator:
    """Tries plans in the `model` of the cluster of `today`, which must survive the node losses of a `tolerance`."""

    def __init__(self, today: Simulator, model: PackingModel, tolerance: FailureTolerance) -> None:
        self.model = model
        self._loses_nodes = bool(tolerance.nodes)
        self._gives_way = np.array(
            [tolerance.accepts_placeholders and is_placeholder(pod.pod.spec) for pod in model.pods], bool
        )
        accepted = [
            np.inf if key in tolerance.elsewhere else tolerance.accepted.get((FailureUnit.NODES, key), 0)
            for key in model.workloads
        ]
        self._accepted = np.where(self._gives_way, np.inf, np.array(accepted)[model.workload])
        # As in `RestartCheck`, a node that an autoscaler would add for a rollout counts.
        workloads = () if today.session.has_autoscaler else map(today.api_state.ownership.workload, model.workloads)
        self._surge_pods = model.first_replica[np.flatnonzero(list(map(_needs_surge, workloads)))].tolist()
        kinds = (
            ((model.request[:, pod].tobytes(), model.spreading[:, pod].tobytes(), model.usable[pod].tobytes()), pod)
            for pod in np.flatnonzero(self._accepted == 0).tolist()
        )
        self._protected_kinds = list(group_pairs(kinds).values())

    def risk(self, leaving: Sequence[str], orders: int, copied: Sequence[str] = ()) -> EstimatedRisk | None:
        """Return what seems to fail if a node like each of the `copied` is added, and the `leaving` are drained."""
        model = self.model.with_copies([self.model.row_of[name] for name in copied]) if copied else self.model
        today = Packing(model, orders)
        after = today.drained([model.row_of[name] for name in leaving], range(len(self.model.names), len(model.names)))
        fails = np.zeros(orders, bool)
        first = None
        losses = np.zeros(len(model.names), np.int64)
        for event, packing, is_pending, lost_rows in self._trials(today, after):
            failed_orders = is_pending.any(axis=1)
            fails |= failed_orders
            if first is None and fails.any():
                first = event, packing.limit_name(*np.argwhere(is_pending)[0])
            if lost_rows is not None:
                np.add.at(losses, lost_rows[failed_orders], 1)
            if fails.all():
                break
        lost_nodes = tuple(model.names[row] for row in np.argsort(-losses, kind="stable") if losses[row])
        return first and EstimatedRisk(float(fails.mean()), *first, lost_nodes)

    def _trials(self, today: Packing, after: Packing) -> Iterator[tuple[DisruptionKind, Packing, Mask, Ints | None]]:
        """Yield each event with its result, the pods that it fails, bool (S, P), and any lost node of each order."""
        yield DisruptionKind.DRAIN, after, after.host == NO_NODE, None
        today = today.without_pods(self._gives_way)
        after = after.without_pods(self._gives_way)
        for rows in self._suspects(after) if self._loses_nodes else ():
            is_lost = rows[:, None] == np.arange(len(after.model.names))
            result = after.after_loss(is_lost)
            is_pending = self._unaccepted(result)
            if is_pending.any():  # What fails without the plan too is an old risk, or an error of the model.
                is_pending &= ~self._unaccepted(today.after_loss(is_lost))
            yield DisruptionKind.NODE_LOSS, result, is_pending, rows
        is_stuck = np.zeros(after.host.shape, bool)
        for pod in self._surge_pods:
            if not (choices := after.choices(pod)).all():
                is_stuck[:, pod] = (choices == 0) & (today.choices(pod) > 0)
        yield DisruptionKind.ROLLOUT, after, is_stuck, None

    def _suspects(self, packing: Packing) -> Ints:
        """Rank the nodes of each order by how few other nodes their pods have, (losses, S)."""
        weights: Floats = np.zeros(packing.is_open.shape)
        orders = np.arange(len(weights))[:, None]
        for pods in self._protected_kinds:
            np.add.at(weights, (orders, packing.host[:, pods]), (1 + packing.choices(pods[0]))[:, None] ** -2)
        return np.argsort(-weights, axis=1, kind="stable").T[:_LOSSES_PER_ORDER]

    def _unaccepted(self, packing: Packing) -> Mask:
        """Return all pods of the workloads that have more pending ones than the tolerance accepts, bool (S, P)."""
        model = self.model
        counts = np.zeros((len(packing.host), len(model.workloads)), np.int32)
        orders, pods = (packing.host == NO_NODE).nonzero()
        np.add.at(counts, (orders, model.workload[pods]), 1)
        return np.repeat(counts > self._accepted[model.first_replica], model.replicas, axis=1)


def pending_after_zone_losses(model: PackingModel) -> dict[str, int]:
    """Estimate how many pods the loss of each zone leaves pending."""
    zones = np.arange(len(model.zones))
    after = Packing(model, len(zones)).after_loss(zones[:, None] == model.zone)
    counts = (after.host == NO_NODE).sum(axis=1)
    return {zone: count for zone, count in zip(model.zones.tolist(), counts.tolist(), strict=True) if zone}


def _needs_surge(workload: object) -> bool:
    """Return whether a rollout deletes no old pod before a new one runs."""
    if not (isinstance(workload, Deployment) and is_rolling_update(workload)):
        return False
    return resolve_fenceposts(workload, replica_count(workload) or 0)[1] == 0
