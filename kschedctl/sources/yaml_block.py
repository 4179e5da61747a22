"""Read one List item in the block style that kubectl prints, line by line.

Most lines of a cluster repeat, so each distinct line is parsed once, and a replica is read as its differences from
the previous item. Scalars with escapes, non-ASCII text or several lines go to libyaml. This reader reports no
errors: it raises `UnsupportedYaml` for anything unusual.

A line's depth is the column of its key, or one more than the column of its dash. kubectl indents mappings by two
and does not indent lists, so mappings have even depths and lists have odd ones.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache
from itertools import compress, count, islice
from operator import length_hint, ne
from typing import Any, Final

from kschedctl.sources.yaml import read_yaml
from kschedctl.sources.yaml_builder import MAX_DEPTH, finite_value
from kschedctl.sources.yaml_scalars import key_text

_SCALAR: Final = r"""(?:
    (?: [\w/.$(+] | -(?=[!-~]) ) [!-9;-~]*+ (?: (?: :(?=[!-~]) | [ ]++(?=[!"$-9;-~]) ) [!-9;-~]*+ )*+
    | "[ !\#-\[\]-~]*+"
    | '[ -&(-~]*+'
)"""
"""A plain or quoted scalar of printable ASCII characters, without escapes."""
_KEY: Final = re.compile(rf"((?:[ ][ ])*+) (-[ ])? (?: ({_SCALAR}) : )?", re.ASCII | re.VERBOSE)
_VALUE: Final = re.compile(_SCALAR, re.ASCII | re.VERBOSE)
_STRING: Final = re.compile(r"(?:[a-zA-Z/][!-~]{4}|[0-9a-f]{8}-[0-9a-f]{4}-)[!-~]++(?<!:)")
"""Most unique values: uids, and words that are too long to be a boolean or null."""
_NOT_SCALAR_STARTS: Final = " \t&*!{[#?:"
_MAX_KEY_LENGTH: Final = 1_000  # libyaml rejects keys of over 1,024 characters
_MAX_CACHED_LINES: Final = 1 << 13
_MAX_LINE_DEPTH: Final = MAX_DEPTH // 2

_NESTED: Final = object()
"""The value of a key whose mapping or list starts on the next line."""
_COMPLEX: Final = object()
"""The value of a scalar that libyaml must read."""
_UNSUPPORTED: Final = object()
"""A value that is invalid, or may be an alias or a flow collection."""
_OPENING: Final = -1
"""The current depth after a `_NESTED` value."""

_Line = tuple[int, bool, Any, Any]
"""The depth, whether the line is a complete `key: value` without a dash, the key or None, and the value."""
_OTHER_LINE: Final[_Line] = (MAX_DEPTH, False, None, None)
"""Any other line. It is deeper than all valid lines, so it can only continue a scalar."""


class UnsupportedYaml(Exception):
    """The text needs the general reader."""


class BlockReader:
    """Reads the items of one List."""

    def __init__(self) -> None:
        self._parse_line = _ParsedLines().__getitem__
        self._read_scalar = lru_cache(maxsize=256)(_read_scalar)
        # The previous item, and the mapping that each of its lines wrote to.
        self._lines: list[str] = []
        self._data: Any = None
        self._owners: list[dict[str, Any] | None] = []

    def read(self, lines: list[str], *, reuse: bool = False) -> Any:
        """Return the data of an item.

        Args:
            lines: The item. Its first line starts with a dash, and the others are indented.
            reuse: Whether the previous result is no longer needed, and may be modified and returned.

        Raises:
            UnsupportedYaml: The item is invalid or not in kubectl's style.
        """
        previous, self._lines = self._lines, []
        if not (reuse and len(lines) == len(previous) and self._patch(previous, lines)):
            self._data = self._build(lines)
        self._lines = lines
        return self._data

    def _patch(self, previous: list[str], lines: list[str]) -> bool:
        """Update the previous data, or return False if more than the values of single-line scalars differ."""
        parse_line, owners = self._parse_line, self._owners
        last_text, value = "", None
        for i in compress(count(), map(ne, previous, lines)):
            head, _, text = lines[i].partition(": ")
            owner = owners[i]
            if owner is None or not text or not previous[i].startswith(head + ": "):
                return False
            _, _, key, opened = parse_line(head + ":")
            if text != last_text:  # timestamps repeat within a pod
                last_text, value = text, _value(text)
            if opened is not _NESTED or value is _COMPLEX or value is _UNSUPPORTED:
                return False
            owner[key] = value
        return True

    def _build(self, lines: list[str]) -> Any:
        """Read all lines. This is one loop because a call per line would double the time."""
        owners = self._owners = []
        containers: dict[int, Any] = {1: []}  # by depth
        container, current = containers[1], 1
        parent_depth, parent_key = 0, None
        remaining = iter(lines)
        for depth, is_simple, key, value in map(self._parse_line, remaining):
            if depth != current:
                if depth < current:
                    container = containers[depth]
                elif current != _OPENING:
                    self._continue_scalar(lines, remaining, container, current)
                    continue
                elif depth == parent_depth + 2:
                    container[parent_key] = container = containers[depth] = {}
                    containers[depth - 1] = None
                elif depth == parent_depth + 1:
                    container[parent_key] = container = containers[depth] = []
                else:
                    raise UnsupportedYaml
                current = depth
            if is_simple:
                if key in container:
                    raise UnsupportedYaml
                container[key] = value
                owners.append(container)
                continue
            if depth & 1:
                if container is None:
                    raise UnsupportedYaml
                if key is None:
                    container.append(value)
                    key = -1
                else:
                    current += 1
                    container.append(container := {key: value})
                    containers[current] = container
            elif key in container:
                raise UnsupportedYaml
            owners.append(None if current & 1 else container)
            if value is _NESTED:
                parent_depth, parent_key, current = current, key, _OPENING
            elif value is _COMPLEX:
                container[key] = self._scalar(lines, remaining, 1, current)
        if current == _OPENING:
            raise UnsupportedYaml
        return containers[1][0]

    def _continue_scalar(
        self, lines: list[str], remaining: Iterator[str], container: Any, depth: int
    ) -> None:
        """Reread the last value of a container, which turned out to continue on the current line."""
        if not container:
            raise UnsupportedYaml
        container[-1 if depth & 1 else next(reversed(container))] = self._scalar(lines, remaining, 2, depth)

    def _scalar(self, lines: list[str], remaining: Iterator[str], consumed: int, depth: int) -> Any:
        """Read the scalar that starts `consumed` lines back, and advance `remaining` past it."""
        position = len(lines) - length_hint(remaining)
        start = position - consumed
        end, indent = start + 1, " " * (depth + 1)
        while end < len(lines) and (lines[end].startswith(indent) or not lines[end]):
            end += 1
        if end < position:
            raise UnsupportedYaml
        self._owners[start:] = [None] * (end - start)
        next(islice(remaining, end - position, end - position), None)
        return self._read_scalar("\n".join(lines[start:end]) + "\n", has_key=not depth & 1)


def _read_scalar(entry: str, *, has_key: bool) -> Any:
    """Return the scalar in `key: scalar`, `- key: scalar` or `- scalar`."""
    (document, *others) = read_yaml(entry.encode())
    if document.problems or others:
        raise UnsupportedYaml
    value = document.data[0] if isinstance(document.data, list) else document.data
    if has_key:
        (value,) = value.values()
    if isinstance(value, dict | list):
        raise UnsupportedYaml
    return value


class _ParsedLines(dict[str, _Line]):
    """A bounded cache of parsed lines."""

    def __missing__(self, line: str) -> _Line:
        if len(self) >= _MAX_CACHED_LINES:
            self.clear()
        try:
            parsed = self._parse(line)
        except ValueError:  # a null key
            return _OTHER_LINE
        parsed = self[line] = _OTHER_LINE if parsed[3] is _UNSUPPORTED else parsed
        return parsed

    def _parse(self, line: str) -> _Line:
        head, _, text = line.partition(": ")
        if text:  # a new line usually has a known key, such as uid
            depth, _, key, value = self[head + ":"]
            if value is _NESTED:
                value = _value(text)
                return depth, not depth & 1 and value is not _COMPLEX, key, value
        match = _KEY.match(line)
        assert match is not None
        indent, dash, key = match.groups()
        depth, text = len(indent) + bool(dash), line[match.end() :]
        if not 0 < depth < _MAX_LINE_DEPTH:
            return _OTHER_LINE
        if key is None:
            return (depth, False, None, _value(text)) if dash and text else _OTHER_LINE
        if text or len(key) > _MAX_KEY_LENGTH:
            return _OTHER_LINE
        return depth, False, key[1:-1] if key[0] in "\"'" else key_text(key), _NESTED


def _value(text: str) -> Any:
    if _STRING.fullmatch(text):
        return text
    if _VALUE.fullmatch(text):
        try:
            return text[1:-1] if text[0] in "\"'" else finite_value(text)
        except ValueError:
            return _UNSUPPORTED
    if text in ("{}", "[]"):
        return {} if text == "{}" else []
    return _UNSUPPORTED if text[0] in _NOT_SCALAR_STARTS else _COMPLEX
