"""Recording and replay of extender calls, so that a snapshot can be analyzed offline."""

from __future__ import annotations

import hashlib
import json
from pathlib import Path
from typing import Any, Final

from kschedctl.errors import InputError, Place
from kschedctl.scheduler.extenders.transport import ExtenderCall, ExtenderCallError, HttpReply, Transport
from kschedctl.sources.untrusted_json import parse_json

_HEADER: Final = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ExtenderRecording"}

CallOutcome = HttpReply | ExtenderCallError


class RecordingTransport:
    """A transport wrapper that records every exchange to `path`. Identical requests are sent only once.

    The file is JSON Lines: a header, then one line per exchange. The first call overwrites it.
    """

    def __init__(self, inner: Transport, path: Path) -> None:
        self._inner, self._path = inner, path
        self._outcomes: dict[str, CallOutcome] = {}

    def send(self, call: ExtenderCall) -> HttpReply:
        """Send a request and record the response.

        Raises:
            CallError: The call failed.
            InputError: The recording cannot be written.
        """
        key = _request_hash(call)
        if key not in self._outcomes:
            outcome: CallOutcome
            try:
                outcome = self._inner.send(call)
            except ExtenderCallError as error:
                outcome = error
            self._write(call, key, outcome)
            self._outcomes[key] = outcome
        return _reply_or_raise(self._outcomes[key])

    def _write(self, call: ExtenderCall, key: str, outcome: CallOutcome) -> None:
        pod = call.request["Pod"]["metadata"]
        line: dict[str, Any] = {
            "url": call.url,
            "verb": str(call.verb),
            "pod": f"{pod['namespace']}/{pod['name']}",
            "request": key,
        }
        if isinstance(outcome, ExtenderCallError):
            line["error"] = str(outcome)
        else:
            line |= {"code": outcome.code, "body": outcome.body.decode("utf-8", "surrogateescape")}
        lines = [line] if self._outcomes else [_HEADER, line]
        try:
            with self._path.open("a" if self._outcomes else "w", encoding="utf-8") as file:
                file.writelines(json.dumps(entry) + "\n" for entry in lines)
        except OSError as error:
            text = f"cannot write the extender recording: {error.strerror}"
            raise InputError(text, place=Place(file=str(self._path))) from error


class ReplayTransport:
    """A transport that replays a recording and makes no network calls.

    Raises:
        InputError: The file is unreadable or is not a recording.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._outcomes = _read_recording(path)

    def send(self, call: ExtenderCall) -> HttpReply:
        """Return the recorded response.

        Raises:
            CallError: The recorded call failed.
            InputError: The request is not in the recording.
        """
        outcome = self._outcomes.get(_request_hash(call))
        if outcome is None:
            pod = call.request["Pod"]["metadata"]
            text = f"no recorded response from {call.url} for pod {pod['namespace']}/{pod['name']} on these nodes"
            hint = "Use --allow-extenders to call the extenders and overwrite the recording."
            raise InputError(text, place=Place(file=str(self._path)), hint=hint)
        return _reply_or_raise(outcome)


def _reply_or_raise(outcome: CallOutcome) -> HttpReply:
    if isinstance(outcome, ExtenderCallError):
        raise ExtenderCallError(str(outcome))
    return outcome


def _request_hash(call: ExtenderCall) -> str:
    """Hash a request's URL and body."""
    text = json.dumps([call.url, call.request], sort_keys=True, separators=(",", ":"))
    return hashlib.sha256(text.encode()).hexdigest()


def _read_recording(path: Path) -> dict[str, CallOutcome]:
    try:
        lines = path.read_text(encoding="utf-8").splitlines()
    except (OSError, UnicodeDecodeError) as error:
        reason = error.strerror if isinstance(error, OSError) else "it is not UTF-8 text"
        raise InputError(f"cannot be read: {reason}", place=Place(file=str(path))) from error
    outcomes: dict[str, CallOutcome] = {}
    for line_number, text in enumerate(lines, 1):
        try:
            line = parse_json(text)
            if line_number == 1:
                _check_header(line)
            elif "error" in line:
                outcomes[line["request"]] = ExtenderCallError(line["error"])
            else:
                body = line["body"].encode("utf-8", "surrogateescape")
                outcomes[line["request"]] = HttpReply(int(line["code"]), body)
        except (ValueError, KeyError, TypeError, AttributeError, OverflowError) as error:
            place = Place(file=str(path), line=line_number)
            raise InputError("not an extender recording", place=place, hint=_RECORDING_HINT) from error
    return outcomes


_RECORDING_HINT: Final = "Create one with --allow-extenders --extender-recording FILE."


def _check_header(line: Any) -> None:
    if line != _HEADER:
        raise ValueError("another kind of file")
