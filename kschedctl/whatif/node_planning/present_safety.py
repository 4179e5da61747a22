"""The failures that a cluster survives today, as a requirement for a plan that changes some of its nodes.

Few clusters survive every failure: a store with one member per node always loses that member. So a plan is held to
what works today. A workload may lose as many pods as it already does, and no more.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_recreated
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.simulation.pods.tracked_pod import pod_count
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.replica_nodes import ReplicaNodes
from kschedctl.whatif.risks.disruption import FailureUnit
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.loss_judge import fatal_failures
from kschedctl.whatif.risks.new_risks import PresentLosses, most_lost_pods
from kschedctl.whatif.simulate import SimulationResult


def present_tolerance(losses: PresentLosses) -> FailureTolerance:
    """Return the requirement that no node loss does more harm than today."""
    lost = most_lost_pods(losses.failures(FailureUnit.NODES))
    accepted = {(FailureUnit.NODES, key): count for key, count in lost.items()}
    return FailureTolerance(nodes=1, mode=losses.mode, accepted=accepted)


def protects_pods(tolerance: FailureTolerance, today: Simulator, nodes: Collection[str]) -> bool:
    """Return whether some workload of the `nodes` keeps a pod through every node loss, and so can get worse."""
    return any(
        tolerance.accepted.get((FailureUnit.NODES, key), -1) < len(today.api_state.descendant_pods(key))
        for key in workloads_on(today, nodes)
    )


def accepting_present_losses(
    tolerance: FailureTolerance, today: Simulator, changed_nodes: Collection[str] = ()
) -> FailureTolerance:
    """Let a requirement accept what already fails, except for the workloads on the nodes that a plan changes."""
    in_plan = workloads_on(today, changed_nodes)
    single_kinds = {FailureUnit.NODES: replace(tolerance, zones=0), FailureUnit.ZONES: replace(tolerance, nodes=0)}
    accepted: dict[tuple[FailureUnit, WorkloadKey], int] = {}
    for unit, single_kind in single_kinds.items():
        lost = most_lost_pods(fatal_failures(today, single_kind))
        accepted |= {(unit, workload): count for workload, count in lost.items() if workload not in in_plan}
    return replace(tolerance, accepted=accepted)


def failing_elsewhere(losses: PresentLosses, changed_nodes: Collection[str]) -> dict[str, set[WorkloadKey]]:
    """Map each other pool that has no spare node today to its workloads that cannot run on the changed nodes.

    Chance decides which of them a node loss hits, and no number of nodes in the changed pool protects them.
    """
    api_state = losses.today.api_state
    changed = ReplicaNodes(api_state, [node for node in api_state.nodes if node.name in changed_nodes])
    others = (node for node in api_state.nodes if node.name not in changed_nodes)
    in_plan = workloads_on(losses.today, changed_nodes)
    failing = {}
    for pool, nodes in group_pairs((pool_or_instance_type(node) or "<none>", node.name) for node in others).items():
        samples = {api_state.workload_of(pod): pod for pod in api_state.pods_on(nodes) if is_recreated(pod)}
        foreign = {key for key, pod in samples.items() if not changed.own_nodes_of(pod)} - in_plan
        if foreign and _lacks_spare_node(losses, nodes, foreign):
            failing[pool] = foreign
    return failing


def _lacks_spare_node(losses: PresentLosses, nodes: Collection[str], workloads: Container[WorkloadKey]) -> bool:
    """Return whether some workloads lack only capacity after a loss. Those of some `nodes` get all orders.

    A cut needs no report here: a pool that is not shown to lack a node stays among those that the plan must protect.
    """
    movable = FailureTolerance(except_pinned=True)

    def is_short(failure: FatalFailure) -> bool:
        pods = movable.counted(failure).pending
        return any(pod.workload in workloads and pod.name in failure.shortages for pod in pods)

    return any(map(is_short, losses.failures(FailureUnit.NODES))) or bool(
        losses.judge.verdicts(map(FatalFailure.of_node, nodes), is_short, stops_early=True)
    )


def accepting_zonal_volumes(
    tolerance: FailureTolerance, today: Simulator, changed: SimulationResult
) -> FailureTolerance:
    """Narrow a requirement to the pools of the new pods, if other workloads' zonal volumes make it impossible.

    No added node helps a pod whose volume is in the lost zone. Those pods are then accepted, and so is what already
    fails on the nodes that the new pods do not use.
    """
    api_state = changed.api_state
    new_pods = {
        task.workload: task.pod for task in changed.tasks if not (task.was_pending or is_daemon_set_pod(task.pod))
    }
    if not new_pods:
        return tolerance
    used_nodes = frozenset[str]().union(*set(map(ReplicaNodes(api_state).own_nodes_of, new_pods.values())))
    accepted: dict[tuple[FailureUnit, WorkloadKey], int] = {}
    for failure in fatal_failures(today, replace(tolerance, nodes=0)):
        tied = (
            task for task in failure.pending if task.workload not in new_pods and failure.pins(task, today.api_state)
        )
        for workload, pods in group_pairs((task.workload, task) for task in tied).items():
            key = (FailureUnit.ZONES, workload)
            accepted[key] = max(pod_count(pods), accepted.get(key, 0))
    if not accepted:
        return tolerance
    elsewhere = accepting_present_losses(tolerance, today, used_nodes).accepted
    accepted |= {(unit, key): count for (unit, key), count in elsewhere.items() if key not in new_pods}
    return replace(tolerance, accepted=accepted)


def already_failing(tolerance: FailureTolerance) -> list[WorkloadKey]:
    """Return the workloads whose losses a requirement accepts."""
    return sorted({workload for _, workload in tolerance.accepted})


def workloads_on(simulator: Simulator, nodes: Iterable[str]) -> set[WorkloadKey]:
    """Return the workloads whose pods would need another node if some nodes were lost."""
    api_state = simulator.api_state
    return {api_state.workload_of(pod) for pod in api_state.pods_on(nodes) if is_recreated(pod)}
