"""Check that a fix which works for one pod also works for the pod's whole workload.

The trial for one pod runs a single scheduling cycle (the one-pod test), and may find that "add 1 node" gets a pod of
shop/web scheduled. But shop/web may have ten pending replicas, or a rollout that gets stuck halfway. So a trial
repeats the user's whole simulation with the candidate fix. The candidate is then kept, extended (to "add 3 nodes"), or
dropped.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import cache, cached_property
from math import ceil
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES, WorkloadKey, replica_count
from kschedctl.control_plane.workloads.deployment import resolve_fenceposts
from kschedctl.control_plane.workloads.merge.stored_object import with_live_state
from kschedctl.diagnosis.advice.harms import judged
from kschedctl.diagnosis.advice.losses import added_losses
from kschedctl.diagnosis.advice.question import FailedSimulation, PodToFix
from kschedctl.diagnosis.advice.sampled_cuts import cuts_below_usage
from kschedctl.diagnosis.advice.trials import Trials
from kschedctl.diagnosis.advice.workload_changes import change_step
from kschedctl.diagnosis.causes.changes.rollouts import without_surge
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps, pod_patches
from kschedctl.diagnosis.causes.steps.candidate_fix import CandidateFix, Verification, placed_on
from kschedctl.diagnosis.causes.steps.edits import ObjectPatch
from kschedctl.diagnosis.causes.steps.kinds import HOST_PORT_MOVES, FixKind, Risk
from kschedctl.diagnosis.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.apps import Deployment, Job
from kschedctl.objects.pods.pod_requests import host_ports
from kschedctl.simulation.pods.tracked_pod import TrackedPod, pod_count
from kschedctl.simulation.state.losses import running_pods
from kschedctl.whatif.changes.autoscaler_changes import CountNewNodes
from kschedctl.whatif.changes.object_changes import manifest_index
from kschedctl.whatif.simulate import SimulationResult

_EVICTING_KINDS: Final = (FixKind.MOVE, FixKind.EVICT, FixKind.SCALE_DOWN)
_MAX_PODS_TO_PLACE: Final = 500
"""Counting the nodes for more pods would take too long."""
_MAX_NODES_FOR_RIVALS: Final = 32


class WorkloadTrial:
    """Tests candidate fixes for one workload in the `simulation` in which that workload is blocked.

    `earlier` holds the steps that the search has already chosen. Every trial applies them before the candidate.
    """

    def __init__(self, trials: Trials, simulation: FailedSimulation, blocked: PodToFix, earlier: Steps = ()) -> None:
        self._trials = trials
        self.simulation = simulation
        self.blocked = blocked
        self._earlier = earlier
        self._definitions = trials.question.definitions
        target = blocked.target.target
        release = self._definitions.release.objects
        index = manifest_index(release, target.path)
        live = self._definitions.live_object(target)
        workload = live if index is None else release[index]
        self._workload = with_live_state(workload, live) if isinstance(workload, WORKLOAD_TYPES) else workload
        pods = self._definitions.cluster.descendant_pods(blocked.workload) if target.kind != "Pod" else []
        self._running_count = sum(bool(pod.spec.node_name) and not pod.is_terminating for pod in pods)

    def step(self, fix: CandidateFix) -> ChangeStep | None:
        """Convert a candidate to a step that a trial can apply, or return None if `--changes` cannot express it."""
        step = change_step(fix, self.blocked.target, self._definitions)
        return step if self._definitions.can_make(step.changes) else None

    def own_candidates(self) -> list[CandidateFix]:
        """Return the candidates that need no search: the pod group's, the cause's, and one for a stuck rollout."""
        steps = list(self.blocked.own_steps)
        if self._has_stuck_rollout and (no_surge := self._no_surge_step()):
            steps.append(no_surge)
        single_step_fixes = [
            CandidateFix(
                (step,), verification=placed_on([step.fits_on]), is_from_cause=step.kind is not FixKind.AUTOSCALE
            )
            for step in steps
        ]
        return [*(self.blocked.group_fixes or ()), *map(self._with_losses, single_step_fixes)]

    def _with_losses(self, fix: CandidateFix) -> CandidateFix:
        """Put what a candidate loses on its first step, since the ranking depends on that."""
        if (step := self.step(fix)) is None:
            return fix
        losses = fix.steps[0].losses | added_losses(self._earlier, step.changes, self._definitions)
        if cuts_below_usage(self._earlier, step.changes, self._definitions):
            fix = replace(fix, trial_risk=Risk.DISRUPTIVE)
        return replace(fix, steps=(replace(fix.steps[0], losses=losses), *fix.steps[1:]))

    def confirm(self, fix: CandidateFix) -> CandidateFix | None:
        """Return the fix, with more nodes, a lower request or another rollout strategy if it needs them.

        Return None if it is refused or copies a typo, or if it changes the workload or evicts pods and still leaves a
        replica unscheduled.
        """
        fix = self._with_risks(fix)
        if self._is_ruled_out(fix):
            return None
        if self.blocked.is_in_group or fix.steps[0].kind == FixKind.GATE:
            return fix
        if fix.steps[0].kind is FixKind.NODE_AGENT:
            return self._confirm_agent_repair(fix)
        if not self._can_try(fix):
            return self._without_trial(fix)
        tried = self._run_trial(fix)
        if tried is None or not tried.verification.unscheduled_replicas:
            return tried

        # Some replicas are still unscheduled, so try to extend the fix.
        only_adds_nodes = len(fix.steps) == 1 and fix.steps[0].with_node_count is not None
        if only_adds_nodes and tried.verification.unscheduled_replicas < _MAX_PODS_TO_PLACE:
            return self._with_enough_nodes(fix, tried)
        for larger in self._larger_versions(fix, tried.verification.unscheduled_replicas):
            retried = self._run_trial(larger)
            if retried is not None and retried.verification.unscheduled_replicas == 0:
                return retried
        helps_some_replicas = fix.verification.node and not (_evicts_pods(fix) or pod_patches(fix.steps))
        return tried if helps_some_replicas else None

    def _larger_versions(self, fix: CandidateFix, unscheduled_count: int) -> Iterator[CandidateFix]:
        """Yield a fix with room for its rollout, with deeper cuts, or with the nodes that an autoscaler would add."""
        restarts_pods = pod_patches(fix.steps) and self._running_count
        if restarts_pods and (strategy := self._no_surge_step(self._missing_count(fix))):
            yield replace(fix, steps=(*fix.steps, strategy))
        if fix.steps[0].kind is FixKind.ROLLOUT and (strategy := self._no_surge_step(self._unavailable_count)):
            # Replicas that are already unavailable use up maxUnavailable, so no old pod has stopped.
            yield self._with_losses(replace(fix, steps=(replace(strategy, is_last_resort=True),)))
        session = self._trials.question.session
        if any(step.with_pod_count for step in fix.steps):
            yield from self._deeper_cuts(fix, max(self._replica_count or 0, unscheduled_count))
        elif not fix.verification.node and session.has_autoscaler and not session.autoscaling.enabled:
            # A pod that its cause has corrected may fit only on a node that does not exist yet.
            scale_up = CandidateStep(FixKind.AUTOSCALE, explicit_changes=(CountNewNodes(),))
            yield replace(fix, steps=(*fix.steps, scale_up))

    def _deeper_cuts(self, fix: CandidateFix, replicas: int) -> Iterator[CandidateFix]:
        """Yield a fix with ever lower requests, for as long as those are acceptable."""
        pod_trial = self.blocked.pod_trial
        assert pod_trial is not None  # Only its candidates have such cuts.
        # A rollout needs room for one more pod, and placement rules may leave some of the free capacity unused.
        for count in (replicas, replicas + 1, 2 * replicas):
            if (steps := _sized_for(fix.steps, count)) is None:
                return
            deeper = self._with_risks(replace(fix, steps=pod_trial.composed(steps)))
            if deeper.risk is Risk.DISRUPTIVE and fix.risk is not Risk.DISRUPTIVE:
                return
            if self._can_try(deeper) and not self._is_ruled_out(deeper):
                yield deeper

    def _confirm_agent_repair(self, fix: CandidateFix) -> CandidateFix | None:
        """Confirm the repair of a node agent, such as a CSI DaemonSet, if all its pods then fit without preemption.

        The blocked pod is scheduled in that trial only if a node of the same type shows what the agent provides.
        """
        step = self.step(fix)
        if step is None or not self._can_try(fix):
            return None
        result = self._simulate((*self._earlier, step))
        if result is None:
            return None
        agent_pods = [pod for pod in result.tasks if pod.workload in fix.steps[0].workloads]
        if not agent_pods or not all(pod.placed and not pod.victims for pod in agent_pods):
            return None
        own_pods = [pod for pod in result.tasks if pod.workload == self.blocked.workload]
        if not own_pods or not all(pod.placed for pod in own_pods):
            return replace(fix, verification=placed_on([], 0))
        steps = tuple(replace(step, is_assumed=False) for step in fix.steps)
        return replace(fix, steps=steps, verification=placed_on(dict.fromkeys(pod.node or "" for pod in own_pods), 0))

    def _simulate(self, steps: Steps) -> SimulationResult | None:
        """Run the workload's simulation with some steps. Return None if the steps cannot be applied."""
        trial = self._trials.attempt([self.simulation], steps)
        return trial.results[0] if trial else None

    def _is_ruled_out(self, fix: CandidateFix) -> bool:
        """Return whether a fix would copy a misspelled value to another object, or the API server would reject it."""
        if (step := self.step(fix)) is None:
            return False
        evidence = [field for candidate in fix.steps for field in candidate.evidence]
        copies_typo = self._trials.question.what_changed.copies_typo(self.blocked.workload, step.changes, evidence)
        return copies_typo or self._trials.refuses((*self._earlier, step))

    def _can_try(self, fix: CandidateFix) -> bool:
        """Return whether a fix can be simulated, and its trial is either cached or within the budget."""
        if (step := self.step(fix)) is None:
            return False
        return self._trials.can_try(self.simulation, (*self._earlier, step))

    def _without_trial(self, fix: CandidateFix) -> CandidateFix | None:
        """Return the fix if its one-pod test alone is reason enough to offer it, and None otherwise."""
        if not fix.verification.node:
            return None
        if self.blocked.workload.kind == "Pod":  # A bare pod has no other replicas to test.
            return replace(fix, verification=replace(fix.verification, unscheduled_replicas=0))
        if _evicts_pods(fix) and self._replica_count != 1:
            return None  # The eviction may free capacity for only one of the replicas.
        return fix

    def _with_risks(self, fix: CandidateFix) -> CandidateFix:
        """Return the fix with a higher risk and a warning on its first step, if the fix disturbs running replicas."""
        first, *others = fix.steps
        edits = (edit for step in fix.steps if step.kind == FixKind.STORAGE_CLASS for edit in step.edits)
        strategy = self._workload.spec.strategy if isinstance(self._workload, Deployment) else None
        stops_all_pods = isinstance(self._workload, Job) or (strategy is not None and strategy.type == "Recreate")
        if not self._running_count:
            return fix
        if any(isinstance(edit, ObjectPatch) and edit.target.kind == "StatefulSet" for edit in edits):
            note = "the StatefulSet must be recreated, and its replicas end up on different storage"
            first = replace(first, risk=Risk.DISRUPTIVE, consequence=note)
        elif pod_patches(fix.steps) and first.kind != FixKind.GATE and stops_all_pods:
            first = replace(first, risk=Risk.DISRUPTIVE)
        elif first.kind == FixKind.NEW_NODE and host_ports(self.blocked.pod.spec) and self._has_stuck_rollout:
            first = replace(first, risk=Risk.TRADE_OFF, consequence=HOST_PORT_MOVES)
        return replace(fix, steps=(first, *others))

    @property
    def _replica_count(self) -> int | None:
        return replica_count(self._workload) if isinstance(self._workload, WORKLOAD_TYPES) else None

    @cached_property
    def _result_without_fix(self) -> SimulationResult | None:
        """The result with only the earlier steps, or None if the budget does not allow that simulation."""
        return self._simulate(self._earlier) if self._trials.can_try(self.simulation, self._earlier) else None

    @property
    def _has_stuck_rollout(self) -> bool:
        """Whether the workload has running pods, and a rollout that cannot finish without a fix."""
        if not self._running_count or not self._result_without_fix:
            return False
        return any(rollout.workload == self.blocked.workload for rollout in self._result_without_fix.stuck_rollouts)

    def _missing_count(self, fix: CandidateFix) -> int:
        """Return how many replicas a last resort must expect to be unavailable before its rollout starts."""
        return self._unavailable_count if fix.steps[0].is_last_resort else 0

    @property
    def _unavailable_count(self) -> int:
        return max(0, (self._replica_count or 0) - self._running_count)

    def _no_surge_step(self, missing_count: int = 0) -> CandidateStep | None:
        """Return the step that lets a Deployment stop an old pod first, which frees capacity for the new pod.

        `missing_count` replicas are unavailable anyway, and count against maxUnavailable. Return None for other kinds,
        and for a Deployment whose maxUnavailable already allows that.
        """
        replicas = self._replica_count or 1
        if not isinstance(self._workload, Deployment):
            return None
        _, max_unavailable = resolve_fenceposts(self._workload, replicas)
        if max_unavailable > missing_count:
            return None
        unavailable = missing_count + 1
        note = f"During rollouts, 1 of {replicas} replicas is down."
        if missing_count:
            note = f"Restore the strategy afterward, or later rollouts can stop {unavailable} of {replicas} replicas."
        return CandidateStep(
            FixKind.ROLLOUT,
            f"Set maxSurge: 0 and maxUnavailable: {unavailable}",
            (without_surge(self.blocked.target.target, unavailable),),
            consequence="its only replica is down during rollouts" if replicas == 1 else note,
        )

    def _with_enough_nodes(self, fix: CandidateFix, with_one_node: CandidateFix) -> CandidateFix:
        """Raise a fix that adds one node to the smallest node count beyond which more nodes do not help.

        `with_one_node` is the same fix after its trial, which has left replicas unscheduled.
        """
        step_for_count = fix.steps[0].with_node_count
        assert step_for_count is not None

        @cache
        def fix_with(node_count: int) -> CandidateFix:
            if node_count <= 1:
                return with_one_node
            larger_fix = self._with_risks(replace(fix, steps=(step_for_count(node_count),)))
            return self._run_trial(larger_fix) or with_one_node

        def unscheduled_with(node_count: int) -> int:
            return fix_with(node_count).verification.unscheduled_replicas or 0

        # The pending pods of other workloads (rivals) may fill the first new nodes.
        nodes_for_rivals = min(self._trials.question.rival_count, _MAX_NODES_FOR_RIVALS)
        scheduled_count = (self._replica_count or 0) - unscheduled_with(1)
        if scheduled_count > 0 and not nodes_for_rivals:
            # No further node takes more replicas than were scheduled with the first one.
            lower_bound = 1 + ceil(unscheduled_with(1) / scheduled_count)
            if not unscheduled_with(lower_bound):
                return fix_with(lower_bound)

        # Double the count until all replicas fit, or each pod could have a node of its own.
        upper_bound = 1
        while unscheduled_with(upper_bound) and upper_bound <= unscheduled_with(1) + nodes_for_rivals:
            if upper_bound >= 4 + nodes_for_rivals and unscheduled_with(upper_bound) == unscheduled_with(
                upper_bound // 4
            ):
                break  # The last two doublings have gained nothing.
            upper_bound *= 2

        def is_enough(node_count: int) -> bool:
            return unscheduled_with(node_count) == unscheduled_with(upper_bound)

        return fix_with(bisect_left(range(upper_bound), True, lo=1, key=is_enough))

    def _run_trial(self, fix: CandidateFix) -> CandidateFix | None:
        """Simulate the whole workload with a fix, and return the fix with the outcome in its `verification`.

        If the simulation gives no result, or has no pod of the workload to schedule, `_without_trial` decides.
        """
        step = self.step(fix)
        result = self._simulate((*self._earlier, step)) if step else None
        if step is None or result is None:
            return self._without_trial(fix)
        key = self.blocked.workload
        fix = self._with_losses(fix)
        with_harms = judged(fix.steps[0], step.changes, {key: self.blocked.pod}, self._definitions.cluster, result)
        fix = replace(fix, steps=(with_harms, *fix.steps[1:]))
        own_pods = [pod for pod in result.tasks if pod.workload == key]
        if not own_pods:
            return self._without_trial(fix)

        # A pod that the fix promises to move must be scheduled again too.
        one_pod_result = fix.verification
        moved = {pod.pod for pod in one_pod_result.evicted_pods if pod.target_node}
        unplaced = [pod for pod in result.tasks if not pod.placed and (pod.workload == key or pod.name in moved)]
        verification = _with_placements_and_victims(fix, own_pods, result)
        old_count, is_restarted = _rollout_outcome(result, key)
        verification = replace(
            verification,
            unscheduled_replicas=max(pod_count(unplaced), verification.unscheduled_replicas or 0, old_count),
            waits_for=unplaced[0].waits_for if unplaced else "",
            restarts=self._running_count if is_restarted and pod_patches(fix.steps) else 0,
        )
        strands_too_many = verification.stranded_victims and not _may_strand_victims(key, result)
        risk = Risk.DISRUPTIVE if strands_too_many else fix.trial_risk
        return replace(fix, verification=verification, trial_risk=risk)


