"""Detect a managed platform, and run the admission plugins that it enables."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from kschedctl.admission.rejection import AdmissionRejection, FieldProblem
from kschedctl.admission.tolerations import extended_resource_tolerations
from kschedctl.errors import UsageError
from kschedctl.objects.core import Namespace
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.platforms import (
    AKS,
    OPENSHIFT,
    PLATFORM_BY_SCHEDULER,
    PLATFORMS,
    UNDETECTED,
    AksScheduler,
    OpenShiftScheduler,
    Platform,
    selector_labels,
)
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.cache.mutation.pod_draft import PodDraft
from kschedctl.scheduler.cache.mutation.workload_sample import applied_namespace
from kschedctl.scheduler.cache.object_store import ObjectStore


def get_platform(name: str) -> Platform:
    """Look up a value of `--platform`.

    Raises:
        UsageError: The name is unknown.
    """
    if name not in PLATFORMS:
        raise UsageError(f"unknown platform {name!r}", hint=f"Use one of {', '.join(sorted(PLATFORMS))}.")
    return PLATFORMS[name]


def detect_platform(objects: Sequence[TopLevel], version: str = "") -> Platform:
    """Recognize the platform by the server version, or else by the first object that only one platform has."""
    if by_version := _platform_from_version(version):
        return by_version
    by_label = {label: platform for platform in PLATFORMS.values() for label in platform.node_labels}
    by_scheduler = UNDETECTED
    for obj in objects:
        if type(obj) is Pod:
            if obj.spec.scheduler_name in PLATFORM_BY_SCHEDULER:  # weaker evidence: a manifest can name any
                by_scheduler = PLATFORM_BY_SCHEDULER[obj.spec.scheduler_name]
        elif type(obj) is Node and (labels := by_label.keys() & obj.metadata.labels.keys()):
            return by_label[min(labels)]
        elif type(obj) is OpenShiftScheduler or (
            type(obj) is Namespace and obj.name == "openshift-kube-scheduler"
        ):
            return OPENSHIFT
        elif type(obj) is AksScheduler:
            return AKS
    # Karpenter's nodes have none of the labels.
    kubelet_versions = (
        obj.status.node_info.kubelet_version for obj in objects if type(obj) is Node and obj.status.node_info
    )
    return _platform_from_version(next(kubelet_versions, "")) or by_scheduler


def _platform_from_version(version: str) -> Platform | None:
    return next((p for p in PLATFORMS.values() if p.version_marker and p.version_marker in version), None)


def tolerate_extended_resources(draft: PodDraft, platform: Platform) -> None:
    """Follow the ExtendedResourceToleration admission plugin."""
    tolerations = draft.spec.tolerations
    if added := [t for t in extended_resource_tolerations(draft.spec) if t not in tolerations]:
        draft.spec = replace(draft.spec, tolerations=(*tolerations, *added))
        keys = ", ".join(toleration.key for toleration in added)
        draft.note(f"added a toleration for {keys} (ExtendedResourceToleration on {platform.name})")


def merge_namespace_selector(
    draft: PodDraft, platform: Platform, store: ObjectStore, loaded_store: ObjectStore
) -> AdmissionRejection | None:
    """Follow PodNodeSelector or OpenShift's project node selector. Return the rejection if they conflict."""
    annotations = applied_namespace(draft.pod, store, loaded_store).annotations
    scheduler = store.find(OpenShiftScheduler, "cluster") if platform == OPENSHIFT else None
    text = annotations.get(
        platform.selector_annotation, scheduler.spec.default_node_selector if scheduler else ""
    )
    namespace_selector, pod_selector = selector_labels(text), draft.spec.node_selector or {}
    if any(pod_selector.get(key, value) != value for key, value in namespace_selector.items()):
        scope = "project" if platform == OPENSHIFT else "namespace"
        message = f"pod node label selector conflicts with its {scope} node label selector"
        return AdmissionRejection(
            (FieldProblem("spec.nodeSelector", message, f"The {scope} requires {text}."),)
        )
    if not namespace_selector.keys() <= pod_selector.keys():
        draft.spec = replace(draft.spec, node_selector=pod_selector | namespace_selector)
        draft.note(f"added nodeSelector {text} (set for namespace {draft.pod.namespace} on {platform.name})")
    return None
