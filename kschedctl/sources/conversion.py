"""Convert loaded inputs to a snapshot."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import reduce

import msgspec
from msgspec.structs import replace

from kschedctl._version import __version__
from kschedctl.errors import shown_path
from kschedctl.objects.kinds import kind_of
from kschedctl.sources.access import other_version
from kschedctl.sources.atomic import replacing
from kschedctl.sources.completeness import left_out_note
from kschedctl.sources.kept_annotations import AnnotationFilter, common_patterns
from kschedctl.sources.load import Loaded
from kschedctl.sources.reduction import reduced
from kschedctl.sources.snapshot import Header, RecordedOrigin, Snapshot
from kschedctl.sources.stored_kinds import with_unstored_kinds


def snapshot_of(loaded: Loaded, source: Sequence[str], keep_annotations: Sequence[str] = ()) -> Snapshot:
    """Reduce loaded objects to a snapshot whose header preserves everything known to be missing.

    Args:
        loaded: The objects.
        source: The input paths, recorded unless exactly one input is a snapshot.
        keep_annotations: Patterns for extra annotations to keep.
    """
    keep = AnnotationFilter(keep_annotations)
    objects = [reduced(obj, keep) for obj in loaded.objects]
    headers = loaded.headers
    if len(loaded.snapshots) == 1:
        header = loaded.snapshots[0]
    else:
        origin = RecordedOrigin(files=tuple(map(shown_path, source)))
        header = Header(taken_by=f"kschedctl {__version__}", origin=origin)
    notes = [note for part in headers for note in part.notes]
    if loaded.left_out:
        notes.append(left_out_note(list(map(shown_path, loaded.left_out))))
    missing = [entry for part in headers for entry in part.missing]
    missing += [
        other_version(kind, (api_version,))
        for api_version, name in sorted(loaded.skipped)
        if (kind := kind_of(api_version, name)) is not None
    ]
    kept_before = [part.kept_annotations for part in headers if part.is_reduced]
    header = replace(
        header,
        taken_at=min((part.taken_at for part in headers if part.taken_at), default=""),
        kubernetes_version=next(filter(None, (part.kubernetes_version for part in headers)), ""),
        missing=tuple(dict.fromkeys(missing)),
        notes=tuple(dict.fromkeys(notes)),
        kept_annotations=reduce(common_patterns, kept_before, keep.intact),
    )
    return Snapshot(with_unstored_kinds(header, loaded.unstored), objects)


def save_names(originals: Mapping[str, str], path: str) -> None:
    """Write the map from redacted to original names to a file that only its owner can read.

    Raises:
        InputError: The file cannot be written.
    """
    with replacing(path, private=True) as file:
        file.write(
            msgspec.json.format(msgspec.json.encode(dict(sorted(originals.items()))), indent=2) + b"\n"
        )
