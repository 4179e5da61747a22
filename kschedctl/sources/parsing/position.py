"""Locate documents and fields lazily, by rereading the input."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property
from typing import TYPE_CHECKING

from msgspec import Struct

from kschedctl.errors import Place
from kschedctl.sources.files.content import Input, paused_gc
from kschedctl.sources.parsing.json import JsonText, count_lines
from kschedctl.sources.parsing.json_line_numbers import json_line_map
from kschedctl.sources.parsing.line_map import FieldPath, LineMap, RepeatedKey, path_text

if TYPE_CHECKING:
    from kschedctl.sources.parsing.yaml_builder import ListLayout, YamlDocument


class SourceText(Struct, frozen=True):
    """The text that holds a document, which is the one at `document_index` if there are several."""

    text: bytes
    first_line: int
    document_index: int = 0
    is_json: bool = False


class DocumentPosition(Struct):
    """A document's location, from which its fields can be located."""

    file: str
    number: int | None
    """The 1-based document number, or None if the file has only one document."""
    line_of: Callable[[FieldPath], int | None]
    template: str | None = None
    """The Helm template named in the document's `# Source:` comment."""
    repeated_keys: tuple[RepeatedKey, ...] = ()
    """The keys of which only the last value was read."""

    def place(self, path: FieldPath = (), *, find_line: bool = True) -> Place:
        """Return the source location of a field, or of the document itself."""
        line = self.line_of(path) if find_line else None
        return Place(self.file, self.number, line, path_text(path) or None, self.template)

    def place_of_object(self, path: FieldPath) -> Place:
        """Locate an object or field by line only, without the field path."""
        return Place(self.file, self.number, self.line_of(path), template=self.template)

    def read_text(self) -> SourceText | None:
        """Return the document as it is written, or None if that is no longer known."""
        lines = self.line_of
        return lines.read_text() if isinstance(lines, LazyYamlLines | LazyListLines | LazyJsonLines) else None

    def at_line(self, line: int) -> Place:
        """Return the source location of a line in the file."""
        return Place(self.file, self.number, line, template=self.template)


class LazyYamlLines:
    """The line numbers of a YAML document, computed on first use."""

    def __init__(self, document: YamlDocument) -> None:
        self._text = document.text
        self._first_line = document.first_line
        self._document_number = document.number
        self._start_line = document.line

    def __call__(self, path: FieldPath) -> int:
        """Return the line of a field."""
        return self._line_map.line_of(path) if path else self._start_line

    def read_text(self) -> SourceText:
        """Return the text of the document."""
        return SourceText(self._text, self._first_line, self._document_number)

    @cached_property
    def _line_map(self) -> LineMap:
        from kschedctl.sources.parsing.yaml_line_numbers import yaml_line_map

        with paused_gc():
            return yaml_line_map(self._text, self._first_line, self._document_number)


class LazyListLines:
    """The lines of a YAML List that was read item by item. A lookup parses only the item that it needs."""

    def __init__(self, source: Input, document: YamlDocument, layout: ListLayout) -> None:
        self._source = source
        self._layout = layout
        self._first_line = document.first_line
        self._start_line = document.line
        self._last_item_line_map: tuple[int, LineMap] | None = None  # an item's problems are looked up consecutively

    def __call__(self, path: FieldPath) -> int | None:
        """Return the line of a field, or None if the input has changed since it was read."""
        offsets = self._layout.item_offsets
        lines = self._layout.item_lines
        match path:
            case ():
                return self._start_line
            case ("items", int(index)) if index + 1 < len(offsets):
                return lines[index]
            case ("items", int(index), *path_in_item) if index + 1 < len(offsets):
                return self._line_in(offsets[index], offsets[index + 1], lines[index], (0, *path_in_item))
            case _:
                return self._line_in(self._layout.start, self._layout.end, self._first_line, path)

    def read_text(self) -> SourceText | None:
        """Return the text of the List, or None if the input has changed since it was read."""
        return None if self._text is None else SourceText(self._text, self._first_line)

    def _line_in(self, start_offset: int, end_offset: int, first_line: int, path: FieldPath) -> int | None:
        from kschedctl.sources.parsing.yaml_line_numbers import yaml_line_map

        if self._text is None:
            return None
        if self._last_item_line_map is None or self._last_item_line_map[0] != start_offset:
            list_start = self._layout.start
            with paused_gc():
                text = self._text[start_offset - list_start : end_offset - list_start]
                self._last_item_line_map = start_offset, yaml_line_map(text, first_line)
        return self._last_item_line_map[1].line_of(path)

    @cached_property
    def _text(self) -> bytes | None:
        content = self._source.read_again()
        return None if content is None else bytes(content[self._layout.start : self._layout.end])


class LazyJsonLines:
    """The line numbers of a JSON document, computed on first use.

    The text is kept until `release`. After that, it is reread from the input if the input is unchanged.
    """

    def __init__(self, source: Input, text: JsonText) -> None:
        self._source = source
        self._byte_range = (text.start, text.end)
        self._cached_text: JsonText | None = text
        self._last_item: tuple[int, LineMap] | None = None  # an item's problems are looked up consecutively

    def __call__(self, path: FieldPath) -> int | None:
        """Return the line of a field, or None if the input has changed since it was read."""
        match path:
            case ():
                return self._first_line
            case ("items", int(item_index)) if item_index < len(self._item_lines):
                return self._item_lines[item_index]
            case ("items", int(item_index), *path_in_item) if item_index < len(self._item_lines):
                return self._item_line_map(item_index).line_of(path_in_item)
            case _:
                return self._line_map.line_of(path) if self._line_map else None

    def read_text(self) -> SourceText | None:
        """Return the text of the document, or None if the input has changed since it was read."""
        text = self._text()
        return SourceText(bytes(text.view), text.first_line, is_json=True) if text else None

    def release(self) -> None:
        """Drop the text so that a large file does not stay in memory."""
        self._cached_text = None

    def _text(self) -> JsonText | None:
        if self._cached_text is not None:
            return self._cached_text
        content = self._source.read_again()
        return None if content is None else JsonText(content, *self._byte_range)

    @cached_property
    def _first_line(self) -> int | None:
        text = self._text()
        return text.first_line if text else None

    @cached_property
    def _item_lines(self) -> list[int]:
        text = self._text()
        if text is None:
            return []
        line = 1
        position = 0
        item_line_numbers = []
        for item_start, _ in self._item_spans:
            line += count_lines(text.buffer, position, item_start)
            item_line_numbers.append(line)
            position = item_start
        return item_line_numbers

    @cached_property
    def _item_spans(self) -> list[tuple[int, int]]:
        text = self._text()
        with paused_gc():
            return text.item_spans() if text else []

    @cached_property
    def _line_map(self) -> LineMap | None:
        text = self._text()
        return json_line_map(bytes(text.view), text.first_line) if text else None

    def _item_line_map(self, item_index: int) -> LineMap:
        if self._last_item is None or self._last_item[0] != item_index:
            text = self._text()
            item_start, end_offset = self._item_spans[item_index]
            item_bytes = bytes(text.buffer[item_start:end_offset]) if text else b"{}"
            self._last_item = (item_index, json_line_map(item_bytes, self._item_lines[item_index]))
        return self._last_item[1]
