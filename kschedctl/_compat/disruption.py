"""Released classes that tried node failures and removals, on top of forks of the simulation."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager

from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.simulation.nodes import remove_nodes
from kschedctl.simulation.scheduler.immediate import ImmediateLoop
from kschedctl.simulation.scheduler.loop import Inspect, Reporting
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.task import Task
from kschedctl.whatif.changes.changes import Cordon, RemoveNode
from kschedctl.whatif.disruption.drain import DrainPlan, drain
from kschedctl.whatif.disruption.survival import Survival
from kschedctl.whatif.simulate import Plan, SimulationResult
from kschedctl.workloads.controllers import is_recreated


class Losses:
    """Fails, empties and deletes nodes of a session. The cluster's journal can undo each change."""

    def __init__(self, session: Session, workload_of: object) -> None:
        self._session = session

    def unplaced_without(self, failed: set[str]) -> tuple[Task, ...]:
        """Return the pods that have no node after some nodes fail. The session is left unchanged."""
        with Simulator.attach(self._session).fork() as fork:
            remove_nodes(fork.world, [node for node in fork.world.nodes if node.name in failed])
            fork.settle()
            return tuple(fork.stranded)

    def cordon(self, nodes: Iterable[str], cordoned: bool = True) -> None:
        """Cordon or uncordon nodes."""
        with self._changing() as fork:
            for name in nodes:
                Cordon(name, cordoned).apply(fork.world)

    def empty(self, node: str, inspect: Inspect | None = None) -> list[Task]:
        """Evict the pods of a cordoned node that controllers recreate, and return their replacements."""
        with self._changing() as fork:
            fork.make_loop, fork.reporting = ImmediateLoop, Reporting(inspect)
            for pod in filter(is_recreated, fork.world.pods_on([node])):
                fork.world.evict_pod(pod)
            fork.settle()
            fork.explain()
        return fork.tasks

    def delete(self, nodes: Iterable[str]) -> None:
        """Delete nodes and their pods, without replacements."""
        with self._changing() as fork:
            for name in nodes:
                for pod in fork.world.pods_on([name]):
                    fork.world.delete_pod(pod)
                RemoveNode(name).apply(fork.world)

    @contextmanager
    def _changing(self) -> Iterator[Simulator]:
        with Simulator.attach(self._session).fork() as fork:
            yield fork
            fork.sync()
            fork.keep()


class RemovalProof:
    """Drains nodes in turn and deletes them. `plan` is the last drain, and `session` the cluster after it."""

    plan: DrainPlan
    session: Session

    def __init__(
        self,
        loaded: Session,
        options: SchedulingOptions,
        plan: Plan,
        survival: Survival,
        found: SimulationResult | None = None,
    ) -> None:
        self._loaded, self._options, self._plan, self._survival = loaded, options, plan, survival
        self._already_pending = {task.name for task in found.unscheduled} if found else set()

    def first_stuck(self, nodes: Sequence[str]) -> str | None:
        """Return the first node that cannot be removed, or None."""
        manifests, changes = self._plan.manifests, self._plan.changes
        plan = self.plan = drain(
            self._loaded, self._options, nodes, manifests=manifests, changes=changes, one_by_one=True
        )
        blocked = {pod.node for pod in (*plan.unmanaged, *plan.held)} | {
            task.running_on for task in plan.returning
        }
        for name, left in zip(plan.nodes, plan.left, strict=True):
            if name in blocked or any(task.name not in self._already_pending for task in left):
                return name
        remove_nodes(plan.world, [node for node in plan.world.nodes if node.name in plan.nodes])
        self.session = self._loaded.with_objects(plan.simulator.objects(), self._options)
        return nodes[-1] if any(self._survival.failures(Simulator.attach(self.session))) else None
