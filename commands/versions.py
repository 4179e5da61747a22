"""Output for `--kubernetes-version A,B`."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.reports.versions.model import ExplanationVersions, SimulationVersions
from kschedctl.writers.formats import Format
from kschedctl.writers.report_kinds import REPORT_KINDS

from .errors import ExitCode
from .one_screen import one_screen
from .options import ReportOptions
from .output import ReportedAnswers, display_options, emit_chunks, writer_for

WRITERS = REPORT_KINDS["ExplanationVersions"].writers


def print_version_comparison(
    version_reports: Sequence[ExplanationVersions | SimulationVersions], report: ReportOptions
) -> ExitCode:
    """Print the comparison and return the worse exit code of the two versions."""
    write_report = writer_for(WRITERS, report.output)
    display = display_options(report)
    if report.output is Format.TABLE and not report.quiet:
        emit_chunks(one_screen(write_report, version_reports, display, find_fixes=lambda _: []), report)
    else:
        emit_chunks(write_report(version_reports, display), report)
    return ReportedAnswers(version_reports).exit_code(report)
