"""Convert loaded inputs to a snapshot."""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime
from functools import reduce

import msgspec
from msgspec.structs import replace

from kschedctl._version import __version__
from kschedctl.errors import InputError, Place, printable_path
from kschedctl.objects.kinds import kind_of
from kschedctl.sources.applied.kept_annotations import AnnotationFilter, common_patterns
from kschedctl.sources.files.atomic_write import open_atomic
from kschedctl.sources.files.content import Input
from kschedctl.sources.files.overwrite_guard import protect_inputs
from kschedctl.sources.load import LoadedObjects
from kschedctl.sources.recorded.evidence import without_irrelevant_events
from kschedctl.sources.snapshots.completeness import skipped_directories_note
from kschedctl.sources.snapshots.input_time import input_time
from kschedctl.sources.snapshots.missing_kinds import unsupported_version
from kschedctl.sources.snapshots.snapshot import Header, RecordedOrigin, Snapshot, recorded_served_kinds
from kschedctl.sources.snapshots.stored_kinds import with_unstored_kinds, writer_release
from kschedctl.sources.stored_forms.reduction import reduce_object


def to_snapshot(
    loaded_objects: LoadedObjects, source: Sequence[str], keep_annotations: Sequence[str] = ()
) -> Snapshot:
    """Reduce loaded objects to a snapshot whose header preserves everything known to be missing.

    Args:
        loaded_objects: The objects.
        source: The input paths, recorded unless exactly one input is a snapshot or was converted from one.
        keep_annotations: Patterns for extra annotations to keep.
    """
    annotation_filter = AnnotationFilter(keep_annotations)
    digested = map(loaded_objects.exported.with_digests, without_irrelevant_events(loaded_objects.objects))
    objects = [reduce_object(obj, annotation_filter) for obj in digested]
    headers = loaded_objects.headers
    # A List or a directory that was converted from a snapshot has its header.
    stored_headers = loaded_objects.snapshots or [stored for stored in headers if stored.is_reduced]
    if len(stored_headers) == 1:
        header = stored_headers[0]
    else:
        origin = RecordedOrigin(files=tuple(map(printable_path, source)))
        header = Header(taken_by=f"kschedctl {__version__}", origin=origin)
    if releases := {release: stored.taken_by for stored in headers if (release := writer_release(stored))}:
        header = replace(header, taken_by=releases[min(releases)])  # it says which fields the objects may lack
    notes = [note for source_header in headers for note in source_header.notes]
    if loaded_objects.skipped_directories:
        notes.append(skipped_directories_note(list(map(printable_path, loaded_objects.skipped_directories))))
    absent_kinds = [missing_kind for source_header in headers for missing_kind in source_header.missing]
    absent_kinds += [
        unsupported_version(kind, (api_version,))
        for api_version, name in sorted(loaded_objects.skipped)
        if (kind := kind_of(api_version, name)) is not None
    ]
    previous_kept_patterns = [source_header.kept_annotations for source_header in headers if source_header.is_reduced]
    header = replace(
        header,
        taken_at=min((source_header.taken_at for source_header in headers if source_header.taken_at), default=""),
        kubernetes_version=next(filter(None, (source_header.kubernetes_version for source_header in headers)), ""),
        served_kinds=recorded_served_kinds(headers),
        missing=tuple(dict.fromkeys(absent_kinds)),
        notes=tuple(dict.fromkeys(notes)),
        kept_annotations=reduce(common_patterns, previous_kept_patterns, annotation_filter.intact_patterns),
    )
    tables = [source.policy_outcomes for source in headers if source.is_reduced]
    if None not in tables and (tables or loaded_objects.full_objects):
        header = replace(
            header, policy_outcomes={key: value for table in tables for key, value in (table or {}).items()}
        )
    time = input_time(loaded_objects.objects, headers)
    if not header.taken_at and time.is_known and time.now:  # heartbeats are not stored
        header = replace(header, latest_time=datetime.fromtimestamp(time.now, UTC).isoformat().replace("+00:00", "Z"))
    usage = loaded_objects.usage.limited_to(objects)
    return Snapshot(with_unstored_kinds(header, loaded_objects.unstored), objects, loaded_objects.full_objects, usage)


def save_name_map(original_names: Mapping[str, str], path: str) -> None:
    """Write the map from redacted to original names to a file that only its owner can read.

    Raises:
        InputError: The file cannot be written, or has the names of another redaction.
    """
    with protect_inputs(()):  # it is an output, which is read only to compare it
        earlier_names = read_name_map(path)
    if earlier_names and earlier_names != original_names:
        hint = "Without them, that redaction cannot be traced back. Choose another file, or delete this one."
        raise InputError("has the names of another redaction", place=Place(path), hint=hint)
    with open_atomic(path, private=True) as file:
        file.write(msgspec.json.format(msgspec.json.encode(dict(sorted(original_names.items()))), indent=2) + b"\n")


def read_name_map(path: str) -> dict[str, str]:
    """Return what `save_name_map` wrote to a file. Empty if the file does not exist, or holds something else."""
    if not os.path.isfile(path):
        return {}
    try:
        return msgspec.json.decode(Input(path).read(), type=dict[str, str])
    except (InputError, msgspec.DecodeError):
        return {}
