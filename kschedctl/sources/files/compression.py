"""Decompress data within a size limit, and with little memory if it exceeds the limit."""

from __future__ import annotations

import io
import mmap
import zlib
from importlib import import_module
from typing import IO, Final, cast

MAX_UNMEASURED_BYTES = 128 * 2**20
"""The most unpacked data that is kept before its whole size is known. Larger content is unpacked a second time."""

_GZIP_MAGIC: Final = b"\x1f\x8b"
_MODULE_BY_MAGIC: Final = {_GZIP_MAGIC: "gzip", b"BZh": "bz2", b"\xfd7zXZ": "lzma"}
_CHUNK_BYTES: Final = 2**20


class GzipError(Exception):
    """The data cannot be unpacked."""


class UnpackLimitError(GzipError):
    """The data unpacks to more than the limit."""


def is_gzip(content: bytes | mmap.mmap) -> bool:
    """Return whether the content starts like gzip data."""
    return content[: len(_GZIP_MAGIC)] == _GZIP_MAGIC


def open_unpacked(content: bytes | mmap.mmap) -> IO[bytes]:
    """Return a stream that unpacks gzip, bzip2 or xz, and passes other content on. The caller must limit its reads."""
    stream = cast(IO[bytes], content if isinstance(content, mmap.mmap) else io.BytesIO(content))
    stream.seek(0)
    for magic, module_name in _MODULE_BY_MAGIC.items():
        if content[: len(magic)] == magic:
            return cast(IO[bytes], import_module(module_name).open(stream))
    return stream


def gunzip(content: bytes | mmap.mmap, max_bytes: int) -> bytes:
    """Return the unpacked content.

    Raises:
        UnpackLimitError: It is larger than `max_bytes`.
        GzipError: The content is not gzip data, or is truncated or damaged.
    """
    if not is_gzip(content):
        raise GzipError("not gzip data")
    size = 0
    try:
        # Closing frees the buffer, which the traceback of a collected error would keep.
        with open_unpacked(content) as stream, io.BytesIO() as unpacked:
            while chunk := stream.read(_CHUNK_BYTES):
                size += len(chunk)
                if size > max_bytes:
                    raise UnpackLimitError(f"unpacks to more than {max_bytes // 2**20} MiB")
                if size <= MAX_UNMEASURED_BYTES:
                    unpacked.write(chunk)
            if unpacked.tell() < size:
                stream.seek(unpacked.tell())
                while chunk := stream.read(min(_CHUNK_BYTES, size - unpacked.tell())):
                    unpacked.write(chunk)
            return unpacked.getvalue()
    except EOFError:
        raise GzipError("the gzip data is truncated") from None
    except (OSError, zlib.error) as error:
        raise GzipError(f"the gzip data is damaged: {error}") from None
