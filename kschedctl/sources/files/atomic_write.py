"""Write files atomically, alone or as a group."""

from __future__ import annotations

import os
import signal
import stat
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from itertools import islice
from pathlib import Path
from typing import BinaryIO, NamedTuple, Protocol

from kschedctl.errors import InputError, Place

_GZIP_LEVEL = 6
_LINES_PER_WRITE = 2000


class BinaryWriter(Protocol):
    """A writable binary stream."""

    def write(self, data: bytes, /) -> int:
        """Write the bytes."""


class _Replacement(NamedTuple):
    """A complete temporary file and its destination. Without one, the destination is removed."""

    name: str
    target: Path
    temporary: Path | None


_pending: ContextVar[list[_Replacement] | None] = ContextVar("pending replacements", default=None)


@contextmanager
def replace_together(*, joins_outer: bool = True) -> Iterator[list[_Replacement]]:
    """Defer the block's `open_atomic` and `remove_atomic` calls to its end, so that all or none take effect.

    A nested block joins the outer one, unless `joins_outer` is false.

    Raises:
        InputError: A file cannot be replaced.
    """
    outer_replacements = _pending.get() if joins_outer else None
    replacements: list[_Replacement] = []
    token = _pending.set(replacements)
    try:
        yield replacements
        if outer_replacements is not None:
            outer_replacements += replacements
            replacements = []
        elif replacements:
            with _signals_deferred():
                _commit(replacements)
    finally:
        _pending.reset(token)
        _discard(replacement.temporary for replacement in replacements)


def _commit(replacements: list[_Replacement]) -> None:
    backups: list[tuple[Path, Path | None]] = []
    try:
        for name, target, temporary in replacements:
            try:
                if len(replacements) > 1:
                    backups.append((target, _back_up(target)))
                if temporary is None:
                    target.unlink(missing_ok=True)
                else:
                    temporary.replace(target)
            except OSError as error:
                raise _write_error(name, error) from None
    except BaseException:
        for target, backup in reversed(backups):
            with suppress(OSError):
                if backup is None:
                    target.unlink()
                else:
                    backup.replace(target)
                    _discard([backup])  # renaming a link to the same file does nothing
        raise
    _discard(backup for _, backup in backups)


def _back_up(target: Path) -> Path | None:
    if not os.path.lexists(target):
        return None
    backup = _temporary_path(target)
    try:
        os.link(target, backup, follow_symlinks=False)
    except (OSError, NotImplementedError):  # the file system has no hard links
        target.replace(backup)
    return backup


@contextmanager
def _signals_deferred() -> Iterator[None]:
    """Keep a canceled CI job from ending between two renames."""
    if not hasattr(signal, "pthread_sigmask"):
        yield
        return
    previous_mask = signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGINT, signal.SIGTERM, signal.SIGHUP))
    try:
        yield
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, previous_mask)


def _discard(paths: Iterable[Path | None]) -> None:
    for path in filter(None, paths):
        with suppress(OSError):
            path.unlink()


def _temporary_path(target: Path) -> Path:
    return target.with_name(f".{target.name[:50]}.{os.urandom(4).hex()}.tmp")


def _write_error(path: str, error: OSError) -> InputError:
    return InputError(f"cannot be written: {error.strerror or error}", place=Place(path))


def remove_atomic(path: str) -> None:
    """Remove a file, together with the replacements of an enclosing `replace_together`."""
    with replace_together() as replacements:
        replacements.append(_Replacement(path, Path(path), None))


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
        temporary_path = _temporary_path(target_path)
        with replace_together() as replacements:
            replacements.append(_Replacement(path, target_path, temporary_path))
            with _new_file(temporary_path, target_path, private=private) as file:
                with _gzip_if_needed(file, path) as output_stream:
                    yield output_stream
                file.flush()
                os.fsync(file.fileno())
    except OSError as error:
        raise _write_error(path, error) from None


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
    import gzip

    with gzip.GzipFile("", "wb", _GZIP_LEVEL, file, mtime=0) as gzip_file:
        yield gzip_file


def write_lines(stream: BinaryWriter, encoded_items: Iterable[bytes]) -> None:
    """Write the elements of a JSON array, one per line."""
    separator = b"\n"
    remaining_items = iter(encoded_items)
    while lines := list(islice(remaining_items, _LINES_PER_WRITE)):
        stream.write(separator + b",\n".join(lines))
        separator = b",\n"
