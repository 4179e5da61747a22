"""What the metadata of Lists says about an input: paging, and the header of a converted snapshot."""

from __future__ import annotations

from typing import Any

import msgspec
from msgspec import Struct, field

from kschedctl.errors import printable_path
from kschedctl.sources.parsing.typed_decoding import FieldMismatch, SchemaMismatchError
from kschedctl.sources.snapshots.completeness import ListPage
from kschedctl.sources.snapshots.snapshot import LIST_HEADER_KEY, Header


class ListRecords(Struct):
    """The Lists read so far."""

    pages: list[ListPage] = field(default_factory=list)
    headers: list[Header] = field(default_factory=list)
    reduced_count: int = 0
    """How many were converted from a snapshot."""
    latest_header: Header | None = None

    def add(self, file: str, kind: str, item_count: int, metadata: Any) -> list[FieldMismatch]:
        """Record a List, given its metadata as generic data or raw JSON, and return the problems in it."""
        if isinstance(metadata, msgspec.Raw):
            try:
                metadata = msgspec.json.decode(metadata)
            except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
                return [FieldMismatch((), f"invalid JSON: {error}")]
        fields = metadata if isinstance(metadata, dict) else {}
        resource_version, continue_token = (str(fields.get(key) or "") for key in ("resourceVersion", "continue"))
        continue_token = "" if continue_token == "null" else continue_token  # in every list of a Rancher bundle
        remaining = fields.get("remainingItemCount")
        remaining = remaining if isinstance(remaining, int) else 0
        self.pages.append(
            ListPage(printable_path(file), kind, item_count, resource_version, continue_token, remaining)
        )
        if LIST_HEADER_KEY in fields:
            from kschedctl.sources.snapshots.reader import read_header

            try:
                header = read_header(fields[LIST_HEADER_KEY])
            except SchemaMismatchError as error:
                return [
                    FieldMismatch((LIST_HEADER_KEY, *mismatch.path), mismatch.message) for mismatch in error.mismatches
                ]
            self.reduced_count += 1
            self.latest_header = header
            if header not in self.headers:  # each file of a converted directory repeats it
                self.headers.append(header)
        return []
