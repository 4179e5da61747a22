"""Simulate a node pool upgrade: add surge nodes, drain a batch, replace it, and repeat."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from copy import copy
from functools import partial

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.karpenter_labels import NODE_POOL
from kschedctl.objects.node import Node
from kschedctl.observer import SILENT, Observer
from kschedctl.simulation.controllers.node_drainer import Drained, DrainOptions
from kschedctl.simulation.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.nodes import add_nodes, remove_nodes
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.task import PodOrigin, Task
from kschedctl.simulation.world import World
from kschedctl.whatif.changes.changes import Cordon
from kschedctl.whatif.disruption.drain import DrainPlan
from kschedctl.whatif.disruption.upgrade_strategy import UpgradePool
from kschedctl.whatif.simulate import Plan
from kschedctl.workloads.controllers import is_daemon, is_static


class UpgradeStep(Struct, frozen=True):
    """One drain of an upgrade.

    Attributes:
        pool: The pool that is being upgraded.
        added: The surge nodes that are added before the drain.
        nodes: The drained nodes.
        removes_surge: Whether those are temporary surge nodes, which are not replaced.
        pods: Their pods, with the replacements as they were at the end of this step.
        seconds: How long the drain takes if every pod uses its whole grace period.
        stuck: The pods that are still terminating after the drain.
    """

    pool: UpgradePool
    added: Sequence[Node]
    nodes: Sequence[Node]
    removes_surge: bool
    pods: Sequence[Drained]
    seconds: float
    stuck: Sequence[str]


class UpgradePlan(DrainPlan):
    """Upgrades pools one after another, and stops at the first step that is blocked or leaves pods without a node.

    `pods` and `waves` cover all steps. `nodes` and the blockers are those of the step at which it stopped.

    Attributes:
        pools: The pools.
        steps: The steps that were simulated.
        recovers: Whether the pods without a node are scheduled once the last step's nodes have been replaced.
        exhausted_pdbs: The PDBs that block an eviction from the pools before the upgrade starts.
        obstacles: What holds up Karpenter, and whether it blocks the upgrade.
    """

    def __init__(
        self,
        simulator: Simulator,
        plan: Plan,
        loaded: Session,
        pools: Sequence[UpgradePool],
        options: DrainOptions,
        *,
        first_zone: int = 0,
        observer: Observer = SILENT,
    ) -> None:
        self._begin(simulator, options)
        self.nodes, self.pools, self._observer = (), pools, observer
        self.obstacles: dict[str, bool] = {}
        self.steps: list[UpgradeStep] = []
        self.step_count, self.recovers = sum(pool.step_count for pool in pools), False
        self.exhausted_pdbs = [] if options.disable_eviction else _exhausted_pdbs(self.world, pools)
        self._already_pending = {task.workload for task in self._unrelated}
        for pool in pools:
            if not self._upgrade(pool, first_zone):
                break
        self._finish(plan, loaded)
        self.duration = max(step.seconds for step in self.steps)

    @property
    def karpenter_blockers(self) -> list[str]:
        """What keeps Karpenter from starting the last step."""
        return [text for text, blocks in self.obstacles.items() if blocks]

    @property
    def possible(self) -> bool:
        """Whether every step succeeded."""
        return super().possible and not self.karpenter_blockers

    @property
    def unscheduled(self) -> list[Task]:
        """The pods without a node. A DaemonSet that already had pending pods may have them on new nodes too."""
        return [
            task
            for task in super().unscheduled
            if task.origin is not PodOrigin.DAEMON or task.workload not in self._already_pending
        ]

    @property
    def returning(self) -> list[Task]:
        """The replacement pods on the nodes that are being drained. Earlier steps may have used those nodes."""
        nodes = set(self.nodes)
        pods = self.steps[-1].pods
        evicted = [*(pod.task for pod in pods), *(eviction.successor for eviction in self.evictions)]
        held = {pod.pod.full_name for pod in pods if not pod.wave}
        returned = {task.key: task for task in evicted if task and task.node in nodes}
        return [t for t in returned.values() if not is_daemon(t.pod) and "/".join(t.key) not in held]

    def _upgrade(self, pool: UpgradePool, first_zone: int) -> bool:
        """Upgrade one pool, and return whether every step succeeded."""
        strategy = pool.strategy
        surge = _add_copies(self.world, pool.surge_templates(first_zone))
        for index, batch in enumerate(pool.batches(pool.nodes)):
            if NODE_POOL in batch[0].metadata.labels:
                from kschedctl.whatif.disruption.upgrade_node_pools import drift_obstacles

                for text, lasts in drift_obstacles(self.world, batch):
                    self.obstacles[text] = lasts and not self._options.disable_eviction
                if self.karpenter_blockers:
                    self.steps.append(UpgradeStep(pool, (), batch, False, (), 0, ()))
                    return False
            early = 0 if strategy.temporary_surge else pool.max_surge
            added = [*(() if index else surge), *_add_copies(self.world, batch[:early])]
            if strategy.cordons_all and index == (0 if surge else 1):
                _cordon(self.world, pool.nodes)
            self._drain(pool, added, batch, removes_surge=False)
            if strategy.in_place:
                take_down, finish = partial(_shut_down, batch), partial(_reimage, batch)
            else:
                take_down, finish = partial(_replace, batch, ()), partial(_replace, batch, batch[early:])
            if not self._complete_step(take_down, finish):
                return False
        _cordon(self.world, surge)
        for batch in pool.batches(surge):
            self._drain(pool, (), batch, removes_surge=True)
            delete = partial(_replace, batch, ())
            if not self._complete_step(delete, delete):
                return False
        return True

    def _drain(
        self, pool: UpgradePool, added: Sequence[Node], nodes: Sequence[Node], *, removes_surge: bool
    ) -> None:
        self._observer.progress("drains", len(self.steps), self.step_count)
        simulator, world = self.simulator, self.world
        simulator.settle()
        _cordon(world, nodes)
        self.nodes, started = tuple(node.name for node in nodes), simulator.loop.seconds
        pods = self._evict(self.nodes)
        stuck = [pod.full_name for pod in world.pods_on(self.nodes) if pod.is_terminating]
        seconds = simulator.loop.seconds - started
        self.steps.append(UpgradeStep(pool, added, nodes, removes_surge, pods, seconds, stuck))

    def _complete_step(self, take_down: Callable[[World], None], finish: Callable[[World], None]) -> bool:
        """Call `finish` and return True if the drain completed and every pod has a node after `take_down`."""
        step, returning = self.steps[-1], self.returning
        strategy = step.pool.strategy  # in place, a returning pod would be down for as long as its node
        if self.held or self.unmanaged or (returning and (strategy.needs_empty_node or strategy.in_place)):
            return False
        # A drained node counts for topology spread, and attracts pods that tolerate the cordon, until it is deleted.
        if (returning or self.unscheduled) and not self._schedules_all(take_down):
            self.recovers = self._schedules_all(finish)
            return False
        finish(self.world)
        self.simulator.settle()
        self.nodes, self.tasks = (), self.simulator.tasks
        for drained in step.pods:  # a task follows its pod through later evictions
            if drained.deletion is not None:
                drained.deletion = replace(drained.deletion, replacement=copy(drained.task))
        return not self.unscheduled

    def _schedules_all(self, change: Callable[[World], None]) -> bool:
        """Return whether a change would leave no pod without a node."""
        keys = [task.key for task in self.unscheduled]
        is_at_limit = any(reason.limits for task in self.unscheduled for reason in task.no_node)
        with self.simulator.fork() as fork:
            if is_at_limit:  # a node that can launch only after the old one is gone comes too late
                fork.world.autoscaling = replace(fork.world.autoscaling, enabled=False)
            change(fork.world)
            fork.settle()
            tasks = map(fork.world.task_of.get, keys)
            return not fork.stranded and all(task is not None and task.placed for task in tasks)


def _exhausted_pdbs(world: World, pools: Sequence[UpgradePool]) -> list[str]:
    budgets = DisruptionBudgets(world)
    pods = world.pods_on(node.name for pool in pools for node in pool.nodes)
    evicted = (pod for pod in pods if not is_daemon(pod) and not is_static(pod))
    return sorted({budget.name for pod in evicted for budget in budgets.refusing(pod)})


def _add_copies(world: World, nodes: Sequence[Node]) -> list[Node]:
    return [new for node in nodes for new in add_nodes(world, node, 1, node)]


def _cordon(world: World, nodes: Sequence[Node]) -> None:
    for node in nodes:
        if world.find(Node, node.name) is not None:
            Cordon(node.name).apply(world)


def _replace(nodes: Sequence[Node], recreated: Sequence[Node], world: World) -> None:
    _add_copies(world, recreated)  # first, because a copy takes its static pods from the original
    remove_nodes(world, nodes)


def _shut_down(nodes: Sequence[Node], world: World) -> None:
    """Remove the pods that never finished terminating. The Node objects stay, cordoned."""
    for pod in world.pods_on(node.name for node in nodes):
        if pod.is_terminating:
            world.evict_pod(pod)


def _reimage(nodes: Sequence[Node], world: World) -> None:
    _shut_down(nodes, world)
    for node in nodes:
        world.put(node)
