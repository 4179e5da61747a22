"""The RuntimeClass admission plugin, which adds pod overhead and scheduling constraints."""

from __future__ import annotations

from msgspec.structs import replace

from kschedctl.control_plane.admission.context import AdmissionContext
from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.admission.tolerations import merge_tolerations
from kschedctl.objects.core import RuntimeClass
from kschedctl.objects.pod import PodSpec
from kschedctl.objects.pods.pod_requests import parse_quantities
from kschedctl.objects.text.phrases import missing_object_hint

OVERHEAD_WITHOUT_CLASS = "Pod Overhead set without corresponding RuntimeClass defined Overhead"
_PATH = "spec.runtimeClassName"


def apply_runtime_class(spec: PodSpec, context: AdmissionContext) -> PodSpec | FieldProblem:
    """Apply the RuntimeClass's overhead, node selector and tolerations, or return why the pod is rejected.

    A pod without a RuntimeClass keeps its own `spec.overhead`, which `findings.checks.allowances` reports.
    """
    class_name = spec.runtime_class_name
    if class_name is None:
        return spec
    runtime_class = context.runtime_classes.get(class_name)
    if runtime_class is None and not context.missing_classes_refuse:
        return spec
    if runtime_class is None:
        problem_text = f'pod rejected: RuntimeClass "{class_name}" not found'
        return FieldProblem(_PATH, problem_text, missing_object_hint("RuntimeClass", class_name))
    overhead_problem = _overhead_problem(spec, runtime_class)
    if overhead_problem is not None:
        return FieldProblem("spec.overhead", f"pod rejected: {overhead_problem}")
    if runtime_class.overhead is not None:
        spec = replace(spec, overhead=runtime_class.overhead.pod_fixed)
    return _with_scheduling_constraints(spec, runtime_class)


def _overhead_problem(spec: PodSpec, runtime_class: RuntimeClass) -> str | None:
    if not spec.overhead:
        return None
    if runtime_class.overhead is None:
        return OVERHEAD_WITHOUT_CLASS
    if parse_quantities(spec.overhead) != parse_quantities(runtime_class.overhead.pod_fixed):
        return "Pod's Overhead doesn't match RuntimeClass's defined Overhead"
    return None


def _with_scheduling_constraints(spec: PodSpec, runtime_class: RuntimeClass) -> PodSpec | FieldProblem:
    scheduling = runtime_class.scheduling
    if scheduling is None:
        return spec
    selector = dict(spec.node_selector or {})
    for label_key, label_value in scheduling.node_selector.items():
        if selector.setdefault(label_key, label_value) != label_value:
            return FieldProblem(
                f"spec.nodeSelector[{label_key}]",
                f"conflict: runtimeClass.scheduling.nodeSelector[{label_key}] = {label_value}; "
                f"pod.spec.nodeSelector[{label_key}] = {selector[label_key]}",
            )
    tolerations = spec.tolerations
    if scheduling.tolerations:
        tolerations = merge_tolerations(tolerations, scheduling.tolerations)
    return replace(spec, node_selector=selector or spec.node_selector, tolerations=tolerations)
