"""Detect a managed platform, and read the node selectors that it enforces."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.errors import UsageError
from kschedctl.objects.core import Namespace
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.platforms import AksScheduler, OpenShiftScheduler, selector_labels
from kschedctl.objects.pod import Pod
from kschedctl.products.platforms import AKS, OPENSHIFT, PLATFORM_BY_SCHEDULER, PLATFORMS, UNDETECTED, Platform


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
    return next(
        (
            platform
            for platform in PLATFORMS.values()
            if platform.version_marker and platform.version_marker in version
        ),
        None,
    )


def namespace_selector(namespace: str, platform: Platform, store: ObjectStore) -> str:
    """Return the node selector that a platform merges into the pods of a namespace, such as `a=b,c=d`."""
    if not platform.selector_annotation:
        return ""
    annotations = (store.find(Namespace, namespace) or Namespace()).metadata.annotations
    return annotations.get(platform.selector_annotation, _default_selector(platform, store))


def platform_with_default_label(key: str, value: str, store: ObjectStore) -> Platform | None:
    """Return the platform whose default node selector asks for a label, if the cluster has one."""
    for platform in PLATFORMS.values():
        if selector_labels(_default_selector(platform, store)).get(key) == value:
            return platform
    return None


def _default_selector(platform: Platform, store: ObjectStore) -> str:
    scheduler = store.find(OpenShiftScheduler, "cluster") if platform.default_selector_setting else None
    return scheduler.spec.default_node_selector if scheduler else ""
