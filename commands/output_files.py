"""The options that write files, which every command checks against its inputs and other files before it starts."""

from __future__ import annotations

import errno
import os
import re
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from kschedctl.errors import InputError, Place, UsageError, printable_path
from kschedctl.sources.files.overwrite_guard import (
    OutputTarget,
    check_input,
    is_same_file,
    protect_inputs,
    replaces_files,
)

if TYPE_CHECKING:
    from typer._click import Parameter

_Options = Mapping[str, Any]
MAY_BE_EMPTY: Final = ("--catalogue", "--base", "--base-kustomize")
"""The inputs that a command can do without. Scripts pass an unset variable for them."""
_PATH_METAVAR: Final = re.compile(r"FILE|PATH|DIR|SCENARIO|MODULE|SNAPSHOT|BEFORE|AFTER")


def _fix_file(path: str, options: _Options) -> Iterator[OutputTarget]:
    change_files = options["change_files"] or ()
    if any(is_same_file(path, earlier_file) for earlier_file in change_files[:-1]):
        hint = "The fix comes after all changes, so save it to the last file of --changes, or to a new one."
        yield OutputTarget("--save-fix", path, hint=hint)
    elif change_files and is_same_file(path, change_files[-1]):
        # Reading it as --changes checks its kind.
        yield OutputTarget("--save-fix", path, lambda _: True, own_kinds=None)
    else:
        hint = "It writes a file for --changes, and does not edit manifests. Choose a new file."
        yield OutputTarget("--save-fix", path, partial(_has_kind, "Changes"), hint, ("Changes",))


def _report_file(argument: str, _: _Options) -> Iterator[OutputTarget]:
    format_name, _equals_sign, path = argument.partition("=")
    if path:
        yield OutputTarget(f"--output-file {format_name}", path, partial(_has_kind, "Gate"), own_kinds=("Gate",))


def _snapshot_files(path: str, options: _Options) -> Iterator[OutputTarget]:
    from kschedctl.sources.snapshots.list_writer import directory_files, is_own_list
    from kschedctl.sources.snapshots.snapshot import KIND

    if "redact" not in options:  # `render` guards its own directory
        return
    form = options.get("to")
    if path == "-":
        return
    # Only `save_directory` knows which kinds have objects, and so which files it replaces.
    own_kinds = None if form == "directory" else (KIND, "List")
    target = partial(OutputTarget, "-o", own_kinds=own_kinds)
    if options["redact"]:
        hint = "Redaction cannot be undone. Write the redacted copy to another path."
        files = directory_files(path).values() if form == "directory" else [path]
        yield from (target(file, hint=hint) for file in files)
    elif form == "directory":
        hint = "Choose another directory."
        yield from (target(file, is_own_list, hint) for file in directory_files(path).values())
    elif form is None:  # the output then has the other form than the input
        yield target(path)
    else:
        yield target(path, is_own_list if form == "list" else partial(_has_kind, KIND))


def _recording_file(path: str, options: _Options) -> Iterator[OutputTarget]:
    if options["allow_extenders"]:
        yield OutputTarget("--extender-recording", path, own_kinds=("ExtenderRecording",))


def _plain_file(flag: str, own_kinds: tuple[str, ...] | None, path: str, _: _Options) -> Iterator[OutputTarget]:
    yield OutputTarget(flag, path, own_kinds=own_kinds)


OUTPUT_OPTIONS: Final[Mapping[str, Callable[[str, _Options], Iterator[OutputTarget]]]] = {
    "--save-fix": _fix_file,
    "--output-file": _report_file,
    "--output": _snapshot_files,
    "--extender-recording": _recording_file,
    "--graph": partial(_plain_file, "--graph", ()),
    "--metrics-file": partial(_plain_file, "--metrics-file", ()),
    "--names-to": partial(_plain_file, "--names-to", ("names",)),
    "--results": partial(_plain_file, "--results", None),
}
"""What each option writes, given its value and all options. Any other parameter that takes a path is an input."""


