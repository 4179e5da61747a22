"""Print several reports on single pods as one screen."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any

from kschedctl.reports.layout.document import DocumentContext
from kschedctl.reports.masking import masked
from kschedctl.writers.default_view import joint_document
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.writer_loading import Writer

if TYPE_CHECKING:
    from kschedctl.reports.explain.workload_overview import FixFinder


def document_context(display: DisplayOptions) -> DocumentContext:
    """Return the settings for a document that the command builds itself."""
    return DocumentContext(display.now, display.registry)


def masking(find_fixes: FixFinder) -> FixFinder:
    """Mask the fixes for a document that the command builds itself. Mask its reports first, to learn their values."""
    return lambda workloads: masked(find_fixes(workloads))


def one_screen(
    write_report: Writer[Any],
    reports: Sequence[Any],
    display: DisplayOptions,
    find_fixes: FixFinder,
) -> Iterator[str]:
    """Render the one report that the others follow from, or else a summary with the fixes for all of them."""
    document = joint_document(masked(reports), document_context(display), masking(find_fixes))
    return write_report(reports, display) if document is None else write_report([], display, [document])
