"""Hold a custom resource against the types and enums in the schema of its CRD.

Other rules are left out, because a default, a webhook or the live object may satisfy them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.control_plane.admission.validation.other_kinds import is_placeholder
from kschedctl.objects.go.semantics import quote

_TYPE_NAMES: Final = {str: "string", bool: "boolean", int: "integer", float: "number", dict: "object", list: "array"}


def schemas_by_type(definition: Mapping[str, Any]) -> dict[str, Field]:
    """Return the schema of each version of a CRD, by the API version and kind of its resources."""
    spec = Field("", definition)["spec"]
    group, kind = spec["group"].text, spec.at("names.kind").text
    versions = spec["versions"].items
    return {f"{group}/{each['name'].text}/{kind}": each.at("schema.openAPIV3Schema") for each in versions}


def schema_problems(field: Field, schema: Field) -> Problems:
    """Yield the errors in a value and its parts. A null is dropped or defaulted, and so is never one."""
    actual = _TYPE_NAMES.get(type(field.value))
    expected = schema["type"].text
    if actual is None or not schema.mapping or is_placeholder(field.text):
        return
    if expected not in ("", actual) and {expected, actual} != {"integer", "number"}:
        yield field.invalid_value(actual, f"{field.path} in body must be of type {expected}: {quote(actual)}")
    elif actual == "string" and (choices := schema["enum"].strings) and field.text not in choices:
        yield field.unsupported(choices)
    for name in field.mapping:
        is_listed = name in schema["properties"].mapping
        yield from schema_problems(
            field[name], schema["properties"][name] if is_listed else schema["additionalProperties"]
        )
    for item in field.items:
        yield from schema_problems(item, schema["items"])