@contextmanager
def guard_outputs(parameters: Sequence[Parameter], options: _Options) -> Iterator[None]:
    """Run a command only if none of its outputs is one of its inputs, or a file that the user would miss.

    Raises:
        UsageError: An output would replace an input, another output or such a file, or a path is empty.
        InputError: A path leads into a loop of symbolic links.
    """
    targets: list[OutputTarget] = []
    inputs: list[tuple[str, str]] = []
    # `render` checks its own inputs, after it has marked its earlier output as outdated.
    writes_directory = any((parameter.opts[0], parameter.metavar) == ("--output", "DIR") for parameter in parameters)
    for flag, argument in path_arguments(parameters, options):
        if flag in OUTPUT_OPTIONS or not writes_directory:
            _check_path(flag, argument)
        own_targets = list(OUTPUT_OPTIONS[flag](argument, options)) if flag in OUTPUT_OPTIONS else []
        targets += own_targets
        if not own_targets:
            inputs.append((flag, argument))
    with protect_inputs(targets):
        for flag, argument in inputs if replaces_files() else ():
            _check_argument(flag, argument, recursive=bool(options.get("recursive")))
        with protect_inputs(()):  # recognizing a file reads it
            for target in targets:
                _check_replaceable(target)
        yield


def takes_path(parameter: Parameter) -> bool:
    """Return whether a parameter can name a file or directory."""
    return bool(_PATH_METAVAR.search(parameter.metavar or ""))


def path_arguments(parameters: Sequence[Parameter], options: _Options) -> Iterator[tuple[str, str]]:
    """Yield each value that can be a path, after its flag."""
    for parameter in parameters:
        values = options.get(parameter.name or "")
        if values is not None and takes_path(parameter):
            for value in values if isinstance(values, list | tuple) else [values]:
                yield parameter.opts[0], str(value)


def _check_path(flag: str, argument: str) -> None:
    """Reject what pathlib mishandles: it takes an empty path for the working directory, and crashes on a loop."""
    if not argument and flag not in MAY_BE_EMPTY:
        subject = flag if flag.startswith("-") else "an argument"
        raise UsageError(
            f"{subject} requires a path, but the value is empty", hint="Check for an unset shell variable."
        )
    try:
        os.stat(argument)
    except (OSError, ValueError) as error:  # its reader or writer reports any other problem
        if isinstance(error, OSError) and error.errno == errno.ELOOP:
            raise InputError("too many levels of symbolic links", place=Place(argument)) from None


def _check_argument(flag: str, argument: str, *, recursive: bool) -> None:
    from kschedctl.sources.files.content import RECURSIVE_SUFFIX, STDIN
    from kschedctl.sources.loading.paths import check_input_path
    from kschedctl.sources.manifests.repository import Repository

    if argument == STDIN:
        with suppress(OSError):  # a caller's stream in memory has no descriptor
            check_input(sys.stdin.fileno())
    elif flag.endswith("-kustomize"):
        for path in Repository().kustomization_inputs(argument):
            check_input(path)
    elif recursive and os.path.isdir(argument) and not flag.endswith("-cluster"):
        check_input_path(argument + RECURSIVE_SUFFIX)
    else:
        check_input_path(argument)
        check_input(re.sub(r"[=:]\w+$", "", argument))  # FILE=N and FILE.py:CLASS


def _has_kind(kind: str, path: str) -> bool:
    """Return whether a file holds only documents of one of kschedctl's own kinds."""
    from .existing_files import has_kind

    return has_kind(kind, path)


def _check_replaceable(target: OutputTarget) -> None:
    if target.own_kinds is None or target.path.startswith("/dev/") or "\0" in target.path:
        return
    path = os.path.realpath(target.path)  # a write resolves `missing/../name` too
    if not os.path.isfile(path) or not os.path.getsize(path):
        return
    from .existing_files import protected_content  # most outputs are new

    if content := protected_content(path, target.own_kinds):
        message = f"{target.flag} would overwrite {printable_path(target.path)}, which holds {content}"
        raise UsageError(message, hint=target.hint)
