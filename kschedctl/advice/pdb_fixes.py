"""Fixes for PDBs that block a drain. Each is verified by resuming the drain in a fork."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from kschedctl.advice import kubectl
from kschedctl.advice.commands import source_of
from kschedctl.advice.guard import best_effort
from kschedctl.advice.json_patch import Operation, add, document_of, patched, remove
from kschedctl.advice.measure import Measure, ObjectPatch, Reference
from kschedctl.objects.apps import Deployment
from kschedctl.objects.autoscaling import HorizontalPodAutoscaler, ScaledObject
from kschedctl.objects.int_or_percent import scaled as scaled_value
from kschedctl.objects.meta import TopLevel
from kschedctl.simulation.controllers.node_drainer import DrainOptions, NodeDrainer
from kschedctl.simulation.disruption_budgets import Budget
from kschedctl.simulation.replicas import scale
from kschedctl.simulation.world import World
from kschedctl.whatif.disruption.drain import DrainPlan
from kschedctl.workloads import key_of, replicas_of
from kschedctl.workloads.replica_bounds import bounds_by_target

_MAX_PDBS: Final = 5


class PdbFix(msgspec.Struct, frozen=True):
    """A verified fix for a PDB that blocks a drain.

    Attributes:
        pdb: The PDB's `namespace/name`.
        change: The patch.
        target: The patched object.
        nodes: The nodes of the replacement pods.
        managed_by: The owner or tool that manages the patched object, if any.
    """

    pdb: str
    change: Measure
    target: Reference
    nodes: Sequence[str]
    managed_by: str


class _Candidate(msgspec.Struct, frozen=True):
    """A patch of `obj`, and the Deployment and replica count that it results in, if any."""

    kind: str
    text: str
    obj: TopLevel
    operations: Sequence[Operation]
    note: str = ""
    scaled: tuple[Deployment, int] | None = None


@best_effort
def pdb_fixes(plan: DrainPlan, options: DrainOptions) -> list[PdbFix]:
    """Return fixes for each PDB that blocks the drain: at most one for ready pods, and one for unready pods."""
    world, fixes = plan.simulator.world, []
    unschedulable = {task.workload for task in plan.unscheduled}  # their PDBs are not the cause
    pods = [held for held in plan.held if len(held.waited_for) == 1 and held.workload not in unschedulable]
    blocked = {held.waited_for[0].name: held for held in pods}
    for held in list(blocked.values())[:_MAX_PDBS]:
        budget = held.waited_for[0]
        workload = world.ownership.workload(world.ownership.scaled_by(held.pod))
        for candidates in _alternatives(world, budget, workload):
            for candidate in candidates:
                if nodes := _replacement_nodes(plan, options, budget, candidate):
                    fixes.append(_verified(candidate, budget, nodes))
                    break
    return fixes


def _alternatives(world: World, budget: Budget, workload: TopLevel | None) -> list[list[_Candidate]]:
    """Return lists of candidates. The first verified one of each list is suggested."""
    if budget.needs_scale and not budget.expected:
        return [list(_absolute_rule(world, budget))]
    pdb, relaxed, scaled = budget.source, [], []
    if isinstance(workload, Deployment) and not _is_singleton(workload):
        scaled = list(_scaled_up(world, workload, max(1, budget.desired - budget.healthy + 1)))
    if budget.desired >= budget.expected > 1:
        operations = [] if pdb.spec.min_available is None else [remove("spec", "minAvailable")]
        text = (
            f"Change PDB {budget.name} to maxUnavailable: 1{' instead of minAvailable' if operations else ''}"
        )
        relaxed = [_Candidate("pdb", text, pdb, [*operations, add(1, "spec", "maxUnavailable")])]
    if budget.healthy >= budget.expected:
        return [[*scaled, *relaxed]]
    text = f"Set unhealthyPodEvictionPolicy: AlwaysAllow on PDB {budget.name}"
    note = "unready pods can always be evicted, so find out why they are unready; ready pods stay protected"
    policy = _Candidate("pdb", text, pdb, [add("AlwaysAllow", "spec", "unhealthyPodEvictionPolicy")], note)
    # The policy is the narrower change, but on its own it leaves a PDB that blocks the next drain.
    note = "this also unblocks drains when all pods are ready, with one replica down at a time"
    return [[policy, *scaled], [msgspec.structs.replace(candidate, note=note) for candidate in relaxed]]


def _absolute_rule(world: World, budget: Budget) -> Iterator[_Candidate]:
    """Restate a rule that needs a replica count as the minAvailable that it means for the current pods."""
    pdb, spec = budget.source, budget.source.spec
    pods = world.candidates(pdb.namespace, budget.selector).values()
    count = sum(budget.covers(pod) and not (pod.is_terminal or pod.is_terminating) for pod in pods)
    if spec.max_unavailable is None:
        minimum, operations = scaled_value(spec.min_available or 0, count, up=True), []
    else:
        minimum = count - scaled_value(spec.max_unavailable, count, up=True)
        operations = [remove("spec", "maxUnavailable")]
    if 0 < minimum < count:  # 0 would remove the protection
        text = f"Change PDB {budget.name} to minAvailable: {minimum}{' instead of maxUnavailable' * bool(operations)}"
        note = f"a fixed number suits the current {count} pods, so update it when their count changes"
        yield _Candidate("pdb", text, pdb, [*operations, add(minimum, "spec", "minAvailable")], note)


def _is_singleton(deployment: Deployment) -> bool:
    """Return whether a second replica might corrupt the first one's state."""
    spec = deployment.spec
    recreates = spec.strategy is not None and spec.strategy.type == "Recreate"
    has_data = any(volume.persistent_volume_claim for volume in spec.template.spec.volumes)
    return has_data or (recreates and replicas_of(deployment) == 1)


