"""ResourceQuota: the objects that users write, and the PriorityClasses that a platform admits only under a quota.

The usage of pods changes with each one, so no answer about it can be reused. `simulation.quota` charges them as the
last step, after the controllers' hooks.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from fnmatch import fnmatchcase
from functools import cached_property

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.quota import matches_scopes
from kschedctl.control_plane.admission.rejection import RuleViolation
from kschedctl.control_plane.apiserver.plugin import AdmissionPlugin
from kschedctl.control_plane.apiserver.request import AdmissionRequest
from kschedctl.control_plane.apiserver.state import KnownCluster
from kschedctl.control_plane.workloads.workload import key_of, setting_of
from kschedctl.objects.core import ResourceQuota
from kschedctl.objects.grouping import group_pairs
from kschedctl.objects.pod import Pod
from kschedctl.objects.reporting.report_object import Setting
from kschedctl.products.platforms import LIMITED_PRIORITIES


class ResourceQuotaAdmission(AdmissionPlugin):
    """Charges an accepted object to the `usage` of its request."""

    name = "ResourceQuota"
    reads = (ResourceQuota,)

    @property
    def is_enabled(self) -> bool:
        """See `AdmissionPlugin.is_enabled`."""
        is_limited = any(row.platform == self.inputs.platform for row in LIMITED_PRIORITIES)
        return is_limited or self.state.objects.has_any(ResourceQuota)

    def handles(self, request: AdmissionRequest) -> bool:
        """See `AdmissionPlugin.handles`."""
        return request.creates_pod or request.usage is not None

    def validate(self, request: AdmissionRequest) -> Iterable[RuleViolation]:
        """See `AdmissionPlugin.validate`."""
        return self._uncovered_priorities(request) if request.creates_pod else self._charge(request)

    @cached_property
    def _quotas(self) -> dict[str, list[ResourceQuota]]:
        return group_pairs((quota.namespace, quota) for quota in self.state.objects.all(ResourceQuota).values())

    def _charge(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        """A dry run cannot add up the usage of a release, so it does not settle this."""
        obj = request.object
        quotas = self._quotas.get(request.key.namespace)
        is_refused = any(
            violation.rule == "apply-rejected" and violation.is_certain for violation in request.violations
        )
        if (
            obj is None
            or type(obj) is Pod
            or not quotas
            or request.usage is None
            or request.may_recreate
            or is_refused
        ):
            return
        usage = request.usage(obj.namespace)
        for quota in quotas:
            if message := usage.exceeded_quota_message([quota], [obj]):
                settings = (setting_of(key_of(quota), "spec", "hard"),)
                yield RuleViolation(
                    "", f"exceeded {message}", rule="apply-rejected", culprit=key_of(quota), settings=settings
                )
                return
        usage.put(type(obj), obj.name, obj)

    def _uncovered_priorities(self, request: AdmissionRequest) -> Iterator[RuleViolation]:
        pod = request.pod
        class_name = pod.spec.priority_class_name
        for row in LIMITED_PRIORITIES:
            if class_name not in row.classes or request.is_answered or pod.metadata.creation_timestamp:
                continue
            has_own_quota = self.state.objects.find(ResourceQuota, row.own_quota, "kube-system") is not None
            admitted_pod = AdmittedPod(pod.metadata, pod.spec, pod.status, "")
            if (
                not (has_own_quota or self.inputs.platform == row.platform)
                or any(fnmatchcase(pod.namespace, pattern) for pattern in row.own_namespaces)
                or any(selects_priority(quota, admitted_pod) for quota in self._quotas.get(pod.namespace, ()))
            ):
                continue
            # An existing pod with the class was admitted, so the input probably lacks its quota.
            is_in_use = (pod.namespace, class_name) in self.inputs.cluster.cached(_classes_in_use)
            message = (
                f"{row.platform.name} admits pods with PriorityClass {class_name} only under a ResourceQuota that "
                f"selects it, and the input has none in {pod.namespace}"
            )
            if is_in_use:
                message += ". The existing pods keep running, but new ones would be refused"
            if has_own_quota or not is_in_use:
                yield RuleViolation(
                    "",
                    message,
                    rule="priority-needs-quota",
                    required=class_name,
                    settings=(Setting(path="/spec/priorityClassName", value=class_name),),
                    is_certain=has_own_quota and not is_in_use,
                )


def _classes_in_use(cluster: KnownCluster) -> set[tuple[str, str]]:
    pods = (obj for obj in cluster.objects if type(obj) is Pod and not obj.is_terminal)
    return {(pod.namespace, pod.spec.priority_class_name) for pod in pods}


def selects_priority(quota: ResourceQuota, pod: AdmittedPod) -> bool:
    """Follow UncoveredQuotaScopes: the quota must match the pod, and have a PriorityClass scope."""
    expressions = quota.spec.scope_selector.get("matchExpressions")
    selected_scopes = (
        [expression.get("scopeName") for expression in expressions] if isinstance(expressions, list) else []
    )
    return "PriorityClass" in (*quota.spec.scopes, *selected_scopes) and matches_scopes(quota, pod)
