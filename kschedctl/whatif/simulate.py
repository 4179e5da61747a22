"""Apply manifests and changes to a cluster, run the simulation, and collect its result."""

from __future__ import annotations

import dataclasses
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from copy import copy
from functools import cached_property, partial
from typing import TYPE_CHECKING, Final, Self, TypeVar, cast

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.control_plane.autoscaling.settings import LoadedCluster
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.scheduler.framework.configuration import SchedulerConfiguration
from kschedctl.control_plane.workloads import Workload, WorkloadKey, workload_key
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.revisions import superseding_deployment
from kschedctl.control_plane.workloads.same_settings import has_same_settings
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.errors import UsageError
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.object_list import derived
from kschedctl.objects.pod import Pod
from kschedctl.objects.text.phrases import format_names, plural
from kschedctl.observer import SILENT, Observer
from kschedctl.simulation.background import NO_BACKGROUND, Background
from kschedctl.simulation.bulk.pod_limit import has_hooked_workload, max_pods_to_create
from kschedctl.simulation.controllers.gate_owners import GateOwners
from kschedctl.simulation.controllers.release import install_release
from kschedctl.simulation.controllers.rollout import RolloutResult
from kschedctl.simulation.controllers.stateful_set import WaitingReplicaController
from kschedctl.simulation.controllers.workloads import WorkloadController
from kschedctl.simulation.modes import EffectsModel, RolloutMode
from kschedctl.simulation.order import EventOrder
from kschedctl.simulation.pods.tracked_pod import TrackedPod
from kschedctl.simulation.recorded.departing_nodes import departing_nodes
from kschedctl.simulation.recorded.records import Records
from kschedctl.simulation.scheduler.immediate import ImmediateLoop, SinglePassLoop
from kschedctl.simulation.scheduler.loop import DecisionInspector, ReportingOptions
from kschedctl.simulation.scheduler.replay import ReplayLoop, ReplaySettings
from kschedctl.simulation.session import Session
from kschedctl.simulation.simulator import Simulator
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.simulation.volumes.attachments import blocked_by_volumes
from kschedctl.simulation.workloads.replicas import resume_controller
from kschedctl.sources.files.content import paused_gc
from kschedctl.whatif.changes.changes import Autoscale, Change, Delete, Patch, Prioritize, Scale
from kschedctl.whatif.changes.growth import Grow
from kschedctl.whatif.changes.growth_basis import measure_basis
from kschedctl.whatif.changes.growth_order import GrowthBasis
from kschedctl.whatif.changes.object_changes import AddObject, DefinitionPatch
from kschedctl.whatif.changes.phases import apply_phase, in_order, in_phases, transition_of
from kschedctl.whatif.changes.recreation import check_claims_unused, delete_before_apply, deleted_manifests
from kschedctl.whatif.changes.replace_pool import merge_replacements
from kschedctl.whatif.changes.right_size import RightSize
from kschedctl.whatif.changes.utilization import Utilization
from kschedctl.whatif.cuts import has_roomy_pools
from kschedctl.whatif.next_size import replace_growing_pods
from kschedctl.whatif.passing_work import end_passing_work

if TYPE_CHECKING:
    from kschedctl.control_plane.autoscaling.instance_types.instance_type_file import InstanceTypeFile

_POLICY_KINDS: Final = ("MutatingWebhookConfiguration", "ValidatingWebhookConfiguration")
_ADMISSION_KINDS: Final = ("ResourceQuota", "LimitRange", "Namespace", "PriorityClass", "RuntimeClass", *_POLICY_KINDS)
_OBJECT_CHANGES: Final = (AddObject, Autoscale, DefinitionPatch, Delete, Patch, Prioritize, RightSize, Scale)
_MAX_KEPT_ANSWERS: Final = 8


_T = TypeVar("_T")


