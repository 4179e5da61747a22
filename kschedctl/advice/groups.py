"""Search for fixes for a pod group."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Final

import numpy as np
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.invalid import Invalid
from kschedctl.advice.costs import COSTS
from kschedctl.advice.group_proof import GroupProver
from kschedctl.advice.limits import BRIEF, Limits
from kschedctl.advice.measure import Measure, Measures, PodPatch
from kschedctl.advice.obstacles.groups import (
    domains_of,
    leaving_in,
    nodes_in,
    other_keys,
    smaller_minimum,
    smaller_requests,
)
from kschedctl.advice.remedies import Remedies
from kschedctl.advice.search import Search, Suggestion
from kschedctl.advice.situation import Situation, placed_anew
from kschedctl.cluster.pods import PodRecord
from kschedctl.gangs.decision import GroupOutcome
from kschedctl.objects.pod import Pod
from kschedctl.scheduling.group_answer import GroupAnswer
from kschedctl.simulation.group_cycle import waiting_members
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.explain import judging, take_out

_FIXABLE: Final = (GroupOutcome.UNSCHEDULABLE.value, GroupOutcome.GATED.value)
_MAX_NODES: Final = 8
_EXCLUDED_KINDS: Final = ("priority", "new-node")
"""Priority is set on the group, and new nodes are counted for the whole group."""
_Candidates = tuple[list[Measures], list[list[Measure]]]
"""Independent fixes, and ladders of ever larger changes to bisect."""


class GroupAdvice(Struct, frozen=True):
    """The fixes `found` for a group, and the equivalent pods (`alike`) that a pod patch applies to."""

    found: list[Suggestion]
    alike: Sequence[Pod] = ()


def group_suggestions(
    session: Session,
    pod: Pod | PodRecord,
    others: Sequence[Pod] = (),
    *,
    limits: Limits = BRIEF,
    costs: Mapping[str, float] = COSTS,
    closed: Collection[str] = (),
) -> GroupAdvice:
    """Return fixes that schedule a pod with its group.

    `others` are the new pods that are evaluated with it. See `suggestions` for the remaining arguments.
    """
    with session.cluster.fork():
        # Replace the pending pods with unbound copies that can be patched.
        waiting = [] if isinstance(pod, Pod) else waiting_members(session, pod)
        for record in waiting:
            take_out(session, record)
        members = list(others) if isinstance(pod, Pod) else [placed_anew(r) for r in waiting if r.pod.source]
        subject = placed_anew(pod)
        if all(member.full_name != subject.full_name for member in members):
            members.append(subject)
        with judging(session, subject, members) as decision:
            answer = None if isinstance(decision, Invalid) else decision.group
        if answer is None or not answer.exists or answer.outcome not in _FIXABLE:
            return GroupAdvice([])
        trials = limits.for_group(len(members), session.cluster.nodes.count, max(1, len(answer.placements)))
        if not trials:
            return GroupAdvice([])
        name = next((member.pod for member in answer.members if member.tried and member.node is None), None)
        gated = next((member for member in members if member.spec.scheduling_gates), None)
        failing = next((member for member in members if member.full_name == name), gated)
        prover = GroupProver(session, failing or subject, members, subject, waiting)
        remedies = partial(Remedies, costs=costs, closed=frozenset(closed), disruptive=limits.disruptive)
        candidates = _candidates(prover, answer, members, remedies) if failing else ([], [])
        fixes = _verified_fixes(prover, answer, candidates, replace(limits, trials=trials), costs)
        return GroupAdvice(fixes, prover.alike)


def _verified_fixes(
    prover: GroupProver,
    group: GroupAnswer,
    candidates: _Candidates,
    limits: Limits,
    costs: Mapping[str, float],
) -> list[Suggestion]:
    """Search the candidates, the other topology keys, and the first step of each ladder that works."""
    cluster, (changes, ladders) = prover.session.cluster, candidates
    changes = [*changes, *((change,) for change in other_keys(cluster, group))]

    def bisect(length: int, step: Callable[[int], Measure | None]) -> None:
        low, high, best = 0, length, None
        while low < high:
            if prover.trials >= limits.trials or (change := step(middle := (low + high) // 2)) is None:
                return
            if prover.prove((change,)) is None:
                low = middle + 1
            else:
                high, best = middle, change
        if best is not None:
            changes.append((best,))

    below = (group.minimum or 1) - 1
    bisect(below, lambda index: smaller_minimum(cluster, group, below - index))
    for ladder in ladders:
        bisect(len(ladder), ladder.__getitem__)
    return Search(prover, limits, costs).run(changes)


def _candidates(
    prover: GroupProver, group: GroupAnswer, members: Sequence[Pod], remedies: Callable[[Situation], Remedies]
) -> _Candidates:
    """Generate candidates for the first unschedulable pod, with the earlier pods on their nodes."""
    session, ladders = prover.session, list[list[Measure]]()
    before = _bound_pod_ids(session)
    with judging(session, prover.pod, members) as decision:
        if isinstance(decision, Invalid) or decision.framework is None:
            return [], []
        situation = Situation(session, prover.pod, decision, _bound_pod_ids(session) - before)
        fixes = [
            fix for fix in remedies(situation).anywhere() if all(c.kind not in _EXCLUDED_KINDS for c in fix)
        ]
        fixes += _on_several_nodes(fixes)
        for domain, rows in domains_of(situation, group):
            fixes += _prefixes(leaving_in(situation, rows))
            ladders.append(smaller_requests(situation, rows, len(members)))
            ladders.append(nodes_in(situation, rows, domain, _MAX_NODES))
    reword = partial(_for_each_member, members=len(prover.alike))
    return [tuple(map(reword, fix)) for fix in fixes], [list(map(reword, ladder)) for ladder in ladders]


def _bound_pod_ids(session: Session) -> frozenset[int]:
    return frozenset(np.flatnonzero(session.cluster.pods.node >= 0).tolist())


def _prefixes(changes: Sequence[Measure]) -> list[Measures]:
    """Return every nonempty prefix."""
    return [tuple(changes[: count + 1]) for count in range(len(changes))]


def _on_several_nodes(found: Sequence[Measures]) -> list[Measures]:
    """Combine single-node changes of the same kind."""
    kinds: dict[str, list[Measure]] = {}
    for changes in found:
        if len(changes) == 1 and changes[0].row is not None and not changes[0].topic:
            kinds.setdefault(changes[0].kind, []).append(changes[0])
    return [several for alike in kinds.values() for several in _prefixes(alike)[1:]]


def _for_each_member(change: Measure, members: int) -> Measure:
    """Reword a pod patch to cover all equivalent pods."""
    if members < 2 or not any(isinstance(edit, PodPatch) for edit in change.edits):
        return change
    return replace(
        change, text=f"{change.text} for each of its {members} pods", topic=change.topic or change.text
    )
