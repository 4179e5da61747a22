"""Read and write a file of changes, such as a saved fix."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from msgspec import Struct
from msgspec.structs import replace

from kschedctl.errors import InputError, KschedError, Place, UsageError
from kschedctl.sources.parsing.document import EMPTY_INPUT_MESSAGE, Document, load_documents, raise_all
from kschedctl.sources.parsing.schema_messages import SchemaMessages, violations
from kschedctl.sources.parsing.schema_validation import schema_errors
from kschedctl.whatif.changes.change_context import ChangeContext
from kschedctl.whatif.changes.change_entries import describe_entry, parse_entry
from kschedctl.whatif.changes.changes import Change
from kschedctl.whatif.changes.immutable_patches import with_recreation
from kschedctl.whatif.changes.object_changes import JsonPatch
from kschedctl.whatif.scenarios.scenario import scenario_schema

_HEADER: Final = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "Changes"}
_HEADER_HINT: Final = (
    "Write a list of changes, or put it under changes with apiVersion: kschedctl.dev/v1alpha1 and kind: Changes."
)


class ChangesFile(Struct, frozen=True):
    """The changes of one document, and how a report describes its entries."""

    changes: list[Change]
    texts: list[str]


def load_changes(path: str, context: ChangeContext) -> list[ChangesFile]:
    """Read `Changes` documents, or only their lists. Paths in them are relative to the file.

    Raises:
        InputError: The file has one problem.
        InputErrors: It has several.
    """
    documents = list(change_documents(path))
    if not documents:
        raise InputError(EMPTY_INPUT_MESSAGE, place=Place(file=path))
    return [_parse_document(document, replace(context, directory=Path(path).parent)) for document in documents]


class _ArrayItem(Document):
    """A document within an array, which is how one JSON value holds several."""

    index: int

    def place(self, *path: str | int) -> Place:
        return self.position.place((self.index, *path))


def change_documents(path: str) -> Iterator[Document]:
    """Yield the documents of a file of changes, including those of an array."""
    for document in load_documents(path):
        items = document.data if isinstance(document.data, list) else []
        if any(isinstance(item, dict) and item.get("kind") == _HEADER["kind"] for item in items):
            yield from (_ArrayItem(item, document.position, index) for index, item in enumerate(items))
        else:
            yield document


def _parse_document(document: Document, context: ChangeContext) -> ChangesFile:
    schema = _schema()
    if isinstance(document.data, list):
        entries = document.data
        prefix = list[str]()
        schema = schema["properties"]["changes"] | {"$defs": schema["$defs"]}
        problems = (
            problem for error in violations(schema, entries) for problem in SchemaMessages(schema).problems(error)
        )
        raise_all([InputError(message, place=document.place(*field)) for field, message in problems])
    else:
        raise_all(list(schema_errors(document, _HEADER["kind"], schema, _HEADER_HINT)))
        entries = document.data["changes"]
        prefix = ["changes"]
    loaded = ChangesFile([], [])
    errors: list[KschedError] = []
    for index, entry in enumerate(entries):
        ((kind, argument),) = entry.items()
        place = document.place(*prefix, index, kind)
        try:
            changes = parse_entry(kind, argument, context)
        except UsageError as error:
            errors.append(InputError(error.message, place=place, hint=error.hint))
            continue
        if kind == "json-patch" and "description" in document.data and "recreate" not in argument:
            changes = [_as_saved_fix(change, argument["object"]) for change in changes]
        loaded.changes.extend(change.defined_at(place) for change in changes)
        recreates = any(isinstance(change, JsonPatch) and change.recreate for change in changes)
        loaded.texts.append(describe_entry(kind, argument, context) + (" (recreated)" if recreates else ""))
    raise_all(errors)
    return loaded


def _as_saved_fix(change: Change, reference: str) -> Change:
    """0.7.0 saved a fix with a description and a capitalized kind, and did not say that it recreates the object."""
    is_saved = any(part[:1].isupper() for part in reference.split("/"))
    return with_recreation(change) if is_saved and isinstance(change, JsonPatch) else change


def _schema() -> dict[str, Any]:
    scenario = scenario_schema()
    properties = {key: {"const": value} for key, value in _HEADER.items()}
    properties |= {key: scenario["properties"][key] for key in ("description", "changes")}
    return {
        "type": "object",
        "properties": properties,
        "required": [*_HEADER, "changes"],
        "additionalProperties": False,
        "$defs": scenario["$defs"],
    }


def changes_document(description: str, entries: Iterable[Mapping[str, Any]]) -> dict[str, Any]:
    """Return the content of a file that `load_changes` reads."""
    return {**_HEADER, "description": description, "changes": list(entries)}
