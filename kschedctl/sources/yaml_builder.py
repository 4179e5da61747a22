"""Construction of JSON-like data from the events of PyYAML's C parser, with Go's semantics.

PyYAML's own constructors take three times as long and read YAML 1.1 as Python does. Positions are not kept: they
are recomputed by `yaml_line_map` when an error needs one.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable
from typing import Any

from msgspec import Struct, field
from yaml.events import (
    AliasEvent,
    MappingEndEvent,
    MappingStartEvent,
    ScalarEvent,
    SequenceEndEvent,
    SequenceStartEvent,
)

from kschedctl.sources.yaml_scalars import (
    STRING_TAG,
    JsonScalar,
    ScalarCache,
    key_text,
    resolve,
    resolve_tagged,
)

MAX_DEPTH = 256
"""The maximum nesting depth. Real manifests stay below 100."""

MAX_ALIASED_NODES = 1_000_000
"""The most nodes that a document's aliases may expand to."""

TOO_DEEP_MESSAGE = f"nested more than {MAX_DEPTH} levels deep"
"""The error message for exceeding `MAX_DEPTH`."""


_HELM_SOURCE_COMMENT = re.compile(rb"(?:[ \t]*+(?:#(?! Source: )[^\n]*+)?\r?\n)*+# Source: ([^\r\n]+)")
"""Matches Helm's `# Source:` comment."""


class YamlProblem(Struct, frozen=True):
    """A YAML syntax error."""

    line: int
    """The 1-based line number in the file."""
    message: str
    hint: str | None = None


class ListLayout(Struct):
    """The location of a List and its items in a file. Both lists have a last entry for the end of the items."""

    start: int
    end: int
    item_offsets: list[int]
    item_lines: list[int]


class YamlDocument(Struct):
    """One document of a YAML text."""

    text: bytes
    """The part of the file that holds the document."""
    first_line: int
    """The 1-based line of the file at which `text` starts."""
    line: int
    """Line of the file at which the content starts."""
    number: int = 0
    """The 0-based index of this document within `text`."""
    data: Any = None
    problems: list[YamlProblem] = field(default_factory=list)
    """The problems found. If there are any, `data` must not be used."""
    layout: ListLayout | None = None
    """Set instead of `text` for a List that was read item by item."""

    @property
    def template(self) -> str | None:
        """The Helm template named in the `# Source:` comment, if any."""
        match = _HELM_SOURCE_COMMENT.match(self.text)
        return None if match is None else match[1].decode(errors="replace")


class _MergeKey(str):
    """The plain key `<<`; a quoted one is an ordinary key."""

    __slots__ = ()


_MERGE = _MergeKey("<<")


class FatalYamlError(Exception):
    """The document cannot be read any further."""

    def __init__(self, line: int, message: str) -> None:
        super().__init__(message)
        self.line = line
        self.message = message


class ScalarCaches:
    """Caches of resolved scalars for one input."""

    def __init__(self) -> None:
        self.values: ScalarCache[JsonScalar] = ScalarCache(finite_value)
        self.keys: ScalarCache[str] = ScalarCache(key_text)
        self.keys[_MERGE] = _MERGE


def finite_value(text: str) -> JsonScalar:
    """Return the value of a plain scalar, or raise ValueError for NaN and infinity."""
    value = resolve(text)
    if isinstance(value, float) and not math.isfinite(value):
        raise ValueError(
            f"{text} is not a valid number in Kubernetes; put quotes around it to make it a string"
        )
    return value


class _MergedKeys(Struct):
    """The keys that a mapping has only from a merge, and that may still be overridden."""

    container: dict[str, Any]
    """The mapping, referenced so that its `id()` is not reused."""
    keys: set[str] = field(default_factory=set)


