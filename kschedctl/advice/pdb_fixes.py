"""Fixes for PDBs that block a drain. Each is verified by resuming the drain in a fork."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

import msgspec

from kschedctl.advice import kubectl
from kschedctl.advice.best_effort import best_effort
from kschedctl.advice.fix_commands import deployment_source
from kschedctl.advice.fix_step import FixStep, ObjectPatch, Reference
from kschedctl.objects.apps import Deployment
from kschedctl.objects.int_or_percent import scaled_value
from kschedctl.objects.json_patch import Operation, add_op, apply_patch, remove_op, to_document
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.workload_autoscalers import ScaledObject
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.controllers.horizontal_autoscaler import replica_bounds_by_workload
from kschedctl.simulation.controllers.node_drainer import DrainOptions, NodeDrainer
from kschedctl.simulation.disruption_budgets import PdbState, split_by_scale
from kschedctl.simulation.replicas import scale
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.workloads import WorkloadKey, replica_count, workload_key
from kschedctl.workloads.replica_bounds import ReplicaBounds

_MAX_PDBS: Final = 5
_CONTROLLER_LABELS: Final = ("batch.kubernetes.io/job-name", "job-name", "pod-template-generation")
"""Labels that only the pods of Jobs and DaemonSets have."""


class PdbFix(msgspec.Struct, frozen=True):
    """A fix for a PDB that blocks a drain.

    Attributes:
        pdb: The PDB's `namespace/name`.
        change: The patches.
        target: The first patched object.
        nodes: The nodes of the replacement pods. Empty if the added replicas need something else too, such as a node.
        managed_by: The owner or tool that manages the patched objects, if any.
        scaled: The Deployment that gets more replicas, if any.
    """

    pdb: str
    change: FixStep
    target: Reference
    nodes: Sequence[str]
    managed_by: str
    scaled: WorkloadKey | None = None


class _CandidateFix(msgspec.Struct, frozen=True):
    """A patch of `obj`, and the Deployment and replica count that it results in, if any.

    `after` is a fix that must be made first.
    """

    kind: str
    text: str
    obj: TopLevel
    operations: Sequence[Operation]
    note: str = ""
    scale_target: tuple[Deployment, int] | None = None
    after: _CandidateFix | None = None

    @property
    def parts(self) -> list[_CandidateFix]:
        return [self.after, self] if self.after else [self]


@best_effort
def pdb_fixes(drain_result: DrainSimulation, options: DrainOptions) -> list[PdbFix]:
    """Return fixes for each PDB that blocks the drain: at most one for ready pods, and one for unready pods."""
    api_state, fixes = drain_result.simulator.api_state, []
    unschedulable_workloads = {
        tracked_pod.workload for tracked_pod in drain_result.unscheduled
    }  # their PDBs are not the cause
    pods = [
        blocked_pod
        for blocked_pod in drain_result.pdb_blocked_pods
        if len(blocked_pod.blocking_pdbs) == 1 and blocked_pod.workload not in unschedulable_workloads
    ]
    blocked_pod_by_pdb = {blocked_pod.blocking_pdbs[0].name: blocked_pod for blocked_pod in pods}
    for blocked_pod in list(blocked_pod_by_pdb.values())[:_MAX_PDBS]:
        pdb_state = blocked_pod.blocking_pdbs[0]
        workload = api_state.ownership.workload(api_state.ownership.scale_owner(blocked_pod.pod))
        for candidates in _candidate_fix_lists(api_state, pdb_state, workload):
            for candidate in candidates:
                if nodes := _replacement_nodes(drain_result, options, pdb_state, candidate):
                    fixes.append(_to_pdb_fix(candidate, pdb_state, nodes))
                    break
            else:
                fixes += [_to_pdb_fix(each, pdb_state, []) for each in candidates if each.scale_target][:1]
    return fixes


def _candidate_fix_lists(
    api_state: ApiState, pdb_state: PdbState, workload: TopLevel | None
) -> list[list[_CandidateFix]]:
    """Return lists of candidates. The first verified one of each list is suggested."""
    if pdb_state.needs_scale and not pdb_state.expected_pods:
        return [list(fixes(api_state, pdb_state)) for fixes in (_selector_fixes, _absolute_min_available_fixes)]
    pdb, scale_fixes, second_replica = pdb_state.source, [], None
    if isinstance(workload, Deployment) and not _is_singleton(workload):
        bounds, replicas = _active_bounds(api_state, workload), replica_count(workload) or 0
        missing_count = max(1, pdb_state.desired_healthy - pdb_state.healthy + 1)
        if not pdb_state.blocks_without(-missing_count):
            scale_fixes = [_scale_up_fix(workload, bounds, replicas + missing_count)]
        if (bounds.minimum if bounds else replicas) < 2:
            second_replica = _scale_up_fix(workload, bounds, 2)
    relax_fixes = list(_relax_fixes(pdb_state, second_replica))
    if pdb_state.healthy >= pdb_state.expected_pods:
        # With three replicas or more, one can be spared.
        return [[*relax_fixes, *scale_fixes] if pdb_state.expected_pods > 2 else [*scale_fixes, *relax_fixes]]
    fix_text = f"Set unhealthyPodEvictionPolicy: AlwaysAllow on PDB {pdb_state.name}"
    note = "unready pods can always be evicted, so find out why they are unready; ready pods stay protected"
    policy_fix = _CandidateFix(
        "pdb", fix_text, pdb, [add_op("AlwaysAllow", "spec", "unhealthyPodEvictionPolicy")], note
    )
    # The policy is the narrower change, but on its own it leaves a PDB that blocks the next drain.
    note = "this also unblocks drains when all pods are ready, with one replica down at a time"
    return [[policy_fix, *scale_fixes], [msgspec.structs.replace(candidate, note=note) for candidate in relax_fixes]]


def _relax_fixes(pdb_state: PdbState, second_replica: _CandidateFix | None) -> Iterator[_CandidateFix]:
    """Loosen a PDB that needs all its pods, after `second_replica` if the workload can be down to one."""
    if pdb_state.desired_healthy < pdb_state.expected_pods or not (pdb_state.expected_pods > 1 or second_replica):
        return
    spec = pdb_state.source.spec
    # An autoscaler adds the replica with a delay, in which maxUnavailable would let a drain evict the only pod.
    field, value = ("maxUnavailable", 1) if pdb_state.expected_pods > 1 else ("minAvailable", "50%")
    old_field = "maxUnavailable" if spec.min_available is None else "minAvailable"
    removals = [] if old_field == field else [remove_op("spec", old_field)]
    text = f"Change PDB {pdb_state.name} to {field}: {value}{f' instead of {old_field}' * bool(removals)}"
    fix = _CandidateFix("pdb", text, pdb_state.source, [*removals, add_op(value, "spec", field)])
    if second_replica:
        fix = msgspec.structs.replace(
            fix,
            text=f"{second_replica.text}, and c{text[1:]}",
            note="the application must support a second replica, and one pod can be down at a time",
            scale_target=second_replica.scale_target,
            after=second_replica,
        )
    yield fix


def _selector_fixes(api_state: ApiState, pdb_state: PdbState) -> Iterator[_CandidateFix]:
    """Exclude the pods that keep a PDB from counting the others, by a label that only they have."""
    uncountable_pods, other_pods = split_by_scale(api_state, pdb_state)
    pdb = pdb_state.source
    if not (uncountable_pods and other_pods and pdb.spec.selector):
        return
    keys = set.intersection(*(set(pod.metadata.labels) for pod in uncountable_pods))
    keys.difference_update(*(pod.metadata.labels for pod in other_pods))
    for key in [*filter(keys.__contains__, _CONTROLLER_LABELS), *sorted(keys)][:1]:
        expressions = [
            *map(to_document, pdb.spec.selector.match_expressions),
            {"key": key, "operator": "DoesNotExist"},
        ]
        yield _CandidateFix(
            "pdb",
            f"Narrow the selector of PDB {pdb_state.name} to pods without the label {key}",
            pdb,
            [add_op(expressions, "spec", "selector", "matchExpressions")],
            "the PDB no longer covers the pods with that label",
        )


def _absolute_min_available_fixes(api_state: ApiState, pdb_state: PdbState) -> Iterator[_CandidateFix]:
    """Restate a rule that needs a replica count as the minAvailable that it means for the current pods."""
    pdb, spec = pdb_state.source, pdb_state.source.spec
    pods = api_state.candidate_pods(pdb.namespace, pdb_state.selector).values()
    selected_pod_count = sum(pdb_state.selects(pod) and not (pod.is_terminal or pod.is_terminating) for pod in pods)
    if spec.max_unavailable is None:
        min_available, operations = (scaled_value(spec.min_available or 0, selected_pod_count, round_up=True), [])
    else:
        min_available = selected_pod_count - scaled_value(spec.max_unavailable, selected_pod_count, round_up=True)
        operations = [remove_op("spec", "maxUnavailable")]
    if 0 < min_available < selected_pod_count:  # 0 would remove the protection
        fix_text = (
            f"Change PDB {pdb_state.name} to minAvailable: "
            f"{min_available}{' instead of maxUnavailable' * bool(operations)}"
        )
        note = f"a fixed number suits the current {selected_pod_count} pods, so update it when their count changes"
        yield _CandidateFix("pdb", fix_text, pdb, [*operations, add_op(min_available, "spec", "minAvailable")], note)


def _is_singleton(deployment: Deployment) -> bool:
    """Return whether a second replica might corrupt the first one's state."""
    spec = deployment.spec
    uses_recreate = spec.strategy is not None and spec.strategy.type == "Recreate"
    has_data = any(volume.persistent_volume_claim for volume in spec.template.spec.volumes)
    return has_data or (uses_recreate and replica_count(deployment) == 1)


