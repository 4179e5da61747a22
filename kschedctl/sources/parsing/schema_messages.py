"""Turn JSON Schema violations into messages with the field, the expected and actual value, and a fix."""

from __future__ import annotations

import math
import re
from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches
from typing import TYPE_CHECKING, Any, Final

from kschedctl.objects.text.phrases import join_with_or
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.typed_decoding import describe

if TYPE_CHECKING:
    from jsonschema import ValidationError

_UNQUOTED_FORMS: Final = {"integer": "[0-9]+", "number": r"[0-9]+(\.[0-9]+)?", "boolean": "true|false"}

Schema = Mapping[str, Any]
_SIMILARITY_CUTOFF = 0.6
_UNUSUAL_CHARACTER = re.compile(r"[^-A-Za-z0-9_.]")
_MAX_MISFITS = 3
_TYPE_DESCRIPTIONS = {
    "object": "a mapping",
    "array": "a list",
    "boolean": "true or false",
    "string": "a string",
    "number": "a number",
}


def violations(schema: Schema, document_data: object) -> Iterator[ValidationError]:
    """Find schema violations. Integers must have no decimal point, and numbers must be finite."""
    from jsonschema import Draft202012Validator
    from jsonschema.validators import extend

    def is_integer(_: object, actual_value: object) -> bool:
        return isinstance(actual_value, int) and not isinstance(actual_value, bool)

    def is_number(_: object, actual_value: object) -> bool:
        return is_integer(_, actual_value) or (isinstance(actual_value, float) and math.isfinite(actual_value))

    type_checker = Draft202012Validator.TYPE_CHECKER.redefine_many({"integer": is_integer, "number": is_number})
    strict_validator: Any = extend(Draft202012Validator, type_checker=type_checker)  # type: ignore[no-untyped-call]
    yield from strict_validator(schema).iter_errors(document_data)


class SchemaMessages:
    """Describes violations of one schema, resolving its references."""

    def __init__(self, schema: Schema) -> None:
        self._schema = schema

    def problems(self, error: ValidationError) -> Iterator[tuple[FieldPath, str]]:
        """Yield the path and a message for each field involved in a schema violation."""
        if nested_errors := _nested_errors(error):
            for nested_error in nested_errors:
                yield from self.problems(nested_error)
            return
        path = tuple(error.absolute_path)
        schema, actual_value = _schema_and_value(error)
        match error.validator:
            case "additionalProperties":
                for field_name in sorted(set(actual_value) - set(schema["properties"])):
                    yield (
                        (*path, field_name),
                        f"unknown field; {_did_you_mean(field_name, list(schema['properties']))}",
                    )
            case "required":
                # Each missing field has its own violation, and only the message says which field it is.
                for field_name in schema["required"]:
                    if error.message.startswith(repr(field_name)):
                        yield (
                            (*path, field_name),
                            f"missing; expected {self.describe_expected(schema['properties'][field_name])}",
                        )
            case "maxProperties":
                field_names = " and ".join(actual_value)
                yield path, f'expected one field, got {field_names}; start each with "- "'
            case "maxItems" if schema["maxItems"]:
                yield path, f"expected at most {schema['maxItems']} entries, got {len(actual_value)}"
            case _:
                actual_text = _describe_value(actual_value) + _quoting_hint(error) + _character_hint(error)
                yield path, f"expected {self.describe_expected(schema)}, got {actual_text}"

    def describe_expected(self, schema: Schema) -> str:
        """Describe the values that a subschema accepts."""
        return join_with_or(list(self._alternatives(schema)))

    def _alternatives(self, schema: Schema) -> Iterator[str]:
        schema = self._resolve_reference(schema)
        schema_type = schema.get("type", "")
        if "anyOf" in schema:
            for alternative_schema in schema["anyOf"]:
                yield from self._alternatives(alternative_schema)
        elif schema.get("const") is False:
            yield "false"
        elif "const" in schema:
            yield "true (or leave it out)" if schema["const"] is True else schema["const"]
        elif "enum" in schema:
            yield from schema["enum"]
        elif schema_type == "integer":
            yield _describe_integer(schema)
        elif schema_type == "array":
            example = self._resolve_reference(schema["items"]).get("examples")
            yield f"a list such as [{example[0]}]" if example else "a list"
        elif "examples" in schema:
            yield f"{_TYPE_DESCRIPTIONS[schema_type]} such as {join_with_or(schema['examples'])}"
        elif schema_type == "number" and "maximum" in schema:
            yield f"a number from {schema.get('minimum', 0)} to {schema['maximum']}"
        else:
            yield _TYPE_DESCRIPTIONS[schema_type] + _required_choice_text(schema)

    def _resolve_reference(self, schema: Schema) -> Schema:
        reference = schema.get("$ref")
        return schema if reference is None else self._schema["$defs"][reference.rpartition("/")[2]]


