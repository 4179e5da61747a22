"""Turn JSON Schema violations into messages with the field, the expected and actual value, and a fix."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches
from typing import TYPE_CHECKING, Any

from kschedctl.objects.phrases import either
from kschedctl.sources.lines import FieldPath
from kschedctl.sources.shape import describe

if TYPE_CHECKING:
    from jsonschema import ValidationError

Schema = Mapping[str, Any]
_SIMILAR = 0.6
_EVERYDAY = {
    "object": "a mapping",
    "array": "a list",
    "boolean": "true or false",
    "string": "a string",
    "number": "a number",
}


def violations(schema: Schema, data: object) -> Iterator[ValidationError]:
    """Find schema violations. Integers must have no decimal point, and numbers must be finite."""
    from jsonschema import Draft202012Validator
    from jsonschema.validators import extend

    def is_whole(_: object, value: object) -> bool:
        return isinstance(value, int) and not isinstance(value, bool)

    def is_number(_: object, value: object) -> bool:
        return is_whole(_, value) or (isinstance(value, float) and math.isfinite(value))

    types = Draft202012Validator.TYPE_CHECKER.redefine_many({"integer": is_whole, "number": is_number})
    strict: Any = extend(Draft202012Validator, type_checker=types)  # type: ignore[no-untyped-call]
    yield from strict(schema).iter_errors(data)


class SchemaWords:
    """Describes violations of one schema, resolving its references."""

    def __init__(self, schema: Schema) -> None:
        self._schema = schema

    def problems(self, error: ValidationError) -> Iterator[tuple[FieldPath, str]]:
        """Yield the path and a message for each field involved in a schema violation."""
        if inner := _inside(error):
            for other in inner:
                yield from self.problems(other)
            return
        path = tuple(error.absolute_path)
        schema, value = _violated(error)
        match error.validator:
            case "additionalProperties":
                for name in sorted(set(value) - set(schema["properties"])):
                    yield (*path, name), f"unknown field; {_meant(name, list(schema['properties']))}"
            case "required":
                # Each missing field has its own violation, and only the message says which field it is.
                for name in schema["required"]:
                    if error.message.startswith(repr(name)):
                        yield (*path, name), f"missing; expected {self.wanted(schema['properties'][name])}"
            case "maxProperties":
                several = " and ".join(value)
                yield path, f'expected one field, got {several}; start each with "- "'
            case _:
                yield path, f"expected {self.wanted(schema)}, got {_told(value)}{_mend(error)}"

    def wanted(self, schema: Schema) -> str:
        """Describe the values that a subschema accepts."""
        return either(list(self._alternatives(schema)))

    def _alternatives(self, schema: Schema) -> Iterator[str]:
        schema = self._resolved(schema)
        kind = schema.get("type", "")
        if "anyOf" in schema:
            for option in schema["anyOf"]:
                yield from self._alternatives(option)
        elif "const" in schema:
            yield "true (or leave it out)" if schema["const"] is True else schema["const"]
        elif "enum" in schema:
            yield from schema["enum"]
        elif kind == "integer":
            yield _whole_number(schema)
        elif kind == "array":
            example = self._resolved(schema["items"]).get("examples")
            yield f"a list such as [{example[0]}]" if example else "a list"
        elif "examples" in schema:
            yield f"{_EVERYDAY[kind]} such as {either(schema['examples'])}"
        elif kind == "number" and "maximum" in schema:
            yield f"a number from {schema.get('minimum', 0)} to {schema['maximum']}"
        else:
            yield _EVERYDAY[kind] + _one_of_its_fields(schema)

    def _resolved(self, schema: Schema) -> Schema:
        reference = schema.get("$ref")
        return schema if reference is None else self._schema["$defs"][reference.rpartition("/")[2]]


def _violated(error: ValidationError) -> tuple[Schema, Any]:
    """Return the violated subschema and the offending value."""
    schema: Any = error.schema
    return schema, error.instance


def _inside(error: ValidationError) -> list[ValidationError]:
    """Describe the problems of the alternative that matches a list or mapping; scalars have none."""
    if not error.context or not isinstance(error.instance, list | Mapping):
        return []
    of_another_type = ("type", "enum", "const")
    return [other for other in error.context if other.relative_path or other.validator not in of_another_type]


def _meant(name: str, known: Sequence[str]) -> str:
    similar = get_close_matches(str(name), known, n=1, cutoff=_SIMILAR)
    return f'did you mean "{similar[0]}"?' if similar else f"expected {either(known)}"


def _whole_number(schema: Schema) -> str:
    least, most = schema.get("minimum", 0), schema.get("maximum")
    return f"a whole number, {least} or more" if most is None else f"a whole number from {least} to {most}"


def _one_of_its_fields(schema: Schema) -> str:
    """Return the optional fields of which a mapping needs at least one."""
    needed = schema.get("required", ())
    free = [name for name in schema.get("properties", ()) if name not in needed]
    if schema.get("minProperties", 0) <= len(needed) or not free:
        return ""
    return f" with {either(free)}"


def _told(value: object) -> str:
    if isinstance(value, Mapping | list) and not value:
        return "an empty one"
    fields = f" with {' and '.join(map(str, value))}" if isinstance(value, Mapping) else ""
    return describe(value) + fields


def _mend(error: ValidationError) -> str:
    """Suggest adding or removing quotes if that would fix a scalar."""
    schema, value = _violated(error)
    if schema.get("type") == "integer" and isinstance(value, str) and value.isdecimal():
        return "; write it without quotes"
    text = isinstance(value, int | float) and not isinstance(value, bool) and schema.get("type") == "string"
    return "; put quotes around it" if text and re.search(schema.get("pattern", ""), str(value)) else ""
