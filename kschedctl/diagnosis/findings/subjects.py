"""What checks look at.

A command describes what it did with one subject. That subject lists its parts, so that a check on new pods, for
example, runs in every command that creates any.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, TypeVar, cast

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.rejection import AdmissionRejection, RuleViolation
from kschedctl.control_plane.apiserver.release_requests import ReleaseAdmission
from kschedctl.control_plane.apiserver.request import AdmissionResponse
from kschedctl.control_plane.scheduler.cache.mutation.existing_pods import root_owner
from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_static_pod
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.findings.required_kinds import Effects
from kschedctl.diagnosis.findings.unread_kinds import (
    Gaps,
    NodeResult,
    pods_that_need_nodes,
    unevaluated_pods,
    why_rejected,
    why_unschedulable,
)
from kschedctl.objects.core import Namespace
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.references import ObjectNames
from kschedctl.objects.storage import StorageClass
from kschedctl.simulation.handwritten import Omissions
from kschedctl.simulation.pods.replacement import is_guessed, rebuild_from_template, replacement_pod, running_pod
from kschedctl.sources.snapshots.missing_kinds import NODES_FORBIDDEN, are_nodes_forbidden
from kschedctl.sources.snapshots.snapshot import NAMESPACE_ONLY
from kschedctl.whatif.risks.effects import RiskEffect

if TYPE_CHECKING:
    from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
    from kschedctl.control_plane.scheduler.cycle.decision import Decision
    from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
    from kschedctl.control_plane.scheduler.framework.configuration import SchedulerConfiguration
    from kschedctl.control_plane.workloads import Workload, WorkloadKey
    from kschedctl.diagnosis.advice.fix import Fix
    from kschedctl.objects.meta import TopLevel
    from kschedctl.simulation.pods.tracked_pod import TrackedPod
    from kschedctl.simulation.session import Session
    from kschedctl.simulation.simulator import Simulator
    from kschedctl.simulation.state.api_state import ApiState
    from kschedctl.sources.snapshots.snapshot import Header
    from kschedctl.sources.validation.unknown_fields import UnknownField
    from kschedctl.whatif.changes.changes import Change
    from kschedctl.whatif.cuts import Cut
    from kschedctl.whatif.disruption.drain import DrainSimulation
    from kschedctl.whatif.disruption.upgrade import UpgradeSimulation
    from kschedctl.whatif.evaluation.candidates import PodCandidates
    from kschedctl.whatif.node_planning.replacement_check import ReplacementCheck
    from kschedctl.whatif.orders import OrderComparison
    from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
    from kschedctl.whatif.scale_up.outcome import ScaleUpOutcome
    from kschedctl.whatif.scenarios.change_reach import ChangeReach
    from kschedctl.whatif.scenarios.check_results import ExpectationResult, LossChange
    from kschedctl.whatif.scenarios.scenario import DrainableExpectation, Expectations
    from kschedctl.whatif.simulate import SimulationResult

T = TypeVar("T")
NO_NODES = "the input has no Nodes"


class Subject(Struct, frozen=True, dict=True, eq=False):
    """Base class of what checks look at."""

    def parts(self) -> Iterable[Subject]:
        """Yield the subjects that this one includes. Each is checked before the next is requested."""
        return ()

    @property
    def has_notes(self) -> bool:
        """Whether its notes are worth reporting."""
        return True

    def cached(self, compute: Callable[[Any], T]) -> T:
        """Return `compute(self)`, which is evaluated only once."""
        if compute not in self._cached_results:
            self._cached_results[compute] = compute(self)
        return cast("T", self._cached_results[compute])

    @cached_property
    def _cached_results(self) -> dict[object, object]:
        return {}


class ClusterInput(Subject, frozen=True, kw_only=True):
    """The cluster as it was loaded, and the scheduler that is assumed for it.

    Attributes:
        session: The scheduler's cache of the cluster.
        objects: All loaded objects.
        scheduler: Profiles, version and feature gates.
        options: The choices that kube-scheduler leaves open.
        headers: The origin of the inputs and what they are known to lack.
        absent: Kinds with no objects in plain files, which cannot say whether the cluster has any.
        gaps: Kinds that could not be read.
        unstored: Kinds that the release which wrote the snapshot did not store.
        skipped_directories: Subdirectories that hold manifests but were not read.
        inferred_gates: Feature gates inferred from the objects, each with its evidence.
        kubelet_version: The newest kubelet's version, if it stands in for that of the control plane.
        has_version: Whether the user or the input gave the Kubernetes version.
        calls_extenders: Whether extenders are called.
        omissions: What handwritten objects leave out, and what was filled in.
        is_handwritten: Whether the input shows no trace of a real cluster, so that nothing can be exported.
    """

    session: Session
    objects: Sequence[TopLevel]
    scheduler: SchedulerConfiguration
    options: SchedulingOptions
    headers: Sequence[Header] = ()
    absent: Collection[type[TopLevel]] = ()
    gaps: Gaps = {}
    unstored: Collection[type[TopLevel]] = ()
    skipped_directories: Sequence[str] = ()
    inferred_gates: Mapping[str, str] = {}
    kubelet_version: str | None = None
    has_version: bool = True
    calls_extenders: bool = False
    omissions: Omissions = Omissions()
    is_handwritten: bool = False

    def lacks_nodes(self, session: Session) -> bool:
        """Return whether the Nodes were not collected, and neither a change nor an autoscaler supplies any."""
        if self.forbids_nodes:  # the cluster's own nodes may take a pod that the added ones reject
            return True
        return Node in self.absent and not session.cluster.nodes.count and not session.has_autoscaler

    @property
    def why_no_nodes(self) -> str:
        """The clause that says why it `lacks_nodes`."""
        return NODES_FORBIDDEN if self.forbids_nodes else NO_NODES

    @cached_property
    def forbids_nodes(self) -> bool:
        """Whether the cluster has Nodes that the user may not list, and no file supplies them."""
        return are_nodes_forbidden(self.headers) and Node not in map(type, self.session.autoscaling.loaded.objects)

    @property
    def is_partial(self) -> bool:
        """Whether it lacks the Nodes or the pods of some namespaces, so that free capacity is unknown."""
        notes = (note for header in self.headers for note in header.notes)
        return self.lacks_nodes(self.session) or any(note.code == NAMESPACE_ONLY for note in notes)

    def has_namespace(self, namespace: str | None) -> bool:
        """Return whether a namespace was read. A live read records the names in it even if it has no pods."""
        return any(type(obj) in (Pod, ObjectNames) and obj.namespace == namespace for obj in self.objects)


class AppliedObjects(Subject, frozen=True):
    """Manifests as a whole. `candidates` is set if only one pod of each workload is evaluated.

    `recreated` are the manifests whose live objects are deleted first, and `pruned` those of the base revision.
    `prepared` are the objects of the cluster that are changed ahead of them.
    """

    cluster: ClusterInput
    release: ManifestSet
    candidates: PodCandidates | None = None
    recreated: Sequence[TopLevel] = ()
    pruned: Sequence[TopLevel] = ()
    prepared: Sequence[TopLevel] = ()

    @property
    def has_only_skipped_pods(self) -> bool:
        """Whether any pods of the release would come from objects that were skipped."""
        release = self.release
        return bool(release.skipped_counts) and not (release.pods_and_workloads or release.restarted)

    @cached_property
    def objections(self) -> list[AdmissionResponse]:
        """The answers to the deploy tool's requests that admission refuses, or may."""
        if not (
            self.release.objects
            or self.release.skipped_objects
            or self.release.base_objects
            or self.pruned
            or self.candidates
        ):
            return []
        inputs = self.cluster.session.admission_inputs.with_release(self.release)
        admission = ReleaseAdmission(inputs, self.recreated, updates_pods=self.candidates is None)
        return admission.objections(
            self.candidates.generated_objects if self.candidates else (), self.pruned, self.prepared
        )


