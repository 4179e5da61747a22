"""The manifest files that fixes can refer to."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from kschedctl.advice.fix_step import Reference


class ManifestFiles(Struct, frozen=True):
    """The file of each object, and the `multi_object_files` files, in which kubectl would patch several objects."""

    files: Mapping[Reference, str] = {}
    multi_object_files: frozenset[str] = frozenset()

    def can_patch(self, file: str) -> bool:
        """Return whether `kubectl patch --local` can read the input again and would patch only one object."""
        return file not in self.multi_object_files and file != "stdin" and not file.startswith(("/dev/", "/proc/"))
