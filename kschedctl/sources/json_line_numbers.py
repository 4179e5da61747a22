"""Line numbers of the fields in a JSON document."""

from __future__ import annotations

import json
import re
from typing import Any

from kschedctl.sources.line_map import LineMap

_TOKEN = re.compile(rb'"(?:[^"\\]|\\.)*"|[{}\[\],:]|[^\s{}\[\],:"]+|\n+', re.DOTALL)

_LINE_END = ord("\n")


def json_line_map(
    text: bytes, first_line: int = 1, duplicates: list[tuple[int, str]] | None = None
) -> LineMap:
    """Map the fields of valid JSON to lines, starting at `first_line`.

    Duplicate keys and their lines are appended to `duplicates`.
    """
    root = LineMap(first_line)
    if duplicates is None and b"\n" not in text:
        return root  # compact JSON: everything is on one line
    stack: list[tuple[LineMap, bool]] = []  # container, and whether it is an object
    key: Any = None
    line = key_line = first_line

    def add_node() -> LineMap:
        node = LineMap(key_line if key is not None else line)
        if stack:
            stack[-1][0].put(key, node)
            return node
        root.line = line
        return root

    for match in _TOKEN.finditer(text):
        token = match.group()
        if token[0] == _LINE_END:
            line += len(token)
        elif token in b"{[":
            node = add_node()
            stack.append((node, token == b"{"))
            key = None
        elif token in b"}]":
            stack.pop()
            key = None
        elif token in b",:":
            key = key if token == b":" else None
        elif stack and stack[-1][1] and key is None:
            key, key_line = _decode_key(token), line
            if duplicates is not None and key in stack[-1][0].children:
                duplicates.append((line, key))
        else:
            add_node()
    return root


def _decode_key(token: bytes) -> str:
    """Decode a key, falling back to its raw text if it is invalid."""
    if b"\\" not in token:
        return token[1:-1].decode(errors="replace")
    try:
        return str(json.loads(token))
    except ValueError:
        return token.decode(errors="replace")
