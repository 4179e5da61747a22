"""Read the output of `kubectl get -o json` one item at a time, without first scanning the whole List.

Indentation suggests where each item ends, and decoding the item confirms it. If that fails, the general reader gets
the whole input, so error messages have one source.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from typing import Any, Final

import msgspec

from kschedctl.sources.content import Buffer, release_pages
from kschedctl.sources.json import ListEnvelope

_HEAD: Final = re.compile(
    rb'\{\r?\n +"apiVersion": "v1",(\r?\n +)"items": \[(\r?\n +)(?=(\{\r?\n +"apiVersion))'
)
_BYTES_PER_RELEASE: Final = 2**23


class _ListTail(msgspec.Struct, forbid_unknown_fields=True):
    kind: str
    metadata: msgspec.Raw = msgspec.Raw(b"null")


def read_list(content: Buffer, decode_item: Callable[[msgspec.Raw], Any]) -> ListEnvelope | None:
    """Return the List with its items passed through `decode_item`, or None if the input has another layout.

    `decode_item` must return its argument if it cannot decode all of it.
    """
    head = _HEAD.match(content)
    if head is None or (end := content.rfind(closing := head[1] + b"],", head.end())) < 0:
        return None
    try:
        tail = msgspec.json.decode(b"{" + content[end + len(closing) :], type=_ListTail)
        if tail.kind != "List":
            return None
        items = [
            msgspec.json.decode(raw, type=msgspec.Raw) if (item := decode_item(raw)) is raw else item
            for raw in _items(content, head, end)
        ]
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return None
    return ListEnvelope("v1", tail.kind, items, tail.metadata)


def _items(content: Buffer, head: re.Match[bytes], end: int) -> Iterator[msgspec.Raw]:
    indent, opening = head[2], head[3]
    separator = indent + b"}," + indent + opening  # a long pattern lets the search skip most of the text
    view, start, released = memoryview(content), head.end(), 0
    to_end, to_next = len(indent) + 1, len(separator) - len(opening)
    while (position := content.find(separator, start, end)) >= 0:
        yield msgspec.Raw(view[start : position + to_end])
        start = position + to_next
        if start - released > _BYTES_PER_RELEASE:
            release_pages(content, released, start)
            released = start
    yield msgspec.Raw(view[start:end])
