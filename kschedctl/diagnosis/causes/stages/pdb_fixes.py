"""The candidate fixes for PodDisruptionBudgets that block a drain. `advice/pdb_steps.py` tests them.

For example, `minAvailable: 2` over two replicas allows no eviction. The candidates are to scale to three replicas, or
to change the PDB to `maxUnavailable: 1`. A candidate should let the drain proceed and still protect the workload.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import chain, islice, permutations
from typing import Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads.replica_bounds import ReplicaBounds
from kschedctl.control_plane.workloads.workload import replica_count, workload_key
from kschedctl.diagnosis.causes.owners import deployment_source
from kschedctl.diagnosis.causes.stages.pdb_wording import exclusive_pods, rival_selectors, selected_pods
from kschedctl.diagnosis.causes.steps.edits import Reference
from kschedctl.diagnosis.causes.steps.kinds import FixKind
from kschedctl.diagnosis.causes.steps.step import ChangeStep
from kschedctl.diagnosis.causes.steps.suspect import SuspectField
from kschedctl.objects.apps import Deployment, StatefulSet
from kschedctl.objects.int_or_percent import scaled_value
from kschedctl.objects.kinds import object_key
from kschedctl.objects.meta import LabelSelector, LabelSelectorRequirement, TopLevel
from kschedctl.objects.patches.json_patch import Operation, add_op, remove_op, to_document
from kschedctl.objects.pod import Pod
from kschedctl.objects.selectors import Selector, parse_label_selector
from kschedctl.objects.text.phrases import join_with_or, lower_first
from kschedctl.objects.workload_autoscalers import ScaledObject
from kschedctl.simulation.controllers.horizontal_autoscaler import replica_bounds_by_workload
from kschedctl.simulation.eviction.disruption_budgets import PdbState, split_by_scale
from kschedctl.simulation.state.api_state import ApiState
from kschedctl.whatif.changes.changes import Delete
from kschedctl.whatif.changes.object_changes import JsonPatch

_CONTROLLER_LABELS: Final = ("batch.kubernetes.io/job-name", "job-name", "pod-template-generation")
"""Labels that only the pods of Jobs and DaemonSets have."""


def pdb_candidates(api_state: ApiState, pdb_state: PdbState, workload: TopLevel | None) -> list[list[ChangeStep]]:
    """Return groups of alternative fixes for a PDB over the pods of `workload`, each group in order of preference.

    The first fix of each group that passes its simulation is suggested.
    """
    if pdb_state.source.spec.min_available is None and pdb_state.source.spec.max_unavailable is None:
        text = f"Set maxUnavailable: 1 in PDB {pdb_state.name}"
        step = _patch_step(FixKind.PDB, text, pdb_state.source, [add_op(1, "spec", "maxUnavailable")])
        return [[step]] if pdb_state.healthy > 1 else []
    if pdb_state.needs_scale and not pdb_state.expected_pods:
        # The PDB cannot count its pods, because some have no owner with a scale subresource.
        return [list(_selector_fixes(api_state, pdb_state)), list(_absolute_min_available_fixes(api_state, pdb_state))]
    pdb = pdb_state.source
    scale_fixes = []
    second_replica = None
    if isinstance(workload, Deployment) and not is_singleton(workload):
        bounds = active_bounds(api_state, workload)
        replicas = replica_count(workload) or 0
        missing_count = max(1, pdb_state.desired_healthy - pdb_state.healthy + 1)
        blocks_with_more_replicas = pdb_state.blocks_without(-missing_count)
        if not blocks_with_more_replicas:
            scale_fixes = [scale_up_fix(workload, bounds, replicas + missing_count)]
        min_replicas = bounds.minimum if bounds else replicas
        if min_replicas < 2:
            second_replica = scale_up_fix(workload, bounds, 2)
    relax_fixes = list(_relax_fixes(pdb_state, second_replica))
    if pdb_state.healthy >= pdb_state.expected_pods:
        # With three replicas or more, one can be spared.
        return [[*relax_fixes, *scale_fixes] if pdb_state.expected_pods > 2 else [*scale_fixes, *relax_fixes]]
    fix_text = f"Set unhealthyPodEvictionPolicy: AlwaysAllow on PDB {pdb_state.name}"
    note = "unready pods can then always be evicted, while ready pods stay protected"
    policy_fix = _patch_step(
        FixKind.PDB, fix_text, pdb, [add_op("AlwaysAllow", "spec", "unhealthyPodEvictionPolicy")], note
    )
    # The policy is the narrower change, but on its own it leaves a PDB that blocks the next drain.
    note = "this also unblocks drains when all pods are ready, with one replica down at a time"
    return [[policy_fix, *scale_fixes], [replace(candidate, consequence=note) for candidate in relax_fixes]]


def _relax_fixes(pdb_state: PdbState, second_replica: ChangeStep | None) -> Iterator[ChangeStep]:
    """Yield at most one fix, which lets a PDB that demands all its pods allow one eviction.

    `second_replica` is the step that scales the workload to two, if it may have only one pod. The fix includes that
    step. Without it, the PDB of a single pod is never loosened, because a drain would then cause an outage.
    """
    demands_all_pods = pdb_state.desired_healthy >= pdb_state.expected_pods
    can_spare_pod = pdb_state.expected_pods > 1 or second_replica is not None
    if not (demands_all_pods and can_spare_pod):
        return
    spec = pdb_state.source.spec
    # An autoscaler adds the replica with a delay, in which maxUnavailable would let a drain evict the only pod.
    field, value = ("maxUnavailable", 1) if pdb_state.expected_pods > 1 else ("minAvailable", "50%")
    old_field = "maxUnavailable" if spec.min_available is None else "minAvailable"
    removals = [] if old_field == field else [remove_op("spec", old_field)]
    text = f"Change PDB {pdb_state.name} to {field}: {value}"
    if removals:
        text += f" instead of {old_field}"
    fix = _patch_step(FixKind.PDB, text, pdb_state.source, [*removals, add_op(value, "spec", field)])
    if second_replica:
        fix = replace(
            fix,
            text=f"{second_replica.text}, and {lower_first(text)}",
            consequence="the application must support a second replica, and one pod can be down at a time",
            changes=(*second_replica.changes, *fix.changes),
            scaled=second_replica.scaled,
            is_manual=second_replica.is_manual or fix.is_manual,  # one patch without the other would do harm
        )
    yield fix


def _selector_fixes(api_state: ApiState, pdb_state: PdbState) -> Iterator[ChangeStep]:
    """Yield at most one fix, which excludes pods without a replica count, such as a Job's, from a PDB's selector.

    Such pods keep the PDB from counting any pod. The fix needs a label that all of them have, and no other pod has.
    """
    uncountable_pods, other_pods = split_by_scale(api_state, pdb_state)
    pdb = pdb_state.source
    if not (uncountable_pods and other_pods and pdb.spec.selector):
        return
    shared_keys = set.intersection(*(set(pod.metadata.labels) for pod in uncountable_pods))
    exclusive_keys = shared_keys.difference(*(pod.metadata.labels for pod in other_pods))
    if not exclusive_keys:
        return
    key = next((label for label in _CONTROLLER_LABELS if label in exclusive_keys), min(exclusive_keys))
    expressions = [*map(to_document, pdb.spec.selector.match_expressions), {"key": key, "operator": "DoesNotExist"}]
    yield _patch_step(
        FixKind.PDB,
        f"Narrow the selector of PDB {pdb_state.name} to pods without the label {key}",
        pdb,
        [add_op(expressions, "spec", "selector", "matchExpressions")],
        "the PDB no longer covers the pods with that label",
    )


def _absolute_min_available_fixes(api_state: ApiState, pdb_state: PdbState) -> Iterator[ChangeStep]:
    """Yield a fix that restates a percentage or maxUnavailable as the equivalent number in minAvailable.

    Only that form of a PDB works for pods whose owner has no replica count.
    """
    pdb = pdb_state.source
    spec = pdb_state.source.spec
    pods = api_state.candidate_pods(pdb.namespace, pdb_state.selector).values()
    selected_pods = [pod for pod in pods if pdb_state.selects(pod) and not (pod.is_terminal or pod.is_terminating)]
    selected_pod_count = len(selected_pods)
    owners = (pod.metadata.controller for pod in selected_pods)
    job_pod_count = sum(owner is not None and owner.kind == "Job" for owner in owners)
    if 0 < job_pod_count < selected_pod_count:
        # A number that counts a Job's pods blocks drains once the Job ends. One that omits them lets them stand in
        # for replicas until then.
        return
    if spec.max_unavailable is None:
        min_available = scaled_value(spec.min_available or 0, selected_pod_count, round_up=True)
        removals = []
    else:
        min_available = selected_pod_count - scaled_value(spec.max_unavailable, selected_pod_count, round_up=True)
        removals = [remove_op("spec", "maxUnavailable")]
    if 0 < min_available < selected_pod_count:  # 0 would remove the protection
        fix_text = f"Change PDB {pdb_state.name} to minAvailable: {min_available}"
        if removals:
            fix_text += " instead of maxUnavailable"
        note = f"a fixed number suits the current {selected_pod_count} pods, so update it when their count changes"
        yield _patch_step(FixKind.PDB, fix_text, pdb, [*removals, add_op(min_available, "spec", "minAvailable")], note)


def is_singleton(deployment: Deployment) -> bool:
    """Return whether a second replica might corrupt the first one's state."""
    spec = deployment.spec
    uses_recreate = spec.strategy is not None and spec.strategy.type == "Recreate"
    has_data = bool(spec.template.spec.claim_names)
    return has_data or (uses_recreate and replica_count(deployment) == 1)


