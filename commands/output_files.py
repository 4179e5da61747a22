"""The options that write files, which every command checks against its inputs before it starts."""

from __future__ import annotations

import errno
import os
import re
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from kschedctl.errors import InputError, KschedError, Place, UsageError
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
        yield OutputTarget("--save-fix", path, lambda _: True)  # reading it as --changes checks its kind
    else:
        hint = "It writes a file for --changes, and does not edit manifests. Choose another file, such as fix.yaml."
        yield OutputTarget("--save-fix", path, partial(_has_kind, "Changes"), hint)


def _report_file(argument: str, _: _Options) -> Iterator[OutputTarget]:
    format_name, _equals_sign, path = argument.partition("=")
    if path:
        yield OutputTarget(f"--output-file {format_name}", path, partial(_has_kind, "Gate"))


def _snapshot_files(path: str, options: _Options) -> Iterator[OutputTarget]:
    from kschedctl.sources.snapshots.list_writer import directory_files, is_own_list
    from kschedctl.sources.snapshots.snapshot import KIND

    if "redact" not in options:  # `render` guards its own directory
        return
    form = options.get("to")
    if path == "-":
        return
    if options["redact"]:
        hint = "Redaction cannot be undone. Write the redacted copy to another path."
        files = directory_files(path).values() if form == "directory" else [path]
        yield from (OutputTarget("-o", file, hint=hint) for file in files)
    elif form == "directory":
        hint = "Choose another directory."
        yield from (OutputTarget("-o", file, is_own_list, hint) for file in directory_files(path).values())
    elif form is None:  # the output then has the other form than the input
        yield OutputTarget("-o", path)
    else:
        yield OutputTarget("-o", path, is_own_list if form == "list" else partial(_has_kind, KIND))


def _recording_file(path: str, options: _Options) -> Iterator[OutputTarget]:
    if options["allow_extenders"]:
        yield OutputTarget("--extender-recording", path)


def _plain_file(flag: str, path: str, _: _Options) -> Iterator[OutputTarget]:
    yield OutputTarget(flag, path)


OUTPUT_OPTIONS: Final[Mapping[str, Callable[[str, _Options], Iterator[OutputTarget]]]] = {
    "--save-fix": _fix_file,
    "--output-file": _report_file,
    "--output": _snapshot_files,
    "--extender-recording": _recording_file,
    **{flag: partial(_plain_file, flag) for flag in ("--graph", "--metrics-file", "--names-to", "--results")},
}
"""What each option writes, given its value and all options. Any other parameter that takes a path is an input."""


@contextmanager
def guard_outputs(parameters: Sequence[Parameter], options: _Options) -> Iterator[None]:
    """Run a command only if none of its outputs is one of its inputs.

    Raises:
        UsageError: An output would replace an input or another output, or a path is empty.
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
    from kschedctl.sources.files.content import Input
    from kschedctl.sources.parsing.document import parse
    from kschedctl.sources.snapshots.snapshot import API_VERSION

    try:
        parsed = parse(Input(path))
    except KschedError:
        return False
    types: list[object] = [part.envelope and (part.envelope.api_version, part.envelope.kind) for part in parsed.json]
    yaml_data = (document.data for document in parsed.yaml)
    types += (isinstance(data, dict) and (data.get("apiVersion"), data.get("kind")) for data in yaml_data)
    return not parsed.problems and bool(types) and all(type_ == (API_VERSION, kind) for type_ in types)
