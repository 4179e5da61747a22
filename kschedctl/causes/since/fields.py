"""The fields of an object that are compared with its earlier version."""

from __future__ import annotations

from typing import Any, Final

from msgspec.structs import replace

from kschedctl.causes.since.matching import Matching, node_of, on_node, shared_labels
from kschedctl.objects.dra import ResourceSlice
from kschedctl.objects.json_patch import pointer, to_document, value_at
from kschedctl.objects.manifest_spec import ManifestPodSpec, pod_spec_of, with_pod_spec, without_manifest
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.pod import Pod
from kschedctl.objects.security_fields import security_fields
from kschedctl.objects.storage import CsiNode, CsiStorageCapacity, PersistentVolume, PersistentVolumeClaim
from kschedctl.sources.reduction import reduce_object
from kschedctl.sources.stored_fields import as_stored_by
from kschedctl.whatif.changes.known_fields import known_document, with_template
from kschedctl.workloads import WORKLOAD_TYPES
from kschedctl.workloads.pod_template import template_path
from kschedctl.workloads.workload import pod_template

CONDITION_TAINTS: Final = "node.kubernetes.io/"
"""The prefix of the taints that follow from a node's conditions and its cordon."""
_BY_CONTROLLERS: Final = (
    "deprecated.daemonset.",
    "deployment.kubernetes.io/",
    "pv.kubernetes.io/",
    "volume.kubernetes.io/",
)


def comparable_fields(old: TopLevel, new: TopLevel, matching: Matching) -> tuple[Any, Any]:
    """Return two versions as documents that differ only in what both states record, and that a user sets."""
    releases = filter(None, (matching.earlier.limiting_release, matching.current.limiting_release))
    moved = old
    if isinstance(old, ResourceSlice):
        moved = on_node(old, matching.node_names.get(node_of(old), node_of(old)))
    versions = [_as_stored(moved), _as_stored(new)]
    if release := min(releases, default=None):
        versions = [as_stored_by(release, obj) for obj in versions]
    has_security = all(isinstance(obj, WORKLOAD_TYPES) and pod_template(obj).kschedctl_security for obj in versions)
    before, now = (_fields(obj, known_document(obj, {}) if has_security else to_document(obj)) for obj in versions)
    for name in _assigned_fields(old, new, matching):
        for document in (before, now):
            document.get("spec", document).pop(name, None)
    if isinstance(old, Node) and isinstance(new, Node):
        _add_node_fields(old, new, before, now)
    if pod_spec_of(new) is not None:
        _add_unstored_volumes(new, before, now)
    return before, now


def _add_unstored_volumes(obj: TopLevel, before: Any, now: Any) -> None:
    """A snapshot omits volumes such as ConfigMaps, so those are not new."""
    path = pointer(*template_path(type(obj).__name__), "spec")
    old_spec = value_at(before, path)
    spec = value_at(now, path)
    if old_spec and spec and "volumes" in spec and (stored := pod_spec_of(reduce_object(obj))):
        names = {volume.name for volume in stored.volumes}
        if unstored := [volume for volume in spec.get("volumes", ()) if volume.get("name") not in names]:
            old_spec["volumes"] = [*old_spec.get("volumes", ()), *unstored]


def _as_stored(obj: TopLevel) -> TopLevel:
    """Cut a manifest or a live object down to what a snapshot has."""
    spec = pod_spec_of(obj)
    if isinstance(spec, ManifestPodSpec) and isinstance(obj, WORKLOAD_TYPES):
        security = security_fields(spec.written)
        obj = with_template(obj, replace(pod_template(obj), spec=without_manifest(spec), kschedctl_security=security))
    reduced = reduce_object(obj)
    if (
        spec is None
        or (reduced_spec := pod_spec_of(reduced)) is None
        or len(spec.volumes) == len(reduced_spec.volumes)
    ):
        return reduced
    return with_pod_spec(reduced, replace(reduced_spec, volumes=spec.volumes))  # a patch addresses them by index


def _fields(obj: TopLevel, document: dict[str, Any]) -> dict[str, Any]:
    document.pop("status", None)
    for driver in (value_at(document, "/spec/drivers") or ()) if isinstance(obj, CsiNode) else ():
        driver.pop("nodeID", None)
    annotations = {
        key: value for key, value in obj.metadata.annotations.items() if not key.startswith(_BY_CONTROLLERS)
    }
    return document | {"metadata": {"labels": obj.metadata.labels, "annotations": annotations}}


def _assigned_fields(old: TopLevel, new: TopLevel, matching: Matching) -> tuple[str, ...]:
    """Return the fields of the spec that binding or a node's replacement sets."""
    match new:
        case Node():
            return ("providerID",)
        case Pod():
            return ("nodeName",)
        case PersistentVolumeClaim() if new.status.phase == "Bound" or not new.spec.volume_name:
            return ("volumeName",)
        case PersistentVolume() if new.status.phase == "Bound" or not new.spec.claim_ref:
            return ("claimRef",)
        case ResourceSlice() if node_of(old) != node_of(new) == matching.node_names.get(node_of(old)):
            return ("pool",)
        case CsiStorageCapacity() if old.name != new.name:
            return ("nodeTopology",)
    return ()


def _add_node_fields(old: Node, new: Node, before: Any, now: Any) -> None:
    if old.name != new.name:
        before["metadata"]["labels"] = shared_labels(old)
        now["metadata"]["labels"] = shared_labels(new)
    before["status"] = {"allocatable": old.status.allocatable}
    now["status"] = {"allocatable": new.status.allocatable}
    # The current list stays whole, because a patch addresses it by index.
    before["spec"]["taints"] = [
        *(taint for taint in before["spec"].get("taints", ()) if not _follows_condition(taint)),
        *filter(_follows_condition, now["spec"].setdefault("taints", [])),
    ]


def _follows_condition(taint: Any) -> bool:
    return str(taint.get("key")).startswith(CONDITION_TAINTS)
