"""Field paths and their line numbers, computed only when an error needs them."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from msgspec import Struct, field

FieldPath = tuple[str | int, ...]
"""The keys and list indices that lead from the document root to a field."""

_PLAIN_KEY = re.compile(r"[A-Za-z_$][A-Za-z0-9_-]*")


def path_text(path: Iterable[str | int]) -> str:
    """Format a field path, such as `spec.containers[0].image` or `metadata.labels[example.com/team]`."""
    dotted_path = ""
    for path_segment in path:
        if isinstance(path_segment, int) or not _PLAIN_KEY.fullmatch(path_segment):
            dotted_path += f"[{path_segment}]"
        else:
            dotted_path += f".{path_segment}" if dotted_path else path_segment
    return dotted_path


class RepeatedKey(Struct, frozen=True):
    """A key that a mapping already has, with its 1-based line."""

    line: int
    key: str

    @property
    def message(self) -> str:
        """The error or note."""
        return f'the key "{self.key}" is given twice in one mapping'


class LineMap(Struct):
    """The line numbers of a value and its children. For a mapping entry, the line is that of its key."""

    line: int
    children: dict[str | int, LineMap] = field(default_factory=dict)

    def line_of(self, path: Sequence[str | int]) -> int:
        """Return the line of a field, or of its nearest existing parent."""
        current_map = self
        for path_segment in path:
            child_map = current_map.children.get(path_segment)
            if child_map is None:
                break
            current_map = child_map
        return current_map.line

    def put(self, key: str | int | None, child_map: LineMap) -> None:
        """Add a child to a mapping, or append it to a list if `key` is None."""
        self.children[len(self.children) if key is None else key] = child_map
