"""Find the cheapest changes that let one pod be scheduled.

For a pod that lacks CPU, the candidates may be "Uncordon n6", "Add 1 node" and "Lower the cpu request". The search
takes them in order of cost, applies each to a fork of the cluster, and runs the scheduler for that one pod. It stops
once it has enough fixes that no remaining candidate can beat.

This test is quick, but says nothing about the workload's other replicas. So a caller can pass a `confirm` function,
which repeats the user's whole simulation for the few candidates that pass.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Final

from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.advice.candidates import CandidateGenerator
from kschedctl.advice.evictions import eviction_risk
from kschedctl.advice.fix import CandidateFix, Verification
from kschedctl.advice.pod_ranking import (
    best_fixes,
    candidate_rank,
    count_at_least_as_good,
    idea_key,
    includes_steps,
    with_final_cost,
)
from kschedctl.advice.search_limits import DEFAULT_LIMITS, SearchLimits
from kschedctl.advice.verifier import FixVerifier
from kschedctl.causes.pods.pod_setting_fixes import preference_fixes
from kschedctl.causes.steps.candidate import CandidateSteps, LastResort
from kschedctl.causes.steps.context import FixContext, as_unbound_pod, typo_steps
from kschedctl.causes.steps.costs import COSTS, fix_cost
from kschedctl.causes.steps.kinds import FixKind, Risk
from kschedctl.objects.json_patch import to_document
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.simulation.session import Session
from kschedctl.workloads.controllers import is_daemon_set_pod, is_recreated

_MAX_CANDIDATES_PER_LAST_RESORT: Final = 3
_MAX_LAST_RESORTS: Final = 2
"""A screen shows one step and one alternative."""

Confirm = Callable[[CandidateFix], CandidateFix | None]
"""Simulates a fix for all replicas. Returns the fix with that result, or None if it should not be suggested."""
Allows = Callable[[CandidateSteps], bool]
"""Returns whether a candidate may be suggested at all."""


def any_steps(_: CandidateSteps) -> bool:
    """Allow every candidate."""
    return True


def prepare_pod_search(
    session: Session,
    pod: Pod | PodRecord,
    decision: Decision | AdmissionRejection,
    *,
    limits: SearchLimits = DEFAULT_LIMITS,
    costs: Mapping[str, float] = COSTS,
    closed_nodes: Collection[str] = (),
    allows: Allows = any_steps,
    last_resorts: Sequence[LastResort] = (),
) -> PodSearch:
    """Collect the candidates for a pod that is unschedulable or rejected, and return the search that tests them.

    Args:
        session: The cluster. It must stay in the state in which `decision` was made until the search has run.
        pod: The pod.
        decision: What the scheduler or admission decided about the pod.
        limits: When the search stops, and whether it may suggest disruptive fixes.
        costs: The cost of each kind of fix.
        closed_nodes: The nodes that the user drains or cordons. No candidate patches them.
        allows: A filter for the candidates.
        last_resorts: The kinds of fix to try if nothing else works, the best first.
    """
    unbound_pod = as_unbound_pod(pod)
    candidates: list[CandidateSteps] = []
    last_candidates: Iterable[CandidateSteps] = ()
    # `framework` is None if no scheduler profile handles the pod's schedulerName.
    if isinstance(decision, AdmissionRejection) or decision.framework is None:
        candidates = _typo_candidates(session, unbound_pod)
    elif (
        decision.outcome in (Outcome.UNSCHEDULABLE, Outcome.GATED)
        and session.cluster.nodes.count
        and not _calls_extenders(session, decision)
    ):
        context = FixContext(session, unbound_pod, decision)
        closed = frozenset(closed_nodes)
        # For a pod with scheduling gates, the only candidate is to wait for their removal.
        candidates = list(CandidateGenerator(context, costs, closed, limits=limits).for_any_node())
        wider_limits = replace(limits, allow_disruptive=True, allow_evictions=False)
        generator = CandidateGenerator(context, costs, closed, limits=wider_limits)
        if not limits.allow_disruptive:
            last_candidates = _last_candidates(generator, last_resorts, costs)
        else:
            # The other candidates already include the disruptive ones, without a condition.
            unconditional = [last_resort for last_resort in last_resorts if not last_resort.condition]
            candidates += _last_candidates(generator, unconditional, costs)
    verifier = FixVerifier(session, unbound_pod)
    return PodSearch(verifier, filter(allows, candidates), limits, costs, last_resorts=filter(allows, last_candidates))


def _last_candidates(
    generator: CandidateGenerator, last_resorts: Sequence[LastResort], costs: Mapping[str, float]
) -> Iterator[CandidateSteps]:
    """Yield the cheapest few candidates of each last resort, with its condition."""
    for last_resort in last_resorts:
        accepted = filter(last_resort.accepts, generator.of_kinds(last_resort.kinds))
        candidates = sorted(accepted, key=lambda steps: fix_cost(steps, costs))
        yield from map(last_resort.with_condition, candidates[:_MAX_CANDIDATES_PER_LAST_RESORT])


def _typo_candidates(session: Session, pod: Pod) -> list[CandidateSteps]:
    """Return one candidate that corrects all typos in a pod which never reached the scheduler's filters, or none."""
    scheduler = session.scheduler
    if scheduler.transport is not None and scheduler.configuration.extenders:
        return []  # Testing the corrected pod could call a real extender.
    corrections = typo_steps(pod, session)
    return [corrections] if corrections else []


