"""Pod group admission: drop fields whose feature gate is off, and apply priority and defaults.

As with pods, existing groups only have their missing values filled in.
"""

from __future__ import annotations

from typing import TypeVar

from msgspec.structs import replace

from kschedctl.control_plane.admission.context import AdmissionContext
from kschedctl.control_plane.admission.priority import DEFAULT_PREEMPTION_POLICY
from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.pod_groups import CompositePodGroup, GroupSpec, PodGroup, Workload
from kschedctl.objects.text.phrases import missing_object_hint

Spec = TypeVar("Spec", bound=GroupSpec)


def new_group_problems(
    group: PodGroup | CompositePodGroup | Workload, context: AdmissionContext
) -> tuple[FieldProblem, ...]:
    """Return why the API server would reject a new group or Workload. A priority error hides field errors."""
    from kschedctl.control_plane.admission.validation.pod_groups import group_problems

    match group:
        case PodGroup():
            priority_problem = _priority_problem(group, "pod group", context)
            group = admit_pod_group(group, context)
        case CompositePodGroup():
            priority_problem = _priority_problem(group, "composite pod group", context)
            group = admit_composite_pod_group(group, context)
        case _:
            priority_problem = None
    return (priority_problem,) if priority_problem is not None else tuple(group_problems(group, context.gates))


def _priority_problem(
    group: PodGroup | CompositePodGroup, kind: str, context: AdmissionContext
) -> FieldProblem | None:
    """Return an error if the PriorityClass is missing or conflicts with the group's priority."""
    spec = group.spec
    if not context.gates.groups.priority:
        return None
    priority_class = _priority_class(spec, context)
    if priority_class is None and spec.priority_class_name:
        if not context.missing_classes_refuse:
            return None
        class_name = spec.priority_class_name
        hint = missing_object_hint("PriorityClass", class_name)
        return FieldProblem("", f"no PriorityClass with name {class_name} was found", hint)
    computed_priority = 0 if priority_class is None else priority_class.value
    if spec.priority is None or spec.priority == computed_priority:
        return None
    return FieldProblem(
        "",
        f"priority set in the {kind} ({spec.priority}) must match the priority computed ({computed_priority}) "
        "based on the priority class set in the spec",
    )


def admit_pod_group(group: PodGroup, context: AdmissionContext) -> PodGroup:
    """Return the group as the scheduler sees it."""
    spec = _with_resolved_priority(group.spec, context)
    gates = context.gates.groups
    if not gates.claims:
        spec = replace(spec, resource_claims=())
    if not gates.topology:
        spec = replace(spec, scheduling_constraints=None)
    if not gates.composite:
        spec = replace(spec, parent_composite_pod_group_name=None)
    return replace(group, spec=spec)


def admit_composite_pod_group(group: CompositePodGroup, context: AdmissionContext) -> CompositePodGroup:
    """Return the CompositePodGroup as the scheduler sees it."""
    return replace(group, spec=_with_resolved_priority(group.spec, context))


def _with_resolved_priority(spec: Spec, context: AdmissionContext) -> Spec:
    if not context.gates.groups.priority:
        return replace(spec, disruption_mode=None, priority_class_name="", priority=None, preemption_policy=None)
    priority_class = _priority_class(spec, context)
    priority = spec.priority
    if priority is None:
        priority = 0 if priority_class is None else priority_class.value
    resolved_policy = None
    if context.gates.groups.preemption_policy:
        class_policy = None if priority_class is None else priority_class.preemption_policy
        resolved_policy = spec.preemption_policy or class_policy or DEFAULT_PREEMPTION_POLICY
    class_name = spec.priority_class_name if priority_class is None else priority_class.name
    return replace(spec, priority_class_name=class_name, priority=priority, preemption_policy=resolved_policy)


def _priority_class(spec: GroupSpec, context: AdmissionContext) -> PriorityClass | None:
    """Return the group's PriorityClass, or the default class if it names none."""
    if spec.priority_class_name:
        return context.priority_classes.get(spec.priority_class_name)
    return context.default_priority_class
