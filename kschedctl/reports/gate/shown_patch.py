"""Word the fix that a gate has as a diff, for its comment and its annotations."""

from __future__ import annotations

from typing import Final

from kschedctl.diagnosis.causes.steps.kinds import step_label
from kschedctl.objects.text.phrases import as_sentence, format_names, join_sentences, plural
from kschedctl.reports.fixes.model import FixStep
from kschedctl.reports.gate.model import Gate
from kschedctl.reports.layout.document import ShownPatch
from kschedctl.reports.model import SourcePlace
from kschedctl.safe_text import safe_text

_MAX_LINES: Final = 200


def shown_patch(report: Gate) -> ShownPatch | None:
    """Return the patch with what it does, since it need not be that of the next step."""
    if (patch := report.file_patch) is None:
        return None
    steps = _steps_of_patch(report)
    lines = [] if patch.is_private else patch.diff.removesuffix("\n").split("\n")
    sentences = [as_sentence(text) for step in steps for text in (step.text, step.full_consequence) if text]
    if patch.is_private:
        sentences.append("The diff is not shown, because a comment or other text in it may be secret.")
    # A tab or a carriage return is escaped, so a copy of such a diff would not apply.
    if 0 < len(lines) <= _MAX_LINES and all(safe_text(line) == line for line in lines):
        sentences.append(f"Apply it with {patch.apply_command}.")
    else:
        sentences.append(f"Get the exact diff with -o patch, and apply it with {patch.apply_command}.")
    shown_lines = [line.removesuffix("\r") for line in lines[:_MAX_LINES]]
    if omitted := lines[_MAX_LINES:]:
        shown_lines.append(f"... {plural(len(omitted), 'more line')}")
    label = "the gate does not pass with it" if report.edit and not report.passed else step_label("passes")
    title = f"Patch for {format_names(patch.files)} ({label})"
    return ShownPatch(title, join_sentences(*sentences), shown_lines)


def patch_place(report: Gate) -> SourcePlace:
    """Return the first line that the patch of a report edits."""
    assert report.file_patch is not None
    files = report.file_patch.files
    edits = (edit for step in _steps_of_patch(report) for edit in step.edits if edit.file in files)
    places = (SourcePlace(file=edit.file, document=None, line=edit.line) for edit in edits)
    return next(places, SourcePlace(file=files[0], document=None, line=None))


def _steps_of_patch(report: Gate) -> list[FixStep]:
    """The patch of `--edit` is no fix, and has none."""
    return next((fix.steps for fix in report.fixes if fix.file_patch == report.file_patch), [])
