"""Recording and replay of extender calls, so that a snapshot can be analyzed offline."""

from __future__ import annotations

import hashlib
import json
from pathlib import Path
from typing import Any, Final

from kschedctl.control_plane.scheduler.extenders.transport import ExtenderCall, ExtenderCallError, HttpReply, Transport
from kschedctl.errors import InputError, Place, UnrecordedCallError
from kschedctl.sources.parsing.untrusted_json import parse_json

_HEADER: Final = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ExtenderRecording"}

CallOutcome = HttpReply | ExtenderCallError


class RecordingTransport:
    """A transport wrapper that records every exchange to `path`. Identical requests are sent only once.

    The file is JSON Lines: a header, then one line per exchange. The first call overwrites it.
    """

    def __init__(self, wrapped_transport: Transport, path: Path) -> None:
        self._wrapped_transport = wrapped_transport
        self._recording_path = path
        self._outcome_by_request: dict[str, CallOutcome] = {}

    def send(self, call: ExtenderCall) -> HttpReply:
        """Send a request and record the response.

        Raises:
            CallError: The call failed.
            InputError: The recording cannot be written.
        """
        request_hash = _request_hash(call)
        if request_hash not in self._outcome_by_request:
            call_outcome: CallOutcome
            try:
                call_outcome = self._wrapped_transport.send(call)
            except ExtenderCallError as error:
                call_outcome = error
            self._write_call(call, request_hash, call_outcome)
            self._outcome_by_request[request_hash] = call_outcome
        return _reply_or_raise(self._outcome_by_request[request_hash])

    def _write_call(self, call: ExtenderCall, request_hash: str, call_outcome: CallOutcome) -> None:
        recorded_call: dict[str, Any] = {
            "url": call.url,
            "verb": str(call.verb),
            "pod": _pod_name(call),
            "request": request_hash,
        }
        if isinstance(call_outcome, ExtenderCallError):
            recorded_call["error"] = str(call_outcome)
        else:
            recorded_call |= {"code": call_outcome.code, "body": call_outcome.body.decode("utf-8", "surrogateescape")}
        lines = [recorded_call] if self._outcome_by_request else [_HEADER, recorded_call]
        mode = "a" if self._outcome_by_request else "w"
        try:
            with self._recording_path.open(mode, encoding="utf-8") as recording_file:
                recording_file.writelines(json.dumps(json_line) + "\n" for json_line in lines)
        except OSError as error:
            error_message = f"cannot write the extender recording: {error.strerror}"
            raise InputError(error_message, place=Place(file=str(self._recording_path))) from error


class ReplayTransport:
    """A transport that replays a recording and makes no network calls.

    Raises:
        InputError: The file is unreadable or is not a recording.
    """

    def __init__(self, path: Path) -> None:
        self._recording_path = path
        self._outcome_by_request = _read_recording(path)

    def send(self, call: ExtenderCall) -> HttpReply:
        """Return the recorded response.

        Raises:
            CallError: The recorded call failed.
            InputError: The request is not in the recording.
        """
        call_outcome = self._outcome_by_request.get(_request_hash(call))
        if call_outcome is None:
            error_message = f"no recorded response from {call.url} for pod {_pod_name(call)} on these nodes"
            hint = "Use --allow-extenders to call the extenders and overwrite the recording."
            raise UnrecordedCallError(error_message, place=Place(file=str(self._recording_path)), hint=hint)
        return _reply_or_raise(call_outcome)


def _pod_name(call: ExtenderCall) -> str:
    metadata = call.request["Pod"]["metadata"]
    return f"{metadata['namespace']}/{metadata['name']}"


def _reply_or_raise(call_outcome: CallOutcome) -> HttpReply:
    if isinstance(call_outcome, ExtenderCallError):
        raise ExtenderCallError(str(call_outcome))
    return call_outcome


def _request_hash(call: ExtenderCall) -> str:
    """Hash a request's URL and body."""
    request_json = json.dumps([call.url, call.request], sort_keys=True, separators=(",", ":"))
    return hashlib.sha256(request_json.encode()).hexdigest()


def _read_recording(path: Path) -> dict[str, CallOutcome]:
    try:
        recording_lines = path.read_text(encoding="utf-8").splitlines()
    except (OSError, UnicodeDecodeError) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is not UTF-8 text"
        raise InputError(f"cannot be read: {reason}", place=Place(file=str(path))) from error
    outcome_by_request: dict[str, CallOutcome] = {}
    for line_number, line_text in enumerate(recording_lines, 1):
        try:
            recorded_call = parse_json(line_text)
            if line_number == 1:
                _check_header(recorded_call)
            elif "error" in recorded_call:
                outcome_by_request[recorded_call["request"]] = ExtenderCallError(recorded_call["error"])
            else:
                reply_body = recorded_call["body"].encode("utf-8", "surrogateescape")
                outcome_by_request[recorded_call["request"]] = HttpReply(int(recorded_call["code"]), reply_body)
        except (ValueError, KeyError, TypeError, AttributeError, OverflowError) as error:
            source_location = Place(file=str(path), line=line_number)
            raise InputError("not an extender recording", place=source_location, hint=_RECORDING_HINT) from error
    return outcome_by_request


_RECORDING_HINT: Final = "Create one with --allow-extenders --extender-recording FILE."


def _check_header(header_line: Any) -> None:
    if header_line != _HEADER:
        raise ValueError("another kind of file")
