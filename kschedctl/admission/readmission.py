"""Admission of a copy of an existing pod, whose PriorityClass or LimitRanges may have changed since its creation."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from kschedctl.admission.context import SYSTEM_PRIORITY_CLASSES, AdmissionContext
from kschedctl.admission.defaults import default_pod_spec
from kschedctl.admission.limit_range import apply_limit_ranges, limit_range_problems
from kschedctl.admission.priority import priority_problems
from kschedctl.admission.rejection import AdmissionRejection, FieldProblem
from kschedctl.admission.validation.field import Field
from kschedctl.objects.containers import Container
from kschedctl.objects.core import LimitRange
from kschedctl.objects.meta import ResourceList
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pod_requests import parse_quantities
from kschedctl.objects.quantity import parse_quantity


def readmit(pod: Pod, template: PodSpec | None, context: AdmissionContext) -> Pod | AdmissionRejection:
    """Update or reject a copied pod. The template, if known, shows which of its values were defaults."""
    spec, problems = pod.spec, list[FieldProblem]()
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
            if not (violations := list(_requests_above_limits(spec)) or limit_range_problems(spec, limit_ranges)):
                break
        problems += violations
    if problems:
        return AdmissionRejection(tuple(problems))
    return pod if spec is pod.spec else replace(pod, spec=spec)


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
    explicit_resources, defaulted_resources = (
        {c.name: c.resources for c in (*source_spec.containers, *source_spec.init_containers)}
        for source_spec in (template, apply_limit_ranges(template, limit_ranges))
    )

    def merge_defaults(
        existing_resources: ResourceList, explicit_amounts: ResourceList, current_amounts: ResourceList
    ) -> ResourceList:
        defaults = {name: value for name, value in current_amounts.items() if name not in explicit_amounts}
        return {
            **existing_resources,
            **{
                resource_name: value
                for resource_name, value in defaults.items()
                if allow_lowering or parse_quantity(value) > parse_quantity(existing_resources[resource_name])
            },
        }

    def update_container(container: Container) -> Container:
        if (name := container.name) not in explicit_resources:
            return container
        existing_resources = container.resources
        requests = merge_defaults(
            existing_resources.requests, explicit_resources[name].requests, defaulted_resources[name].requests
        )
        limits = merge_defaults(
            existing_resources.limits, explicit_resources[name].limits, defaulted_resources[name].limits
        )
        return replace(container, resources=replace(existing_resources, requests=requests, limits=limits))

    containers, init_containers = (
        tuple(map(update_container, container_list)) for container_list in (spec.containers, spec.init_containers)
    )
    return replace(spec, containers=containers, init_containers=init_containers)


def _requests_above_limits(spec: PodSpec) -> Iterator[FieldProblem]:
    for list_name, containers in (("containers", spec.containers), ("initContainers", spec.init_containers)):
        for index, container in enumerate(containers):
            limits = parse_quantities(container.resources.limits)
            for name, request in parse_quantities(container.resources.requests).items():
                if name in limits and request > limits[name]:
                    field = Field(f"spec.{list_name}[{index}].resources.requests", str(request))
                    yield field.invalid(f"must be less than or equal to {name} limit of {limits[name]}")
