"""The steps for PDBs that block a drain."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import permutations
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.advice.change_step import ChangeStep, Steps
from kschedctl.advice.patch_target import deployment_source
from kschedctl.advice.question import Failures
from kschedctl.advice.trials import Trials
from kschedctl.causes.steps.edits import Reference
from kschedctl.causes.steps.kinds import FIX_KINDS
from kschedctl.causes.suspect import SuspectField
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.core import PodDisruptionBudget
from kschedctl.objects.int_or_percent import scaled_value
from kschedctl.objects.json_patch import Operation, add_op, remove_op, to_document
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import lower_first
from kschedctl.objects.selectors import parse_label_selector
from kschedctl.objects.workload_autoscalers import ScaledObject
from kschedctl.simulation.api_state import ApiState
from kschedctl.simulation.controllers.horizontal_autoscaler import replica_bounds_by_workload
from kschedctl.simulation.disruption_budgets import PdbState, split_by_scale
from kschedctl.whatif.changes.changes import Delete
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.disruption.drain import DrainSimulation
from kschedctl.workloads import WorkloadKey, replica_count, workload_key
from kschedctl.workloads.replica_bounds import ReplicaBounds

_CONTROLLER_LABELS: Final = ("batch.kubernetes.io/job-name", "job-name", "pod-template-generation")
"""Labels that only the pods of Jobs and DaemonSets have."""


class PdbFix(Struct, frozen=True):
    """A fix for a PDB that blocks a drain.

    Attributes:
        pdb: The PDB's `namespace/name`.
        step: The patches.
        nodes: The nodes of the replacement pods. Empty if the added replicas need something else too, such as a node.
        managed_by: The owner or tool that manages the patched objects, if any.
    """

    pdb: str
    step: ChangeStep
    nodes: Sequence[str]
    managed_by: str


class _CandidateFix(Struct, frozen=True):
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


def pdb_fixes(trials: Trials, failures: Failures) -> list[PdbFix]:
    """Return fixes for each PDB that blocks a drain: at most one for ready pods, and one for unready pods.

    Each trial has the next candidate of every PDB, so that their number does not matter.
    """
    lists_by_pdb, fixes = _candidates_by_pdb(failures), list[PdbFix]()
    for name, (_, lists) in lists_by_pdb.items():
        for candidates in lists:
            candidates[:] = [fix for fix in candidates if not trials.refuses((_to_pdb_fix(fix, name).step,))]
    queues = {name: [list(each) for each in lists if each] for name, (_, lists) in lists_by_pdb.items()}
    while current := {name: _to_pdb_fix(lists[0][0], name) for name, lists in queues.items() if lists}:
        steps = (*failures.steps, *(fix.step for fix in current.values()))
        if not (trials.runs_left or all(trials.has_run(part, steps) for part in failures.parts)):
            break
        trial = trials.attempt(failures.parts, steps)
        for name, fix in current.items():
            pdb_state, lists = lists_by_pdb[name]
            queue = queues[name]
            if nodes := _replacement_nodes(trial, failures, pdb_state, fix.step) if trial else []:
                fixes.append(replace(fix, nodes=nodes))
            elif len(queue[0]) > 1:
                del queue[0][0]
                continue
            else:
                candidates = next(each for each in lists if each and each[-1] is queue[0][0])
                fixes += [_to_pdb_fix(each, name) for each in candidates if each.scale_target][:1]
            del queue[0]
    return sorted(fixes, key=lambda fix: list(lists_by_pdb).index(fix.pdb))


def _candidates_by_pdb(failures: Failures) -> dict[str, tuple[PdbState, list[list[_CandidateFix]]]]:
    lists_by_pdb = {}
    for _, result in failures.failing:
        api_state = result.api_state
        unschedulable = {pod.workload for pod in result.unscheduled}  # their PDBs are not the cause
        for pod in result.pdb_blocked_pods if isinstance(result, DrainSimulation) else ():
            pdb_state = pod.blocking_pdbs[0] if len(pod.blocking_pdbs) == 1 else None
            if pdb_state and pod.workload not in unschedulable and pdb_state.name not in lists_by_pdb:
                workload = api_state.ownership.workload(api_state.ownership.scale_owner(pod.pod))
                lists_by_pdb[pdb_state.name] = pdb_state, _candidate_fix_lists(api_state, pdb_state, workload)
    return lists_by_pdb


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
    return [[policy_fix, *scale_fixes], [replace(candidate, note=note) for candidate in relax_fixes]]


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
        fix = replace(
            fix,
            text=f"{second_replica.text}, and {lower_first(text)}",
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


def _replacement_nodes(trial: Failures, before: Failures, pdb_state: PdbState, step: ChangeStep) -> list[str]:
    """Return the nodes of the PDB's replacement pods, or nothing if any stays blocked, unscheduled or preempts."""
    nodes: list[str | None] = []
    for result, earlier in zip(trial.results, before.results, strict=True):
        if isinstance(result, DrainSimulation):
            tasks = [pod.task for pod in result.pods if pod.is_evictable and pdb_state.selects(pod.pod)]
            nodes += [task.node if task and task.node not in result.nodes else None for task in tasks]
            workloads = {step.scaled, *(task.workload for task in tasks if task)}
            own_pods = [pod for pod in result.tasks if pod.workload in workloads and not pod.was_pending]
            preempts = len(result.evictions) > len(earlier.evictions) and any(pod.victims for pod in own_pods)
            nodes += [None] if preempts or not all(pod.placed for pod in own_pods) else []
    return sorted(set(filter(None, nodes))) if all(nodes) else []


