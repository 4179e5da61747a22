"""Read the first next step from a screen, and make its edits as a reader would. Nothing comes from the JSON report."""

import re
from dataclasses import dataclass, field
from itertools import dropwhile, takewhile
from pathlib import Path

from kschedctl.objects.patches.json_patch import apply_patch, value_at

_LOCATION = re.compile(r"(?P<file>\S+):(?P<first>\d+)(?:-(?P<last>\d+))?(?:, .*)?")
_COMMAND_STARTS = ("kubectl ", "kschedctl ", "printf ", "saved=", "revision=")


@dataclass
class PrintedEdit:
    file: str
    first_line: int
    last_line: int
    removed: list[str] = field(default_factory=list)
    added: list[str] = field(default_factory=list)


@dataclass
class PrintedStep:
    script: str = ""
    edits: list[PrintedEdit] = field(default_factory=list)


def first_step(screen: str) -> PrintedStep:
    """Return the commands, with their indentation and line breaks, and the edits."""
    lines = dropwhile(lambda line: not line.lstrip().startswith("Next step"), screen.splitlines())
    step = PrintedStep()
    for line in takewhile(lambda line: line.strip() and not line.startswith("  Or "), lines):
        text = line.strip()
        is_continued = step.script.endswith(("\\\n", "&&\n", "|\n")) or step.script.count("'") % 2
        if is_continued or (line.startswith("    ") and text.startswith(_COMMAND_STARTS)):
            step.script += f"{line}\n"
        elif match := _LOCATION.fullmatch(text):
            step.edits.append(PrintedEdit(match["file"], int(match["first"]), int(match["last"] or match["first"])))
        elif text.startswith("- "):
            step.edits[-1].removed.append(text[2:])
        elif text.startswith("+ "):
            step.edits[-1].added.append(text[2:])
    return step


def make_edits(edits: list[PrintedEdit]) -> None:
    """Edit files in block YAML or indented JSON. In flow style, only values can be replaced."""
    for edit in sorted(edits, key=lambda edit: -edit.first_line):
        lines = Path(edit.file).read_text().splitlines()
        start = edit.first_line - 1
        if lines[start].lstrip().startswith("- ") and not "".join(edit.removed).startswith("- "):
            # The first field of a list entry gets a line of its own.
            lines[start : start + 1] = [f"{_indentation(lines[start])}-", lines[start].replace("-", " ", 1)]
            start += bool(edit.removed)
        end = start + 1 + edit.last_line - edit.first_line
        old_text = "\n".join(lines[start:end])
        if not edit.removed:
            lines[end:end] = [_indentation(lines[end]) + new for new in edit.added]
        elif len(edit.removed) == len(edit.added) and all(old in old_text for old in edit.removed):
            for old, new in zip(edit.removed, edit.added, strict=True):
                old_text = old_text.replace(old, new, 1)
            lines[start:end] = old_text.splitlines()
        else:
            lines[start:end] = [_indentation(old_text) + new for new in edit.added]
        Path(edit.file).write_text("\n".join(lines) + "\n")


def apply_printed_patch(document, operations):
    """Apply a JSON Patch, and require that its `test` operations hold."""
    for operation in operations:
        if operation["op"] == "test":
            assert value_at(document, operation["path"]) == operation["value"]
        else:
            document = apply_patch(document, [operation])
    return document


def _indentation(line):
    return line[: len(line) - len(line.lstrip())]
