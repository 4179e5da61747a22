"""Shrink a right-sized cluster. The rollouts must work, and the plan must not rely on where their pods land."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.objects.text.phrases import lower_first
from kschedctl.simulation.session import Session
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.changes.changes import Assumption
from kschedctl.whatif.changes.right_size import RightSize
from kschedctl.whatif.changes.targets import ALL_NODES
from kschedctl.whatif.node_planning.consolidation import ConsolidationRequirements, ConsolidationResult
from kschedctl.whatif.node_planning.removal_check import RemovalCheck
from kschedctl.whatif.node_planning.unremovable_nodes import KeepReason, find_unremovable_nodes
from kschedctl.whatif.orders import DEFAULT_ORDERS, Attempt, Question, attempts, can_repeat, numbered_order
from kschedctl.whatif.risks.new_risks import RestartCheck
from kschedctl.whatif.simulate import settled_session

Shrink = Callable[[ConsolidationRequirements], ConsolidationResult]

_MAX_REVISIONS: Final = 3


class RightSizedPlan(Struct, frozen=True):
    """The plans without and with right-sizing.

    Attributes:
        alone: The plan with today's requests.
        both: The plan with the new requests.
        blocker: What the new requests break even with all nodes.
        doubt: Why other nodes may have to be chosen after the real rollouts.
    """

    alone: ConsolidationResult
    both: ConsolidationResult
    blocker: str = ""
    doubt: str = ""


@dataclass(frozen=True, slots=True)
class _SkipNextRuns(Assumption):
    """Keep resized CronJobs idle, as they are without right-sizing. The restart check tries each next run."""

    applied: frozenset[tuple[str, str, str]]

    def apply(self, api_state: ApiState) -> None:
        for key in (key for right_sizing in api_state.right_sizings for key in right_sizing.patches):
            if key.kind == "CronJob" and key not in self.applied:
                api_state.deployed.pop(key, None)


def shrink_right_sized(
    session: Session,
    options: SchedulingOptions,
    requirements: ConsolidationRequirements,
    shrink: Shrink,
    when_resized: ConsolidationRequirements | None = None,
) -> RightSizedPlan:
    """Run `shrink` without and with the `RightSize` changes among the requirements.

    `when_resized` replaces the requirements for the run with those changes.
    """
    spec = requirements.spec
    other_changes = [change for change in spec.changes if not isinstance(change, RightSize)]
    alone = shrink(replace(requirements, spec=replace(spec, changes=other_changes)))
    skip_runs = _SkipNextRuns(frozenset(task.workload for task in alone.simulation.tasks))
    requirements = replace(when_resized or requirements, spec=replace(spec, changes=(*spec.changes, skip_runs)))
    both = shrink(requirements)
    if both.unscheduled_pods or both.failed:
        return RightSizedPlan(alone, both)
    restarts = RestartCheck(alone.simulation.simulator)
    if blocker := _blocker(both, restarts):
        unchanged = shrink(replace(requirements, keep=[ALL_NODES]))
        return RightSizedPlan(alone, replace(unchanged, keep_reasons={}, lower_bound=None), blocker)
    if doubt := next(_unevictable_pods(both, requirements), ""):
        return RightSizedPlan(alone, both, doubt=doubt)
    repeats = _other_orders(session, options, both)
    if problem := next((attempt.problem for attempt in repeats if attempt.problem), ""):
        return RightSizedPlan(alone, both, doubt=f"in some orders of events, {problem}")
    check = RemovalCheck(replace(options, orders=1), requirements.survival, restarts)
    for _ in range(_MAX_REVISIONS):
        if not (needed := next(filter(None, (_needed_nodes(both, attempt, check) for attempt in repeats)), None)):
            return RightSizedPlan(alone, both)
        both = _keeping(both, needed, requirements, shrink)
    doubt = "the drains or later restarts fail with some placements of the resized pods" if both.removals else ""
    return RightSizedPlan(alone, both, doubt=doubt)


def _blocker(result: ConsolidationResult, restarts: RestartCheck) -> str:
    """The search compares with the resized cluster, and so would take a risk of the new requests for an old one."""
    if result.simulation.obstacle:
        return result.simulation.obstacle
    broken = restarts.first_broken(result.simulation.simulator)
    return f"with the new requests, {broken.text}" if broken else ""


def _unevictable_pods(result: ConsolidationResult, requirements: ConsolidationRequirements) -> Iterator[str]:
    """Describe the new pods that keep their node, in a pool from which another node is to be removed."""
    api_state = result.simulation.api_state
    pools = {pool_or_instance_type(removal.node) for removal in result.removals}
    reasons = find_unremovable_nodes(api_state, (), (), waived=requirements.waived)
    workload_by_pod = {"/".join(key): task.workload for key, task in api_state.tracked_by_key.items()}
    for node in api_state.nodes:
        if node.name in reasons and pool_or_instance_type(node) in pools:
            reason = lower_first(reasons[node.name].text)
            for workload in filter(None, map(workload_by_pod.get, reasons[node.name].pods)):
                yield f"a new pod of {workload.full_name} may block a node's removal ({reason})"


def _other_orders(session: Session, options: SchedulingOptions, result: ConsolidationResult) -> list[Attempt]:
    spec = replace(result.simulation.spec, ignore_pending=True)
    if not (result.removals and result.simulation.rollouts and can_repeat(session, options, spec)):
        return []
    orders = [numbered_order(options, number) for number in range(1, options.orders or DEFAULT_ORDERS)]
    return list(attempts(Question(), session, options, spec, orders))


def _needed_nodes(result: ConsolidationResult, attempt: Attempt, check: RemovalCheck) -> dict[str, KeepReason]:
    """Carry out the plan's rounds after another course of the rollouts."""
    assert attempt.result is not None
    session = settled_session(attempt.result)
    for planned in result.drains:
        drained, needed = check.run(session, planned.nodes)
        if needed or drained is None:
            return needed
        session = settled_session(drained)
    return {}


def _keeping(
    result: ConsolidationResult, needed: dict[str, KeepReason], requirements: ConsolidationRequirements, shrink: Shrink
) -> ConsolidationResult:
    """Plan again with only the other nodes of the plan, since an equal node in its place would fail too."""
    reasons = {**result.keep_reasons, **needed}
    smaller = shrink(replace(requirements, keep=list(reasons)))
    return replace(
        smaller,
        keep_reasons={**smaller.keep_reasons, **reasons},
        lower_bound=result.lower_bound,
        orders_tried=result.orders_tried + smaller.orders_tried,
    )
