"""The JSON Schema for snapshots, generated from the types that decode them."""

from __future__ import annotations

from typing import Any

import msgspec

from kschedctl.objects.kinds import STORED_KINDS
from kschedctl.objects.pod import Pod
from kschedctl.objects.usage import PodUsage
from kschedctl.sources.snapshots.snapshot import API_VERSION, KIND, Header, PodRow

_REF = "#/$defs/{name}"


def snapshot_schema() -> dict[str, Any]:
    """Return the schema. The packaged `snapshot.schema.json` is generated from it."""
    kinds = [kind for kind in STORED_KINDS if kind.type is not Pod]
    types = [Header, PodRow, PodUsage, Pod, *(kind.type for kind in kinds)]
    (_, pod_row_schema, sample, pod, *other_kind_schemas), components = msgspec.json.schema_components(
        types, ref_template=_REF, schema_hook=_any_value_schema
    )
    header_properties = components.pop("Header")["properties"]
    header_properties["apiVersion"] = {"const": API_VERSION}
    header_properties["kind"] = {"const": KIND}
    item_schemas = [
        {
            "properties": {"apiVersion": {"enum": list(kind.api_versions)}, "kind": {"const": kind.kind}},
            "required": ["apiVersion", "kind"],
            **schema_reference,
        }
        for kind, schema_reference in zip(kinds, other_kind_schemas, strict=True)
    ]
    list_properties = {
        "podTemplates": {"type": "array", "items": pod},
        "pods": {"type": "array", "items": pod_row_schema},
        "items": {"type": "array", "items": {"anyOf": item_schemas}},
        "usage": {
            "description": "The sample of each running pod, by namespace and name.",
            "type": "object",
            "additionalProperties": {"type": "object", "additionalProperties": sample},
        },
    }
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": KIND,
        "description": "A cluster's objects, reduced to the fields that affect scheduling.",
        "type": "object",
        "properties": header_properties | list_properties,
        "required": ["apiVersion", "kind"],
        "$defs": components,
    }


def _any_value_schema(type_: type) -> dict[str, Any]:
    """Return the schema for generic data, such as an ephemeral volume's PVC template."""
    if type_ is object:
        return {"description": "Any value."}
    raise NotImplementedError