class SimulationSpec(Struct, frozen=True):
    """What to simulate.

    Attributes:
        manifests: Objects to apply, in order.
        rollout: What happens to the running pods of workloads that the manifests update.
        changes: Changes to apply after the manifests, in order. See `delete_before_apply` for the exception.
        single_pass: Try each pod once. This implies immediate effects.
        effects: How long evicted pods hold their resources.
        replay: How to replay the queue, or None to queue all pods at once.
        record_events: Record the event log.
        count_excess_pods: Only count the equivalent pods that exceed the pod limits of all nodes together.
        min_pods_per_workload: Create at least this many pods of each workload even so.
        ignore_pending: Make every pod that is pending at the start background, besides those of the session.
        pruned: Manifests of the previous revision whose live objects the deploy tool deletes.
        retries_refused: Let controllers retry their refused pods even if it `spares_others`.
        order: Decides the races and random choices.
        measures_slack: Measure how close the pods come to not fitting.
        pending_of: The only workloads whose pending pods are scheduled, or None for all.
        release: The files that `manifests` are from. Admission also reads their kinds that are not simulated.
        resumed: The workloads whose controllers go on with what they have begun in the input.
        is_about_present: Whether the question is the cluster as it is, so that every pod in it has to start.
        is_about_change: Whether the question is only what the manifests and changes do.
        passing_work: The short Jobs and the CronJobs whose pods finish once all else has settled.
        replaces_growing_pods: At the end, replace the pods that would then be larger, although no rollout does so.
        deletes_failed_nodes: The user has said that the Nodes of failed machines are deleted.
    """

    manifests: Sequence[TopLevel] = ()
    rollout: RolloutMode = RolloutMode.ROLLING
    changes: Sequence[Change] = ()
    single_pass: bool = False
    effects: EffectsModel = EffectsModel.IN_FLIGHT
    replay: ReplaySettings | None = None
    record_events: bool = False
    count_excess_pods: bool = False
    min_pods_per_workload: int = 0
    ignore_pending: bool = False
    pruned: Sequence[TopLevel] = ()
    order: EventOrder = field(default_factory=EventOrder)
    measures_slack: bool = False
    retries_refused: bool = False
    pending_of: frozenset[WorkloadKey] | None = None
    release: ManifestSet | None = None
    resumed: tuple[WorkloadKey, ...] = ()
    is_about_present: bool = False
    is_about_change: bool = False
    passing_work: frozenset[WorkloadKey] = frozenset()
    replaces_growing_pods: bool = False
    deletes_failed_nodes: bool = False

    @property
    def spares_others(self) -> bool:
        """Whether the controllers of the workloads that the question leaves alone stay where the input has them."""
        return self.ignore_pending or self.is_about_change

    @property
    def model(self) -> EffectsModel:
        """The effects model that applies."""
        return EffectsModel.IMMEDIATE if self.single_pass else self.effects


