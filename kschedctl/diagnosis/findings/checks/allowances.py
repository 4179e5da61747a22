"""Checks for what the simulation allows in a handwritten manifest, although the API server refuses it.

A hypothetical pod may state its own priority or overhead, and a class may lack the fields that scheduling ignores.
That helps to ask "what if". A gate judges manifests that will be deployed as they are, so there it is a blocker.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import reduce
from operator import getitem
from typing import TYPE_CHECKING, Any

from msgspec.structs import replace

from kschedctl.control_plane.admission.context import SYSTEM_PRIORITY_CLASSES, AdmissionContext
from kschedctl.control_plane.admission.priority import class_conflicts, priority_problems, resolve_priority
from kschedctl.control_plane.admission.runtime_class import OVERHEAD_WITHOUT_CLASS
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.manifest_set import ManifestSet
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.release import ignored_hooks
from kschedctl.control_plane.workloads.workload import key_of, setting_of, user_facing_key
from kschedctl.diagnosis.findings.finding import Excuse, Finding, Weight, blocker_if
from kschedctl.diagnosis.findings.registry import register, runs_on
from kschedctl.diagnosis.findings.subjects import AppliedObjects, AppliedWorkloads, ClusterInput, SettledCluster
from kschedctl.diagnosis.findings.wording import agreeing, title_of, titles_of
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.manifest_spec import pod_spec_of
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.json_patch import add_op, remove_op
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.reporting.proposal import Proposal, ProposedPatch
from kschedctl.objects.text.phrases import format_names
from kschedctl.simulation.stages import Stage
from kschedctl.sources.operators.embedded_template import embedded_template_path, has_synthesized_template

if TYPE_CHECKING:
    from kschedctl.whatif.simulate import SimulationResult

SET_BY_ADMISSION = register(
    "set-by-admission",
    Stage.CREATE,
    Weight.BLOCKER,
    "A pod template sets a `priority`, `preemptionPolicy` or `overhead` that its classes do not give it. A note "
    "outside `gate`. Uncertain if no pod is created now, or if the input may lack the default PriorityClass.",
    "the API server would reject the pods of {}",
    "Remove the field, and name a PriorityClass or RuntimeClass that has this value",
    asks_for_edit=True,
    can_change="yes",
    excuse=Excuse.SHARED,
)


@runs_on(AppliedWorkloads)
def hypothetical_pods(applied: AppliedWorkloads) -> Iterator[Finding]:
    """Note the pods that were simulated as written, although they could not be created."""
    manifests = applied.manifests
    if manifests.release.is_for_deployment:
        return
    keys_by_fields: dict[str, list[WorkloadKey]] = {}
    for obj in applied.workloads:
        if (spec := _spec_with_own_values(obj)) is None:
            continue
        context = manifests.cached(_context_after)
        errors = _errors_by_field(spec, context)
        is_invalid = bool(priority_problems(resolve_priority(spec, context), context))  # its own result says so
        if errors and not is_invalid and _has_written_priority(obj, spec, manifests):
            keys_by_fields.setdefault(format_names(list(errors)), []).append(user_facing_key(obj))
    for fields, keys in keys_by_fields.items():
        yield SET_BY_ADMISSION.finding(
            f"{titles_of(keys)} {agreeing(keys, 'sets', 'set')} {fields} without a class, which is simulated "
            "although the API server would reject such pods",
            keys,
            weight=Weight.NOTE,
        )


@runs_on(SettledCluster)
def released_pods(settled: SettledCluster) -> Iterator[Finding]:
    """Report the templates of a gate whose pods admission refuses."""
    release = settled.release
    result = settled.result
    if release is None or not release.is_for_deployment:
        return
    context = result.session.admission_control.state.context
    with_new_pods = {task.workload for task in result.tasks if not task.was_pending}
    for obj, spec in _released_specs(result, release):
        key = user_facing_key(obj)
        errors = _errors_by_field(spec, context)
        if not errors or (key.kind == "Pod" and key not in with_new_pods):
            continue
        doubt = ""
        if key not in with_new_pods:
            doubt = "It creates no pod now, so only its next pods are affected."
        elif not (spec.priority_class_name or "overhead" in errors or settled.cluster.cached(_shows_default_class)):
            doubt = "The input has no PriorityClasses. A globalDefault class with the same values would allow it."
        fields = format_names(list(errors))
        first_field, first_error = next(iter(errors.items()))
        outcome = f"{'may' if doubt else 'would'} reject {'it' if key.kind == 'Pod' else 'its pods'}"
        yield SET_BY_ADMISSION.finding(
            f"{title_of(key)} sets its own {fields}, so the API server {outcome}",
            [key],
            weight=blocker_if(not doubt),
            evidence=[doubt, f"The error {'would be' if doubt else 'is'}: {first_error}."],
            place=release.locate_field(key_of(obj), (*template_path(obj.kind), "spec", first_field)),
            blocks=() if doubt else [key],
            settings=[setting_of(key, *_spec_path(obj), field) for field in errors],
            proposals=_proposals(obj, spec, list(errors), context),
        )


def _spec_with_own_values(obj: TopLevel) -> PodSpec | None:
    """Return the pod spec if its author has set a field that admission fills in."""
    has_values = _own_values(obj) != (None, None, None)
    return pod_spec_of(obj) if has_values and not has_synthesized_template(obj) else None


def _own_values(obj: TopLevel | None) -> tuple[object, ...]:
    spec = pod_spec_of(obj) or PodSpec()
    return spec.priority, spec.preemption_policy, spec.overhead or None


def _spec_path(obj: TopLevel) -> tuple[str | int, ...]:
    """Return where the manifest has the pod spec."""
    return (*(embedded_template_path(obj) or template_path(obj.kind)), "spec")


def _errors_by_field(spec: PodSpec, context: AdmissionContext) -> dict[str, str]:
    """Return the API server's messages. Other checks report a missing class, and a conflict with a RuntimeClass."""
    name = spec.priority_class_name
    errors = {}
    if not name or name in context.priority_classes:
        priority_class = context.priority_classes[name] if name else context.default_priority_class
        for problem in class_conflicts(spec, priority_class or PriorityClass()):
            errors[problem.path.removeprefix("spec.")] = problem.message
    if spec.overhead and spec.runtime_class_name is None:
        errors["overhead"] = f"pod rejected: {OVERHEAD_WITHOUT_CLASS}"
    return errors


