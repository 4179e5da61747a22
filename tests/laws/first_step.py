"""The law that the first step of a screen makes progress.

The step is followed as a user would follow it: manifests and Helm values are edited in their files, and changes to the
cluster are passed with `--changes`. A drain gets the flags that it is told to add. The same command is then asked
again. Advice in words has no changes, and is not followed.
"""

import json
import shlex
from dataclasses import dataclass
from pathlib import Path

import jsonpatch
import yaml

from kschedctl.reports.fixes.model import FixChange, FixReport, HelmValue
from tests.laws.screens import Screen, effects_of, show

CHANGES_FILE = "first-step.json"
DRAIN_FLAGS = ("--force", "--delete-emptydir-data", "--disable-eviction")


@dataclass(frozen=True)
class Outcome:
    """The screens before and after a step. `breach` says how the step breaks the law, and is empty if it does not."""

    before: Screen
    after: Screen | None = None
    breach: str = ""


def follow_first_step(command: str) -> Outcome:
    """Ask a question in the working directory, whose files this edits."""
    before = show(command)
    fix = before.first_fix
    if fix and fix.changes:
        options = _carry_out(fix)
    elif not (options := _drain_flags(before)):
        return Outcome(before)
    after = show(shlex.join([*shlex.split(command), *options]))
    return Outcome(before, after, breach_of(before, after))


def breach_of(before: Screen, after: Screen) -> str:
    """Say how the screen after a first step falls short of what that step has claimed."""
    fix = before.first_fix
    if not after.text:
        return "error"
    if fix.proof == "passes" if fix else before.first_step.proof == "tested":
        if new_doubts := _doubts(after) - _doubts(before):
            return f"new doubt {', '.join(sorted(new_doubts))}"
        return "" if after.passes else f"exit code {after.exit_code}"
    still_blocked = {entry.workload for entry in after.blocked}
    has_helped = still_blocked.isdisjoint(fix.helps) if fix and fix.helps else after.passes
    is_repeated = after.first_step is not None and effects_of(after.first_step) == effects_of(before.first_step)
    return "same step" if is_repeated and not has_helped else ""


def _drain_flags(screen: Screen) -> list[str]:
    """Return the flags of a first step that repeats the user's drain."""
    actions = screen.first_step.actions if screen.first_step and screen.command.startswith("drain ") else ()
    drains = (command for action in actions for command in action.commands if command.startswith("kubectl drain "))
    return [word for command in drains for word in command.split() if word in DRAIN_FLAGS]


def _doubts(screen: Screen) -> set[str]:
    return {caveat.code for answer in screen.answers for caveat in answer.caveats if caveat.is_open}


def _carry_out(fix: FixReport) -> list[str]:
    """Edit the files, and return the options that make the other changes."""
    edits = [edit for step in fix.steps for edit in step.edits]
    values = [edit.value for edit in edits if edit.value and edit.value.added]
    for value in sorted({(v.file, v.line): v for v in values}.values(), key=lambda value: -value.line):
        _edit_value(value)
    rendered = {edit.object for edit in edits if edit.value in values}
    entries = [change.entry for change in fix.changes if change.object not in rendered and not _edit_manifest(change)]
    if not entries:
        return []
    Path(CHANGES_FILE).write_text(json.dumps(entries))
    return ["--changes", CHANGES_FILE]


def _edit_value(value: HelmValue) -> None:
    lines = Path(value.file).read_text().splitlines()
    index = value.line - 1
    indent = lines[index].removesuffix(lines[index].lstrip())
    lines[index : index + len(value.removed)] = [indent + line for line in value.added]
    Path(value.file).write_text("\n".join(lines) + "\n")


def _edit_manifest(change: FixChange) -> bool:
    """Patch an object in its file with another library than the product's. Return whether it has such a file."""
    if not (change.file and change.patch and Path(change.file).is_file()):
        return False
    path = Path(change.file)
    documents = list(filter(None, yaml.load_all(path.read_text(), _TextLoader)))
    manifests = (document for document in documents if isinstance(document, dict))  # a list holds changes
    for item in (item for document in manifests for item in document.get("items", [document])):
        metadata, target = item.get("metadata", {}), change.object
        is_named = (item.get("kind"), metadata.get("name")) == (target.kind, target.name)
        if is_named and metadata.get("namespace", target.namespace) == target.namespace:
            jsonpatch.apply_patch(item, change.patch, in_place=True)
            path.write_text(yaml.safe_dump_all(documents, sort_keys=False))
            return True
    return False


class _TextLoader(yaml.CSafeLoader):
    """Keeps timestamps as they are written."""


_TextLoader.add_constructor("tag:yaml.org,2002:timestamp", _TextLoader.construct_yaml_str)
