"""Decode well-formed List items of supported kinds. `Intake` handles the rest and reports errors."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kschedctl.objects.kinds import BY_GVK
from kschedctl.objects.meta import TopLevel
from kschedctl.sources.json import Head
from kschedctl.sources.shape import ShapeError, decode

decode_head: Final = msgspec.json.Decoder(Head).decode

_START: Final = re.compile(rb'\{\s*"apiVersion": ?"[\w./-]{1,80}",\s*"kind": ?"\w{1,80}"')


@lru_cache(maxsize=1_000)
def _head_at_start(start: bytes) -> Head:
    return decode_head(start + b"}")


@lru_cache(maxsize=1_000)
def decoder_for(api_version: str, kind: str) -> msgspec.json.Decoder[TopLevel] | None:
    """Return a cached decoder, or None for a kind that is ignored or needs validation as generic data."""
    known = BY_GVK.get((api_version, kind))
    return msgspec.json.Decoder(known.type) if known and not known.auxiliary else None


def item_from_json(raw: msgspec.Raw, implied: Head | None) -> TopLevel | None:
    """Decode an item, or return None. `implied` is the item type of a typed list such as PodList."""
    try:
        # Decoding the head scans the whole item, so try its start first.
        head = _head_at_start(start[0]) if (start := _START.match(raw)) else decode_head(raw)
        if implied is not None and not head.kind:
            head = implied
        decoder = decoder_for(head.api_version, head.kind)
        if decoder is None:
            return None
        obj = decoder.decode(raw)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return None
    if head is implied:
        return replace(obj, api_version=head.api_version, kind=head.kind)
    # A repeated key overrides the one at the start.
    return obj if obj.kind == head.kind and obj.api_version == head.api_version else None


def item_from_data(data: Any) -> TopLevel | None:
    """Decode an item from generic data, or return None."""
    try:
        known = BY_GVK[data["apiVersion"], data["kind"]]
    except (KeyError, TypeError):
        return None
    try:
        return None if known.auxiliary else decode(data, known.type)
    except ShapeError:
        return None
