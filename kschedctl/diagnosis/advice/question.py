"""The user's question, in a form that the search for fixes can ask again and again.

A question is one run of a command, such as "can n3 be drained?" or "does this release pass the gate?". A command may
need several simulations to answer: a gate applies the release, and may then fail each node in turn.

- `TrialQuestion` holds the command's inputs, and the callback that evaluates a result as the command does.
- `FailedSimulation` is one simulation that has made the answer no, such as the loss of n3.
- `Failures` holds the results of such simulations with the steps of a fix so far. The generators in the `*_steps`
  modules read these results to propose the next step.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.decision import Outcome
from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.diagnosis.advice.definitions import Definitions
from kschedctl.diagnosis.advice.patch_target import PatchTarget
from kschedctl.diagnosis.advice.pod_trial import PodTrial
from kschedctl.diagnosis.causes.base import BlockCause
from kschedctl.diagnosis.causes.lost_groups import zones_without_new_nodes
from kschedctl.diagnosis.causes.pools.new_node_fixes import evacuated_group
from kschedctl.diagnosis.causes.steps.candidate import CandidateSteps
from kschedctl.diagnosis.causes.steps.candidate_fix import CandidateFix
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.diagnosis.causes.steps.suspect import Suspect
from kschedctl.diagnosis.causes.suspects.what_changed import WhatChanged
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.mismatch import Mismatch
from kschedctl.objects.reporting.proposal import Proposal
from kschedctl.objects.well_known import ZONE
from kschedctl.simulation.pods.tracked_pod import TrackedPod, pod_count
from kschedctl.simulation.session import Session
from kschedctl.simulation.stages import BlockCode, BlockReason
from kschedctl.simulation.volumes.attachments import waiting_for_volumes
from kschedctl.sources.operators.custom_workloads import PodTemplates
from kschedctl.whatif.changes.autoscaler_changes import with_autoscaler_changes
from kschedctl.whatif.changes.changes import Change, FailDomain
from kschedctl.whatif.changes.object_changes import cluster_changes, with_patches
from kschedctl.whatif.changes.utilization import ZONE_KEYS
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.whatif.growth.trial import GrowthTrial
from kschedctl.whatif.orders import Question
from kschedctl.whatif.scenarios.baseline import blocking_reasons
from kschedctl.whatif.scenarios.headroom import missing_capacity
from kschedctl.whatif.scenarios.values import PoolHeadroom
from kschedctl.whatif.simulate import SimulationResult, SimulationSpec
from kschedctl.whatif.trial_record import TrialCause, TrialRecord, causes_of_pods


class PodToFix(Struct, frozen=True):
    """A pod that stands for a blocked workload.

    Attributes:
        pod: The pod without a node.
        workload: The top of its chain of owners.
        target: The objects that define the pod, which a fix has to patch.
        pod_trial: Tests changes that may let this pod be scheduled. None if they would only work around the cause.
        own_steps: The candidate fixes that the diagnosed cause offers, which need no search.
        group_fixes: The candidates that schedule its pod group, if it has one.
        represents_identical_bare_pods: Whether the pod also stands for equivalent pods without a controller.
        disruptive_alternatives: The cause's candidates that are offered only after a milder fix.
    """

    pod: Pod
    workload: WorkloadKey
    target: PatchTarget
    pod_trial: PodTrial | None = None
    own_steps: CandidateSteps = ()
    group_fixes: Sequence[CandidateFix] | None = None
    represents_identical_bare_pods: bool = False
    disruptive_alternatives: CandidateSteps = ()

    @property
    def is_in_group(self) -> bool:
        """Whether the pod is scheduled together with a pod group."""
        return self.group_fixes is not None


def _any_pod(_: TrackedPod) -> bool:
    return True


class FailedSimulation(Struct, frozen=True):
    """A simulation that fails without a fix, and the rule that decides whether a rerun passes.

    Attributes:
        question: Runs the simulation on given inputs.
        counts: Selects the pods that must be scheduled.
        headroom: The free capacity that must be left, if that is the requirement that fails.
        unordered: The original simulation, if `question` reruns that simulation in another order of events.
        is_hypothetical: Whether the pods lack a node only under a restriction, such as no preemption.
        own_problem: Says why a result fails, if unscheduled pods alone do not decide that.
        workloads: The only workloads whose evictions must succeed. None stands for all.
        is_any_zone: Whether it stands for the loss of any one zone, which the `workloads` must survive.
    """

    question: Question
    counts: Callable[[TrackedPod], bool] = _any_pod
    headroom: PoolHeadroom | None = None
    unordered: Question | None = None
    is_hypothetical: bool = False
    own_problem: Callable[[SimulationResult], str] | None = None
    workloads: frozenset[WorkloadKey] | None = None
    is_any_zone: bool = False

    def problem(self, result: SimulationResult) -> str:
        """Say why the simulation fails. Empty if it passes."""
        if self.own_problem is not None:
            return self.own_problem(result)
        if self.headroom is not None:
            return "headroom" if missing_capacity(self.headroom, result) else ""
        if any(map(self.counts, result.unscheduled)):
            return "unscheduled pods"
        return "" if result.succeeds or result.unscheduled else result.obstacle


class FixOutcome(Struct, frozen=True):
    """What fails when a question is asked, with or without a fix. `simulations` are the parts that trials can repeat.

    `is_blocked` is set if the command also fails for a reason that no simulation shows, such as a failed check.
    """

    simulations: Sequence[FailedSimulation] = ()
    is_blocked: bool = False
    refused: Mapping[WorkloadKey, BlockReason] = {}
    """The workloads that a check refuses although the simulation gives them their pods."""
    keeps_cause: bool = False
    """Whether the failure behind `is_blocked` is still the one that the search set out to fix."""
    options: Sequence[Sequence[Steps]] = ()
    """For each failure that no simulation shows, the alternative steps that may fix it, the smallest first."""
    remaining: frozenset[WorkloadKey] = frozenset()
    """The workloads that are known to be blocked, apart from those in `simulations`."""
    depends_on_order: bool = False
    """Whether the command finds a failure in some orders of events only."""
    doubt: str = ""
    """Why the answer is uncertain, as a clause, if it depends on what is under way in the cluster."""
    causes: frozenset[TrialCause] = frozenset()
    """The causes that the command has diagnosed, if a report should say how the changes fail."""
    further_problem: Callable[[SimulationResult], str] | None = None
    """Says what else fails the main simulation in another order of events, if the command asks for more than pods."""
    is_untested: bool = False
    """Whether the budget has not allowed asking, so that nothing is known."""

    @property
    def passes(self) -> bool:
        """Whether the answer is yes."""
        return not (self.simulations or self.is_blocked)


STILL_FAILS: Final = FixOutcome(is_blocked=True)
"""The failure that was worked on is gone, but the command has another."""
NO_BETTER: Final = FixOutcome(is_blocked=True, keeps_cause=True)
NOT_ASKED: Final = FixOutcome(is_blocked=True, is_untested=True)


class TrialInputs(Struct, frozen=True):
    """The inputs of a question with a fix, as `--changes` would make them."""

    session: Session
    spec: SimulationSpec
    release: ManifestSet

    def with_changes(
        self, changes: Sequence[Change], applies: Callable[[TopLevel], bool], pod_templates: PodTemplates | None
    ) -> TrialInputs:
        """Apply each change to the manifests, the cluster or the autoscaler. See `TrialQuestion` for the rest."""
        release = with_patches(self.release, changes, pod_templates)
        spec = replace(
            self.spec,
            manifests=list(filter(applies, release.objects)),
            release=release,
            changes=[*self.spec.changes, *cluster_changes(release.objects, changes)],
        )
        return TrialInputs(with_autoscaler_changes(self.session, changes), spec, release)


class TrialQuestion(Struct, frozen=True, kw_only=True, dict=True):
    """The user's question as simulations, which cost less to repeat than the command.

    Attributes:
        session: The cluster.
        options: The scheduler options.
        spec: The user's manifests and changes.
        main: The simulation that the command runs first.
        definitions: The release and the cluster, without any fix.
        pod_templates: The pod template locations in custom resources, for reading a patched manifest.
        find_failures: Checks the result of `main` as the command does.
        blocked_pod: Returns the candidates for a pod that is unschedulable at the end of a simulation. Its last
            argument is whether trials are left to confirm them.
        proposals_of_blockers: Runs the checks on a result of `main`, and returns what each blocker proposes.
        find_failures_cycles: An estimate of the scheduling cycles of `find_failures`, for skipping a search.
        causes: The diagnosed cause of each workload that has an unschedulable pod.
        closed_nodes: The nodes that the user made unschedulable before the question.
        applies: Selects the objects of the release that are simulated.
        restorations: What undoes the changes that have blocked each workload since an earlier snapshot.
        mismatches: The comparisons that each blocked workload fails.
        rival_count: How many pending pods compete in the trials without belonging to the question.
        is_about_one_pod: Whether the command tries one pod, and says no if that needs preemption.
    """

    session: Session
    options: SchedulingOptions
    spec: SimulationSpec
    main: Question
    definitions: Definitions
    pod_templates: PodTemplates | None = None
    find_failures: Callable[[SimulationResult, TrialInputs], FixOutcome]
    blocked_pod: Callable[[SimulationResult, TrackedPod, bool], PodToFix | None] = lambda *_: None
    proposals_of_blockers: Callable[[SimulationResult, TrialInputs], Sequence[Sequence[Proposal]]] = lambda *_: ()
    find_failures_cycles: int = 0
    causes: Mapping[WorkloadKey, BlockCause] = {}
    closed_nodes: frozenset[str] = frozenset()
    applies: Callable[[TopLevel], bool] = lambda _: True
    restorations: Mapping[WorkloadKey, Sequence[Suspect]] = {}
    mismatches: Mapping[WorkloadKey, Sequence[Mismatch]] = {}
    rival_count: int = 0
    is_about_one_pod: bool = False

    @cached_property
    def misconfigured(self) -> frozenset[WorkloadKey]:
        """The workloads for which more nodes would only work around a wrong setting, or would have the same fault."""
        return frozenset(key for key, cause in self.causes.items() if cause.rules_out_more_nodes())

    @cached_property
    def what_changed(self) -> WhatChanged:
        """The finder of suspects, which are settings that have recently changed or look misspelled."""
        definitions = self.definitions
        return WhatChanged(
            self.session,
            definitions.cluster,
            definitions.release,
            definitions.base,
            self.restorations,
            self.mismatches,
            definitions.spellings,
        )


class Failures(Struct, frozen=True, dict=True):
    """The results of rerunning failed simulations with the `steps` of a fix so far. Some or all may now pass.

    `results` has one entry for each of the `simulations`, in the same order.
    """

    question: TrialQuestion
    inputs: TrialInputs
    steps: Steps
    simulations: Sequence[FailedSimulation]
    results: Sequence[SimulationResult]

    @property
    def session(self) -> Session:
        """The cluster before the question's manifests and changes."""
        return self.inputs.session

    @property
    def spec(self) -> SimulationSpec:
        """The manifests and changes, including those of the steps."""
        return self.inputs.spec

    @property
    def definitions(self) -> Definitions:
        """The release and the cluster, without any fix."""
        return self.question.definitions

    @property
    def are_misconfigured(self) -> bool:
        """Whether more nodes would only work around the wrong settings of all `workloads`."""
        return self.question.misconfigured.issuperset(self.workloads)

    @property
    def failing(self) -> list[tuple[FailedSimulation, SimulationResult]]:
        """The simulations that still fail, with their results."""
        return [
            (simulation, result)
            for simulation, result in zip(self.simulations, self.results, strict=True)
            if simulation.problem(result)
        ]

    @property
    def any_left(self) -> bool:
        """Whether any simulation still fails."""
        return bool(self.failing)

    @cached_property
    def pods(self) -> list[TrackedPod]:
        """The pods that lack a node. A lack of headroom is not about any, even if some are pending beside it."""
        failing = ((simulation, result) for simulation, result in self.failing if simulation.headroom is None)
        return [pod for simulation, result in failing for pod in result.unscheduled if simulation.counts(pod)]

    @cached_property
    def workloads(self) -> dict[WorkloadKey, tuple[SimulationResult, TrackedPod]]:
        """The first unschedulable pod of each workload, with the result that has the pod.

        The results are read backward, so the workloads that fail last come first in the dictionary.
        """
        return {
            pod.workload: (result, pod)
            for simulation, result in reversed(self.failing)
            for pod in reversed(result.unscheduled)
            if simulation.counts(pod) and pod.pending and pod.outcome is Outcome.UNSCHEDULABLE
        }

    @cached_property
    def workloads_by_cause(self) -> list[list[WorkloadKey]]:
        """The `workloads` in groups that the scheduler rejects for the same reasons, the largest group first."""
        groups = group_pairs((tuple(blocking_reasons(pod)), key) for key, (_, pod) in self.workloads.items())
        return sorted(groups.values(), key=len, reverse=True)

    @cached_property
    def blocked(self) -> frozenset[WorkloadKey]:
        """The workloads that lack pods, or whose rollout or eviction does not finish."""
        return TrialRecord(remaining=self.causes).blocked

    @cached_property
    def causes(self) -> frozenset[TrialCause]:
        """What blocks those workloads. A rollout that lacks pods is stuck only because of them."""
        causes = set(causes_of_pods(self.pods))
        for _, result in self.failing:
            stuck = {rollout.workload for rollout in result.stuck_rollouts} - {pod.workload for pod in self.pods}
            causes.update(TrialCause(key, "new", BlockCode.ROLLOUT_STUCK) for key in stuck)
            if isinstance(result, DrainSimulation):
                by_pdb = BlockCode.DISRUPTION_BUDGET
                causes.update(TrialCause(pod.workload, "deployed", by_pdb) for pod in result.pdb_blocked_pods)
                causes.update(TrialCause(pod.workload, "deployed", "returns-to-node") for pod in result.returning_pods)
            if isinstance(result, GrowthTrial):
                causes.update(TrialCause(key, "deployed", reason.code) for key, reason in result.unscaled.items())
        return frozenset(causes)

    @cached_property
    def closed_nodes(self) -> set[str]:
        """The nodes that the question drains or cordons permanently, so that no fix may rely on them."""
        result = self.results[0]
        names = set(self.question.closed_nodes)
        if type(result) is DrainSimulation:  # This excludes an upgrade, which replaces the nodes that it drains.
            names.update(result.nodes)
        names.update(node.name for move in result.api_state.pool_moves for node in move.removed)
        return names | result.api_state.cordoned_nodes

    def evacuated_group(self, group_of: Callable[[Node], str | None]) -> str | None:
        """Return the zone or pool that the `closed_nodes` vacate, if any."""
        return evacuated_group(self.session.cluster.nodes.objects, self.closed_nodes, group_of)

    @cached_property
    def closed_zones(self) -> set[str | None]:
        """The zones in which no fix may add nodes, because they have failed or the question fails or vacates them."""
        zones: set[str | None] = {
            change.value for change in self.spec.changes if isinstance(change, FailDomain) and change.key in ZONE_KEYS
        }
        zones.update(zones_without_new_nodes(self.session))
        if evacuated_zone := self.evacuated_group(lambda node: node.metadata.labels.get(ZONE)):
            zones.add(evacuated_zone)
        return zones

    def improves_on(self, earlier: Failures, step: ChangeStep) -> bool:
        """Return whether `step`, which led from the `earlier` results to these, is progress and worth keeping.

        Progress need not mean fewer pending pods. A pod that gets past a quota or a PDB may next lack a node.
        """
        if step.kind == FixKind.ROLLOUT and self._any_waits_for_volume(step.workloads):
            return False  # The rollout ends, but its new pods now compete for the volume.
        if not self.any_left:
            return True
        if step.kind == FixKind.QUOTA:
            return True  # A rollout needs more quota as it proceeds, so one raise may show no gain yet.
        if step.kind in (FixKind.PDB, FixKind.SCALE_UP):
            new_replica_needs_quota = any(pod.blocked_by_quota and step.scaled == pod.workload for pod in self.pods)
            return new_replica_needs_quota or self._blocking_pdbs < earlier._blocking_pdbs
        if step.kind == FixKind.PRIORITY:  # A further step may find room for the preempted pods.
            return self.blocked.isdisjoint(step.workloads)
        if not step.workloads:
            return self._deficit < earlier._deficit

        # A step for particular workloads must unblock all of them, and block no other.
        pending_before = {pod.workload for pod in earlier.pods}
        must_finish = step.evidence and not self.reaches_volumes(earlier, step.workloads)
        if must_finish or step.workloads.isdisjoint(pending_before):
            # `blocked` includes the rollouts that are stuck although no pod lacks a node.
            return self.blocked < earlier.blocked and self.blocked.isdisjoint(step.workloads)
        pending_now = {pod.workload for pod in self.pods}
        return pending_now < pending_before and pending_now.isdisjoint(step.workloads)

    def reaches_volumes(self, earlier: Failures, workloads: frozenset[WorkloadKey]) -> bool:
        """Return whether workloads that were unschedulable now have their nodes, and wait for a volume instead."""
        are_scheduled = workloads.isdisjoint(pod.workload for pod in self.pods)
        return are_scheduled and workloads <= earlier.workloads.keys() and self._any_waits_for_volume(workloads)

    def _any_waits_for_volume(self, workloads: frozenset[WorkloadKey]) -> bool:
        return any(
            waiting_for_volumes(result.session, (pod for pod in result.tasks if pod.workload in workloads))
            for result in self.results
        )

    @property
    def _blocking_pdbs(self) -> set[str]:
        """The names of the PDBs that block a drain, except for PDBs that only wait for a pending pod."""
        drains = (result for result in self.results if isinstance(result, DrainSimulation))
        return {pdb.pdb_name for drain in drains for pdb in drain.blocking_pdbs if not pdb.pending_pods}

    @property
    def _deficit(self) -> tuple[int, float]:
        """How far the results are from passing: the number of missing pods, and then the missing free capacity."""
        failing = self.failing
        held_back_count = sum(result.held_back for simulation, result in failing if not simulation.headroom)
        missing_headroom = sum(
            missing_capacity(simulation.headroom, result) for simulation, result in failing if simulation.headroom
        )
        return pod_count(self.pods) + held_back_count, missing_headroom
