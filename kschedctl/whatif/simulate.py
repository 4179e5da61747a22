"""Apply manifests and changes to a cluster, run the simulation, and collect its result."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cached_property, partial

from msgspec import Struct

from kschedctl.errors import UsageError
from kschedctl.framework.configuration import SchedulerConfiguration
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import plural
from kschedctl.observer import SILENT, Observer
from kschedctl.scheduling.options import SchedulingOptions
from kschedctl.simulation.bulk.pod_limit import has_hooked_workload, most_to_make
from kschedctl.simulation.controllers.helm import install
from kschedctl.simulation.controllers.rollout import RollingUpdate
from kschedctl.simulation.controllers.workloads import WorkloadController
from kschedctl.simulation.modes import EffectsModel, RolloutMode
from kschedctl.simulation.scheduler.immediate import ImmediateLoop, SinglePassLoop
from kschedctl.simulation.scheduler.loop import Inspect, Reporting
from kschedctl.simulation.scheduler.replay import Replay, ReplayLoop
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.task import Task
from kschedctl.simulation.world import World
from kschedctl.sources.content import paused_gc
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.utilization import Utilization


class Plan(Struct, frozen=True):
    """What to simulate.

    Attributes:
        manifests: Objects to apply, in order.
        rollout: What happens to the running pods of workloads that the manifests update.
        changes: Changes to apply after the manifests, in order.
        single_pass: Try each pod once. This implies immediate effects.
        effects: How long evicted pods hold their resources.
        replay: How to replay the queue, or None to queue all pods at once.
        tells: Record the event log.
        counts: Only count the equivalent pods that exceed the pod limits of all nodes together.
        at_least: Create at least this many pods of each workload even so.
        ignore_pending: Keep pods that were already pending out of the verdict. They are still scheduled.
    """

    manifests: Sequence[TopLevel] = ()
    rollout: RolloutMode = RolloutMode.ROLLING
    changes: Sequence[Change] = ()
    single_pass: bool = False
    effects: EffectsModel = EffectsModel.IN_FLIGHT
    replay: Replay | None = None
    tells: bool = False
    counts: bool = False
    at_least: int = 0
    ignore_pending: bool = False

    @property
    def model(self) -> EffectsModel:
        """The effects model that applies."""
        return EffectsModel.IMMEDIATE if self.single_pass else self.effects


class SimulationResult:
    """A settled simulation.

    Attributes:
        simulator: The cluster at the end. Fork it to ask further questions.
        plan: What was simulated.
        tasks: Every pod that needed scheduling, in order of arrival.
        rollouts: The rollouts.
        notes: Remarks for the report.
        queue: The waiting times of a replay, if there was one.
    """

    def __init__(self, simulator: Simulator, plan: Plan, loaded: Session) -> None:
        world, loop = simulator.world, simulator.loop
        self.simulator, self.plan, self._loaded = simulator, plan, loaded
        self.session, self.world, self.effects = simulator.session, world, plan.model
        self.tasks, self.evictions, self.lost = simulator.tasks, world.evictions, world.lost
        self.passes, self.seconds, self.story = loop.passes, loop.seconds, loop.events
        self.group_messages = loop.group_messages
        workloads = [c for c in simulator.controllers if isinstance(c, WorkloadController)]
        self.rollouts = [rollout.result() for controller in workloads for rollout in controller.rollouts]
        self.notes = [*world.notes, *simulator.informer.creation.notes, *_batching_notes(loop.hints_taken)]
        self.queue = loop.queue_result if isinstance(loop, ReplayLoop) else None
        # A workload's last unscheduled pod stands for those that were only counted.
        for key, task in {task.workload: task for task in self.tasks if not task.placed}.items():
            task.counted = world.counted.get(key, 0)

    @cached_property
    def before(self) -> Utilization:
        """The utilization as loaded."""
        return Utilization.of(self._loaded.cluster)

    @cached_property
    def after(self) -> Utilization:
        """The utilization at the end."""
        return Utilization.of(self.session.cluster)

    @property
    def relevant(self) -> list[Task]:
        """The tasks that count for the verdict."""
        return (
            [t for t in self.tasks if t.placed or not t.was_pending]
            if self.plan.ignore_pending
            else self.tasks
        )

    @property
    def unscheduled(self) -> list[Task]:
        """The pods without a node that count for the verdict."""
        return [task for task in self.relevant if task.node is None]

    @property
    def pending(self) -> list[Task]:
        """The unscheduled pods that exist."""
        return [task for task in self.unscheduled if task.pending]

    @property
    def refused(self) -> list[Task]:
        """The pods that a kubelet rejects."""
        return [task for task in self.unscheduled if task.refusal is not None]

    @property
    def not_created(self) -> list[Task]:
        """The pods that a quota or another pod keeps from being created."""
        return [task for task in self.unscheduled if task.not_created]

    @property
    def possible(self) -> bool:
        """Whether every pod is scheduled and every rollout completes."""
        return not self.unscheduled and not self.stuck

    @property
    def stuck(self) -> list[RollingUpdate]:
        """The rollouts that cannot continue."""
        return [update for update in self.rollouts if update.stuck]


def simulate(
    loaded: Session,
    options: SchedulingOptions,
    plan: Plan,
    *,
    inspector: Callable[[Session], Inspect] | None = None,
    inspect_all: bool = False,
    observer: Observer = SILENT,
) -> SimulationResult:
    """Apply a plan to a copy of a cluster, and settle it.

    Args:
        loaded: The cluster. It is not modified.
        options: The scheduler options.
        plan: The manifests and changes.
        inspector: Creates the callback that inspects decisions.
        inspect_all: Inspect scheduled pods too.
        observer: Receives progress updates.

    Raises:
        UsageError: A change refers to an object that does not exist.
        InputError: An object is invalid.
    """
    simulator = start(loaded, options, plan)
    inspect = inspector(simulator.session) if inspector else None
    simulator.reporting = Reporting(inspect, inspect_all, plan.tells, observer)
    simulator.settle()
    simulator.explain()
    return SimulationResult(simulator, plan, loaded)


def start(loaded: Session, options: SchedulingOptions, plan: Plan, *, pending: bool = True) -> Simulator:
    """Apply a plan to a copy of a cluster without settling it. See `Simulator.start` for the arguments."""
    if plan.replay is not None and plan.model is EffectsModel.IMMEDIATE:
        raise UsageError(
            "a queue replay cannot have immediate effects",
            hint="Remove --effects immediate or --single-pass.",
        )
    with paused_gc():
        # Pods are not counted against the nodes' pod limits if an autoscaler may add nodes.
        configuration = None if loaded.autoscaling.enabled else loaded.scheduler.configuration
        world = changed_world(loaded.objects, plan, configuration)
        simulator = Simulator.start(world, loaded, options, pending=pending)
    if plan.replay is not None:
        simulator.make_loop = partial(ReplayLoop, plan.replay)
        if loaded.autoscaling.enabled:
            world.scale_up.assume(["In a queue replay, autoscalers act only after the last arrival"])
    elif plan.model is EffectsModel.IMMEDIATE:
        simulator.make_loop = SinglePassLoop if plan.single_pass else ImmediateLoop
    return simulator


def changed_world(
    objects: Sequence[TopLevel], plan: Plan, configuration: SchedulerConfiguration | None = None
) -> World:
    """Return the objects after a plan's manifests and changes, before any controller has reconciled them.

    `plan.counts` applies only with a `configuration`.
    """
    world = World(objects)
    # A replay is not idle until its end, so it cannot wait for hooks.
    install(world, plan.manifests, plan.rollout, phased=plan.replay is None)
    for change in plan.changes:
        change.apply(world)
    if configuration and plan.counts and plan.replay is None and (world.deployed or world.resized):
        limit = None if has_hooked_workload(world) else most_to_make(world.nodes, configuration)
        world.max_equivalent = None if limit is None else max(limit, plan.at_least)
    return world


def settled_session(found: SimulationResult) -> Session:
    """Return the cluster at the end of a simulation, as if it were loaded from a snapshot."""
    return found.session.with_objects(found.simulator.objects(), found.session.scheduler.options)


def _batching_notes(hints_taken: int) -> list[str]:
    if not hints_taken:
        return []
    return [
        f"{plural(hints_taken, 'pod')} reused the scores of an equivalent pod (OpportunisticBatching). A real "
        "scheduler does so only within 500 ms; to turn it off, use --feature-gates OpportunisticBatching=false"
    ]
