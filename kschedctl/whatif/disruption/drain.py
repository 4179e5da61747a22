"""Simulate a drain: the eviction order that PDBs allow, and where the replacement pods go."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.objects.meta import TopLevel
from kschedctl.observer import SILENT, Observer
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.simulation.controllers.node_drainer import Drained, DrainOptions, NodeDrainer, Treatment
from kschedctl.simulation.disruption_budgets import Budget
from kschedctl.simulation.modes import EffectsModel
from kschedctl.simulation.scheduler.loop import Inspect, Reporting
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.task import Task
from kschedctl.whatif.changes.changes import Change, Cordon
from kschedctl.whatif.changes.targets import find_nodes_to_drain
from kschedctl.whatif.simulate import Plan, SimulationResult, start
from kschedctl.workloads.controllers import is_daemon

_KUBECTL_DEFAULTS: Final = DrainOptions()


class Deadlock(Struct, frozen=True):
    """A PDB that blocks a drain indefinitely.

    Attributes:
        budget: Its `namespace/name`.
        pods: The pods that it protects on the drained nodes.
        several: Whether other PDBs also select them, which the Eviction API rejects.
        state: Why it allows no disruption.
        waiting: Its pending pods.
    """

    budget: str
    pods: tuple[str, ...]
    several: bool
    state: str
    waiting: tuple[str, ...]


class DrainPlan(SimulationResult):
    """Drains nodes of a simulation, and holds the result.

    The cluster settles first. Then all the nodes are cordoned and drained, together or `one_by_one`.

    Attributes:
        nodes: The names of the drained nodes.
        pods: The pods on them, by node, namespace and name.
        waves: The number of eviction waves.
        duration: The seconds that the drain takes if every pod uses its whole grace period.
        left: The pods left unscheduled by the drain, after each node or after all.
    """

    def __init__(
        self,
        simulator: Simulator,
        plan: Plan,
        loaded: Session,
        nodes: Sequence[str],
        options: DrainOptions = _KUBECTL_DEFAULTS,
        *,
        one_by_one: bool = False,
    ) -> None:
        self._begin(simulator, options)
        self.nodes, started = tuple(nodes), simulator.loop.seconds
        for name in nodes:
            Cordon(name).apply(self.world)
        for batch in [[name] for name in nodes] if one_by_one else [nodes]:
            self._evict(batch)
            self.left.append(self.unscheduled)
        self._finish(plan, loaded)
        self.duration = self.seconds - started

    def _begin(self, simulator: Simulator, options: DrainOptions) -> None:
        simulator.settle()
        self.simulator, self.world, self._options = simulator, simulator.world, options
        self.tasks, self.evictions = simulator.tasks, simulator.world.evictions
        self.pods, self.waves, self.left = list[Drained](), 0, list[list[Task]]()
        self._unrelated = {task for task in self.tasks if task.was_pending and not task.placed}

    def _evict(self, nodes: Sequence[str]) -> list[Drained]:
        drainer = NodeDrainer(self.world, nodes, self._options, self.waves)
        self.simulator.settle(drainer)
        self.pods += drainer.pods
        self.waves, self.tasks = drainer.waves, self.simulator.tasks
        return drainer.pods

    def _finish(self, plan: Plan, loaded: Session) -> None:
        self.simulator.explain(self.unscheduled)
        super().__init__(self.simulator, plan, loaded)

    @property
    def unscheduled(self) -> list[Task]:
        """The pods without a node, other than those that were pending anyway."""
        return [task for task in self.tasks if not task.placed and task not in self._unrelated]

    @property
    def unmanaged(self) -> list[Drained]:
        """The pods without a controller that stop the drain."""
        return [pod for pod in self.pods if pod.treatment is Treatment.REFUSE]

    @property
    def held(self) -> list[Drained]:
        """The pods that PDBs never allow to be evicted."""
        return [pod for pod in self.pods if pod.goes and not pod.wave]

    @property
    def returning(self) -> list[Task]:
        """The replacement pods that are scheduled on a drained node because they tolerate the cordon."""
        nodes = set(self.nodes)
        evicted = [*(pod.task for pod in self.pods), *(eviction.successor for eviction in self.evictions)]
        return [
            task for task in dict.fromkeys(evicted) if task and task.node in nodes and not is_daemon(task.pod)
        ]

    @property
    def possible(self) -> bool:
        """Whether the nodes become empty and every replacement pod is scheduled."""
        return not (self.unmanaged or self.held or self.unscheduled or self.returning)

    @property
    def deadlocks(self) -> list[Deadlock]:
        """The PDBs that block the drain."""
        blocked: dict[str, tuple[Budget, list[Drained]]] = {}
        for drained in self.held:
            for budget in drained.waited_for:
                blocked.setdefault(budget.name, (budget, []))[1].append(drained)
        pending: dict[str, list[Task]] = defaultdict(list)
        for task in self.tasks if blocked else ():
            pending[task.pod.namespace] += [task] if task.pending else []
        return [
            Deadlock(
                budget=budget.name,
                pods=tuple(drained.pod.full_name for drained in pods),
                several=all(len(drained.waited_for) > 1 for drained in pods),
                state=budget.state(),
                waiting=tuple(
                    task.name for task in pending[budget.source.namespace] if budget.covers(task.pod)
                ),
            )
            for budget, pods in blocked.values()
        ]


def drain(
    loaded: Session,
    options: SchedulingOptions,
    targets: Sequence[str],
    *,
    force: bool = False,
    manifests: Sequence[TopLevel] = (),
    changes: Sequence[Change] = (),
    one_by_one: bool = False,
    tells: bool = False,
    effects: EffectsModel = EffectsModel.IN_FLIGHT,
    inspector: Callable[[Session], Inspect] | None = None,
    observer: Observer = SILENT,
    flags: DrainOptions = _KUBECTL_DEFAULTS,
    plan: Plan | None = None,
) -> DrainPlan:
    """Drain nodes, given by name or selector, in a copy of a cluster. See `simulate` and `Plan` for the arguments.

    A `plan` replaces `manifests`, `changes`, `tells` and `effects`.

    Raises:
        UsageError: A node is not found.
    """
    plan = plan or Plan(manifests, changes=changes, effects=effects, tells=tells)
    simulator = start(loaded, options, plan)
    nodes = [node.name for node in find_nodes_to_drain(simulator.world, *targets)]
    simulator.reporting = Reporting(
        inspector(simulator.session) if inspector else None, False, plan.tells, observer
    )
    return DrainPlan(
        simulator, plan, loaded, nodes, replace(flags, force=force or flags.force), one_by_one=one_by_one
    )
