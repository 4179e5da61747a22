"""Render a diagnostic as unwrapped text, for CI annotations and MCP."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from kschedctl.reports.layout.diagnostic import Diagnostic
from kschedctl.reports.layout.document import ReportDocument
from kschedctl.reports.layout.paragraphs import Paragraph, edit_lines, first_cause_passages, further_passages


def diagnostic_text(document: ReportDocument) -> str:
    """Return the headline and all that follows it, with one line for each paragraph, command and edited line."""
    diagnostic = document.diagnostic or Diagnostic()
    passages = [*first_cause_passages(diagnostic), *further_passages(diagnostic)]
    return "\n".join([document.verdict.text, *(line for passage in passages for line in passage_lines(passage))])


def passage_lines(paragraphs: Iterable[Paragraph]) -> Iterator[str]:
    """Yield each paragraph, and below it its edits and commands."""
    for paragraph in paragraphs:
        yield str(paragraph)
        for edit in paragraph.edits:
            yield from (f"  {line}" for line in (edit.location, *edit_lines(edit)))
        yield from (f"  {command}" for command in paragraph.commands)
