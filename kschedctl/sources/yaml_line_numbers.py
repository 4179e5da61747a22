"""Line numbers of the fields in a YAML document."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

from yaml.events import (
    AliasEvent,
    DocumentStartEvent,
    MappingEndEvent,
    MappingStartEvent,
    SequenceEndEvent,
    SequenceStartEvent,
)

from kschedctl.sources.line_map import LineMap
from kschedctl.sources.yaml import events
from kschedctl.sources.yaml_builder import event_key


def yaml_line_map(text: bytes, first_line: int = 1, number: int = 0) -> LineMap:
    """Return the line numbers of document `number` in a YAML stream that has already parsed without errors."""
    stream = events(text)
    for _ in range(number + 1):
        next(event for event in stream if isinstance(event, DocumentStartEvent))
    return _YamlLines(stream, first_line).node(next(stream), None)


class _YamlLines:
    """Reads one document's line numbers from its events. The nesting depth has already been checked."""

    def __init__(self, stream: Iterable[Any], first_line: int) -> None:
        self._stream = iter(stream)
        self._first_line = first_line
        self._anchors: dict[str | None, LineMap] = {}

    def node(self, event: Any, key_line: int | None) -> LineMap:
        """Read the node that starts with this event."""
        line = self._line(event) if key_line is None else key_line
        if isinstance(event, AliasEvent):
            return LineMap(line, self._anchors[event.anchor].children)
        node = LineMap(line)
        if event.anchor is not None:
            self._anchors[event.anchor] = node
        if isinstance(event, MappingStartEvent):
            self._entries(node)
        elif isinstance(event, SequenceStartEvent):
            self._items(node)
        return node

    def _entries(self, node: LineMap) -> None:
        while not isinstance(event := next(self._stream), MappingEndEvent):
            value = self.node(next(self._stream), self._line(event))
            if event.anchor is not None:
                self._anchors.setdefault(event.anchor, LineMap(self._line(event)))
            if isinstance(event, AliasEvent):
                continue  # an alias used as a key: its entry gets the mapping's line
            if event.implicit[0] and event.value == "<<":
                _merge(node, value)
            else:
                node.put(event_key(event), value)

    def _items(self, node: LineMap) -> None:
        while not isinstance(event := next(self._stream), SequenceEndEvent):
            node.put(None, self.node(event, None))

    def _line(self, event: Any) -> int:
        return self._first_line + int(event.start_mark.line)


def _merge(node: LineMap, value: LineMap) -> None:
    children = value.children
    sources = reversed(children.values()) if 0 in children else (value,)  # one mapping or a list of them
    for source in sources:
        node.children.update(source.children)