def _schema_and_value(error: ValidationError) -> tuple[Schema, Any]:
    """Return the violated subschema and the offending value."""
    schema: Any = error.schema
    return schema, error.instance


def _nested_errors(error: ValidationError) -> list[ValidationError]:
    """Describe the problems of the alternative that matches a list or mapping; scalars have none."""
    if not error.context or not isinstance(error.instance, list | Mapping):
        return []
    type_validators = ("type", "enum", "const")
    return [nested for nested in error.context if nested.relative_path or nested.validator not in type_validators]


def _did_you_mean(field_name: str, known_names: Sequence[str]) -> str:
    similar_names = get_close_matches(str(field_name), known_names, n=1, cutoff=_SIMILARITY_CUTOFF)
    return f'did you mean "{similar_names[0]}"?' if similar_names else f"expected {join_with_or(known_names)}"


def _describe_integer(schema: Schema) -> str:
    minimum = schema.get("minimum", 0)
    maximum = schema.get("maximum")
    return f"a whole number, {minimum} or more" if maximum is None else f"a whole number from {minimum} to {maximum}"


def _required_choice_text(schema: Schema) -> str:
    """Return the optional fields of which a mapping needs at least one."""
    required_fields = schema.get("required", ())
    optional_fields = [field_name for field_name in schema.get("properties", ()) if field_name not in required_fields]
    if schema.get("minProperties", 0) <= len(required_fields) or not optional_fields:
        return ""
    return f" with {join_with_or(optional_fields)}"


def _describe_value(actual_value: object) -> str:
    if isinstance(actual_value, Mapping | list) and not actual_value:
        return "an empty one"
    field_names_text = f" with {' and '.join(map(str, actual_value))}" if isinstance(actual_value, Mapping) else ""
    return describe(actual_value) + field_names_text


def _quoting_hint(error: ValidationError) -> str:
    """Suggest adding or removing quotes if that would fix a scalar."""
    schema, value = _schema_and_value(error)
    pattern = _UNQUOTED_FORMS.get(str(schema.get("type")))
    if pattern and isinstance(value, str) and re.fullmatch(pattern, value):
        return "; write it without quotes"
    needs_quotes = isinstance(value, int | float) and not isinstance(value, bool) and schema.get("type") == "string"
    return "; put quotes around it" if needs_quotes and re.search(schema.get("pattern", ""), str(value)) else ""


def _character_hint(error: ValidationError) -> str:
    """Name the characters that alone keep a string from matching its pattern, such as a letter with an accent."""
    schema, value = _schema_and_value(error)
    if error.validator != "pattern":
        return ""
    misfits = [f'"{character}"' for character in dict.fromkeys(_UNUSUAL_CHARACTER.findall(value))]
    is_cause = misfits and re.search(schema["pattern"], _UNUSUAL_CHARACTER.sub("a", value))
    return f"; it cannot contain {join_with_or(misfits[:_MAX_MISFITS])}" if is_cause else ""
