"""Lay out a `config validate` report: the verdict, then problems or warnings."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from kschedctl.reports.config.model import ConfigurationVerdict
from kschedctl.reports.layout.document import DocumentContext, Headline, ReportDocument
from kschedctl.reports.layout.tone import Tone


def documents(reports: Iterable[ConfigurationVerdict], context: DocumentContext) -> Iterator[ReportDocument]:
    """Lay out each report."""
    return map(_document, reports)


def _document(report: ConfigurationVerdict) -> ReportDocument:
    config_name = report.configuration or "the default configuration"
    scheduler_title = f"kube-scheduler {report.version}"
    if report.valid:
        warnings = [f"warning: {warning_text}" for warning_text in report.warnings]
        return ReportDocument(Headline(Tone.YES, f"{scheduler_title} accepts {config_name}"), lead_lines=warnings)
    line_text = f", line {report.line}" if report.line else ""
    hints = [f"hint: {report.hint}"] if report.hint else []
    headline = Headline(Tone.NO, f"{scheduler_title} rejects {config_name}{line_text}")
    return ReportDocument(headline, lead_lines=[*report.problems, *hints])