def _scaled_up(world: World, deployment: Deployment, more: int) -> Iterator[_Candidate]:
    count = (replicas_of(deployment) or 0) + more
    autoscalers = bounds_by_target([*world.all(HorizontalPodAutoscaler), *world.all(ScaledObject)])
    bounds, scaled = autoscalers.get(key_of(deployment)), (deployment, count)
    if bounds is None:
        text = f"Scale Deployment {deployment.full_name} to {count} replicas"
        yield _Candidate("scale-up", text, deployment, [add(count, "spec", "replicas")], scaled=scaled)
    elif count <= bounds.maximum and not bounds.paused:  # the autoscaler would undo a change to `replicas`
        field = "minReplicaCount" if isinstance(bounds.source, ScaledObject) else "minReplicas"
        text = f"Raise {field} of {type(bounds.source).__name__} {bounds.source.full_name} to {count}"
        yield _Candidate("scale-up", text, bounds.source, [add(count, "spec", field)], scaled=scaled)


def _replacement_nodes(plan: DrainPlan, options: DrainOptions, budget: Budget, fix: _Candidate) -> list[str]:
    """Return the nodes of the PDB's replacement pods, or nothing if any pod stays blocked or unscheduled."""
    with plan.simulator.fork() as fork:
        if not isinstance(fix.obj, Deployment):
            fork.world.put(msgspec.convert(patched(document_of(fix.obj), fix.operations), type(fix.obj)))
        if fix.scaled is not None:
            scale(fork.world, *fix.scaled)
        fork.settle()
        drainer = NodeDrainer(fork.world, plan.nodes, options)
        fork.settle(drainer)
        tasks = [drained.task for drained in drainer.pods if drained.goes and budget.covers(drained.pod)]
        nodes = [task.node for task in tasks if task and task.node and task.node not in plan.nodes]
        return [] if fork.stranded or fork.world.evictions or len(nodes) < len(tasks) else sorted(set(nodes))


def _verified(fix: _Candidate, budget: Budget, nodes: list[str]) -> PdbFix:
    target, owner = (
        Reference(type(fix.obj).__name__, fix.obj.namespace, fix.obj.name),
        fix.obj.metadata.controller,
    )
    command = "" if owner else kubectl.patch(target, fix.operations)
    change = Measure(
        fix.kind, fix.text, (ObjectPatch(target, tuple(fix.operations)),), command=command, note=fix.note
    )
    return PdbFix(
        budget.name, change, target, nodes, f"{owner.kind} {owner.name}" if owner else source_of(fix.obj)
    )
