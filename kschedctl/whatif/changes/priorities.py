"""Override the priority of pods and pod templates in place, without restarting pods."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, TypeVar

from msgspec.structs import replace

from kschedctl.admission.context import SYSTEM_PRIORITY_CLASSES
from kschedctl.errors import UsageError
from kschedctl.objects.apps import (
    CronJob,
)
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.manifest_spec import ManifestPodSpec
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import format_names
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.workloads import WORKLOAD_TYPES

_T = TypeVar("_T", bound=TopLevel)


def check_priority(priority: int | str, objects: Iterable[TopLevel]) -> None:
    """Check that a priority is a number or the name of an existing PriorityClass.

    Raises:
        UsageError: The PriorityClass was not found.
    """
    if isinstance(priority, int):
        return
    classes = [*SYSTEM_PRIORITY_CLASSES, *(obj for obj in objects if isinstance(obj, PriorityClass))]
    names = [
        priority_class.name
        for priority_class in sorted(
            classes, key=lambda priority_class: (priority_class.value, priority_class.name)
        )
    ]
    if priority not in names:
        raise UsageError(
            f"PriorityClass {priority} not found",
            hint=f"Use a number or an existing class: {format_names(names)}.",
        )


def with_priority(obj: _T, priority: int | str) -> _T:
    """Return a pod or workload with another PriorityClass or numeric priority.

    Raises:
        UsageError: The object is neither a pod nor a workload.
    """
    match obj:
        case Pod():
            return replace(obj, spec=_with_spec_priority(obj.spec, priority))
        case CronJob():
            job = replace(
                obj.spec.job_template, spec=_with_template_priority(obj.spec.job_template.spec, priority)
            )
            return replace(obj, spec=replace(obj.spec, job_template=job))
        case _ if isinstance(obj, WORKLOAD_TYPES):
            return replace(obj, spec=_with_template_priority(obj.spec, priority))
    raise UsageError(f"cannot set the priority of {obj.name}: not a pod or workload")


def _with_template_priority(spec: Any, priority: int | str) -> Any:
    return replace(
        spec, template=replace(spec.template, spec=_with_spec_priority(spec.template.spec, priority))
    )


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
    fields = ("priority", "priorityClassName", "preemptionPolicy")
    other_fields = {
        name: value for name, value in (new_spec.written.get("spec") or {}).items() if name not in fields
    }
    document = {**other_fields, "priorityClassName" if is_class_name else "priority": priority}
    return replace(new_spec, written={**new_spec.written, "spec": document})
