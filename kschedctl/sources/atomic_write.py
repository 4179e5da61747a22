"""Write files atomically."""

from __future__ import annotations

import gzip
import os
import secrets
import stat
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO, Protocol

from kschedctl.errors import InputError, Place

_GZIP_LEVEL = 6
_LINES_PER_WRITE = 2000


class BinaryWriter(Protocol):
    """A writable binary stream."""

    def write(self, data: bytes, /) -> int:
        """Write the bytes."""


@contextmanager
def open_atomic(path: str, *, private: bool = False) -> Iterator[BinaryWriter]:
    """Open a file that replaces `path` if the block succeeds, gzipped if the name ends in `.gz`.

    Output is reproducible. Pipes and devices are written directly. Symbolic links and the permissions of an
    existing file are preserved. With `private`, only the owner can read a new file.

    Raises:
        InputError: The file cannot be written.
    """
    if "\0" in path:
        raise InputError("cannot be written: invalid file name", place=Place(path))
    target_path = Path(os.path.realpath(path))
    try:
        if _is_special(Path(path)):
            with open(path, "wb") as special_file, _gzip_if_needed(special_file, path) as output_stream:
                yield output_stream
            return
        temporary_path = target_path.with_name(f".{target_path.name}.{secrets.token_hex(4)}.tmp")
        try:
            with _new_file(temporary_path, target_path, private=private) as file:
                with _gzip_if_needed(file, path) as output_stream:
                    yield output_stream
                file.flush()
                os.fsync(file.fileno())
            temporary_path.replace(target_path)
        finally:
            temporary_path.unlink(missing_ok=True)
    except OSError as error:
        raise InputError(f"cannot be written: {error.strerror or error}", place=Place(path)) from None


def _new_file(path: Path, target_path: Path, *, private: bool) -> BinaryIO:
    """Create a file whose permissions are never wider than its final ones."""
    try:
        file_mode = stat.S_IMODE(target_path.stat().st_mode)
    except FileNotFoundError:
        file_mode = None
    # Without O_BINARY, Windows opens the descriptor in text mode.
    open_flags = os.O_WRONLY | os.O_CREAT | os.O_EXCL | getattr(os, "O_BINARY", 0)
    descriptor = os.open(path, open_flags, 0o600 if private or file_mode is not None else 0o666)
    if file_mode is not None and not private:
        os.chmod(descriptor if os.chmod in os.supports_fd else path, file_mode)
    return os.fdopen(descriptor, "wb")


def _is_special(path: Path) -> bool:
    """Return whether to write in place. `/dev/stdout` may resolve to a regular file but must not be replaced."""
    return path.exists() and (not path.is_file() or path.is_relative_to("/dev"))


@contextmanager
def _gzip_if_needed(file: BinaryIO, path: str) -> Iterator[BinaryWriter]:
    """Wrap the file in a gzip writer if needed."""
    if not path.endswith(".gz"):
        yield file
        return
    with gzip.GzipFile("", "wb", _GZIP_LEVEL, file, mtime=0) as gzip_file:
        yield gzip_file


def write_lines(stream: BinaryWriter, encoded_items: Iterable[bytes]) -> None:
    """Write the elements of a JSON array, one per line."""
    separator = b"\n"
    buffered_lines: list[bytes] = []
    for encoded_item in encoded_items:
        buffered_lines.append(encoded_item)
        if len(buffered_lines) == _LINES_PER_WRITE:
            stream.write(separator + b",\n".join(buffered_lines))
            buffered_lines.clear()
            separator = b",\n"
    if buffered_lines:
        stream.write(separator + b",\n".join(buffered_lines))