class SimulationResult:
    """A settled simulation.

    Attributes:
        simulator: The cluster at the end. Fork it to run further simulations.
        spec: What was simulated.
        tasks: The pods that needed scheduling, in order of arrival, without the background pods that stay pending.
        tried_pods: The same with those. No verdict, doubt or search may rest on them, so a test lists the readers.
        size: How many pods were tried, which is what repeating the simulation costs.
        rollouts: The rollouts.
        notes: Remarks for the report.
        queue_result: The waiting times of a replay, if there was one.
    """

    def __init__(self, simulator: Simulator, spec: SimulationSpec, base_session: Session) -> None:
        api_state = simulator.api_state
        scheduling_loop = simulator.loop
        self.simulator = simulator
        self.spec = spec
        self._base_session = base_session
        self.session = simulator.session
        self.api_state = api_state
        self.effects = spec.model
        self.evictions = api_state.evictions
        self.lost_pods = api_state.lost_pods
        self.passes = scheduling_loop.passes
        self.seconds = scheduling_loop.seconds
        self.event_log = scheduling_loop.events
        self.group_messages = scheduling_loop.group_messages
        workload_controllers = [
            simulation_controller
            for simulation_controller in simulator.controllers
            if isinstance(simulation_controller, WorkloadController)
        ]
        self.rollouts = [rollout for controller in workload_controllers for rollout in controller.results()]
        self.notes = [
            *api_state.notes,
            *simulator.informer.pod_creation.notes,
            *(
                f"{pod.full_name} stays on {pod.spec.node_name}, where it has yet to start. The old pods terminate, "
                "which frees their volumes"
                for rollout in self.rollouts
                for pod in (() if rollout.old else rollout.starting_pods[:1])
                if pod.spec.claim_names
            ),
            *_batching_notes(scheduling_loop.hints_taken),
        ]
        self.queue_result = scheduling_loop.queue_result if isinstance(scheduling_loop, ReplayLoop) else None
        self.tried_pods = simulator.tasks
        # A workload's last unscheduled pod stands for those that were only counted.
        for key, tracked_pod in {pod.workload: pod for pod in self.tried_pods if not pod.placed}.items():
            tracked_pod.extra_copies = api_state.extra_copies.get(key, 0)
        self.size = len(self.tried_pods)
        self._hide(api_state.background)

    def _hide(self, background: Background) -> None:
        self._background = background
        self._derived: dict[object, object] = {}
        hidden = set(self._stays_in_background([pod for pod in self.tried_pods if not pod.placed]))
        self.tasks = [pod for pod in self.tried_pods if pod not in hidden]

    def without(self, workloads: frozenset[WorkloadKey]) -> Self:
        """Return the result that the same simulation has if more workloads are background."""
        view = copy(self)
        view._base_session = self._base_session.with_background(self._base_session.background.adding(workloads))
        view._hide(self._background.adding(workloads))
        return view

    def cached(self, derive: Callable[[SimulationResult], _T]) -> _T:
        """Return `derive(self)`, which is evaluated only once."""
        if derive not in self._derived:
            self._derived[derive] = derive(self)
        return cast("_T", self._derived[derive])

    @property
    def base_session(self) -> Session:
        """The cluster before the simulation."""
        return self._base_session

    @cached_property
    def utilization_before(self) -> Utilization:
        """The utilization as loaded."""
        return Utilization.from_cluster(self._base_session.cluster)

    @cached_property
    def utilization_after(self) -> Utilization:
        """The utilization at the end."""
        return Utilization.from_cluster(self.session.cluster)

    def ignores(self, pod: TrackedPod) -> bool:
        """Return whether the question is not about a pod, whether or not it has got a node."""
        if pod.name in self._background.awaited:
            return False
        return (self.spec.ignore_pending and pod.was_pending) or self._background.includes(pod)

    @property
    def still_awaited(self) -> list[TrackedPod]:
        """The pending pods of the input for which a plan must provide, and that have no node."""
        return [
            pod for pod in self.tasks if pod.was_pending and not pod.placed and pod.name in self._background.awaited
        ]

    def has_lost_place(self, pod: TrackedPod) -> bool:
        """Return whether a pending pod of the input gets a node only without the manifests and changes."""
        is_left = pod.was_pending and not (pod.placed or self.spec.ignore_pending)
        return is_left and pod.name in self._background.scheduled_today

    @property
    def lost_places(self) -> frozenset[str]:
        """The names of the pods for which `has_lost_place` holds."""
        return frozenset(pod.name for pod in self.tasks if self.has_lost_place(pod))

    def _stays_in_background(self, unscheduled: Sequence[TrackedPod]) -> list[TrackedPod]:
        """Return which pods without a node have no say. A stuck rollout counts with those that it had left pending."""
        stuck = {rollout.workload for rollout in self.stuck_rollouts}
        ignored = (pod for pod in unscheduled if self.ignores(pod) and pod.workload not in stuck)
        return [pod for pod in ignored if not self.has_lost_place(pod)]

    @property
    def unscheduled(self) -> list[TrackedPod]:
        """The pods without a node that count for the verdict.

        A workload's first pod stands for it, so the pods that a rollout is going to delete come last.
        """
        pods = [tracked_pod for tracked_pod in self.tasks if tracked_pod.node is None]
        return sorted(pods, key=self._is_superseded) if self.rollouts else pods

    def _is_superseded(self, pod: TrackedPod) -> bool:
        return pod.was_pending and superseding_deployment(pod.pod, self.api_state.ownership.workload) is not None

    @property
    def pending(self) -> list[TrackedPod]:
        """The unscheduled pods that exist."""
        return [tracked_pod for tracked_pod in self.unscheduled if tracked_pod.pending]

    @property
    def kubelet_rejected(self) -> list[TrackedPod]:
        """The pods that a kubelet rejects."""
        return [tracked_pod for tracked_pod in self.unscheduled if tracked_pod.kubelet_rejection is not None]

    @property
    def not_created(self) -> list[TrackedPod]:
        """The pods that a quota or another pod keeps from being created."""
        return [tracked_pod for tracked_pod in self.unscheduled if tracked_pod.not_created]

    @property
    def leaving_pods(self) -> list[Pod]:
        """The pods that the question is meant to stop, even if something holds them up."""
        return []

    @property
    def affected_workloads(self) -> list[WorkloadKey]:
        """The workloads that lack running pods, or whose rollout does not finish."""
        keys = [pod.workload for pod in self.unscheduled] + [rollout.workload for rollout in self.stuck_rollouts]
        keys += (pod.workload for pod in blocked_by_volumes(self.session, self.tasks))
        return list(dict.fromkeys(keys))

    @property
    def succeeds(self) -> bool:
        """Whether every pod is scheduled and every rollout completes."""
        return not self.unscheduled and not self.stuck_rollouts

    @property
    def is_roomy(self) -> bool:
        """Whether the pools that took pods still have much free capacity."""
        return has_roomy_pools(self.session.cluster, (task.node for task in self.tasks))

    @property
    def stuck_rollouts(self) -> list[RolloutResult]:
        """The rollouts that cannot continue."""
        return [
            rollout
            for rollout in self.rollouts
            if rollout.stuck and rollout.workload not in self._background.workloads
        ]

    @property
    def held_back(self) -> int:
        """The number of pods that are still to be replaced, which need a node once the rest proceeds."""
        return sum(max(1, rollout.old) for rollout in self.stuck_rollouts)

    @property
    def obstacle(self) -> str:
        """Why it does not succeed although every pod is scheduled."""
        return next(
            (f"the rollout of {rollout.workload} stops: {rollout.stuck}" for rollout in self.stuck_rollouts), ""
        )