def active_bounds(api_state: ApiState, workload: Deployment | StatefulSet) -> ReplicaBounds | None:
    """Return the replica range of a workload's HPA or ScaledObject, or None if there is none or it is paused."""
    bounds = replica_bounds_by_workload(api_state).get(workload_key(workload))
    return None if bounds is None or bounds.paused else bounds


def scale_up_fix(workload: Deployment | StatefulSet, bounds: ReplicaBounds | None, count: int) -> ChangeStep:
    """Keep at least `count` replicas, through the autoscaler if it would undo a change to `replicas`."""
    if bounds is None:
        text = f"Scale {type(workload).__name__} {workload.full_name} to {count} replicas"
        return replace(
            _patch_step(FixKind.SCALE_UP, text, workload, [add_op(count, "spec", "replicas")]),
            scaled=workload_key(workload),
        )
    source = bounds.source
    suffix = "ReplicaCount" if isinstance(source, ScaledObject) else "Replicas"
    fields = [f"min{suffix}", *([f"max{suffix}"] if count > bounds.maximum else [])]
    text = f"Raise {' and '.join(fields)} of {type(source).__name__} {source.full_name} to {count}"
    operations = [add_op(count, "spec", field) for field in fields]
    return replace(_patch_step(FixKind.SCALE_UP, text, source, operations), scaled=workload_key(workload))