def _active_bounds(api_state: ApiState, deployment: Deployment) -> ReplicaBounds | None:
    bounds = replica_bounds_by_workload(api_state).get(workload_key(deployment))
    return None if bounds is None or bounds.paused else bounds


def _scale_up_fix(deployment: Deployment, bounds: ReplicaBounds | None, count: int) -> _CandidateFix:
    """Keep at least `count` replicas, through the autoscaler if it would undo a change to `replicas`."""
    scale_target = deployment, max(count, replica_count(deployment) or 0)
    if bounds is None:
        text = f"Scale Deployment {deployment.full_name} to {count} replicas"
        return _CandidateFix("scale-up", text, deployment, [add_op(count, "spec", "replicas")], "", scale_target)
    source = bounds.source
    suffix = "ReplicaCount" if isinstance(source, ScaledObject) else "Replicas"
    fields = [f"min{suffix}", *([f"max{suffix}"] if count > bounds.maximum else [])]
    text = f"Raise {' and '.join(fields)} of {type(source).__name__} {source.full_name} to {count}"
    operations = [add_op(count, "spec", field) for field in fields]
    return _CandidateFix("scale-up", text, source, operations, "", scale_target)


def _replacement_nodes(
    drain_result: DrainSimulation, options: DrainOptions, pdb_state: PdbState, fix: _CandidateFix
) -> list[str]:
    """Return the nodes of the PDB's replacement pods, or nothing if any pod stays blocked or unscheduled."""
    with drain_result.simulator.fork() as forked_simulator:
        for part in (part for part in fix.parts if not isinstance(part.obj, Deployment)):
            forked_simulator.api_state.put(
                msgspec.convert(apply_patch(to_document(part.obj), part.operations), type(part.obj))
            )
        if fix.scale_target is not None:
            scale(forked_simulator.api_state, *fix.scale_target)
        forked_simulator.settle()
        drainer = NodeDrainer(forked_simulator.api_state, drain_result.nodes, options)
        forked_simulator.settle(drainer)
        tracked_pods = [
            drained_pod.task
            for drained_pod in drainer.pods
            if drained_pod.is_evictable and pdb_state.selects(drained_pod.pod)
        ]
        nodes = [
            tracked_pod.node
            for tracked_pod in tracked_pods
            if tracked_pod and tracked_pod.node and tracked_pod.node not in drain_result.nodes
        ]
        return (
            []
            if forked_simulator.newly_unscheduled
            or forked_simulator.api_state.evictions
            or len(nodes) < len(tracked_pods)
            else sorted(set(nodes))
        )


def _to_pdb_fix(fix: _CandidateFix, pdb_state: PdbState, nodes: list[str]) -> PdbFix:
    patches, commands, managers = [], [], []
    for part in fix.parts:
        obj, owner = part.obj, part.obj.metadata.controller
        target = Reference(type(obj).__name__, obj.namespace, obj.name)
        patches.append(ObjectPatch(target, tuple(part.operations)))
        commands.append("" if owner else kubectl.patch(target, part.operations))
        managers.append(f"{owner.kind} {owner.name}" if owner else deployment_source(obj))
    if len(set(managers)) > 1:
        managers = [
            name and f"{name} for the {each.target.kind}" for name, each in zip(managers, patches, strict=True)
        ]
    command = " && ".join(commands) if all(commands) else ""
    fix_step = FixStep(fix.kind, fix.text, tuple(patches), command=command, note=fix.note)
    managed_by = " and ".join(filter(None, dict.fromkeys(managers)))
    scaled = fix.scale_target and workload_key(fix.scale_target[0])
    return PdbFix(pdb_state.name, fix_step, patches[0].target, nodes, managed_by, scaled)
