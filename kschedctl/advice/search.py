"""Search for fixes by verifying candidates in order of cost."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence

from msgspec import Struct

from kschedctl.advice.candidates import CandidateGenerator
from kschedctl.advice.costs import COSTS, fix_cost
from kschedctl.advice.evictions import eviction_risk
from kschedctl.advice.fix_context import FixContext, as_unbound_pod, index_workloads
from kschedctl.advice.fix_generators.pod_settings import class_typo_fixes, preference_fixes
from kschedctl.advice.fix_step import FixStep, FixSteps, highest_risk
from kschedctl.advice.risk import Risk
from kschedctl.advice.search_limits import DEFAULT_LIMITS, SearchLimits
from kschedctl.advice.verifier import FixVerifier, Verification
from kschedctl.advice.workload_verifier import WorkloadProgress, WorkloadVerifier
from kschedctl.objects.json_patch import to_document
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.simulation.session import Session
from kschedctl.workloads.controllers import is_daemon_set_pod, is_recreated


class Suggestion(Struct, frozen=True):
    """A verified fix. All of its changes are needed."""

    changes: FixSteps
    cost: float
    verification: Verification
    risk: Risk = Risk.TRADE_OFF

    @property
    def text(self) -> str:
        """The fix as one instruction."""
        first_step_text, *other_step_texts = (step.text for step in self.changes)
        return " and ".join([first_step_text, *(text[0].lower() + text[1:] for text in other_step_texts)])


def suggest_fixes(
    session: Session,
    pod: Pod | PodRecord,
    decision: Decision,
    *,
    limits: SearchLimits = DEFAULT_LIMITS,
    costs: Mapping[str, float] = COSTS,
    closed_nodes: Collection[str] = (),
    workload_progress: WorkloadProgress | None = None,
) -> list[Suggestion]:
    """Return verified fixes for an unschedulable pod, cheapest first and disruptive ones last.

    The cluster must be in the state in which `decision` was made, and is left unchanged. No fix reopens the
    `closed_nodes` nodes.
    """
    is_gated = decision.outcome is Outcome.GATED
    if decision.framework is None or (decision.outcome is not Outcome.UNSCHEDULABLE and not is_gated):
        return []
    if not session.cluster.nodes.count or _calls_extenders(session, decision):
        return []
    unbound_pod = as_unbound_pod(pod)
    context, verifier = FixContext(session, unbound_pod, decision), FixVerifier(session, unbound_pod)
    workload_verifier = WorkloadVerifier(
        verifier, context.ownership, workload_progress or WorkloadProgress(), limits.max_scheduled_pods
    )
    candidates = CandidateGenerator(context, costs, frozenset(closed_nodes), allow_disruptive=limits.allow_disruptive)
    return FixSearch(verifier, limits, costs, workload_verifier=workload_verifier).run(candidates.for_any_node())


def suggestions_for_rejected(session: Session, pod: Pod, workload_progress: WorkloadProgress) -> list[Suggestion]:
    """Return a verified fix for a pod that admission rejects because of a misspelled class name."""
    typo_steps = tuple(class_typo_fixes(pod, session.cluster))
    if not typo_steps or (session.scheduler.transport is not None and session.scheduler.configuration.extenders):
        return []
    verifier = FixVerifier(session, pod)
    return FixSearch(
        verifier,
        DEFAULT_LIMITS,
        workload_verifier=WorkloadVerifier(
            verifier, index_workloads(session), workload_progress, DEFAULT_LIMITS.max_scheduled_pods
        ),
    ).run([typo_steps])


def _calls_extenders(session: Session, decision: Decision) -> bool:
    """Return whether trials would call an extender, which may have side effects."""
    scheduler = session.scheduler
    return scheduler.transport is not None and bool(scheduler.extenders.interested_clients(decision.pod.pod))


def suggestions_for_node(
    session: Session, pod: Pod | PodRecord, decision: Decision, node_row: int, *, costs: Mapping[str, float] = COSTS
) -> list[Suggestion]:
    """Return fixes that make one node feasible. Another node may still score higher."""
    if _calls_extenders(session, decision):
        return []
    unbound_pod = as_unbound_pod(pod)
    candidates = CandidateGenerator(FixContext(session, unbound_pod, decision), costs)
    search = FixSearch(FixVerifier(session, unbound_pod), DEFAULT_LIMITS, costs, session.cluster.nodes.names[node_row])
    return search.run(candidates.for_node(node_row))


def preferences_for_node(
    session: Session, pod: Pod | PodRecord, node_row: int, competing_rows: Sequence[int]
) -> list[Suggestion]:
    """Return changes that make a feasible node win: a preferred affinity, or cordoning its rivals."""
    unbound_pod = as_unbound_pod(pod)
    verifier, node = FixVerifier(session, unbound_pod), session.cluster.nodes.objects[node_row]
    fixes = []
    for steps in preference_fixes(
        to_document(unbound_pod), node, [session.cluster.nodes.objects[r] for r in competing_rows]
    ):
        verification = verifier.verify(steps)
        if verification is not None and verification.node == node.name:
            fixes.append(Suggestion(verifier.compose_steps(steps), fix_cost(steps), verification, highest_risk(steps)))
    return fixes


class FixSearch:
    """Tries candidates in order of cost until enough are verified.

    If given, `node` must become feasible, and `workload_verifier` verifies the candidates that schedule one pod.
    """

    def __init__(
        self,
        verifier: FixVerifier,
        search_limits: SearchLimits,
        costs: Mapping[str, float] = COSTS,
        node: str | None = None,
        workload_verifier: WorkloadVerifier | None = None,
    ) -> None:
        self._workload_verifier = workload_verifier
        self._verifier, self._search_limits, self._cost_by_fix_kind, self._required_node = (
            verifier,
            search_limits,
            costs,
            node,
        )

    def run(self, candidates: Iterable[FixSteps]) -> list[Suggestion]:
        """Return the verified fixes. Those that help only some replicas are a last resort."""
        search_limits, verifier = self._search_limits, self._verifier
        fixes = {
            _dedup_key(steps): self._to_suggestion(steps, verification, Risk.SAFE)
            for steps, verification in (self._workload_verifier.rollout_fixes() if self._workload_verifier else ())
        }
        ranked_candidates = [
            ((highest_risk(candidate) is Risk.DISRUPTIVE, fix_cost(candidate, self._cost_by_fix_kind)), candidate)
            for candidate in candidates
        ]
        for rank, steps in sorted(ranked_candidates, key=lambda ranked_candidate: ranked_candidate[0]):
            complete_fixes = {
                dedup_key: fix for dedup_key, fix in fixes.items() if not fix.verification.unscheduled_replicas
            }
            if sum(_fix_rank(fix) <= rank for fix in complete_fixes.values()) >= search_limits.max_fixes:
                break
            if verifier.trial_count >= search_limits.max_trials and not verifier.is_cached(steps):
                continue
            if _dedup_key(steps) in complete_fixes or any(
                _includes_steps(steps, known_fix.changes) for known_fix in complete_fixes.values()
            ):
                continue
            if (search_limits.allow_disruptive or not rank[0]) and (fix := self._verify_candidate(steps)) is not None:
                dedup_key = _dedup_key(tuple(step for step in fix.changes if step.kind != "rollout"))
                fixes[dedup_key] = min(
                    fixes.get(dedup_key, fix),
                    fix,
                    key=lambda known_fix: known_fix.verification.unscheduled_replicas or 0,
                )
        ordered_fixes = sorted(fixes.values(), key=_fix_rank)
        if self._cost_by_fix_kind == COSTS:  # a preemption never precedes a fix of equal risk that needs none
            ordered_fixes.sort(key=lambda fix: (fix.risk is Risk.DISRUPTIVE, fix.changes[0].kind == "priority"))
        if any(not fix.verification.unscheduled_replicas and fix.risk is not Risk.DISRUPTIVE for fix in ordered_fixes):
            ordered_fixes = [fix for fix in ordered_fixes if not fix.verification.unscheduled_replicas]
        return [
            fix for fix in ordered_fixes if not any(self._supersedes(other_fix, fix) for other_fix in ordered_fixes)
        ][: search_limits.max_fixes]

    def _supersedes(self, other_fix: Suggestion, fix: Suggestion) -> bool:
        """Return whether `other_fix` is a part of `fix`, or by default, a cheaper alternative to a workaround."""
        if other_fix.verification.unscheduled_replicas:
            return False
        fix_kind, is_cheaper = (
            fix.changes[0].kind,
            not self._search_limits.allow_disruptive and other_fix.cost < fix.cost,
        )
        if is_cheaper and (
            fix_kind in ("spread-drop", "pod-limit")
            or fix_kind == other_fix.changes[0].kind == "spread-relax"
            or (fix_kind == "label-node" and other_fix.changes[0].dedup_key == "idle")
        ):
            return True
        return len(other_fix.changes) < len(fix.changes) and _includes_steps(fix.changes, other_fix.changes)

    def _verify_candidate(self, steps: FixSteps) -> Suggestion | None:
        """Check a candidate for one pod, then for the pods that it evicts, then for the whole workload."""
        verification = self._verifier.verify(steps, allow_preemption=steps[0].kind == "priority")
        if verification is None or (self._required_node is not None and self._required_node not in verification.nodes):
            return None
        steps, verification = self._drop_unneeded_steps(steps, verification)
        risk = eviction_risk(self._verifier, verification)
        if risk is not None and steps[0].kind == "priority" and steps[0].risk is not None:
            risk = self._preemption_risk(verification, steps[0].risk)
        if risk is None or (risk is Risk.DISRUPTIVE and not self._search_limits.allow_disruptive):
            return None
        verified_fix = (
            self._workload_verifier.verify(steps, verification) if self._workload_verifier else (steps, verification)
        )
        if verified_fix is None or (
            highest_risk(verified_fix[0]) is Risk.DISRUPTIVE and not self._search_limits.allow_disruptive
        ):
            return None
        return self._to_suggestion(*verified_fix, risk)

    def _preemption_risk(self, verification: Verification, intended_risk: Risk) -> Risk:
        """Rate a preemption that a fix intends. A victim without a controller would be lost."""
        victims = (self._verifier.session.find(*victim.split("/", 1)) for victim in verification.victims)
        is_replaced = (victim and is_recreated(victim.pod) and not is_daemon_set_pod(victim.pod) for victim in victims)
        return intended_risk if all(is_replaced) else Risk.DISRUPTIVE

    def _to_suggestion(self, steps: FixSteps, verification: Verification, risk: Risk) -> Suggestion:
        return Suggestion(
            self._verifier.compose_steps(steps),
            self._final_cost(steps, verification),
            verification,
            max(risk, highest_risk(steps)),
        )

    def _drop_unneeded_steps(self, steps: FixSteps, verification: Verification) -> tuple[FixSteps, Verification]:
        """Drop unnecessary changes."""
        for step in steps if len(steps) > 1 else ():
            fewer_steps = tuple(other_step for other_step in steps if other_step is not step)
            reduced_result = self._verifier.verify(fewer_steps)
            if reduced_result is not None and (
                self._required_node is None or self._required_node in reduced_result.nodes
            ):
                return self._drop_unneeded_steps(fewer_steps, reduced_result)
        return steps, verification

    def _final_cost(self, steps: FixSteps, verification: Verification) -> float:
        """Return the cost, including victims and evicted pods that stay pending."""
        cost = fix_cost(steps, self._cost_by_fix_kind)
        if any(step.kind == "move" for step in steps):
            unscheduled_count = sum(
                1 for displacement in verification.evicted_pods if displacement.target_node is None
            )
            cost += unscheduled_count * (self._cost_by_fix_kind["evict"] - self._cost_by_fix_kind["move"])
        return round(cost + 0.5 * len(verification.victims), 2)


def _dedup_key(steps: FixSteps) -> object:
    """Return a key that is equal for the same fix on different nodes."""
    return tuple((c.kind, "" if c.node_row is not None else c.dedup_key or c.text) for c in steps)


def _includes_steps(steps: FixSteps, required_steps: FixSteps) -> bool:
    """Return whether `steps` include all of `required_steps`."""
    return all(any(_step_implies(step, other_step) for step in steps) for other_step in required_steps)


def _step_implies(step: FixStep, other_step: FixStep) -> bool:
    """Return whether a change implies another, as a deeper request cut does."""
    if step.kind == other_step.kind in ("request", "node-repair") and step.dedup_key == other_step.dedup_key:
        return step.cost_factor >= other_step.cost_factor
    return step.text == other_step.text


def _fix_rank(fix: Suggestion) -> tuple[bool, float]:
    return fix.risk is Risk.DISRUPTIVE, fix.cost