class AppliedWorkloads(Subject, frozen=True):
    """The pods and workloads of the manifests that a result is about.

    Attributes:
        manifests: The manifests that they are part of.
        workloads: The pods and workloads.
        unknown_fields: The unknown fields that could affect them.
    """

    manifests: AppliedObjects
    workloads: Sequence[Pod | Workload]
    unknown_fields: Sequence[UnknownField]


class AppliedRelease(Subject, frozen=True):
    """Manifests with all their workloads."""

    cluster: ClusterInput
    release: ManifestSet
    recreated: Sequence[TopLevel] = ()
    pruned: Sequence[TopLevel] = ()
    prepared: Sequence[TopLevel] = ()

    def parts(self) -> Iterator[Subject]:
        """See `Subject.parts`."""
        manifests = AppliedObjects(
            self.cluster, self.release, recreated=self.recreated, pruned=self.pruned, prepared=self.prepared
        )
        yield manifests
        workloads = [
            api_object for api_object in self.release.objects if isinstance(api_object, (Pod, *WORKLOAD_TYPES))
        ]
        yield AppliedWorkloads(manifests, workloads, self.release.unknown_fields)


class CreatedPods(Subject, frozen=True):
    """Pods that were created or scheduled.

    Attributes:
        cluster: The cluster as it was loaded.
        session: The cluster that holds the pods.
        pods: The admitted pods.
        effects: What else happened, which determines the kinds that matter.
        rejected: The pods that admission found invalid.
        unevaluated: For each pod whose result depends on kinds that could not be read, the cause.
        manifests: The applied objects.
        simulator: The simulation that scheduled all replicas, if there was one.
        with_groups: Whether pod groups were scheduled as units.
        with_resizes: Whether the result includes the preemptions of deferred resizes.
        is_trial: Whether the pods belong to a trial that the report does not show.
        refused: The pods that got no further than admission, with what it has found.
        chosen_node: The node of a pod that was evaluated alone, and so is not bound to it.
        is_filled: Whether a capacity count has bound the pods, without a simulation.
    """

    cluster: ClusterInput
    session: Session
    pods: Sequence[PodRecord]
    effects: Effects = Effects()
    rejected: Sequence[Pod] = ()
    unevaluated: Mapping[str, str] = {}
    manifests: Sequence[TopLevel] = ()
    simulator: Simulator | None = None
    with_groups: bool = False
    with_resizes: bool = False
    is_trial: bool = False
    refused: Sequence[tuple[Pod, tuple[RuleViolation, ...]]] = ()
    chosen_node: str | None = None
    is_filled: bool = False

    @property
    def has_notes(self) -> bool:
        """See `Subject.has_notes`."""
        return not self.is_trial

    def workload_of(self, pod: AdmittedPod) -> WorkloadKey:
        """Return the topmost owner of one of the pods."""
        if self.simulator is not None and pod.source is not None:
            return self.simulator.api_state.workload_of(pod.source)
        return root_owner(pod.source or pod, self.session.cluster.objects)