def simulate(
    base_session: Session,
    options: SchedulingOptions,
    spec: SimulationSpec,
    *,
    inspector: Callable[[Session], DecisionInspector] | None = None,
    inspect_all: bool = False,
    observer: Observer = SILENT,
) -> SimulationResult:
    """Apply a plan to a copy of a cluster, and settle it.

    Args:
        base_session: The cluster. It is not modified.
        options: The scheduler options.
        spec: The manifests and changes.
        inspector: Creates the callback that inspects decisions.
        inspect_all: Inspect scheduled pods too.
        observer: Receives progress updates.

    Raises:
        UsageError: A change refers to an object that does not exist.
        InputError: An object is invalid.
    """
    simulator = start_simulator(base_session, options, spec)
    decision_inspector = inspector(simulator.session) if inspector else None
    simulator.reporting = ReportingOptions(decision_inspector, inspect_all, spec.record_events, observer)
    simulator.settle()
    simulator.explain()
    return SimulationResult(simulator, spec, base_session)


def start_simulator(
    base_session: Session, options: SchedulingOptions, spec: SimulationSpec, *, pending: bool = True
) -> Simulator:
    """Apply a plan to a copy of a cluster without settling it. See `Simulator.start` for the arguments."""
    if spec.replay is not None and spec.model is EffectsModel.IMMEDIATE:
        raise UsageError(
            "a queue replay cannot have immediate effects", hint="Remove --effects immediate or --single-pass."
        )
    with paused_gc():
        # Pods are not counted against the nodes' pod limits if an autoscaler may add nodes.
        configuration = None if base_session.autoscaling.enabled else base_session.scheduler.configuration
        api_state = build_api_state(base_session.objects, spec, configuration, session=base_session)
        if (spec.manifests or spec.changes or spec.pruned) and not spec.ignore_pending:
            api_state.background = _with_pods_scheduled_today(base_session)
        simulator = Simulator.start(api_state, base_session, options, pending=pending and spec.pending_of is None)
        if pending and spec.pending_of is not None:
            simulator.enqueue_pending(spec.pending_of)
    if spec.spares_others:  # replicas that wait for a pending pod are not part of the question either
        simulator.controllers = [
            controller for controller in simulator.controllers if not isinstance(controller, WaitingReplicaController)
        ]
    if spec.measures_slack:
        simulator.measure_slack()
    if spec.replay is not None:
        simulator.make_loop = partial(ReplayLoop, spec.replay)
        # A replay has its own events for removing gates.
        simulator.controllers = [
            controller for controller in simulator.controllers if not isinstance(controller, GateOwners)
        ]
        if base_session.autoscaling.enabled:
            api_state.scale_up.add_assumptions(["In a queue replay, autoscalers act only after the last arrival"])
    elif spec.model is EffectsModel.IMMEDIATE and api_state.stopwatch is None:
        simulator.make_loop = SinglePassLoop if spec.single_pass else ImmediateLoop
    return simulator


