"""PodSearch the candidates for one pod in order of cost, by scheduling it in forks of the cluster."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from typing import Any

from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.advice.candidates import CandidateGenerator
from kschedctl.advice.evictions import eviction_risk
from kschedctl.advice.fix import CandidateFix, Verification
from kschedctl.advice.harms import gives_way
from kschedctl.advice.search_limits import DEFAULT_LIMITS, SearchLimits
from kschedctl.advice.verifier import FixVerifier
from kschedctl.causes.pods.pod_setting_fixes import preference_fixes
from kschedctl.causes.steps.candidate import CandidateStep, CandidateSteps, LastResort
from kschedctl.causes.steps.context import FixContext, as_unbound_pod, typo_steps
from kschedctl.causes.steps.costs import COSTS, fix_cost
from kschedctl.causes.steps.kinds import FixKind, Risk, StepLoss
from kschedctl.causes.steps.step import highest_risk
from kschedctl.objects.json_patch import to_document
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.decision import Decision, Outcome
from kschedctl.simulation.session import Session
from kschedctl.workloads.controllers import is_daemon_set_pod, is_recreated

Confirm = Callable[[CandidateFix], CandidateFix | None]
"""Returns a candidate with what the question shows about it, or None if it is no fix."""
Allows = Callable[[CandidateSteps], bool]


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
    last_resort: LastResort | None = None,
) -> PodSearch:
    """Return the screen for a pod that is unschedulable or rejected. No candidate reopens the `closed_nodes`.

    The cluster must be in the state in which `decision` was made, and stay so while the screen runs.
    """
    unbound_pod = as_unbound_pod(pod)
    candidates = list[CandidateSteps]()
    last_resorts = list[CandidateSteps]()
    if isinstance(decision, AdmissionRejection) or decision.framework is None:
        calls_extenders = session.scheduler.transport is not None and session.scheduler.configuration.extenders
        candidates += [] if calls_extenders else filter(None, [typo_steps(unbound_pod, session)])
    elif (
        decision.outcome in (Outcome.UNSCHEDULABLE, Outcome.GATED)
        and session.cluster.nodes.count
        and not _calls_extenders(session, decision)
    ):
        context = FixContext(session, unbound_pod, decision)
        closed = frozenset(closed_nodes)
        candidates += CandidateGenerator(context, costs, closed, limits=limits).for_any_node()
        if last_resort is not None and not limits.allow_disruptive:
            wider_limits = replace(limits, allow_disruptive=True, allow_evictions=False)
            for steps in CandidateGenerator(context, costs, closed, limits=wider_limits).for_any_node():
                if len(steps) == 1 and steps[0].kind in last_resort.kinds and allows(steps):
                    last_resorts.append((last_resort.with_condition(steps[0]),))
    verifier = FixVerifier(session, unbound_pod)
    return PodSearch(verifier, filter(allows, candidates), limits, costs, last_resorts=last_resorts)


def _calls_extenders(session: Session, decision: Decision) -> bool:
    """Return whether trials would call an extender, which may have side effects."""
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
    """Return changes that make a feasible node win: a preferred affinity, or cordoning its rivals."""
    unbound_pod = as_unbound_pod(pod)
    verifier = FixVerifier(session, unbound_pod)
    node = session.cluster.nodes.objects[node_row]
    fixes = []
    for steps in preference_fixes(
        to_document(unbound_pod), node, [session.cluster.nodes.objects[row] for row in competing_rows]
    ):
        verification = verifier.verify(steps)
        if verification is not None and verification.node == node.name:
            fixes.append(CandidateFix(verifier.compose_steps(steps), fix_cost(steps), verification))
    return fixes


class PodSearch:
    """Tries candidates in order of cost until enough schedule the pod, on `node` if that is given."""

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
        self._last_resorts = sorted(last_resorts, key=lambda steps: fix_cost(steps, costs))
        self._verifier = verifier
        self._search_limits = search_limits
        self._cost_by_fix_kind = costs
        self._required_node = node
        ranked = (
            ((highest_risk(candidate) is Risk.DISRUPTIVE, fix_cost(candidate, costs)), candidate)
            for candidate in candidates
        )
        self._candidates = sorted(ranked, key=lambda pair: pair[0])

    def run(self, confirm: Confirm | None = None, known: Iterable[CandidateFix] = ()) -> list[CandidateFix]:
        """Return the best of the candidates and the `known` fixes, cheapest first and disruptive ones last.

        Those that help only some replicas count only if none helps all.
        """
        limits = self._search_limits
        verifier = self._verifier
        fixes = {_dedup_key(fix.steps): self._rated(fix) for fix in known}
        for rank, steps in self._candidates:
            complete = {key: fix for key, fix in fixes.items() if not fix.verification.unscheduled_replicas}
            if (
                sum(_fix_rank(fix) <= rank and not _stops_service(fix) for fix in complete.values())
                >= limits.max_fixes
            ):
                break
            is_affordable = verifier.trial_count < limits.max_trials or verifier.is_cached(steps)
            if not is_affordable or _is_covered(steps, complete) or (rank[0] and not limits.allow_disruptive):
                continue
            if (fix := self._screened(steps)) and confirm:
                fix = confirm(fix)
            if fix and ((fix := self._rated(fix)).risk is not Risk.DISRUPTIVE or limits.allow_disruptive):
                key = _dedup_key(tuple(step for step in fix.steps if step.kind != FixKind.ROLLOUT))
                fixes[key] = min(
                    fixes.get(key, fix), fix, key=lambda rival: rival.verification.unscheduled_replicas or 0
                )
        return self._best(fixes.values()) or self._first_last_resort(confirm)

    def _first_last_resort(self, confirm: Confirm | None) -> list[CandidateFix]:
        """Return the cheapest last resort that leaves no replica unscheduled, if there is one."""
        for steps in self._last_resorts[: self._search_limits.max_fixes]:
            if (fix := self._screened(steps)) and confirm:
                fix = confirm(fix)
            if fix and fix.risk is not Risk.DISRUPTIVE and not fix.verification.unscheduled_replicas:
                return [self._rated(fix)]
        return []

    def _best(self, fixes: Iterable[CandidateFix]) -> list[CandidateFix]:
        ordered = sorted(fixes, key=_fix_rank)
        if self._cost_by_fix_kind == COSTS:  # a preemption never precedes a fix of equal risk that needs none
            ordered.sort(key=lambda fix: (fix.risk is Risk.DISRUPTIVE, fix.steps[0].kind == FixKind.PRIORITY))
            ordered.sort(key=lambda fix: (fix.risk is Risk.DISRUPTIVE, gives_way(fix.steps)))
            ordered = _with_nodes_before_outages(ordered)
            ordered.sort(key=lambda fix: any(change.kind == FixKind.DATA_LOSS for change in fix.steps))
        if any(not fix.verification.unscheduled_replicas and fix.risk is not Risk.DISRUPTIVE for fix in ordered):
            ordered = [fix for fix in ordered if not fix.verification.unscheduled_replicas]
        best = [fix for fix in ordered if not any(self._supersedes(other, fix) for other in ordered)]
        return best[: self._search_limits.max_fixes]

    def _supersedes(self, other_fix: CandidateFix, fix: CandidateFix) -> bool:
        """Return whether `other_fix` is a part of `fix`, or by default, a cheaper alternative to a workaround."""
        if other_fix.verification.unscheduled_replicas:
            return False
        fix_kind = fix.steps[0].kind
        is_cheaper = not self._search_limits.allow_disruptive and other_fix.cost < fix.cost
        if is_cheaper and (
            fix_kind == FixKind.SPREAD_DROP
            or (fix_kind == FixKind.POD_LIMIT and other_fix.steps[0].kind != FixKind.UNCORDON)
            or fix_kind == other_fix.steps[0].kind == FixKind.SPREAD_RELAX
            or (fix_kind == FixKind.LABEL_NODE and other_fix.steps[0].dedup_key == "idle")
        ):
            return True
        return len(other_fix.steps) < len(fix.steps) and _includes_steps(fix.steps, other_fix.steps)

    def _screened(self, steps: CandidateSteps) -> CandidateFix | None:
        """Check a candidate for one pod, and then for the pods that it evicts."""
        verification = self._verifier.verify(steps, allow_preemption=steps[0].kind == FixKind.PRIORITY)
        if verification is None or (self._required_node is not None and self._required_node not in verification.nodes):
            return None
        steps, verification = self._drop_unneeded_steps(steps, verification)
        risk = eviction_risk(self._verifier, verification)
        if risk is not None and steps[0].kind == FixKind.PRIORITY and steps[0].risk is not None:
            risk = self._preemption_risk(verification, steps[0].risk)
        if risk is None or (risk is Risk.DISRUPTIVE and not self._search_limits.allow_disruptive):
            return None
        return CandidateFix(self._verifier.compose_steps(steps), 0, verification, risk)

    def _preemption_risk(self, verification: Verification, intended_risk: Risk) -> Risk:
        """Rate a preemption that a fix intends. A victim without a controller would be lost."""
        victims = (self._verifier.session.find(*victim.split("/", 1)) for victim in verification.victims)
        is_replaced = (victim and is_recreated(victim.pod) and not is_daemon_set_pod(victim.pod) for victim in victims)
        return intended_risk if all(is_replaced) else Risk.DISRUPTIVE

    def _rated(self, fix: CandidateFix) -> CandidateFix:
        return replace(fix, cost=self._final_cost(fix.steps, fix.verification))

    def _drop_unneeded_steps(
        self, steps: CandidateSteps, verification: Verification
    ) -> tuple[CandidateSteps, Verification]:
        """Drop unnecessary changes."""
        for step in steps if len(steps) > 1 else ():
            fewer_steps = tuple(other_step for other_step in steps if other_step is not step)
            reduced_result = self._verifier.verify(fewer_steps)
            if reduced_result is not None and (
                self._required_node is None or self._required_node in reduced_result.nodes
            ):
                return self._drop_unneeded_steps(fewer_steps, reduced_result)
        return steps, verification

    def _final_cost(self, steps: CandidateSteps, verification: Verification) -> float:
        """Return the cost, including victims and evicted pods that stay pending."""
        cost = fix_cost(steps, self._cost_by_fix_kind)
        if any(step.kind == FixKind.MOVE for step in steps):
            unscheduled_count = sum(
                1 for displacement in verification.evicted_pods if displacement.target_node is None
            )
            cost += unscheduled_count * (self._cost_by_fix_kind[FixKind.EVICT] - self._cost_by_fix_kind[FixKind.MOVE])
        return round(cost + 0.5 * len(verification.victims), 2)


def _stops_service(fix: CandidateFix) -> bool:
    return any(step.loss is StepLoss.OUTAGE for step in fix.steps)


def _with_nodes_before_outages(fixes: Sequence[CandidateFix]) -> list[CandidateFix]:
    """Move the fixes that stop a service behind the one that adds nodes, if there is one."""
    end = next((index + 1 for index, fix in enumerate(fixes) if fix.kinds == [FixKind.NEW_NODE]), 0)
    return [*sorted(fixes[:end], key=_stops_service), *fixes[end:]]


def _dedup_key(steps: CandidateSteps) -> object:
    """Return a key that is equal for the same fix on different nodes."""
    return tuple((step.kind, "" if step.node_row is not None else step.dedup_key or step.text) for step in steps)


def _includes_steps(steps: CandidateSteps, required_steps: CandidateSteps) -> bool:
    """Return whether `steps` include all of `required_steps`."""
    return all(any(_step_implies(step, other_step) for step in steps) for other_step in required_steps)


def _step_implies(step: CandidateStep, other_step: CandidateStep) -> bool:
    """Return whether a change implies another, as a deeper request cut does."""
    if (
        step.kind == other_step.kind in (FixKind.REQUEST, FixKind.NODE_REPAIR)
        and step.dedup_key == other_step.dedup_key
    ):
        return step.cost_factor >= other_step.cost_factor
    return step.text == other_step.text


def _fix_rank(fix: CandidateFix) -> tuple[bool, float]:
    return fix.risk is Risk.DISRUPTIVE, fix.cost


def _is_covered(steps: CandidateSteps, complete: Mapping[Any, CandidateFix]) -> bool:
    """Return whether a complete fix, by its key, makes a candidate unnecessary."""
    return _dedup_key(steps) in complete or any(_includes_steps(steps, fix.steps) for fix in complete.values())
