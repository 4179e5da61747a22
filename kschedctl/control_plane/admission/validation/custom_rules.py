"""Evaluate the `x-kubernetes-validations` of a CRD."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any, Final

from kschedctl.cel.operators import tokenize
from kschedctl.cel.policy_scope import ExpressionFailure, PolicyScope
from kschedctl.cel.reads import escaped, is_keyword
from kschedctl.control_plane.admission.rejection import FieldProblem
from kschedctl.control_plane.admission.validation.custom_schemas import child_schema, item_identity
from kschedctl.control_plane.admission.validation.field import Field
from kschedctl.sources.parsing.placeholder_text import is_placeholder

_VARIABLES: Final = {"self": "object", "oldSelf": "oldObject"}
"""The names under which the environment of admission policies has them."""
_CONVERSIONS: Final = {
    "date": ("timestamp(", " + 'T00:00:00Z')"),
    "date-time": ("timestamp(", ")"),
    "duration": ("duration(", ")"),
}
"""The text around a read of a string with such a format. The CEL library takes no times as variables."""
_TYPED_FORMATS: Final = ("byte", *_CONVERSIONS)
"""A rule does not see such a value as a string."""


class UndecidedRule(FieldProblem, frozen=True):
    """A rule that cannot be evaluated here. Its message is its text."""


def rule_problems(field: Field, old: Field, schema: Field) -> Iterator[FieldProblem]:
    """Yield the rules that a value or its parts break, or may. Both values have their defaults; `old` may be unset."""
    if not (field.is_set and schema.mapping):
        return
    for rule in schema["x-kubernetes-validations"].items:
        if problem := _problem(rule, field, old, schema):
            yield problem
    for name in field.mapping:
        yield from rule_problems(field[name], old[name], child_schema(schema, name))
    old_items = {item_identity(item, schema): item for item in old.items}
    is_correlated = schema["x-kubernetes-list-type"].text == "map"
    for item in field.items:
        old_item = old_items.get(item_identity(item, schema)) if is_correlated else None
        for problem in rule_problems(item, old_item or Field(""), schema["items"]):
            if not (isinstance(problem, UndecidedRule) and item.value in (old.value or ())):
                yield problem


def _problem(rule: Field, field: Field, old: Field, schema: Field) -> FieldProblem | None:
    """A value that stays has passed the rule before. A `messageExpression` could show a credential."""
    text = rule["rule"].text
    result = _evaluate(rule, field, old, schema)
    if isinstance(result, ExpressionFailure):
        key = result.text.rpartition("no such key: ")[2]
        if not result.is_unknown and ("name", key) in tokenize(text):
            detail = f"no such key: {key} evaluating rule: {rule['message'].text or text.strip()}"
            return FieldProblem(field.path, f"Invalid value: {detail}")
        return None if field.value == old.value else UndecidedRule(field.path, " ".join(text.split()))
    detail = rule["message"].text.strip() or f"failed rule: {text.strip()}"
    return FieldProblem(field.path, f"Invalid value: {detail}") if result is False else None


def _evaluate(rule: Field, field: Field, old: Field, schema: Field) -> object:
    """Return the result of a rule, or None if it does not apply, or reads a placeholder."""
    words = [word for kind, word in tokenize(rule["rule"].text) if kind != "comment"]
    is_transition = any(word == "oldSelf" and words[index - 1 : index] != ["."] for index, word in enumerate(words))
    placeholders = dict(_placeholders(field, schema))
    if "" in placeholders.values() or (is_transition and not (old.is_set and _may_compare(field, old, schema))):
        return None
    is_optional = rule["optionalOldSelf"].is_true
    expression, unconverted = _translated(words, schema, is_optional=is_optional)
    typed = set(_typed_names(field, schema)) & ({""} | unconverted)
    if "" in typed and schema["format"].text not in _CONVERSIONS:
        return ExpressionFailure("it reads a time or bytes")
    values = {
        name: _as_variable(each.value, schema, is_compared=is_transition)
        for name, each in (("object", field), ("oldObject", old))
    }
    # An update keeps the status, which only an export has.
    unjudged = {*placeholders.values(), *(() if field.path or field["status"].is_set else ("status",))}
    result = PolicyScope(values, {}, unjudged | (typed - {""}), {}).evaluate(expression)
    is_unjudged = isinstance(result, ExpressionFailure) and result.text.removeprefix("it reads ") in unjudged
    return None if is_unjudged else result


def _translated(words: Sequence[str], schema: Field, *, is_optional: bool) -> tuple[str, set[str]]:
    """Return a rule for the environment of policies, and its words that are in no path from `self` to a time."""
    output = list(words)
    unconverted = dict(enumerate(words))
    for index, word in enumerate(words):
        if words[index - 1 : index] == ["."]:
            continue
        if word in _VARIABLES.values():  # the variable of a loop
            output[index] = f"{word}_"
        elif word == "oldSelf" and is_optional:
            output[index] = "optional.of(oldObject)"
        elif word in _VARIABLES:
            output[index] = _VARIABLES[word]
            end, selected = index, schema
            while list(words[end + 1 : end + 2]) == ["."] and (child := _property(selected, words[end + 2 : end + 3])):
                end, selected = end + 2, child
            if conversion := _CONVERSIONS.get(selected["format"].text):
                unconverted[end] = ""
                if list(words[max(index - 2, 0) : index]) != ["has", "("]:
                    output[index] = conversion[0] + output[index]
                    output[end] += conversion[1]
    return "".join(output), set(unconverted.values())


def _property(schema: Field, words: Sequence[str]) -> Field | None:
    properties = schema["properties"]
    return next((properties[name] for name in properties.mapping if escaped(name) in words), None)


def _values(field: Field, schema: Field, name: str) -> Iterator[tuple[Field, Field, str]]:
    """Yield a value and its parts, each with its schema and the name of the nearest field that leads to it."""
    yield field, schema, name
    for key in field.mapping:
        is_property = key in schema["properties"].mapping
        yield from _values(field[key], child_schema(schema, key), escaped(key) if is_property else name)
    for item in field.items:
        yield from _values(item, schema["items"], name)


def _placeholders(field: Field, schema: Field) -> Iterator[tuple[tuple[str, str], str]]:
    values = _values(field, schema, "")
    return (((each.path, each.text), name) for each, _, name in values if is_placeholder(each.text))


def _typed_names(field: Field, schema: Field) -> Iterator[str]:
    values = _values(field, schema, "")
    return (nearest for _, its_schema, nearest in values if its_schema["format"].text in _TYPED_FORMATS)


def _may_compare(field: Field, old: Field, schema: Field) -> bool:
    """Return whether a comparison of whole objects sees more than a placeholder that differs."""
    before, after = (dict(_placeholders(field.with_value(each.value), schema)) for each in (old, field))
    return before == after


def _as_variable(value: Any, schema: Field, *, is_compared: bool) -> Any:
    if isinstance(value, dict):
        variable = {}
        for key, member in value.items():
            is_property = key in schema["properties"].mapping
            if member is not None:
                converted = _as_variable(member, child_schema(schema, key), is_compared=is_compared)
                variable[escaped(key) if is_property else key] = converted
                if is_property and is_keyword(key):
                    variable[key] = converted
        return variable
    if isinstance(value, list):
        if is_compared and schema["x-kubernetes-list-type"].text in ("map", "set"):  # their order does not count
            value = sorted(value, key=lambda item: str(item_identity(Field("", item), schema)))
        return [_as_variable(item, schema["items"], is_compared=is_compared) for item in value]
    if type(value) in (int, float):
        return {"number": float, "integer": int}.get(schema["type"].text, type(value))(value)
    return value
