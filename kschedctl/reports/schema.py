"""Generate report JSON Schemas from their types. The packaged copies are in `schemas/`."""

from __future__ import annotations

from importlib.resources import files
from typing import Any, Final

import msgspec

from kschedctl.objects.reporting.report_object import ReportObject
from kschedctl.reports.model import API_VERSION
from kschedctl.reports.report_list import ListSummary

_DIALECT: Final = "https://json-schema.org/draft/2020-12/schema"
_STORED_KEYS: Final = ("safePlan",)
"""Only reports of earlier releases have these. Every other key is always written."""


def generate_schema(report_type: type[ReportObject]) -> dict[str, Any]:
    """Generate the schema of `-o json` output: one report, or a List of them."""
    (report_schema, _), definitions = msgspec.json.schema_components(
        [report_type, ListSummary], ref_template="#/$defs/{name}"
    )
    summary_keys = definitions.pop(ListSummary.__name__)["properties"]
    for definition in (definition for definition in definitions.values() if "enum" not in definition):
        definition["required"] = [key for key in definition["properties"] if key not in _STORED_KEYS]
    list_schema = {
        "type": "object",
        "properties": {
            "apiVersion": {"const": API_VERSION},
            "kind": {"const": "List"},
            "items": {"type": "array", "items": report_schema},
            **summary_keys,
        },
        "required": ["apiVersion", "kind", "items"],
    }
    return {
        "$schema": _DIALECT,
        "$id": f"https://{API_VERSION}/{report_type.__name__.lower()}.schema.json",
        "title": report_type.__name__,
        "anyOf": [report_schema, list_schema],
        "$defs": definitions,
    }


def shipped_schema(report_type: type[ReportObject]) -> dict[str, Any]:
    """Load the packaged schema."""
    schema_file_name = f"{report_type.__name__.lower()}.schema.json"
    schema_bytes = files("kschedctl.reports").joinpath("schemas", schema_file_name).read_bytes()
    schema: dict[str, Any] = msgspec.json.decode(schema_bytes)
    return schema