def _calls_extenders(session: Session, decision: Decision) -> bool:
    """Return whether scheduling the pod again would call a real extender, which may have side effects."""
    scheduler = session.scheduler
    return scheduler.transport is not None and bool(scheduler.extenders.interested_clients(decision.pod.pod))


def suggestions_for_node(
    session: Session, pod: Pod | PodRecord, decision: Decision, node_row: int, *, costs: Mapping[str, float] = COSTS
) -> list[CandidateFix]:
    """Return fixes that make one node feasible. Another node may still score higher."""
    if _calls_extenders(session, decision):
        return []
    unbound_pod = as_unbound_pod(pod)
    candidates = CandidateGenerator(FixContext(session, unbound_pod, decision), costs)
    verifier = FixVerifier(session, unbound_pod)
    node = session.cluster.nodes.names[node_row]
    return PodSearch(verifier, candidates.for_node(node_row), DEFAULT_LIMITS, costs, node).run()


def preferences_for_node(
    session: Session, pod: Pod | PodRecord, node_row: int, competing_rows: Sequence[int]
) -> list[CandidateFix]:
    """Return fixes that make the scheduler pick a feasible node: a preferred affinity, or cordoning better nodes."""
    unbound_pod = as_unbound_pod(pod)
    verifier = FixVerifier(session, unbound_pod)
    node = session.cluster.nodes.objects[node_row]
    competing_nodes = [session.cluster.nodes.objects[row] for row in competing_rows]
    fixes = []
    for steps in preference_fixes(to_document(unbound_pod), node, competing_nodes):
        verification = verifier.verify(steps)
        if verification is not None and verification.node == node.name:
            fixes.append(CandidateFix(verifier.compose_steps(steps), fix_cost(steps), verification))
    return fixes


