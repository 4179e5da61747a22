"""Summarize the keys of a live ConfigMap that someone other than its deploy tool has set, as with `kubectl edit`."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, Final, TypedDict

from msgspec.structs import replace

from kschedctl.objects.meta import ToolFields
from kschedctl.sources.applied.field_managers import deploy_tools_of, tool_fields
from kschedctl.sources.parsing.untyped_data import mapping_at

UNKNOWN_VALUE: Final = ""
"""Stands for the digest of a value that was not read."""
_DATA_FIELDS: Final = ("data", "binaryData")


class ManagedFieldsEntry(TypedDict, total=False):
    """What is read of an entry of `metadata.managedFields`."""

    manager: str | None
    operation: str | None
    subresource: str | None
    time: Any
    fieldsV1: dict[str, Any] | None


def foreign_keys(entries: Sequence[ManagedFieldsEntry], config_map: Mapping[str, Any] | None) -> ToolFields | None:
    """Return the keys with which an unforced server-side apply conflicts. A live read has no `config_map`."""
    document: dict[str, Any] = {"metadata": {"managedFields": entries}}
    for field in _DATA_FIELDS:
        owned = (name for entry in entries for name in mapping_at(entry, "fieldsV1", f"f:{field}"))
        keys = dict.fromkeys((str(name).removeprefix("f:") for name in owned), "")
        document[field] = keys if config_map is None else dict(mapping_at(config_map, field))
    summaries = (tool_fields(document, tool) for tool in deploy_tools_of(document))
    fields = next((summary for summary in summaries if summary.server_side), None)
    if fields is None or not fields.others:
        return None
    if config_map is not None:
        return fields
    return replace(fields, others={name: dict.fromkeys(paths, UNKNOWN_VALUE) for name, paths in fields.others.items()})
