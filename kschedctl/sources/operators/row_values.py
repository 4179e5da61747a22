"""Evaluate the values in a row of a PodTemplates file: pointers, constants and the forms that combine them."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from graphlib import CycleError, TopologicalSorter
from typing import Any, Final

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.objects.patches.json_patch import split_pointer
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.embedded_template import BadValueError
from kschedctl.sources.operators.templates import deep_merge, resource_name
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.untyped_data import mapping_at, value_at

_POINTER: Final = re.compile(r"(\$[a-z]*|(?=/))(/.*)?")
_PLACEHOLDER: Final = re.compile(r"\{([$/][^{}]*)\}")
_ROOTS: Final = ("", "$", "$entry", "$key", "$name", "$match", "$related", "$pod")
_FORMS: Final = {"$first": (), "$merge": (), "$each": ("value",), "$if": ("matches", "differs", "then", "else")}
"""The other keys that each form takes."""
_UNSET: Final = CustomField(None)


class RowScope(Struct, frozen=True):
    """What the pointers of a row refer to.

    Attributes:
        resource: The custom resource, which is `$`.
        entry: The part of it that plain pointers are relative to.
        variables: Values from elsewhere, such as `$pod`.
        read_paths: Collects the fields of the resource whose values were used.
        peeked_paths: Collects those that only chose a section or a branch.
        unset_paths: Collects the fields that were read, but are not set.
    """

    resource: CustomField
    entry: CustomField
    variables: Mapping[str, CustomField] = {}
    read_paths: set[FieldPath] = field(default_factory=set)
    peeked_paths: set[FieldPath] = field(default_factory=set)
    unset_paths: list[FieldPath] = field(default_factory=list)

    def read(self, expression: Any) -> CustomField:
        """Evaluate a value. Unset parts are left out, and a list or mapping of only such parts is unset.

        Raises:
            BadValueError: A field of the resource has the wrong type.
        """
        match expression:
            case str() if pointer := _POINTER.fullmatch(expression):
                return self._follow(pointer[1], pointer[2] or "")
            case str():
                return self._interpolate(expression)
            case {"$first": choices}:
                return next(filter(None, list(map(self.read, choices))), _UNSET)
            case {"$merge": parts}:
                return _merged(list(filter(None, map(self.read, parts))))
            case {"$each": collection, "value": value}:
                return self._list_of([scope.read(value) for scope in self.each(collection)])
            case {"$if": condition}:
                return self._choose(self.peek(condition), expression)
            case dict() if expression:
                values = {key: part.value for key, value in expression.items() if (part := self.read(value))}
                return CustomField(values or None, self.entry.path)
            case list() if expression:
                return self._list_of(list(map(self.read, expression)))
        return CustomField(expression, self.entry.path)

    def peek(self, expression: Any) -> CustomField:
        """Evaluate a value without counting its fields as read."""
        return replace(self, read_paths=self.peeked_paths, unset_paths=[]).read(expression)

    def with_variable(self, name: str, value: CustomField) -> RowScope:
        """Return a scope in which pointers can also start with `name`."""
        return replace(self, variables={**self.variables, name: value})

    def with_let(self, row: Mapping[str, Any]) -> RowScope:
        """Return a scope with a row's named values. Each can use the earlier ones."""
        scope = self
        for name, value in row.get("let", {}).items():
            scope = scope.with_variable(f"${name}", scope.read(value))
        return scope

    def entries_of(self, row: Mapping[str, Any]) -> list[RowScope]:
        """Return a scope for each part of the resource that a row's `at` and `each` select."""
        base = replace(self, entry=self.peek(row.get("at") or "$"))
        return list(base.each(row["each"] or "$entry")) if "each" in row else [base]

    def holds(self, condition: Any) -> bool:
        """Return whether a value is set and not false."""
        return _is_true(self.peek(condition))

    def each(self, expression: Any) -> Iterator[RowScope]:
        """Yield a scope for each entry of a list or mapping, or for each number below a count."""
        collection = self.peek(expression)
        entries: Mapping[Any, CustomField]
        if isinstance(collection.value, Mapping):
            entries = {key: collection[key] for key in collection.mapping()}
        elif isinstance(collection.value, int):
            entries = dict.fromkeys(range(collection.group_count()), self.entry)
        else:
            entries = dict(enumerate(collection.entries()))
        for key, entry in entries.items():
            yield replace(self, entry=entry, variables={"$key": CustomField(key), **self.variables})

    def _follow(self, root: str, pointer: str) -> CustomField:
        if root == "$name":
            return CustomField(resource_name(self.resource))
        own_roots = {"": self.entry, "$entry": self.entry, "$": self.resource}
        current = own_roots.get(root, self.variables.get(root, CustomField(None, (root,))))
        for token in split_pointer(pointer):
            current = _child(current, token)
        self.read_paths.add(current.path)
        if not current:
            self.unset_paths.append(current.path)
        return current

    def _interpolate(self, text: str) -> CustomField:
        fields = {pointer: self.read(pointer) for pointer in _PLACEHOLDER.findall(text)}
        for part in fields.values():
            if isinstance(part.value, Mapping | list):
                raise BadValueError(part.path, "a string or a number", part.value)
        if not all(fields.values()):
            return _UNSET
        return CustomField(_PLACEHOLDER.sub(lambda match: str(fields[match[1]].value), text), self.entry.path)

    def _choose(self, subject: CustomField, form: Mapping[str, Any]) -> CustomField:
        if "differs" in form:
            subject = CustomField(bool(subject) and subject.value != self.peek(form["differs"]).value)
        if "matches" not in form:
            return self.read(form.get("then", True) if _is_true(subject) else form.get("else"))
        for value in subject.value if isinstance(subject.value, list) else [subject.value]:
            if value is not None and (match := re.fullmatch(form["matches"], str(value))):
                scope = self.with_variable("$match", CustomField(match[match.lastindex or 0]))
                return scope.read(form.get("then", True))
        return self.read(form.get("else"))

    def _list_of(self, parts: list[CustomField]) -> CustomField:
        """Build a list. A part that is a list itself adds its entries."""
        values = []
        for part in filter(None, parts):
            values += part.value if isinstance(part.value, list) else [part.value]
        return CustomField(values or None, self.entry.path)