class PodSearch:
    """Tests candidates in order of cost, until enough of them get the pod scheduled.

    Args:
        verifier: Schedules the pod with a candidate in a fork of the cluster.
        candidates: The candidates, in any order.
        search_limits: When to stop, and whether disruptive fixes count.
        costs: The cost of each kind of fix.
        node: The node that a fix must make feasible. By default, any node will do.
        last_resorts: Candidates that are generated and tested only if no other works, the best first.
    """

    def __init__(
        self,
        verifier: FixVerifier,
        candidates: Iterable[CandidateSteps],
        search_limits: SearchLimits,
        costs: Mapping[str, float] = COSTS,
        node: str | None = None,
        *,
        last_resorts: Iterable[CandidateSteps] = (),
    ) -> None:
        self._verifier = verifier
        self._limits = search_limits
        self.costs = costs
        self._required_node = node
        self._candidates = sorted(candidates, key=lambda steps: candidate_rank(steps, costs))
        self._lazy_last_resorts = last_resorts

    @cached_property
    def _last_resorts(self) -> list[CandidateSteps]:
        return list(self._lazy_last_resorts)

    def run(self, confirm: Confirm | None = None, known: Iterable[CandidateFix] = ()) -> list[CandidateFix]:
        """Return the best fixes, cheapest first and disruptive ones last. `known` fixes compete without a test."""
        limits = self._limits
        fix_by_idea = {idea_key(fix.steps): with_final_cost(fix, self.costs) for fix in known}
        for steps in self._candidates:
            rank = candidate_rank(steps, self.costs)
            complete_fixes = {idea: fix for idea, fix in fix_by_idea.items() if not _unscheduled_count(fix)}
            if count_at_least_as_good(complete_fixes.values(), rank) >= limits.max_fixes:
                break
            if rank.is_disruptive and not limits.allow_disruptive:
                continue
            is_affordable = self._verifier.trial_count < limits.max_trials or self._verifier.is_cached(steps)
            if not is_affordable or _is_redundant(steps, complete_fixes):
                continue
            fix = self._test_and_confirm(steps, confirm)
            if fix is None or (fix.risk is Risk.DISRUPTIVE and not limits.allow_disruptive):
                continue
            # `confirm` may have added a rollout strategy, which does not make the fix another idea.
            idea = idea_key(step for step in fix.steps if step.kind is not FixKind.ROLLOUT)
            if idea not in fix_by_idea or _unscheduled_count(fix) < _unscheduled_count(fix_by_idea[idea]):
                fix_by_idea[idea] = fix
        fixes = best_fixes(fix_by_idea.values(), limits, self.costs)
        if not fixes:
            return self._working_last_resorts(self._last_resorts, confirm)
        if len(fixes) < limits.max_fixes and all(FixKind.REQUEST in fix.kinds for fix in fixes):
            # The pod may need all that it requests, and then only larger nodes help.
            larger_nodes = [steps for steps in self._last_resorts if steps[0].kind is FixKind.NEW_NODE]
            fixes += self._working_last_resorts(larger_nodes, confirm)
        return fixes

    def composed(self, steps: CandidateSteps) -> CandidateSteps:
        """Return some candidates with their patches adjusted to apply one after another."""
        return self._verifier.compose_steps(steps)

    def _working_last_resorts(
        self, candidates: Iterable[CandidateSteps], confirm: Confirm | None
    ) -> list[CandidateFix]:
        """Return the first last resorts that leave no replica unscheduled, each a different idea."""
        fix_by_idea: dict[object, CandidateFix] = {}
        for steps in candidates:
            if len(fix_by_idea) == _MAX_LAST_RESORTS or idea_key(steps) in fix_by_idea:
                continue
            fix = self._test_and_confirm(steps, confirm)
            # The test drops unneeded steps, possibly the one that states the condition.
            if fix is None or not fix.steps[0].is_last_resort:
                continue
            if fix.risk is not Risk.DISRUPTIVE and not _unscheduled_count(fix):
                fix_by_idea.setdefault(idea_key(fix.steps), fix)
        return list(fix_by_idea.values())

    def _test_and_confirm(self, steps: CandidateSteps, confirm: Confirm | None) -> CandidateFix | None:
        """Test a candidate for one pod and then with `confirm`. Return the fix with its cost if it passes both."""
        fix = self._test_for_one_pod(steps)
        if fix is not None and confirm is not None:
            fix = confirm(fix)
        return None if fix is None else with_final_cost(fix, self.costs)

    def _test_for_one_pod(self, steps: CandidateSteps) -> CandidateFix | None:
        """Return the needed steps as a fix, or None if the pod does not fit or the evictions are unacceptable."""
        verification = self._schedule_pod(steps, allow_preemption=steps[0].kind is FixKind.PRIORITY)
        if verification is None:
            return None
        steps, verification = self._drop_unneeded_steps(steps, verification)
        risk = eviction_risk(self._verifier, verification)
        if risk is None:
            return None
        if steps[0].kind is FixKind.PRIORITY and steps[0].risk is not None:
            # Preemption is the purpose of this step, so the risk that it declares stands unless a pod is lost.
            risk = steps[0].risk if self._victims_can_restart(verification) else Risk.DISRUPTIVE
        if risk is Risk.DISRUPTIVE and not self._limits.allow_disruptive:
            return None
        return CandidateFix(self._verifier.compose_steps(steps), verification=verification, trial_risk=risk)

    def _schedule_pod(self, steps: CandidateSteps, *, allow_preemption: bool = False) -> Verification | None:
        """Return where the pod goes with the steps, or None if it fits on no node, or not on the required node."""
        verification = self._verifier.verify(steps, allow_preemption=allow_preemption)
        if verification is None or self._required_node is None:
            return verification
        return verification if self._required_node in verification.nodes else None

    def _victims_can_restart(self, verification: Verification) -> bool:
        """Return whether every preempted pod has a controller that could replace it on another node."""
        for full_name in verification.victims:
            namespace, name = full_name.split("/", 1)
            victim = self._verifier.session.find(namespace, name)
            if victim is None or not is_recreated(victim.pod) or is_daemon_set_pod(victim.pod):
                return False
        return True

    def _drop_unneeded_steps(
        self, steps: CandidateSteps, verification: Verification
    ) -> tuple[CandidateSteps, Verification]:
        """Remove one step at a time while the pod still fits. Return the remaining steps and their result."""
        if len(steps) == 1:
            return steps, verification
        for step in steps:
            other_steps = tuple(other for other in steps if other is not step)
            result_without_step = self._schedule_pod(other_steps)
            if result_without_step is not None:
                return self._drop_unneeded_steps(other_steps, result_without_step)
        return steps, verification


def _unscheduled_count(fix: CandidateFix) -> int:
    """Return how many replicas are known to stay unscheduled with a fix. That is 0 if only one pod was tested."""
    return fix.verification.unscheduled_replicas or 0


def _is_redundant(steps: CandidateSteps, complete_fix_by_idea: Mapping[object, CandidateFix]) -> bool:
    """Return whether a candidate only varies or extends a fix that already works, and so needs no test."""
    if idea_key(steps) in complete_fix_by_idea:
        return True
    return any(includes_steps(steps, fix.steps) for fix in complete_fix_by_idea.values())
