"""Track where loaded and skipped objects came from."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final

from msgspec import Struct, field
from msgspec.structs import replace

from kschedctl.errors import Place
from kschedctl.objects.patches.json_patch import value_at
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.position import DocumentPosition

COMMAND_LINE: Final = "on the command line"
"""Stands for the file of what an option has set."""


class DocumentOrigin(Struct):
    """The source of one document's objects."""

    first_index: int
    """Index of the first object of the document."""
    position: DocumentPosition


class Provenance(Struct):
    """The source of each object, by object index."""

    origins: list[DocumentOrigin] = field(default_factory=list)
    paths: list[FieldPath] = field(default_factory=list)
    """Each object's path in its document, such as `("items", 3)`."""

    def place_of(self, object_index: int, field: FieldPath = ()) -> Place:
        """Locate an object or one of its fields, falling back to the nearest existing parent."""
        next_origin_index = bisect_right(self.origins, object_index, key=lambda origin: origin.first_index)
        return self.origins[next_origin_index - 1].position.place_of_object(self.paths[object_index] + field)

    def select(self, kept: Sequence[int]) -> Provenance:
        """Return the sources of the objects at some ascending indexes, renumbered from 0."""
        origins = [DocumentOrigin(bisect_left(kept, origin.first_index), origin.position) for origin in self.origins]
        return Provenance(origins, [self.paths[i] for i in kept])


class ManifestDocument(Struct, frozen=True):
    """A manifest object of any kind, as written.

    Attributes:
        data: The object as JSON-like data. Of a Secret, only the name and the keys are kept.
        object_indexes: The objects that it was decoded to: none if its kind is skipped, and possibly several for a
            custom resource.
        position: Its document.
        path: Its path in that document.
        patches: The place of each change that has patched `data`, with the data before it.
    """

    data: Mapping[str, Any]
    object_indexes: range
    position: DocumentPosition
    path: FieldPath
    patches: tuple[tuple[Place | None, Mapping[str, Any]], ...] = ()

    @property
    def place(self) -> Place:
        """Its source location."""
        return self.position.place_of_object(self.path)

    def patched_at(self, paths: Sequence[str]) -> Place | None:
        """Return the user's last change that wrote one of some JSON Pointers. It overrides the manifest's file."""
        for place, earlier in reversed(self.patches):
            if any(value_at(earlier, path) != value_at(self.data, path) for path in paths):
                return place or Place(COMMAND_LINE)
        return None


def select_documents(documents: Iterable[ManifestDocument], kept: Sequence[int]) -> Iterator[ManifestDocument]:
    """Renumber documents like `Provenance.select`. Each stays if its last object does: the workload, if any."""
    for document in documents:
        old = document.object_indexes
        new = range(bisect_left(kept, old.start), bisect_left(kept, old.stop))
        if not old or (new and kept[new[-1]] == old[-1]):
            yield replace(document, object_indexes=new)


class SkippedObject(Struct, frozen=True):
    """A manifest object that was skipped because of its kind or API version.

    `data` has only its metadata, unless it stands for other objects. `is_unchanged` refers to a base revision.
    `data_size` is the number of bytes that a ConfigMap or Secret holds.
    """

    api_version: str
    kind: str
    place: Place
    data: Mapping[str, Any] = {}
    is_unchanged: bool = False
    data_size: int = 0
