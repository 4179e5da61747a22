"""Build the report from a simulated drain."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.causes.base import named
from kschedctl.objects.phrases import format_names
from kschedctl.objects.report_object import Setting
from kschedctl.reports.drain.model import (
    SEVERAL_BUDGETS,
    DeniedRequest,
    Drain,
    DrainedPod,
    HeldByBudget,
    WaitsForRemoval,
)
from kschedctl.reports.explain.build import ReportHeader
from kschedctl.reports.free_capacity.build import node_capacities_before_after
from kschedctl.reports.free_capacity.fragmentation import measure_fragmentation
from kschedctl.reports.simulate.build import (
    group_cause,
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
from kschedctl.simulation.disruption_budgets import PdbState, is_healthy, split_by_scale
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.simulation.store import Store
from kschedctl.simulation.tracked_pod import TrackedPod
from kschedctl.sources.evidence import bounded
from kschedctl.whatif.disruption.drain import BlockingPdb, DrainSimulation, return_setting
from kschedctl.whatif.disruption.pending_until_node_removal import PendingUntilNodeRemoval
from kschedctl.workloads import WorkloadKey, workload_key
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
    before, after = drain_result.utilization_before, drain_result.utilization_after
    node_capacities = node_capacities_before_after(before, after, drain_result.session.cluster)
    deadlocks = blocking_pdb_reports(drain_result)
    awaited_pods = drain_result.awaited_pods
    return Drain(
        scheduler=header.scheduler,
        cluster=header.cluster,
        changes=list(changes),
        nodes=list(drain_result.nodes),
        possible=drain_result.succeeds,
        effects=drain_result.effects.value,
        waves=drain_result.waves,
        pods=[_drained_pod_report(drained_pod) for drained_pod in drain_result.pods],
        workloads=with_blockers(
            workload_placements(_tasks(drain_result), {}, _other_reasons(drain_result)), header.cluster
        ),
        deadlocks=[_with_awaited_cause(pdb, awaited_pods) for pdb in deadlocks],
        denied=[DeniedRequest(refusal.node, refusal.pod, refusal.reason.text) for refusal in drain_result.refusals],
        groups=pod_group_reports(drain_result.tasks, drain_result.session.cluster, drain_result.group_messages),
        pending=pending_groups(drain_result.unscheduled),
        waits_for_removal=[
            WaitsForRemoval(
                pod=waiting_pod.pod,
                node=waiting_pod.node,
                topology_keys=list(waiting_pod.topology_keys),
                avoided_by_honor=waiting_pod.fits_when_honoring_taints,
            )
            for waiting_pod in after_removal
        ],
        not_created=not_created_groups(drain_result.unscheduled),
        refused=kubelet_rejected_groups(drain_result.tasks),
        not_judged=list(unevaluated_pods),
        returning=[tracked_pod.name for tracked_pod in drain_result.returning_pods],
        return_settings={pod.name: return_setting(pod) for pod in drain_result.returning_pods},
        evictions=[victim_report(eviction) for eviction in drain_result.evictions],
        load=utilization_changes(before, after),
        not_counted=unschedulable_node_reports(before, after),
        rooms=node_capacities,
        fragmentation=measure_fragmentation(node_capacities, drain_result.session.cluster, drain_result.tasks),
        seconds=drain_result.seconds,
        timeline=[timeline_event(event) for event in drain_result.event_log] if timeline else None,
    )


def _tasks(drain_result: DrainSimulation) -> list[TrackedPod]:
    """Return the pods that count for the verdict."""
    unscheduled_pods = set(drain_result.unscheduled)
    return [tracked_pod for tracked_pod in drain_result.tasks if tracked_pod.placed or tracked_pod in unscheduled_pods]


def _other_reasons(drain_result: DrainSimulation) -> dict[WorkloadKey, BlockReason]:
    """Return what blocks workloads even if every new pod is bound. Later entries take precedence."""
    reason_by_workload = stuck_reasons(drain_result.stuck_rollouts)
    for pod in drain_result.returning_pods:
        node, message = WorkloadKey("Node", "", pod.node or ""), f"{pod.name} returns to the drained node {pod.node}"
        reason_by_workload[pod.workload] = BlockReason(Stage.SCHEDULE, BlockCode.RETURNS_TO_NODE, node, message)
    for drained in drain_result.unmanaged_pods:
        key = workload_key(drained.pod)
        message = f"{drained.pod.full_name} has no controller; --force would delete it permanently"
        reason_by_workload[drained.workload] = BlockReason(Stage.EVICT, BlockCode.NO_CONTROLLER, key, message)
    for drained in drain_result.pdb_blocked_pods:
        for pdb in drained.blocking_pdbs[:1]:
            message = SEVERAL_BUDGETS if drained.blocking_pdbs[1:] else f"PDB {pdb.name} allows no disruption"
            reason_by_workload[drained.workload] = BlockReason(
                Stage.EVICT, BlockCode.DISRUPTION_BUDGET, workload_key(pdb.source), message, (), _pdb_settings(drained)
            )
    return reason_by_workload | {key: refusal.reason for key, refusal in drain_result.refused_workloads.items()}


def _pdb_settings(pod: PodOnDrainedNode) -> tuple[Setting, ...]:
    first, *others = (each.source for each in pod.blocking_pdbs)
    if others:
        return tuple(Setting(object=named(each), path="/spec/selector") for each in (first, *others))
    if first.spec.min_available is None:
        return (Setting(object=named(first), path="/spec/maxUnavailable"),)
    return Setting(object=named(first), path="/spec/minAvailable"), Setting(path="/spec/replicas")


def _drained_pod_report(drained_pod: PodOnDrainedNode) -> DrainedPod:
    return DrainedPod(
        namespace=drained_pod.pod.namespace,
        name=drained_pod.pod.name,
        workload=str(drained_pod.workload),
        node=drained_pod.node,
        treatment=drained_pod.action.value,
        wave=drained_pod.wave or None,
        waited_for=[pdb_state.name for pdb_state in drained_pod.blocking_pdbs],
        placed_on=drained_pod.task.node if drained_pod.task else None,
        not_created=drained_pod.task is not None and drained_pod.task.not_created,
        replaced=drained_pod.deletion is None or drained_pod.task is not None,
        refused=drained_pod.task is not None and drained_pod.task.kubelet_rejection is not None,
    )


def _uncounted_cause(store: Store, pdb_state: PdbState) -> Iterator[str]:
    """Name the owners that keep a PDB from counting its pods, and quote the disruption controller."""
    uncountable_pods, other_pods = split_by_scale(store, pdb_state)
    owners = sorted({f"{ref.kind} {ref.name}" for pod in uncountable_pods if (ref := pod.metadata.controller)})
    text = "that rule needs the pods' replica count (scale subresource)"
    if owners and other_pods:
        finished = "finished " * all(pod.is_terminal for pod in uncountable_pods)
        text += f", but its selector also matches {finished}pods of {format_names(owners)}, with no such count"
    elif owners:
        text += f", but their owner, {format_names(owners)}, reports none"
    elif not any(pod.metadata.controller for pod in other_pods):
        text += ", but they have no owner"
    yield text
    for condition in pdb_state.source.status.conditions:
        if condition.reason == "SyncFailed" and condition.message:
            yield f"its condition says: {bounded(condition.message, 200)}"


def _unhealthy_pods_text(store: Store, pdb_state: PdbState) -> str:
    """Name the running pods that use up a PDB's allowance, wherever they are."""
    pods = filter(pdb_state.selects, store.candidate_pods(pdb_state.source.namespace, pdb_state.selector).values())
    names = sorted(
        f"{pod.name} on {pod.spec.node_name}"
        for pod in pods
        if pod.spec.node_name and not (pod.is_terminal or is_healthy(pod))
    )
    return format_names(names, 2) if names else ""


