"""The comments in which `render` records the line of a Helm values file that sets a rendered field."""

from __future__ import annotations

import json
import re
from contextlib import suppress
from typing import Annotated, Final

import msgspec
from msgspec import Meta, Struct

from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.provenance import ManifestDocument

_PREFIX: Final = "# Changed value: "


class ValueOrigin(Struct, frozen=True):
    """A value that a pull request changes, and that a chart copies into a field.

    Attributes:
        field: The path of that field in the rendered object.
        file: The values file, relative to the root of the repository.
        line: The line of the value.
        key: The path of the value in that file.
        uses: How many rendered fields it sets in all.
    """

    field: Annotated[FieldPath, Meta(min_length=1)]
    file: str
    line: int
    key: Annotated[FieldPath, Meta(min_length=1)]
    uses: int

    @property
    def comment(self) -> str:
        """Its line in the rendered document. JSON escapes whatever could end a comment."""
        return f"{_PREFIX}{json.dumps(msgspec.to_builtins(self))}\n"


def value_origins(document: ManifestDocument) -> list[ValueOrigin]:
    """Return the origins that a rendered document records."""
    source = document.position.read_text() if document.position.template else None
    origins = []
    for text in re.findall(f"(?m)^{_PREFIX}(.*)", source.text.decode(errors="replace")) if source else ():
        with suppress(msgspec.DecodeError):  # it is only a comment
            origins.append(msgspec.json.decode(text, type=ValueOrigin))
    return origins
