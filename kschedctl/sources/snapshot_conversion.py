"""Convert loaded inputs to a snapshot."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import reduce

import msgspec
from msgspec.structs import replace

from kschedctl._version import __version__
from kschedctl.errors import printable_path
from kschedctl.objects.kinds import kind_of
from kschedctl.sources.atomic_write import open_atomic
from kschedctl.sources.completeness import skipped_directories_note
from kschedctl.sources.kept_annotations import AnnotationFilter, common_patterns
from kschedctl.sources.load import LoadedObjects
from kschedctl.sources.missing_kinds import unsupported_version
from kschedctl.sources.reduction import reduce_object
from kschedctl.sources.snapshot import Header, RecordedOrigin, Snapshot
from kschedctl.sources.stored_kinds import with_unstored_kinds


def to_snapshot(
    loaded: LoadedObjects, source: Sequence[str], keep_annotations: Sequence[str] = ()
) -> Snapshot:
    """Reduce loaded objects to a snapshot whose header preserves everything known to be missing.

    Args:
        loaded: The objects.
        source: The input paths, recorded unless exactly one input is a snapshot.
        keep_annotations: Patterns for extra annotations to keep.
    """
    annotation_filter = AnnotationFilter(keep_annotations)
    objects = [reduce_object(obj, annotation_filter) for obj in loaded.objects]
    headers = loaded.headers
    if len(loaded.snapshots) == 1:
        header = loaded.snapshots[0]
    else:
        origin = RecordedOrigin(files=tuple(map(printable_path, source)))
        header = Header(taken_by=f"kschedctl {__version__}", origin=origin)
    notes = [note for part in headers for note in part.notes]
    if loaded.skipped_directories:
        notes.append(skipped_directories_note(list(map(printable_path, loaded.skipped_directories))))
    missing = [entry for part in headers for entry in part.missing]
    missing += [
        unsupported_version(kind, (api_version,))
        for api_version, name in sorted(loaded.skipped)
        if (kind := kind_of(api_version, name)) is not None
    ]
    previously_kept = [part.kept_annotations for part in headers if part.is_reduced]
    header = replace(
        header,
        taken_at=min((part.taken_at for part in headers if part.taken_at), default=""),
        kubernetes_version=next(filter(None, (part.kubernetes_version for part in headers)), ""),
        missing=tuple(dict.fromkeys(missing)),
        notes=tuple(dict.fromkeys(notes)),
        kept_annotations=reduce(common_patterns, previously_kept, annotation_filter.intact_patterns),
    )
    return Snapshot(with_unstored_kinds(header, loaded.unstored), objects)


def save_name_map(originals: Mapping[str, str], path: str) -> None:
    """Write the map from redacted to original names to a file that only its owner can read.

    Raises:
        InputError: The file cannot be written.
    """
    with open_atomic(path, private=True) as file:
        file.write(
            msgspec.json.format(msgspec.json.encode(dict(sorted(originals.items()))), indent=2) + b"\n"
        )
