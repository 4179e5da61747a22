"""Build the report from a simulated drain."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.phrases import format_names
from kschedctl.reports.drain.model import SEVERAL_BUDGETS, Drain, DrainedPod, HeldByBudget, WaitsForRemoval
from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.free_capacity.build import node_capacities_before_after
from kschedctl.reports.free_capacity.fragmentation import measure_fragmentation
from kschedctl.reports.simulate.build import (
    kubelet_rejected_groups,
    not_created_groups,
    pending_groups,
    stuck_reasons,
    timeline_event,
    victim_report,
    with_blockers,
    workload_placements,
)
from kschedctl.reports.simulate.pod_groups import pod_group_reports
from kschedctl.reports.simulate.utilization_build import unschedulable_node_reports, utilization_changes
from kschedctl.simulation.controllers.node_drainer import PodOnDrainedNode
from kschedctl.simulation.disruption_budgets import PdbState
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.whatif.disruption.drain import BlockingPdb, DrainSimulation
from kschedctl.whatif.disruption.pending_until_node_removal import PendingUntilNodeRemoval
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.readiness import is_ready


def drain_report(
    drain_result: DrainSimulation,
    header: ReportHeader,
    changes: Sequence[str] = (),
    unevaluated_pods: Sequence[str] = (),
    *,
    timeline: bool = False,
    after_removal: Sequence[PendingUntilNodeRemoval] = (),
) -> Drain:
    """Build the report. Failures must have been inspected with an `Inspector`."""
    node_capacities = node_capacities_before_after(
        drain_result.utilization_before, drain_result.utilization_after, drain_result.session.cluster
    )
    blocked_pods = {drained.pod.full_name: drained for drained in drain_result.pdb_blocked_pods}
    return Drain(
        scheduler=header.scheduler,
        cluster=header.cluster,
        changes=list(changes),
        nodes=list(drain_result.nodes),
        possible=drain_result.succeeds,
        effects=drain_result.effects.value,
        waves=drain_result.waves,
        pods=[_drained_pod_report(drained) for drained in drain_result.pods],
        workloads=with_blockers(
            workload_placements(_tasks(drain_result), {}, _other_reasons(drain_result)), header.cluster
        ),
        deadlocks=[
            _blocking_pdb_report(blocking_pdb, [blocked_pods[name] for name in blocking_pdb.pods])
            for blocking_pdb in drain_result.blocking_pdbs
        ],
        groups=pod_group_reports(
            drain_result.tasks, drain_result.session.cluster, drain_result.group_messages
        ),
        pending=pending_groups(drain_result.unscheduled),
        waits_for_removal=[
            WaitsForRemoval(
                pod=entry.pod,
                node=entry.node,
                topology_keys=list(entry.topology_keys),
                avoided_by_honor=entry.fits_when_honoring_taints,
            )
            for entry in after_removal
        ],
        not_created=not_created_groups(drain_result.unscheduled),
        refused=kubelet_rejected_groups(drain_result.tasks),
        not_judged=list(unevaluated_pods),
        returning=[tracked_pod.name for tracked_pod in drain_result.returning_pods],
        evictions=[victim_report(eviction) for eviction in drain_result.evictions],
        load=utilization_changes(drain_result.utilization_before, drain_result.utilization_after),
        not_counted=unschedulable_node_reports(
            drain_result.utilization_before, drain_result.utilization_after
        ),
        rooms=node_capacities,
        fragmentation=measure_fragmentation(
            node_capacities, drain_result.session.cluster, drain_result.tasks
        ),
        seconds=drain_result.seconds,
        timeline=[timeline_event(event) for event in drain_result.event_log] if timeline else None,
    )


def _tasks(plan: DrainSimulation) -> list[TrackedPod]:
    """Return the pods that count for the verdict."""
    unscheduled = set(plan.unscheduled)
    return [task for task in plan.tasks if task.placed or task in unscheduled]


def _other_reasons(plan: DrainSimulation) -> dict[WorkloadKey, BlockReason]:
    """Return what blocks workloads even if every new pod is bound. Later entries take precedence."""
    reasons = stuck_reasons(plan.stuck_rollouts)
    for task in plan.returning_pods:
        node, text = (
            WorkloadKey("Node", "", task.node or ""),
            f"{task.name} returns to the drained node {task.node}",
        )
        reasons[task.workload] = BlockReason(Stage.SCHEDULE, BlockCode.RETURNS_TO_NODE, node, text)
    for drained in plan.unmanaged_pods:
        pod = WorkloadKey("Pod", drained.pod.namespace, drained.pod.name)
        text = f"{drained.pod.full_name} has no controller; --force would delete it permanently"
        reasons[drained.workload] = BlockReason(Stage.EVICT, BlockCode.NO_CONTROLLER, pod, text)
    for drained in plan.pdb_blocked_pods:
        for budget in drained.blocking_pdbs[:1]:
            pdb = WorkloadKey("PodDisruptionBudget", budget.source.namespace, budget.source.name)
            text = SEVERAL_BUDGETS if drained.blocking_pdbs[1:] else f"PDB {budget.name} allows no disruption"
            reasons[drained.workload] = BlockReason(Stage.EVICT, BlockCode.DISRUPTION_BUDGET, pdb, text)
    return reasons


def _drained_pod_report(drained: PodOnDrainedNode) -> DrainedPod:
    return DrainedPod(
        namespace=drained.pod.namespace,
        name=drained.pod.name,
        workload=str(drained.workload),
        node=drained.node,
        treatment=drained.action.value,
        wave=drained.wave or None,
        waited_for=[pdb_state.name for pdb_state in drained.blocking_pdbs],
        placed_on=drained.task.node if drained.task else None,
        not_created=drained.task is not None and drained.task.not_created,
        refused=drained.task is not None and drained.task.kubelet_rejection is not None,
    )


def _blocking_pdb_report(blocking_pdb: BlockingPdb, blocked_pods: Sequence[PodOnDrainedNode]) -> HeldByBudget:
    reason = f"allows no disruption: {blocking_pdb.status_text}"
    pdb_state, owner = (
        next(b for b in blocked_pods[0].blocking_pdbs if b.name == blocking_pdb.pdb_name),
        blocked_pods[0].pod.metadata.controller,
    )
    if pdb_state.needs_scale and not pdb_state.expected_pods:
        source = f"their owner, {owner.kind} {owner.name}, reports none" if owner else "they have no owner"
        reason += f". That rule needs the pods' replica count (scale subresource), but {source}"
    if unready := [drained.pod.name for drained in blocked_pods if not is_ready(drained.pod)]:
        reason += f". {format_names(unready)} {'are' if unready[1:] else 'is'} not ready, but still protected"
    return HeldByBudget(
        budget=blocking_pdb.pdb_name,
        pods=list(blocking_pdb.pods),
        why=SEVERAL_BUDGETS if blocking_pdb.overlaps_other_pdbs else reason,
        waits_for=list(blocking_pdb.pending_pods),
        overlapping=blocking_pdb.overlaps_other_pdbs,
        next_step=_pdb_next_step(blocking_pdb, blocked_pods[0].blocking_pdbs),
    )


def _pdb_next_step(blocking_pdb: BlockingPdb, covering_pdbs: Sequence[PdbState]) -> str:
    if blocking_pdb.overlaps_other_pdbs:
        return (
            f"Change PDBs {format_names([b.name for b in covering_pdbs])} so that only one selects each pod"
        )
    pdb_state = next(pdb_state for pdb_state in covering_pdbs if pdb_state.name == blocking_pdb.pdb_name)
    spec, pdb = pdb_state.source.spec, f"PDB {pdb_state.name}"
    if blocking_pdb.pending_pods:
        return "Before draining, fix what would keep pods pending; their PDBs then allow the other evictions"
    if spec.min_available is None and spec.max_unavailable is None:
        return f"Ask the owner of {pdb} to set minAvailable or maxUnavailable"
    if not pdb_state.expected_pods:
        return f"Ask the owner of {pdb} to check its events, and to set minAvailable to a number of pods"
    if pdb_state.healthy > pdb_state.desired_healthy:
        return f"Check the status of {pdb} for recent evictions, then try again"
    if pdb_state.healthy < pdb_state.expected_pods:
        return f"Find out why some pods of {pdb} are missing or not ready, and repair them first"
    if pdb_state.expected_pods == 1:
        return (
            f"{pdb} protects a single pod. If it is a primary, switch over to a replica on another node first. "
            "Otherwise, agree on downtime with its owner"
        )
    return f"Ask the owner of {pdb} whether it can allow one disruption"
