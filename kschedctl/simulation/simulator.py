"""One simulated cluster: change its objects, settle it, and try things in forks."""

from __future__ import annotations

import gc
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from functools import cached_property
from itertools import cycle
from typing import Final

from msgspec.structs import replace

from kschedctl.cluster.start_times import NO_START, start_of
from kschedctl.errors import EndlessError
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.meta import TopLevel
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.simulation.controllers.controller import Controller
from kschedctl.simulation.controllers.node_autoscalers import NodeAutoscalers
from kschedctl.simulation.controllers.registry import CONTROLLERS, has_hook
from kschedctl.simulation.disruption_budgets import DisruptionBudgets
from kschedctl.simulation.informer import Informer
from kschedctl.simulation.pod_hooks import PodHooks
from kschedctl.simulation.quota import QuotaLedger
from kschedctl.simulation.replacement import running_pod
from kschedctl.simulation.scheduler.in_flight import InFlightLoop
from kschedctl.simulation.scheduler.loop import Reporting, SchedulerLoop
from kschedctl.simulation.session import Session
from kschedctl.simulation.task import PodOrigin, Task
from kschedctl.simulation.world import World

_MAX_ROUNDS: Final = 10_000
"""Rounds after which controllers are considered to be in a loop, in addition to two for each pod."""
_FORKS_UNTIL_COLLECTION: Final = cycle(range(127, -1, -1))


