"""Search for removable nodes by emptying them in forks. A "walk" tries the nodes in one order."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import Final

import numpy as np

from kschedctl.autoscaling.instance_types.labels import zone_of
from kschedctl.cluster.resources import CPU
from kschedctl.observer import Observer
from kschedctl.simulation.scheduler.loop import Inspect, Reporting
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.task import Task
from kschedctl.whatif.changes.changes import Cordon, RemoveNode
from kschedctl.whatif.disruption.scale_down.rules import ScaleDownRules
from kschedctl.whatif.disruption.survival import FatalFailure, Survival, stranded_without
from kschedctl.whatif.fleet.fixed_nodes import Held, Hold
from kschedctl.whatif.fleet.least_kept import LeastKept, least_kept
from kschedctl.whatif.fleet.lower_bound import covers
from kschedctl.whatif.fleet.node_fit import free_room, requests_of
from kschedctl.workloads.controllers import is_recreated

_ROUNDING: Final = 1e-9
_SOLVER_TOLERANCE: Final = 1e-5
_FIRST_BATCH: Final = 6
_ROUNDS: Final = 4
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
        survival: Survival,
        walks: int,
        most_walks: int,
        observer: Observer,
    ) -> None:
        self._simulator = simulator
        self._session = session = simulator.session
        self._price = price
        self._rules = ScaleDownRules(simulator.world)
        self._survival = survival
        self._observer = observer
        self._walked: dict[tuple[tuple[str, ...], frozenset[str]], list[str]] = {}
        self._movable = {name: sum(map(is_recreated, simulator.world.pods_on([name]))) for name in price}
        self._last_fatal: FatalFailure | None = None
        self.walks = walks
        # Save half of the remaining walks for later rounds.
        self._last_walk = walks + max((most_walks - walks) // 2, 1)
        row_of = session.cluster.nodes.row_of
        self.least: LeastKept | None = least_kept(
            session, {row_of[name]: price for name, price in price.items()}
        )
        self._coverage = np.sum(list(self.least.shares.values()) if self.least else [], axis=0)

    def nodes(self) -> list[str]:
        """Return the best set of removable nodes found."""
        best: list[str] = []
        if not self._price:
            return best
        for cordoned, order in self._first_walks():
            if not self.may_go_on or self._is_optimal(best):
                break
            best = self._better(best, self._stabilized(self._walk(order, cordoned)))
        return self._swapped(best)

    def why_not(self, stuck: Collection[str], inspect: Inspect | None) -> dict[str, Held]:
        """Explain why each remaining candidate stays. `stuck` lists the nodes whose drain got stuck."""
        held = {}
        for name in self._price:
            with self._simulator.fork() as fork:
                fork.reporting = Reporting(inspect)
                held[name] = self._held(fork, name, stuck)
        return held

    def _held(self, fork: Simulator, name: str, stuck: Collection[str]) -> Held:
        tasks = _empty(fork, name, until_pending=not self._has_capacity_without([name]))
        pending = [task for task in tasks if not task.placed]
        fork.explain(pending[:1])
        back = [task for task in tasks if task.node == name]
        if pending:
            names = tuple(task.name for task in pending)
            return Held(Hold.ROOM, "Its pods cannot be rescheduled", names, pending[0].inspected)
        if back:
            return Held(Hold.RETURN, "Its pods tolerate the cordon", tuple(task.name for task in back))
        if fatal := self._fatal(fork, [name]):
            lost = f"Needed to survive the loss of {' and '.join(fatal.failed)}"
            return Held(Hold.FAILURE, fatal.untested or lost)
        if name in stuck:
            return Held(Hold.DRAIN, "Its drain would not complete")
        return Held(Hold.TRIALS, "Search limit reached (raise --trials)")

    def _first_walks(self) -> list[tuple[Collection[str], list[str]]]:
        """Return the walks to try, each as the nodes to cordon first and the removal order."""
        by_saving = sorted(self._price, key=self._removal_order)
        by_fill = sorted(self._price, key=lambda name: (self._fill(name), name))
        walks: list[tuple[Collection[str], list[str]]] = [((), by_saving), ((), by_fill)]
        if target := self._target():
            walks.insert(0, (target, sorted(by_saving, key=lambda name: name not in target)))
        return walks

    def _target(self) -> set[str]:
        """Return the nodes that the relaxation removes.

        Among nodes of one size, take empty ones, then those of the largest zone, because topology spread needs
        capacity in every zone, and then those with fewer pods.
        """
        nodes = self._session.cluster.nodes
        zone = {node.name: zone_of(node.metadata.labels) for node in nodes.objects}
        cpu = dict(zip(nodes.names, nodes.allocatable[:, CPU].tolist(), strict=True))
        capacity, target = Counter[str](), set[str]()
        for name in nodes.names:
            capacity[zone[name]] += cpu[name]
        groups = self.least.kept if self.least else []
        size = {name: (price, cpu[name]) for name, price in self._price.items()}
        surplus = Counter(size[nodes.names[row]] for rows, kept in groups for row in rows[kept:])
        candidates = sorted(self._price, key=self._removal_order)
        while candidates := [name for name in candidates if surplus[size[name]]]:
            name = min(candidates, key=lambda name: (self._movable[name] > 0, -capacity[zone[name]]))
            candidates.remove(name)
            if self._may_remove(name, sorted(target)):
                target.add(name)
                surplus[size[name]] -= 1
                capacity[zone[name]] -= cpu[name]
        return target

    def _walk(self, order: Sequence[str], cordoned: Collection[str]) -> list[str]:
        """Return the nodes that can be emptied in order, with `cordoned` cordoned from the start."""
        if (key := (tuple(order), frozenset(cordoned))) in self._walked:
            return self._walked[key]
        self.walks += 1
        gone: list[str] = []
        with self._simulator.fork() as walk:
            for name in cordoned:
                Cordon(name).apply(walk.world)
            for done, name in enumerate(order):
                self._observer.progress("nodes tried", done, len(order))
                if self._may_remove(name, gone) and self._try_removal(walk, [*gone, name], cordoned):
                    gone.append(name)
                elif name in cordoned:
                    Cordon(name, cordoned=False).apply(walk.world)
        self._walked[key] = gone
        if gone == list(order[: len(gone)]) and set(gone) == set(cordoned):
            self._walked[tuple(gone), frozenset(gone)] = gone
        return gone

    def _try_removal(self, walk: Simulator, gone: Sequence[str], cordoned: Collection[str]) -> bool:
        """Empty the last node of `gone`, and keep the result if all requirements still hold."""
        leaving = {*cordoned, *gone}
        with walk.fork() as fork:
            tasks = _empty(fork, gone[-1])
            if any(not task.placed or task.node in leaving for task in tasks) or self._fatal(fork, gone):
                return False
            fork.keep()
            return True

    def _may_remove(self, name: str, gone: Sequence[str]) -> bool:
        """Run the checks that need no simulation."""
        return self._rules.keeps_minimums(name, gone) and self._has_capacity_without([*gone, name])

    def _has_capacity_without(self, nodes: Sequence[str]) -> bool:
        """Return whether the relaxation allows removing some nodes. If not, no simulation is needed."""
        if self.least is None:
            return True
        row_of = self._session.cluster.nodes.row_of
        return bool(covers(self._coverage - sum(self.least.shares[row_of[name]] for name in nodes)))

    def _stabilized(self, nodes: Sequence[str]) -> list[str]:
        """Repeat a walk with its removable nodes cordoned from the start, until the set is stable."""
        removed = sorted(nodes, key=self._removal_order)
        for _ in range(_ROUNDS):
            rest = sorted((name for name in self._price if name not in removed), key=self._removal_order)
            emptied = sorted(self._walk([*removed, *rest], removed), key=self._removal_order)
            if emptied == removed or not self.may_go_on:
                break
            removed = emptied
        # Other removals may depend on nodes that joined the set later. Keep only those removable together.
        for _ in range(_ROUNDS):
            emptied = self._walk(removed, removed)
            if emptied == removed:
                break
            removed = emptied
        return removed

    def _swapped(self, nodes: list[str]) -> list[str]:
        """Try removing a more expensive node instead of a cheaper one."""
        while not self._is_optimal(nodes):
            pairs = sorted(
                (self._price[back] - self._price[name], back, name)
                for back in nodes
                for name in self._price
                if name not in nodes and self._price[name] > self._price[back] + _ROUNDING
            )
            for _, back, name in pairs:
                if not self.may_go_on:
                    return nodes
                other = [node for node in nodes if node != back]
                if not self._has_capacity_without([name, *other]):
                    continue
                better = self._better(nodes, self._walk([name, *other], [name, *other]))
                if better is not nodes:
                    nodes = sorted(better, key=self._removal_order)
                    break
            else:
                break
        return nodes

    def _better(self, nodes: list[str], others: list[str]) -> list[str]:
        def value(names: Sequence[str]) -> tuple[float, int]:
            return round(self._sum(names), 9), -sum(self._movable[name] for name in names)

        return others if value(others) > value(nodes) else nodes

    def _is_optimal(self, nodes: Sequence[str]) -> bool:
        left = self._sum(self._price) - self._sum(nodes)
        cheapest = min(self._price.values(), default=0.0)
        if self.least is None:
            return False
        # If all nodes cost the same, a result less than one node above the bound is optimal.
        slack = cheapest if cheapest == max(self._price.values(), default=0.0) else 0.0
        return left < self.least.cost + max(slack - _ROUNDING, _SOLVER_TOLERANCE)

    def _fatal(self, simulator: Simulator, gone: Sequence[str]) -> FatalFailure | None:
        """Return a failure that the cluster does not survive once some empty nodes are deleted."""
        if not self._survival.asked:
            return None
        with simulator.fork() as fork:
            for name in gone:
                RemoveNode(name).apply(fork.world)
            # The failure that was fatal last time usually is again.
            last = self._last_fatal
            if (
                last
                and set(last.failed).isdisjoint(gone)
                and stranded_without(fork, last.failed, self._survival.mode)
            ):
                return last
            fatal = next(self._survival.failures(fork), None)
        self._last_fatal = fatal or last
        return fatal

    def _removal_order(self, name: str) -> tuple[bool, float, str]:
        """Return a sort key: empty nodes first, then the largest saving per evicted pod."""
        movers = self._movable[name]
        return movers > 0, -self._price[name] / max(movers, 1), name

    def _fill(self, name: str) -> float:
        cluster = self._session.cluster
        row = cluster.nodes.row_of[name]
        pairs = zip(
            cluster.usage.requested[row].tolist(), cluster.nodes.allocatable[row].tolist(), strict=True
        )
        return max((used / room for used, room in pairs if room), default=0.0)

    def _sum(self, names: Collection[str]) -> float:
        return sum(self._price[name] for name in names)

    @property
    def may_go_on(self) -> bool:
        """Whether more walks are allowed."""
        return self.walks < self._last_walk


def _empty(simulator: Simulator, node: str, *, until_pending: bool = False) -> list[Task]:
    """Evict all pods of a node at once, and return the pods that need a new node. A full drain verifies the result.

    With `until_pending`, evict in growing batches, largest pods first, and stop once a pod is unschedulable.
    """
    Cordon(node).apply(simulator.world)
    pods = list(filter(is_recreated, simulator.world.pods_on([node])))
    batch = _FIRST_BATCH if until_pending else len(pods)
    if batch < len(pods):
        cluster = simulator.session.cluster
        records = [cluster.pods.records[pod] for pod in cluster.usage.pods[cluster.nodes.row_of[node]]]
        requests = requests_of(cluster, records)
        shares = (requests / np.maximum(free_room(cluster).clip(0).sum(axis=0), 1)).max(axis=1)
        size = {record.full_name: share for record, share in zip(records, shares, strict=True)}
        pods.sort(key=lambda pod: -size.get(pod.full_name, 0))
    while True:
        for pod in pods[:batch]:
            simulator.world.evict_pod(pod)
        simulator.settle()
        pods, batch = pods[batch:], 2 * batch
        if not pods or simulator.stranded:
            return simulator.tasks
