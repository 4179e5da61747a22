"""PodSearch the candidates for a pod group."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from typing import Final

import numpy as np
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection
from kschedctl.advice.candidates import CandidateGenerator
from kschedctl.advice.fix import CandidateFix
from kschedctl.advice.group_verifier import GroupVerifier
from kschedctl.advice.pod_search import PodSearch
from kschedctl.advice.search_limits import DEFAULT_LIMITS, SearchLimits
from kschedctl.causes.pods.pod_group_fixes import (
    best_domains,
    evictions_in_domain,
    lower_min_count,
    new_nodes_in_domain,
    smaller_requests,
    topology_key_fixes,
)
from kschedctl.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.causes.steps.context import FixContext, as_unbound_pod
from kschedctl.causes.steps.costs import COSTS
from kschedctl.causes.steps.edits import PodPatch
from kschedctl.causes.steps.kinds import FixKind
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.pod_table import PodRecord
from kschedctl.scheduler.cycle.group_summary import GroupSummary
from kschedctl.scheduler.gangs.decision import GroupOutcome
from kschedctl.simulation.group_cycle import pending_members
from kschedctl.simulation.session import Session
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod, remove_existing_pod

_FIXABLE_OUTCOMES: Final = (GroupOutcome.UNSCHEDULABLE.value, GroupOutcome.GATED.value)
_MAX_NODES: Final = 8
_EXCLUDED_KINDS: Final = (FixKind.PRIORITY, FixKind.NEW_NODE)
"""Priority is set on the group, and new nodes are counted for the whole group."""
_Candidates = tuple[list[CandidateSteps], list[list[CandidateStep]]]
"""Independent fixes, and ladders of ever larger changes to bisect."""


class GroupAdvice(Struct, frozen=True):
    """The fixes `fixes` for a group, and the equivalent pods (`equivalent_pods`) that a pod patch applies to."""

    fixes: list[CandidateFix]
    equivalent_pods: Sequence[Pod] = ()


def group_suggestions(
    session: Session,
    pod: Pod | PodRecord,
    other_members: Sequence[Pod] = (),
    *,
    search_limits: SearchLimits = DEFAULT_LIMITS,
    costs: Mapping[str, float] = COSTS,
    closed_nodes: Collection[str] = (),
) -> GroupAdvice:
    """Return fixes that schedule a pod with its group.

    `other_members` are the new pods that are evaluated with it. See `prepare_pod_search` for the remaining arguments.
    """
    with session.cluster.fork():
        # Replace the pending pods with unbound copies that can be patched.
        pending_records = [] if isinstance(pod, Pod) else pending_members(session, pod)
        for pod_record in pending_records:
            remove_existing_pod(session, pod_record)
        members = (
            list(other_members)
            if isinstance(pod, Pod)
            else [as_unbound_pod(record) for record in pending_records if record.pod.source]
        )
        required_pod = as_unbound_pod(pod)
        if all(member.full_name != required_pod.full_name for member in members):
            members.append(required_pod)
        with evaluate_pod(session, required_pod, members) as decision:
            group_result = None if isinstance(decision, AdmissionRejection) else decision.group
        if group_result is None or not group_result.exists or group_result.outcome not in _FIXABLE_OUTCOMES:
            return GroupAdvice([])
        max_trials = search_limits.max_group_trials(
            len(members), session.cluster.nodes.count, max(1, len(group_result.placements))
        )
        if not max_trials:
            return GroupAdvice([])
        failing_member = _failing_member(group_result, members)
        verifier = GroupVerifier(session, failing_member or required_pod, members, required_pod, pending_records)
        new_generator = partial(
            CandidateGenerator,
            costs=costs,
            closed_nodes=frozenset(closed_nodes),
            limits=search_limits,
        )
        candidates = _candidate_fixes(verifier, group_result, members, new_generator) if failing_member else ([], [])
        fixes = _verified_fixes(
            verifier, group_result, candidates, replace(search_limits, max_trials=max_trials), costs
        )
        return GroupAdvice(fixes, verifier.equivalent_pods)


def _verified_fixes(
    verifier: GroupVerifier,
    group_summary: GroupSummary,
    candidates: _Candidates,
    search_limits: SearchLimits,
    costs: Mapping[str, float],
) -> list[CandidateFix]:
    """Search the candidates, the other topology keys, and the first step of each ladder that works."""
    cluster = verifier.session.cluster
    fixes, step_ladders = candidates
    fixes = [*fixes, *((candidate,) for candidate in topology_key_fixes(cluster, group_summary))]

    def bisect(ladder_length: int, step_at: Callable[[int], CandidateStep | None]) -> None:
        lower_index = 0
        upper_index = ladder_length
        best_step = None
        while lower_index < upper_index:
            if (
                verifier.trial_count >= search_limits.max_trials
                or (candidate := step_at(middle := (lower_index + upper_index) // 2)) is None
            ):
                return
            if verifier.verify((candidate,)) is None:
                lower_index = middle + 1
            else:
                upper_index = middle
                best_step = candidate
        if best_step is not None:
            fixes.append((best_step,))

    max_min_count = (group_summary.minimum or 1) - 1
    bisect(max_min_count, lambda index: lower_min_count(cluster, group_summary, max_min_count - index))
    for step_ladder in step_ladders:
        bisect(len(step_ladder), step_ladder.__getitem__)
    return PodSearch(verifier, fixes, search_limits, costs).run()


def _candidate_fixes(
    verifier: GroupVerifier,
    group_summary: GroupSummary,
    members: Sequence[Pod],
    new_generator: Callable[[FixContext], CandidateGenerator],
) -> _Candidates:
    """Generate candidates for the first unschedulable pod, with the earlier pods on their nodes."""
    session = verifier.session
    step_ladders = list[list[CandidateStep]]()
    bound_before = _bound_pod_ids(session)
    with evaluate_pod(session, verifier.pod, members) as decision:
        if isinstance(decision, AdmissionRejection) or decision.framework is None:
            return [], []
        context = FixContext(session, verifier.pod, decision, _bound_pod_ids(session) - bound_before)
        fixes = [
            fix
            for fix in new_generator(context).for_any_node()
            if all(step.kind not in _EXCLUDED_KINDS for step in fix)
        ]
        fixes += _combine_across_nodes(fixes)
        for domain, domain_rows in best_domains(context, group_summary):
            fixes += _step_prefixes(evictions_in_domain(context, domain_rows))
            step_ladders.append(smaller_requests(context, domain_rows, len(members)))
            step_ladders.append(new_nodes_in_domain(context, domain_rows, domain, _MAX_NODES))
    reword_step = partial(_reword_for_members, member_count=len(verifier.equivalent_pods))
    return [tuple(map(reword_step, fix)) for fix in fixes], [
        list(map(reword_step, step_ladder)) for step_ladder in step_ladders
    ]


def _bound_pod_ids(session: Session) -> frozenset[int]:
    return frozenset(np.flatnonzero(session.cluster.pods.node >= 0).tolist())


def _step_prefixes(steps: Sequence[CandidateStep]) -> list[CandidateSteps]:
    """Return every nonempty prefix."""
    return [tuple(steps[: count + 1]) for count in range(len(steps))]


def _combine_across_nodes(fixes: Sequence[CandidateSteps]) -> list[CandidateSteps]:
    """Combine single-node changes of the same kind."""
    single_steps = (steps[0] for steps in fixes if len(steps) == 1)
    node_steps = (step for step in single_steps if step.node_row is not None and not step.dedup_key)
    steps_by_kind = group_pairs((step.kind, step) for step in node_steps)
    return [
        combination
        for same_kind_steps in steps_by_kind.values()
        for combination in _step_prefixes(same_kind_steps)[1:]
    ]


def _reword_for_members(step: CandidateStep, member_count: int) -> CandidateStep:
    """Reword a pod patch to cover all equivalent pods."""
    if member_count < 2 or not any(isinstance(edit, PodPatch) for edit in step.edits):
        return step
    return replace(
        step, text=f"{step.text} for each of its {member_count} pods", dedup_key=step.dedup_key or step.text
    )


def _failing_member(result: GroupSummary, members: Sequence[Pod]) -> Pod | None:
    """Return the first member that was tried and got no node, or else one with a scheduling gate."""
    name = next((member.pod for member in result.members if member.tried and member.node is None), None)
    gated_member = next((member for member in members if member.spec.scheduling_gates), None)
    return next((member for member in members if member.full_name == name), gated_member)
