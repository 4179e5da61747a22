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

from kschedctl.sources.parsing.untyped_data import MAX_DEPTH
from kschedctl.sources.parsing.yaml import read_yaml
from kschedctl.sources.parsing.yaml_builder import finite_value
from kschedctl.sources.parsing.yaml_scalars import key_text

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
_UNICODE_MARKS: Final = "\x85\u2028\u2029\ufeff"
"""YAML's other line breaks, and the byte order mark."""
_MAX_KEY_LENGTH: Final = 1_000  # libyaml rejects keys of over 1,024 characters
_MAX_CACHED_LINES: Final = 1 << 13
_MAX_LINE_DEPTH: Final = MAX_DEPTH // 2
_LARGE_ITEM_LENGTH: Final = 1 << 16
_MIN_MEAN_LINE_LENGTH: Final = 8
"""A line costs about 70 bytes however short it is. Only blank lines and comments make a large item's this short."""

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
    """Reads a series of items."""

    def __init__(self) -> None:
        self._parse_line = _ParsedLines().__getitem__
        self._read_scalar = lru_cache(maxsize=256)(_read_scalar)
        # The previous item, and the mapping that each of its lines wrote to.
        self._lines: list[str] = []
        self._parsed_item: Any = None
        self._mapping_by_line: list[dict[str, Any] | None] = []

    def read(self, lines: list[str], *, reuse: bool = False) -> Any:
        """Return the data of an item.

        Args:
            lines: The item. Its first line starts with a dash, and the others are indented.
            reuse: Whether the previous result is no longer needed, and may be modified and returned.

        Raises:
            UnsupportedYaml: The item is invalid or not in kubectl's style.
        """
        previous_lines = self._lines
        self._lines = []
        if not (reuse and len(lines) == len(previous_lines) and self._patch_changed_lines(previous_lines, lines)):
            self._parsed_item = self._build(lines)
        self._lines = lines
        return self._parsed_item

    def _patch_changed_lines(self, previous_lines: list[str], lines: list[str]) -> bool:
        """Update the previous data, or return False if more than the values of single-line scalars differ."""
        parse_line = self._parse_line
        mapping_by_line = self._mapping_by_line
        last_text = ""
        parsed_value = None
        for i in compress(count(), map(ne, previous_lines, lines)):
            key_prefix, _, value_text = lines[i].partition(": ")
            owning_mapping = mapping_by_line[i]
            if owning_mapping is None or not value_text or not previous_lines[i].startswith(key_prefix + ": "):
                return False
            _, _, key, key_line_value = parse_line(key_prefix + ":")
            if value_text != last_text:  # timestamps repeat within a pod
                last_text = value_text
                parsed_value = _parse_value(value_text)
            if key_line_value is not _NESTED or parsed_value is _COMPLEX or parsed_value is _UNSUPPORTED:
                return False
            owning_mapping[key] = parsed_value
        return True

    def _build(self, lines: list[str]) -> Any:
        """Read all lines. This is one loop because a call per line would double the time."""
        mapping_by_line = self._mapping_by_line = []
        container_by_depth: dict[int, Any] = {1: []}  # by depth
        container = container_by_depth[1]
        current_depth = 1
        parent_depth = 0
        parent_key = None
        remaining_lines = iter(lines)
        for depth, is_simple, key, parsed_value in map(self._parse_line, remaining_lines):
            if depth != current_depth:
                if depth < current_depth:
                    container = container_by_depth[depth]
                elif current_depth != _OPENING:
                    self._continue_scalar(lines, remaining_lines, container, current_depth)
                    continue
                elif depth == parent_depth + 2:
                    container[parent_key] = container = container_by_depth[depth] = {}
                    container_by_depth[depth - 1] = None
                elif depth == parent_depth + 1:
                    container[parent_key] = container = container_by_depth[depth] = []
                else:
                    raise UnsupportedYaml
                current_depth = depth
            if is_simple:
                if key in container:
                    raise UnsupportedYaml
                container[key] = parsed_value
                mapping_by_line.append(container)
                continue
            if depth & 1:
                if container is None:
                    raise UnsupportedYaml
                if key is None:
                    container.append(parsed_value)
                    key = -1
                else:
                    current_depth += 1
                    container.append(container := {key: parsed_value})
                    container_by_depth[current_depth] = container
            elif key in container:
                raise UnsupportedYaml
            mapping_by_line.append(None if current_depth & 1 else container)
            if parsed_value is _NESTED:
                parent_depth = current_depth
                parent_key = key
                current_depth = _OPENING
            elif parsed_value is _COMPLEX:
                container[key] = self._read_multiline_scalar(lines, remaining_lines, 1, current_depth)
        if current_depth == _OPENING:
            raise UnsupportedYaml
        return container_by_depth[1][0]

    def _continue_scalar(self, lines: list[str], remaining_lines: Iterator[str], container: Any, depth: int) -> None:
        """Reread the last value of a container, which turned out to continue on the current line."""
        if not container:
            raise UnsupportedYaml
        value = self._read_multiline_scalar(lines, remaining_lines, 2, depth)
        container[-1 if depth & 1 else next(reversed(container))] = value

    def _read_multiline_scalar(
        self, lines: list[str], remaining_lines: Iterator[str], consumed_line_count: int, depth: int
    ) -> Any:
        """Read the scalar that starts `consumed_line_count` lines back, and advance `remaining_lines` past it."""
        position = len(lines) - length_hint(remaining_lines)
        start = position - consumed_line_count
        end = start + 1
        indent = " " * (depth + 1)
        while end < len(lines) and (lines[end].startswith(indent) or not lines[end]):
            end += 1
        if end < position:
            raise UnsupportedYaml
        self._mapping_by_line[start:] = [None] * (end - start)
        next(islice(remaining_lines, end - position, end - position), None)
        return self._read_scalar("\n".join(lines[start:end]) + "\n", has_key=not depth & 1)


