"""Propose candidates for a pod group (a gang), whose pods are scheduled together or not at all.

Suppose that a group needs 8 workers and only 5 fit. The sixth worker gets the usual candidates for one pod, and each
is tested by scheduling the whole group. Some fixes come in sizes: add 1, 2, 3... nodes, or lower minCount to 7, 6, 5.
Such a series is called a ladder here, and a binary search finds its smallest step that works.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from itertools import islice
from typing import Final

import numpy as np
from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.scheduler.cache.pod_table import PodRecord
from kschedctl.control_plane.scheduler.cycle.group_summary import GroupSummary
from kschedctl.control_plane.scheduler.gangs.decision import GroupOutcome
from kschedctl.diagnosis.advice.candidates import CandidateGenerator
from kschedctl.diagnosis.advice.group_verifier import GroupVerifier
from kschedctl.diagnosis.advice.pod_trial import PodTrial
from kschedctl.diagnosis.advice.search_limits import DEFAULT_LIMITS, SearchLimits
from kschedctl.diagnosis.causes.pods.pod_group_fixes import (
    best_domains,
    evictions_in_domain,
    lower_min_count,
    new_nodes_in_domain,
    smaller_requests,
    topology_key_fixes,
)
from kschedctl.diagnosis.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.diagnosis.causes.steps.candidate_fix import CandidateFix
from kschedctl.diagnosis.causes.steps.context import FixContext, as_unbound_pod
from kschedctl.diagnosis.causes.steps.costs import COSTS
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.pod import Pod
from kschedctl.simulation.session import Session
from kschedctl.simulation.single_pods.group_cycle import pending_members
from kschedctl.whatif.evaluation.evaluate_pod import evaluate_pod, remove_existing_pod

_FIXABLE_OUTCOMES: Final = (GroupOutcome.UNSCHEDULABLE.value, GroupOutcome.GATED.value)
_MAX_NEW_NODES: Final = 8
_EXCLUDED_KINDS: Final = (FixKind.PRIORITY, FixKind.NEW_NODE)
"""Priority is set on the group, and new nodes are counted for the whole group."""


class _GroupCandidates(Struct, frozen=True):
    """The candidates that are tested `one_by_one`, and the `ladders` of ever larger steps, which are bisected."""

    one_by_one: Sequence[CandidateSteps] = ()
    ladders: Sequence[Sequence[CandidateStep]] = ()


class GroupAdvice(Struct, frozen=True):
    """The fixes for a pod group. A fix that patches a pod must be made in all the `equivalent_pods`."""

    fixes: list[CandidateFix]
    equivalent_pods: Sequence[Pod] = ()


def pod_group_fixes(
    session: Session,
    pod: Pod | PodRecord,
    other_members: Sequence[Pod] = (),
    *,
    search_limits: SearchLimits = DEFAULT_LIMITS,
    costs: Mapping[str, float] = COSTS,
    closed_nodes: Collection[str] = (),
) -> GroupAdvice:
    """Return fixes that schedule a pod with its group. A group that is too large to test gets none.

    A new pod is evaluated with the new pods `other_members`, and an existing pod with the pending pods of its group.
    No fix patches the `closed_nodes`, which the user drains or cordons.
    """
    with session.cluster.fork():
        if isinstance(pod, Pod):
            pending_records = []
            members = list(other_members)
        else:
            # Replace the pending pods with copies that can be patched.
            pending_records = list(pending_members(session, pod))
            for record in pending_records:
                remove_existing_pod(session, record)
            members = [as_unbound_pod(record) for record in pending_records if record.pod.source]
        required_pod = as_unbound_pod(pod)
        if all(member.full_name != required_pod.full_name for member in members):
            members.append(required_pod)

        with evaluate_pod(session, required_pod, members) as decision:
            group = None if isinstance(decision, AdmissionRejection) else decision.group
        if group is None or not group.exists or group.outcome not in _FIXABLE_OUTCOMES:
            return GroupAdvice([])
        domain_count = max(1, len(group.placements))
        max_trials = search_limits.max_group_trials(len(members), session.cluster.nodes.count, domain_count)
        if not max_trials:
            return GroupAdvice([])

        failing_member = _failing_member(group, members)
        verifier = GroupVerifier(session, failing_member or required_pod, members, required_pod, pending_records)
        candidates = _GroupCandidates()
        if failing_member is not None:
            closed = frozenset(closed_nodes)
            make_generator = partial(CandidateGenerator, costs=costs, closed_nodes=closed, limits=search_limits)
            candidates = _candidates_for_member(verifier, group, members, make_generator)
        fixes = _verified_fixes(verifier, group, candidates, replace(search_limits, max_trials=max_trials), costs)
        return GroupAdvice(fixes, verifier.equivalent_pods)


def _verified_fixes(
    verifier: GroupVerifier,
    group: GroupSummary,
    member_candidates: _GroupCandidates,
    limits: SearchLimits,
    costs: Mapping[str, float],
) -> list[CandidateFix]:
    """Return the first that pass among the member's candidates, other topology keys and a lower minCount."""
    cluster = verifier.session.cluster
    candidates = list(member_candidates.one_by_one)
    candidates += [(step,) for step in topology_key_fixes(cluster, group)]

    lower_counts = range((group.minimum or 1) - 1, 0, -1)
    min_count_step = _smallest_working_step(verifier, limits, lower_counts, partial(lower_min_count, cluster, group))
    ladder_steps = [
        _smallest_working_step(verifier, limits, range(len(ladder)), ladder.__getitem__)
        for ladder in member_candidates.ladders
    ]
    candidates += [(step,) for step in (min_count_step, *ladder_steps) if step is not None]
    # The members are replaced only inside the caller's fork, so these tests cannot wait for the search.
    trial = PodTrial(verifier, candidates, limits, costs)
    return list(islice(trial.passing(trial.candidates), limits.max_fixes))