def _to_pdb_fix(fix: _CandidateFix, pdb: str) -> PdbFix:
    targets, managers = [], []
    for obj in (part.obj for part in fix.parts):
        targets.append(Reference(type(obj).__name__, obj.namespace, obj.name))
        managers.append(f"{owner.kind} {owner.name}" if (owner := obj.metadata.controller) else deployment_source(obj))
    if len(set(managers)) > 1:
        managers = [name and f"{name} for the {each.kind}" for name, each in zip(managers, targets, strict=True)]
    patches = tuple(
        JsonPatch(each.path, tuple(part.operations)) for each, part in zip(targets, fix.parts, strict=True)
    )
    step = ChangeStep(
        fix.kind,
        fix.text,
        patches,
        subject=f"PodDisruptionBudget {pdb}",
        consequence=fix.note,
        scaled=fix.scale_target and workload_key(fix.scale_target[0]),
        # One patch without the other would do harm.
        manual=patches if any(part.obj.metadata.controller for part in fix.parts) else (),
    )
    return PdbFix(pdb, step, [], " and ".join(filter(None, dict.fromkeys(managers))))


def pdb_steps(trials: Trials, failures: Failures) -> Iterator[Steps]:
    """Unblock the PDBs that allow no eviction although their pods would fit elsewhere."""
    steps: dict[str, list[ChangeStep]] = {}
    for fix in pdb_fixes(trials, failures):
        step = fix.step
        notes = (
            step.consequence or FIX_KINDS[step.kind].consequence,
            fix.managed_by and f"change it in {fix.managed_by}",
        )
        steps.setdefault(fix.pdb, []).append(replace(step, consequence="; ".join(filter(None, notes))))
    if steps:
        yield tuple(each[0] for each in steps.values())
    if len(steps) == 1:
        yield from ((step,) for each in steps.values() for step in each[1:2])


def overlap_steps(_: Trials, failures: Failures) -> Iterator[Steps]:
    """Narrow a PDB that also selects the pods of another, or else delete one that another makes redundant."""
    overlaps = {
        tuple(pdb.name for pdb in pod.blocking_pdbs): (pod.blocking_pdbs, result.api_state)
        for result in failures.results
        for pod in (result.pdb_blocked_pods if isinstance(result, DrainSimulation) else ())
        if len(pod.blocking_pdbs) > 1
    }
    for pdbs, api_state in overlaps.values():
        yield from ((step,) for pdb in pdbs for step in _narrowed_selector(api_state, pdb))
        newest_first = sorted(pdbs, key=lambda pdb: pdb.source.metadata.creation_timestamp or "", reverse=True)
        for spare, kept in permutations(newest_first, 2):
            pods = api_state.candidate_pods(spare.source.namespace, spare.selector).values()
            is_covered = all(kept.selects(pod) for pod in pods if spare.selects(pod))
            is_as_strict = kept.expected_pods - kept.desired_healthy <= spare.expected_pods - spare.desired_healthy
            if is_covered and is_as_strict and spare.source.metadata.controller is None:
                key = WorkloadKey("PodDisruptionBudget", *object_key(spare.source))
                source = deployment_source(spare.source)
                step = ChangeStep(
                    "pdb",
                    f"Delete PDB {spare.name}, since {kept.name} protects the same pods",
                    (Delete(Reference(*key).path),),
                    consequence=f"remove it from {source}" if source else "the other PDB still limits evictions",
                    evidence=(SuspectField(key, "/spec/selector"),),
                )
                yield (step,)
                break


def _narrowed_selector(api_state: ApiState, pdb: PdbState) -> Iterator[ChangeStep]:
    """Yield the selector of the only workload that a PDB is needed for, if it selects the pods of several."""
    namespace = pdb.source.namespace
    others = [each for each in api_state.all(PodDisruptionBudget) if each.namespace == namespace]
    selectors = [parse_label_selector(each.spec.selector) for each in others if each.name != pdb.source.name]
    pods = [pod for pod in api_state.candidate_pods(namespace, pdb.selector).values() if pdb.selects(pod)]
    own = {api_state.workload_of(pod) for pod in pods if not any(s.matches(pod.metadata.labels) for s in selectors)}
    workload = api_state.ownership.workload(own.pop()) if len(own) == 1 else None
    if (
        isinstance(workload, Deployment | StatefulSet)
        and workload.spec.selector
        and not pdb.source.metadata.controller
    ):
        key = WorkloadKey("PodDisruptionBudget", *object_key(pdb.source))
        yield ChangeStep(
            "pdb",
            f"Narrow the selector of PDB {pdb.name} to the pods of {workload_key(workload)}",
            (JsonPatch(Reference(*key).path, (add_op(to_document(workload.spec.selector), "spec", "selector"),)),),
            consequence="the other pods keep their own PDBs",
            evidence=(SuspectField(key, "/spec/selector"),),
        )
