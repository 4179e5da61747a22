"""Line numbers of the fields in a JSON document."""

from __future__ import annotations

import json
import re
from typing import Any

from kschedctl.sources.parsing.line_map import LineMap

_TOKEN = re.compile(rb'"(?:[^"\\]|\\.)*"|[{}\[\],:]|[^\s{}\[\],:"]+|\n+', re.DOTALL)

_LINE_END = ord("\n")


def json_line_map(
    json_bytes: bytes, first_line: int = 1, duplicate_keys: list[tuple[int, str]] | None = None
) -> LineMap:
    """Map the fields of valid JSON to lines, starting at `first_line`.

    Duplicate keys and their lines are appended to `duplicate_keys`.
    """
    root_line_map = LineMap(first_line)
    if duplicate_keys is None and b"\n" not in json_bytes:
        return root_line_map  # compact JSON: everything is on one line
    open_containers: list[tuple[LineMap, bool]] = []  # container, and whether it is an object
    current_key: Any = None
    line_number = key_line = first_line

    def add_node() -> LineMap:
        value_line_map = LineMap(key_line if current_key is not None else line_number)
        if open_containers:
            open_containers[-1][0].put(current_key, value_line_map)
            return value_line_map
        root_line_map.line = line_number
        return root_line_map

    for token_match in _TOKEN.finditer(json_bytes):
        token = token_match.group()
        if token[0] == _LINE_END:
            line_number += len(token)
        elif token in b"{[":
            value_line_map = add_node()
            open_containers.append((value_line_map, token == b"{"))
            current_key = None
        elif token in b"}]":
            open_containers.pop()
            current_key = None
        elif token in b",:":
            current_key = current_key if token == b":" else None
        elif open_containers and open_containers[-1][1] and current_key is None:
            current_key = _decode_key(token)
            key_line = line_number
            if duplicate_keys is not None and current_key in open_containers[-1][0].children:
                duplicate_keys.append((line_number, current_key))
        else:
            add_node()
    return root_line_map


def _decode_key(token: bytes) -> str:
    """Decode a key, falling back to its raw text if it is invalid."""
    if b"\\" not in token:
        return token[1:-1].decode(errors="replace")
    try:
        return str(json.loads(token))
    except ValueError:
        return token.decode(errors="replace")