class SinglePod(Subject, frozen=True):
    """A pod that was evaluated alone. The cluster must not have changed since.

    Attributes:
        cluster: The cluster that it was evaluated in.
        pod: The pod from a manifest, or the one in the cluster.
        result: The scheduler's decision, or the API server's rejection.
        node_results: Returns the filter results of each node.
        victims: Every pod that it preempts, directly or not. None if preemption is not the question.
        with_groups: Whether it was evaluated together with its pod group.
        is_resize: Whether its deferred resize was evaluated.
        may_replace_pods: Whether it comes from a manifest that updates a running workload.
    """

    cluster: ClusterInput
    pod: Pod | PodRecord
    result: Decision | AdmissionRejection
    node_results: Callable[[Decision], Iterable[NodeResult]]
    victims: Sequence[PodRecord] | None = None
    with_groups: bool = False
    is_resize: bool = False
    may_replace_pods: bool = False

    @property
    def decision(self) -> Decision | None:
        """The scheduler's decision, unless the pod was rejected."""
        return None if isinstance(self.result, AdmissionRejection) else self.result

    def parts(self) -> Iterator[Subject]:
        """See `Subject.parts`."""
        cluster = self.cluster
        decision = self.decision
        cause = None
        source = self.pod if isinstance(self.pod, Pod) else self.pod.pod.source
        rejected_pods = [source] if decision is None and source is not None else []
        if cluster.gaps and rejected_pods:
            cause = why_rejected(cluster.gaps, rejected_pods[0])
        elif cluster.gaps and decision is not None and decision.outcome is Outcome.UNSCHEDULABLE:
            cause = why_unschedulable(
                cluster.gaps, cluster.session, [decision.pod], lambda: self.node_results(decision)
            )
        yield CreatedPods(
            cluster,
            cluster.session,
            [] if decision is None else [decision.pod],
            Effects(
                preempts=bool(self.victims or (decision and decision.preemption and decision.preemption.candidates))
            ),
            rejected_pods,
            {self.pod.full_name: cause} if cause else {},
            with_groups=self.with_groups,
            with_resizes=self.is_resize,
            chosen_node=None if decision is None else _chosen_node(decision),
            refused=[
                (pod, self.result.violations) for pod in rejected_pods if isinstance(self.result, AdmissionRejection)
            ],
        )


