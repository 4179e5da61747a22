"""Print several reports on single pods as one screen."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, Any, Final

from kschedctl.reports.layout.document import DocumentContext
from kschedctl.writers.formats import DisplayOptions
from kschedctl.writers.writer_loading import Writer

if TYPE_CHECKING:
    from kschedctl.reports.explain.workload_overview import FixFinder

MAX_REPORTS: Final = 12
"""How many reports keep their data about every node."""


def document_context(display: DisplayOptions) -> DocumentContext:
    """Return the settings for a document that the command builds itself."""
    return DocumentContext(display.now, display.registry, display.allowed_caveats)


def one_screen(
    write_report: Writer[Any],
    reports: Sequence[Any],
    display: DisplayOptions,
    find_fixes: FixFinder,
) -> Iterator[str]:
    """Render the one report that the others follow from, or else a summary with the fixes for all of them."""
    kinds = {report.kind for report in reports} if reports[1:] else set()
    if kinds == {"Explanation"}:
        from kschedctl.reports.explain.several import root_report, stuck_overview, summary_document, with_shared_proofs

        if (root := root_report(reports)) is not None:
            return write_report([with_shared_proofs(root, reports) if root.fixes else root], display)
        context = document_context(display)
        summary = stuck_overview(reports, context, find_fixes) or summary_document(reports, context, find_fixes(()))
        return write_report([], display, [summary])
    if kinds == {"Preemption"}:
        from kschedctl.reports.preempt.several import preemption_summary

        return write_report([], display, [preemption_summary(reports, document_context(display), find_fixes)])
    if kinds == {"ExplanationVersions"}:
        from kschedctl.reports.versions import document as versions

        return write_report([], display, [versions.summary_document(reports, document_context(display))])
    return write_report(reports, display)
