"""Handle encodings, closed pipes, full disks and closed descriptors on the standard streams."""

from __future__ import annotations

import errno
import io
import os
import sys
from typing import TYPE_CHECKING, TextIO

from kschedctl.errors import KschedError

if TYPE_CHECKING:
    from typing_extensions import Buffer


def configure_streams() -> None:
    """Make write errors raise KschedError on stdout and be ignored on stderr.

    A closed stdin reads as empty. Streams that are already replaced, as in tests, are unchanged.
    """
    if sys.stdin is None:
        sys.stdin = open(os.devnull, encoding="utf-8")  # noqa: SIM115 - lives as long as the process
    sys.stdout = _wrap_stream(sys.stdout, _StdoutStream, 1)
    sys.stderr = _wrap_stream(sys.stderr, _FailSafeStream, 2)


class _FailSafeStream(io.FileIO):
    """A stream that discards output after a failure, because the interpreter flushes again at exit."""

    def write(self, data: Buffer, /) -> int:
        """Write data. A pipe closed by its reader, such as `head`, is not an error."""
        try:
            return super().write(data)
        except BrokenPipeError:
            self._redirect_to_devnull()
        except OSError as error:
            self._redirect_to_devnull()
            if not (sys.platform == "win32" and error.errno == errno.EINVAL):  # a closed pipe on Windows
                self.on_write_error(error)
        return memoryview(data).nbytes

    def on_write_error(self, error: OSError) -> None:
        """Ignore a write error. One on stderr cannot be reported anywhere."""

    def _redirect_to_devnull(self) -> None:
        os.dup2(os.open(os.devnull, os.O_WRONLY), self.fileno())


class _StdoutStream(_FailSafeStream):
    def on_write_error(self, error: OSError) -> None:
        raise KschedError(f"cannot write the report: {error.strerror}") from error


def use_utf8() -> None:
    """Switch stdout to UTF-8 with LF line endings, so that file formats do not depend on the locale."""
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(encoding="utf-8", errors="backslashreplace", newline="\n")


def _encoding(stream: TextIO) -> str:
    """Avoid the legacy code page that Python picks for redirected output on Windows."""
    return "utf-8" if sys.platform == "win32" and not os.environ.get("PYTHONIOENCODING") else stream.encoding


def _wrap_stream(stream: TextIO | None, stream_type: type[_FailSafeStream], descriptor: int) -> TextIO:
    if stream is None:
        os.dup2(os.open(os.devnull, os.O_RDONLY), descriptor)  # writing fails, as it does on a closed stream
        return io.TextIOWrapper(io.BufferedWriter(stream_type(descriptor, "w", closefd=False)), encoding="utf-8")
    buffer = getattr(stream, "buffer", None)
    raw_stream = getattr(buffer, "raw", buffer)
    if type(raw_stream) is not io.FileIO:
        return stream
    stream.flush()
    return io.TextIOWrapper(
        io.BufferedWriter(stream_type(raw_stream.fileno(), "w", closefd=False)),
        encoding=_encoding(stream),
        errors="backslashreplace",  # names need not be ASCII, terminals may be
        line_buffering=descriptor == 2 or raw_stream.isatty(),
    )
