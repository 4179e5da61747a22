"""Find the pointers of a user's rows that may be mistyped.

An optional field and a wrong pointer both find nothing. Only a field that no row reads suggests the second.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from msgspec.structs import replace

from kschedctl.objects.patches.json_patch import pointer
from kschedctl.objects.text.phrases import format_names
from kschedctl.sources.operators.custom_field import CustomField
from kschedctl.sources.operators.embedded_template import BadValueError
from kschedctl.sources.operators.row_pods import PLACEMENT_FIELDS, main_resources, written_template
from kschedctl.sources.operators.row_values import RowScope
from kschedctl.sources.parsing.line_map import FieldPath

_SELECTING_KEYS: Final = ("at", "each", "when")
_ENVELOPE: Final = ("apiVersion", "kind", "metadata", "status")
_SIZING_FIELD: Final = re.compile("replicas|instances|count|containers|resources|requests|limits|cpu|memory")

_Miss = tuple[str, FieldPath]
"""A key of a row, and a field that it looks for in vain."""


def row_gaps(definition: Mapping[str, Any], scope: RowScope) -> tuple[str, ...]:
    """Describe the pointers that find nothing and the fields that no row reads, if a resource has both."""
    scope = replace(scope, read_paths=set(), peeked_paths=set())
    values: list[_Miss] = []
    sections: list[_Miss] = []
    for row in definition["pods"]:
        with suppress(BadValueError):  # deriving the pods reports it
            sections += _missing_sections(row, scope)
            for entry in scope.entries_of(row):
                if is_switched_off(row, entry):
                    mark_as_read(row, entry)
                elif applies(row, entry):
                    mark_as_read(row, entry)
                    values += _missing_values(row, entry.with_let(row))
    scope.read([definition.get("ignored"), definition.get("unmodeled"), definition.get("affects")])
    parts = (scope.resource[key] for key in scope.resource.mapping() if key not in _ENVELOPE)
    unread = [path for part in parts for path in _unread_leaves(part, scope)]
    # Whole sections are often optional, so it takes more to doubt those.
    sizing = [path for path in unread if any(_SIZING_FIELD.fullmatch(str(token)) for token in path)]
    misses = dict.fromkeys(values + sections if sizing else values)
    if not (unread and misses):
        return ()
    missing = [f"{pointer(*path) or 'a value'} (for {key})" for key, path in misses]
    unread_pointers = [pointer(*path) for path in dict.fromkeys(sizing + unread)]
    return f"It does not have {format_names(missing)}.", f"No row reads {format_names(unread_pointers)}."


def applies(row: Mapping[str, Any], scope: RowScope) -> bool:
    """Return whether a row gives pods for the entry of a scope."""
    if not scope.entry:
        return False
    if "when" in row:
        return scope.holds(row["when"])
    return "container" in row or "resources" in row or bool(written_template(row, scope)["spec"])


def is_switched_off(row: Mapping[str, Any], scope: RowScope) -> bool:
    """Return whether `when` is false. If it is unset, it may be mistyped, or the operator's default may be true."""
    return scope.peek(row.get("when")).value is False


def mark_as_read(row: Mapping[str, Any], scope: RowScope) -> None:
    """Count the fields that a row names as read, without deriving its pods."""
    with suppress(BadValueError):  # the operator need not accept the values of an entry that is off
        scope = scope.with_let(row)
        written_template(row, scope)
        for key, expression in row.items():
            if key == "placement" and isinstance(expression, str):
                scope.read_paths.update(scope.peek(expression)[name].path for name in PLACEMENT_FIELDS)
            elif key not in _SELECTING_KEYS:
                scope.read(expression)


def _missing_sections(row: Mapping[str, Any], scope: RowScope) -> Iterator[_Miss]:
    yield from _misses("at", row.get("at"), scope)
    yield from _misses("each", row.get("each"), replace(scope, entry=scope.peek(row.get("at") or "$")))
    key = "when" if "when" in row else "template"
    for entry in scope.entries_of(row):
        if entry.entry and not applies(row, entry):
            yield from _misses(key, row.get(key), entry)


def _missing_values(row: Mapping[str, Any], scope: RowScope) -> Iterator[_Miss]:
    if scope.peek(row.get("replicas")).value == 0:
        return
    yield from _misses("replicas", row.get("replicas"), scope)
    if not main_resources(row, scope):
        yield from _misses("resources", row.get("resources"), scope)
        yield from _misses("template", row.get("template"), scope)
    volumes = {volume["name"].text() for volume in written_template(row, scope)["spec"]["volumes"].entries()}
    claims = scope.peek(row.get("volumeClaimTemplates")).entries()
    volumes.update(claim["metadata"]["name"].text("data") for claim in claims)
    for storage in row.get("storage", ()):
        entries = scope.peek([storage]).entries() or [CustomField(None)]
        if not all(entry["size"] or entry["name"].text("data") in volumes for entry in entries):
            yield from (("storage", path) for path in _unset_paths(storage.get("size", storage), scope))
    if not any(entry["size"] for entry in scope.peek(row.get("storage")).entries()):
        yield from _misses("volumeClaimTemplates", row.get("volumeClaimTemplates"), scope)


def _misses(key: str, expression: Any, scope: RowScope) -> list[_Miss]:
    return [] if scope.peek(expression) else [(key, path) for path in _unset_paths(expression, scope)]


def _unset_paths(expression: Any, scope: RowScope) -> list[FieldPath]:
    """Return where a value looks in vain. A branch that is not taken looks nowhere, and `$pod` is a default."""
    probe = replace(scope, read_paths=set(), unset_paths=[])
    probe.read(expression)
    return [] if any(path[:1] == ("$pod",) for path in probe.unset_paths) else probe.unset_paths


def _unread_leaves(field: CustomField, scope: RowScope) -> Iterator[FieldPath]:
    if field.path in scope.read_paths:
        return
    if isinstance(field.value, Mapping):
        for key in field.mapping():
            yield from _unread_leaves(field[key], scope)
    elif isinstance(field.value, list):
        for entry in field.entries():
            yield from _unread_leaves(entry, scope)
    elif field.path not in scope.peeked_paths:
        yield field.path
