"""Search for fixes by verifying candidates in order of cost."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence

from msgspec import Struct

from kschedctl.advice.costs import COSTS, cost_of
from kschedctl.advice.evictions import eviction_risk
from kschedctl.advice.json_patch import document_of
from kschedctl.advice.limits import BRIEF, Limits
from kschedctl.advice.measure import Measure, Measures, risk_of
from kschedctl.advice.obstacles.whole import class_typos, winning
from kschedctl.advice.proof import Proof, Prover
from kschedctl.advice.remedies import Remedies
from kschedctl.advice.risk import Risk
from kschedctl.advice.situation import Situation, ownership_of, placed_anew
from kschedctl.advice.workload_proof import Progress, WorkloadProver
from kschedctl.cluster.pods import PodRecord
from kschedctl.objects.pod import Pod
from kschedctl.scheduling.decision import Decision, Outcome
from kschedctl.simulation.session import Session


class Suggestion(Struct, frozen=True):
    """A verified fix. All of its changes are needed."""

    changes: Measures
    cost: float
    proof: Proof
    risk: Risk = Risk.TRADE_OFF

    @property
    def text(self) -> str:
        """The fix as one instruction."""
        first, *others = (change.text for change in self.changes)
        return " and ".join([first, *(text[0].lower() + text[1:] for text in others)])


def suggestions(
    session: Session,
    pod: Pod | PodRecord,
    decision: Decision,
    *,
    limits: Limits = BRIEF,
    costs: Mapping[str, float] = COSTS,
    closed: Collection[str] = (),
    progress: Progress | None = None,
) -> list[Suggestion]:
    """Return verified fixes for an unschedulable pod, cheapest first and disruptive ones last.

    The cluster must be in the state in which `decision` was made, and is left unchanged. No fix reopens the
    `closed` nodes.
    """
    gated = decision.outcome is Outcome.GATED
    if decision.framework is None or (decision.outcome is not Outcome.UNSCHEDULABLE and not gated):
        return []
    if not session.cluster.nodes.count or _asks_extenders(session, decision):
        return []
    unbound = placed_anew(pod)
    situation, prover = Situation(session, unbound, decision), Prover(session, unbound)
    workload = WorkloadProver(prover, situation.ownership, progress or Progress(), limits.work)
    candidates = Remedies(situation, costs, frozenset(closed), disruptive=limits.disruptive)
    return Search(prover, limits, costs, workload=workload).run(candidates.anywhere())


def suggestions_for_rejected(session: Session, pod: Pod, progress: Progress) -> list[Suggestion]:
    """Return a verified fix for a pod that admission rejects because of a misspelled class name."""
    typos = tuple(class_typos(pod, session.cluster))
    if not typos or (session.scheduler.transport is not None and session.scheduler.configuration.extenders):
        return []
    prover = Prover(session, pod)
    return Search(
        prover, BRIEF, workload=WorkloadProver(prover, ownership_of(session), progress, BRIEF.work)
    ).run([typos])


def _asks_extenders(session: Session, decision: Decision) -> bool:
    """Return whether trials would call an extender, which may have side effects."""
    scheduler = session.scheduler
    return scheduler.transport is not None and bool(scheduler.extenders.interested(decision.pod.pod))


def suggestions_for_node(
    session: Session,
    pod: Pod | PodRecord,
    decision: Decision,
    row: int,
    *,
    costs: Mapping[str, float] = COSTS,
) -> list[Suggestion]:
    """Return fixes that make one node feasible. Another node may still score higher."""
    if _asks_extenders(session, decision):
        return []
    unbound = placed_anew(pod)
    candidates = Remedies(Situation(session, unbound, decision), costs)
    search = Search(Prover(session, unbound), BRIEF, costs, session.cluster.nodes.names[row])
    return search.run(candidates.on(row))


def preferences_for_node(
    session: Session, pod: Pod | PodRecord, row: int, rivals: Sequence[int]
) -> list[Suggestion]:
    """Return changes that make a feasible node win: a preferred affinity, or cordoning its rivals."""
    unbound = placed_anew(pod)
    prover, node = Prover(session, unbound), session.cluster.nodes.objects[row]
    found = []
    for changes in winning(document_of(unbound), node, [session.cluster.nodes.objects[r] for r in rivals]):
        proof = prover.prove(changes)
        if proof is not None and proof.node == node.name:
            found.append(Suggestion(prover.fitted(changes), cost_of(changes), proof, risk_of(changes)))
    return found


class Search:
    """Tries candidates in order of cost until enough are verified.

    If given, `node` must become feasible, and `workload` verifies the candidates that schedule one pod.
    """

    def __init__(
        self,
        prover: Prover,
        limits: Limits,
        costs: Mapping[str, float] = COSTS,
        node: str | None = None,
        workload: WorkloadProver | None = None,
    ) -> None:
        self._workload = workload
        self._prover, self._limits, self._costs, self._node = prover, limits, costs, node

    def run(self, candidates: Iterable[Measures]) -> list[Suggestion]:
        """Return the verified fixes. Those that help only some replicas are a last resort."""
        limits, prover = self._limits, self._prover
        fixes = {
            _subject(changes): self._suggestion(changes, proof, Risk.SAFE)
            for changes, proof in (self._workload.rollout_fixes() if self._workload else ())
        }
        ranked = [((risk_of(c) is Risk.DISRUPTIVE, cost_of(c, self._costs)), c) for c in candidates]
        for rank, changes in sorted(ranked, key=lambda entry: entry[0]):
            complete = {subject: fix for subject, fix in fixes.items() if not fix.proof.remaining}
            if sum(_rank(fix) <= rank for fix in complete.values()) >= limits.enough:
                break
            if prover.trials >= limits.trials and not prover.knows(changes):
                continue
            if _subject(changes) in complete or any(_contains(changes, f.changes) for f in complete.values()):
                continue
            if (limits.disruptive or not rank[0]) and (fix := self._verified(changes)) is not None:
                subject = _subject(tuple(change for change in fix.changes if change.kind != "rollout"))
                fixes[subject] = min(fixes.get(subject, fix), fix, key=lambda f: f.proof.remaining or 0)
        ordered = sorted(fixes.values(), key=_rank)
        if any(not fix.proof.remaining and fix.risk is not Risk.DISRUPTIVE for fix in ordered):
            ordered = [fix for fix in ordered if not fix.proof.remaining]
        return [fix for fix in ordered if not any(self._supersedes(o, fix) for o in ordered)][: limits.enough]

    def _supersedes(self, other: Suggestion, fix: Suggestion) -> bool:
        """Return whether `other` is a part of `fix`, or by default, a cheaper alternative to a workaround."""
        if other.proof.remaining:
            return False
        kind, milder = fix.changes[0].kind, not self._limits.disruptive and other.cost < fix.cost
        if milder and (
            kind in ("spread-drop", "pod-limit") or kind == other.changes[0].kind == "spread-relax"
        ):
            return True
        return len(other.changes) < len(fix.changes) and _contains(fix.changes, other.changes)

    def _verified(self, changes: Measures) -> Suggestion | None:
        """Check a candidate for one pod, then for the pods that it evicts, then for the whole workload."""
        proof = self._prover.prove(changes, preempting=changes[0].kind == "priority")
        if proof is None or (self._node is not None and self._node not in proof.nodes):
            return None
        changes, proof = self._needed(changes, proof)
        risk = eviction_risk(self._prover, proof)
        if risk is None or (risk is Risk.DISRUPTIVE and not self._limits.disruptive):
            return None
        verified = self._workload.verify(changes, proof) if self._workload else (changes, proof)
        if verified is None or (risk_of(verified[0]) is Risk.DISRUPTIVE and not self._limits.disruptive):
            return None
        return self._suggestion(*verified, risk)

    def _suggestion(self, changes: Measures, proof: Proof, risk: Risk) -> Suggestion:
        return Suggestion(
            self._prover.fitted(changes), self._settled(changes, proof), proof, max(risk, risk_of(changes))
        )

    def _needed(self, changes: Measures, proof: Proof) -> tuple[Measures, Proof]:
        """Drop unnecessary changes."""
        for change in changes if len(changes) > 1 else ():
            fewer = tuple(other for other in changes if other is not change)
            found = self._prover.prove(fewer)
            if found is not None and (self._node is None or self._node in found.nodes):
                return self._needed(fewer, found)
        return changes, proof

    def _settled(self, changes: Measures, proof: Proof) -> float:
        """Return the cost, including victims and evicted pods that stay pending."""
        cost = cost_of(changes, self._costs)
        if any(change.kind == "move" for change in changes):
            lost = sum(1 for move in proof.moves if move.target is None)
            cost += lost * (self._costs["evict"] - self._costs["move"])
        return round(cost + 0.5 * len(proof.victims), 2)


def _subject(changes: Measures) -> object:
    """Return a key that is equal for the same fix on different nodes."""
    return tuple((c.kind, "" if c.row is not None else c.topic or c.text) for c in changes)


def _contains(changes: Measures, known: Measures) -> bool:
    """Return whether `changes` include all of `known`."""
    return all(any(_covers(change, other) for change in changes) for other in known)


def _covers(change: Measure, other: Measure) -> bool:
    """Return whether a change implies another, as a deeper request cut does."""
    if change.kind == other.kind in ("request", "node-repair") and change.topic == other.topic:
        return change.size >= other.size
    return change.text == other.text


def _rank(fix: Suggestion) -> tuple[bool, float]:
    return fix.risk is Risk.DISRUPTIVE, fix.cost
