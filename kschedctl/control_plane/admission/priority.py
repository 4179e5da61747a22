"""The Priority admission plugin, which sets priority and preemption policy from a PriorityClass.

A `spec.priority` without a class name is kept. Snapshot pods carry the value computed at their creation, and
a hypothetical pod may set the priority to evaluate it with. `findings.checks.allowances` keeps that out of a release.
"""

from __future__ import annotations

from difflib import get_close_matches

from msgspec.structs import replace

from kschedctl.control_plane.admission.context import AdmissionContext
from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.text.phrases import missing_object_hint

DEFAULT_PREEMPTION_POLICY = "PreemptLowerPriority"


def resolve_priority(spec: PodSpec, context: AdmissionContext) -> PodSpec:
    """Fill in priority, preemption policy and class name. A missing PriorityClass is ignored."""
    priority_class = context.priority_classes.get(spec.priority_class_name)
    if priority_class is None and not spec.priority_class_name and spec.priority is None:
        priority_class = context.default_priority_class
    if priority_class is None:
        return replace(
            spec, priority=spec.priority or 0, preemption_policy=_policy_or_default(spec, DEFAULT_PREEMPTION_POLICY)
        )
    return replace(
        spec,
        priority_class_name=priority_class.name,
        priority=spec.priority if spec.priority is not None else priority_class.value,
        preemption_policy=_policy_or_default(spec, _class_preemption_policy(priority_class)),
    )


def priority_problems(spec: PodSpec, context: AdmissionContext) -> list[FieldProblem]:
    """Return errors if a new pod's PriorityClass is missing or conflicts with values in its spec."""
    class_name = spec.priority_class_name
    if not class_name:
        return []
    priority_class = context.priority_classes.get(class_name)
    if priority_class is None and not context.missing_classes_refuse:
        return []
    if priority_class is None:
        message = f"no PriorityClass with name {class_name} was found"
        hint = missing_object_hint("PriorityClass", class_name)
        if similar := get_close_matches(class_name, context.priority_classes, 1, 0.75):
            hint = f"if that is a typo, change it to {similar[0]}; otherwise add PriorityClass {class_name}"
        return [FieldProblem("spec.priorityClassName", message, hint)]
    return class_conflicts(spec, priority_class)


def class_conflicts(spec: PodSpec, priority_class: PriorityClass) -> list[FieldProblem]:
    """Return errors for the values in a spec that differ from those of a class."""
    problems = []
    if spec.priority is not None and spec.priority != priority_class.value:
        message = _conflict_message(f"the integer value of priority ({spec.priority})", str(priority_class.value))
        problems.append(FieldProblem("spec.priority", message))
    class_policy = _class_preemption_policy(priority_class)
    if spec.preemption_policy is not None and spec.preemption_policy != class_policy:
        message = _conflict_message(f"the string value of PreemptionPolicy ({spec.preemption_policy})", class_policy)
        problems.append(FieldProblem("spec.preemptionPolicy", message))
    return problems


def _policy_or_default(spec: PodSpec, default_policy: str) -> str:
    """Return the spec's policy or the default. An empty string is kept so that validation rejects it."""
    return default_policy if spec.preemption_policy is None else spec.preemption_policy


def _class_preemption_policy(priority_class: PriorityClass) -> str:
    return priority_class.preemption_policy or DEFAULT_PREEMPTION_POLICY


def _conflict_message(stated_value: str, computed_value: str) -> str:
    return (
        f"{stated_value} must not be provided in pod spec; priority admission controller computed {computed_value} "
        "from the given PriorityClass name"
    )
