"""Write snapshots with one object per line, so they can be edited and diffed.

Replicas share a template, which keeps the file small and fast to load.
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from kschedctl.objects.pod import Pod
from kschedctl.sources.files.atomic_write import BinaryWriter, open_atomic, write_lines
from kschedctl.sources.snapshots.pod_templates import fold_pods
from kschedctl.sources.snapshots.snapshot import Snapshot

_encode = msgspec.json.Encoder(order="deterministic").encode


def save_snapshot(snapshot: Snapshot, path: str) -> None:
    """Write a snapshot to a file atomically, gzipped if the name ends in `.gz`.

    Raises:
        InputError: The file cannot be written.
    """
    with open_atomic(path) as file:
        write_snapshot(snapshot, file)


def write_snapshot(snapshot: Snapshot, stream: BinaryWriter) -> None:
    """Write a snapshot as JSON text."""
    templates, pod_rows = fold_pods(obj for obj in snapshot.objects if isinstance(obj, Pod))
    header = msgspec.json.format(_encode_header(snapshot), indent=2)
    stream.write(header.removesuffix(b"\n}"))
    _write_list(stream, "podTemplates", templates)
    _write_list(stream, "pods", map(_encode, pod_rows))
    _write_list(stream, "items", (_encode(obj) for obj in snapshot.objects if not isinstance(obj, Pod)))
    if snapshot.usage:
        stream.write(b',\n  "usage": {')
        write_lines(stream, (b"%s: %s" % (_encode(name), text) for name, text in snapshot.usage.encoded.items()))
        stream.write(b"\n  }")
    stream.write(b"\n}\n")


def _encode_header(snapshot: Snapshot) -> bytes:
    """Encode the header, always including its `apiVersion` and `kind`, which `omit_defaults` would drop."""
    header_fields = msgspec.to_builtins(snapshot.header)
    type_meta_fields = {"apiVersion": snapshot.header.api_version, "kind": snapshot.header.kind}
    return msgspec.json.encode(type_meta_fields | header_fields)


def _write_list(stream: BinaryWriter, list_key: str, encoded_items: Iterable[bytes]) -> None:
    stream.write(b',\n  "%s": [' % list_key.encode())
    write_lines(stream, encoded_items)
    stream.write(b"\n  ]")