def split_lines(yaml_text: str) -> list[str]:
    """Return the lines of an item.

    Raises:
        UnsupportedYaml: A line does not end with an ordinary line break, or the lines would take far more memory
            than the text.
    """
    if len(yaml_text) > _LARGE_ITEM_LENGTH and len(yaml_text) < _MIN_MEAN_LINE_LENGTH * yaml_text.count("\n"):
        raise UnsupportedYaml
    if "\r" in yaml_text:
        yaml_text = yaml_text.replace("\r\n", "\n")
    lines = yaml_text.split("\n")
    if (
        lines.pop()
        or "\r" in yaml_text
        or (not yaml_text.isascii() and any(mark in yaml_text for mark in _UNICODE_MARKS))
    ):
        raise UnsupportedYaml
    return lines


def _read_scalar(entry_yaml: str, *, has_key: bool) -> Any:
    """Return the scalar in `key: scalar`, `- key: scalar` or `- scalar`."""
    (document, *extra_documents) = read_yaml(entry_yaml.encode())
    if document.problems or extra_documents:
        raise UnsupportedYaml
    parsed_value = document.data[0] if isinstance(document.data, list) else document.data
    if has_key:
        (parsed_value,) = parsed_value.values()
    if isinstance(parsed_value, dict | list):
        raise UnsupportedYaml
    return parsed_value


class _ParsedLines(dict[str, _Line]):
    """A bounded cache of parsed lines."""

    def __missing__(self, line: str) -> _Line:
        if len(self) >= _MAX_CACHED_LINES:
            self.clear()
        try:
            parsed_line = self._parse(line)
        except ValueError:  # a null key
            return _OTHER_LINE
        parsed_line = self[line] = _OTHER_LINE if parsed_line[3] is _UNSUPPORTED else parsed_line
        return parsed_line

    def _parse(self, line: str) -> _Line:
        key_prefix, _, value_text = line.partition(": ")
        if value_text:  # a new line usually has a known key, such as uid
            depth, _, key, parsed_value = self[key_prefix + ":"]
            if parsed_value is _NESTED:
                parsed_value = _parse_value(value_text)
                return depth, not depth & 1 and parsed_value is not _COMPLEX, key, parsed_value
        key_match = _KEY.match(line)
        assert key_match is not None
        indent, list_marker, key = key_match.groups()
        depth = len(indent) + bool(list_marker)
        value_text = line[key_match.end() :]
        if not 0 < depth < _MAX_LINE_DEPTH:
            return _OTHER_LINE
        if key is None:
            return (depth, False, None, _parse_value(value_text)) if list_marker and value_text else _OTHER_LINE
        if value_text or len(key) > _MAX_KEY_LENGTH:
            return _OTHER_LINE
        return depth, False, key[1:-1] if key[0] in "\"'" else key_text(key), _NESTED


def _parse_value(value_text: str) -> Any:
    if _STRING.fullmatch(value_text):
        return value_text
    if _VALUE.fullmatch(value_text):
        try:
            return value_text[1:-1] if value_text[0] in "\"'" else finite_value(value_text)
        except ValueError:
            return _UNSUPPORTED
    if value_text in ("{}", "[]"):
        return {} if value_text == "{}" else []
    return _UNSUPPORTED if value_text[0] in _NOT_SCALAR_STARTS else _COMPLEX