def overlap_candidates(api_state: ApiState, pdbs: Sequence[PdbState]) -> list[ChangeStep]:
    """Narrow a PDB that also selects the pods of another. Only if none can be narrowed, delete a redundant one."""
    editable = [pdb for pdb in pdbs if pdb.source.metadata.controller is None]
    if narrowings := list(filter(None, (_narrowing(api_state, pdb) for pdb in editable))):
        return narrowings
    deletions = chain(_umbrella_deletions(api_state, editable), _redundant_pdb_deletions(api_state, pdbs))
    return list(islice(deletions, 1))


def _narrowing(api_state: ApiState, pdb: PdbState) -> ChangeStep | None:
    """Return the step that leaves a PDB only the pods which no other PDB protects, if a selector can do that."""
    pods = selected_pods(api_state, pdb)
    own_pods = exclusive_pods(api_state, pdb)
    own_workloads = set(map(api_state.workload_of, own_pods))
    if not own_workloads or pdb.source.spec.selector is None:
        return None

    options = []
    workload = api_state.ownership.workload(min(own_workloads))
    if len(own_workloads) == 1 and isinstance(workload, Deployment | StatefulSet) and workload.spec.selector:
        options.append((f"the pods of {workload_key(workload).in_words}", workload.spec.selector))
    # A workload's own selector may be as wide as the PDB's, if a chart gives all its pods the same labels.
    options += _without_rivals(pdb.source.spec.selector, rival_selectors(api_state, pdb), pods, own_pods)
    for description, selector in options:
        if [pod for pod in pods if parse_label_selector(selector).matches(pod.metadata.labels)] == own_pods:
            text = f"Narrow the selector of PDB {pdb.name} to {description}"
            operation = add_op(to_document(selector), "spec", "selector")
            step = _patch_step(FixKind.PDB, text, pdb.source, [operation], "the other pods keep their own PDBs")
            return replace(step, evidence=_selector_evidence(pdb))
    return None


