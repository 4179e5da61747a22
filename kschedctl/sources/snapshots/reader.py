"""Decode a snapshot file, reporting errors by field."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime

import msgspec
from msgspec import Struct

from kschedctl.objects.pod import Pod
from kschedctl.objects.usage import NO_SAMPLES, UsageSamples, decode_namespace
from kschedctl.sources.parsing.line_map import FieldPath
from kschedctl.sources.parsing.typed_decoding import (
    FieldMismatch,
    SchemaMismatchError,
    decode,
    decode_slowly,
    describe,
)
from kschedctl.sources.snapshots.pod_templates import unfold_pods
from kschedctl.sources.snapshots.snapshot import API_VERSION, Header, PodRow


class _Body(msgspec.Struct, frozen=True, rename="camel"):
    """The lists that follow the header. Pod templates and other objects are still raw JSON."""

    pod_templates: list[msgspec.Raw] = []
    pods: list[PodRow] = []
    items: list[msgspec.Raw] = []
    usage: dict[str, msgspec.Raw] = {}


class _Envelope(msgspec.Struct, frozen=True, rename="camel"):
    api_version: str = ""


_header_decoder = msgspec.json.Decoder(Header)
_body_decoder = msgspec.json.Decoder(_Body)
_envelope_decoder = msgspec.json.Decoder(_Envelope)
_template_decoder = msgspec.json.Decoder(Pod)


class SnapshotText(Struct, frozen=True):
    """A partly decoded snapshot.

    Attributes:
        header: The header.
        templates: The pod templates, as unnamed pods.
        rows: The pods.
        items: All other objects, as raw JSON.
        usage: The samples of the pods.
    """

    header: Header
    templates: list[Pod]
    rows: list[PodRow]
    items: list[msgspec.Raw]
    usage: UsageSamples = NO_SAMPLES

    def pods(self) -> Iterator[Pod]:
        """Yield the pods."""
        return unfold_pods(self.templates, self.rows)


def read_snapshot(snapshot_json: memoryview | bytes | msgspec.Raw) -> SnapshotText:
    """Decode a snapshot.

    Raises:
        SchemaMismatchError: Its version is unsupported or a field is invalid.
        msgspec.DecodeError, UnicodeDecodeError: It is not valid JSON.
    """
    try:
        header = _header_decoder.decode(snapshot_json)
        snapshot_body = _body_decoder.decode(snapshot_json)
    except msgspec.ValidationError:
        _check_version(_envelope_decoder.decode(snapshot_json).api_version)
        header, snapshot_body = _decode_slowly(snapshot_json)
    _check_version(header.api_version)
    _check_time(header.taken_at)
    templates = _decode_templates(snapshot_body.pod_templates)
    if snapshot_body.pods:
        _check_templates(snapshot_body.pods, len(templates))
    return SnapshotText(header, templates, snapshot_body.pods, snapshot_body.items, _usage(snapshot_body.usage))


def _usage(raw_by_namespace: dict[str, msgspec.Raw]) -> UsageSamples:
    """Validate the samples, and copy them out of the file, which they would otherwise keep in memory."""
    for namespace, raw_samples in raw_by_namespace.items():
        try:
            decode_namespace(raw_samples)
        except msgspec.ValidationError as error:
            message = f"invalid samples ({error}); take the snapshot again, or remove its usage"
            raise SchemaMismatchError([FieldMismatch(("usage", namespace), message)]) from None
    return UsageSamples({namespace: bytes(raw_samples) for namespace, raw_samples in raw_by_namespace.items()})


def read_header(raw_data: object) -> Header:
    """Decode the header that a converted List carries.

    Raises:
        SchemaMismatchError: A field is invalid.
    """
    header = decode(raw_data, Header)
    _check_time(header.taken_at)
    return header


def _check_time(taken_at: str) -> None:
    """Reject a `takenAt` that is not a timestamp with a time zone."""
    if not taken_at:
        return
    try:
        has_time_zone = datetime.fromisoformat(taken_at).tzinfo is not None
    except ValueError:
        has_time_zone = False
    if not has_time_zone:
        message = f"expected a timestamp with a time zone, such as 2026-03-01T10:00:00Z, got {describe(taken_at)}"
        raise SchemaMismatchError([FieldMismatch(("takenAt",), message)])


def _check_version(version: str) -> None:
    if version != API_VERSION:
        message = f"unsupported snapshot version {version}; expected {API_VERSION}"
        raise SchemaMismatchError([FieldMismatch(("apiVersion",), message)])


def _decode_slowly(snapshot_json: memoryview | bytes | msgspec.Raw) -> tuple[Header, _Body]:
    """Decode a snapshot that may contain nulls, and report every mismatch in the header and pod rows."""
    raw_data = msgspec.json.decode(snapshot_json)
    mismatches: list[FieldMismatch] = []
    try:
        header = decode_slowly(raw_data, Header)
    except SchemaMismatchError as error:
        mismatches += error.mismatches
    for key in ("podTemplates", "items"):
        if isinstance(raw_data.get(key), list):
            raw_data[key] = [msgspec.Raw(msgspec.json.encode(raw_item)) for raw_item in raw_data[key]]
    if isinstance(usage := raw_data.get("usage"), dict):
        raw_data["usage"] = {name: msgspec.Raw(msgspec.json.encode(samples)) for name, samples in usage.items()}
    try:
        snapshot_body = decode_slowly(raw_data, _Body)
    except SchemaMismatchError as error:
        mismatches += error.mismatches
    if mismatches:
        raise SchemaMismatchError(mismatches)
    return header, snapshot_body


def _decode_templates(raw_templates: list[msgspec.Raw]) -> list[Pod]:
    templates: list[Pod] = []
    mismatches: list[FieldMismatch] = []
    for i, raw_template in enumerate(raw_templates):
        try:
            templates.append(_template_decoder.decode(raw_template))
        except msgspec.ValidationError:
            try:
                templates.append(decode(msgspec.json.decode(raw_template), Pod))
            except SchemaMismatchError as error:
                path: FieldPath = ("podTemplates", i)
                mismatches += (FieldMismatch(path + mismatch.path, mismatch.message) for mismatch in error.mismatches)
    if mismatches:
        raise SchemaMismatchError(mismatches)
    return templates


def _check_templates(pod_rows: list[PodRow], template_count: int) -> None:
    mismatches = [
        FieldMismatch(("pods", i, "template"), f"pod template {row.template} not found; the file has {template_count}")
        for i, row in enumerate(pod_rows)
        if not 0 <= row.template < template_count
    ]
    if mismatches:
        raise SchemaMismatchError(mismatches)
