"""Build the report from a simulated drain."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.objects.phrases import names_text
from kschedctl.reports.drain.model import SEVERAL_BUDGETS, Drain, DrainedPod, HeldByBudget, WaitsForRemoval
from kschedctl.reports.explain.build import ReportHead
from kschedctl.reports.rooms.build import rooms_of
from kschedctl.reports.rooms.fragmentation import fragmentation_of
from kschedctl.reports.simulate.build import (
    evicted_victim,
    not_created_groups,
    pending_groups,
    refused_groups,
    stuck_reasons,
    timeline_event,
    with_blockers,
    workload_placements,
)
from kschedctl.reports.simulate.groups import groups_of_pods
from kschedctl.reports.simulate.load_build import closed_nodes, load_changes
from kschedctl.simulation.controllers.node_drainer import Drained
from kschedctl.simulation.disruption_budgets import Budget
from kschedctl.simulation.stages import BlockCode, BlockReason, Stage
from kschedctl.simulation.task import Task
from kschedctl.whatif.disruption.after_removal import AfterRemoval
from kschedctl.whatif.disruption.drain import Deadlock, DrainPlan
from kschedctl.workloads import WorkloadKey
from kschedctl.workloads.readiness import is_ready


def drain_report(
    plan: DrainPlan,
    head: ReportHead,
    changes: Sequence[str] = (),
    not_judged: Sequence[str] = (),
    *,
    timeline: bool = False,
    after_removal: Sequence[AfterRemoval] = (),
) -> Drain:
    """Build the report. Failures must have been inspected with an `Inspector`."""
    rooms = rooms_of(plan.before, plan.after, plan.session.cluster)
    held = {drained.pod.full_name: drained for drained in plan.held}
    return Drain(
        scheduler=head.scheduler,
        cluster=head.cluster,
        changes=list(changes),
        nodes=list(plan.nodes),
        possible=plan.possible,
        effects=plan.effects.value,
        waves=plan.waves,
        pods=[_pod(drained) for drained in plan.pods],
        workloads=with_blockers(workload_placements(_tasks(plan), {}, _other_reasons(plan)), head.cluster),
        deadlocks=[_held(deadlock, [held[name] for name in deadlock.pods]) for deadlock in plan.deadlocks],
        groups=groups_of_pods(plan.tasks, plan.session.cluster, plan.group_messages),
        pending=pending_groups(plan.unscheduled),
        waits_for_removal=[
            WaitsForRemoval(
                pod=one.pod, node=one.node, topology_keys=list(one.keys), avoided_by_honor=one.honored
            )
            for one in after_removal
        ],
        not_created=not_created_groups(plan.unscheduled),
        refused=refused_groups(plan.tasks),
        not_judged=list(not_judged),
        returning=[task.name for task in plan.returning],
        evictions=[evicted_victim(eviction) for eviction in plan.evictions],
        load=load_changes(plan.before, plan.after),
        not_counted=closed_nodes(plan.before, plan.after),
        rooms=rooms,
        fragmentation=fragmentation_of(rooms, plan.session.cluster, plan.tasks),
        seconds=plan.seconds,
        timeline=[timeline_event(event) for event in plan.story] if timeline else None,
    )


def _tasks(plan: DrainPlan) -> list[Task]:
    """Return the pods that count for the verdict."""
    unscheduled = set(plan.unscheduled)
    return [task for task in plan.tasks if task.placed or task in unscheduled]


def _other_reasons(plan: DrainPlan) -> dict[WorkloadKey, BlockReason]:
    """Return what blocks workloads even if every new pod is bound. Later entries take precedence."""
    reasons = stuck_reasons(plan.stuck)
    for task in plan.returning:
        node, text = (
            WorkloadKey("Node", "", task.node or ""),
            f"{task.name} returns to the drained node {task.node}",
        )
        reasons[task.workload] = BlockReason(Stage.SCHEDULE, BlockCode.RETURNS_TO_NODE, node, text)
    for drained in plan.unmanaged:
        pod = WorkloadKey("Pod", drained.pod.namespace, drained.pod.name)
        text = f"{drained.pod.full_name} has no controller; --force would delete it permanently"
        reasons[drained.workload] = BlockReason(Stage.EVICT, BlockCode.NO_CONTROLLER, pod, text)
    for drained in plan.held:
        for budget in drained.waited_for[:1]:
            pdb = WorkloadKey("PodDisruptionBudget", budget.source.namespace, budget.source.name)
            text = SEVERAL_BUDGETS if drained.waited_for[1:] else f"PDB {budget.name} allows no disruption"
            reasons[drained.workload] = BlockReason(Stage.EVICT, BlockCode.DISRUPTION_BUDGET, pdb, text)
    return reasons


def _pod(drained: Drained) -> DrainedPod:
    return DrainedPod(
        namespace=drained.pod.namespace,
        name=drained.pod.name,
        workload=str(drained.workload),
        node=drained.node,
        treatment=drained.treatment.value,
        wave=drained.wave or None,
        waited_for=[budget.name for budget in drained.waited_for],
        placed_on=drained.task.node if drained.task else None,
        not_created=drained.task is not None and drained.task.not_created,
        refused=drained.task is not None and drained.task.refusal is not None,
    )


def _held(deadlock: Deadlock, held: Sequence[Drained]) -> HeldByBudget:
    why = f"allows no disruption: {deadlock.state}"
    budget, owner = (
        next(b for b in held[0].waited_for if b.name == deadlock.budget),
        held[0].pod.metadata.controller,
    )
    if budget.needs_scale and not budget.expected:
        source = f"their owner, {owner.kind} {owner.name}, reports none" if owner else "they have no owner"
        why += f". That rule needs the pods' replica count (scale subresource), but {source}"
    if unready := [drained.pod.name for drained in held if not is_ready(drained.pod)]:
        why += f". {names_text(unready)} {'are' if unready[1:] else 'is'} not ready, but still protected"
    return HeldByBudget(
        budget=deadlock.budget,
        pods=list(deadlock.pods),
        why=SEVERAL_BUDGETS if deadlock.several else why,
        waits_for=list(deadlock.waiting),
        overlapping=deadlock.several,
        next_step=_next_step(deadlock, held[0].waited_for),
    )


def _next_step(deadlock: Deadlock, blocking: Sequence[Budget]) -> str:
    if deadlock.several:
        return f"Change PDBs {names_text([b.name for b in blocking])} so that only one selects each pod"
    budget = next(budget for budget in blocking if budget.name == deadlock.budget)
    spec, pdb = budget.source.spec, f"PDB {budget.name}"
    if deadlock.waiting:
        return "Before draining, fix what would keep pods pending; their PDBs then allow the other evictions"
    if spec.min_available is None and spec.max_unavailable is None:
        return f"Ask the owner of {pdb} to set minAvailable or maxUnavailable"
    if not budget.expected:
        return f"Ask the owner of {pdb} to check its events, and to set minAvailable to a number of pods"
    if budget.healthy > budget.desired:
        return f"Check the status of {pdb} for recent evictions, then try again"
    if budget.healthy < budget.expected:
        return f"Find out why some pods of {pdb} are missing or not ready, and repair them first"
    if budget.expected == 1:
        return (
            f"{pdb} protects a single pod. If it is a primary, switch over to a replica on another node first. "
            "Otherwise, agree on downtime with its owner"
        )
    return f"Ask the owner of {pdb} whether it can allow one disruption"
