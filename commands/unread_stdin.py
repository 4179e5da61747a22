"""Refuse to answer while manifests wait on stdin that no argument reads.

Nothing here consumes stdin, because it may hold the rest of the script that a CI runner feeds to its shell.
"""

from __future__ import annotations

import os
import re
import stat
import sys
from contextlib import suppress
from pathlib import Path
from time import sleep
from typing import TYPE_CHECKING, Final

from kschedctl.errors import UsageError
from kschedctl.sources.files.compression import is_gzip

from .messages import print_stderr
from .output_files import OUTPUT_OPTIONS, path_arguments

if TYPE_CHECKING:
    from typer._click import Context

_MAX_BYTES: Final = 65_536
_POLL_SECONDS: Final = 0.25
_MAX_WAIT_SECONDS: Final = 5
_MAX_RENDER_SECONDS: Final = 120
_RENDERERS: Final = frozenset({"helm", "helmfile", "kustomize", "kubectl", "flux", "argocd", "jsonnet", "ytt"})
_ENCODING_BYTES: Final = b"\x00\xff\xfe\xef\xbb\xbf"
"""Byte order marks, and the padding of ASCII in UTF-16."""
_HINT: Final = "To check the manifests, add -f -. To ignore stdin, add </dev/null."


def refuse_unread_manifests(context: Context, *, waits: bool, refuses_any_data: bool = False) -> None:
    """Raise UsageError if stdin has manifests and is none of a command's paths.

    Args:
        context: The parsed command line.
        waits: Whether to wait for an earlier program of the pipeline that has not written anything yet.
        refuses_any_data: Whether to refuse a pipe with data if this system cannot show what that is.
    """
    arguments = path_arguments(context.command.params, context.params)
    paths = [path for flag, path in arguments if flag not in OUTPUT_OPTIONS]
    paths += context.params.get("manifests", ())  # those among the arguments of `gate`
    try:
        descriptor = sys.stdin.fileno()
        status = os.fstat(descriptor)
        if any(path == "-" or (os.path.exists(path) and os.path.samestat(status, os.stat(path))) for path in paths):
            return
        if waits and stat.S_ISFIFO(status.st_mode):
            _wait_for_pipeline(descriptor)
        content = _peek(descriptor)
    except (AttributeError, OSError, ValueError):  # stdin is closed, or is a caller's stream in memory
        return
    if content is None and refuses_any_data:
        raise UsageError("stdin has data, but no argument reads it", hint=_HINT)
    if content and starts_manifests(content):
        raise UsageError("stdin has manifests, but no argument reads them", hint=_HINT)


def starts_manifests(content: bytes) -> bool:
    """Return whether bytes look like the start of Kubernetes objects. A script that contains some does not."""
    text = _without_comments(content)
    starts_with_key = re.match(rb"""[-\[{\s]*+["']?\w+["']? *:""", text)
    has_type = re.search(rb"""\b(apiVersion|kind)["']? *:""", text)
    return is_gzip(content) or bool(starts_with_key and has_type)


def _without_comments(content: bytes) -> bytes:
    lines = (line.removeprefix(b"---").strip() for line in content.translate(None, _ENCODING_BYTES).splitlines())
    return b"\n".join(line for line in lines if line and not line.startswith((b"#", b"%")))


def _wait_for_pipeline(descriptor: int) -> None:
    waited_seconds = 0.0
    while _is_silent(descriptor) and (programs := _writing_programs(descriptor)):
        renderers = programs & _RENDERERS
        if renderers and waited_seconds >= _MAX_RENDER_SECONDS:
            raise UsageError(f"{min(renderers)} writes to stdin, but no argument reads it", hint=_HINT)
        if not renderers and waited_seconds >= _MAX_WAIT_SECONDS:
            print_stderr(f"stdin is a pipe that is still empty, and is not read. {_HINT}", "warning")
            return
        sleep(_POLL_SECONDS)
        waited_seconds += _POLL_SECONDS


def _is_silent(descriptor: int) -> bool:
    content = _peek(descriptor)
    return content is not None and not _without_comments(content)


def _writing_programs(descriptor: int) -> set[str]:
    """Return the programs of this session whose stdout is a pipe. A runner that only holds it open is not one."""
    programs = set()
    for process in Path("/proc").glob("[0-9]*") if sys.platform == "linux" else ():
        with suppress(OSError):  # it has ended, or is another user's
            is_in_session = os.getsid(int(process.name)) == os.getsid(0)
            if is_in_session and os.path.samestat(os.fstat(descriptor), (process / "fd/1").stat()):
                programs.add((process / "comm").read_text(errors="replace").strip())
    return programs


def _peek(descriptor: int) -> bytes | None:
    """Return the next bytes without consuming them or waiting, or None if there are some that cannot be seen."""
    mode = os.fstat(descriptor).st_mode
    if stat.S_ISREG(mode):
        content = os.read(descriptor, _MAX_BYTES)
        os.lseek(descriptor, -len(content), os.SEEK_CUR)
        return content
    if not (stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode)) or not _has_data(descriptor):
        return b""
    if stat.S_ISFIFO(mode):
        return _copy_of_pipe(descriptor)
    import socket

    with socket.socket(fileno=os.dup(descriptor)) as connection:
        return connection.recv(_MAX_BYTES, socket.MSG_PEEK)


def _has_data(descriptor: int) -> bool:
    if sys.platform == "win32":
        import _winapi
        import msvcrt

        return bool(_winapi.PeekNamedPipe(msvcrt.get_osfhandle(descriptor))[0])
    import fcntl
    import termios

    return any(fcntl.ioctl(descriptor, termios.FIONREAD, bytes(4)))


def _copy_of_pipe(descriptor: int) -> bytes | None:
    """Copy the start of a pipe with tee(2), which only Linux has."""
    if sys.platform != "linux":
        return None
    import ctypes

    reader, writer = os.pipe()
    try:
        size = ctypes.CDLL(None).tee(descriptor, writer, ctypes.c_size_t(_MAX_BYTES), os.SPLICE_F_NONBLOCK)
        return os.read(reader, size) if size > 0 else None
    finally:
        os.close(reader)
        os.close(writer)
