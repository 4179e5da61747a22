"""Hold the removal of nodes to what the cluster survives today."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.control_plane.workloads.workload import WorkloadKey
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.changes.pool_names import UNNAMED_POOL
from kschedctl.whatif.changes.targets import find_nodes
from kschedctl.whatif.node_planning.consolidation import (
    ConsolidationRequirements,
    ConsolidationResult,
)
from kschedctl.whatif.node_planning.present_safety import (
    accepting_present_losses,
    already_failing,
    failing_elsewhere,
    pools_short_in,
    workloads_on,
)
from kschedctl.whatif.node_planning.removal_check import RemovalCheck
from kschedctl.whatif.node_planning.unremovable_nodes import KeepReason, KeepReasonCode
from kschedctl.whatif.own_nodes import is_system_node
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.loss_judge import fatal_failures
from kschedctl.whatif.risks.new_risks import PresentLosses, RestartCheck


def overfull_pools(losses: PresentLosses) -> dict[str, set[WorkloadKey]]:
    """Map each pool that is too full for a node loss to the workloads that no other pool can run."""
    nodes = losses.today.api_state.nodes
    failing: dict[str, set[WorkloadKey]] = {}
    for pool in dict.fromkeys(map(pool_or_instance_type, nodes)):
        failing |= failing_elsewhere(losses, {node.name for node in nodes if pool_or_instance_type(node) != pool})
    return failing


def apart_from_pools(
    requirements: ConsolidationRequirements, failing: Mapping[str, set[WorkloadKey]], nodes: Iterable[Node]
) -> ConsolidationRequirements:
    """Keep all nodes of the `failing` pools, and let their workloads have no say in the size of the others."""
    reason = KeepReason(KeepReasonCode.FAILURE, "Its pool has no spare node today")
    kept = {node.name: reason for node in nodes if (pool_or_instance_type(node) or UNNAMED_POOL) in failing}
    survival = replace(requirements.survival, elsewhere=frozenset().union(*failing.values()))
    return replace(requirements, survival=survival, left_alone={**requirements.left_alone, **kept})


def after_rollouts(requirements: ConsolidationRequirements, rolled_out: Simulator) -> ConsolidationRequirements:
    """Adapt today's tolerance to a cluster whose rollouts have put more replicas of a failing workload on one node.

    Any rollout can do that, so it does not rule out a plan. But if those replicas lack capacity, the higher figure
    would also excuse the removal of their spare capacity. Their pool is therefore left alone.
    """
    tolerance = requirements.survival
    pool_by_node = {node.name: pool_or_instance_type(node) for node in rolled_out.api_state.nodes}
    left_alone = dict(requirements.left_alone)
    for failure in fatal_failures(rolled_out, replace(tolerance, zones=0)):
        if pod := next((pod for pod in failure.pending if pod.name in failure.shortages), None):
            resource = failure.shortages[pod.name][-1].key or "pod slots"
            text = f"Its pool already lacks the {resource} for {pod.workload.full_name} after a node loss"
            peers = (name for name, pool in pool_by_node.items() if pool == pool_by_node[failure.nodes[0]])
            left_alone |= dict.fromkeys(peers, KeepReason(KeepReasonCode.FAILURE, text))
    for failure in fatal_failures(rolled_out, replace(tolerance, nodes=0)):
        pools = pools_short_in(failure, rolled_out)
        peers = (name for name, pool in pool_by_node.items() if (pool or UNNAMED_POOL) in pools)
        reason = KeepReason(KeepReasonCode.FAILURE, f"Its pool already lacks the capacity for {failure.title}")
        left_alone = dict.fromkeys(peers, reason) | left_alone
    later = accepting_present_losses(tolerance, rolled_out).accepted
    accepted = {key: max(count, later.get(key, 0)) for key, count in tolerance.accepted.items()}
    return replace(requirements, survival=replace(tolerance, accepted=accepted), left_alone=left_alone)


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
