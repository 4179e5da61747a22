"""Validate kschedctl's own file formats against their packaged JSON Schemas."""

from __future__ import annotations

import json
from collections.abc import Iterator
from importlib.resources import files
from typing import Any

from kschedctl.errors import InputError
from kschedctl.sources.parsing.document import Document
from kschedctl.sources.parsing.schema_messages import Schema, SchemaMessages, violations


def packaged_schema(package: str, name: str) -> dict[str, Any]:
    """Load a JSON Schema that is bundled with a package."""
    schema: dict[str, Any] = json.loads(files(package).joinpath(name).read_text("utf-8"))
    return schema


def document_kind(document: Document) -> str | None:
    """Return a document's `kind`, or None if it has none."""
    kind = document.data.get("kind") if isinstance(document.data, dict) else None
    return kind if kind is None else str(kind)


def schema_errors(document: Document, kind: str, schema: Schema, hint: str) -> Iterator[InputError]:
    """Yield a document's schema violations, or one error with `hint` if it has the wrong kind."""
    actual_kind = document_kind(document)
    if actual_kind != kind:
        kind_mismatch_text = f"got kind {actual_kind}" if actual_kind else "but kind is missing"
        article = "" if kind.endswith("s") else "a "
        yield InputError(f"expected {article}{kind}, {kind_mismatch_text}", place=document.place(), hint=hint)
        return
    schema_messages = SchemaMessages(schema)
    for violation in violations(schema, document.data):
        for path, message in schema_messages.problems(violation):
            yield InputError(message, place=document.place(*path))
