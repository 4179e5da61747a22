"""Read selected members of a tar archive without writing anything to disk."""

from __future__ import annotations

import posixpath
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import IO, Final, cast

from kschedctl.errors import InputError
from kschedctl.sources.files.compression import MAX_UNMEASURED_BYTES, open_unpacked
from kschedctl.sources.files.content import Buffer, Input, max_unpacked_size

MAX_MEMBERS: Final = 1_000_000
SCAN_FACTOR: Final = 4
"""Skipped members, mostly logs, cost time but no memory, so the whole archive has a higher limit."""

_MAX_PATH_LENGTH: Final = 4096
_BLOCK_BYTES: Final = 512
_CHUNK_BYTES: Final = 2**20
EXTRACT_HINT: Final = "Extract the archive (tar -xf FILE) and pass the directory."


def is_archive(source: Input) -> bool:
    """Return whether the content is a tar archive, compressed or not."""
    archive_bytes = source.raw()
    try:
        with _decompressed(source, archive_bytes) as stream:
            header = stream.read(_BLOCK_BYTES)
    except InputError:
        return False
    return header[257:262] == b"ustar" and b"\0" in header


def member_names(source: Input, archive_bytes: Buffer) -> Iterator[str]:
    """Yield the name of each member, and unpack no further than the caller reads.

    Raises:
        InputError: The archive is damaged, truncated or too large.
    """
    import tarfile

    with _decompressed(source, archive_bytes) as stream:
        reader = _ForwardReader(source, stream, SCAN_FACTOR * max_unpacked_size(len(archive_bytes)))
        with tarfile.open(fileobj=cast(IO[bytes], reader), mode="r:") as archive:
            for member in archive:
                yield member.name


def read_members(source: Input, is_wanted: Callable[[str], bool]) -> tuple[dict[str, bytes | None], int]:
    """Return the content of the wanted members by path, and the number of others. Links and special files map to None.

    Raises:
        InputError: The archive is damaged, truncated or too large.
    """
    members: dict[str, bytes | None] = {}
    try:
        other_files, size = _add_members(members, source, is_wanted, MAX_UNMEASURED_BYTES)
        if size > MAX_UNMEASURED_BYTES:
            _add_members(members, source, is_wanted, size)
    except InputError:
        members.clear()  # the traceback of a collected error would keep them
        raise
    return members, other_files


def _add_members(
    members: dict[str, bytes | None], source: Input, is_wanted: Callable[[str], bool], max_read_bytes: int
) -> tuple[int, int]:
    """Check the whole archive, but add members only up to a total size.

    Returns:
        The number of unwanted files, and the size of all wanted ones.
    """
    import tarfile

    archive_bytes = source.raw()
    max_wanted_bytes = max_unpacked_size(len(archive_bytes))
    wanted_bytes = other_files = 0
    with _decompressed(source, archive_bytes) as stream:
        reader = _ForwardReader(source, stream, SCAN_FACTOR * max_wanted_bytes)
        with tarfile.open(fileobj=cast(IO[bytes], reader), mode="r:") as archive:
            for entry_count, member in enumerate(archive, start=1):
                if entry_count > MAX_MEMBERS:
                    raise source.error(f"archive has more than {MAX_MEMBERS:,} entries", hint=EXTRACT_HINT)
                if len(member.name) > _MAX_PATH_LENGTH:
                    raise source.error(f"archive has a path longer than {_MAX_PATH_LENGTH:,} characters")
                member_path = posixpath.normpath(member.name).lstrip("/")
                if member.isdir() or not is_wanted(member_path):
                    other_files += not member.isdir()
                    continue
                wanted_bytes += member.size
                if wanted_bytes > max_wanted_bytes:
                    message = f"archive holds more than {max_wanted_bytes // 2**20} MiB of YAML and JSON"
                    raise source.error(message, hint=EXTRACT_HINT)
                if wanted_bytes > max_read_bytes:
                    continue
                is_regular_file = member.isreg() and not member.issparse()
                members[member_path] = b"".join(reader.chunks(member.size)) if is_regular_file else None
        reader.check_end()
    return other_files, wanted_bytes


@contextmanager
def _decompressed(source: Input, archive_bytes: Buffer) -> Iterator[IO[bytes]]:
    try:
        yield open_unpacked(archive_bytes)
    except InputError:
        raise
    except Exception as error:  # tarfile and the three decompressors share no narrower base class
        raise source.error(f"archive is damaged or truncated: {error}") from None


class _ForwardReader:
    """A file for `tarfile` that enforces the size limit and never seeks backward."""

    def __init__(self, source: Input, stream: IO[bytes], max_bytes: int) -> None:
        self._source = source
        self._stream = stream
        self._max_bytes = max_bytes
        self._position = 0
        self._last_read = b""

    def tell(self) -> int:
        return self._position

    def read(self, size: int) -> bytes:
        if not 0 <= size <= _CHUNK_BYTES:
            raise ValueError("invalid header size")
        self._last_read = self._stream.read(size)
        self._position += len(self._last_read)
        self._check_limit(self._position)
        return self._last_read

    def seek(self, position: int) -> None:
        for _ in self.chunks(position - self._position):
            pass

    def chunks(self, size: int) -> Iterator[bytes]:
        end_position = self._position + size
        self._check_limit(end_position)
        while self._position != end_position:
            if not (chunk := self.read(min(end_position - self._position, _CHUNK_BYTES))):
                raise EOFError("unexpected end of data")
            yield chunk

    def check_end(self) -> None:
        """Verify the end marker and the checksum; `tarfile` stops silently at a missing or bad header."""
        if self._last_read != bytes(_BLOCK_BYTES):
            raise EOFError("no end-of-archive marker")
        while chunk := self.read(_CHUNK_BYTES):
            if chunk.strip(b"\0"):
                raise ValueError("data after the end-of-archive marker")

    def _check_limit(self, position: int) -> None:
        if position > self._max_bytes:
            message = f"archive unpacks to more than {self._max_bytes // 2**20} MiB"
            raise self._source.error(message, hint=EXTRACT_HINT)
