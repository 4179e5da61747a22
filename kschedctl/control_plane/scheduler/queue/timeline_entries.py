"""Apply the create, update, patch and delete entries of an arrivals or timeline file."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from kschedctl.control_plane.admission.existing_pods import ExistingPodAdmission
from kschedctl.control_plane.scheduler.queue.api_server import ApiServer
from kschedctl.control_plane.scheduler.queue.timed_changes import create_object, delete_object, find_object, put_object
from kschedctl.errors import InputError, UnsupportedError
from kschedctl.objects.kinds import KIND_BY_GVK, KINDS
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.patches.merge_patch import merge_patch
from kschedctl.sources.validation.quantities import QuantityCheck, quantity_message

ACTIONS: Final = ("create", "update", "patch", "delete")


def apply_entry(timeline_entry: Mapping[str, Any], api: ApiServer, admission: ExistingPodAdmission) -> None:
    """Apply one entry. `patch` is a JSON merge patch. Only `create` has an effect on a missing object.

    Raises:
        UnsupportedError: The kind is not used in scheduling.
        InputError: The resulting object is invalid.
    """
    if "create" in timeline_entry:
        create_object(api, decode_manifest(timeline_entry["create"]), admission)
    elif "update" in timeline_entry:
        new_object = decode_manifest(timeline_entry["update"])
        if find_object(api, type(new_object), new_object.name, new_object.namespace) is not None:
            put_object(api, new_object, admission)
    elif "patch" in timeline_entry:
        _apply_patch(timeline_entry["patch"], api, admission)
    elif "delete" in timeline_entry:
        delete_object(api, *resolve_reference(timeline_entry["delete"]), grace=timeline_entry.get("grace"))


def decode_manifest(raw_manifest: Mapping[str, Any]) -> TopLevel:
    """Decode a manifest.

    Raises:
        UnsupportedError: The kind is not used in scheduling.
        InputError: A field has the wrong type, or a quantity is invalid.
    """
    kind = KIND_BY_GVK.get((raw_manifest.get("apiVersion", ""), raw_manifest.get("kind", "")))
    if kind is None:
        raise UnsupportedError(
            f"{raw_manifest.get('apiVersion')} {raw_manifest.get('kind')} is not a supported resource type"
        )
    return _convert_and_validate(raw_manifest, kind.type)


def _convert_and_validate(raw_manifest: Any, kind: type[TopLevel]) -> TopLevel:
    try:
        decoded_object: TopLevel = msgspec.convert(raw_manifest, kind)
    except msgspec.ValidationError as error:
        raise InputError(str(error)) from error
    for path, raw_quantity in QuantityCheck().find_invalid(decoded_object):
        raise InputError(quantity_message(path, raw_quantity))
    return decoded_object


def resolve_reference(object_reference: Mapping[str, Any]) -> tuple[type[TopLevel], str, str]:
    """Return the type, name and namespace of a referenced object.

    Raises:
        UnsupportedError: The kind is not used in scheduling.
    """
    kind = next((candidate.type for candidate in KINDS if candidate.kind == object_reference["kind"]), None)
    if kind is None:
        raise UnsupportedError(f"{object_reference['kind']} is not a supported resource type")
    return kind, object_reference["name"], object_reference.get("namespace") or "default"


def _apply_patch(patch: Mapping[str, Any], api: ApiServer, admission: ExistingPodAdmission) -> None:
    kind, name, namespace = resolve_reference(patch)
    old_object = find_object(api, kind, name, namespace)
    if old_object is not None:
        merged_manifest = merge_patch(msgspec.to_builtins(old_object), patch["merge"])
        try:
            new_object = _convert_and_validate(merged_manifest, kind)
        except InputError as error:
            raise InputError(f"patch of {old_object.kind} {old_object.name}: {error.message}") from error
        put_object(api, new_object, admission)
