"""Find the object that gives a pod a field which its template does not set.

A container without requests may still request 2 cpu, because a LimitRange has that default. A report should then point
at `defaultRequest.cpu` of the LimitRange, since the user would search the Deployment in vain. Likewise, a RuntimeClass
adds overhead, node selectors and tolerations, and a Kueue ResourceFlavor adds node selectors and tolerations.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from itertools import product
from typing import Any, NamedTuple

from msgspec.structs import replace

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.limit_range import container_defaults
from kschedctl.control_plane.admission.refused_fields import containers_by_path
from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.control_plane.workloads.queued_jobs import queued_job
from kschedctl.control_plane.workloads.replacement_pods import controller_template_spec
from kschedctl.objects.constraints import Toleration
from kschedctl.objects.core import LimitRange, RuntimeClass
from kschedctl.objects.kueue import ResourceFlavor
from kschedctl.objects.patches.json_patch import pointer, split_pointer, to_document, value_at
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.reporting.mismatch import TOLERATIONS, field_of, missing_object
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.simulation.store import Store


class InheritedField(NamedTuple):
    """A field that a new pod gets from another object.

    Attributes:
        path: The field of the pod, as a JSON Pointer.
        source: The field of the other object that supplies the value.
        value: The value.
        usual_source: For a LimitRange, the field that is meant for this default. The API server fills in a missing
            `defaultRequest` or `default` from other fields such as `max`, and `source` is then that other field.
    """

    path: str
    source: Setting
    value: Any
    usual_source: Setting | None = None


def written_spec(pod: Pod | AdmittedPod, objects: ObjectStore) -> PodSpec:
    """Return a pod's spec before admission, as far as that is known."""
    source = pod.source if isinstance(pod, AdmittedPod) else pod
    if source is None:
        return pod.spec
    return controller_template_spec(source, objects.find) or source.spec


def inherited_fields(spec: PodSpec, namespace: str, objects: ObjectStore | Store) -> Iterator[InheritedField]:
    """Yield what a RuntimeClass and LimitRanges would add to a new pod."""
    runtime_class = objects.find(RuntimeClass, spec.runtime_class_name or "")
    if runtime_class:
        yield from _runtime_class_fields(runtime_class)
    all_limit_ranges = objects.all(LimitRange) if isinstance(objects, Store) else objects.all(LimitRange).values()
    limit_ranges = [limit_range for limit_range in all_limit_ranges if limit_range.namespace == namespace]
    for side, usual_field in (("requests", "defaultRequest"), ("limits", "default")):
        defaults = container_defaults(limit_ranges, side).items()
        for (path, container), (resource, default) in product(containers_by_path(spec).items(), defaults):
            # A container's own limit also serves as its request, so that resource gets no default request.
            if resource not in container.resources.limits | getattr(container.resources, side):
                source, usual = (field_of(default.item, field, resource) for field in (default.field, usual_field))
                yield InheritedField(path + pointer("resources", side, resource), source, default.amount, usual)


def _runtime_class_fields(runtime_class: RuntimeClass) -> Iterator[InheritedField]:
    """Yield the overhead and the nodeSelector entries that a RuntimeClass adds to its pods."""
    if runtime_class.overhead:
        for resource, amount in runtime_class.overhead.pod_fixed.items():
            source = overhead_source(runtime_class.name, resource)
            yield InheritedField(pointer("spec", "overhead", resource), source, amount)
    if runtime_class.scheduling:
        for label, value in runtime_class.scheduling.node_selector.items():
            source = field_of(runtime_class, "scheduling", "nodeSelector", label)
            yield InheritedField(pointer("spec", "nodeSelector", label), source, value)


def overhead_source(runtime_class: str, resource: str) -> Setting:
    """Return the RuntimeClass field that sets a pod's overhead. The class need not be in the input."""
    return field_of(missing_object(RuntimeClass, runtime_class), "overhead", "podFixed", resource)


