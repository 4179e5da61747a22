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
from kschedctl.objects.platforms import AksScheduler, OpenShiftScheduler, selector_labels
from kschedctl.objects.pod import Pod
from kschedctl.products.platforms import AKS, OPENSHIFT, PLATFORM_BY_SCHEDULER, PLATFORMS, UNDETECTED, Platform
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
    if platform_by_version := _platform_from_version(version):
        return platform_by_version
    platform_by_label = {label: platform for platform in PLATFORMS.values() for label in platform.node_labels}
    platform_by_scheduler = UNDETECTED
    for obj in objects:
        if type(obj) is Pod:
            if obj.spec.scheduler_name in PLATFORM_BY_SCHEDULER:  # weaker evidence: a manifest can name any
                platform_by_scheduler = PLATFORM_BY_SCHEDULER[obj.spec.scheduler_name]
        elif type(obj) is Node and (labels := platform_by_label.keys() & obj.metadata.labels.keys()):
            return platform_by_label[min(labels)]
        elif type(obj) is OpenShiftScheduler or (type(obj) is Namespace and obj.name == "openshift-kube-scheduler"):
            return OPENSHIFT
        elif type(obj) is AksScheduler:
            return AKS
    # Karpenter's nodes have none of the labels.
    kubelet_versions = (
        obj.status.node_info.kubelet_version for obj in objects if type(obj) is Node and obj.status.node_info
    )
    return _platform_from_version(next(kubelet_versions, "")) or platform_by_scheduler


def _platform_from_version(version: str) -> Platform | None:
    return next((p for p in PLATFORMS.values() if p.version_marker and p.version_marker in version), None)


def tolerate_extended_resources(draft: PodDraft, platform: Platform) -> None:
    """Follow the ExtendedResourceToleration admission plugin."""
    tolerations = draft.spec.tolerations
    if added_tolerations := [each for each in extended_resource_tolerations(draft.spec) if each not in tolerations]:
        draft.spec = replace(draft.spec, tolerations=(*tolerations, *added_tolerations))
        toleration_keys = ", ".join(toleration.key for toleration in added_tolerations)
        draft.note(f"added a toleration for {toleration_keys} (ExtendedResourceToleration on {platform.name})")


def merge_namespace_selector(
    draft: PodDraft, platform: Platform, store: ObjectStore, loaded_store: ObjectStore
) -> AdmissionRejection | None:
    """Follow PodNodeSelector or OpenShift's project node selector. Return the rejection if they conflict."""
    annotations = applied_namespace(draft.pod, store, loaded_store).annotations
    selector_text = annotations.get(platform.selector_annotation, _default_selector(platform, store))
    namespace_selector, pod_selector = selector_labels(selector_text), draft.spec.node_selector or {}
    if any(pod_selector.get(key, value) != value for key, value in namespace_selector.items()):
        scope_noun = "project" if platform == OPENSHIFT else "namespace"
        message = f"pod node label selector conflicts with its {scope_noun} node label selector"
        hint = f"The {scope_noun} requires {selector_text}."
        return AdmissionRejection((FieldProblem("spec.nodeSelector", message, hint),))
    if not namespace_selector.keys() <= pod_selector.keys():
        draft.spec = replace(draft.spec, node_selector=pod_selector | namespace_selector)
        is_own = platform.selector_annotation in annotations
        source = f"for namespace {draft.pod.namespace}" if is_own else f"by {platform.default_selector_setting}"
        draft.note(f"added nodeSelector {selector_text} (set {source} on {platform.name})")
    return None


def platform_with_default_label(key: str, value: str, store: ObjectStore) -> Platform | None:
    """Return the platform whose default node selector asks for a label, if the cluster has one."""
    for platform in PLATFORMS.values():
        if selector_labels(_default_selector(platform, store)).get(key) == value:
            return platform
    return None


def _default_selector(platform: Platform, store: ObjectStore) -> str:
    scheduler = store.find(OpenShiftScheduler, "cluster") if platform.default_selector_setting else None
    return scheduler.spec.default_node_selector if scheduler else ""
