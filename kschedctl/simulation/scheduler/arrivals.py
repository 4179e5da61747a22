"""Read timed pod arrivals and object changes from an `Arrivals` file or a CSV trace."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime
from typing import Any, BinaryIO, Final

from msgspec import Struct

from kschedctl.errors import InputError, KschedError, Place, UnsupportedError
from kschedctl.objects.meta import TopLevel
from kschedctl.objects.pod import Pod
from kschedctl.scheduler.queue.timeline_entries import ACTIONS, decode_manifest, resolve_reference
from kschedctl.sources.content import Input
from kschedctl.sources.document import Document, load_documents, raise_all
from kschedctl.sources.spreadsheet import is_spreadsheet, read_rows
from kschedctl.sources.unknown_fields import unknown_field_text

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
    problems: list[KschedError] = []
    arrivals: list[Arrival] = []
    entries = (
        _trace_entries(path)
        if is_spreadsheet(path)
        else _document_entries(load_documents(path, stdin), problems)
    )
    for data, place in entries:
        try:
            arrivals.append(_parse_arrival(data, place))
        except KschedError as error:
            problems.append(error)
    raise_all(problems)
    if not arrivals:
        raise InputError("contains no arrivals", place=Place(file=path))
    return arrivals


def _document_entries(
    documents: list[Document], problems: list[KschedError]
) -> Iterator[tuple[Mapping[str, Any], Place]]:
    for document in documents:
        kind = document.data.get("kind") if isinstance(document.data, dict) else None
        entries = document.data.get("arrivals") if kind == KIND else None
        if not isinstance(entries, list):
            hint = "Each entry needs at: and an action such as create:. Name a CSV trace *.csv."
            problems.append(
                InputError(
                    "expected kind Arrivals with a list of arrivals", place=document.place(), hint=hint
                )
            )
            continue
        for i, entry in enumerate(entries):
            place = document.place("arrivals", i)
            if isinstance(entry, dict):
                yield entry, place
            else:
                problems.append(InputError(f"expected an entry with at:, got {entry!r}", place=place))


def _trace_entries(path: str) -> Iterator[tuple[Mapping[str, Any], Place]]:
    for cells, place in read_rows(Input(path), required=("at", "name")):
        if "name" not in cells:
            raise InputError("name is required", place=place)
        requests = {name: cell for name, cell in cells.items() if name not in _NON_RESOURCE_COLUMNS}
        for name, cell in requests.items():
            if not re.match(r"[-+.0-9]", cell):
                hint = f"Every column except {', '.join(_NON_RESOURCE_COLUMNS)} is a resource request."
                raise InputError(f"column {name}: invalid quantity {cell!r:.40}", place=place, hint=hint)
        container = {"name": "main", "image": "trace", "resources": {"requests": requests}}
        spec: dict[str, Any] = {"containers": [container]}
        if "priority" in cells:
            spec["priority"] = _parse_int(cells["priority"], "priority", place)
        metadata = {"name": cells["name"], "namespace": cells.get("namespace", "default")}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}
        yield {"create": pod, **{name: cells[name] for name in _TIME_FIELDS if name in cells}}, place


def _parse_int(text: str, field: str, place: Place) -> int:
    try:
        return int(re.sub(r"\.0+$", "", text))  # pandas writes 7.0 if the column has empty cells
    except ValueError:
        raise InputError(f"{field}: expected a whole number, got {text!r}", place=place) from None


def _parse_arrival(data: Mapping[str, Any], place: Place) -> Arrival:
    if unknown := [name for name in data if name not in _FIELDS]:
        raise InputError(
            f"unknown field {unknown[0]}", place=place, hint=f"Valid fields: {', '.join(_FIELDS)}."
        )
    actions = [name for name in ACTIONS if name in data]
    if len(actions) != 1:
        raise InputError(f"expected one of {', '.join(ACTIONS)}, got {len(actions)} of them", place=place)
    (action,) = actions
    pod = None
    try:
        if action in ("create", "update"):
            obj = decode_manifest(data[action])
            _check_fields(data[action], type(obj))
            pod = obj if action == "create" and isinstance(obj, Pod) else None
        elif not all(isinstance(data[action].get(name), str) for name in ("kind", "name")) or (
            action == "patch" and "merge" not in data["patch"]
        ):
            raise InputError("expected kind and name of an object")
        else:
            kind, *_ = resolve_reference(data[action])
            _check_fields(data[action].get("merge"), kind)
    except InputError as error:
        raise InputError(f"{action}: {error.message}", place=place) from None
    except (UnsupportedError, AttributeError, TypeError) as error:
        raise InputError(f"{action}: {error}", place=place) from None
    grace = data.get("grace")
    if grace is not None and (type(grace) is not int or not 0 <= grace <= _MAX_OFFSET_SECONDS):
        raise InputError("grace: expected a whole number of seconds", place=place)
    at = _parse_time(data, "at", place)
    if at is None:
        raise InputError(
            "at is required", place=place, hint="Set it to seconds from the start, or to a timestamp."
        )
    end, duration = _parse_time(data, "end", place), _parse_time(data, "duration", place)
    if pod is None and (end or duration):
        raise InputError("end and duration apply only to an entry that creates a pod", place=place)
    return Arrival(at, data, pod, end, None if duration is None else duration.seconds)


def _check_fields(data: Any, kind: type[TopLevel]) -> None:
    text = unknown_field_text(data, kind)
    if text is not None:
        raise InputError(text)


def _parse_time(data: Mapping[str, Any], field: str, place: Place) -> ReplayTime | None:
    raw = data.get(field)
    if raw is None:
        return None
    try:
        replay_time = ReplayTime(float(raw))
    except OverflowError:
        replay_time = ReplayTime(float("inf"))
    except (TypeError, ValueError):
        timestamp = None if field == "duration" else _parse_timestamp(raw)
        if timestamp is None:
            timestamp_hint = "" if field == "duration" else ", or a timestamp such as 2026-03-01T12:00:00Z"
            hint = f"Use a number of seconds{timestamp_hint}."
            raise InputError(f"{field}: invalid time {raw!r:.40}", place=place, hint=hint) from None
        return ReplayTime(timestamp, is_timestamp=True)
    if not 0 <= replay_time.seconds <= _MAX_OFFSET_SECONDS:
        message = f"{field}: must be between 0 and {_MAX_OFFSET_SECONDS} seconds, got {raw!s:.40}"
        raise InputError(message, place=place)
    return replay_time


def _parse_timestamp(raw: object) -> float | None:
    """Parse an ISO 8601 time, in UTC unless it has an offset. Formats such as 01/02/2026 are ambiguous."""
    try:
        parsed = datetime.fromisoformat(str(raw).upper().removesuffix(" UTC").replace("/", "-"))
    except ValueError:
        return None
    return parsed.replace(tzinfo=parsed.tzinfo or UTC).timestamp()