def _with_pods_scheduled_today(session: Session) -> Background:
    """Return a session's background with the pods that get a node if nothing changes, if the question needs them."""
    background = session.background
    if not (background.subject is not None or background.workloads or background.is_for_change):
        return background
    return replace(background, scheduled_today=pods_scheduled_today(session))


def pods_scheduled_today(session: Session) -> frozenset[str]:
    """Name the pending pods that get a node if nothing changes. All trials share that answer."""
    if not session.pending():
        return frozenset()
    autoscaling = replace(session.autoscaling, max_sizes={}, pool_limits={})  # only a change or a fix sets those
    question = (session.background, autoscaling, session.scheduler.configuration)
    known = derived(session.objects, _known_scheduled_pods)
    if (answer := next((answer for earlier, answer in known if earlier == question), None)) is None:
        options = replace(session.scheduler.options, every_failure=False, score_single=False, timings=None)
        today = start_simulator(session.with_autoscaling(autoscaling), options, SimulationSpec(is_about_change=True))
        today.settle()
        answer = frozenset(pod.name for pod in today.tasks if pod.was_pending and pod.placed)
        known.append((question, answer))
    return answer


def _known_scheduled_pods(_: Iterable[TopLevel]) -> deque[tuple[object, frozenset[str]]]:
    return deque(maxlen=_MAX_KEPT_ANSWERS)


def changed_cluster(base_session: Session, options: SchedulingOptions, spec: SimulationSpec) -> ApiState:
    """Return the cluster in which to look up the subject of a question, if the caller has no settled simulation.

    It has the nodes and workloads that the manifests and changes leave, and none that an autoscaler would add. Its
    pods are not scheduled, unless a change takes time and so has to finish.

    Raises:
        UsageError: The target of a change was not found.
    """
    if not any(map(transition_of, spec.changes)):
        return build_api_state(base_session.objects, spec, runs_in_phases=False, session=base_session)
    simulator = start_simulator(base_session, options, spec)
    simulator.settle()
    for new_node in simulator.api_state.scale_up.nodes:
        simulator.api_state.drop(new_node.node)
    return simulator.api_state


