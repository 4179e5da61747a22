"""Priority and RuntimeClass: what a pod gets from the classes that it names."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from difflib import get_close_matches
from typing import Final

from kschedctl.control_plane.admission.context import SYSTEM_PRIORITY_CLASSES
from kschedctl.control_plane.admission.priority import priority_problems, resolve_priority
from kschedctl.control_plane.admission.refused_fields import field_tokens
from kschedctl.control_plane.admission.rejection import FieldProblem, RuleViolation
from kschedctl.control_plane.admission.runtime_class import apply_runtime_class
from kschedctl.control_plane.apiserver.plugin import AdmissionPhase, AdmissionPlugin
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.workloads import WorkloadKey
from kschedctl.control_plane.workloads.workload import setting_of
from kschedctl.objects.core import PriorityClass, RuntimeClass
from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.reporting.report_object import Setting

_MAX_USER_PRIORITY: Final = 1_000_000_000


class PriorityAdmission(AdmissionPlugin):
    """Sets the priority and the preemption policy."""

    name = "Priority"
    reads = (PriorityClass,)
    phase = AdmissionPhase.MUTATING

    def mutate(self, request: AdmissionRequest) -> AdmissionRequest:
        """See `AdmissionPlugin.mutate`."""
        return request.with_spec(resolve_priority(request.pod.spec, self.state.context))

    def validate(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        """See `AdmissionPlugin.validate`."""
        spec = request.pod.spec
        key = WorkloadKey("PriorityClass", "", spec.priority_class_name)
        classes = self.state.context.priority_classes
        for problem in priority_problems(spec, self.state.context):
            is_known = self.state.knows_priority_class(key.name)
            if request.predecessor is not None and not is_known:
                return  # the old pod shows what the input lacks
            if key.name in classes:
                yield RuleViolation.of(problem, rule="", is_invalid=True)
            else:
                yield _missing_class(problem, "priority-class-missing" if is_known else "", key, classes)


class PriorityClassAdmission(AdmissionPlugin):
    """Rejects a PriorityClass with a reserved name or value, and a second default class."""

    name = "PriorityClass"
    reads = (PriorityClass,)

    def handles(self, request: AdmissionRequest) -> bool:
        """See `AdmissionPlugin.handles`."""
        return isinstance(request.object, PriorityClass) and not request.is_answered

    def validate(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        """See `AdmissionPlugin.validate`."""
        new = request.object
        old = request.old_object
        assert isinstance(new, PriorityClass)
        if old is None and all(new.name != system_class.name for system_class in SYSTEM_PRIORITY_CLASSES):
            if new.name.startswith("system-"):
                message = "Forbidden: priority class names with 'system-' prefix are reserved for system use only"
                yield RuleViolation("metadata.name", message, "Choose a name without system-", rule="apply-rejected")
            elif new.value > _MAX_USER_PRIORITY:
                message = f"Forbidden: maximum allowed value of a user defined priority is {_MAX_USER_PRIORITY}"
                yield RuleViolation("value", message, "Lower its value", rule="apply-rejected")
        if not new.global_default or (isinstance(old, PriorityClass) and old.global_default):
            return
        for other in self.state.objects.all(PriorityClass).values():
            if other.global_default and other.name != new.name:
                message = f"PriorityClass {other.name} is already marked as default. Only one default can exist"
                hint = f"Remove globalDefault, or first set it to false in PriorityClass {other.name}"
                yield RuleViolation("globalDefault", message, hint, rule="apply-rejected")


class RuntimeClassAdmission(AdmissionPlugin):
    """Adds the overhead, the node selector and the tolerations."""

    name = "RuntimeClass"
    reads = (RuntimeClass,)
    phase = AdmissionPhase.MUTATING

    def handles(self, request: AdmissionRequest) -> bool:
        """See `AdmissionPlugin.handles`."""
        return request.creates_pod and request.pod.spec.runtime_class_name is not None

    def mutate(self, request: AdmissionRequest) -> AdmissionRequest:
        """See `AdmissionPlugin.mutate`."""
        spec = apply_runtime_class(request.pod.spec, self.state.context)
        return request if isinstance(spec, FieldProblem) else request.with_spec(spec)

    def validate(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        """See `AdmissionPlugin.validate`."""
        problem = apply_runtime_class(request.pod.spec, self.state.context)
        if not isinstance(problem, FieldProblem):
            return
        key = WorkloadKey("RuntimeClass", "", request.pod.spec.runtime_class_name or "")
        classes = self.state.context.runtime_classes
        cluster = self.inputs.cluster
        if key.name in classes:
            field = ("overhead",) if problem.path == "spec.overhead" else ("scheduling", "nodeSelector")
            settings = (Setting(path=pointer(*field_tokens(problem.path))), setting_of(key, *field))
            yield RuleViolation.of(problem, culprit=key, settings=settings, is_invalid=True)
        elif key.name and RuntimeClass not in cluster.absent and RuntimeClass not in cluster.unread:
            yield _missing_class(problem, "runtime-class-missing", key, classes)
        elif request.predecessor is None:
            yield _missing_class(problem, "", key, classes)


def _missing_class(problem: FieldProblem, rule: str, key: WorkloadKey, names: Iterable[str]) -> RuleViolation:
    own_names = sorted(name for name in names if not name.startswith("system-"))
    closest = next(iter(get_close_matches(key.name, own_names, 1, 0.5)), "")
    return RuleViolation.of(problem, rule=rule, culprit=key, closest_name=closest, is_invalid=True)
