"""What is known about a patched live object. The input keeps only the fields that the simulation reads."""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache
from typing import Any

from msgspec import Struct

from kschedctl.sources.parsing.field_types import ContainerKind, field_types
from kschedctl.sources.parsing.line_map import FieldPath


class PartialDocument(Struct, frozen=True):
    """An object's stored fields, together with those that patches wrote.

    Attributes:
        old: The known fields before the patch.
        new: The known fields after it.
        whole_paths: The fields of `new` that omit nothing, such as those that the patch replaced or removed.
    """

    old: Mapping[str, Any]
    new: Mapping[str, Any]
    whole_paths: tuple[FieldPath, ...] = ()

    def is_whole(self, path: FieldPath) -> bool:
        """Return whether `new` has all that the real object has at a path."""
        return any(path[: len(whole_path)] == whole_path for whole_path in self.whole_paths)


@lru_cache(maxsize=4096)
def is_omitted(kind: type[Struct], path: FieldPath) -> bool:
    """Return whether a path leads into a field that live objects in the input do not keep, such as `env`."""
    for name in (name for name in path if isinstance(name, str)):
        field = next((field for field in field_types(kind) if field.encode_name == name), None)
        if field is None:
            return name in getattr(kind, "unread_fields", "").split()
        if name in ("annotations", "volumeMounts"):
            return True
        if field.struct is None or field.container is ContainerKind.MAP:
            break
        kind = field.struct
    return False