def applicable_changes(base_session: Session, spec: SimulationSpec) -> list[Change]:
    """Return the changes whose targets exist. They were written for other manifests than those of `spec`."""
    if not spec.changes:
        return []
    deletions = list(deleted_manifests(spec.manifests, spec.changes))  # these precede the manifests
    api_state = build_api_state(
        base_session.objects, replace(spec, changes=()), runs_in_phases=False, session=base_session
    )
    applicable = []
    for change in in_order(merge_replacements(spec.changes)):
        with suppress(UsageError):
            if change not in deletions:
                change.apply(api_state)
            applicable.append(change)
    return applicable


def build_api_state(
    objects: Sequence[TopLevel],
    spec: SimulationSpec,
    configuration: SchedulerConfiguration | None = None,
    *,
    runs_in_phases: bool = True,
    session: Session | None = None,
    instance_types: InstanceTypeFile | None = None,
    background: Background = NO_BACKGROUND,
) -> ApiState:
    """Return the objects after a plan's manifests and changes, before any controller has reconciled them.

    Changes that wait for an earlier one are left to `Simulator.settle`. Without `runs_in_phases`, all changes, hooks
    and sync waves start together. `spec.count_excess_pods` applies only with a `configuration`.
    The `session` supplies the snapshot's time, by which a scale-down ranks pods, and overrides the last two.
    """
    api_state = ApiState(objects)
    api_state.order = spec.order
    api_state.instance_types = instance_types
    api_state.background = background
    if session is not None:
        spec = with_growth_basis(session, spec)
        api_state.configure(session, spec.release)
        if spec.deletes_failed_nodes:
            api_state.departing_nodes = _departing_nodes(session.autoscaling.loaded)
    later_changes = delete_before_apply(api_state, spec.manifests, merge_replacements(spec.changes))
    runs_in_phases = runs_in_phases and spec.replay is None  # a replay is not idle until its end, so nothing can wait
    install_release(api_state, spec.manifests, spec.rollout, pruned=spec.pruned, runs_in_phases=runs_in_phases)
    first_phase, *later_phases = in_phases(later_changes, api_state) if runs_in_phases else [in_order(later_changes)]
    retrying_session = session if spec.retries_refused or not spec.spares_others else None
    _start_phase(first_phase, retrying_session, api_state)
    resumed = (*spec.resumed, *(session.autoscaling.loaded.unfinished if session else ()))
    for workload in filter(None, map(api_state.ownership.workload, resumed)):
        resume_controller(api_state, workload)
    check_claims_unused(api_state)
    api_state.later_phases = [partial(_start_phase, phase, retrying_session) for phase in later_phases]
    if spec.passing_work and runs_in_phases:
        api_state.later_phases.append(partial(end_passing_work, spec.passing_work))
    if spec.replaces_growing_pods and runs_in_phases:
        api_state.later_phases.append(replace_growing_pods)
    # A later phase may add nodes, so that today's pod limits say nothing.
    has_new_pods = (api_state.deployed or api_state.scaled_workloads) and not later_phases
    if configuration and spec.count_excess_pods and spec.replay is None and has_new_pods:
        limit = None if has_hooked_workload(api_state) else max_pods_to_create(api_state.nodes, configuration)
        api_state.max_equivalent_pods = None if limit is None else max(limit, spec.min_pods_per_workload)
    return api_state


def with_growth_basis(session: Session, spec: SimulationSpec) -> SimulationSpec:
    """Give each growth among the changes what it needs to round its replicas."""
    if not any(isinstance(change, Grow) for change in spec.changes):
        return spec
    changes = [measured(change, session, spec) if isinstance(change, Grow) else change for change in spec.changes]
    return replace(spec, changes=changes)


