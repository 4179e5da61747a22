"""Hold the removal of nodes to what the cluster survives today."""

from __future__ import annotations

from typing import Final

from msgspec.structs import replace

from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node_pools import pool_or_instance_type
from kschedctl.scheduler.cycle.options import SchedulingOptions
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.node_planning.consolidation import (
    MAX_NODES_FOR_ALL_LOSSES,
    ConsolidationRequirements,
    ConsolidationResult,
)
from kschedctl.whatif.node_planning.present_safety import accepting_present_losses, already_failing, workloads_on
from kschedctl.whatif.node_planning.removal_check import RemovalCheck
from kschedctl.whatif.node_planning.unremovable_nodes import KeepReason, KeepReasonCode
from kschedctl.whatif.own_nodes import is_system_node
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.new_risks import RestartCheck

_ORDERS_DIVISOR: Final = 10
"""A search that starts from the bare minimum needs only a fraction of the removal orders."""


def safe_requirements(
    requirements: ConsolidationRequirements, tolerance: FailureTolerance, minimum: ConsolidationResult
) -> ConsolidationRequirements:
    """Add a tolerance to the requirements of the bare `minimum`. Among many nodes, the safe plan is close to that."""
    requirements = replace(requirements, survival=tolerance)
    if len(minimum.simulation.api_state.nodes) <= MAX_NODES_FOR_ALL_LOSSES:
        return requirements
    return replace(
        requirements,
        first_round=[removal.node.name for removal in minimum.removals],
        max_removal_orders=max(requirements.max_removal_orders // _ORDERS_DIVISOR, 1),
        max_orders_for_first_node=requirements.max_removal_orders,
    )


def without_failing_pools(requirements: ConsolidationRequirements, today: Simulator) -> ConsolidationRequirements:
    """Leave alone the pools that already fail the required failures, so that the others can shrink.

    If every pool fails, the requirements stay as they are, and the search reports that failure.
    """
    api_state = today.api_state
    tolerance = accepting_present_losses(requirements.survival, today)
    failing = set(already_failing(tolerance))
    kept = {node.name for selector in requirements.keep for node in find_nodes(api_state, selector)}
    candidates = [node for node in api_state.nodes if node.name not in kept]
    left_alone: dict[str, KeepReason] = {}
    for nodes in group_pairs((pool_or_instance_type(node), node.name) for node in candidates).values():
        if workloads := failing & workloads_on(today, nodes):
            text = f"In its pool, {min(workloads).full_name} already fails --survive"
            left_alone |= dict.fromkeys(nodes, KeepReason(KeepReasonCode.FAILURE, text))
    if all(node.name in left_alone or is_system_node(node) for node in candidates):
        return requirements
    return replace(requirements, survival=tolerance, left_alone=left_alone)


def lost_failure(
    plan: ConsolidationResult, tolerance: FailureTolerance, options: SchedulingOptions
) -> FatalFailure | None:
    """Return a failure that breaks a tolerance after some round of a plan, in some order of events."""
    check = RemovalCheck(options, tolerance, RestartCheck(plan.simulation.simulator))
    return next(filter(None, map(check.fatal_failure_after, reversed(plan.drains))), None)