def _chosen_node(decision: Decision) -> str | None:
    row = decision.preemption.nominated if decision.preemption else None
    return decision.selected_node if row is None else decision.node_names[row]


class SettledCluster(Subject, frozen=True):
    """The end of a simulation.

    Attributes:
        cluster: The cluster as it was loaded.
        result: The simulation.
        release: The manifests that it applied.
        further: What the command does in addition to applying manifests and changes.
        is_preparation: Whether it only prepares the cluster in which other pods are evaluated.
        known_replacement: The trials of its pool replacements, if a plan has already run them.
        is_requested_change: Whether the user has asked for manifests or changes, and so whether their pods run.
    """

    cluster: ClusterInput
    result: SimulationResult
    release: ManifestSet | None = None
    further: Effects = Effects()
    is_preparation: bool = False
    known_replacement: ReplacementCheck | None = None
    is_requested_change: bool = False

    @cached_property
    def unevaluated(self) -> Mapping[str, str]:
        """For each pending pod that makes the answer unknown instead of no, the cause."""
        causes = {task.name: f"{task.workload} decides what is recreated" for task in self.guessed}
        if self.replacement is not None and self.replacement.fits_only_if_larger:
            displaced = self.result.simulator.newly_unscheduled
            causes |= {task.name: "the size of the new nodes is an estimate" for task in displaced}
        return causes | self._unreadable

    @cached_property
    def replacement(self) -> ReplacementCheck | None:
        """The further trials that the replacement of a pool needs, if there is one."""
        if not self.result.api_state.pool_moves:
            return None
        from kschedctl.whatif.node_planning.replacement_check import ReplacementCheck

        return self.known_replacement or ReplacementCheck.of(self.result)

    @cached_property
    def guessed(self) -> list[TrackedPod]:
        """The pending pods that stand for whatever an operator recreates."""
        store = self.result.api_state
        tasks = () if self.is_preparation else self.result.unscheduled
        return [task for task in tasks if task.pending and is_guessed(task, store, store.original)]

    @cached_property
    def _unreadable(self) -> dict[str, str]:
        tracked_pods = () if self.is_preparation else self.result.unscheduled
        causes = unevaluated_pods(self.cluster.gaps, self.result.session, tracked_pods)
        plans_from_scratch = self.further.new_nodes and not self.cluster.forbids_nodes
        if self.cluster.lacks_nodes(self.result.session) and not plans_from_scratch:
            stalled = (rollout.workload for rollout in self.result.stuck_rollouts)
            causes |= {pod.name: self.cluster.why_no_nodes for pod in pods_that_need_nodes(tracked_pods, stalled)}
        return causes

    def parts(self) -> Iterator[Subject]:
        """See `Subject.parts`."""
        result = self.result
        spec = self.result.spec
        extra_scope = self.further
        if self.release is not None:
            prepared = prepared_for_release(result.api_state) if spec.changes else []
            yield AppliedRelease(self.cluster, self.release, result.api_state.recreated, spec.pruned, prepared)
        from kschedctl.whatif.changes.changes import DrainNodes, EvictPod, FailDomain, RemoveNode
        from kschedctl.whatif.disruption.drain import DrainSimulation

        removes_nodes = any(isinstance(change, DrainNodes | FailDomain | RemoveNode) for change in spec.changes)
        evicts = any(isinstance(change, DrainNodes | EvictPod) for change in spec.changes)
        moves = result.api_state.pool_moves
        drains_pool = any(move.removed for move in moves)
        removes_nodes |= drains_pool
        # An export may have left the PDBs out. A handwritten cluster has those that its author wants.
        evicts_from_export = result.api_state.has_requested_evictions and not all(
            node.metadata.is_handwritten for node in result.api_state.loaded.nodes
        )
        drains = any(isinstance(change, DrainNodes | RemoveNode) for change in spec.changes)
        drains |= isinstance(result, DrainSimulation)
        if (drains or drains_pool) and not extra_scope.shrinks:  # a plan passes all its rounds together
            yield MovedPods([result])
        is_resizing = bool(result.simulator.informer.resizing_pods)
        yield CreatedPods(
            self.cluster,
            result.session,
            [task.record for task in result.tasks if task.record is not None],
            Effects(
                preempts=bool(result.evictions),
                drains=extra_scope.drains or drains_pool or evicts_from_export,
                new_nodes=extra_scope.new_nodes
                or adds_nodes(spec.changes)
                or any(move.changes_type for move in moves),
                changes=extra_scope.changes or bool(spec.manifests or spec.changes),
                evicts=evicts,
                empties_nodes=not self.is_preparation and (removes_nodes or isinstance(self.result, DrainSimulation)),
            ),
            [task.pod for task in result.tasks if task.outcome is Outcome.INVALID],
            self._unreadable,
            spec.manifests,
            result.simulator,
            with_groups=result.group_messages is not None,
            with_resizes=self.is_preparation or is_resizing or not result.session.deferred_resizes,
            refused=_refused_pods(result.tasks),
        )


