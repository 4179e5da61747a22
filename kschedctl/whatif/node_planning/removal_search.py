"""Search for removable nodes by emptying them in forks. A "walk" tries the nodes in one order."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Hashable, Mapping, Sequence
from typing import Final

import numpy as np

from kschedctl.control_plane.autoscaling.instance_types.labels import zone_from_labels
from kschedctl.control_plane.scheduler.cache.arrays import Mask
from kschedctl.control_plane.scheduler.cache.resource_index import CPU
from kschedctl.control_plane.workloads.controllers import is_recreated
from kschedctl.observer import Observer
from kschedctl.products.pod_controllers import belongs_to_node
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.scheduler.loop import DecisionInspector, ReportingOptions
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.changes.changes import Cordon
from kschedctl.whatif.disruption.scale_down.rules import ScaleDownRules
from kschedctl.whatif.node_planning.consolidation_bound import kept_nodes_lower_bound, replacements_need_less
from kschedctl.whatif.node_planning.lower_bound import meets_requirements
from kschedctl.whatif.node_planning.node_fit import cannot_fit, free_capacity_per_node, request_matrix
from kschedctl.whatif.node_planning.removal_check import failure_reason, node_kind, restart_reason, without_nodes
from kschedctl.whatif.node_planning.unremovable_nodes import KeepReason, KeepReasonCode, no_other_node_reason
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.loss_judge import fatal_again, fatal_failures
from kschedctl.whatif.risks.new_risks import BrokenRestart, RestartCheck

SEARCH_LIMIT_REACHED: Final = KeepReason(KeepReasonCode.SEARCH_LIMIT, "Search limit reached (raise --trials)")
_PRICE_EPSILON: Final = 1e-9
_SOLVER_TOLERANCE: Final = 1e-5
_INITIAL_BATCH_SIZE: Final = 6
_MAX_STABILIZE_ROUNDS: Final = 4
"""How many times to repeat a walk with its removable nodes cordoned from the start."""
_MANY_REMOVALS: Final = 100
_CLOSE_TO_BOUND: Final = 0.02
_FAILURES_BEFORE_SKIPPING: Final = 32
_FAILURES_PER_KIND: Final = 2
"""After a long run of failures, a walk skips the nodes of each size, pool and zone that had this many of them."""


class RemovalSearch:
    """Empties nodes in forks of one cluster.

    Args:
        simulator: The settled cluster.
        price: The price of each node that may be removed.
        survival: The failures that the remaining cluster must survive.
        walks: The number of walks in earlier rounds.
        most_walks: The maximum number of walks over all rounds.
        observer: Receives progress updates.
        restarts: Knows the restarts that earlier removals broke. No removal may break one of those.
    """

    def __init__(
        self,
        simulator: Simulator,
        price: Mapping[str, float],
        survival: FailureTolerance,
        walks: int,
        most_walks: int,
        observer: Observer,
        restarts: RestartCheck | None = None,
    ) -> None:
        self._restarts = restarts
        self._simulator = simulator
        self._session = session = simulator.session
        self._price_by_node = price
        self._scale_down_rules = ScaleDownRules(simulator.api_state)
        self._failure_tolerance = survival
        self._observer = observer
        self._removed_by_order: dict[tuple[tuple[str, ...], frozenset[str]], list[str]] = {}
        self._movable_pod_counts = {
            node_name: sum(map(is_recreated, simulator.api_state.pods_on([node_name]))) for node_name in price
        }
        self._last_fatal_failure: FatalFailure | None = None
        self._has_skipped_nodes = False
        self._keep_reasons: dict[str, KeepReason] | None = None
        self.orders_tried = walks
        # Save half of the remaining walks for later rounds.
        self._max_orders = walks + max((most_walks - walks) // 2, 1)
        row_of = session.cluster.nodes.row_of
        # The bounds count what the running pods need.
        self._has_bounds = not replacements_need_less(session)
        price_by_row = {row_of[node_name]: price for node_name, price in price.items()}
        self.lower_bound = kept_nodes_lower_bound(session, price_by_row) if self._has_bounds else None
        self._uncounted_nodes: set[str] = set()
        self._coverage = np.sum(list(self.lower_bound.coverage_by_row.values()) if self.lower_bound else [], axis=0)

    def nodes(self, decision_inspector: DecisionInspector | None = None) -> list[str]:
        """Return the best set of removable nodes found. Pass the inspector that `keep_reasons` will get."""
        best_removal_set: list[str] = []
        if not self._price_by_node:
            return best_removal_set
        for cordoned_nodes, removal_order in self._initial_orders():
            if not self.has_trials_left or self._is_optimal(best_removal_set) or self._is_close(best_removal_set):
                break
            best_removal_set = self._better_removal_set(
                best_removal_set, self._stabilize(self._remove_in_order(removal_order, cordoned_nodes))
            )
        may_have_missed_nodes = not best_removal_set and self._has_skipped_nodes
        if may_have_missed_nodes and (removal_order := self._removable_alone(decision_inspector)):
            best_removal_set = self._stabilize(self._remove_in_order(removal_order, ()))
        return self._swap_for_costlier_nodes(best_removal_set)

    def _removable_alone(self, decision_inspector: DecisionInspector | None) -> list[str]:
        """Return the nodes that nothing keeps, in the order of removal. The report needs these trials anyway."""
        reasons = self.keep_reasons({}, decision_inspector)
        emptied_nodes = (name for name, reason in reasons.items() if reason.code is KeepReasonCode.SEARCH_LIMIT)
        return sorted(emptied_nodes, key=self._removal_order)

    def keep_reasons(
        self, rejected_nodes: Mapping[str, KeepReason], decision_inspector: DecisionInspector | None
    ) -> dict[str, KeepReason]:
        """Explain why each remaining candidate stays. `rejected_nodes` have failed the check of a round."""
        if self._keep_reasons is None:
            self._keep_reasons = {}
            for node_name in self._price_by_node:
                with self._simulator.fork() as forked_simulator:
                    forked_simulator.reporting = ReportingOptions(decision_inspector)
                    self._keep_reasons[node_name] = self._keep_reason(forked_simulator, node_name)
        return self._keep_reasons | {
            node_name: reason
            for node_name, reason in rejected_nodes.items()
            if self._keep_reasons[node_name].code is KeepReasonCode.SEARCH_LIMIT
        }

    def _keep_reason(self, fork: Simulator, node_name: str) -> KeepReason:
        is_needed = not self._has_capacity_without([node_name]) or (
            self._has_bounds and _lacks_capacity(fork, node_name, [node_name], {})
        )
        if reason := eviction_reason(fork, node_name, is_needed=is_needed):
            return reason
        if fatal_failure := self._find_fatal_failure(fork, [node_name]):
            return failure_reason(fatal_failure)
        if restart := self._broken_restart(fork, [node_name]):
            return restart_reason(restart)
        return SEARCH_LIMIT_REACHED

    def _initial_orders(self) -> list[tuple[Collection[str], list[str]]]:
        """Return the walks to try, each as the nodes to cordon first and the removal order."""
        by_saving = sorted(self._price_by_node, key=self._removal_order)
        by_utilization = sorted(self._price_by_node, key=lambda name: (self._peak_utilization(name), name))
        orders: list[tuple[Collection[str], list[str]]] = [((), by_saving), ((), by_utilization)]
        if relaxed_removals := self._nodes_removed_by_relaxation():
            orders.insert(0, (relaxed_removals, sorted(by_saving, key=lambda name: name not in relaxed_removals)))
        return orders

    def _nodes_removed_by_relaxation(self) -> set[str]:
        """Return the nodes that the relaxation removes.

        Among nodes of one size, take empty ones, then those of the largest zone, because topology spread needs
        capacity in every zone, and then those with fewer pods.
        """
        nodes = self._session.cluster.nodes
        zone_by_node = {node.name: zone_from_labels(node.metadata.labels) for node in nodes.objects}
        cpu_by_node = dict(zip(nodes.names, nodes.allocatable[:, CPU].tolist(), strict=True))
        cpu_by_zone = Counter[str]()
        relaxed_removals = set[str]()
        for name in nodes.names:
            cpu_by_zone[zone_by_node[name]] += cpu_by_node[name]
        keep_counts = self.lower_bound.keep_counts if self.lower_bound else []
        size_by_node = {name: (price, cpu_by_node[name]) for name, price in self._price_by_node.items()}
        surplus_by_size = Counter(
            size_by_node[nodes.names[row]] for rows, keep_count in keep_counts for row in rows[keep_count:]
        )
        candidates = sorted(self._price_by_node, key=self._removal_order)
        while candidates := [name for name in candidates if surplus_by_size[size_by_node[name]]]:
            name = min(
                candidates, key=lambda name: (self._movable_pod_counts[name] > 0, -cpu_by_zone[zone_by_node[name]])
            )
            candidates.remove(name)
            if self._may_remove(name, sorted(relaxed_removals)):
                relaxed_removals.add(name)
                surplus_by_size[size_by_node[name]] -= 1
                cpu_by_zone[zone_by_node[name]] -= cpu_by_node[name]
        return relaxed_removals

    def _remove_in_order(self, removal_order: Sequence[str], cordoned_nodes: Collection[str]) -> list[str]:
        """Return the nodes that can be emptied in order, with `cordoned_nodes` cordoned from the start."""
        if (order_cache_key := (tuple(removal_order), frozenset(cordoned_nodes))) in self._removed_by_order:
            return self._removed_by_order[order_cache_key]
        self.orders_tried += 1
        removed_nodes = list[str]()
        failures_by_kind = Counter[Hashable]()
        with self._simulator.fork() as removal_fork:
            for node_name in cordoned_nodes:
                Cordon(node_name).apply(removal_fork.api_state)
            for tried_count, node_name in enumerate(removal_order):
                self._observer.progress("nodes tried", tried_count, len(removal_order))
                kind = node_kind(self._session.cluster, node_name)
                if (
                    failures_by_kind[kind] >= _FAILURES_PER_KIND
                    and failures_by_kind.total() >= _FAILURES_BEFORE_SKIPPING
                    and node_name not in cordoned_nodes
                ):
                    self._has_skipped_nodes = True
                elif self._may_remove(node_name, removed_nodes):
                    if self._try_removal(removal_fork, [*removed_nodes, node_name], cordoned_nodes):
                        removed_nodes.append(node_name)
                        failures_by_kind.clear()
                        continue
                    failures_by_kind[kind] += 1
                if node_name in cordoned_nodes:
                    Cordon(node_name, cordoned=False).apply(removal_fork.api_state)
        self._removed_by_order[order_cache_key] = removed_nodes
        if removed_nodes == list(removal_order[: len(removed_nodes)]) and set(removed_nodes) == set(cordoned_nodes):
            self._removed_by_order[tuple(removed_nodes), frozenset(removed_nodes)] = removed_nodes
        return removed_nodes

    def _try_removal(
        self, removal_fork: Simulator, removed_nodes: Sequence[str], cordoned_nodes: Collection[str]
    ) -> bool:
        """Empty the last node of `removed_nodes`, and keep the result if all requirements still hold."""
        leaving_nodes = {*cordoned_nodes, *removed_nodes}
        usable_nodes = self.lower_bound.usable_nodes if self.lower_bound else {}
        if self._has_bounds and _lacks_capacity(removal_fork, removed_nodes[-1], leaving_nodes, usable_nodes):
            return False
        with removal_fork.fork() as forked_simulator:
            tracked_pods = _evict_all_pods(forked_simulator, removed_nodes[-1])
            if any(
                not tracked_pod.placed or tracked_pod.node in leaving_nodes for tracked_pod in tracked_pods
            ) or self._find_fatal_failure(forked_simulator, removed_nodes):
                return False
            if self._broken_restart(forked_simulator, removed_nodes):
                return False
            forked_simulator.keep()
            return True

    def _may_remove(self, node_name: str, removed_nodes: Sequence[str]) -> bool:
        """Run the checks that need no simulation."""
        keeps_minimum_sizes = self._scale_down_rules.keeps_minimum_sizes(node_name, removed_nodes)
        return keeps_minimum_sizes and self._has_capacity_without([*removed_nodes, node_name])

    def _has_capacity_without(self, nodes: Sequence[str]) -> bool:
        """Return whether the relaxation allows removing some nodes. If not, no simulation is needed."""
        if self.lower_bound is None:
            return True
        row_of = self._session.cluster.nodes.row_of
        coverage_by_row = self.lower_bound.coverage_by_row
        # Consecutive calls differ in a node or two, so only those are added or subtracted.
        node_set = set(nodes)
        for node_name in sorted(node_set ^ self._uncounted_nodes):
            sign = -1 if node_name in node_set else 1
            self._coverage = self._coverage + sign * coverage_by_row[row_of[node_name]]
        self._uncounted_nodes = node_set
        return bool(meets_requirements(self._coverage))

    def _stabilize(self, nodes: Sequence[str]) -> list[str]:
        """Repeat a walk with its removable nodes cordoned from the start, until the set is stable."""
        removed_nodes = sorted(nodes, key=self._removal_order)
        for _ in range(_MAX_STABILIZE_ROUNDS):
            if self._is_close(removed_nodes):
                return removed_nodes  # the drain that checks them costs no more than another walk
            remaining_nodes = [name for name in self._price_by_node if name not in removed_nodes]
            order = [*removed_nodes, *sorted(remaining_nodes, key=self._removal_order)]
            emptied_nodes = sorted(self._remove_in_order(order, removed_nodes), key=self._removal_order)
            if emptied_nodes == removed_nodes or not self.has_trials_left:
                break
            removed_nodes = emptied_nodes
        # Other removals may depend on nodes that joined the set later. Keep only those removable together.
        for _ in range(_MAX_STABILIZE_ROUNDS):
            emptied_nodes = self._remove_in_order(removed_nodes, removed_nodes)
            if emptied_nodes == removed_nodes:
                break
            removed_nodes = emptied_nodes
        return removed_nodes

    def _swap_for_costlier_nodes(self, nodes: list[str]) -> list[str]:
        """Try removing a more expensive node instead of a cheaper one."""
        while not self._is_optimal(nodes):
            prices = self._price_by_node
            swap_candidates = sorted(
                (prices[restored_node] - prices[node_name], restored_node, node_name)
                for restored_node in nodes
                for node_name in prices
                if node_name not in nodes and prices[node_name] > prices[restored_node] + _PRICE_EPSILON
            )
            for _, restored_node, node_name in swap_candidates:
                if not self.has_trials_left:
                    return nodes
                swapped = [node_name, *(node for node in nodes if node != restored_node)]
                if not self._has_capacity_without(swapped):
                    continue
                better_removal_set = self._better_removal_set(nodes, self._remove_in_order(swapped, swapped))
                if better_removal_set is not nodes:
                    nodes = sorted(better_removal_set, key=self._removal_order)
                    break
            else:
                break
        return nodes

    def _better_removal_set(self, nodes: list[str], other_removal_set: list[str]) -> list[str]:
        def removal_score(names: Sequence[str]) -> tuple[float, int]:
            return round(self._total_price(names), 9), -sum(self._movable_pod_counts[name] for name in names)

        return other_removal_set if removal_score(other_removal_set) > removal_score(nodes) else nodes

    def _is_optimal(self, nodes: Sequence[str]) -> bool:
        remaining_cost = self._total_price(self._price_by_node) - self._total_price(nodes)
        lowest_price = min(self._price_by_node.values(), default=0.0)
        if self.lower_bound is None:
            return False
        # If all nodes cost the same, a result less than one node above the bound is optimal.
        price_slack = lowest_price if lowest_price == max(self._price_by_node.values(), default=0.0) else 0.0
        return remaining_cost < self.lower_bound.cost + max(price_slack - _PRICE_EPSILON, _SOLVER_TOLERANCE)

    def _is_close(self, nodes: Sequence[str]) -> bool:
        """Return whether so little is left that the next round finds it faster than other orders for this one."""
        remaining_cost = self._total_price(self._price_by_node) - self._total_price(nodes)
        return is_close_to_bound(len(nodes), remaining_cost, self.lower_bound.cost if self.lower_bound else None)

    def _find_fatal_failure(self, simulator: Simulator, removed_nodes: Sequence[str]) -> FatalFailure | None:
        """Return a failure that the cluster does not survive once some empty nodes are deleted."""
        if not self._failure_tolerance.is_required:
            return None
        with without_nodes(simulator, removed_nodes) as forked_simulator:
            # The failure that was fatal last time usually is again.
            previous_failure = self._last_fatal_failure
            if (
                previous_failure
                and set(previous_failure.failed).isdisjoint(removed_nodes)
                and (repeated := fatal_again(previous_failure, forked_simulator, self._failure_tolerance))
            ):
                return repeated
            fatal_failure = next(fatal_failures(forked_simulator, self._failure_tolerance), None)
        self._last_fatal_failure = fatal_failure or previous_failure
        return fatal_failure

    def _broken_restart(self, simulator: Simulator, removed_nodes: Sequence[str]) -> BrokenRestart | None:
        if self._restarts is None or not self._restarts.broken:
            return None
        with without_nodes(simulator, removed_nodes) as smaller:
            return self._restarts.broken_again(smaller)

    def _removal_order(self, node_name: str) -> tuple[bool, float, str]:
        """Return a sort key: empty nodes first, then the largest saving per evicted pod."""
        movable_count = self._movable_pod_counts[node_name]
        return movable_count > 0, -self._price_by_node[node_name] / max(movable_count, 1), node_name

    def _peak_utilization(self, node_name: str) -> float:
        cluster = self._session.cluster
        row = cluster.nodes.row_of[node_name]
        amounts = zip(cluster.usage.requested[row].tolist(), cluster.nodes.allocatable[row].tolist(), strict=True)
        return max((requested / allocatable for requested, allocatable in amounts if allocatable), default=0.0)

    def _total_price(self, node_names: Collection[str]) -> float:
        return sum(self._price_by_node[node_name] for node_name in node_names)

    @property
    def has_trials_left(self) -> bool:
        """Whether more walks are allowed."""
        return self.orders_tried < self._max_orders


def is_close_to_bound(removed_count: int, remaining_cost: float, lower_bound: float | None) -> bool:
    """Return whether a large plan can hardly save more."""
    return (
        removed_count >= _MANY_REMOVALS
        and lower_bound is not None
        and remaining_cost <= lower_bound * (1 + _CLOSE_TO_BOUND)
    )


def eviction_reason(fork: Simulator, node_name: str, *, is_needed: bool = False) -> KeepReason | None:
    """Empty a node, and return why its pods find no other. If it `is_needed` for certain, one pod is enough."""
    tracked_pods = _evict_all_pods(fork, node_name, until_pending=is_needed)
    pending_pods = [pod for pod in tracked_pods if not pod.placed]
    fork.explain(pending_pods[:1])
    returning_pods = [pod for pod in tracked_pods if pod.node == node_name]
    if pending_pods:
        names = tuple(pod.name for pod in pending_pods)
        if (refused := pending_pods[0]).blocked_by_admission:
            text = f"A new pod of {refused.workload} waits for {refused.waits_for}"
            return KeepReason(KeepReasonCode.NO_CAPACITY, text, names)
        return no_other_node_reason(pending_pods, node_name, fork.api_state)
    if returning_pods:
        return KeepReason(
            KeepReasonCode.PODS_RETURN, "Its pods tolerate the cordon", tuple(pod.name for pod in returning_pods)
        )
    return None


def _lacks_capacity(
    simulator: Simulator, node: str, leaving_nodes: Collection[str], usable_nodes: Mapping[int, Mask]
) -> bool:
    """Return whether the free capacity of the other nodes rules out moving a node's pods, which saves a simulation.

    With `usable_nodes`, by pod template, the spare capacity of one pool does not hide that another is full.
    """
    cluster = simulator.session.cluster
    row_of = cluster.nodes.row_of
    on_node = (cluster.pods.records[pod] for pod in cluster.usage.pods[row_of[node]])
    pod_records = [
        record
        for record in on_node
        if is_recreated(record.pod) and not (record.pod.is_terminating or belongs_to_node(record.pod.metadata))
    ]
    if any(cluster.pods.classes.has_priority_below(record.priority) for record in pod_records):
        return False  # preemption may free more
    free_capacity = free_capacity_per_node(cluster)
    free_capacity[[row_of[name] for name in leaving_nodes]] = 0
    requests = request_matrix(cluster, pod_records)
    all_nodes = np.ones(len(free_capacity), bool)
    masks = [usable_nodes.get(record.pod_class.template, all_nodes) for record in pod_records]
    for nodes in {mask.tobytes(): mask for mask in (*masks, all_nodes)}.values():
        confined = [index for index, mask in enumerate(masks) if not (mask > nodes).any()]
        if cannot_fit(requests[confined], free_capacity[nodes]):
            return True
    return False


def _evict_all_pods(simulator: Simulator, node: str, *, until_pending: bool = False) -> list[TrackedPod]:
    """Evict all pods of a node at once, and return the pods that need a new node. A full drain verifies the result.

    With `until_pending`, evict in growing batches, largest pods first, and stop once a pod is unschedulable.
    """
    Cordon(node).apply(simulator.api_state)
    pods = list(filter(is_recreated, simulator.api_state.pods_on([node])))
    batch_size = _INITIAL_BATCH_SIZE if until_pending else len(pods)
    if batch_size < len(pods):
        cluster = simulator.session.cluster
        pod_records = [cluster.pods.records[pod] for pod in cluster.usage.pods[cluster.nodes.row_of[node]]]
        requests = request_matrix(cluster, pod_records)
        dominant_shares = (requests / np.maximum(free_capacity_per_node(cluster).clip(0).sum(axis=0), 1)).max(axis=1)
        share_by_pod = {pod.full_name: share for pod, share in zip(pod_records, dominant_shares, strict=True)}
        pods.sort(key=lambda pod: -share_by_pod.get(pod.full_name, 0))
    while True:
        for pod in pods[:batch_size]:
            simulator.api_state.evict_pod(pod)
        simulator.settle()
        pods = pods[batch_size:]
        batch_size = 2 * batch_size
        if not pods or simulator.newly_unscheduled:
            return simulator.tasks
