"""Extensions of a cluster that stay valid when objects of other kinds change."""

from __future__ import annotations

from collections.abc import Mapping
from typing import ClassVar

from kschedctl.control_plane.scheduler.cache.object_store import ObjectStore
from kschedctl.objects.meta import TopLevel


class LastingExtension:
    """An extension that reads only its `read_kinds`, and follows nodes and pods by itself.

    Most trials scale or restart a workload, and would otherwise spend much of their time on rebuilding caches.
    """

    read_kinds: ClassVar[tuple[type[TopLevel], ...]] = ()

    def outlasts(self, old: ObjectStore, new: ObjectStore) -> bool:
        """Return whether it equals one that is built after a change of the objects."""
        return all(new.shares(kind, old) for kind in self.read_kinds)


def lasting_extensions(
    extensions: Mapping[type[object], object], old: ObjectStore, new: ObjectStore
) -> dict[type[object], object]:
    """Return the extensions that stay valid if the `new` objects replace the `old` ones."""
    return {
        kind: extension
        for kind, extension in extensions.items()
        if isinstance(extension, LastingExtension) and extension.outlasts(old, new)
    }
