"""Keep an output from replacing an input.

A command declares its outputs first. Whatever names or opens an input then checks it against them, so the guard also
covers the files that only a scenario, a directory or a kubeconfig refers to.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from typing import NamedTuple

from kschedctl.errors import UsageError, printable_path

_FileId = tuple[int, int]


class OutputTarget(NamedTuple):
    """A file that a command will write.

    Attributes:
        flag: The option that names it.
        path: Its path.
        is_update: Returns whether the file at a path is of the kind that will be written, and so may be replaced.
        hint: What to do if it cannot be replaced.
        own_kinds: What an earlier run of the option may have written there. None if its writer protects the file.
    """

    flag: str
    path: str
    is_update: Callable[[str], bool] | None = None
    hint: str = "Choose another file."
    own_kinds: tuple[str, ...] | None = ()


class _InputIsOutput(Exception):
    """Not a KschedError, because a gate puts those in its report and then writes that report."""


_targets: ContextVar[Mapping[_FileId, OutputTarget] | None] = ContextVar("files to be replaced", default=None)


@contextmanager
def protect_inputs(targets: Sequence[OutputTarget]) -> Iterator[None]:
    """Make `check_input` refuse these files within the block.

    Raises:
        UsageError: An output is also an input, or two outputs name one file.
    """
    _check_distinct(targets)
    existing = {file_id: target for target in targets if (file_id := _file_id(target.path))}
    token = _targets.set(existing)
    try:
        yield
    except _InputIsOutput as conflict:
        message, hint = conflict.args
        raise UsageError(message, hint=hint) from None
    finally:
        _targets.reset(token)


def replaces_files() -> bool:
    """Return whether any output exists already. If none does, there is no need to look for inputs."""
    return bool(_targets.get())


def check_input(file: str | int) -> None:
    """End the enclosing `protect_inputs` block if a path, or the descriptor of stdin, is one of its outputs."""
    targets = _targets.get()
    if not targets or (file_id := _file_id(file)) is None or file_id not in targets:
        return
    target = targets[file_id]
    with protect_inputs(()):  # recognizing the file reads it
        if target.is_update is not None and target.is_update(target.path):
            return
    name = printable_path(file) if isinstance(file, str) else "on stdin"
    raise _InputIsOutput(f"{target.flag} would overwrite the input {name}", target.hint)


def is_same_file(first_path: str, second_path: str) -> bool:
    """Return whether two paths lead to one regular file."""
    file_id = _file_id(first_path)
    return file_id is not None and file_id == _file_id(second_path)


def _check_distinct(targets: Sequence[OutputTarget]) -> None:
    flag_by_path: dict[str, str] = {}
    for target in targets:
        is_stream = target.path.startswith("/dev/") or (os.path.exists(target.path) and not _file_id(target.path))
        if is_stream or "\0" in target.path:
            continue
        real_path = os.path.realpath(target.path)
        if flag_by_path.setdefault(real_path, target.flag) != target.flag:
            raise UsageError(f"{flag_by_path[real_path]} and {target.flag} must not name the same file")


def _file_id(file: str | int) -> _FileId | None:
    """Identify a regular file whatever link or spelling leads to it."""
    try:
        # A write resolves `missing/../name` too, which a read does not.
        status = os.stat(os.path.realpath(file) if isinstance(file, str) else file)
    except (OSError, ValueError):  # reading or writing it reports the problem
        return None
    return (status.st_dev, status.st_ino) if stat.S_ISREG(status.st_mode) else None