def _may_strand_victims(key: WorkloadKey, result: SimulationResult) -> bool:
    """A DaemonSet has no other node to go to, so it may cost a Deployment as many pods as a default rollout does."""
    successors = (eviction.successor for eviction in result.evictions)
    stranded = Counter(pod.workload for pod in successors if pod and not pod.placed)
    return key.kind == "DaemonSet" and all(
        victim.kind == "Deployment" and 4 * count <= len(running_pods(result.api_state.loaded, victim))
        for victim, count in stranded.items()
    )


def _sized_for(steps: CandidateSteps, count: int) -> CandidateSteps | None:
    """Return the steps with cuts that make room for `count` pods, or None if one of the cuts cannot."""
    sized_steps = []
    for step in steps:
        sized_step = step.with_pod_count(count) if step.with_pod_count else step
        if sized_step is None:
            return None
        sized_steps.append(sized_step)
    cuts = tuple(sized_steps)
    if (last_resort := steps[0].last_resort) is None:
        return cuts
    return last_resort.with_condition(cuts) if last_resort.accepts(cuts) else None


def _evicts_pods(fix: CandidateFix) -> bool:
    return any(step.kind in _EVICTING_KINDS for step in fix.steps)


def _rollout_outcome(result: SimulationResult, key: WorkloadKey) -> tuple[int, bool]:
    """Return how many old pods a workload's stuck rollout keeps, and whether a rollout replaces any."""
    rollouts = [rollout for rollout in result.rollouts if rollout.workload == key]
    old_count = max((rollout.old for rollout in rollouts if rollout.stuck), default=0)
    return old_count, any(not rollout.kept_reason for rollout in rollouts)


