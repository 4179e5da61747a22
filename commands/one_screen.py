"""Print several reports on single pods as one screen."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

from kschedctl.reports.masking import masked
from kschedctl.writers.default_view import joint_document
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.writer_loading import Writer

from .output import document_context

if TYPE_CHECKING:
    from kschedctl.reports.fixes.model import FixReport


def one_screen(
    write_report: Writer[Any],
    reports: Sequence[Any],
    display: DisplayOptions,
    fixes: Sequence[FixReport] = (),
) -> Iterator[str]:
    """Render the one report that the others follow from, or else a summary with the fixes for all of them."""
    if len(reports) < 2:
        return write_report(reports, display)
    document = joint_document(masked(reports), document_context(display), masked(fixes))
    return write_report(reports, display) if document is None else write_report([], display, [document])