class YamlBuilder:
    """Builds the data of one document from its events."""

    def __init__(self, get_event: Callable[[], Any], memo: ScalarCaches, document: YamlDocument) -> None:
        self._get_event = get_event
        self._memo = memo
        self._document = document
        self._anchors: dict[str, tuple[Any, int]] = {}  # each anchor's value and YAML node count
        self._open_anchors: set[str] = set()
        self._merged: dict[int, _MergedKeys] = {}  # by the id of the mapping
        self._aliased_nodes = 0

    def build(self) -> Any:
        """Return the data of the document.

        One loop with its own stack, because a call per event would cost more than the parser. `key` is the
        pending key of the innermost mapping, None where a key is due, `_ITEM` in a sequence. What is rare is
        in methods.

        Raises:
            Refused: the document cannot be read.
            YAMLError: the YAML is invalid.
        """
        get_event, values, keys = self._get_event, self._memo.values, self._memo.keys
        container: Any = []
        key: Any = _ITEM
        anchor: str | None = None  # the innermost container's anchor
        nodes = start = 0  # YAML nodes read so far, and before the innermost container
        stack: list[tuple[Any, Any, str | None, int]] = []
        event = None
        try:
            while True:
                event = get_event()
                kind = event.__class__
                nodes += 1
                if kind is ScalarEvent:
                    if key is None:
                        key = keys[event.value] if event.implicit[0] else _quoted_key(event)
                        if event.anchor is not None:
                            self._anchors[event.anchor] = (key, 1)
                        if key in container:
                            self._on_duplicate_key(container, key, event)
                        continue
                    value = values[event.value] if event.implicit[0] else _quoted_value(event)
                    if event.anchor is not None:
                        self._anchors[event.anchor] = (value, 1)
                elif kind is MappingStartEvent or kind is SequenceStartEvent:
                    self._check_start(event, key, len(stack))
                    stack.append((container, key, anchor, start))
                    container, key = ({}, None) if kind is MappingStartEvent else ([], _ITEM)
                    anchor, start = event.anchor, nodes
                    continue
                elif kind is MappingEndEvent or kind is SequenceEndEvent:
                    value = container
                    if anchor is not None:
                        self._close_anchor(anchor, value, nodes - start)
                    container, key, anchor, start = stack.pop()
                elif kind is AliasEvent:
                    value, size = self._alias(event)
                    nodes += size - 1
                    if key is None:
                        key = _alias_key(value)
                        if key in container:
                            self._on_duplicate_key(container, key, event)
                        continue
                else:  # the end of the document
                    return container[0]
                if key is _ITEM:
                    container.append(value)
                elif key is _MERGE:
                    self._merge(container, value)
                    key = None
                else:
                    container[key] = value
                    key = None
        except ValueError as error:
            raise FatalYamlError(self._line(event), str(error)) from None

    def _line(self, event: Any) -> int:
        return self._document.first_line + int(event.start_mark.line)

    def _on_duplicate_key(self, container: dict[str, Any], key: str, event: Any) -> None:
        """Report a duplicate key, unless it overrides a value that came from a merge."""
        merged = self._merged.get(id(container))
        if merged is not None and key in merged.keys:
            merged.keys.discard(key)
        else:
            hint = "Separate objects with a line that contains only ---." if key == "apiVersion" else None
            problem = YamlProblem(self._line(event), f'the key "{key}" is given twice in one mapping', hint)
            self._document.problems.append(problem)

    def _check_start(self, event: Any, key: Any, depth: int) -> None:
        if key is None:
            raise ValueError("a mapping or a list cannot be a key")
        if depth >= MAX_DEPTH:
            raise ValueError(TOO_DEEP_MESSAGE)
        if event.anchor is not None:
            self._open_anchors.add(event.anchor)

    def _close_anchor(self, anchor: str, value: Any, nodes: int) -> None:
        self._anchors[anchor] = (value, nodes)
        self._open_anchors.discard(anchor)

    def _alias(self, event: Any) -> tuple[Any, int]:
        """Return an alias's value and its YAML node count with all nested aliases expanded."""
        if event.anchor in self._open_anchors:
            raise ValueError(f"the anchor &{event.anchor} contains itself")
        if event.anchor not in self._anchors:
            raise ValueError(f"*{event.anchor} refers to an anchor that is not defined before it")
        value, size = self._anchors[event.anchor]
        self._aliased_nodes += size
        if self._aliased_nodes > MAX_ALIASED_NODES:
            raise ValueError(f"aliases expand to more than {MAX_ALIASED_NODES} values")
        return value, size

    def _merge(self, container: dict[str, Any], value: Any) -> None:
        """Merge a mapping or a list of mappings. In a list, earlier mappings take precedence.

        As in go-yaml v2, the merge applies at its position: it overrides keys before it and is
        overridden by keys after it.
        """
        sources = value if isinstance(value, list) else [value]
        merged = self._merged.setdefault(id(container), _MergedKeys(container))
        for source in reversed(sources):
            if not isinstance(source, dict):
                raise ValueError("a merge key << takes a mapping or a list of mappings")
            container.update(source)
            merged.keys.update(source)


_ITEM: Any = object()
"""The placeholder key for items in a sequence."""


def event_key(event: Any) -> str:
    """Convert a scalar event to a JSON key."""
    return key_text(event.value) if event.implicit[0] else _quoted_key(event)


def _quoted_value(event: Any) -> JsonScalar:
    """Return the value of a quoted or tagged scalar."""
    if event.implicit[1]:
        return str(event.value)
    return resolve_tagged(event.value, event.tag)


def _quoted_key(event: Any) -> str:
    return str(event.value) if event.implicit[1] or event.tag == STRING_TAG else key_text(event.value)


def _alias_key(value: Any) -> str:
    if isinstance(value, str):
        return value
    if value is None or isinstance(value, dict | list):
        raise ValueError("an alias used as a key must refer to a string")
    return key_text(str(value).lower())
