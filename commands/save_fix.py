"""The `--save-fix` option."""

from __future__ import annotations

import os
from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from kschedctl.errors import UsageError

from .messages import print_stderr

if TYPE_CHECKING:
    from kschedctl.reports.suggest.fixes import FixReport

SaveFix = Annotated[
    str | None,
    typer.Option(
        "--save-fix",
        metavar="FILE",
        help="Write the first fix to a file that --changes reads. Without a fix, the file is left as it is.",
    ),
]

_PROOF_WARNINGS = {
    "some-orders": "the saved fix does not pass in every order of events",
    "partial": "the answer is still no with the saved fix, which solves only a part of the problem",
    "one-pod": "the saved fix was verified for one pod only",
    "assumed": "the saved fix assumes that a repair works",
}


def check_fix_path(path: str | None, change_files: Sequence[str] | None, *, searches: bool) -> None:
    """Reject a `--save-fix` that could not save anything, or that would overwrite the changes that it builds on."""
    if path is None:
        return
    if not searches:
        raise UsageError("--save-fix cannot be combined with --no-fixes or with two Kubernetes versions")
    if path in ("", "-"):
        raise UsageError("--save-fix requires a file name", hint="To read the fixes from stdout, use -o json.")
    if os.path.realpath(path) in map(os.path.realpath, change_files or ()):
        raise UsageError(
            "--save-fix would overwrite the file of --changes", hint="Save to another file, and pass both."
        )


def save_first_fix(path: str | None, fixes: Sequence[FixReport]) -> None:
    """Write the preferred fix, and warn if the same command with that file may not say yes.

    Raises:
        InputError: The file cannot be written.
    """
    if path is None:
        return
    if not fixes:
        print_stderr(f"no verified fix to save, so {path} was not written", "warning")
        return
    from kschedctl.sources.atomic_write import open_atomic
    from kschedctl.whatif.scenarios.changes_file import changes_document
    from kschedctl.writers.yaml_text import yaml_text

    fix = fixes[0]
    with open_atomic(path) as file:
        document = changes_document(fix.text, (change.entry for change in fix.changes))
        file.write(yaml_text(document).rstrip("\n").encode() + b"\n")
    if fix.proof in _PROOF_WARNINGS:
        print_stderr(_PROOF_WARNINGS[fix.proof], "warning")
