"""Override the priority of pods and pod templates in place, without restarting pods."""

from __future__ import annotations

from collections.abc import Iterable
from operator import attrgetter
from typing import TypeVar

from msgspec.structs import replace

from kschedctl.control_plane.admission.context import SYSTEM_PRIORITY_CLASSES
from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.workload import pod_template
from kschedctl.errors import UsageError
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.manifest_spec import ManifestPodSpec, with_pod_spec
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.text.phrases import format_names

_T = TypeVar("_T", bound=TopLevel)


def check_priority(priority: int | str, objects: Iterable[TopLevel]) -> None:
    """Check that a priority is a number or the name of an existing PriorityClass.

    Raises:
        UsageError: The PriorityClass was not found.
    """
    if isinstance(priority, int):
        return
    priority_classes = [*SYSTEM_PRIORITY_CLASSES, *(obj for obj in objects if isinstance(obj, PriorityClass))]
    priority_class_names = [
        priority_class.name for priority_class in sorted(priority_classes, key=attrgetter("value", "name"))
    ]
    if priority not in priority_class_names:
        raise UsageError(
            f"PriorityClass {priority} not found",
            hint=f"Use a number or an existing class: {format_names(priority_class_names)}.",
        )


def with_priority(api_object: _T, priority: int | str) -> _T:
    """Return a pod or workload with another PriorityClass or numeric priority.

    Raises:
        UsageError: The object is neither a pod nor a workload.
    """
    if isinstance(api_object, (Pod, *WORKLOAD_TYPES)):
        spec = api_object.spec if isinstance(api_object, Pod) else pod_template(api_object).spec
        return with_pod_spec(api_object, _with_spec_priority(spec, priority))
    raise UsageError(f"cannot set the priority of {api_object.name}: not a pod or workload")


def _with_spec_priority(spec: PodSpec, priority: int | str) -> PodSpec:
    """Set the priority. For a PriorityClass, admission fills in the value and the preemption policy."""
    is_class_name = isinstance(priority, str)
    new_spec = replace(
        spec,
        priority_class_name=priority if is_class_name else "",
        priority=None if is_class_name else priority,
        preemption_policy=None,
    )
    if not isinstance(new_spec, ManifestPodSpec):
        return new_spec
    priority_fields = ("priority", "priorityClassName", "preemptionPolicy")
    written_spec = new_spec.written.get("spec") or {}
    other_fields = {name: value for name, value in written_spec.items() if name not in priority_fields}
    raw_pod_spec = {**other_fields, "priorityClassName" if is_class_name else "priority": priority}
    return replace(new_spec, written={**new_spec.written, "spec": raw_pod_spec})
