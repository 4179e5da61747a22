"""Search for removable nodes by emptying them in forks. A "walk" tries the nodes in one order."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import Final

import numpy as np

from kschedctl.autoscaling.instance_types.labels import zone_from_labels
from kschedctl.observer import Observer
from kschedctl.scheduler.cache.resource_index import CPU
from kschedctl.simulation.scheduler.loop import DecisionInspector, ReportingOptions
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.changes.changes import Cordon, RemoveNode
from kschedctl.whatif.disruption.failure_tolerance import (
    FailureTolerance,
    FatalFailure,
    unscheduled_after_node_loss,
)
from kschedctl.whatif.disruption.scale_down.rules import ScaleDownRules
from kschedctl.whatif.node_planning.consolidation_bound import KeptNodesBound, kept_nodes_lower_bound
from kschedctl.whatif.node_planning.lower_bound import meets_requirements
from kschedctl.whatif.node_planning.node_fit import free_capacity_per_node, request_matrix
from kschedctl.whatif.node_planning.unremovable_nodes import KeepReason, KeepReasonCode
from kschedctl.workloads.controllers import is_recreated

_PRICE_EPSILON: Final = 1e-9
_SOLVER_TOLERANCE: Final = 1e-5
_INITIAL_BATCH_SIZE: Final = 6
_MAX_STABILIZE_ROUNDS: Final = 4
"""How many times to repeat a walk with its removable nodes cordoned from the start."""


class RemovalSearch:
    """Empties nodes in forks of one cluster.

    Args:
        simulator: The settled cluster.
        price: The price of each node that may be removed.
        survival: The failures that the remaining cluster must survive.
        walks: The number of walks in earlier rounds.
        most_walks: The maximum number of walks over all rounds.
        observer: Receives progress updates.
    """

    def __init__(
        self,
        simulator: Simulator,
        price: Mapping[str, float],
        survival: FailureTolerance,
        walks: int,
        most_walks: int,
        observer: Observer,
    ) -> None:
        self._simulator = simulator
        self._session = session = simulator.session
        self._price = price
        self._rules = ScaleDownRules(simulator.api_state)
        self._failure_tolerance = survival
        self._observer = observer
        self._removed_by_order: dict[tuple[tuple[str, ...], frozenset[str]], list[str]] = {}
        self._movable_pod_counts = {
            name: sum(map(is_recreated, simulator.api_state.pods_on([name]))) for name in price
        }
        self._last_fatal_failure: FatalFailure | None = None
        self.orders_tried = walks
        # Save half of the remaining walks for later rounds.
        self._max_orders = walks + max((most_walks - walks) // 2, 1)
        row_of = session.cluster.nodes.row_of
        self.lower_bound: KeptNodesBound | None = kept_nodes_lower_bound(
            session, {row_of[name]: price for name, price in price.items()}
        )
        self._coverage = np.sum(
            list(self.lower_bound.coverage_by_row.values()) if self.lower_bound else [], axis=0
        )

    def nodes(self) -> list[str]:
        """Return the best set of removable nodes found."""
        best: list[str] = []
        if not self._price:
            return best
        for cordoned, order in self._initial_orders():
            if not self.has_trials_left or self._is_optimal(best):
                break
            best = self._better_removal_set(best, self._stabilize(self._remove_in_order(order, cordoned)))
        return self._swap_for_costlier_nodes(best)

    def keep_reasons(
        self, undrainable: Collection[str], inspect: DecisionInspector | None
    ) -> dict[str, KeepReason]:
        """Explain why each remaining candidate stays. `undrainable` lists the nodes whose drain got stuck."""
        reasons = {}
        for name in self._price:
            with self._simulator.fork() as fork:
                fork.reporting = ReportingOptions(inspect)
                reasons[name] = self._keep_reason(fork, name, undrainable)
        return reasons

    def _keep_reason(self, fork: Simulator, name: str, undrainable: Collection[str]) -> KeepReason:
        tracked_pods = _evict_all_pods(fork, name, until_pending=not self._has_capacity_without([name]))
        pending = [tracked_pod for tracked_pod in tracked_pods if not tracked_pod.placed]
        fork.explain(pending[:1])
        returning_pods = [tracked_pod for tracked_pod in tracked_pods if tracked_pod.node == name]
        if pending:
            names = tuple(tracked_pod.name for tracked_pod in pending)
            return KeepReason(
                KeepReasonCode.NO_CAPACITY, "Its pods cannot be rescheduled", names, pending[0].inspected
            )
        if returning_pods:
            return KeepReason(
                KeepReasonCode.PODS_RETURN,
                "Its pods tolerate the cordon",
                tuple(tracked_pod.name for tracked_pod in returning_pods),
            )
        if fatal_failure := self._find_fatal_failure(fork, [name]):
            message = f"Needed to survive the loss of {' and '.join(fatal_failure.failed)}"
            return KeepReason(KeepReasonCode.FAILURE, fatal_failure.skip_reason or message)
        if name in undrainable:
            return KeepReason(KeepReasonCode.DRAIN, "Its drain would not complete")
        return KeepReason(KeepReasonCode.SEARCH_LIMIT, "Search limit reached (raise --trials)")

    def _initial_orders(self) -> list[tuple[Collection[str], list[str]]]:
        """Return the walks to try, each as the nodes to cordon first and the removal order."""
        by_saving = sorted(self._price, key=self._removal_order)
        by_utilization = sorted(self._price, key=lambda name: (self._peak_utilization(name), name))
        orders: list[tuple[Collection[str], list[str]]] = [((), by_saving), ((), by_utilization)]
        if target := self._nodes_removed_by_relaxation():
            orders.insert(0, (target, sorted(by_saving, key=lambda name: name not in target)))
        return orders

    def _nodes_removed_by_relaxation(self) -> set[str]:
        """Return the nodes that the relaxation removes.

        Among nodes of one size, take empty ones, then those of the largest zone, because topology spread needs
        capacity in every zone, and then those with fewer pods.
        """
        nodes = self._session.cluster.nodes
        zone = {node.name: zone_from_labels(node.metadata.labels) for node in nodes.objects}
        cpu = dict(zip(nodes.names, nodes.allocatable[:, CPU].tolist(), strict=True))
        capacity, target = Counter[str](), set[str]()
        for name in nodes.names:
            capacity[zone[name]] += cpu[name]
        groups = self.lower_bound.keep_counts if self.lower_bound else []
        size = {name: (price, cpu[name]) for name, price in self._price.items()}
        surplus = Counter(size[nodes.names[row]] for rows, kept in groups for row in rows[kept:])
        candidates = sorted(self._price, key=self._removal_order)
        while candidates := [name for name in candidates if surplus[size[name]]]:
            name = min(
                candidates, key=lambda name: (self._movable_pod_counts[name] > 0, -capacity[zone[name]])
            )
            candidates.remove(name)
            if self._may_remove(name, sorted(target)):
                target.add(name)
                surplus[size[name]] -= 1
                capacity[zone[name]] -= cpu[name]
        return target

    def _remove_in_order(self, order: Sequence[str], cordoned: Collection[str]) -> list[str]:
        """Return the nodes that can be emptied in order, with `cordoned` cordoned from the start."""
        if (key := (tuple(order), frozenset(cordoned))) in self._removed_by_order:
            return self._removed_by_order[key]
        self.orders_tried += 1
        removed_nodes: list[str] = []
        with self._simulator.fork() as removal_fork:
            for name in cordoned:
                Cordon(name).apply(removal_fork.api_state)
            for done, name in enumerate(order):
                self._observer.progress("nodes tried", done, len(order))
                if self._may_remove(name, removed_nodes) and self._try_removal(
                    removal_fork, [*removed_nodes, name], cordoned
                ):
                    removed_nodes.append(name)
                elif name in cordoned:
                    Cordon(name, cordoned=False).apply(removal_fork.api_state)
        self._removed_by_order[key] = removed_nodes
        if removed_nodes == list(order[: len(removed_nodes)]) and set(removed_nodes) == set(cordoned):
            self._removed_by_order[tuple(removed_nodes), frozenset(removed_nodes)] = removed_nodes
        return removed_nodes

    def _try_removal(
        self, removal_fork: Simulator, removed_nodes: Sequence[str], cordoned: Collection[str]
    ) -> bool:
        """Empty the last node of `removed_nodes`, and keep the result if all requirements still hold."""
        leaving = {*cordoned, *removed_nodes}
        with removal_fork.fork() as fork:
            tracked_pods = _evict_all_pods(fork, removed_nodes[-1])
            if any(
                not tracked_pod.placed or tracked_pod.node in leaving for tracked_pod in tracked_pods
            ) or self._find_fatal_failure(fork, removed_nodes):
                return False
            fork.keep()
            return True

    def _may_remove(self, name: str, removed_nodes: Sequence[str]) -> bool:
        """Run the checks that need no simulation."""
        return self._rules.keeps_minimum_sizes(name, removed_nodes) and self._has_capacity_without(
            [*removed_nodes, name]
        )

    def _has_capacity_without(self, nodes: Sequence[str]) -> bool:
        """Return whether the relaxation allows removing some nodes. If not, no simulation is needed."""
        if self.lower_bound is None:
            return True
        row_of = self._session.cluster.nodes.row_of
        return bool(
            meets_requirements(
                self._coverage - sum(self.lower_bound.coverage_by_row[row_of[name]] for name in nodes)
            )
        )

    def _stabilize(self, nodes: Sequence[str]) -> list[str]:
        """Repeat a walk with its removable nodes cordoned from the start, until the set is stable."""
        removed = sorted(nodes, key=self._removal_order)
        for _ in range(_MAX_STABILIZE_ROUNDS):
            rest = sorted((name for name in self._price if name not in removed), key=self._removal_order)
            emptied = sorted(self._remove_in_order([*removed, *rest], removed), key=self._removal_order)
            if emptied == removed or not self.has_trials_left:
                break
            removed = emptied
        # Other removals may depend on nodes that joined the set later. Keep only those removable together.
        for _ in range(_MAX_STABILIZE_ROUNDS):
            emptied = self._remove_in_order(removed, removed)
            if emptied == removed:
                break
            removed = emptied
        return removed

    def _swap_for_costlier_nodes(self, nodes: list[str]) -> list[str]:
        """Try removing a more expensive node instead of a cheaper one."""
        while not self._is_optimal(nodes):
            pairs = sorted(
                (self._price[restored_node] - self._price[name], restored_node, name)
                for restored_node in nodes
                for name in self._price
                if name not in nodes and self._price[name] > self._price[restored_node] + _PRICE_EPSILON
            )
            for _, restored_node, name in pairs:
                if not self.has_trials_left:
                    return nodes
                other_removed = [node for node in nodes if node != restored_node]
                if not self._has_capacity_without([name, *other_removed]):
                    continue
                better = self._better_removal_set(
                    nodes, self._remove_in_order([name, *other_removed], [name, *other_removed])
                )
                if better is not nodes:
                    nodes = sorted(better, key=self._removal_order)
                    break
            else:
                break
        return nodes

    def _better_removal_set(self, nodes: list[str], others: list[str]) -> list[str]:
        def value(names: Sequence[str]) -> tuple[float, int]:
            return round(self._total_price(names), 9), -sum(self._movable_pod_counts[name] for name in names)

        return others if value(others) > value(nodes) else nodes

    def _is_optimal(self, nodes: Sequence[str]) -> bool:
        remaining_cost = self._total_price(self._price) - self._total_price(nodes)
        cheapest = min(self._price.values(), default=0.0)
        if self.lower_bound is None:
            return False
        # If all nodes cost the same, a result less than one node above the bound is optimal.
        slack = cheapest if cheapest == max(self._price.values(), default=0.0) else 0.0
        return remaining_cost < self.lower_bound.cost + max(slack - _PRICE_EPSILON, _SOLVER_TOLERANCE)

    def _find_fatal_failure(self, simulator: Simulator, removed_nodes: Sequence[str]) -> FatalFailure | None:
        """Return a failure that the cluster does not survive once some empty nodes are deleted."""
        if not self._failure_tolerance.is_required:
            return None
        with simulator.fork() as fork:
            for name in removed_nodes:
                RemoveNode(name).apply(fork.api_state)
            # The failure that was fatal last time usually is again.
            last = self._last_fatal_failure
            if (
                last
                and set(last.failed).isdisjoint(removed_nodes)
                and unscheduled_after_node_loss(fork, last.failed, self._failure_tolerance.mode)
            ):
                return last
            fatal_failure = next(self._failure_tolerance.fatal_failures(fork), None)
        self._last_fatal_failure = fatal_failure or last
        return fatal_failure

    def _removal_order(self, name: str) -> tuple[bool, float, str]:
        """Return a sort key: empty nodes first, then the largest saving per evicted pod."""
        movable_count = self._movable_pod_counts[name]
        return movable_count > 0, -self._price[name] / max(movable_count, 1), name

    def _peak_utilization(self, name: str) -> float:
        cluster = self._session.cluster
        row = cluster.nodes.row_of[name]
        pairs = zip(
            cluster.usage.requested[row].tolist(), cluster.nodes.allocatable[row].tolist(), strict=True
        )
        return max((used / allocatable for used, allocatable in pairs if allocatable), default=0.0)

    def _total_price(self, names: Collection[str]) -> float:
        return sum(self._price[name] for name in names)

    @property
    def has_trials_left(self) -> bool:
        """Whether more walks are allowed."""
        return self.orders_tried < self._max_orders


def _evict_all_pods(simulator: Simulator, node: str, *, until_pending: bool = False) -> list[TrackedPod]:
    """Evict all pods of a node at once, and return the pods that need a new node. A full drain verifies the result.

    With `until_pending`, evict in growing batches, largest pods first, and stop once a pod is unschedulable.
    """
    Cordon(node).apply(simulator.api_state)
    pods = list(filter(is_recreated, simulator.api_state.pods_on([node])))
    batch = _INITIAL_BATCH_SIZE if until_pending else len(pods)
    if batch < len(pods):
        cluster = simulator.session.cluster
        records = [cluster.pods.records[pod] for pod in cluster.usage.pods[cluster.nodes.row_of[node]]]
        requests = request_matrix(cluster, records)
        shares = (requests / np.maximum(free_capacity_per_node(cluster).clip(0).sum(axis=0), 1)).max(axis=1)
        size = {record.full_name: share for record, share in zip(records, shares, strict=True)}
        pods.sort(key=lambda pod: -size.get(pod.full_name, 0))
    while True:
        for pod in pods[:batch]:
            simulator.api_state.evict_pod(pod)
        simulator.settle()
        pods, batch = pods[batch:], 2 * batch
        if not pods or simulator.newly_unscheduled:
            return simulator.tasks
