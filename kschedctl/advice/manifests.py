"""The manifest files that fixes can refer to."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping

from msgspec import Struct

from kschedctl.advice.fix_step import Reference
from kschedctl.objects.kinds import KIND_BY_TYPE
from kschedctl.sources.content import KUSTOMIZE_PREFIX
from kschedctl.whatif.manifests import ManifestSet


class ManifestFiles(Struct, frozen=True):
    """The file of each object, and the `multi_object_files` files, in which kubectl would patch several objects."""

    files: Mapping[Reference, str] = {}
    multi_object_files: frozenset[str] = frozenset()

    def can_patch(self, file: str) -> bool:
        """Return whether `kubectl patch --local` can read the input again and would patch only one object."""
        return file not in self.multi_object_files and file != "stdin" and not file.startswith(("/dev/", "/proc/"))


def manifest_files(manifest_set: ManifestSet) -> ManifestFiles:
    """Map a release's objects to their files."""
    file_names = [
        source_location.file or ""
        for source_location in (
            *manifest_set.source_locations,
            *(skipped_object.place for skipped_object in manifest_set.skipped_objects),
        )
    ]
    object_kinds = [KIND_BY_TYPE[type(api_object)] for api_object in manifest_set.objects]
    file_by_reference = {
        Reference(kind.kind, api_object.namespace if kind.namespaced else "", api_object.name): file_name
        for kind, api_object, file_name in zip(object_kinds, manifest_set.objects, file_names, strict=False)
    }
    # kustomize output is not a file that `kubectl patch --local` could read.
    shared_files = (
        file_name
        for file_name, object_count in Counter(file_names).items()
        if object_count > 1 or file_name.startswith(KUSTOMIZE_PREFIX)
    )
    return ManifestFiles(file_by_reference, frozenset(shared_files))
