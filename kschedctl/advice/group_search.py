"""Search for fixes for a pod group."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Final

import numpy as np
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.advice.candidates import CandidateGenerator
from kschedctl.advice.costs import COSTS
from kschedctl.advice.fix_context import FixContext, as_unbound_pod
from kschedctl.advice.fix_generators.pod_groups import (
    best_domains,
    evictions_in_domain,
    lower_min_count,
    new_nodes_in_domain,
    smaller_requests,
    topology_key_fixes,
)
from kschedctl.advice.fix_step import FixStep, FixSteps, PodPatch
from kschedctl.advice.group_verifier import GroupVerifier
from kschedctl.advice.search import FixSearch, Suggestion
from kschedctl.advice.search_limits import DEFAULT_LIMITS, SearchLimits
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.group_summary import GroupSummary
from kschedctl.scheduler.gangs.decision import GroupOutcome
from kschedctl.simulation.group_cycle import pending_members
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod, remove_existing_pod

_FIXABLE_OUTCOMES: Final = (GroupOutcome.UNSCHEDULABLE.value, GroupOutcome.GATED.value)
_MAX_NODES: Final = 8
_EXCLUDED_KINDS: Final = ("priority", "new-node")
"""Priority is set on the group, and new nodes are counted for the whole group."""
_Candidates = tuple[list[FixSteps], list[list[FixStep]]]
"""Independent fixes, and ladders of ever larger changes to bisect."""


class GroupAdvice(Struct, frozen=True):
    """The fixes `fixes` for a group, and the equivalent pods (`equivalent_pods`) that a pod patch applies to."""

    fixes: list[Suggestion]
    equivalent_pods: Sequence[Pod] = ()


def group_suggestions(
    session: Session,
    pod: Pod | PodRecord,
    other_members: Sequence[Pod] = (),
    *,
    limits: SearchLimits = DEFAULT_LIMITS,
    costs: Mapping[str, float] = COSTS,
    closed_nodes: Collection[str] = (),
) -> GroupAdvice:
    """Return fixes that schedule a pod with its group.

    `other_members` are the new pods that are evaluated with it. See `suggestions` for the remaining arguments.
    """
    with session.cluster.fork():
        # Replace the pending pods with unbound copies that can be patched.
        pending = [] if isinstance(pod, Pod) else pending_members(session, pod)
        for record in pending:
            remove_existing_pod(session, record)
        members = (
            list(other_members)
            if isinstance(pod, Pod)
            else [as_unbound_pod(r) for r in pending if r.pod.source]
        )
        required_pod = as_unbound_pod(pod)
        if all(member.full_name != required_pod.full_name for member in members):
            members.append(required_pod)
        with evaluate_pod(session, required_pod, members) as decision:
            group_result = None if isinstance(decision, AdmissionRejection) else decision.group
        if group_result is None or not group_result.exists or group_result.outcome not in _FIXABLE_OUTCOMES:
            return GroupAdvice([])
        max_trials = limits.max_group_trials(
            len(members), session.cluster.nodes.count, max(1, len(group_result.placements))
        )
        if not max_trials:
            return GroupAdvice([])
        name = next(
            (member.pod for member in group_result.members if member.tried and member.node is None), None
        )
        gated = next((member for member in members if member.spec.scheduling_gates), None)
        failing = next((member for member in members if member.full_name == name), gated)
        verifier = GroupVerifier(session, failing or required_pod, members, required_pod, pending)
        new_generator = partial(
            CandidateGenerator,
            costs=costs,
            closed_nodes=frozenset(closed_nodes),
            disruptive=limits.allow_disruptive,
        )
        candidates = _candidate_fixes(verifier, group_result, members, new_generator) if failing else ([], [])
        fixes = _verified_fixes(
            verifier, group_result, candidates, replace(limits, max_trials=max_trials), costs
        )
        return GroupAdvice(fixes, verifier.equivalent_pods)


def _verified_fixes(
    verifier: GroupVerifier,
    group: GroupSummary,
    candidates: _Candidates,
    limits: SearchLimits,
    costs: Mapping[str, float],
) -> list[Suggestion]:
    """Search the candidates, the other topology keys, and the first step of each ladder that works."""
    cluster, (fixes, ladders) = verifier.session.cluster, candidates
    fixes = [*fixes, *((candidate,) for candidate in topology_key_fixes(cluster, group))]

    def bisect(length: int, step_at: Callable[[int], FixStep | None]) -> None:
        low, high, best = 0, length, None
        while low < high:
            if (
                verifier.trial_count >= limits.max_trials
                or (candidate := step_at(middle := (low + high) // 2)) is None
            ):
                return
            if verifier.verify((candidate,)) is None:
                low = middle + 1
            else:
                high, best = middle, candidate
        if best is not None:
            fixes.append((best,))

    max_min_count = (group.minimum or 1) - 1
    bisect(max_min_count, lambda index: lower_min_count(cluster, group, max_min_count - index))
    for ladder in ladders:
        bisect(len(ladder), ladder.__getitem__)
    return FixSearch(verifier, limits, costs).run(fixes)


def _candidate_fixes(
    verifier: GroupVerifier,
    group: GroupSummary,
    members: Sequence[Pod],
    new_generator: Callable[[FixContext], CandidateGenerator],
) -> _Candidates:
    """Generate candidates for the first unschedulable pod, with the earlier pods on their nodes."""
    session, ladders = verifier.session, list[list[FixStep]]()
    bound_before = _bound_pod_ids(session)
    with evaluate_pod(session, verifier.pod, members) as decision:
        if isinstance(decision, AdmissionRejection) or decision.framework is None:
            return [], []
        context = FixContext(session, verifier.pod, decision, _bound_pod_ids(session) - bound_before)
        fixes = [
            fix
            for fix in new_generator(context).for_any_node()
            if all(c.kind not in _EXCLUDED_KINDS for c in fix)
        ]
        fixes += _combine_across_nodes(fixes)
        for domain, rows in best_domains(context, group):
            fixes += _prefixes(evictions_in_domain(context, rows))
            ladders.append(smaller_requests(context, rows, len(members)))
            ladders.append(new_nodes_in_domain(context, rows, domain, _MAX_NODES))
    reword = partial(_reword_for_members, members=len(verifier.equivalent_pods))
    return [tuple(map(reword, fix)) for fix in fixes], [list(map(reword, ladder)) for ladder in ladders]


def _bound_pod_ids(session: Session) -> frozenset[int]:
    return frozenset(np.flatnonzero(session.cluster.pods.node >= 0).tolist())


def _prefixes(steps: Sequence[FixStep]) -> list[FixSteps]:
    """Return every nonempty prefix."""
    return [tuple(steps[: count + 1]) for count in range(len(steps))]


def _combine_across_nodes(fixes: Sequence[FixSteps]) -> list[FixSteps]:
    """Combine single-node changes of the same kind."""
    by_kind: dict[str, list[FixStep]] = {}
    for steps in fixes:
        if len(steps) == 1 and steps[0].node_row is not None and not steps[0].dedup_key:
            by_kind.setdefault(steps[0].kind, []).append(steps[0])
    return [combination for same_kind in by_kind.values() for combination in _prefixes(same_kind)[1:]]


def _reword_for_members(step: FixStep, members: int) -> FixStep:
    """Reword a pod patch to cover all equivalent pods."""
    if members < 2 or not any(isinstance(edit, PodPatch) for edit in step.edits):
        return step
    return replace(
        step, text=f"{step.text} for each of its {members} pods", dedup_key=step.dedup_key or step.text
    )
