"""The fields of a bare Pod that an apply would change although it may not.

Admission adds to a live pod, and an apply keeps the additions. So only what the manifest sets can be a change.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

import msgspec
from msgspec.structs import replace

from kschedctl.control_plane.admission.defaults import default_pod_spec
from kschedctl.objects.digests.field_digests import value_count
from kschedctl.objects.manifest_spec import without_manifest
from kschedctl.objects.pod import Pod, PodSpec
from kschedctl.objects.pods.pod_requests import parse_quantities


def changed_pod_fields(old: PodSpec, new: PodSpec, *, is_complete: bool) -> Iterator[str]:
    """Follow ValidatePodUpdate for the typed fields."""
    if (new.active_deadline_seconds or 0) > (old.active_deadline_seconds or float("inf")):
        yield "spec.activeDeadlineSeconds"
    old_tolerations, new_tolerations = (
        {
            (toleration.key, toleration.operator or "Equal", toleration.value, toleration.effect)
            for toleration in spec.tolerations
        }
        for spec in (old, new)
    )
    if {key for key, *_ in old_tolerations - new_tolerations} & {key for key, *_ in new_tolerations - old_tolerations}:
        yield "spec.tolerations"
    new = replace(new.map_containers(lambda container: replace(container, image="")), active_deadline_seconds=None)
    if old.scheduling_gates:
        new = replace(new, node_selector=None, affinity=new.affinity and replace(new.affinity, node_affinity=None))
    old_fields = _stored_fields(default_pod_spec(old))
    for name, value in _stored_fields(replace(new, tolerations=())).items():
        if not _is_part(value, old_fields.get(name), name, is_complete=is_complete):
            yield f"spec.{name}"


def changed_digests(old: Mapping[str, str], new: Mapping[str, str], *, is_complete: bool) -> Iterator[str]:
    """Yield the unread fields that differ, unless the live one has more values, which admission may have added."""
    for path, digest in new.items():
        if old.get(path) != digest and (value_count(old[path]) <= value_count(digest) if path in old else is_complete):
            yield path


def _stored_fields(spec: PodSpec) -> Any:
    """Return what a snapshot keeps. Older ones lack the ServiceAccount and local volumes."""
    from kschedctl.sources.stored_forms.reduction import reduce_object

    spec = reduce_object(Pod(spec=without_manifest(spec))).spec
    volumes = tuple(volume for volume in spec.volumes if volume.has_source and volume.ephemeral is None)
    return msgspec.to_builtins(replace(spec, volumes=volumes))


def _is_part(new: Any, old: Any, name: str, *, is_complete: bool) -> bool:
    """Return whether a live value has all of a manifest's. A list may have other entries, in any place."""
    if old is None:
        return not (is_complete and new not in ({}, ()))
    if isinstance(new, dict):
        if name in ("requests", "limits", "overhead"):
            new = parse_quantities(new)
            old = parse_quantities(old)
        return all(_is_part(value, old.get(key), key, is_complete=is_complete) for key, value in new.items())
    if isinstance(new, tuple):
        return all(any(_is_part(item, old_item, name, is_complete=is_complete) for old_item in old) for item in new)
    return bool(new == old)
