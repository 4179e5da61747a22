"""Find out how the fields of a manifest are written: their lines, syntax and quotes."""

from __future__ import annotations

from collections import Counter
from enum import Enum, auto
from functools import lru_cache
from itertools import islice
from typing import Any, Final

import yaml
from msgspec import Struct

from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.position import SourceText
from kschedctl.sources.parsing.provenance import ManifestDocument

_MAX_TEXT_BYTES: Final = 2**20
"""Parsing more for the sake of its style would delay the report."""
_MAX_LINE_LENGTH: Final = 120


class Syntax(Enum):
    """How the entries of a mapping or list are written."""

    BLOCK = auto()
    FLOW = auto()
    JSON = auto()


class FieldLayout(Struct, frozen=True):
    """How one field is written.

    Attributes:
        line: The line of its key, or of its nearest parent that the file has.
        syntax: That of its value.
        last_line: The line on which its value ends, if that is known.
        quote: The quotation mark of a scalar value, if it has one.
        is_easy_to_find: Whether its line is short and has its key only once.
        is_shared: Whether a YAML anchor gives other fields the same value.
    """

    line: int | None
    syntax: Syntax
    last_line: int | None = None
    quote: str | None = None
    is_easy_to_find: bool = False
    is_shared: bool = False


class ManifestLayout:
    """The layout of one manifest. If its text is no longer available, only lines are known."""

    def __init__(self, document: ManifestDocument) -> None:
        self._document = document
        self._source = document.position.read_text()
        self._root = _syntax_tree(self._source) if self._source else None
        self._use_counts = _use_counts(self._root)

    def field(self, path: FieldPath) -> FieldLayout:
        """Return the layout of a field of the object."""
        source = self._source
        path = (*self._document.path, *path)
        line = self._document.position.line_of(path)
        syntax = Syntax.JSON if source and source.is_json else Syntax.BLOCK
        node = self._root
        is_shared = False
        for key in path:
            if syntax is Syntax.BLOCK and getattr(node, "flow_style", False):
                syntax = _flow_syntax(node)
            node, is_merged = _child(node, key)
            is_shared = is_shared or is_merged or self._use_counts[id(node)] > 1
        if node is None or source is None or line is None:
            return FieldLayout(line, syntax)
        if syntax is Syntax.BLOCK and getattr(node, "flow_style", False):
            syntax = _flow_syntax(node)
        line_text = b"".join(source.text.splitlines()[line - source.first_line :][:1])
        is_repeated = any(isinstance(key, str) and line_text.count(key.encode()) > 1 for key in path[-1:])
        return FieldLayout(
            line,
            syntax,
            last_line=max(line, source.first_line + _last_line(node)),
            quote=getattr(node, "style", None),
            is_easy_to_find=len(line_text) <= _MAX_LINE_LENGTH and not is_repeated,
            is_shared=is_shared,
        )


@lru_cache(maxsize=1)  # the items of a List share one text
def _syntax_tree(source: SourceText) -> Any:
    if len(source.text) > _MAX_TEXT_BYTES:
        return None
    loader = yaml.CSafeLoader if yaml.__with_libyaml__ else yaml.SafeLoader
    try:
        return next(islice(yaml.compose_all(source.text, loader), source.document_index, None), None)
    except yaml.YAMLError:  # valid input that PyYAML refuses, such as a surrogate pair or an anchor defined twice
        return None


def _flow_syntax(node: Any) -> Syntax:
    """Recognize JSON between the separators of a YAML stream by its quoted keys."""
    is_json = isinstance(node, yaml.MappingNode) and node.value and all(key.style == '"' for key, _ in node.value)
    return Syntax.JSON if is_json else Syntax.FLOW


def _child(node: Any, key: str | int) -> tuple[Any, bool]:
    """Return the value of an entry or None, and whether a `<<` key supplies it."""
    if isinstance(node, yaml.SequenceNode) and isinstance(key, int) and key < len(node.value):
        return node.value[key], False
    if not isinstance(node, yaml.MappingNode):
        return None, False
    entries = {name.value: value for name, value in node.value}
    if key in entries or "<<" not in entries:
        return entries.get(key), False
    merged = entries["<<"]
    mappings = merged.value if isinstance(merged, yaml.SequenceNode) else [merged]
    return next(filter(None, (_child(mapping, key)[0] for mapping in mappings)), None), True


def _children(node: Any) -> list[Any]:
    if isinstance(node, yaml.MappingNode):
        return [value for _, value in node.value]
    return list(node.value) if isinstance(node, yaml.SequenceNode) else []


def _use_counts(root: Any) -> Counter[int]:
    """Count the places that have each node, by its `id()`. An alias is the node of its anchor."""
    counts = Counter[int]()
    unvisited = [root]
    while unvisited:
        node = unvisited.pop()
        counts[id(node)] += 1
        if counts[id(node)] == 1:
            unvisited += _children(node)
    return counts


def _last_line(node: Any) -> int:
    """Return the zero-based last line of a value. The end mark of a block is already on the next entry."""
    while (children := _children(node)) and not node.flow_style:
        node = children[-1]
    return int(node.end_mark.line) - int(node.end_mark.column == 0)
