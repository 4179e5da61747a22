"""Write the fix of a gate as a diff for `git apply`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Final

from kschedctl.objects.text.phrases import format_names
from kschedctl.reports.gate.edit_wording import edit_clauses
from kschedctl.reports.gate.model import Gate
from kschedctl.writers.formats import DisplayOptions

_EDIT_CODES: Final = ("not-edited", "edit-side-effect", "resize-unnamed")


def patch_pieces(reports: Iterable[Gate], look: DisplayOptions) -> Iterator[str]:
    """Yield the diff of each report that has one."""
    for report in reports:
        if patch := report.file_patch:
            yield patch.diff


def patch_notes(report: Gate) -> Iterator[str]:
    """Yield what a reader of the diff must know, since a diff has no place for it."""
    file_patch = report.file_patch
    if report.edit:
        yield from edit_clauses(report.edit)
        yield from (caveat.message for caveat in report.all_caveats() if caveat.code in _EDIT_CODES)
    if file_patch is None:
        yield f"the patch is empty: {_why_empty(report)}"
        return
    if not file_patch.diff:
        yield "the patch is empty: a saved report lacks a diff that may hold a secret. Run the gate with -o patch"
        return
    if file_patch.is_private:
        yield "apply the patch, but do not post it: a comment or other text in it may be secret"
    fix = next((fix for fix in report.fixes if fix.file_patch is file_patch), None)
    if fix is None:
        yield from _failures_with_edit(report)
    elif fix is not report.fixes[0] or fix.risk == "disruptive":
        consequences = dict.fromkeys(step.full_consequence for step in fix.steps if step.full_consequence)
        yield f"the patch is this fix: {' '.join([f'{fix.text}.', *consequences])}"
    if not file_patch.has_context:
        yield f"the line after a change may hold a secret, so the patch lacks it; use {file_patch.apply_command}"
    if file_patch.other_readers:
        yield f"the patch edits a file that is also read by {format_names(file_patch.other_readers)}"


def _failures_with_edit(report: Gate) -> Iterator[str]:
    failures = [*report.failures(), *(caveat for caveat in report.all_caveats() if caveat.blocks)]
    if failure := next((caveat for caveat in failures if caveat.code not in _EDIT_CODES), None):
        yield f"do not merge the patch as it is, because the gate fails with it: {failure.message}"


def _why_empty(report: Gate) -> str:
    if report.errors:
        return report.errors[0].error or ""
    if report.edit:
        return "no workload was edited"
    if report.verdict == "yes":
        return "the gate passes"
    if withheld := next((fix.file_patch for fix in report.fixes if fix.file_patch), None):
        return f"a line to edit in {format_names(withheld.files)} may hold a secret"
    if report.fixes:
        return f"no edit of a file passes the gate on its own. The first fix is: {report.fixes[0].text}"
    return "no edit of a file was found that passes the gate"
