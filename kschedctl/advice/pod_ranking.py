"""Select the candidates for one pod that are worth passing to the search, which ranks them with all other steps.

Suppose that three fixes work: "Uncordon n1", "Uncordon n2", and "Uncordon n1 and lower the cpu request". Only the
first is worth reporting. The second is the same idea on another node, and the third has a step too many.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from msgspec.structs import replace

from kschedctl.advice.fix import CandidateFix
from kschedctl.advice.search_limits import SearchLimits
from kschedctl.causes.steps.candidate import CandidateStep, CandidateSteps
from kschedctl.causes.steps.costs import COSTS, fix_cost
from kschedctl.causes.steps.kinds import FixKind, Risk
from kschedctl.causes.steps.step import gives_way, highest_risk
from kschedctl.objects.loss import LossKind

_COST_PER_PREEMPTED_POD: Final = 0.5


class Rank(NamedTuple):
    """A sort key that puts cheap fixes first, and all disruptive ones last."""

    is_disruptive: bool
    cost: float


def candidate_rank(steps: CandidateSteps, costs: Mapping[str, float]) -> Rank:
    """Return the rank of untested steps, from the risk and cost that they declare."""
    return Rank(highest_risk(steps) is Risk.DISRUPTIVE, fix_cost(steps, costs))


def _fix_rank(fix: CandidateFix) -> Rank:
    """Return the rank of a tested fix, which includes the risk and cost of the evictions that its test showed."""
    return Rank(fix.risk is Risk.DISRUPTIVE, fix.cost)


def count_at_least_as_good(fixes: Iterable[CandidateFix], rank: Rank) -> int:
    """Count the fixes that a candidate of some rank cannot beat. A fix with an outage can always be beaten."""
    return sum(_fix_rank(fix) <= rank and not _causes_outage(fix) for fix in fixes)


def with_final_cost(fix: CandidateFix, costs: Mapping[str, float]) -> CandidateFix:
    """Return a tested fix with the cost of its steps, plus a charge for the pods that it strands or preempts."""
    cost = fix_cost(fix.steps, costs)
    if FixKind.MOVE in fix.kinds:
        # Moving a pod whose replacement gets no node is really an eviction, and costs as much.
        stranded_count = sum(pod.target_node is None for pod in fix.verification.evicted_pods)
        cost += stranded_count * (costs[FixKind.EVICT] - costs[FixKind.MOVE])
    cost += _COST_PER_PREEMPTED_POD * len(fix.verification.victims)
    return replace(fix, cost=round(cost, 2))


def best_fixes(fixes: Iterable[CandidateFix], limits: SearchLimits, costs: Mapping[str, float]) -> list[CandidateFix]:
    """Return the best candidates, and those of the cause.

    Fixes that leave replicas unscheduled are dropped if some fix that is not disruptive schedules them all.
    """
    ordered = sorted(fixes, key=_fix_rank)
    if costs == COSTS:  # A user who sets the costs gets the order that follows from them.
        ordered.sort(key=_side_effects)
    complete_fixes = [fix for fix in ordered if not fix.verification.unscheduled_replicas]
    if any(fix.risk is not Risk.DISRUPTIVE for fix in complete_fixes):
        ordered = complete_fixes
    useful_fixes = [fix for fix in ordered if not any(_supersedes(other, fix, limits) for other in complete_fixes)]
    return [fix for index, fix in enumerate(useful_fixes) if index < limits.max_fixes or fix.is_from_cause]


def _side_effects(fix: CandidateFix) -> tuple[bool, ...]:
    """Return a sort key that keeps a cheap but harmful candidate from taking the place of a harmless one."""
    preempts = fix.steps[0].kind is FixKind.PRIORITY
    return (
        FixKind.DATA_LOSS in fix.kinds,
        fix.risk is Risk.DISRUPTIVE,
        gives_way(fix.steps),
        preempts,
        _causes_outage(fix),
    )


def _causes_outage(fix: CandidateFix) -> bool:
    return any(step.loses(LossKind.OUTAGE) for step in fix.steps)


def _supersedes(better_fix: CandidateFix, fix: CandidateFix, limits: SearchLimits) -> bool:
    """Return whether `better_fix`, which schedules all replicas, makes it pointless to show `fix`.

    That is so if `fix` has the same steps and more. Unless the user asked to see even disruptive fixes, it is also so
    if `fix` is a costlier workaround.
    """
    if len(better_fix.steps) < len(fix.steps) and includes_steps(fix.steps, better_fix.steps):
        return True
    if limits.allow_disruptive or better_fix.cost >= fix.cost:
        return False
    return _is_needless_workaround(fix.steps[0], cheaper_step=better_fix.steps[0])


def _is_needless_workaround(step: CandidateStep, cheaper_step: CandidateStep) -> bool:
    """Return whether `step` is of a kind that a user would not choose, given that `cheaper_step` works too."""
    match step.kind:
        case FixKind.SPREAD_DROP:
            return True
        case FixKind.SPREAD_RELAX:
            return cheaper_step.kind is FixKind.SPREAD_RELAX
        case FixKind.POD_LIMIT:
            return cheaper_step.kind is not FixKind.UNCORDON  # The node may have to stay cordoned.
        case FixKind.LABEL_NODE:
            return cheaper_step.dedup_key == "idle"  # That step sets up an idle node for the pod.
    return False


def idea_key(steps: Iterable[CandidateStep]) -> object:
    """Return a key that is equal for variants of one idea, such as "Uncordon n1" and "Uncordon n2"."""
    key = []
    for step in steps:
        is_for_one_node = step.node_row is not None
        topic = "" if is_for_one_node else (step.dedup_key or step.text)
        key.append((step.kind, topic))
    return tuple(key)


def includes_steps(steps: CandidateSteps, required_steps: CandidateSteps) -> bool:
    """Return whether `steps` do at least all that `required_steps` do."""
    return all(any(_step_implies(step, required) for step in steps) for required in required_steps)


def _step_implies(step: CandidateStep, other_step: CandidateStep) -> bool:
    """Return whether `step` equals `other_step` or goes further, as a deeper cut of the same request does."""
    is_same_topic = step.kind is other_step.kind and step.dedup_key == other_step.dedup_key
    if is_same_topic and step.kind in (FixKind.REQUEST, FixKind.NODE_REPAIR):
        return step.cost_factor >= other_step.cost_factor
    return step.text == other_step.text
