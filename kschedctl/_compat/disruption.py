"""Released classes that tried node failures and removals, on top of forks of the simulation."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager

from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.nodes import remove_nodes
from kschedctl.simulation.scheduler.immediate import ImmediateLoop
from kschedctl.simulation.scheduler.loop import DecisionInspector, ReportingOptions
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.changes.changes import Cordon, RemoveNode
from kschedctl.whatif.disruption.drain import DrainSimulation, drain
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
from kschedctl.whatif.risks.loss_judge import fatal_failures
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec
from kschedctl.workloads.controllers import is_recreated


class Losses:
    """Fails, empties and deletes nodes of a session. The cluster's journal can undo each change."""

    def __init__(self, session: Session, workload_of: object) -> None:
        self._session = session

    def unplaced_without(self, failed: set[str]) -> tuple[TrackedPod, ...]:
        """Return the pods that have no node after some nodes fail. The session is left unchanged."""
        with Simulator.attach(self._session).fork() as fork:
            remove_nodes(fork.api_state, [node for node in fork.api_state.nodes if node.name in failed])
            fork.settle()
            return tuple(fork.newly_unscheduled)

    def cordon(self, nodes: Iterable[str], cordoned: bool = True) -> None:
        """Cordon or uncordon nodes."""
        with self._changing() as fork:
            for name in nodes:
                Cordon(name, cordoned).apply(fork.api_state)

    def empty(self, node: str, inspect: DecisionInspector | None = None) -> list[TrackedPod]:
        """Evict the pods of a cordoned node that controllers recreate, and return their replacements."""
        with self._changing() as fork:
            fork.make_loop = ImmediateLoop
            fork.reporting = ReportingOptions(inspect)
            for pod in filter(is_recreated, fork.api_state.pods_on([node])):
                fork.api_state.evict_pod(pod)
            fork.settle()
            fork.explain()
        return fork.tasks

    def delete(self, nodes: Iterable[str]) -> None:
        """Delete nodes and their pods, without replacements."""
        with self._changing() as fork:
            for name in nodes:
                for pod in fork.api_state.pods_on([name]):
                    fork.api_state.delete_pod(pod)
                RemoveNode(name).apply(fork.api_state)

    @contextmanager
    def _changing(self) -> Iterator[Simulator]:
        with Simulator.attach(self._session).fork() as fork:
            yield fork
            fork.sync()
            fork.keep()


class RemovalProof:
    """Drains nodes in turn and deletes them. `plan` is the last drain, and `session` the cluster after it."""

    plan: DrainSimulation
    session: Session

    def __init__(
        self,
        loaded: Session,
        options: SchedulingOptions,
        plan: SimulationSpec,
        survival: FailureTolerance,
        found: SimulationResult | None = None,
    ) -> None:
        self._loaded = loaded
        self._options = options
        self._plan = plan
        self._survival = survival
        self._already_pending = {task.name for task in found.unscheduled} if found else set()

    def first_stuck(self, nodes: Sequence[str]) -> str | None:
        """Return the first node that cannot be removed, or None."""
        manifests = self._plan.manifests
        changes = self._plan.changes
        plan = self.plan = drain(
            self._loaded, self._options, nodes, manifests=manifests, changes=changes, one_by_one=True
        )
        blocked = {pod.node for pod in (*plan.unmanaged_pods, *plan.pdb_blocked_pods)} | {
            task.running_on for task in plan.returning_pods
        }
        for name, left in zip(plan.nodes, plan.unscheduled_per_batch, strict=True):
            if name in blocked or any(task.name not in self._already_pending for task in left):
                return name
        remove_nodes(plan.api_state, [node for node in plan.api_state.nodes if node.name in plan.nodes])
        self.session = self._loaded.with_objects(plan.simulator.objects(), self._options)
        return nodes[-1] if any(fatal_failures(Simulator.attach(self.session), self._survival)) else None
