"""The fields that a pod gets from other objects than its template."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Any, NamedTuple

from msgspec.structs import replace

from kschedctl.admission.admitted_pod import AdmittedPod
from kschedctl.admission.refused_fields import containers_by_path
from kschedctl.objects.constraints import Toleration
from kschedctl.objects.containers import Container
from kschedctl.objects.core import LimitRange, RuntimeClass
from kschedctl.objects.json_patch import pointer, split_pointer, to_document, value_at
from kschedctl.objects.kueue import ResourceFlavor
from kschedctl.objects.mismatch import TOLERATIONS, field_of, missing_object
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.report_object import Setting
from kschedctl.scheduler.cache.object_store import ObjectStore
from kschedctl.simulation.store import Store
from kschedctl.workloads.queued_jobs import queued_job
from kschedctl.workloads.replacement_pods import controller_template_spec


class InheritedField(NamedTuple):
    """The field of a new pod at `path`, and the `source` that gives it its `value`.

    A source that is only a fallback stands in for the `usual_source`, which the API server would have filled in.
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
    """Yield what a RuntimeClass and LimitRanges add to a template today. The first for a path applies."""
    if runtime_class := objects.find(RuntimeClass, spec.runtime_class_name or ""):
        for name, amount in runtime_class.overhead.pod_fixed.items() if runtime_class.overhead else ():
            source = overhead_source(runtime_class.name, name)
            yield InheritedField(pointer("spec", "overhead", name), source, amount)
        for key, value in runtime_class.scheduling.node_selector.items() if runtime_class.scheduling else ():
            source = field_of(runtime_class, "scheduling", "nodeSelector", key)
            yield InheritedField(pointer("spec", "nodeSelector", key), source, value)
    everywhere = objects.all(LimitRange) if isinstance(objects, Store) else objects.all(LimitRange).values()
    limit_ranges = [limit_range for limit_range in everywhere if limit_range.namespace == namespace]
    for path, container in containers_by_path(spec).items():
        for limit_range in limit_ranges:
            yield from _default_resources(path, container, limit_range)


def overhead_source(runtime_class: str, resource: str) -> Setting:
    """Return the field that sets a pod's overhead. An existing pod shows it even if the input lacks the class."""
    return field_of(missing_object(RuntimeClass, runtime_class), "overhead", "podFixed", resource)


def inherited_field(path: str, spec: PodSpec, namespace: str, objects: ObjectStore) -> InheritedField | None:
    """Trace one field of a new pod to the RuntimeClass or LimitRange that sets it, if one does."""
    return next((field for field in inherited_fields(spec, namespace, objects) if field.path == path), None)


def _default_resources(path: str, container: Container, limit_range: LimitRange) -> Iterator[InheritedField]:
    own = container.resources
    for index, item in enumerate(limit_range.spec.limits):
        limits = {"default": item.default, "max": item.max}
        requests = {"defaultRequest": item.default_request, **limits, "min": item.min}
        sides = (("requests", requests, own.requests | own.limits), ("limits", limits, own.limits))
        for side, amounts_by_field, written in sides if item.type == "Container" else ():
            for field, amounts in amounts_by_field.items():
                for name in (name for name in amounts if name not in written):
                    source = field_of(limit_range, "spec", "limits", index, field, name)
                    usual = field_of(limit_range, "spec", "limits", index, next(iter(amounts_by_field)), name)
                    yield InheritedField(path + pointer("resources", side, name), source, amounts[name], usual)


class FieldSources:
    """A pod's template, and the objects that add to it."""

    def __init__(self, pod: Pod | AdmittedPod, objects: ObjectStore) -> None:
        self._pod = pod
        self._objects = objects
        self._written = written_spec(pod, objects)
        self._document = {"spec": to_document(self._written)}

    def source_of(self, setting: Setting) -> Setting:
        """Return the field that gives a field of the pod its value. That of any other object stays as it is."""
        source = self._source(setting.path) if setting.object is None else None
        return setting if source is None else replace(setting, object=source.object, path=source.path)

    def _source(self, path: str) -> Setting | None:
        if path == TOLERATIONS.path:  # whatever selects the nodes should tolerate their taints
            return None if self._written.tolerations else next((field for field, _ in self._toleration_lists()), None)
        if self._is_written(path):
            return None
        if path.startswith(f"{TOLERATIONS.path}/"):
            return self._added_toleration(int(split_pointer(path)[2]))
        # A limit stands in for a missing request.
        if self._is_written(limit := path.replace("/resources/requests/", "/resources/limits/")):
            return Setting(path=limit)
        return next((field for own_path, field in self._inherited() if own_path == path), None)

    def _is_written(self, path: str) -> bool:
        return value_at(self._document, path) is not None

    def _inherited(self) -> Iterator[tuple[str, Setting]]:
        for field in inherited_fields(self._written, self._pod.namespace, self._objects):
            yield field.path, field.source
        for flavor in self._flavors:
            for key in flavor.spec.node_labels:
                yield pointer("spec", "nodeSelector", key), field_of(flavor, "spec", "nodeLabels", key)

    @cached_property
    def _flavors(self) -> list[ResourceFlavor]:
        """The flavors whose labels Kueue has added to the pod."""
        if not self._objects.has_any(ResourceFlavor) or not queued_job(self._pod.metadata, self._objects.find):
            return []
        selector = (self._pod.spec.node_selector or {}).items()
        flavors = self._objects.all(ResourceFlavor).values()
        return [
            flavor for flavor in flavors if flavor.spec.node_labels and flavor.spec.node_labels.items() <= selector
        ]

    def _toleration_lists(self) -> Iterator[tuple[Setting, Sequence[Toleration]]]:
        for flavor in self._flavors:
            yield field_of(flavor, "spec", "tolerations"), flavor.spec.tolerations
        runtime_class = self._objects.find(RuntimeClass, self._written.runtime_class_name or "")
        scheduling = runtime_class.scheduling if runtime_class else None
        if runtime_class and scheduling and (scheduling.node_selector or scheduling.tolerations):
            yield field_of(runtime_class, "scheduling", "tolerations"), scheduling.tolerations

    def _added_toleration(self, index: int) -> Setting:
        added = self._pod.spec.tolerations[index : index + 1]
        for field, tolerations in self._toleration_lists():
            if added and added[0] in tolerations:
                return field_of(field, tolerations.index(added[0]))
        return TOLERATIONS
