"""Decode well-formed List items of supported kinds. `ObjectCollector` handles the rest and reports errors."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from kschedctl.objects.kinds import KIND_BY_GVK
from kschedctl.objects.meta import TopLevel
from kschedctl.sources.parsing.json import TypeMeta
from kschedctl.sources.parsing.typed_decoding import SchemaMismatchError, decode

decode_type_meta: Final = msgspec.json.Decoder(TypeMeta).decode

_START: Final = re.compile(rb'\{\s*"apiVersion": ?"[\w./-]{1,80}",\s*"kind": ?"\w{1,80}"')


@lru_cache(maxsize=1_000)
def _type_meta_at_start(item_prefix: bytes) -> TypeMeta:
    return decode_type_meta(item_prefix + b"}")


@lru_cache(maxsize=1_000)
def decoder_for(api_version: str, kind: str) -> msgspec.json.Decoder[TopLevel] | None:
    """Return a cached decoder, or None for a kind that is ignored or needs validation as generic data."""
    known_kind = KIND_BY_GVK.get((api_version, kind))
    return msgspec.json.Decoder(known_kind.type) if known_kind and not known_kind.auxiliary else None


def item_from_json(raw_item: msgspec.Raw, implied_type: TypeMeta | None) -> TopLevel | None:
    """Decode an item, or return None. `implied_type` is the item type of a typed list such as PodList."""
    try:
        # Decoding the head scans the whole item, so try its start first.
        start = _START.match(raw_item)
        type_meta = _type_meta_at_start(start[0]) if start else decode_type_meta(raw_item)
        if implied_type is not None and not type_meta.kind:
            type_meta = implied_type
        decoder = decoder_for(type_meta.api_version, type_meta.kind)
        if decoder is None:
            return None
        obj = decoder.decode(raw_item)
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
        return None
    if type_meta is implied_type:
        return replace(obj, api_version=type_meta.api_version, kind=type_meta.kind)
    # A repeated key overrides the one at the start.
    return obj if obj.kind == type_meta.kind and obj.api_version == type_meta.api_version else None


def item_from_data(raw_object: Any) -> TopLevel | None:
    """Decode an item from generic data, or return None."""
    try:
        known_kind = KIND_BY_GVK[raw_object["apiVersion"], raw_object["kind"]]
    except (KeyError, TypeError):
        return None
    try:
        return None if known_kind.auxiliary else decode(raw_object, known_kind.type)
    except SchemaMismatchError:
        return None
