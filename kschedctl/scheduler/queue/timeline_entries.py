"""Apply the create, update, patch and delete entries of an arrivals or timeline file."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import msgspec

from kschedctl.admission.chain import AdmissionChain
from kschedctl.errors import InputError, UnsupportedError
from kschedctl.objects.kinds import KIND_BY_GVK, KINDS
from kschedctl.objects.merge_patch import merge_patch
from kschedctl.objects.meta import TopLevel
from kschedctl.scheduler.queue.api_server import ApiServer
from kschedctl.scheduler.queue.timed_changes import create_object, delete_object, find_object, put_object
from kschedctl.sources.quantities import QuantityCheck, quantity_message

ACTIONS: Final = ("create", "update", "patch", "delete")


def apply_entry(entry: Mapping[str, Any], api: ApiServer, admission: AdmissionChain) -> None:
    """Apply one entry. `patch` is a JSON merge patch. Only `create` has an effect on a missing object.

    Raises:
        UnsupportedError: The kind is not used in scheduling.
        InputError: The resulting object is invalid.
    """
    if "create" in entry:
        create_object(api, decode_manifest(entry["create"]), admission)
    elif "update" in entry:
        new = decode_manifest(entry["update"])
        if find_object(api, type(new), new.name, new.namespace) is not None:
            put_object(api, new, admission)
    elif "patch" in entry:
        _apply_patch(entry["patch"], api, admission)
    elif "delete" in entry:
        delete_object(api, *resolve_reference(entry["delete"]), grace=entry.get("grace"))


def decode_manifest(data: Mapping[str, Any]) -> TopLevel:
    """Decode a manifest.

    Raises:
        UnsupportedError: The kind is not used in scheduling.
        InputError: A field has the wrong type, or a quantity is invalid.
    """
    kind = KIND_BY_GVK.get((data.get("apiVersion", ""), data.get("kind", "")))
    if kind is None:
        raise UnsupportedError(
            f"{data.get('apiVersion')} {data.get('kind')} is not a supported resource type"
        )
    return _convert_and_validate(data, kind.type)


def _convert_and_validate(data: Any, kind: type[TopLevel]) -> TopLevel:
    try:
        obj: TopLevel = msgspec.convert(data, kind)
    except msgspec.ValidationError as error:
        raise InputError(str(error)) from error
    for path, raw in QuantityCheck().find_invalid(obj):
        raise InputError(quantity_message(path, raw))
    return obj


def resolve_reference(reference: Mapping[str, Any]) -> tuple[type[TopLevel], str, str]:
    """Return the type, name and namespace of a referenced object.

    Raises:
        UnsupportedError: The kind is not used in scheduling.
    """
    kind = next((candidate.type for candidate in KINDS if candidate.kind == reference["kind"]), None)
    if kind is None:
        raise UnsupportedError(f"{reference['kind']} is not a supported resource type")
    return kind, reference["name"], reference.get("namespace") or "default"


def _apply_patch(patch: Mapping[str, Any], api: ApiServer, admission: AdmissionChain) -> None:
    kind, name, namespace = resolve_reference(patch)
    old = find_object(api, kind, name, namespace)
    if old is not None:
        merged = merge_patch(msgspec.to_builtins(old), patch["merge"])
        try:
            new = _convert_and_validate(merged, kind)
        except InputError as error:
            raise InputError(f"patch of {old.kind} {old.name}: {error.message}") from error
        put_object(api, new, admission)
