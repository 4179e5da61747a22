"""The `--save-fix` option."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated, Any, NamedTuple

import typer

from kschedctl.errors import UsageError
from kschedctl.sources.files.overwrite_guard import is_same_file

from .messages import print_stderr

if TYPE_CHECKING:
    from kschedctl.reports.fixes.model import FixReport

SaveFix = Annotated[
    str | None,
    typer.Option(
        "--save-fix",
        metavar="FILE",
        help="Write the first fix to a file for --changes. If no fix is found, an existing file is left as it is.",
    ),
]

_PROOF_WARNINGS = {
    "some-orders": "the saved fix does not pass in every order of events",
    "partial": "the answer is still no with the saved fix, which solves only a part of the problem",
    "one-pod": "the saved fix was verified for one pod only",
    "assumed": "the saved fix assumes that a repair works",
    "untested": "the saved fix is untested; to test it, add --suggest",
}


class FixFile(NamedTuple):
    """The file of `--save-fix`. `has_applied_changes` says that `--changes` reads it, so the fix builds on it."""

    path: str
    has_applied_changes: bool


def prepare_fix_file(path: str | None, change_files: Sequence[str] | None, *, searches: bool) -> FixFile | None:
    """Return where to save the fix, if anywhere.

    Raises:
        UsageError: The option could not save anything.
    """
    if path is None:
        return None
    if not searches:
        raise UsageError("--save-fix cannot be combined with --no-fixes or with two Kubernetes versions")
    if path == "-":
        raise UsageError("--save-fix requires a file name", hint="To read the fixes from stdout, use -o json.")
    return FixFile(path, any(is_same_file(path, change_file) for change_file in change_files or ()))


def save_first_fix(fix_file: FixFile | None, fixes: Sequence[FixReport]) -> None:
    """Write the preferred fix, and warn if the same command with that file may not say yes.

    Raises:
        InputError: The file cannot be written.
    """
    if fix_file is None:
        return
    if not fixes:
        print_stderr(f"no verified fix to save, so {fix_file.path} was not written", "warning")
        return
    from kschedctl.sources.files.atomic_write import open_atomic
    from kschedctl.whatif.scenarios.changes_file import changes_document

    fix = fixes[0]
    text = _file_text(fix_file, changes_document(fix.text, (change.entry for change in fix.changes)))
    with open_atomic(fix_file.path) as file:
        file.write(text.encode())
    if fix_file.has_applied_changes:
        print_stderr(f"appended the fix to the changes in {fix_file.path}", "note")
    if fix.destroys_data:
        print_stderr("the saved fix can erase the data of a volume, if it is made in the cluster", "warning")
    if fix.doubt:
        print_stderr(f"the answer is uncertain with the saved fix: {fix.doubt}", "warning")
    elif fix.proof in _PROOF_WARNINGS:
        print_stderr(_PROOF_WARNINGS[fix.proof], "warning")


def _file_text(fix_file: FixFile, document: dict[str, Any]) -> str:
    """Return the new content. Earlier changes keep their format, and a new file's name sets its format."""
    import json

    from kschedctl.sources.files.content import Input
    from kschedctl.sources.parsing.document import parse
    from kschedctl.whatif.scenarios.changes_file import change_documents
    from kschedctl.writers.yaml_text import yaml_text

    def json_text(value: object) -> str:
        return json.dumps(value, indent=2, ensure_ascii=False) + "\n"

    fix_as_yaml = yaml_text(document).rstrip("\n") + "\n"
    if not fix_file.has_applied_changes:
        return json_text(document) if fix_file.path.endswith((".json", ".json.gz")) else fix_as_yaml
    # A document of its own lets the earlier changes settle first, as they did when the fix was verified.
    if parse(Input(fix_file.path)).json:
        return json_text([*(earlier.data for earlier in change_documents(fix_file.path)), document])
    return bytes(Input(fix_file.path).read()).decode().rstrip("\n") + "\n---\n" + fix_as_yaml
