"""Give a replacement what its predecessor has beyond their template, except what a built-in plugin explains.

Those plugins run again, with today's classes and LimitRanges.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial

from msgspec.structs import astuple, replace

from kschedctl.control_plane.admission.defaults import default_pod_spec
from kschedctl.control_plane.admission.limit_range import (
    apply_limit_ranges,
    limit_range_problems,
    requests_above_limits,
)
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.apiserver.state import AdmissionState
from kschedctl.control_plane.scheduler.cache.mutation.pod_draft import containers_by_name, with_request
from kschedctl.control_plane.scheduler.cache.mutation.workload_sample import built_in_constraints
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.objects.containers import Container, ResourceRequirements
from kschedctl.objects.core import LimitRange
from kschedctl.objects.meta import RawQuantity
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.limit_ranger_annotation import defaulted_resources
from kschedctl.objects.pods.pod_requests import parse_quantities
from kschedctl.objects.quantity import parse_quantity


def with_webhook_changes(request: AdmissionRequest, predecessor: Pod, state: AdmissionState) -> PodSpec:
    """Return the spec of a replacement before the built-in plugins see it."""
    spec = request.pod.spec
    old_spec = predecessor.spec
    values = zip(PodSpec.__struct_fields__, astuple(old_spec), strict=False)
    spec = replace(spec, **{name: value for name, value in values if value or value == 0})
    template = None if request.controller is None else pod_template(request.controller).spec
    spec = _without_resolved_priority(spec, template, state)
    if spec.runtime_class_name in state.context.runtime_classes:
        spec = replace(spec, overhead=template.overhead if template else {})
    if template is None:
        return spec
    original = state.inputs.original
    keys, tolerations = built_in_constraints(predecessor, template, original.objects, state.inputs.platform)
    selector = {**(request.pod.spec.node_selector or {}), **(spec.node_selector or {})}
    spec = replace(
        spec,
        node_selector={key: value for key, value in selector.items() if key not in keys}
        or (None if keys else spec.node_selector),
        tolerations=tuple(toleration for toleration in spec.tolerations if toleration not in tolerations),
    )
    if tolerations:  # a class's toleration takes the place of a narrower one
        spec = replace(spec, tolerations=tuple(dict.fromkeys((*spec.tolerations, *template.tolerations))))
    if request.pod is not predecessor and spec.containers != template.containers:
        restored = _without_resizes(spec, template)
        spec = restored if restored != spec and _was_resized(predecessor, request.owners, state) else spec
    spec = _without_removed_defaults(spec, template, predecessor, state)
    return _without_default_resources(spec, template, predecessor.namespace, state)


def _without_resolved_priority(spec: PodSpec, template: PodSpec | None, state: AdmissionState) -> PodSpec:
    name = spec.priority_class_name
    context = state.context
    if not name:  # the pod may predate the global default
        is_outdated = not spec.priority and context.default_priority_class is not None
        return replace(spec, priority=None, preemption_policy=None) if is_outdated else spec
    if template is not None and not template.priority_class_name:
        old_default = state.inputs.original.context.default_priority_class
        is_deleted = name not in context.priority_classes and state.knows_priority_class(name)
        if is_deleted or (old_default is not None and old_default.name == name):
            return replace(spec, priority_class_name="", priority=None, preemption_policy=None)
    return replace(spec, priority=None, preemption_policy=None) if state.knows_priority_class(name) else spec


def _was_resized(pod: Pod, owners: Sequence[WorkloadKey], state: AdmissionState) -> bool:
    """A webhook treats all replicas alike. That shows it where the input lacks the pod's generation."""
    mutator = state.inputs.mutator
    return pod.metadata.generation > 1 or (mutator is not None and mutator.replicas_differ(owners))


def _without_resizes(spec: PodSpec, template: PodSpec) -> PodSpec:
    """Undo the requests that an in-place resize has lowered. A higher one may as well come from a webhook."""
    declared = containers_by_name(template)

    def restore(container: Container) -> Container:
        for resource, amount in declared.get(container.name, container).resources.requests.items():
            if parse_quantity(container.resources.requests.get(resource, amount)) < parse_quantity(amount):
                container = with_request(container, resource, amount)
        return container

    return spec.map_containers(restore)


def _without_removed_defaults(spec: PodSpec, template: PodSpec, predecessor: Pod, state: AdmissionState) -> PodSpec:
    """Remove what a pod's annotation says a LimitRange gave it, if none has such a default any more."""
    defaulted = defaulted_resources(predecessor.metadata.annotations)
    if not (defaulted and state.knows_limit_ranges):
        return spec
    defaults = _defaults_of(state.context.limit_ranges.get(predecessor.namespace, ()))
    declared = containers_by_name(default_pod_spec(template))

    def remaining(container: Container, side: str) -> dict[str, RawQuantity]:
        own = getattr(declared.get(container.name, Container()).resources, side)
        return {
            resource: amount
            for resource, amount in getattr(container.resources, side).items()
            if (container.name, side, resource) not in defaulted or resource in own | getattr(defaults, side)
        }

    def without_defaults(container: Container) -> Container:
        requests = remaining(container, "requests")
        limits = remaining(container, "limits")
        return replace(container, resources=replace(container.resources, requests=requests, limits=limits))

    return spec.map_containers(without_defaults)


def _without_default_resources(spec: PodSpec, template: PodSpec, namespace: str, state: AdmissionState) -> PodSpec:
    """A value above today's default may come from a webhook, so it stays unless the pod would be rejected."""
    limit_ranges = state.context.limit_ranges.get(namespace, ())
    old_ranges = state.inputs.original.context.limit_ranges.get(namespace, ())
    if not (limit_ranges or old_ranges):
        return spec
    declared = containers_by_name(default_pod_spec(template))
    with_defaults = partial(_with_todays_defaults, declared, _defaults_of(old_ranges), _defaults_of(limit_ranges))
    spec = default_pod_spec(spec)
    cautious = spec.map_containers(partial(with_defaults, keeps_higher=True))
    lowered = spec.map_containers(partial(with_defaults, keeps_higher=False))
    if cautious == lowered:
        return cautious
    defaulted = apply_limit_ranges(cautious, limit_ranges)
    is_rejected = any(requests_above_limits(defaulted, limit_ranges)) or limit_range_problems(defaulted, limit_ranges)
    return lowered if is_rejected else cautious


def _defaults_of(limit_ranges: Sequence[LimitRange]) -> ResourceRequirements:
    return apply_limit_ranges(PodSpec(containers=(Container(),)), limit_ranges).containers[0].resources


def _with_todays_defaults(
    declared: Mapping[str, Container],
    old_defaults: ResourceRequirements,
    defaults: ResourceRequirements,
    container: Container,
    *,
    keeps_higher: bool,
) -> Container:
    """Remove the requests and limits that a LimitRange has set, or would."""
    if container.name not in declared:
        return container

    def unexplained(side: str) -> dict[str, RawQuantity]:
        old = parse_quantities(getattr(old_defaults, side))
        new = parse_quantities(getattr(defaults, side))
        return {
            resource: amount
            for resource, amount in getattr(container.resources, side).items()
            if resource in getattr(declared[container.name].resources, side)
            or (
                parse_quantity(amount) != old.get(resource)
                and (resource not in new or (keeps_higher and parse_quantity(amount) > new[resource]))
            )
        }

    limits = unexplained("limits")
    # Without a request, a limit that stays would become the request.
    fallback = container.resources.requests | defaults.requests
    requests = {resource: fallback[resource] for resource in limits} | unexplained("requests")
    return replace(container, resources=replace(container.resources, requests=requests, limits=limits))
