"""Confirm the candidates for one pod by asking the question with them, and report the result for its workload."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from functools import cache, cached_property
from math import ceil
from typing import Final

from msgspec.structs import replace

from kschedctl.advice.fix import CandidateFix, Fix, FixReach, Verification, placed_on
from kschedctl.advice.harms import judged
from kschedctl.advice.question import FailedSimulation, PodToFix
from kschedctl.advice.trials import MIN_RUNS, Trials
from kschedctl.advice.workload_changes import change_step, in_workload_objects
from kschedctl.causes.rollouts import without_surge
from kschedctl.causes.steps.candidate import CandidateStep, pod_patches
from kschedctl.causes.steps.edits import ObjectPatch
from kschedctl.causes.steps.kinds import HOST_PORT_MOVES, FixKind, Risk, StepLoss
from kschedctl.causes.steps.step import ChangeStep, Steps
from kschedctl.objects.apps import Deployment, Job
from kschedctl.objects.pod_requests import host_ports
from kschedctl.simulation.apply import with_live_state
from kschedctl.simulation.tracked_pod import TrackedPod, pod_count
from kschedctl.whatif.changes.autoscaler_changes import CountNewNodes
from kschedctl.whatif.changes.object_changes import manifest_index
from kschedctl.whatif.simulate import SimulationResult
from kschedctl.workloads import WORKLOAD_TYPES, WorkloadKey, replica_count
from kschedctl.workloads.deployment import resolve_fenceposts

_EVICTING_KINDS: Final = (FixKind.MOVE, FixKind.EVICT, FixKind.SCALE_DOWN)
_MAX_PODS_TO_PLACE: Final = 500
"""Counting the nodes for more pods would take too long."""
_MAX_NODES_FOR_RIVALS: Final = 32


class Confirmation:
    """Tries fixes for one workload in the `simulation` where it is blocked, after some `earlier` steps."""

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
        """Return a candidate as public changes, if `--changes` can make them."""
        step = change_step(fix, self.blocked.target, self._definitions)
        return step if self._definitions.can_make(step.changes) else None

    def own_candidates(self) -> list[CandidateFix]:
        """Return the candidates that need no search: those of the cause, and the strategy for a stuck rollout."""
        strategy = self._strategy_step() if self._is_rolling_out else None
        steps = filter(None, (*self.blocked.own_steps, strategy))
        return [
            *(self.blocked.group_fixes or ()),
            *(CandidateFix((step,), 0, placed_on([step.fits_on])) for step in steps),
        ]

    def confirm(self, fix: CandidateFix) -> CandidateFix | None:
        """Return the fix, with more nodes or another rollout strategy if it needs them.

        Return None if it is refused or copies a typo, or if it changes the workload or evicts pods and still leaves a
        replica unscheduled.
        """
        fix = self._with_risks(fix)
        if self._is_ruled_out(fix):
            return None
        if self.blocked.is_in_group or fix.steps[0].kind == FixKind.GATE:
            return fix
        if fix.steps[0].kind is FixKind.NODE_AGENT:
            return self._with_running_agent(fix)
        evicts = any(step.kind in _EVICTING_KINDS for step in fix.steps)
        if not self._can_try(fix):
            return self._unconfirmed(fix, evicts=evicts)
        if (tried := self._tried(fix)) is None or not tried.verification.unscheduled_replicas:
            return tried
        if (
            len(fix.steps) == 1
            and fix.steps[0].with_node_count
            and tried.verification.unscheduled_replicas < _MAX_PODS_TO_PLACE
        ):
            return self._with_enough_nodes(fix, tried)
        if pod_patches(fix.steps) and self._running_count and (strategy := self._strategy_step()):
            retried = self._tried(replace(fix, steps=(*fix.steps, strategy)))
            if retried is not None and retried.verification.unscheduled_replicas == 0:
                return retried
        if not fix.verification.node:
            return self._with_scale_up(fix)
        return None if evicts or pod_patches(fix.steps) else tried

    def _with_running_agent(self, fix: CandidateFix) -> CandidateFix | None:
        """Return the repair of a DaemonSet if it then gets all its pods. What those do to a node is not simulated."""
        step = self.step(fix)
        failures = (
            self._trials.attempt([self.simulation], (*self._earlier, step)) if step and self._can_try(fix) else None
        )
        tasks = failures.results[0].tasks if failures else []
        agent_pods = [pod for pod in tasks if pod.workload in fix.steps[0].workloads]
        if not agent_pods or not all(pod.placed and not pod.victims for pod in agent_pods):
            return None
        return replace(fix, verification=placed_on([], 0))

    def _with_scale_up(self, fix: CandidateFix) -> CandidateFix | None:
        """Return a candidate of the cause with the nodes that an autoscaler adds after it, if those are enough."""
        session = self._trials.question.session
        if session.autoscaling.enabled or not session.has_autoscaler or fix.steps[0] not in self.blocked.own_steps:
            return None
        step = CandidateStep(FixKind.AUTOSCALE, explicit_changes=(CountNewNodes(),))
        retried = self._tried(replace(fix, steps=(*fix.steps, step)))
        return retried if retried is not None and retried.verification.unscheduled_replicas == 0 else None

    def in_all_orders(self, fix: CandidateFix) -> CandidateFix:
        """Mark a fix that schedules all replicas in the order of the input only."""
        steps = (*self._earlier, step) if (step := self.step(fix)) else ()
        is_tried = bool(steps) and self._trials.has_run(self.simulation, steps)
        if (
            is_tried
            and fix.verification.unscheduled_replicas == 0
            and self._trials.other_orders([self.simulation], steps)
        ):
            return replace(fix, depends_on_order=True)
        return fix

    def proven(self, fixes: Iterable[CandidateFix], *, asks_question: bool = True) -> list[Fix]:
        """Return confirmed candidates as changes to the workload, each with its proof."""
        rated = (replace(fix, reach=self._reach(fix, asks_question=asks_question)) for fix in fixes)
        key = frozenset([self.blocked.workload])
        return [
            replace(fix, remaining=key) if fix.verification.unscheduled_replicas else replace(fix, helps=key)
            for fix in in_workload_objects(rated, self.blocked.target, self._definitions)
        ]

    def _reach(self, fix: CandidateFix, *, asks_question: bool) -> FixReach:
        question = self._trials.question
        blocked = self.blocked
        left = fix.verification.unscheduled_replicas
        if left:
            return FixReach.PARTIAL
        step = self.step(fix)
        steps = (*self._earlier, step) if step else ()
        failures = self._trials.attempt([self.simulation], steps) if asks_question and self._can_try(fix) else None
        has_pods = failures is not None and any(pod.workload == blocked.workload for pod in failures.results[0].tasks)
        # Undoing a change may need no new pod. The search for suspects has tried one.
        if failures is not None and (has_pods or (steps[-1].evidence and left == 0)):
            passes = not failures.any_left and self._trials.ask_question(steps).passes
        elif blocked.workload.kind == "Pod" and not blocked.is_in_group:
            if question.rival_count:
                return FixReach.ONE_POD
            passes = question.is_about_one_pod  # the one-pod test has asked all there is to ask
        elif left is None:
            return FixReach.ONE_POD
        else:
            passes = False
        needs_preemption = question.is_about_one_pod and fix.verification.victims
        if passes and not needs_preemption:
            return FixReach.QUESTION
        return FixReach.ONE_POD if blocked.has_twins else FixReach.CAUSE

    def _is_ruled_out(self, fix: CandidateFix) -> bool:
        if (step := self.step(fix)) is None:
            return False
        evidence = [field for candidate in fix.steps for field in candidate.evidence]
        copies_typo = self._trials.question.what_changed.copies_typo(self.blocked.workload, step.changes, evidence)
        return copies_typo or self._trials.refuses((*self._earlier, step))

    def _can_try(self, fix: CandidateFix) -> bool:
        if (step := self.step(fix)) is None:
            return False
        return self._trials.runs_left >= MIN_RUNS or self._trials.has_run(self.simulation, (*self._earlier, step))

    def _unconfirmed(self, fix: CandidateFix, *, evicts: bool) -> CandidateFix | None:
        """Return what the one-pod test alone shows. For a pod without a controller, that is all."""
        if not fix.verification.node:
            return None
        if self.blocked.workload.kind == "Pod":
            return replace(fix, verification=replace(fix.verification, unscheduled_replicas=0))
        return None if evicts and self._replica_count != 1 else fix

    def _with_risks(self, fix: CandidateFix) -> CandidateFix:
        """Rate what a fix does to the workload's running pods."""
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
            loss = StepLoss.JOB_PROGRESS if isinstance(self._workload, Job) else StepLoss.OUTAGE
            first = replace(first, risk=Risk.DISRUPTIVE, consequence="All running pods stop at once.", loss=loss)
        elif first.kind == FixKind.NEW_NODE and host_ports(self.blocked.pod.spec) and self._is_rolling_out:
            first = replace(first, risk=Risk.TRADE_OFF, consequence=HOST_PORT_MOVES)
        return replace(fix, steps=(first, *others))

    @property
    def _replica_count(self) -> int | None:
        return replica_count(self._workload) if isinstance(self._workload, WORKLOAD_TYPES) else None

    @cached_property
    def _before(self) -> SimulationResult | None:
        is_known = self._trials.has_run(self.simulation, self._earlier) or self._trials.runs_left >= MIN_RUNS
        failures = self._trials.attempt([self.simulation], self._earlier) if is_known else None
        return failures.results[0] if failures else None

    @property
    def _is_rolling_out(self) -> bool:
        rollouts = self._before.stuck_rollouts if self._running_count and self._before else []
        return any(rollout.workload == self.blocked.workload for rollout in rollouts)

    def _strategy_step(self) -> CandidateStep | None:
        replicas = self._replica_count or 1
        if not isinstance(self._workload, Deployment) or resolve_fenceposts(self._workload, replicas)[1]:
            return None
        note = f"During rollouts, 1 of {replicas} replicas is down."
        return CandidateStep(
            FixKind.ROLLOUT,
            "Set maxSurge: 0 and maxUnavailable: 1",
            (without_surge(self.blocked.target.target),),
            consequence="its only replica is down during rollouts" if replicas == 1 else note,
            loss=StepLoss.OUTAGE if replicas == 1 else None,
        )

    def _with_enough_nodes(self, fix: CandidateFix, with_one: CandidateFix) -> CandidateFix:
        """Return the fix with the fewest nodes that schedule as many replicas as any number of them does."""
        with_count = fix.steps[0].with_node_count
        assert with_count is not None

        @cache
        def tried(count: int) -> CandidateFix:
            return (count > 1 and self._tried(self._with_risks(replace(fix, steps=(with_count(count),))))) or with_one

        def left(count: int) -> int:
            return tried(count).verification.unscheduled_replicas or 0

        # Further nodes take no more replicas each than were scheduled with the first, so fewer cannot do.
        scheduled = (self._replica_count or 0) - left(1)
        if (
            scheduled > 0
            and not self._trials.question.rival_count
            and not left(fewest := 1 + ceil(left(1) / scheduled))
        ):
            return tried(fewest)
        most = 1
        rivals = min(self._trials.question.rival_count, _MAX_NODES_FOR_RIVALS)
        while left(most) and most <= left(1) + rivals and (most < 4 + rivals or left(most) != left(most // 4)):
            most *= 2
        return tried(bisect_left(range(most), True, 1, key=lambda count: left(count) == left(most)))

    def _tried(self, fix: CandidateFix) -> CandidateFix | None:
        """Ask the question with a fix. Without a result or any pod of the workload, the one-pod test stands."""
        step = self.step(fix)
        failures = self._trials.attempt([self.simulation], (*self._earlier, step)) if step else None
        result = failures.results[0] if failures else None
        key = self.blocked.workload
        if result is not None and step is not None:
            first = judged(fix.steps[0], step.changes, {key: self.blocked.pod}, self._definitions.cluster, result)
            fix = replace(fix, steps=(first, *fix.steps[1:]))
        if result is None or not (own_pods := [pod for pod in result.tasks if pod.workload == key]):
            return self._unconfirmed(fix, evicts=any(step.kind in _EVICTING_KINDS for step in fix.steps))
        one_pod_result = fix.verification
        moved = {pod.pod for pod in one_pod_result.evicted_pods if pod.target_node}
        unplaced = [pod for pod in result.tasks if not pod.placed and (pod.workload == key or pod.name in moved)]
        verification = _with_own_pods(one_pod_result, own_pods, result)
        old_count, is_restarted = _rollout_outcome(result, key)
        verification = replace(
            verification,
            unscheduled_replicas=max(pod_count(unplaced), verification.unscheduled_replicas or 0, old_count),
            waits_for=unplaced[0].waits_for if unplaced else "",
            restarts=self._running_count if is_restarted and pod_patches(fix.steps) else 0,
        )
        risk = Risk.DISRUPTIVE if verification.stranded_victims else fix.trial_risk
        return replace(fix, verification=verification, trial_risk=risk)


def _rollout_outcome(result: SimulationResult, key: WorkloadKey) -> tuple[int, bool]:
    """Return how many old pods a workload's stuck rollout keeps, and whether a rollout replaces any."""
    rollouts = [rollout for rollout in result.rollouts if rollout.workload == key]
    old_count = max((rollout.old for rollout in rollouts if rollout.stuck), default=0)
    return old_count, any(not rollout.kept_reason for rollout in rollouts)


def _with_own_pods(one_pod_result: Verification, pods: Sequence[TrackedPod], result: SimulationResult) -> Verification:
    """Add where some pods run and what they preempt. A preemption that the fix is not for counts as a failure."""
    names = {pod.name for pod in pods}
    victims = [eviction for eviction in result.evictions if eviction.preemptor in names]
    nodes = one_pod_result.nodes or tuple(dict.fromkeys(pod.node for pod in pods if pod.node))
    placed = replace(one_pod_result, node=one_pod_result.node or next(iter(nodes), ""), nodes=nodes)
    if not one_pod_result.victims:
        return replace(placed, unscheduled_replicas=len(victims), stranded_victims=0, rescheduled_victims=0)
    replacements = [eviction.successor.placed for eviction in victims if eviction.successor]
    return replace(
        placed,
        victims=tuple(eviction.victim for eviction in victims) or one_pod_result.victims,
        unscheduled_replicas=sum(
            eviction.violates_pdb and eviction.victim not in one_pod_result.victims for eviction in victims
        ),
        stranded_victims=replacements.count(False),
        rescheduled_victims=replacements.count(True),
    )
