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
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.phrases import names_text
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.written import WrittenPodSpec
from kschedctl.workloads import WORKLOADS

_T = TypeVar("_T", bound=TopLevel)


def check_priority(priority: int | str, objects: Iterable[TopLevel]) -> None:
    """Check that a priority is a number or the name of an existing PriorityClass.

    Raises:
        UsageError: The PriorityClass was not found.
    """
    if isinstance(priority, int):
        return
    classes = [*SYSTEM_PRIORITY_CLASSES, *(obj for obj in objects if isinstance(obj, PriorityClass))]
    names = [one.name for one in sorted(classes, key=lambda one: (one.value, one.name))]
    if priority not in names:
        raise UsageError(
            f"PriorityClass {priority} not found",
            hint=f"Use a number or an existing class: {names_text(names)}.",
        )


def with_priority(obj: _T, priority: int | str) -> _T:
    """Return a pod or workload with another PriorityClass or numeric priority.

    Raises:
        UsageError: The object is neither a pod nor a workload.
    """
    match obj:
        case Pod():
            return replace(obj, spec=_spec(obj.spec, priority))
        case CronJob():
            job = replace(obj.spec.job_template, spec=_in_template(obj.spec.job_template.spec, priority))
            return replace(obj, spec=replace(obj.spec, job_template=job))
        case _ if isinstance(obj, WORKLOADS):
            return replace(obj, spec=_in_template(obj.spec, priority))
    raise UsageError(f"cannot set the priority of {obj.name}: not a pod or workload")


def _in_template(spec: Any, priority: int | str) -> Any:
    return replace(spec, template=replace(spec.template, spec=_spec(spec.template.spec, priority)))


def _spec(spec: PodSpec, priority: int | str) -> PodSpec:
    """Set the priority. For a PriorityClass, admission fills in the value and the preemption policy."""
    named = isinstance(priority, str)
    changed = replace(
        spec,
        priority_class_name=priority if named else "",
        priority=None if named else priority,
        preemption_policy=None,
    )
    if not isinstance(changed, WrittenPodSpec):
        return changed
    fields = ("priority", "priorityClassName", "preemptionPolicy")
    rest = {name: value for name, value in (changed.written.get("spec") or {}).items() if name not in fields}
    document = {**rest, "priorityClassName" if named else "priority": priority}
    return replace(changed, written={**changed.written, "spec": document})