def inherited_field(path: str, spec: PodSpec, namespace: str, objects: ObjectStore) -> InheritedField | None:
    """Trace one field of a new pod to the RuntimeClass or LimitRange that sets it, if one does."""
    return next((field for field in inherited_fields(spec, namespace, objects) if field.path == path), None)


class FieldSources:
    """Finds out, for the fields of one pod, whether its template or another object sets them."""

    def __init__(self, pod: Pod | AdmittedPod, objects: ObjectStore) -> None:
        self._pod = pod
        self._objects = objects
        self._template_spec = written_spec(pod, objects)
        self._template_document = {"spec": to_document(self._template_spec)}

    def source_of(self, setting: Setting) -> Setting:
        """Redirect a setting of the pod to the field that supplies its value. Other settings stay as they are."""
        source = self._other_source(setting.path) if setting.object is None else None
        return setting if source is None else replace(setting, object=source.object, path=source.path)

    def _other_source(self, path: str) -> Setting | None:
        """Return the field that supplies the pod's value at `path`, or None if that path is itself the one to edit."""
        if path == TOLERATIONS.path:
            if self._template_spec.tolerations:
                return None
            # A missing toleration belongs in the object that sends the pod to the tainted nodes.
            return next((field for field, _ in self._toleration_lists()), None)
        if self._is_in_template(path):
            return None
        if path.startswith(f"{TOLERATIONS.path}/"):
            return self._source_of_toleration(index=int(split_pointer(path)[2]))
        # The API server copies a container's limit to a missing request.
        limit_path = path.replace("/resources/requests/", "/resources/limits/")
        if self._is_in_template(limit_path):
            return Setting(path=limit_path)
        return self._inherited_source(path)

    def _is_in_template(self, path: str) -> bool:
        return value_at(self._template_document, path) is not None

    def _inherited_source(self, path: str) -> Setting | None:
        """Return the field of a RuntimeClass, LimitRange or ResourceFlavor that sets `path` in the pod, if any."""
        inherited = inherited_field(path, self._template_spec, self._pod.namespace, self._objects)
        if inherited is not None:
            return inherited.source
        for flavor in self._flavors:
            for label in flavor.spec.node_labels:
                if path == pointer("spec", "nodeSelector", label):
                    return field_of(flavor, "spec", "nodeLabels", label)
        return None

    @cached_property
    def _flavors(self) -> list[ResourceFlavor]:
        """The ResourceFlavors that Kueue has assigned to the pod, recognized by their labels in its nodeSelector."""
        if not self._objects.has_any(ResourceFlavor) or not queued_job(self._pod.metadata, self._objects.find):
            return []
        selector = (self._pod.spec.node_selector or {}).items()
        flavors = self._objects.all(ResourceFlavor).values()
        return [
            flavor for flavor in flavors if flavor.spec.node_labels and flavor.spec.node_labels.items() <= selector
        ]

    def _toleration_lists(self) -> Iterator[tuple[Setting, Sequence[Toleration]]]:
        """Yield the `tolerations` field and entries of each ResourceFlavor or RuntimeClass that places the pod."""
        for flavor in self._flavors:
            yield field_of(flavor, "spec", "tolerations"), flavor.spec.tolerations
        runtime_class = self._objects.find(RuntimeClass, self._template_spec.runtime_class_name or "")
        scheduling = runtime_class.scheduling if runtime_class else None
        if runtime_class and scheduling and (scheduling.node_selector or scheduling.tolerations):
            yield field_of(runtime_class, "scheduling", "tolerations"), scheduling.tolerations

    def _source_of_toleration(self, index: int) -> Setting:
        """Return the entry of another object that added the pod's toleration at `index`, or else the pod's list."""
        if index < len(self._pod.spec.tolerations):
            toleration = self._pod.spec.tolerations[index]
            for list_field, tolerations in self._toleration_lists():
                if toleration in tolerations:
                    return field_of(list_field, tolerations.index(toleration))
        return TOLERATIONS
