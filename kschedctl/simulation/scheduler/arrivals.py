"""Read timed pod arrivals and object changes from an `Arrivals` file or a CSV trace."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import Any, BinaryIO, Final

from msgspec import Struct

from kschedctl.control_plane.scheduler.queue.timeline_entries import ACTIONS, decode_manifest, resolve_reference
from kschedctl.errors import InputError, KschedError, Place, UnsupportedError
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.sources.files.content import Input
from kschedctl.sources.parsing.document import Document, load_documents, raise_all
from kschedctl.sources.parsing.spreadsheet import is_spreadsheet, read_rows
from kschedctl.sources.validation.unknown_fields import unknown_field_text

KIND: Final = "Arrivals"
_TIME_FIELDS: Final = ("at", "end", "duration")
_NON_RESOURCE_COLUMNS: Final = (*_TIME_FIELDS, "name", "namespace", "priority")
_FIELDS: Final = (*_TIME_FIELDS, *ACTIONS, "grace")
_MAX_OFFSET_SECONDS: Final = 1_000_000_000
"""The largest offset from the start of a replay, in seconds (about thirty years)."""


class ReplayTime(Struct, frozen=True):
    """An offset from the start of a replay, or a timestamp.

    Attributes:
        seconds: The offset, or Unix time if `is_timestamp`.
        is_timestamp: Whether the input gave a timestamp.
    """

    seconds: float
    is_timestamp: bool = False

    def offset_from(self, epoch: float) -> float:
        """Return the offset in a replay that starts at Unix time `epoch`."""
        return self.seconds - epoch if self.is_timestamp else self.seconds


class Arrival(Struct, frozen=True):
    """A timed change to the cluster.

    Attributes:
        at: When the change is applied.
        action: The entry as written; one of its keys is in `ACTIONS`.
        pod: The pod, if the entry creates one.
        end: When the pod is deleted, whether or not it was scheduled.
        duration: How many seconds the pod runs after it is bound.
    """

    at: ReplayTime
    action: Mapping[str, Any]
    pod: Pod | None = None
    end: ReplayTime | None = None
    duration: float | None = None


def load_arrivals(path: str, stdin: BinaryIO | None = None) -> list[Arrival]:
    """Read a .csv or .tsv trace, or YAML or JSON documents of kind Arrivals.

    A trace has one pod per row. The columns `at` and `name` are required; `end`, `duration`, `namespace` and
    `priority` are optional. Any other column is a resource request.

    Raises:
        InputError: The file has one problem.
        InputErrors: The file has several problems.
    """
    errors: list[KschedError] = []
    arrivals: list[Arrival] = []
    raw_entries = (
        _trace_entries(path) if is_spreadsheet(path) else _document_entries(load_documents(path, stdin), errors)
    )
    for raw_entry, place in raw_entries:
        try:
            arrivals.append(_parse_arrival(raw_entry, place))
        except KschedError as error:
            errors.append(error)
    raise_all(errors)
    if not arrivals:
        raise InputError("contains no arrivals", place=Place(file=path))
    return arrivals


def _document_entries(
    documents: list[Document], errors: list[KschedError]
) -> Iterator[tuple[Mapping[str, Any], Place]]:
    for document in documents:
        kind = document.data.get("kind") if isinstance(document.data, dict) else None
        raw_entries = document.data.get("arrivals") if kind == KIND else None
        if not isinstance(raw_entries, list):
            hint = "Each entry needs at: and an action such as create:. Name a CSV trace *.csv."
            errors.append(
                InputError("expected kind Arrivals with a list of arrivals", place=document.place(), hint=hint)
            )
            continue
        for i, raw_entry in enumerate(raw_entries):
            place = document.place("arrivals", i)
            if isinstance(raw_entry, dict):
                yield raw_entry, place
            else:
                errors.append(InputError(f"expected an entry with at:, got {raw_entry!r}", place=place))


def _trace_entries(path: str) -> Iterator[tuple[Mapping[str, Any], Place]]:
    for cells, place in read_rows(Input(path), required_columns=("at", "name")):
        if "name" not in cells:
            raise InputError("name is required", place=place)
        requests = {column: cell for column, cell in cells.items() if column not in _NON_RESOURCE_COLUMNS}
        for column_name, cell in requests.items():
            if not re.match(r"[-+.0-9]", cell):
                hint = f"Every column except {', '.join(_NON_RESOURCE_COLUMNS)} is a resource request."
                raise InputError(f"column {column_name}: invalid quantity {cell!r:.40}", place=place, hint=hint)
        container = {"name": "main", "image": "trace", "resources": {"requests": requests}}
        spec: dict[str, Any] = {"containers": [container]}
        if "priority" in cells:
            spec["priority"] = _parse_int(cells["priority"], "priority", place)
        metadata = {"name": cells["name"], "namespace": cells.get("namespace", "default")}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
        times: dict[str, Any] = {column: cells[column] for column in _TIME_FIELDS if column in cells}
        yield {"create": pod, **times}, place


def _parse_int(cell_text: str, field_name: str, place: Place) -> int:
    try:
        return int(re.sub(r"\.0+$", "", cell_text))  # pandas writes 7.0 if the column has empty cells
    except ValueError:
        raise InputError(f"{field_name}: expected a whole number, got {cell_text!r}", place=place) from None


def _parse_arrival(raw_entry: Mapping[str, Any], place: Place) -> Arrival:
    if unknown_fields := [field_name for field_name in raw_entry if field_name not in _FIELDS]:
        raise InputError(
            f"unknown field {unknown_fields[0]}", place=place, hint=f"Valid fields: {', '.join(_FIELDS)}."
        )
    action_names = [field_name for field_name in ACTIONS if field_name in raw_entry]
    if len(action_names) != 1:
        raise InputError(f"expected one of {', '.join(ACTIONS)}, got {len(action_names)} of them", place=place)
    (action,) = action_names
    pod = None
    try:
        if action in ("create", "update"):
            obj = decode_manifest(raw_entry[action])
            _check_fields(raw_entry[action], type(obj))
            pod = obj if action == "create" and isinstance(obj, Pod) else None
        elif not all(isinstance(raw_entry[action].get(field_name), str) for field_name in ("kind", "name")) or (
            action == "patch" and "merge" not in raw_entry["patch"]
        ):
            raise InputError("expected kind and name of an object")
        else:
            kind, *_ = resolve_reference(raw_entry[action])
            _check_fields(raw_entry[action].get("merge"), kind)
    except InputError as error:
        raise InputError(f"{action}: {error.message}", place=place) from None
    except (UnsupportedError, AttributeError, TypeError) as error:
        raise InputError(f"{action}: {error}", place=place) from None
    grace_seconds = raw_entry.get("grace")
    if grace_seconds is not None and (type(grace_seconds) is not int or not 0 <= grace_seconds <= _MAX_OFFSET_SECONDS):
        raise InputError("grace: expected a whole number of seconds", place=place)
    arrival_time = _parse_time(raw_entry, "at", place)
    if arrival_time is None:
        raise InputError("at is required", place=place, hint="Set it to seconds from the start, or to a timestamp.")
    end_time = _parse_time(raw_entry, "end", place)
    duration = _parse_time(raw_entry, "duration", place)
    if pod is None and (end_time or duration):
        raise InputError("end and duration apply only to an entry that creates a pod", place=place)
    return Arrival(arrival_time, raw_entry, pod, end_time, None if duration is None else duration.seconds)


def _check_fields(raw_object: Any, kind: type[TopLevel]) -> None:
    unknown_field_message = unknown_field_text(raw_object, kind)
    if unknown_field_message is not None:
        raise InputError(unknown_field_message)


def _parse_time(raw_entry: Mapping[str, Any], field_name: str, place: Place) -> ReplayTime | None:
    raw_time = raw_entry.get(field_name)
    if raw_time is None:
        return None
    try:
        replay_time = ReplayTime(float(raw_time))
    except OverflowError:
        replay_time = ReplayTime(float("inf"))
    except (TypeError, ValueError):
        timestamp = None if field_name == "duration" else _parse_timestamp(raw_time)
        if timestamp is None:
            timestamp_hint = "" if field_name == "duration" else ", or a timestamp such as 2026-03-01T12:00:00Z"
            hint = f"Use a number of seconds{timestamp_hint}."
            raise InputError(f"{field_name}: invalid time {raw_time!r:.40}", place=place, hint=hint) from None
        return ReplayTime(timestamp, is_timestamp=True)
    if not 0 <= replay_time.seconds <= _MAX_OFFSET_SECONDS:
        message = f"{field_name}: must be between 0 and {_MAX_OFFSET_SECONDS} seconds, got {raw_time!s:.40}"
        raise InputError(message, place=place)
    return replay_time


def _parse_timestamp(raw_time: object) -> float | None:
    """Parse an ISO 8601 time, in UTC unless it has an offset. Formats such as 01/02/2026 are ambiguous."""
    try:
        parsed_datetime = datetime.fromisoformat(str(raw_time).upper().removesuffix(" UTC").replace("/", "-"))
    except ValueError:
        return None
    return parsed_datetime.replace(tzinfo=parsed_datetime.tzinfo or UTC).timestamp()