def blocking_pdb_reports(drain_result: DrainSimulation) -> list[HeldByBudget]:
    """Describe the PDBs that block a drain."""
    blocked_pods = {drained_pod.pod.full_name: drained_pod for drained_pod in drain_result.pdb_blocked_pods}
    return [
        _blocking_pdb_report(drain_result, pdb, [blocked_pods[name] for name in pdb.pods])
        for pdb in drain_result.blocking_pdbs
    ]


def _blocking_pdb_report(
    drain_result: DrainSimulation, blocking_pdb: BlockingPdb, blocked_pods: Sequence[PodOnDrainedNode]
) -> HeldByBudget:
    store = drain_result.api_state
    facts = [f"allows no disruption: {blocking_pdb.status_text}"]
    pdb_state = next(state for state in blocked_pods[0].blocking_pdbs if state.name == blocking_pdb.pdb_name)
    if pdb_state.needs_scale and not pdb_state.expected_pods:
        facts += _uncounted_cause(store, pdb_state)
    if unready := [drained_pod.pod.name for drained_pod in blocked_pods if not is_ready(drained_pod.pod)]:
        rule = ""
        if not pdb_state.desired_healthy:
            rule = ": if a PDB needs 0 healthy pods, even an unready pod needs an allowed disruption"
        facts.append(f"{format_names(unready)} {'are' if unready[1:] else 'is'} not ready, but still protected{rule}")
    elif not blocking_pdb.pending_pods and (unhealthy_text := _unhealthy_pods_text(store, pdb_state)):
        facts.append(f"not ready: {unhealthy_text}")
    return HeldByBudget(
        budget=blocking_pdb.pdb_name,
        pods=list(blocking_pdb.pods),
        why=SEVERAL_BUDGETS if blocking_pdb.overlaps_other_pdbs else "; ".join(facts),
        facts=facts,
        waits_for=list(blocking_pdb.pending_pods),
        overlapping=blocking_pdb.overlaps_other_pdbs,
        next_step=_overlap_step(drain_result, blocked_pods[0])
        if blocking_pdb.overlaps_other_pdbs
        else _pdb_next_step(blocking_pdb, pdb_state),
    )


