"""Plain objects as kubectl prints them: a List in JSON, or a directory with a List for each kind."""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from kschedctl.errors import InputError, Place
from kschedctl.objects.digests.template_digest import with_digest
from kschedctl.objects.kind_names import find_kind
from kschedctl.objects.kinds import STORED_KINDS
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.usage import PodMetrics
from kschedctl.sources.files.atomic_write import (
    BinaryWriter,
    open_atomic,
    remove_atomic,
    replace_together,
    write_lines,
)
from kschedctl.sources.files.content import Input
from kschedctl.sources.snapshots.snapshot import LIST_HEADER_KEY, Header, RecordedOrigin
from kschedctl.sources.snapshots.stored_kinds import unstored_kinds, with_unstored_kinds

_encode = msgspec.json.Encoder(order="deterministic").encode
_LIST_START = b'{\n  "apiVersion": "v1",\n  "kind": "List",\n'
_OWN_STARTS = (_LIST_START + b'  "metadata": {"%s"' % LIST_HEADER_KEY.encode(), _LIST_START + b'  "items": [\n{')


def write_list(objects: Iterable[TopLevel], stream: BinaryWriter, header: Header | None = None) -> None:
    """Write a List with one object per line. The header goes in its metadata, so caveats are not lost."""
    stream.write(_LIST_START)
    if header is not None:
        shortened_header = replace(header, origin=RecordedOrigin(), resource_versions={})
        header = with_unstored_kinds(shortened_header, unstored_kinds(header))
        stream.write(b'  "metadata": %s,\n' % _encode({LIST_HEADER_KEY: header}))
    stream.write(b'  "items": [')
    write_lines(stream, (_encode(with_digest(obj, None)) for obj in objects))
    stream.write(b"\n  ]\n}\n")


def save_list(objects: Iterable[TopLevel], path: str, header: Header | None = None) -> None:
    """Write a List to a file atomically, gzipped if the name ends in `.gz`.

    Raises:
        InputError: The file cannot be written.
    """
    with open_atomic(path) as file:
        write_list(objects, file, header)


def save_directory(objects: Sequence[TopLevel], path: str, header: Header | None = None) -> None:
    """Write one List per kind to a directory, creating it if needed. A failure leaves its files as they were.

    The Lists that an earlier call wrote for kinds that now have no objects are removed. Other files are left alone.

    Raises:
        InputError: The directory or a file cannot be written, or one of those Lists would replace another file.
    """
    try:
        Path(path).mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise InputError(f"cannot create the directory: {error.strerror or error}", place=Place(path)) from None
    with replace_together():
        for type_, file_path in directory_files(path).items():
            if objects_of_kind := [obj for obj in objects if type(obj) is type_]:
                _check_replaceable(file_path)
                save_list(objects_of_kind, file_path, header)
            elif is_own_list(file_path):
                remove_atomic(file_path)


def _check_replaceable(path: str) -> None:
    if os.path.isfile(path) and os.path.getsize(path) and not is_own_list(path):
        message = "would be overwritten, but kschedctl did not write it"
        raise InputError(message, place=Place(path), hint="Choose another directory.")


def directory_files(directory: str) -> dict[type[TopLevel], str]:
    """Return the file that `save_directory` writes for each kind."""
    stems = {kind.type: kind.plural if find_kind(kind.plural) is kind else kind.resource for kind in STORED_KINDS}
    stems[PodMetrics] = "podmetrics"
    return {type_: str(Path(directory, f"{stem}.json")) for type_, stem in stems.items()}


def is_own_list(path: str) -> bool:
    """Return whether `write_list` wrote a file. No other tool uses its layout.

    Raises:
        InputError: The file cannot be read.
    """
    return os.path.isfile(path) and bytes(Input(path).read()[:256]).startswith(_OWN_STARTS)