def prepared_for_release(changed: ApiState) -> list[TopLevel]:
    """Return what changes provide for a release, and so before it: new Namespaces and expandable classes."""
    namespaces = [
        namespace for namespace in changed.all(Namespace) if not changed.loaded.find(Namespace, namespace.name)
    ]
    classes = [storage_class for storage_class in changed.all(StorageClass) if storage_class.allow_volume_expansion]
    return [*namespaces, *classes]


def _refused_pods(tasks: Iterable[TrackedPod]) -> list[tuple[Pod, tuple[RuleViolation, ...]]]:
    return [(task.pod, task.violations) for task in tasks if task.record is None and task.violations]


class ChangesBeforeCount(Subject, frozen=True):
    """The changes after which `capacity` counts more pods of the `counted` workloads."""

    settled: SettledCluster
    counted: Collection[WorkloadKey]


class DrainedNodes(Subject, frozen=True):
    """The end of a drain or an upgrade, with the `--timeout` of kubectl."""

    result: DrainSimulation
    timeout: float | None = None


class MovedPods(Subject, frozen=True):
    """Simulations that drain or remove nodes, of which each starts where the one before has ended."""

    results: Sequence[SimulationResult]


class RepeatedQuestion(Subject, frozen=True):
    """What asking a question again under other assumptions has shown.

    Attributes:
        comparison: The orders of events, if they disagree.
        fix: A change with which all of them pass, if one was found.
        problem_if_unreachable: Why it fails if failed nodes stay unreachable, although the user chose no fail mode.
        changes: The changes of `fix`.
        cuts: The orders that a pass was not repeated in.
        is_shared: Whether the orders disagree as much without the change that is judged.
        loss_change: A loss that fails on both sides, and that the change makes worse in some orders.
    """

    comparison: OrderComparison | None = None
    fix: str = ""
    problem_if_unreachable: str = ""
    changes: Fix | None = None
    cuts: Sequence[Cut] = ()
    is_shared: bool = False
    loss_change: LossChange | None = None


class UpgradedPools(Subject, frozen=True):
    """The end of a node pool upgrade."""

    result: UpgradeSimulation


