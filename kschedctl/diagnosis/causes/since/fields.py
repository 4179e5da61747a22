"""Prepare two versions of an object so that comparing them shows only real changes.

A manifest has fields that a snapshot does not store, a PVC gets a `volumeName` when it binds, and a replaced node has
another hostname. None of these is a change that someone made. This module turns both versions into JSON documents,
`before` and `now`, in which such fields are removed or equal.

Lists in `now` keep all their entries, because the patches that undo the changes address entries by index.
"""

from __future__ import annotations

from typing import Any, Final

from msgspec.structs import replace

from kschedctl.control_plane.workloads import WORKLOAD_TYPES
from kschedctl.control_plane.workloads.pod_template import template_path
from kschedctl.control_plane.workloads.workload import pod_template, with_template
from kschedctl.diagnosis.causes.since.matching import Matching, node_of, on_node, shared_labels
from kschedctl.objects.digests.security_fields import security_fields
from kschedctl.objects.dra import ResourceSlice
from kschedctl.objects.manifest_spec import ManifestPodSpec, pod_spec_of, with_pod_spec, without_manifest
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.node import Node
from kschedctl.objects.patches.json_patch import pointer, to_document, value_at
from kschedctl.objects.pod import Pod
from kschedctl.objects.storage import CsiNode, CsiStorageCapacity, PersistentVolume, PersistentVolumeClaim
from kschedctl.sources.snapshots.stored_fields import as_stored_by
from kschedctl.sources.stored_forms.reduction import reduce_object
from kschedctl.whatif.changes.known_fields import known_document

CONDITION_TAINTS: Final = "node.kubernetes.io/"
"""The prefix of the taints that follow from a node's conditions and its cordon."""
_CONTROLLER_ANNOTATION_PREFIXES: Final = (
    "deprecated.daemonset.",
    "deployment.kubernetes.io/",
    "pv.kubernetes.io/",
    "volume.kubernetes.io/",
)


def comparable_fields(old: TopLevel, new: TopLevel, matching: Matching) -> tuple[Any, Any]:
    """Return `(before, now)`: both versions as JSON, differing only in meaningful fields that both states record."""
    if isinstance(old, ResourceSlice):
        current_node_name = matching.node_names.get(node_of(old), node_of(old))
        stored_old = _as_stored(on_node(old, current_node_name))
    else:
        stored_old = _as_stored(old)
    stored_new = _as_stored(new)

    # A snapshot from an older version of kschedctl has fewer fields.
    limiting_releases = (matching.earlier.limiting_release, matching.current.limiting_release)
    oldest_release = min(filter(None, limiting_releases), default=None)
    if oldest_release:
        stored_old = as_stored_by(oldest_release, stored_old)
        stored_new = as_stored_by(oldest_release, stored_new)

    with_security = _records_security_fields(stored_old) and _records_security_fields(stored_new)
    before = _document(stored_old, with_security=with_security)
    now = _document(stored_new, with_security=with_security)
    for name in _assigned_fields(old, new, matching):
        for document in (before, now):
            document.get("spec", document).pop(name, None)  # A CSIStorageCapacity has no spec.
    if isinstance(old, Node) and isinstance(new, Node):
        _adjust_node_documents(old, new, before, now)
    if pod_spec_of(new) is not None:
        _add_unstored_volumes(new, before, now)
    return before, now


def _records_security_fields(obj: TopLevel) -> bool:
    """Return whether an object is a workload whose template was stored with fields such as `securityContext`."""
    return isinstance(obj, WORKLOAD_TYPES) and bool(pod_template(obj).kschedctl_security)


def _add_unstored_volumes(new: TopLevel, before: Any, now: Any) -> None:
    """Copy the volumes that snapshots omit, such as ConfigMaps, from `now` into `before`, so that none looks new."""
    spec_path = pointer(*template_path(type(new).__name__), "spec")
    old_spec = value_at(before, spec_path)
    new_spec = value_at(now, spec_path)
    if not old_spec or not new_spec or "volumes" not in new_spec:
        return
    stored_spec = pod_spec_of(reduce_object(new))
    if stored_spec is None:
        return
    stored_names = {volume.name for volume in stored_spec.volumes}
    unstored_volumes = [volume for volume in new_spec["volumes"] if volume.get("name") not in stored_names]
    if unstored_volumes:
        old_spec["volumes"] = [*old_spec.get("volumes", ()), *unstored_volumes]


def _as_stored(obj: TopLevel) -> TopLevel:
    """Return an object with only the fields that a snapshot stores, but with all volumes, to keep their indexes."""
    spec = pod_spec_of(obj)
    if isinstance(spec, ManifestPodSpec) and isinstance(obj, WORKLOAD_TYPES):
        # A manifest carries its template as written. Of that, a snapshot keeps only the security fields.
        security = security_fields(spec.written)
        obj = with_template(obj, replace(pod_template(obj), spec=without_manifest(spec), kschedctl_security=security))
    reduced = reduce_object(obj)
    reduced_spec = pod_spec_of(reduced)
    if spec is None or reduced_spec is None or len(spec.volumes) == len(reduced_spec.volumes):
        return reduced
    return with_pod_spec(reduced, replace(reduced_spec, volumes=spec.volumes))


def _document(obj: TopLevel, *, with_security: bool) -> dict[str, Any]:
    """Return an object as JSON without its status, and with only labels and users' annotations as its metadata."""
    document: dict[str, Any] = known_document(obj, {}) if with_security else to_document(obj)
    document.pop("status", None)
    if isinstance(obj, CsiNode):
        for driver in value_at(document, "/spec/drivers") or ():
            driver.pop("nodeID", None)  # A replacement node has another ID.
    annotations = {
        key: value
        for key, value in obj.metadata.annotations.items()
        if not key.startswith(_CONTROLLER_ANNOTATION_PREFIXES)
    }
    return document | {"metadata": {"labels": obj.metadata.labels, "annotations": annotations}}


def _assigned_fields(old: TopLevel, new: TopLevel, matching: Matching) -> tuple[str, ...]:
    """Return the names of the spec fields to ignore, because binding or a node's replacement sets them.

    The `volumeName` or `claimRef` of an object that is not Bound is still compared, since it may be what prevents
    binding.
    """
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


def _adjust_node_documents(old: Node, new: Node, before: Any, now: Any) -> None:
    """Edit a node's two documents in place, to compare its allocatable resources but not its name or conditions."""
    if old.name != new.name:
        before["metadata"]["labels"] = shared_labels(old)
        now["metadata"]["labels"] = shared_labels(new)
    before["status"] = {"allocatable": old.status.allocatable}
    now["status"] = {"allocatable": new.status.allocatable}
    # Giving `before` today's condition taints hides them from the comparison, and shifts no index in `now`.
    old_user_taints = [taint for taint in before["spec"].get("taints", ()) if not _is_condition_taint(taint)]
    new_condition_taints = [taint for taint in now["spec"].setdefault("taints", []) if _is_condition_taint(taint)]
    before["spec"]["taints"] = old_user_taints + new_condition_taints


def _is_condition_taint(taint: Any) -> bool:
    return str(taint.get("key")).startswith(CONDITION_TAINTS)