def _context_after(applied: AppliedObjects) -> AdmissionContext:
    context = applied.cluster.session.admission.context
    new_classes = {obj.name: obj for obj in applied.release.objects if isinstance(obj, PriorityClass)}
    return AdmissionContext.of(context.gates, priority_classes={**context.priority_classes, **new_classes}.values())


def _documents(applied: AppliedObjects) -> dict[int, Mapping[str, Any]]:
    return applied.release.documents_by_id()


def _has_written_priority(obj: TopLevel, spec: PodSpec, applied: AppliedObjects) -> bool:
    """Return whether the priority is that of the manifest, and not one from `--priority`."""
    if (document := applied.cached(_documents).get(id(obj))) is None:
        return True
    template = reduce(getitem, template_path(obj.kind), Field("", document))
    return bool(template["spec"]["priority"].value == spec.priority)


def _released_specs(result: SimulationResult, release: ManifestSet) -> Iterator[tuple[TopLevel, PodSpec]]:
    """Yield the manifests and the patched workloads that have values of their own, as the changes leave them."""
    from kschedctl.whatif.changes.changes import Prioritize
    from kschedctl.whatif.changes.targets import find_object_or_none

    state = result.api_state
    objects: dict[WorkloadKey, TopLevel] = {}
    for workload in filter(None, map(state.ownership.workload, state.documents)):
        if _own_values(workload) != _own_values(state.loaded.find(type(workload), workload.name, workload.namespace)):
            objects[key_of(workload)] = workload
    ignored_ids = ignored_hooks(release.objects, result.base_session.objects)
    for manifest in release.pods_and_workloads:
        key = key_of(manifest)
        is_answered = release.dry_run is not None and release.dry_run.outcome(manifest, of_pods=True).is_decisive
        if is_answered or id(manifest) in ignored_ids:
            objects.pop(key, None)
        else:
            objects[key] = state.ownership.workload(key) or manifest
    references = (change.reference for change in result.spec.changes if isinstance(change, Prioritize))
    supposed = {key_of(target) for reference in references if (target := find_object_or_none(state, reference))}
    for key, obj in objects.items():
        if (spec := _spec_with_own_values(obj)) is not None:
            yield obj, replace(spec, priority=None, preemption_policy=None) if key in supposed else spec


def _shows_default_class(cluster: ClusterInput) -> bool:
    """Return whether the input shows the default PriorityClass, or that there is none, as a pod without one does."""
    if PriorityClass not in cluster.absent and PriorityClass not in cluster.gaps:
        return True
    if any(type(obj) is Pod and not obj.spec.priority_class_name for obj in cluster.objects):
        return True
    return PriorityClass in cluster.absent and all(obj.metadata.is_handwritten for obj in cluster.objects)


def _proposals(obj: TopLevel, spec: PodSpec, fields: list[str], context: AdmissionContext) -> Iterator[Proposal]:
    """Propose the class that has the stated priority, and then to do without the fields."""
    key = user_facing_key(obj)
    path = _spec_path(obj)
    removals = [remove_op(*path, field) for field in fields]
    if "priority" in fields and not spec.priority_class_name:
        reserved = {system_class.name for system_class in SYSTEM_PRIORITY_CLASSES}
        classes = context.priority_classes
        matching = (name for name in classes if name not in reserved and not class_conflicts(spec, classes[name]))
        if name := next(matching, None):
            yield Proposal(
                f"Replace {format_names(fields)} with priorityClassName: {name}",
                patches=[ProposedPatch.of(key, *removals, add_op(name, *path, "priorityClassName"))],
            )
    kind = "RuntimeClass" if fields == ["overhead"] else "PriorityClass"
    yield Proposal(
        f"Remove {format_names(fields)}",
        f"If the pods need that setting, also name a {kind} that has it.",
        [ProposedPatch.of(key, *removals)],
    )
