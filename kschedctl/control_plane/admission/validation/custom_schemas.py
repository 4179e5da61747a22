"""Hold a custom resource against the OpenAPI schema of its CRD, as apiextensions-apiserver does.

A message never has a text from the resource, unless the schema lists its choices, because that may be a credential.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.admission.validation.custom_formats import has_format, is_judged
from kschedctl.control_plane.admission.validation.field import Field, Problems
from kschedctl.objects.go.semantics import quote
from kschedctl.objects.text.similar_names import closest_name
from kschedctl.sources.parsing.placeholder_text import is_placeholder
from kschedctl.sources.parsing.untyped_data import scalars_in

_TYPE_NAMES: Final = {str: "string", bool: "boolean", int: "integer", float: "number", dict: "object", list: "array"}
_OBJECT_FIELDS: Final = ("apiVersion", "kind", "metadata")
_COUNTS: Final[Mapping[type, tuple[str, str]]] = {
    str: ("Length", "chars long"),
    list: ("Items", "items"),
    dict: ("Properties", "properties"),
}


def child_schema(schema: Field, name: str) -> Field:
    """Return the schema of a field of an object, or of an entry of a map."""
    return schema["properties"][name] if name in schema["properties"].mapping else schema["additionalProperties"]


def with_defaults(value: Any, schema: Field) -> Any:
    """Return a value as it is validated: without nulls and unknown fields, and with its defaults."""
    if isinstance(value, list):
        return [with_defaults(item, schema["items"]) for item in value]
    if not (isinstance(value, dict) and schema.mapping):
        return value
    properties = schema["properties"].mapping
    defaults = {name: each["default"] for name, each in properties.items() if Field("", each)["default"].is_set}
    written = {
        str(name): member
        for name, member in value.items()
        if (member is not None or child_schema(schema, name)["nullable"].is_true) and _is_declared(name, schema)
    }
    return {name: with_defaults(member, child_schema(schema, name)) for name, member in (defaults | written).items()}


def _is_declared(name: str, schema: Field) -> bool:
    return (
        name in schema["properties"].mapping
        or schema["additionalProperties"].value not in (None, False)
        or schema["x-kubernetes-preserve-unknown-fields"].is_true
        or (schema["x-kubernetes-embedded-resource"].is_true and name in _OBJECT_FIELDS)
    )


def undeclared_fields(field: Field, schema: Field) -> Problems:
    """Yield the fields that the API server drops, or rejects if the request is strict."""
    for item in field.items:
        yield from undeclared_fields(item, schema["items"])
    for name in field.mapping if schema["type"].text == "object" else ():
        if name == "metadata" and schema["x-kubernetes-embedded-resource"].is_true:
            continue
        if _is_declared(name, schema):
            yield from undeclared_fields(field[name], child_schema(schema, name))
        elif not str(name).startswith("kschedctl"):
            similar = closest_name(str(name), sorted(schema["properties"].mapping))
            step = f"Rename {name} to {similar}" if similar else f"Remove {name}, or correct its name or indentation"
            yield FieldProblem(field[name].path, "field not declared in schema", step)


def schema_problems(field: Field, schema: Field) -> Problems:
    """Yield the errors in a value that has its defaults, and in its parts."""
    if type(field.value) not in _TYPE_NAMES or not schema.mapping or is_placeholder(field.text):
        return
    if problem := _type_problem(field, schema):
        yield problem
        return
    yield from _value_problems(field, schema)
    yield from (field[name].required() for name in schema["required"].strings if _lacks(field, name))
    yield from _repeated_items(field, schema)
    yield from _combination_problems(field, schema)
    for name in field.mapping:
        yield from schema_problems(field[name], child_schema(schema, name))
    for item in field.items:
        yield from schema_problems(item, schema["items"])


def _lacks(field: Field, name: str) -> bool:
    return isinstance(field.value, dict) and name not in field.value


def _type_problem(field: Field, schema: Field) -> FieldProblem | None:
    is_whole = isinstance(field.value, float) and field.value.is_integer()
    actual = "integer" if is_whole else _TYPE_NAMES[type(field.value)]
    expected = "integer,string" if schema["x-kubernetes-int-or-string"].is_true else schema["type"].text
    if not expected or actual in expected.split(",") or (expected, actual) == ("number", "integer"):
        return None
    return field.invalid_value(actual, f"{field.path} in body must be of type {expected}: {quote(actual)}")


def _invalid(field: Field, rule: str) -> FieldProblem:
    detail = f"{field.path} in body {rule}"
    if isinstance(field.value, int | float):
        return field.invalid(detail)
    return FieldProblem(field.path, f"Invalid value: {detail}")


def _value_problems(field: Field, schema: Field) -> Problems:
    value = field.value
    choices = [choice.value for choice in schema["enum"].items]
    if choices and value not in choices and not isinstance(value, dict | list):
        yield field.with_value(str(value)).unsupported(list(map(str, choices)))
    if type(value) in _COUNTS:
        yield from _count_problems(field, schema)
    elif not isinstance(value, bool):
        yield from _bound_problems(field, schema)
    if isinstance(value, str):
        if (pattern := schema["pattern"].text) and not _matches(pattern, value):
            yield _invalid(field, f"should match '{pattern}'")
        if not has_format(value, schema["format"].text):
            yield _invalid(field, f"must be of type {schema['format'].text}")


def _count_problems(field: Field, schema: Field) -> Problems:
    keyword, unit = _COUNTS[type(field.value)]
    verb = "be" if isinstance(field.value, str) else "have"
    minimum, maximum = schema[f"min{keyword}"], schema[f"max{keyword}"]
    if len(field.value) < minimum.number:
        yield _invalid(field, f"should {verb} at least {minimum.number} {unit}")
    if maximum.is_set and len(field.value) > maximum.number:
        yield _invalid(field, f"should {verb} at most {maximum.number} {unit}")


def _bound_problems(field: Field, schema: Field) -> Problems:
    for keyword, sign, relation in (("Minimum", 1, "greater"), ("Maximum", -1, "less")):
        bound = schema[keyword.lower()].value
        is_exclusive = schema[f"exclusive{keyword}"].is_true
        if isinstance(bound, int | float) and (
            sign * field.value < sign * bound or (is_exclusive and field.value == bound)
        ):
            yield _invalid(field, f"should be {relation} than {'' if is_exclusive else 'or equal to '}{bound}")
    step = schema["multipleOf"].value
    if isinstance(step, int) and isinstance(field.value, int) and step and field.value % step:
        yield _invalid(field, f"should be a multiple of {step}")


def _matches(pattern: str, text: str) -> bool:
    """Use RE2, as the API server does. A pattern that it cannot run rules nothing out."""
    with suppress(ImportError, ValueError):
        from kschedctl.objects.go.regex import find  # it loads the CEL library

        return find(pattern, text) is not None
    return True


def item_identity(item: Field, schema: Field) -> str | None:
    """Return what tells an item from the others of a list with this schema, or None if only its position does."""
    match schema["x-kubernetes-list-type"].text:
        case "map":
            return repr([item[name].value for name in schema["x-kubernetes-list-map-keys"].strings])
        case "set":
            return repr(item.value)
    return None


def _repeated_items(field: Field, schema: Field) -> Problems:
    seen = set[str]()
    for item in field.items:
        if (identity := item_identity(item, schema)) is None:
            return
        if identity in seen:
            keys = " and ".join(schema["x-kubernetes-list-map-keys"].strings) or "value"
            yield FieldProblem(item.path, "Duplicate value", f"Give each entry of {field.path} its own {keys}")
        seen.add(identity)


def _combination_problems(field: Field, schema: Field) -> Problems:
    """A branch passes what it cannot judge, so a rule against passing counts only if nothing is of that sort."""
    for branch in schema["allOf"].items:
        yield from schema_problems(field, branch)
    if schema["anyOf"].items and not any(_passing(field, schema["anyOf"].items)):
        yield _invalid(field, "must validate at least one schema (anyOf)")
    if branches := schema["oneOf"].items:
        count = len(list(_passing(field, branches)))
        if count == 0 or (count > 1 and _is_decidable(field, schema["oneOf"])):
            yield _invalid(field, "must validate one and only one schema (oneOf)")
    if schema["not"].mapping and any(_passing(field, [schema["not"]])) and _is_decidable(field, schema["not"]):
        yield _invalid(field, "must not validate the schema (not)")


def _passing(field: Field, branches: list[Field]) -> Iterator[bool]:
    return (True for branch in branches if next(schema_problems(field, branch), None) is None)


def _is_decidable(field: Field, schema: Field) -> bool:
    keywords = list(scalars_in(schema.value))
    if any(path[-1] == "format" and not is_judged(str(name)) for path, name in keywords):
        return False
    has_placeholder = any(is_placeholder(str(value)) for _, value in scalars_in(field.value))
    return not has_placeholder or all("required" in path for path, _ in keywords)