def _with_awaited_cause(pdb: HeldByBudget, awaited_pods: Sequence[TrackedPod]) -> HeldByBudget:
    """Add why a pod of the PDB was already pending. No other part of the report explains such a pod."""
    pod = next((each for each in awaited_pods if each.name in pdb.waits_for), None)
    if pdb.overlapping or pod is None or (cause := group_cause(pod, ())) is None:
        return pdb
    goal = "" if cause.code == "Deadlock" else f"Get {pod.name} ready before draining. "
    main, *others = cause.lines(with_detail=False)
    facts = [*pdb.facts, f"it is waiting for {pod.name}, which was already pending: {main}", *others]
    return replace(
        pdb,
        why="; ".join(facts),
        facts=facts,
        already_pending=pod.name,
        next_step=goal + cause.next_step if cause.next_step else pdb.next_step,
        cause=cause,
    )


def _overlap_step(drain_result: DrainSimulation, blocked_pod: PodOnDrainedNode) -> str:
    """Name the PDB to narrow, if just one of two also selects other workloads."""
    store, pdbs = drain_result.api_state, blocked_pod.blocking_pdbs
    others_by_pdb = {}
    for pdb in pdbs:
        pods = filter(pdb.selects, store.candidate_pods(pdb.source.namespace, pdb.selector).values())
        if others := set(map(store.workload_of, pods)) - {blocked_pod.workload}:
            others_by_pdb[pdb.name] = sorted(map(str, others))
    if len(pdbs) == 2 and len(others_by_pdb) == 1:
        ((name, other_workloads),) = others_by_pdb.items()
        return (
            f"Narrow the selector of PDB {name} to exclude {blocked_pod.workload}, which has its own PDB. "
            f"Do not delete it: it also protects {format_names(other_workloads, 2)}"
        )
    return f"Change PDBs {format_names([pdb.name for pdb in pdbs])} so that only one selects each pod"


def _pdb_next_step(blocking_pdb: BlockingPdb, pdb_state: PdbState) -> str:
    pdb_spec, pdb_title = pdb_state.source.spec, f"PDB {pdb_state.name}"
    if blocking_pdb.pending_pods:
        return "Before draining, fix what would keep pods pending; their PDBs then allow the other evictions"
    if (operator := pdb_state.source.metadata.controller) and pdb_state.healthy >= pdb_state.expected_pods:
        return (
            f"{operator.kind} {operator.name} owns {pdb_title}, so its operator would undo an edit. Change the "
            "replicas or the disruption settings in that resource, unless the operator lifts the PDB after a cordon"
        )
    if pdb_spec.min_available is None and pdb_spec.max_unavailable is None:
        return f"Ask the owner of {pdb_title} to set minAvailable or maxUnavailable"
    if not pdb_state.expected_pods:
        return f"Ask the owner of {pdb_title} to check its events, and to set minAvailable to a number of pods"
    if pdb_state.healthy > pdb_state.desired_healthy:
        return f"Check the status of {pdb_title} for recent evictions, then try again"
    if pdb_state.healthy < pdb_state.expected_pods:
        return f"Find out why some pods of {pdb_title} are missing or not ready, and repair them first"
    if pdb_state.expected_pods == 1:
        return (
            f"{pdb_title} protects a single pod. If it is a primary, switch over to a replica on another node first. "
            "Otherwise, run a second replica under a PDB that lets one go, or agree on downtime with its owner"
        )
    return f"Ask the owner of {pdb_title} whether it can allow one disruption"