class PlannedNodes(Subject, frozen=True):
    """A simulation with the nodes that a search added."""

    cluster: ClusterInput
    result: SimulationResult

    def parts(self) -> Iterator[Subject]:
        """See `Subject.parts`."""
        scope = Effects(new_nodes=adds_nodes(self.result.spec.changes))
        yield CreatedPods(self.cluster, self.result.session, (), scope, with_resizes=True, is_trial=True)


class Disruptions(Subject, frozen=True):
    """The node failures and drains that are tried after a simulation. `is_survived` is set if all failures were.

    If `restarted` is set, only those workloads matter, and all their pods are replaced, those of DaemonSets too.
    """

    cluster: ClusterInput
    result: SimulationResult
    survival: FailureTolerance
    drains: Sequence[DrainableExpectation] = ()
    is_survived: bool = False
    restarted: Collection[WorkloadKey] | None = None
    unjudged: Mapping[WorkloadKey, Pod] = {}
    """A pod of each workload that got no result, because a scheduling gate or another scheduler decides."""
    objections: Sequence[AdmissionResponse] = ()
    """What admission said to requests of trials other than `drains`."""
    fail_on: RiskEffect = RiskEffect.BLOCKS_MAINTENANCE
    """The mildest effect that fails the question. An assumption with a milder one is only a note."""
    passed_drains: DrainableExpectation | None = None
    """Those of `drains` that are plain drains, unless one is known to fail."""
    excused: Collection[WorkloadKey] = ()
    """The workloads whose risks in a node failure are accepted."""
    upgrade: DrainableExpectation | None = None
    """The one of `drains` that stands for an upgrade."""
    harmless_assumptions: Collection[str] = ()
    """The assumptions about autoscalers that cannot hide an effect as bad as `fail_on`."""
    leaves_pods_pending: bool = False
    """Whether a trial is known to leave a pod without a node."""
    reach: ChangeReach | None = None
    """Set if only what a change makes worse counts."""

    @property
    def may_add_nodes(self) -> bool:
        """Whether a trial counts the nodes that autoscalers add."""
        settings = self.result.session.autoscaling
        return (self.survival.is_required and settings.covers_losses) or (bool(self.drains) and settings.enabled)

    def nodes_of(self, drain: DrainableExpectation) -> list[Node]:
        """Return the nodes of one of `drains`. An upgrade empties all its nodes, including those that were added."""
        from kschedctl.whatif.changes.targets import find_nodes_to_drain

        skips_added_nodes = drain.together and drain is not self.upgrade
        return find_nodes_to_drain(self.result.api_state, drain.nodes, together=skips_added_nodes)

    @cached_property
    def drained_nodes(self) -> list[Node]:
        """The nodes of `drains`."""
        return list({node.name: node for drain in self.drains for node in self.nodes_of(drain)}.values())

    @cached_property
    def displaced(self) -> list[PodRecord]:
        """The pods that one of the disruptions would have to move."""
        return [record for record in self._affected_pods if not is_daemon_set_pod(record.pod)]

    @cached_property
    def _affected_pods(self) -> list[PodRecord]:
        api_state = self.result.api_state
        cluster = self.result.session.cluster
        nodes = api_state.nodes if self.survival.is_required else self.drained_nodes
        rows = (cluster.nodes.row_of[node.name] for node in nodes)
        bound_pods = (cluster.pods.records[pod_id] for row in rows for pod_id in cluster.usage.pods[row])
        ending = {each.name for each in api_state.all(Namespace) if each.metadata.deletion_timestamp}
        pods = [
            record
            for record in bound_pods
            if not (record.pod.is_terminating or is_static_pod(record.pod) or record.namespace in ending)
        ]
        if self.restarted is None:
            return pods
        return [
            record
            for record in pods
            if record.pod.source and api_state.workload_of(record.pod.source) in self.restarted
        ]

    def parts(self) -> Iterator[Subject]:
        """Yield one replacement for each kind of displaced pod."""
        if not (self.survival.is_required or self.drains):
            return
        session = self.result.session
        records = self.displaced if self.restarted is None else self._affected_pods
        samples = {record.pod_class.index: record.pod for record in records if record.pod_class.controller}
        with session.cluster.fork():
            pods = []
            refused = []
            for sample in samples.values():
                copied = replacement_pod(running_pod(sample, sample.node_name))
                rebuilt = rebuild_from_template(self.result.api_state, self.result.api_state.loaded, copied)
                admitted = session.admit(rebuilt or copied, existing=rebuilt is None)
                if isinstance(admitted, AdmissionRejection):
                    refused.append((copied, admitted.violations))
                else:
                    pods.append(session.cluster.add_pod(admitted))
            scope = Effects(changes=True, empties_nodes=True)
            yield CreatedPods(
                self.cluster,
                session,
                pods,
                scope,
                with_groups=True,
                with_resizes=True,
                is_trial=True,
                refused=refused,
            )


