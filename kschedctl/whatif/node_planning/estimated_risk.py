"""Estimate in a `PackingModel` how often a plan fails. That can reject a plan, but never accept one.

A search that stops at the first plan to pass a dozen simulated orders has picked a lucky one as often as not. The
model tries many more, so its proposals keep a margin and seldom fail their verification.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from functools import lru_cache
from itertools import compress
from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.control_plane.scheduler.cache.arrays import Floats, Ints, Mask
from kschedctl.control_plane.workloads import WorkloadKey, replica_count
from kschedctl.control_plane.workloads.deployment import is_rolling_update, resolve_fenceposts
from kschedctl.objects.apps import Deployment
from kschedctl.objects.grouping import group_pairs
from kschedctl.products.placeholder_pods import is_placeholder
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.arrays.placement import NO_NODE
from kschedctl.whatif.node_planning.consolidation_bound import movable_pods
from kschedctl.whatif.node_planning.packing import Packing, true_cells
from kschedctl.whatif.node_planning.packing_model import PackingModel
from kschedctl.whatif.node_planning.plan_orders import VERIFIED_ORDERS
from kschedctl.whatif.orders import is_large_cluster
from kschedctl.whatif.risks.disruption import FailureUnit
from kschedctl.whatif.risks.effects import DisruptionKind
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance

MAX_NODES_WITHOUT_MODEL: Final = 10
"""Up to this size, a search can simulate each of its steps, and single pods decide more than arithmetic does."""
FEW_ORDERS: Final = 4
"""Enough to bisect."""
MANY_ORDERS: Final = 96
"""A proposal passes all of these, so that it fails in about one order of a hundred."""
_LOSSES_PER_ORDER: Final = 12
_LOSSES_IN_BATCHES: Final = 32
"""A loss that a shorter list misses costs a verification, and so more than all the others."""
_PODS_PER_BATCH: Final = 400_000
"""Several losses are tried at once while their orders have no more pods than this in all."""
_PODS_IN_ZONE_TRIALS: Final = 300_000
"""Beyond this, a zone loss gets fewer orders. The more pods it moves, the less they differ."""
_PLAIN_FAILURE: Final = 0.9
_OLD_FRAGILITY_SHARE: Final = 0.999
"""The rest ranks the nodes that a change does not alter."""
_MAX_EXACT_KINDS: Final = 200
_SIZES_PER_DOUBLING: Final = 3
"""Among more kinds of pods, similar ones count alike in the choice of the losses to try."""


def is_modeled(today: Simulator, tolerance: FailureTolerance) -> bool:
    """Return whether the model proposes the plans for a cluster. A node that no pod can use does not enlarge it.

    It tries the loss of one node, and in addition to that, of one zone.
    """
    if tolerance.nodes > 1 or tolerance.zones > tolerance.nodes:
        return False
    today.sync()
    cluster = today.session.cluster
    hosts = {cluster.pods.node[pod.id] for pods in movable_pods(cluster)[0] for pod in pods}
    if len(hosts) > MAX_NODES_WITHOUT_MODEL or cluster.present.count <= MAX_NODES_WITHOUT_MODEL:
        return len(hosts) > MAX_NODES_WITHOUT_MODEL
    return PackingModel(today).useful_node_count() > MAX_NODES_WITHOUT_MODEL


class EstimatedRisk(Struct, frozen=True):
    """What seems to fail with a plan.

    Attributes:
        event: What fails first: a drain, the loss of a node or zone, or a rollout.
        limit: What is lacking, such as `cpu`.
        needs_bad_luck: Whether other orders pass, so that a simulation can do so without contradicting the model.
        workload: The workload that is hit in the first order that fails. Other orders may hit another.
        lost_nodes: The nodes whose loss fails, the most frequent first.
    """

    event: DisruptionKind
    limit: str
    needs_bad_luck: bool
    workload: WorkloadKey
    lost_nodes: tuple[str, ...] = ()

    @property
    def event_name(self) -> str:
        """The event in words."""
        return self.event.value.replace("-", " ")

    @property
    def text(self) -> str:
        """The risk as a clause."""
        if self.event is DisruptionKind.ROLLOUT:
            return f"a rollout of {self.workload.full_name} may fail ({self.limit}, estimated)"
        return f"a {self.event_name} may leave {self.workload.full_name} pending ({self.limit}, estimated)"


class RiskEstimator:
    """Tries plans in the `model` of the cluster of `today`, which must survive the losses of a `tolerance`."""

    def __init__(self, today: Simulator, model: PackingModel, tolerance: FailureTolerance) -> None:
        self.model = model
        self._loses_nodes = bool(tolerance.nodes)
        self._gives_way = np.array([is_placeholder(pod.pod.spec) for pod in model.pods], bool)
        self._accepted = {unit: self._accepted_counts(tolerance, unit) for unit in FailureUnit}
        self._followed = {unit: model.with_rivals(np.isfinite(counts)) for unit, counts in self._accepted.items()}
        self._lost_zones = np.flatnonzero(model.zones != "").tolist() if tolerance.zones else []
        # As in `RestartCheck`, a node that an autoscaler would add for a rollout counts.
        workloads = () if today.session.has_autoscaler else map(today.api_state.ownership.workload, model.workloads)
        surging = model.first_replica[np.flatnonzero(list(map(_needs_surge, workloads)))]
        self._surge_kinds = model.by_kind(surging[np.argsort(model.request[1, surging], kind="stable")], 0)
        protected = np.flatnonzero(self._accepted[FailureUnit.NODES] == 0)
        self._protected_kinds = model.by_kind(protected)
        if len(self._protected_kinds) > _MAX_EXACT_KINDS:
            self._protected_kinds = model.by_kind(protected, _SIZES_PER_DOUBLING)
        self._drained = lru_cache(2)(self._drain)
        self._old_zone_risks: dict[tuple[int, bytes], Mask] = {}

    @classmethod
    def for_drains(cls, today: Simulator, model: PackingModel, tolerance: FailureTolerance) -> RiskEstimator:
        """Return an estimator for removals or moves. In a large cluster, a second verification would take long."""
        if tolerance.is_required and is_large_cluster(today.session):
            model.adopt_orders(today.session.scheduler.options, MANY_ORDERS)
        return cls(today, model, tolerance)

    def _accepted_counts(self, tolerance: FailureTolerance, unit: FailureUnit) -> Floats:
        """Return how many pods the workload of each pod may lose in one kind of failure, (P,)."""
        ignored = tolerance.ignored_in(unit)
        counts = [np.inf if key in ignored else tolerance.accepted.get((unit, key), 0) for key in self.model.workloads]
        return np.where(self._gives_way, np.inf, np.array(counts)[self.model.workload])

    def risk_of_removal(self, gone: tuple[str, ...], leaving: Sequence[str], orders: int) -> EstimatedRisk | None:
        """Return what seems to fail if some nodes are removed after others, whose drains are not repeated."""
        before, fragility = self._drained(gone, orders)
        return self._first_risk(Packing(self.model, orders), before.drained(self._rows(leaving)), fragility)

    def risk_of_move(self, copied: Sequence[str], leaving: Sequence[str], orders: int) -> EstimatedRisk | None:
        """Return what seems to fail if a node like each of the `copied` is added, and the `leaving` are drained."""
        today = Packing(self.model.with_copies(self._rows(copied)), orders)
        new_rows = range(len(self.model.names), len(today.model.names))
        fragility = self._fragility(Packing(today.model, 1).without_pods(self._gives_way))
        return self._first_risk(today, today.drained(self._rows(leaving), new_rows), fragility)

    def losses(self, packing: Packing, rivals: Mask) -> Iterator[tuple[Mask, Mask]]:
        """Yield the nodes of each likely loss, bool (S, N), and the `rivals` that it leaves pending, bool (S, P)."""
        packing = packing.without_pods(self._gives_way)
        batch_size = max(_PODS_PER_BATCH // max(packing.host.size, 1), 1)
        hosts = np.isin(np.arange(len(packing.model.names)), packing.host[:, rivals])
        node_count = min(_LOSSES_IN_BATCHES if batch_size > 1 else _LOSSES_PER_ORDER, hosts.sum())
        losses = self._likely_losses(packing, np.where(hosts, self._fragility(packing, rivals), -1), node_count)
        for unit, masks in group_pairs((unit, is_lost) for unit, is_lost, _ in losses).items():
            for start in range(0, len(masks), batch_size):
                batch = masks[start : start + batch_size]
                before = packing.repeated(len(batch))
                result = before.after_loss(np.vstack(batch), self._followed[unit] & rivals)
                is_pending = self._unaccepted(result, unit) & (result.host == NO_NODE) & (before.host != NO_NODE)
                yield from zip(batch, np.split(is_pending, len(batch)), strict=True)

    def stuck_nodes(self, names: Sequence[str]) -> Iterator[str]:
        """Yield the nodes whose pods seem not to fit elsewhere, even if all other nodes stay."""
        for start in range(0, len(names), MANY_ORDERS):
            batch = names[start : start + MANY_ORDERS]
            is_lost = np.array(self._rows(batch))[:, None] == np.arange(len(self.model.names))
            after = Packing(self.model, len(batch)).after_loss(is_lost)
            yield from compress(batch, (after.host == NO_NODE).any(axis=1))

    def _drain(self, names: tuple[str, ...], orders: int) -> tuple[Packing, Floats]:
        packing = Packing(self.model, orders).drained(self._rows(names))
        return packing, self._fragility(packing.without_pods(self._gives_way))

    def _rows(self, names: Sequence[str]) -> list[int]:
        return [self.model.row_of[name] for name in names]

    def _first_risk(self, today: Packing, after: Packing, old_fragility: Floats) -> EstimatedRisk | None:
        for event, packing, is_pending, lost_rows in self._trials(today, after, old_fragility):
            if (fails := is_pending.any(axis=1)).any():
                losses = Counter(() if lost_rows is None else lost_rows[fails].tolist())
                order, pod = np.argwhere(is_pending)[0]
                return EstimatedRisk(
                    event,
                    packing.limit_name(order, pod),
                    workload=self.model.workloads[self.model.workload[pod]],
                    needs_bad_luck=bool(fails.mean() < _PLAIN_FAILURE),
                    lost_nodes=tuple(after.model.names[row] for row, _ in losses.most_common()),
                )
        return None

    def _trials(
        self, today: Packing, after: Packing, old_fragility: Floats
    ) -> Iterator[tuple[DisruptionKind, Packing, Mask, Ints | None]]:
        """Yield each event with its result, the pods that it fails, bool (S, P), and any lost node of each order."""
        yield DisruptionKind.DRAIN, after, after.host == NO_NODE, None
        today = today.without_pods(self._gives_way)
        after = after.without_pods(self._gives_way)
        # The nodes that a change has made more fragile come first. A tight pool that it spares would hide them.
        suspicion = self._fragility(after) - _OLD_FRAGILITY_SHARE * old_fragility
        for unit, is_lost, rows in self._likely_losses(after, suspicion, _LOSSES_PER_ORDER):
            event = DisruptionKind.NODE_LOSS if unit is FailureUnit.NODES else DisruptionKind.ZONE_LOSS
            yield event, *self._new_losses(today, after, is_lost, unit), rows
        is_stuck = np.zeros(after.host.shape, bool)
        for pods in self._surge_kinds:
            for pod, is_full in _without_a_node(after, pods):
                is_stuck[:, pod] = is_full & (today.choices([pod]) > 0)
        yield DisruptionKind.ROLLOUT, after, is_stuck, None

    def _likely_losses(
        self, packing: Packing, suspicion: Floats, node_count: int
    ) -> Iterator[tuple[FailureUnit, Mask, Ints | None]]:
        """Yield the lost nodes, bool (S, N), of the likeliest failures, and for a node loss, each order's row."""
        if self._loses_nodes:
            for rows in np.argsort(-suspicion, axis=1, kind="stable").T[:node_count]:
                yield FailureUnit.NODES, rows[:, None] == np.arange(len(packing.model.names)), rows
        for zone in self._lost_zones:
            yield FailureUnit.ZONES, np.broadcast_to(packing.model.zone == zone, packing.is_open.shape), None

    def _new_losses(self, today: Packing, after: Packing, is_lost: Mask, unit: FailureUnit) -> tuple[Packing, Mask]:
        """Return the result of a loss, and the pods that it fails only with the plan.

        Often only a small pool has a zone to spare. The pods of the other pools then need not be moved.
        """
        if unit is FailureUnit.ZONES:
            orders = max(_PODS_IN_ZONE_TRIALS // max(len(self.model.pods), 1), VERIFIED_ORDERS)
            today, after, is_lost = today.first_orders(orders), after.first_orders(orders), is_lost[:orders]
        result = after.after_loss(is_lost, self._followed[unit])
        is_pending = self._unaccepted(result, unit)
        if is_pending.any():  # What fails without the plan too is an old risk, or an error of the model.
            is_pending &= ~self._old_risks(today, is_lost, unit)
        return result, is_pending

    def _old_risks(self, today: Packing, is_lost: Mask, unit: FailureUnit) -> Mask:
        """Return the pods that a loss fails without a plan. All removals share the result for a zone."""
        if unit is FailureUnit.NODES or today.model is not self.model:
            return self._unaccepted(today.after_loss(is_lost, self._followed[unit]), unit)
        if (key := (len(is_lost), is_lost[0].tobytes())) not in self._old_zone_risks:
            self._old_zone_risks[key] = self._unaccepted(today.after_loss(is_lost, self._followed[unit]), unit)
        return self._old_zone_risks[key]

    def _fragility(self, packing: Packing, among: Mask | None = None) -> Floats:
        """Rate each node by how few other nodes its pods have, or those `among` some rivals, float64 (S, N)."""
        if not self._loses_nodes:
            return np.zeros(packing.is_open.shape)
        by_pod = np.zeros(packing.host.shape)
        for pods in self._protected_kinds:
            if among is None or among[pods[0]]:
                by_pod[:, pods] = (1 + packing.choices(pods))[:, None] ** -2
        row_count = 1 + len(packing.model.names)  # the first is for `NO_NODE`
        by_node = [
            np.bincount(hosts + np.int64(1), own, row_count)[1:]
            for hosts, own in zip(packing.host, by_pod, strict=True)
        ]
        return np.array(by_node)

    def _unaccepted(self, packing: Packing, unit: FailureUnit) -> Mask:
        """Return all pods of the workloads that have more pending ones than the tolerance accepts, bool (S, P)."""
        model = self.model
        orders, pods = true_cells(packing.host == NO_NODE)
        if not len(pods):
            return np.zeros(packing.host.shape, bool)
        counts = np.zeros((len(packing.host), len(model.workloads)), np.int32)
        np.add.at(counts, (orders, model.workload[pods]), 1)
        return np.repeat(counts > self._accepted[unit][model.first_replica], model.replicas, axis=1)


def pending_after_zone_losses(model: PackingModel) -> dict[str, int]:
    """Estimate how many pods the loss of each zone leaves pending."""
    zones = np.arange(len(model.zones))
    after = Packing(model, len(zones)).after_loss(zones[:, None] == model.zone)
    counts = (after.host == NO_NODE).sum(axis=1)
    return {zone: count for zone, count in zip(model.zones.tolist(), counts.tolist(), strict=True) if zone}


def _without_a_node(packing: Packing, pods: Sequence[int]) -> Iterator[tuple[int, Mask]]:
    """Yield each of some similar pods that fits nowhere, with the orders in which it does not."""
    if (is_full := packing.choices(pods) == 0).any():
        if len(pods) == 1:
            yield pods[0], is_full
        else:
            yield from _without_a_node(packing, pods[: len(pods) // 2])
            yield from _without_a_node(packing, pods[len(pods) // 2 :])


def _needs_surge(workload: object) -> bool:
    """Return whether a rollout deletes no old pod before a new one runs."""
    if not (isinstance(workload, Deployment) and is_rolling_update(workload)):
        return False
    return resolve_fenceposts(workload, replica_count(workload) or 0)[1] == 0