def _without_rivals(
    selector: LabelSelector, rivals: Sequence[Selector], pods: Sequence[Pod], own_pods: Sequence[Pod]
) -> Iterator[tuple[str, LabelSelector]]:
    """Yield at most one described selector, which excludes the labels by which `rivals` select some of the `pods`."""
    excluded_values = dict[str, set[str]]()
    for rival in (rival for rival in rivals if any(rival.matches(pod.metadata.labels) for pod in pods)):
        for rule in rival.requirements:
            if rule.operator == "In" and not any(rule.accepts(pod.metadata.labels.get(rule.key)) for pod in own_pods):
                excluded_values.setdefault(rule.key, set()).update(rule.values)
                break
    rules = [
        LabelSelectorRequirement(key=key, operator="NotIn", values=tuple(sorted(values)))
        for key, values in excluded_values.items()
    ]
    if labels := [f"{rule.key}={value}" for rule in rules for value in rule.values]:
        narrowed = replace(selector, match_expressions=(*selector.match_expressions, *rules))
        yield f"pods without the label {join_with_or(labels)}", narrowed


def _umbrella_deletions(api_state: ApiState, pdbs: Sequence[PdbState]) -> Iterator[ChangeStep]:
    """Yield the deletion of each PDB that only spans the pods of several others. One change then ends all overlaps."""
    for pdb in pdbs:
        labels = [pod.metadata.labels for pod in selected_pods(api_state, pdb)]
        is_within_one = any(all(map(rival.matches, labels)) for rival in rival_selectors(api_state, pdb))
        if not (is_within_one or exclusive_pods(api_state, pdb)):
            yield _deletion(pdb, "each of its pods has another PDB", "each of those then limits evictions by itself")


def _redundant_pdb_deletions(api_state: ApiState, pdbs: Sequence[PdbState]) -> Iterator[ChangeStep]:
    """Yield the deletion of each PDB whose pods another protects at least as strictly, the newest first."""
    newest_first = sorted(pdbs, key=lambda pdb: pdb.source.metadata.creation_timestamp or "", reverse=True)
    for spare, kept in permutations(newest_first, 2):
        is_covered = all(map(kept.selects, selected_pods(api_state, spare)))
        is_as_strict = kept.expected_pods - kept.desired_healthy <= spare.expected_pods - spare.desired_healthy
        if is_covered and is_as_strict and spare.source.metadata.controller is None:
            yield _deletion(spare, f"{kept.name} protects the same pods", "the other PDB still limits evictions")


def _deletion(pdb: PdbState, reason: str, consequence: str) -> ChangeStep:
    source = deployment_source(pdb.source)
    return ChangeStep(
        FixKind.PDB,
        f"Delete PDB {pdb.name}, since {reason}",
        changes=(Delete(Reference("PodDisruptionBudget", *object_key(pdb.source)).path),),
        consequence=f"remove it from {source}" if source else consequence,
        evidence=_selector_evidence(pdb),
    )


def _selector_evidence(pdb: PdbState) -> tuple[SuspectField]:
    return (SuspectField(workload_key(pdb.source), "/spec/selector"),)


def _patch_step(
    kind: FixKind, text: str, obj: TopLevel, operations: Sequence[Operation], note: str = ""
) -> ChangeStep:
    """Return a step that patches one object. If a controller owns the object, the user must edit that owner."""
    return ChangeStep(
        kind,
        text,
        changes=(JsonPatch(Reference(type(obj).__name__, obj.namespace, obj.name).path, tuple(operations)),),
        consequence=note,
        is_manual=obj.metadata.controller is not None,
    )