def _smallest_working_step(
    verifier: GroupVerifier, limits: SearchLimits, rungs: range, step_for: Callable[[int], CandidateStep | None]
) -> CandidateStep | None:
    """Bisect a ladder for the first step that schedules the group, assuming that all later steps do so too.

    `step_for` returns the step for each of the `rungs`. Return None if no step works, if a step cannot be built, or
    if the allowed tests run out before the search ends.
    """
    low = 0
    high = len(rungs)
    working_step = None
    while low < high:
        if verifier.trial_count >= limits.max_trials:
            return None
        middle = (low + high) // 2
        step = step_for(rungs[middle])
        if step is None:
            return None
        if verifier.verify((step,)) is None:
            low = middle + 1
        else:
            high = middle
            working_step = step
    return working_step


def _candidates_for_member(
    verifier: GroupVerifier,
    group: GroupSummary,
    members: Sequence[Pod],
    make_generator: Callable[[FixContext], CandidateGenerator],
) -> _GroupCandidates:
    """Generate candidates for the first member that gets no node, while the members before it occupy theirs."""
    session = verifier.session
    ladders: list[list[CandidateStep]] = []
    bound_before = _bound_pod_ids(session)
    with evaluate_pod(session, verifier.pod, members) as decision:
        if isinstance(decision, AdmissionRejection) or decision.framework is None:
            return _GroupCandidates()
        placed_members = _bound_pod_ids(session) - bound_before
        context = FixContext(session, verifier.pod, decision, protected_pods=placed_members)
        one_pod_candidates = make_generator(context).for_any_node()
        candidates = [steps for steps in one_pod_candidates if all(step.kind not in _EXCLUDED_KINDS for step in steps)]
        candidates += _combine_across_nodes(candidates)
        for domain, domain_rows in best_domains(context, group):
            candidates += _step_prefixes(evictions_in_domain(context, domain_rows))
            ladders.append(smaller_requests(context, domain_rows, len(members)))
            ladders.append(new_nodes_in_domain(context, domain_rows, domain, _MAX_NEW_NODES))
    reword = partial(_reword_for_members, member_count=len(verifier.equivalent_pods))
    return _GroupCandidates(
        one_by_one=[tuple(map(reword, steps)) for steps in candidates],
        ladders=[list(map(reword, ladder)) for ladder in ladders],
    )


def _bound_pod_ids(session: Session) -> frozenset[int]:
    """Return the IDs of the pods that have a node. In the pod table, the others have a negative node row."""
    return frozenset(np.flatnonzero(session.cluster.pods.node >= 0).tolist())


def _step_prefixes(steps: Sequence[CandidateStep]) -> list[CandidateSteps]:
    """Return ever longer candidates: the first step alone, then the first two steps, and so on."""
    return [tuple(steps[: count + 1]) for count in range(len(steps))]


def _combine_across_nodes(candidates: Sequence[CandidateSteps]) -> list[CandidateSteps]:
    """Return candidates such as "Uncordon n1 and uncordon n2", since a group may need more than one node."""
    single_steps = [steps[0] for steps in candidates if len(steps) == 1]
    one_node_steps = [step for step in single_steps if step.node_row is not None and not step.dedup_key]
    combinations = []
    for steps_of_kind in group_pairs((step.kind, step) for step in one_node_steps).values():
        combinations += _step_prefixes(steps_of_kind)[1:]  # The first step alone already is a candidate.
    return combinations


def _reword_for_members(step: CandidateStep, member_count: int) -> CandidateStep:
    """Make the instruction of a pod patch say that all equivalent members need it. Other steps stay as they are."""
    if member_count < 2 or not step.patches_pod:
        return step
    text = f"{step.text} for each of its {member_count} pods"
    return replace(step, text=text, dedup_key=step.dedup_key or step.text)


def _failing_member(result: GroupSummary, members: Sequence[Pod]) -> Pod | None:
    """Return the first member that was tried and got no node, or else one with a scheduling gate."""
    name = next((member.pod for member in result.members if member.tried and member.node is None), None)
    gated_member = next((member for member in members if member.spec.scheduling_gates), None)
    return next((member for member in members if member.full_name == name), gated_member)
