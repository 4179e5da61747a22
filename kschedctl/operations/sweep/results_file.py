"""Save sweep results as JSON Lines as they arrive, so that an interrupted sweep can resume."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from types import TracebackType
from typing import BinaryIO, Final

import msgspec

from kschedctl.errors import InputError, Place, UsageError
from kschedctl.operations.sweep.trials import TrialResult
from kschedctl.reports.model import API_VERSION
from kschedctl.reports.sweep.model import SweepTrial

_HEADER: Final = {"apiVersion": API_VERSION, "kind": "SweepResults"}
_HINT: Final = "Pass --results a new file, or one that an earlier sweep wrote."


class _ResultLine(msgspec.Struct):
    key: str
    trial: SweepTrial


class SweepResultsFile:
    """A results file, open for appending.

    Args:
        path: The file, or None to save nothing.
        resume: Load the results that it already holds.

    Attributes:
        saved_results: The loaded results by scenario key.

    Raises:
        UsageError: The file is not empty and `resume` is false.
        InputError: The file cannot be read or written, or is not a results file.
    """

    def __init__(self, path: str | None, *, resume: bool = False) -> None:
        self.saved_results: Mapping[str, SweepTrial] = {}
        self._path = path
        self._file: BinaryIO | None = None
        if path is None:
            return
        results_path = Path(path)
        file_bytes = b""
        try:
            if results_path.exists() and results_path.stat().st_size:
                if not resume:
                    hint = "Use --resume to continue from its results, or choose another file."
                    raise UsageError(f"{path} already exists", hint=hint)
                file_bytes = results_path.read_bytes()
            self.saved_results, complete_length = _parse_results(file_bytes, path)
            self._file = results_path.open("ab")
            self._file.truncate(complete_length)
            if not complete_length:
                self._write_line(msgspec.json.encode(_HEADER))
        except OSError as error:
            self._close()
            raise _file_error(path, error) from error

    def __enter__(self) -> SweepResultsFile:
        return self

    def __exit__(
        self, error_type: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self._close()

    def _close(self) -> None:
        # Every line is flushed, so closing can only repeat a failed write that has been reported.
        with suppress(OSError):
            if self._file is not None:
                self._file.close()

    def save(self, trial_result: TrialResult) -> None:
        """Save a result, unless it has no key or is an error, which the next run should retry.

        Raises:
            InputError: The file cannot be written.
        """
        if self._file is None or not trial_result.key or trial_result.trial.error is not None:
            return
        try:
            self._write_line(msgspec.json.encode(_ResultLine(trial_result.key, trial_result.trial)))
        except OSError as error:
            assert self._path is not None
            raise _file_error(self._path, error) from error

    def _write_line(self, line: bytes) -> None:
        assert self._file is not None
        self._file.write(line + b"\n")
        self._file.flush()


def _parse_results(file_bytes: bytes, path: str) -> tuple[dict[str, SweepTrial], int]:
    """Return the results and the byte length of the complete lines. The last line may be truncated."""
    complete_length = file_bytes.rfind(b"\n") + 1
    trials_by_key: dict[str, SweepTrial] = {}
    for line_number, line in enumerate(file_bytes[:complete_length].splitlines(), 1):
        try:
            if line_number == 1:
                if msgspec.json.decode(line) != _HEADER:
                    raise InputError("not a sweep results file", place=Place(path), hint=_HINT)
                continue
            result_line = msgspec.json.decode(line, type=_ResultLine)
        except (msgspec.DecodeError, UnicodeDecodeError) as error:
            location = Place(path, line=line_number)
            raise InputError(f"invalid sweep result: {error}", place=location, hint=_HINT) from error
        trials_by_key[result_line.key] = result_line.trial
    if not complete_length and not msgspec.json.encode(_HEADER).startswith(file_bytes):
        raise InputError("not a sweep results file", place=Place(path), hint=_HINT)
    return trials_by_key, complete_length


def _file_error(path: str, error: OSError) -> InputError:
    return InputError(f"cannot be used for results: {error.strerror or error}", place=Place(path))