class Simulator:
    """A cluster with its controllers and its scheduler.

    Attributes:
        world: The API objects. Write changes here, then call `settle`.
        session: The scheduler and its cache, up to date after `settle` or `sync`.
        controllers: The controllers.
        make_loop: Creates the scheduler loop. Set it before the first `settle`.
        reporting: What to record for the report. Set it before the first `settle`.
    """

    def __init__(self, world: World, session: Session, controllers: list[Controller] | None = None) -> None:
        self.world, self.session = world, session
        if world.session is None:  # a fork keeps the settings of its parent
            failed, world.autoscaling = world.autoscaling.failed_domains, session.autoscaling
            world.fail_domains(failed)
        world.session = session
        self.controllers = controllers or [make() for make in CONTROLLERS]
        self.make_loop: Callable[[Informer, Reporting], SchedulerLoop] = InFlightLoop
        self.reporting = Reporting()
        self.informer = Informer(world, session)
        self.informer.creation.hooks = PodHooks(world, (c for c in self.controllers if has_hook(type(c))))
        self._node_autoscalers = NodeAutoscalers()
        self._kept = False

    @classmethod
    def start(
        cls, world: World, loaded: Session, options: SchedulingOptions, *, pending: bool = True
    ) -> Simulator:
        """Start a scheduler on the objects of a world. This is faster than delivering many changes later.

        Args:
            world: The objects of `loaded`, with any changes.
            loaded: The unchanged cluster. It is not modified.
            options: The scheduler options.
            pending: Whether to schedule the pods that are already pending.
        """
        controllers = [make() for make in CONTROLLERS]
        for controller in controllers:
            controller.reconcile(world)
        # The scheduler loop starts the grace periods, so it must first see those pods running.
        running = {key: pod for key, (pod, _) in world.watch.terminating.items()}
        session = loaded.with_objects(
            [*world.objects_except(world.requested | running), *running.values()], options
        )
        session.quotas = QuotaLedger(session.cluster, loaded.loaded_pods, loaded.quotas.objects.loaded)
        simulator = cls(world, session, controllers)
        session.autoscaling = world.autoscaling
        for write in world.watch.pods if world.all(ResourceQuota) else ():
            simulator.informer.creation.on_write(*write)
        world.watch.objects, world.watch.pods = {}, []
        if pending:
            simulator.enqueue_pending()
        return simulator

    @classmethod
    def attach(cls, session: Session) -> Simulator:
        """Wrap a session in its current state, without its pending pods. Change the result only in forks."""
        return cls(World.of_cache(session.cluster), session)

    def enqueue_pending(self) -> None:
        """Include the pods that are pending in the input, and its deferred resizes."""
        self.informer.resizing = [running_pod(r.pod, r.pod.node_name) for r in self.session.deferred_resizes]
        for record in self.session.pending():
            if record.pod.source is not None and not record.pod.is_terminating:
                self.world.enqueue(record.pod.source, record)

    @cached_property
    def loop(self) -> SchedulerLoop:
        """The scheduler loop."""
        self.world.tasks = dict.fromkeys(sorted(self.world.tasks, key=_arrival_order))
        self.world.watch.created.sort(key=_arrival_order)
        self.informer.creation.schedulable.sort(key=_arrival_order)
        self.informer.reconcilers = [controller.reconcile for controller in self.controllers]
        return self.make_loop(self.informer, self.reporting)

    @property
    def tasks(self) -> list[Task]:
        """The pods that needed scheduling, in order of arrival."""
        return list(self.world.tasks)

    @property
    def stranded(self) -> list[Task]:
        """The pods without a node that were not already pending."""
        return [task for task in self.world.tasks if task.node is None and not task.was_pending]

    def __getstate__(self) -> dict[str, object]:
        """Return the state to pickle. The copy has no scheduling queue, so it is good only for forks."""
        self._stored_unscheduled()
        informer = Informer(self.world, self.session)
        informer.resizing = self.informer.resizing
        state = {"informer": informer, "reporting": Reporting()}
        return {name: value for name, value in vars(self).items() if name != "loop"} | state

    def sync(self) -> None:
        """Let the controllers and the scheduler's cache see all changes, without scheduling anything."""
        for controller in self.controllers:
            controller.reconcile(self.world)
        self.informer.sync()

    def settle(self, *extra: Controller) -> None:
        """Run the scheduler until it is idle, let each controller act, and repeat until nothing changes.

        Raises:
            EndlessError: The cluster does not converge.
        """
        controllers, limit = [*self.controllers, *extra], _MAX_ROUNDS + 2 * len(self.session.cluster.pods)
        for _ in range(limit):
            for controller in controllers:
                controller.reconcile(self.world)
            self.world.watch.created.sort(key=_arrival_order)
            self.loop.run_until_idle()
            # Other controllers treat a pod that is pending now as stuck, so new nodes come first.
            if self.informer.creation.on_idle() or self._node_autoscalers.on_idle(self.world):
                continue
            if not sum(controller.on_idle(self.world) for controller in controllers):
                return
        raise EndlessError(f"the controllers are still changing the cluster after {limit} rounds")

    def explain(self, tasks: Iterable[Task] | None = None) -> None:
        """Record in each pending pod's task why it is unschedulable now. Pass `tasks` to explain only those."""
        stored = set(self._stored_unscheduled())
        for task in self.world.tasks if tasks is None else tasks:
            if task in stored and task.record is not None and task.key not in self.world.requested:
                self.loop.explain(task)

    def _stored_unscheduled(self) -> list[Task]:
        tasks = [task for task in self.world.task_of.values() if task.node is None]
        if (run := self.informer.run) is not None:
            for task in tasks:  # a nomination gives a pod a new record
                task.record = run.view.records.get("/".join(task.key), task.record)
        return tasks

    @contextmanager
    def fork(self) -> Iterator[Simulator]:
        """Yield a simulator for the same cluster, and undo its changes afterward unless it calls `keep`.

        The fork costs what it changes. Its history starts empty, and it sees unscheduled pods as already pending.
        Do not use this simulator while the fork is open.
        """
        self.sync()
        cluster, world = self.session.cluster, self.world.forked()
        mark, fork = cluster.mark(), Simulator(world, self.session)
        fork.make_loop, fork.informer.resizing = self.make_loop, self.informer.resizing
        for task in self._stored_unscheduled():
            in_permit = task.record is not None and cluster.pods.node[task.record.id] >= 0
            if not in_permit and (pod := world.pod(task.key)) is not None:
                world.enqueue(pod, task.record)
        try:
            yield fork
        finally:
            if fork._kept:
                self.__dict__ = {**vars(fork), "_kept": self._kept}
            else:
                cluster.undo_to(mark)
            if not next(_FORKS_UNTIL_COLLECTION):
                gc.collect(
                    0
                )  # forks hold arrays in reference cycles, and the CLI defers automatic collection

    def keep(self) -> None:
        """Make the enclosing simulator continue from this fork, with the fork's history."""
        self._kept = True

    def objects(self) -> list[TopLevel]:
        """Return the cluster as a snapshot would show it now: PVCs bound, and PDB and quota statuses up to date."""
        with self.fork() as fork:
            world = fork.world
            world.commit_claims()
            for budget in DisruptionBudgets(world).all:
                if budget.source.status.is_reported:
                    world.put(replace(budget.source, status=budget.status()))
            for quota in world.all(ResourceQuota):
                used = {name: str(amount) for name, amount in self.session.quotas.used(quota).items()}
                world.put(replace(quota, status=replace(quota.status, used={**quota.status.used, **used})))
            return world.objects_except(world.requested)


def _arrival_order(task: Task) -> tuple[int, int, str]:
    """Order DaemonSet pods of new nodes first, then replacement and pending pods by age, then new pods."""
    if task.origin in (PodOrigin.DAEMON, PodOrigin.NEW):
        return 0 if task.origin is PodOrigin.DAEMON else 2, 0, ""
    created = start_of(task.pod.metadata.creation_timestamp)
    return 1, -1 if created == NO_START else created, task.name
