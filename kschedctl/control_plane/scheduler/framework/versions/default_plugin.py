"""An entry in a version's default plugin list."""

from __future__ import annotations

from msgspec import Struct


class DefaultPlugin(Struct, frozen=True):
    """An entry in a version's default `multiPoint` list.

    Attributes:
        name: The plugin name.
        weight: The score weight, or 0 if unset.
        gate: The feature gate that enables it. If empty, it is always enabled.
        reserve_gate: The feature gate without which it is disabled at Reserve, if any.
    """

    name: str
    weight: int = 0
    gate: str = ""
    reserve_gate: str = ""
