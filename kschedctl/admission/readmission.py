"""Admission of a copy of an existing pod, whose classes or LimitRanges may have changed since its creation."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.admission.context import SYSTEM_PRIORITY_CLASSES, AdmissionContext
from kschedctl.admission.defaults import default_pod_spec
from kschedctl.admission.limit_range import apply_limit_ranges, default_limit_problem, limit_range_problems
from kschedctl.admission.priority import priority_problems
from kschedctl.admission.rejection import AdmissionRejection, FieldProblem
from kschedctl.admission.runtime_class import apply_runtime_class
from kschedctl.admission.validation.field import Field
from kschedctl.objects.containers import Container
from kschedctl.objects.core import LimitRange, RuntimeClass, RuntimeClassScheduling
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pod_requests import parse_quantities
from kschedctl.objects.quantity import parse_quantity


def readmit(
    pod: Pod, template: PodSpec | None, context: AdmissionContext, former: AdmissionContext | None = None
) -> Pod | AdmissionRejection:
    """Update or reject a copied pod.

    Args:
        pod: The copy.
        template: Its controller's template, if known. It shows which values admission added.
        context: What admission reads now.
        former: What admission read before the simulated changes.
    """
    spec, problems = pod.spec, list[FieldProblem]()
    if template is not None and former is not None:
        old_ranges = former.limit_ranges.get(pod.namespace, ())
        if old_ranges != context.limit_ranges.get(pod.namespace, ()):
            spec = _without_defaults(spec, template, old_ranges)
        old_class = None if template.priority_class_name else former.default_priority_class
        if old_class and old_class != context.default_priority_class and old_class.name == spec.priority_class_name:
            spec = replace(spec, priority_class_name="", priority=None, preemption_policy=None)
        name = spec.runtime_class_name or ""
        if (old_runtime := former.runtime_classes.get(name)) and old_runtime != context.runtime_classes.get(name):
            readmitted = apply_runtime_class(_without_runtime_class(spec, template, old_runtime), context)
            if not isinstance(readmitted, FieldProblem):
                spec = readmitted
            elif name in context.runtime_classes:  # a deleted class has its own finding
                problems.append(readmitted)
    if priority_problems(spec, context) and _lists_all_priority_classes(context):
        name = "" if template is not None and not template.priority_class_name else spec.priority_class_name
        spec = replace(spec, priority_class_name=name, priority=None, preemption_policy=None)
        problems += priority_problems(spec, context)
    elif not (spec.priority_class_name or spec.priority) and context.default_priority_class is not None:
        spec = replace(spec, priority=None, preemption_policy=None)  # the pod predates the global default
    if limit_ranges := context.limit_ranges.get(pod.namespace):
        # A value above today's default may come from a webhook, so it is lowered only if it would be rejected.
        for allow_lowering in (False, True):
            spec = _with_current_defaults(spec, template, limit_ranges, allow_lowering=allow_lowering)
            violations = list(_requests_above_limits(spec, limit_ranges)) or limit_range_problems(spec, limit_ranges)
            if not violations:
                break
        problems += violations
    if problems:
        return AdmissionRejection(tuple(problems))
    return pod if spec is pod.spec else replace(pod, spec=spec)


def _without_defaults(spec: PodSpec, template: PodSpec, limit_ranges: Sequence[LimitRange]) -> PodSpec:
    """Remove the requests and limits that the template lacks and that equal the defaults of some LimitRanges."""
    defaults = apply_limit_ranges(PodSpec(containers=(Container(),)), limit_ranges).containers[0].resources
    template = default_pod_spec(template)
    written = {container.name: container.resources for container in (*template.containers, *template.init_containers)}

    def kept(amounts: ResourceList, explicit: ResourceList, default: ResourceList) -> ResourceList:
        return {
            name: value
            for name, value in amounts.items()
            if name in explicit or name not in default or parse_quantity(value) != parse_quantity(default[name])
        }

    def strip(container: Container) -> Container:
        if (explicit := written.get(container.name)) is None:
            return container
        limits = kept(container.resources.limits, explicit.limits, defaults.limits)
        # Without its request, a limit that stays would become the request.
        requests = kept(container.resources.requests, {**explicit.requests, **limits}, defaults.requests)
        return replace(container, resources=replace(container.resources, requests=requests, limits=limits))

    return spec.map_containers(strip)


def _without_runtime_class(spec: PodSpec, template: PodSpec, runtime_class: RuntimeClass) -> PodSpec:
    """Remove the overhead, node selector and tolerations that a RuntimeClass added."""
    added = runtime_class.scheduling or RuntimeClassScheduling()
    selector = {
        key: value
        for key, value in (spec.node_selector or {}).items()
        if key not in added.node_selector or key in (template.node_selector or ())
    }
    tolerations = [each for each in spec.tolerations if each not in added.tolerations]
    return replace(
        spec,
        overhead=template.overhead,
        node_selector=selector or None,
        tolerations=tuple(dict.fromkeys((*tolerations, *template.tolerations))),
    )


def _lists_all_priority_classes(context: AdmissionContext) -> bool:
    """Return whether the input has a system class, as every complete list does."""
    return any(context.priority_classes.get(c.name, c) != c for c in SYSTEM_PRIORITY_CLASSES)


def _with_current_defaults(
    spec: PodSpec, template: PodSpec | None, limit_ranges: Sequence[LimitRange], *, allow_lowering: bool
) -> PodSpec:
    spec = apply_limit_ranges(default_pod_spec(spec), limit_ranges)
    if template is None:
        return spec
    template = default_pod_spec(template)
    explicit, defaulted = (
        {c.name: c.resources for c in (*source_spec.containers, *source_spec.init_containers)}
        for source_spec in (template, apply_limit_ranges(template, limit_ranges))
    )

    def merge_defaults(existing: ResourceList, written: ResourceList, current: ResourceList) -> ResourceList:
        defaults = {
            name: value
            for name, value in current.items()
            if name not in written and (allow_lowering or parse_quantity(value) > parse_quantity(existing[name]))
        }
        return {**existing, **defaults}

    def update_container(container: Container) -> Container:
        if (name := container.name) not in explicit:
            return container
        existing = container.resources
        requests = merge_defaults(existing.requests, explicit[name].requests, defaulted[name].requests)
        limits = merge_defaults(existing.limits, explicit[name].limits, defaulted[name].limits)
        return replace(container, resources=replace(existing, requests=requests, limits=limits))

    return spec.map_containers(update_container)


def _requests_above_limits(spec: PodSpec, limit_ranges: Sequence[LimitRange]) -> Iterator[FieldProblem]:
    """Blame the defaults for any such limit, since the original pod was valid."""
    for list_name, index, container in spec.indexed_containers():
        limits = parse_quantities(container.resources.limits)
        for name, request in parse_quantities(container.resources.requests).items():
            if name in limits and request > limits[name]:
                field = Field(f"spec.{list_name}[{index}].resources.requests", str(request))
                problem = field.invalid(f"must be less than or equal to {name} limit of {limits[name]}")
                yield default_limit_problem(problem, container.name, name, str(request), limit_ranges)