def value_problems(value: Any, path: FieldPath, roots: tuple[str, ...] = _ROOTS) -> Iterator[tuple[FieldPath, str]]:
    """Yield the path and description of each malformed pointer or form, at any depth."""
    if isinstance(value, str):
        for text in _pointers(value):
            if text.partition("/")[0] not in roots or re.search("~(?![01])", text):
                yield path, f"{text!r} is no JSON Pointer; start it with / or with {', '.join(roots[1:])}"
    elif isinstance(value, list):
        for index, entry in enumerate(value):
            yield from value_problems(entry, (*path, index), roots)
    elif isinstance(value, dict):
        roots += tuple(f"${name}" for name in mapping_at(value, "let"))
        if cycle := _cycle(mapping_at(value, "let")):
            yield (*path, "let"), f"{cycle[0]} depends on itself ({' -> '.join(cycle)}); use only earlier names"
        for key, entry in value.items():
            if key.startswith("$") and (problem := _form_problem(key, value)):
                yield (*path, key), problem
            if key != "matches":
                yield from value_problems(entry, (*path, key), roots)


def _pointers(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield from [value] if value.startswith(("$", "/")) else _PLACEHOLDER.findall(value)
    elif isinstance(value, list | dict):
        for part in value.values() if isinstance(value, dict) else value:
            yield from _pointers(part)


def _cycle(named_values: Mapping[str, Any]) -> list[str]:
    """Return names of a `let` that refer to each other. One that hides a built-in name may refer to that."""
    references = {
        f"${name}": [pointer.partition("/")[0] for pointer in _pointers(value)]
        for name, value in named_values.items()
        if f"${name}" not in _ROOTS
    }
    try:
        TopologicalSorter(references).prepare()
    except CycleError as error:
        return list(reversed(error.args[1]))
    return []


def _form_problem(name: str, form: Mapping[str, Any]) -> str:
    if name not in _FORMS:
        return f"unknown form; write one of {', '.join(_FORMS)}"
    if other_keys := sorted(form.keys() - {name, *_FORMS[name]}):
        return f"cannot be combined with {other_keys[0]}"
    if name in ("$first", "$merge") and not isinstance(form[name], list):
        return "expected a list"
    if name == "$each" and "value" not in form:
        return "requires value"
    try:
        re.compile(form.get("matches", ""))
    except (re.error, TypeError):
        return "matches must be a regular expression"
    return ""


def _is_true(subject: CustomField) -> bool:
    return bool(subject) and subject.value is not False and subject.value != []


def _child(parent: CustomField, token: str) -> CustomField:
    """Return a field of a mapping, or the list entry with that index or name."""
    if not isinstance(parent.value, list):
        return parent[token]
    for index, entry in enumerate(parent.entries()):
        if token in (str(index), value_at(entry.value, ("name",))):
            return entry
    return CustomField(None, (*parent.path, token))


def _merged(parts: list[CustomField]) -> CustomField:
    merged = _UNSET
    for part in parts:
        merged = CustomField(deep_merge(merged, part.mapping()), part.path)
    return merged
