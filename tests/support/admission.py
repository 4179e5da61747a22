"""Builders for small pods, and helpers that run them through admission."""

from typing import Any

import msgspec

from kschedctl.control_plane.admission.admitted_pod import AdmittedPod
from kschedctl.control_plane.admission.context import AdmissionContext
from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.control_plane.admission.rejection import AdmissionRejection
from kschedctl.control_plane.apiserver.control import AdmissionControl
from kschedctl.control_plane.apiserver.pod_requests import PodAdmission
from kschedctl.control_plane.apiserver.state import AdmissionInputs, KnownCluster
from kschedctl.objects.core import LimitRange, PriorityClass, RuntimeClass
from kschedctl.objects.manifest_spec import with_manifest
from kschedctl.objects.pod import Pod
from tests.support.builders import admission_context

CONTAINER = {"name": "c", "image": "img"}

LABEL_SYNTAX = (
    "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and "
    "end with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is "
    "'[a-z0-9]([-a-z0-9]*[a-z0-9])?')"
)
SUBDOMAIN_SYNTAX = (
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must "
    "start and end with an alphanumeric character (e.g. 'example.com', regex used for validation is "
    "'[a-z0-9]([-a-z0-9]*[a-z0-9])?(\\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*')"
)


def admit_in_context(chain: ExistingPodAdmission, pod: Pod) -> AdmittedPod | AdmissionRejection:
    """Admit one pod to a cluster of which only the classes and LimitRanges are known."""
    context = chain.context
    limit_ranges = (limit_range for group in context.limit_ranges.values() for limit_range in group)
    cluster = KnownCluster([*context.priority_classes.values(), *context.runtime_classes.values(), *limit_ranges])
    inputs = AdmissionInputs(cluster, context.gates, missing_classes_refuse=context.missing_classes_refuse)
    return PodAdmission(AdmissionControl.of(inputs, cluster.store.all), chain).admit(pod, cluster.store)


def container(**fields: Any) -> dict[str, Any]:
    return {**CONTAINER, **fields}


def pod(name: str = "p", *, labels: dict[str, str] | None = None, namespace: str = "default", **spec: Any) -> Pod:
    """Build a pod that is valid by default. Spec fields are given in camelCase."""
    metadata = {"name": name, "namespace": namespace, "labels": labels or {}}
    return pod_from_manifest({"metadata": metadata, "spec": {"containers": [CONTAINER], **spec}})


def pod_from_manifest(manifest: dict[str, Any]) -> Pod:
    """Convert a manifest to a pod that retains the original manifest."""
    return with_manifest(msgspec.convert(manifest, Pod), manifest)


def priority_class(name: str, value: int, **fields: Any) -> PriorityClass:
    return msgspec.convert({"metadata": {"name": name}, "value": value, **fields}, PriorityClass)


def runtime_class(name: str, **fields: Any) -> RuntimeClass:
    return msgspec.convert({"metadata": {"name": name}, **fields}, RuntimeClass)


def limit_range(name: str, *limits: dict[str, Any], namespace: str = "default") -> LimitRange:
    metadata = {"name": name, "namespace": namespace}
    return msgspec.convert({"metadata": metadata, "spec": {"limits": list(limits)}}, LimitRange)


def admitted(candidate: Pod, context: AdmissionContext | None = None) -> AdmittedPod:
    """Admit a new pod and assert that it is accepted."""
    result = admit_in_context(ExistingPodAdmission(context or admission_context()), candidate)
    assert isinstance(result, AdmittedPod), str(result)
    return result


def rejection_errors(candidate: Pod, context: AdmissionContext | None = None) -> list[str]:
    """Assert that admission rejects a new pod, and return the errors."""
    result = admit_in_context(ExistingPodAdmission(context or admission_context()), candidate)
    assert isinstance(result, AdmissionRejection)
    return [str(error) for error in result.errors]


def existing(existing_pod: Pod, context: AdmissionContext | None = None) -> AdmittedPod:
    """Admit a pod that already exists in the cluster."""
    return ExistingPodAdmission(context or admission_context()).admit_existing(existing_pod)
