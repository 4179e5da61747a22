"""Estimate for hundreds of node mixes at once how many pods would stay pending.

Whether a mix works depends less on its capacity than on where the first pods land: the scheduler spreads them,
which can leave no node for a large pod. This rough model follows requests, pod order and spreading over nodes and
zones. It only chooses the mixes to simulate, so an error costs a trial and never changes a verdict.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import numpy as np
from msgspec import Struct

from kschedctl.cluster.pods import PodRecord
from kschedctl.cluster.resources import CPU, MEMORY
from kschedctl.framework.extension_points import ExtensionPoint
from kschedctl.objects.selectors import SelectorError
from kschedctl.objects.well_known import HOSTNAME, ZONE
from kschedctl.plugins.spread_constraints import HARD, SOFT, ConstraintBuilder
from kschedctl.simulation.session import Session
from kschedctl.whatif.fleet.lower_bound import Floats, Ints, Mask

_FIT: Final = "NodeResourcesFit"
_BALANCE: Final = "NodeResourcesBalancedAllocation"
_SPREAD: Final = "PodTopologySpread"
_HUGE: Final = 1e6


class Preferences(Struct, frozen=True):
    """How a pod chooses among the nodes that it fits.

    Attributes:
        fit: The weight of free capacity. Negative if the profile packs nodes.
        balance: The weight of the balance between cpu and memory.
        relative_balance: Whether the change in balance counts instead of the result.
        spread: The weight of `soft`.
        hard: The maxSkew of required spread constraints, by topology key.
        soft: The same for preferred and default constraints.
    """

    fit: int = 0
    balance: int = 0
    relative_balance: bool = False
    spread: int = 0
    hard: dict[str, int] = {}
    soft: dict[str, int] = {}

    @classmethod
    def of(cls, session: Session, record: PodRecord) -> Preferences:
        """Read them from a pod and its profile."""
        if (framework := session.scheduler.framework(record.pod.spec.scheduler_name)) is None:
            return cls()
        fit, balance, spread = (
            framework.profile.weight(name) if framework.runs(name, ExtensionPoint.SCORE) else 0
            for name in (_FIT, _BALANCE, _SPREAD)
        )
        if fit and framework.plugin(_FIT).context.args.scoring_strategy.type != "LeastAllocated":
            fit = -fit
        skews: dict[str, dict[str, int]] = {HARD: {}, SOFT: {}}
        for action in skews if framework.has(_SPREAD) else ():
            builder = ConstraintBuilder(framework.plugin(_SPREAD).context)
            try:
                constraints, _ = builder.applying(record, session.cluster, action)
            except SelectorError:
                continue
            skews[action] = {c.topology_key: c.max_skew for c in constraints}
        return cls(fit, balance, framework.version.facts.balance_is_relative, spread, *skews.values())


class QueuedPods(Struct, frozen=True):
    """Equivalent pods that are scheduled in a row.

    Attributes:
        count: The number of pods.
        request: The requests of one, float64 (R,).
        allowed: The nodes that they could use if these were empty, bool (N,).
        max_per_node: How many may share a node.
        preempts: Whether they may preempt running pods.
        preferences: How they choose a node.
    """

    count: int
    request: Floats
    allowed: Mask
    max_per_node: int
    preempts: bool
    preferences: Preferences


class Forecast(Struct, frozen=True):
    """The model of a cluster with N nodes: one for each column, then the existing ones.

    Attributes:
        batches: The pods, in queue order.
        existing: The indexes of the existing nodes.
        zone: The zone number of each node, or 0 if it has no zone, int64 (N,).
        allocatable: The allocatable resources, float64 (N, R - 1).
        free: The free resources, float64 (N, R). The last is the pod count.
        preemptible: What preemption could free in addition, float64 (N, R).
    """

    batches: Sequence[QueuedPods]
    existing: Ints
    zone: Ints
    allocatable: Floats
    free: Floats
    preemptible: Floats

    def pending(self, added: Ints, rng: np.random.RandomState) -> Floats:
        """Estimate the number of pending pods for M mixes, float64 (M,).

        Args:
            added: The column of each new node, padded with -1, int64 (nodes, M).
            rng: Breaks ties between nodes.
        """
        nodes = np.vstack([np.repeat(self.existing[:, None], added.shape[1], axis=1), added])
        free, pending = self.free.T.take(nodes, axis=1) * (nodes >= 0), np.zeros(nodes.shape[1])
        for batch in self.batches:
            placed = self._place(batch, nodes, free, rng.random_sample(nodes.shape))
            free -= batch.request[:, None, None] * placed
            pending += batch.count - placed.sum(axis=0)
        if (victims := self.preemptible.sum(axis=0)).any():
            # Preempted pods need a node too. An overdrawn node has negative slots for the average victim.
            pending += np.maximum(-_slots(free, victims / victims[-1]).sum(axis=0), 0)
        return pending

    def _place(self, batch: QueuedPods, nodes: Ints, free: Floats, noise: Floats) -> Floats:
        """Return how many pods of a batch each node gets, float64 (nodes, M)."""
        prefers, mixes = batch.preferences, np.arange(nodes.shape[1])
        allowed, zone = batch.allowed[nodes] & (nodes >= 0), self.zone[nodes]
        slots, with_preemption = (
            np.minimum(_slots(amount, batch.request), batch.max_per_node * allowed).astype(np.float32)
            for amount in (free, free + self.preemptible.T[:, nodes] if batch.preempts else free)
        )
        total = np.maximum(self.allocatable.T[[CPU, MEMORY]], 1).take(nodes, axis=1)
        used, step = 1 - free[[CPU, MEMORY]] / total, batch.request[[CPU, MEMORY], None, None] / total
        score = (_resource_score(prefers, used, step) + noise).astype(np.float32)
        on_node, in_zone = np.zeros((2, *nodes.shape), np.float32)
        counts, excluded = {HOSTNAME: on_node, ZONE: in_zone}, ~allowed * np.float32(_HUGE)
        zones = sum(((zone == number) & (slots > 0)).any(axis=0) for number in np.unique(self.zone))
        labeled = {HOSTNAME: allowed, ZONE: zone > 0}
        soft = {
            key: labeled[key] * np.float32(skew - 1) for key, skew in prefers.soft.items() if key in counts
        }
        for _ in range(batch.count):
            feasible = on_node < with_preemption
            for key in prefers.hard.keys() & counts:
                feasible &= counts[key] < (counts[key] + excluded).min(axis=0) + prefers.hard[key]
            if batch.preempts:
                fits = feasible & (on_node < slots)
                feasible &= fits | ~fits.any(axis=0)
            rejected = ~feasible * np.float32(_HUGE)
            ranking = score - rejected
            if soft:
                domains = {HOSTNAME: feasible.sum(axis=0), ZONE: zones}
                crowding = np.rint(
                    sum(counts[k] * np.log(domains[k] + 2).astype(np.float32) + soft[k] for k in soft)
                )
                ranking -= crowding * (100 * prefers.spread / (crowding - rejected).max(axis=0, initial=1))
            chosen = ranking.argmax(axis=0), mixes
            on_node[chosen] += feasible[chosen]
            in_zone += (zone == zone[chosen]) & (feasible[chosen] & labeled[ZONE][chosen])
            own = step[:, *chosen]
            score[chosen] = (
                _resource_score(prefers, used[:, *chosen] + own * on_node[chosen], own) + noise[chosen]
            )
        return np.asarray(on_node, np.float64)


def _slots(free: Floats, request: Floats) -> Floats:
    return np.asarray(np.floor((free[request > 0] / request[request > 0, None, None]).min(axis=0)))


def _resource_score(prefers: Preferences, used: Floats, step: Floats) -> Floats:
    """Score nodes by the shares of cpu and memory that are used, and that a pod adds."""
    cpu, memory = used + step
    imbalance = abs(cpu - memory)
    if prefers.relative_balance:
        imbalance = (imbalance - abs(used[0] - used[1])) / 2
    return np.asarray(-50 * (prefers.fit * (cpu + memory) + prefers.balance * imbalance))
