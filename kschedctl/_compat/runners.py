"""The runners of `kschedctl.whatif.queue`, as views of the one simulation.

The simulation resolves owners and applies ResourceQuotas itself, so `workload_of` and `quotas` have no effect.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from datetime import UTC, datetime
from functools import partial
from operator import attrgetter

from msgspec import Struct

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.objects.pod import Pod
from kschedctl.observer import SILENT, Observer
from kschedctl.scheduler.cycle.decision import Outcome
from kschedctl.simulation.api_state import ApiState, ShutdownMode
from kschedctl.simulation.controllers.rollout import WorkloadRollout
from kschedctl.simulation.controllers.workloads import WorkloadController
from kschedctl.simulation.informer import Informer
from kschedctl.simulation.quota import QuotaLedger
from kschedctl.simulation.scheduler.immediate import ImmediateLoop, SinglePassLoop
from kschedctl.simulation.scheduler.in_flight import InFlightLoop
from kschedctl.simulation.scheduler.loop import DecisionInspector, ReportingOptions, SchedulerLoop
from kschedctl.simulation.scheduler.replay import ReplayLoop, ReplaySettings
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator, _arrival_order
from kschedctl.simulation.store import pod_key
from kschedctl.simulation.tracked_pod import Deletion, PodOrigin, PreemptedPod, TrackedPod
from kschedctl.workloads import WorkloadKey


class Runner:
    """Schedules submitted pods in a session, which it changes. Running pods are identified by their record ids."""

    quotas: object = None
    tasks = property(attrgetter("_simulator.tasks"))
    evictions = property(attrgetter("_simulator.api_state.evictions"))
    passes = property(attrgetter("_simulator.loop.passes"))
    story = property(attrgetter("_simulator.loop.events"))
    group_messages = property(attrgetter("_simulator.loop.group_messages"))
    hints_taken = property(attrgetter("_simulator.loop.hints_taken"))
    seconds = property(attrgetter("_simulator.loop.seconds"))
    _shutdown = ShutdownMode.GRACEFUL

    def __init__(
        self,
        session: Session,
        loop: Callable[[Informer, ReportingOptions], SchedulerLoop],
        reporting: ReportingOptions,
    ) -> None:
        self.session = session
        self._simulator = Simulator.attach(session)
        self._simulator.make_loop = loop
        self._simulator.reporting = reporting
        self._deletions: dict[int, Deletion] = {}

    @property
    def unplaced(self) -> list[TrackedPod]:
        """The pods without a node. Those that were not created come last."""
        return sorted((task for task in self.tasks if not task.placed), key=lambda task: bool(task.waits_for))

    def submit(self, tasks: Iterable[TrackedPod]) -> None:
        """Add pods to the queue. Those that admission rejected are only recorded."""
        world = self._simulator.api_state
        for task in tasks:
            task.key = pod_key(task.pod)
            world.tracked_pods[task] = None
            if task.record is not None:
                world._write_journaled(Pod, task.key, task.pod)
                world.tracked_by_key[task.key] = task
                world.watch.created.append(task)
                if task.record.id >= len(self.session.loaded_pods):
                    world.uncreated_pods[task.key] = False

    def settle(self) -> None:
        """Schedule until nothing changes."""
        self._simulator.settle()

    def finish(self) -> None:
        """Record why pods are pending."""
        self._simulator.explain()

    def runs(self, pod: int) -> bool:
        """Return whether a pod is bound and not terminating."""
        pods = self.session.cluster.pods
        return bool(pods.node[pod] >= 0 and not pods.terminating[pod]) and pod not in self._deletions

    def retire(self, pods: Iterable[int]) -> None:
        """Keep pods from being recreated if they are preempted."""
        records = self.session.cluster.pods.records
        self._simulator.api_state.outdated_pods.update((records[pod].namespace, records[pod].name) for pod in pods)

    def take_off(self, pod: int) -> None:
        """Delete a pod without a replacement."""
        self._delete(pod, None)

    def evict(self, pod: int) -> None:
        """Evict a pod, and let its controller replace it."""
        self._delete(pod, PodOrigin.DISPLACED)

    def withdraw(self, task: TrackedPod) -> None:
        """Delete a submitted pod without a replacement."""
        if task.record is not None:
            self.take_off(task.record.id)
        self._simulator.api_state.tracked_pods.pop(task, None)

    def successor(self, pod: int) -> TrackedPod | None:
        """Return the replacement of an evicted or preempted pod, if any."""
        deletion = self._deletions.get(pod) or next(
            (eviction.deletion for eviction in self.evictions if eviction.record.id == pod), None
        )
        return deletion.replacement if deletion else None

    def _delete(self, pod: int, origin: PodOrigin | None) -> None:
        world = self._simulator.api_state
        record = self.session.cluster.pods.records[pod]
        if (stored := world.find(Pod, record.name, record.namespace)) is not None:
            self._deletions[pod] = world.evict_pod(stored, self._shutdown, origin)
            self._simulator.informer.sync()


class ImmediateRunner(Runner):
    """A runner in which evicted pods are removed at once."""

    _shutdown = ShutdownMode.IMMEDIATE

    def __init__(
        self,
        session: Session,
        workload_of: object,
        *,
        single_pass: bool = False,
        recreate_victims: bool = True,
        inspect: DecisionInspector | None = None,
        inspect_all: bool = False,
        observer: Observer = SILENT,
    ) -> None:
        loop = SinglePassLoop if single_pass else ImmediateLoop
        super().__init__(session, loop, ReportingOptions(inspect, inspect_all, observer=observer))
        self._recreate_victims = recreate_victims

    def settle(self) -> None:
        """Schedule until nothing changes, and record why pods are pending."""
        world = self._simulator.api_state
        retiring = set(world.outdated_pods)
        if not self._recreate_victims:
            self.retire(range(len(self.session.cluster.pods.records)))
        super().settle()
        world.outdated_pods = world.outdated_pods if self._recreate_victims else retiring
        self.finish()


class InFlight(Runner):
    """A runner in which evicted pods terminate over time."""

    run = property(attrgetter("_simulator.loop._run"))
    replacements = property(attrgetter("_simulator.loop.replacements"))

    def __init__(
        self,
        session: Session,
        workload_of: object,
        *,
        inspect: DecisionInspector | None = None,
        inspect_all: bool = False,
        observer: Observer = SILENT,
        began: float | None = None,
        rested: Callable[[], object] | None = None,
        until: float | None = None,
        tells: bool = False,
    ) -> None:
        class Loop(InFlightLoop):
            def __init__(self, informer: Informer, reporting: ReportingOptions) -> None:
                super().__init__(
                    informer, reporting, None if began is None else datetime.fromtimestamp(int(began), UTC)
                )
                self._end_seconds = until

            def _on_rest(self) -> None:
                if rested is not None:
                    rested()

        super().__init__(session, Loop, ReportingOptions(inspect, inspect_all, tells, observer))


class ReplayRunner(InFlight):
    """A runner in which pods arrive at their times."""

    queue_result = property(attrgetter("_simulator.loop.queue_result"))

    def __init__(
        self,
        session: Session,
        workload_of: object,
        replay: ReplaySettings,
        *,
        inspect: DecisionInspector | None = None,
        inspect_all: bool = False,
        observer: Observer = SILENT,
        tells: bool = False,
    ) -> None:
        Runner.__init__(
            self, session, partial(ReplayLoop, replay), ReportingOptions(inspect, inspect_all, tells, observer)
        )


def run(world: ApiState, runner: Runner) -> list[WorkloadRollout]:
    """Settle a changed world with a new runner on a session of `world.objects`, and return its rollouts."""
    session = runner.session
    watch = world.watch
    simulator = Simulator(world, session)
    simulator.make_loop = runner._simulator.make_loop
    simulator.reporting = runner._simulator.reporting
    runner._simulator = simulator
    # The session was built from the changed objects, including the pods that are only requested.
    terminating = watch.terminating
    watch.objects = {}
    watch.pods = []
    watch.terminating = {}
    existing = [
        record for record in session.loaded_pods if (record.namespace, record.name) not in world.uncreated_pods
    ]
    session.quotas = QuotaLedger(session.cluster, existing)
    for pod in filter(None, map(world.pod, terminating)):
        world.evict_pod(pod)
    runner.submit(task for task in pending_tasks(session, world) if task.was_pending)
    runner.settle()
    return [
        rollout
        for controller in simulator.controllers
        if isinstance(controller, WorkloadController)
        for rollout in controller.rollouts
    ]


def pending_tasks(session: Session, world: ApiState) -> list[TrackedPod]:
    """Return a task for each pending pod of a session, oldest first."""
    tasks = []
    for record in session.pending():
        if (pod := record.pod.source) is not None and not pod.is_terminating:
            task = TrackedPod(pod, record, world.workload_of(pod), PodOrigin.PENDING)
            if (requested := world.tracked_by_key.get(pod_key(pod))) is not None:
                task.origin = requested.origin
                task.running_on = requested.running_on
            tasks.append(task)
    return sorted(tasks, key=_arrival_order)


class Created(Struct, frozen=True):
    """A pod to create, why, and the workload whose rollout it belongs to."""

    pod: Pod
    origin: PodOrigin
    batch: WorkloadKey | None = None


def enter(session: Session, world: ApiState, created: Created) -> TrackedPod:
    """Admit a pod, and return its task."""
    record = session.add_pending_candidate(created.pod)
    workload = world.workload_of(created.pod)
    if isinstance(record, AdmissionRejection):
        return TrackedPod(created.pod, None, workload, created.origin, Outcome.INVALID, message=str(record))
    return TrackedPod(created.pod, record, workload, created.origin)


def without(evictions: Sequence[PreemptedPod], task: TrackedPod) -> None:
    """Record that a rollout deleted the replacement of a preempted pod."""
    for eviction in evictions:
        if eviction.successor is task:
            eviction.deletion.origin = None
