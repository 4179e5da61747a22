"""The failures that a cluster survives today, as a requirement for a plan that changes some of its nodes.

Few clusters survive every failure: a store with one member per node always loses that member. So a plan is held to
what works today. A workload may lose as many pods as it already does, and no more.
"""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable, Sequence
from math import inf

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.controllers import is_daemon_set_pod, is_recreated
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.node import Node
from kschedctl.objects.nodes.node_pools import pool_or_instance_type
from kschedctl.simulation.pods.tracked_pod import pod_count
from kschedctl.simulation.simulator import Simulator
from kschedctl.whatif.changes.pool_names import UNNAMED_POOL
from kschedctl.whatif.replica_nodes import ReplicaNodes
from kschedctl.whatif.risks.disruption import FailureUnit, failure_domains
from kschedctl.whatif.risks.failure_tolerance import FailureTolerance, FatalFailure
from kschedctl.whatif.risks.loss_judge import fatal_failures
from kschedctl.whatif.risks.new_risks import PresentLosses, most_lost_pods
from kschedctl.whatif.simulate import SimulationResult


class PresentSafety(Struct, frozen=True):
    """What a plan must survive to be as safe as today, and the pools for which that includes the loss of a zone."""

    tolerance: FailureTolerance
    zone_safe_pools: Sequence[str] = ()


def present_safety(losses: PresentLosses, elsewhere: frozenset[WorkloadKey] = frozenset()) -> PresentSafety:
    """Require that no node loss does more harm than today, and that a pool with a zone to spare keeps that.

    The workloads `elsewhere` are those of pools that have no spare node, and so no spare zone.
    """
    today = losses.today
    accepted = _lost_today(losses, FailureUnit.NODES)
    for_nodes = FailureTolerance(nodes=1, mode=losses.mode, accepted=accepted)
    if len(failure_domains(today, FailureUnit.ZONES)) < 2:
        return PresentSafety(for_nodes)
    nodes_by_pool = group_pairs((_pool_of(node), node.name) for node in today.api_state.nodes)
    short_pools = {pool for loss in losses.failures(FailureUnit.ZONES) for pool in pools_short_in(loss, today)}
    for_zones = replace(
        for_nodes,
        zones=1,
        accepted=accepted | _lost_today(losses, FailureUnit.ZONES),
        short_of_zones=elsewhere | workloads_on(today, (node for pool in short_pools for node in nodes_by_pool[pool])),
    )
    pools = [
        pool for pool, nodes in nodes_by_pool.items() if protects_pods(for_zones, today, nodes, FailureUnit.ZONES)
    ]
    return PresentSafety(for_zones, sorted(pools)) if pools else PresentSafety(for_nodes)


def _lost_today(losses: PresentLosses, unit: FailureUnit) -> dict[tuple[FailureUnit, WorkloadKey], int]:
    return {(unit, key): count for key, count in most_lost_pods(losses.failures(unit)).items()}


def _pool_of(node: Node) -> str:
    return pool_or_instance_type(node) or UNNAMED_POOL


def pools_short_in(failure: FatalFailure, before: Simulator) -> set[str]:
    """Return the pools that lose pods which lack only capacity. A pod that is tied to what fails needs more."""
    pods = FailureTolerance(except_pinned=True).counted(failure).pending
    short = {pod.workload for pod in pods if pod.name in failure.shortages}
    hosts = {pod.spec.node_name for key in short for pod in before.api_state.descendant_pods(key)}
    hosts = hosts.intersection(failure.nodes) or hosts  # a victim of preemption has run on a node that is left
    return {_pool_of(node) for node in before.api_state.nodes if node.name in hosts}


def protects_pods(
    tolerance: FailureTolerance, today: Simulator, nodes: Collection[str], unit: FailureUnit = FailureUnit.NODES
) -> bool:
    """Return whether some workload of the `nodes` keeps a pod through every loss, and so can get worse."""
    return any(
        tolerance.accepted.get((unit, key), -1) < len(today.api_state.descendant_pods(key))
        for key in workloads_on(today, nodes) - tolerance.ignored_in(unit)
    )


def zone_loss_counts_on(nodes: Collection[str], tolerance: FailureTolerance, settled: Simulator) -> bool:
    """Return whether a zone loss can leave a pod of some nodes pending that counts. They must include all rivals.

    A DaemonSet pod belongs to no pool's workloads, so it counts wherever it can be preempted.
    """
    if not workloads_on(settled, nodes) <= tolerance.short_of_zones:
        return True
    settled.sync()
    cluster = settled.session.cluster
    rows = (row for name, row in cluster.nodes.row_of.items() if name in nodes)
    records = [cluster.pods.records[pod_id] for row in rows for pod_id in cluster.usage.pods[row]]
    highest = max((record.priority for record in records if is_recreated(record.pod)), default=-inf)
    return any(is_daemon_set_pod(record.pod) and record.priority < highest for record in records)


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
    for pool, nodes in group_pairs((_pool_of(node), node.name) for node in others).items():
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


def already_failing(tolerance: FailureTolerance, only: FailureUnit | None = None) -> list[WorkloadKey]:
    """Return the workloads whose losses a requirement accepts, in any kind of failure or `only` in one."""
    return sorted({workload for unit, workload in tolerance.accepted if only in (None, unit)})


def workloads_on(simulator: Simulator, nodes: Iterable[str]) -> set[WorkloadKey]:
    """Return the workloads whose pods would need another node if some nodes were lost."""
    api_state = simulator.api_state
    return {api_state.workload_of(pod) for pod in api_state.pods_on(nodes) if is_recreated(pod)}