def measured(growth: Grow, session: Session, spec: SimulationSpec) -> Grow:
    """Return a growth with its basis: the cluster after the manifests and the changes of objects.

    Added and removed nodes, autoscalers and the order of events have no say. So all commands simulate the same
    replicas, and so do all trials of a plan.
    """
    if not growth.needs_basis:
        return growth
    changes = [change for change in spec.changes if isinstance(change, _OBJECT_CHANGES)]
    manifests = tuple(spec.manifests)  # a list would not equal the tuple of another caller
    before = SimulationSpec(
        manifests, spec.rollout, changes, count_excess_pods=True, ignore_pending=True, pruned=spec.pruned
    )
    question = (growth.workloads, before, session.scheduler.configuration)
    known = derived(session.objects, _known_bases)
    basis = next((basis for earlier, basis in known if earlier == question), None)
    if basis is None:
        session = session.with_autoscaling(None).with_background(NO_BACKGROUND)
        before = replace(before, release=spec.release)
        before = replace(before, changes=applicable_changes(session, before))  # one may edit an added node
        simulator = start_simulator(session, session.scheduler.options, before)
        simulator.settle()
        basis = measure_basis(simulator, growth)
        known.append((question, basis))
    return dataclasses.replace(growth, basis=basis).defined_at(growth.place)


def _known_bases(_: Iterable[TopLevel]) -> deque[tuple[object, GrowthBasis]]:
    return deque(maxlen=_MAX_KEPT_ANSWERS)


def _departing_nodes(loaded: LoadedCluster) -> frozenset[str]:
    return loaded.cached(departing_nodes, lambda: departing_nodes(Records(loaded.objects, loaded.headers)))


def _start_phase(changes: Sequence[Change], session: Session | None, api_state: ApiState) -> None:
    """Apply the changes. With the cluster's `session`, controllers also retry the pods that were refused in it."""
    apply_phase(api_state, changes)
    if session is not None:
        _retry_refused_workloads(api_state, session)


def _retry_refused_workloads(api_state: ApiState, session: Session) -> None:
    """Let controllers try again to create the pods that they lack, if admission has changed or quota is freed."""
    changed_keys = {
        WorkloadKey(kind_name, *key)
        for (kind, key), old_object in api_state.watch.objects.items()
        if (kind_name := kind.__name__) in _ADMISSION_KINDS
        and not has_same_settings(old_object, api_state.find(kind, key[1], key[0]))
    }
    freed = {pod.namespace for pod in api_state.stopped_pods.values() if pod.metadata.controller is None}
    freed.update(pod.namespace for pod, _ in api_state.removed_pods)
    freed.intersection_update(quota.namespace for quota in api_state.all(ResourceQuota))
    if not (changed_keys or freed):
        return
    from kschedctl.whatif.shortfalls import refused_workloads

    namespaces = freed.union(key.name if key.kind == "Namespace" else key.namespace for key in changed_keys)
    changes_policy = any(key.kind in _POLICY_KINDS for key in changed_keys)

    def concerns(workload: Workload) -> bool:
        spec = pod_template(workload).spec
        classes = ("PriorityClass", "", spec.priority_class_name), ("RuntimeClass", "", spec.runtime_class_name)
        return changes_policy or workload.namespace in namespaces or not changed_keys.isdisjoint(classes)

    records = Records(session.objects, session.autoscaling.loaded.headers)
    keys = list(dict.fromkeys(map(workload_key, refused_workloads(records, session, concerns))))
    if waiting := [
        str(key) for key in keys if key not in api_state.deployed and key not in api_state.scaled_workloads
    ]:
        api_state.notes.append(f"{format_names(waiting)}: refused pods are retried within about 17 minutes")
    for key in keys:
        if key not in api_state.scaled_workloads and (workload := api_state.ownership.workload(key)) is not None:
            resume_controller(api_state, workload)


def settled_session(simulation_result: SimulationResult) -> Session:
    """Return the cluster at the end of a simulation, as if it were loaded from a snapshot."""
    session = simulation_result.session
    return session.with_objects(simulation_result.simulator.objects(), session.scheduler.options)


def _batching_notes(batched_pod_count: int) -> list[str]:
    if not batched_pod_count:
        return []
    return [
        f"{plural(batched_pod_count, 'pod')} reused the scores of an equivalent pod (OpportunisticBatching). A real "
        "scheduler does so only within 500 ms; to turn it off, use --feature-gates OpportunisticBatching=false"
    ]