def _with_placements_and_victims(
    fix: CandidateFix, pods: Sequence[TrackedPod], result: SimulationResult
) -> Verification:
    """Extend the result of a one-pod test with where the workload's `pods` run in a trial, and what they preempt.

    Each unwanted preemption counts as one unscheduled replica, so that the fix does not pass. If the one-pod test
    needed no preemption and the fix raises no priority, every preemption is unwanted. Otherwise only a further victim
    whose PDB is violated is.
    """
    one_pod_result = fix.verification
    names = {pod.name for pod in pods}
    eviction_by_victim = {}
    for eviction in result.evictions:
        if eviction.preemptor in names:
            eviction_by_victim[eviction.victim] = eviction
            if eviction.successor and FixKind.PRIORITY in fix.kinds:
                names.add(eviction.successor.name)  # A victim's replacement may preempt other pods in turn.
    victims = list(eviction_by_victim.values())
    nodes = one_pod_result.nodes or tuple(dict.fromkeys(pod.node for pod in pods if pod.node))
    placed = replace(one_pod_result, node=one_pod_result.node or next(iter(nodes), ""), nodes=nodes)
    if not one_pod_result.victims and FixKind.PRIORITY not in fix.kinds:
        return replace(placed, unscheduled_replicas=len(victims), stranded_victims=0, rescheduled_victims=0)
    are_rescheduled = [eviction.successor.placed for eviction in victims if eviction.successor]
    return replace(
        placed,
        victims=tuple(eviction.victim for eviction in victims) or one_pod_result.victims,
        unscheduled_replicas=sum(
            eviction.violates_pdb and eviction.victim not in one_pod_result.victims for eviction in victims
        ),
        stranded_victims=are_rescheduled.count(False),
        rescheduled_victims=are_rescheduled.count(True),
    )