class CheckedScenario(Subject, frozen=True):
    """A scenario's expectations and their results.

    `unused_paths` are manifests that no scenario applied, and `base_error` is why the base revision was ignored.
    `reach` is set if only what the change makes worse counts.
    """

    cluster: ClusterInput
    result: SimulationResult
    expectations: Expectations
    outcomes: Sequence[ExpectationResult]
    unused_paths: Sequence[str] = ()
    base_error: str = ""
    reach: ChangeReach | None = None

    def parts(self) -> Iterator[Subject]:
        """See `Subject.parts`."""
        from kschedctl.whatif.risks.failure_tolerance import FailureTolerance
        from kschedctl.whatif.scenarios.scenario import DrainableExpectation

        expected = self.expectations
        for outcome in self.outcomes:
            if outcome.upgrade is not None:
                yield UpgradedPools(upgrade := outcome.upgrade)
                # `Disruptions` covers the evicted pods, but new nodes also need new DaemonSet pods.
                with upgrade.session.cluster.fork():  # their records ended with the fork of the upgrade
                    pods = [
                        upgrade.session.cluster.add_pod(replace(task.record.pod, node_name=""))
                        for task in upgrade.tasks
                        if task.record and is_daemon_set_pod(task.pod)
                    ]
                    yield CreatedPods(
                        self.cluster,
                        upgrade.session,
                        pods,
                        with_groups=True,
                        with_resizes=True,
                        is_trial=True,
                        refused=_refused_pods(task for task in upgrade.tasks if is_daemon_set_pod(task.pod)),
                    )
            if outcome.with_new_nodes is not None:
                yield PlannedNodes(self.cluster, outcome.with_new_nodes)
            if outcome.grown is not None:
                effects = Effects(changes=True)
                yield SettledCluster(self.cluster, outcome.grown, further=effects, is_requested_change=True)
        upgraded = DrainableExpectation(expected.upgradable.nodes, together=True) if expected.upgradable else None
        drains = [drain for drain in (expected.drainable, upgraded) if drain]
        failure_tolerance = FailureTolerance(
            expected.survives_nodes,
            expected.survives_zones,
            expected.fail_mode,
            expected.is_fail_mode_assumed,
            except_pinned=expected.except_pinned,
        )
        is_survived = not any(outcome.findings or outcome.is_relative for outcome in self.outcomes)
        is_drainable = all(outcome.passed for outcome in self.outcomes if outcome.rule == "drainable")
        passed_drains = expected.drainable if is_drainable else None
        yield Disruptions(
            self.cluster,
            self.result,
            failure_tolerance,
            drains,
            is_survived,
            passed_drains=passed_drains,
            upgrade=upgraded,
            reach=self.reach,
        )


class NodeAutoscaling(Subject, frozen=True):
    """What became of the cluster's node autoscalers.

    Attributes:
        session: The cluster.
        outcome: What they did, or None if they did not run.
        counted: Whether the verdict relies on their nodes.
        skipped: Why they did not run.
        ignored: Why the command ignores `--autoscale`.
    """

    session: Session
    outcome: ScaleUpOutcome | None = None
    counted: bool = False
    skipped: str = ""
    ignored: str = ""


def adds_nodes(changes: Sequence[Change]) -> bool:
    """Return whether a change adds nodes from a template. A copied node inherits its CSI drivers and devices."""
    from kschedctl.whatif.changes.changes import AddNode

    return any(isinstance(change, AddNode) and not change.like for change in changes)
