"""Output for `--kubernetes-version A,B`."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.reports.versions.model import ExplanationVersions, SimulationVersions
from kschedctl.writers.report_kinds import REPORT_KINDS

from .errors import ExitCode
from .options import ReportOptions
from .output import ReportedAnswers, display_options, emit_chunks, writer_for

WRITERS = REPORT_KINDS["ExplanationVersions"].writers


def print_version_comparison(
    version_reports: Sequence[ExplanationVersions | SimulationVersions], report: ReportOptions
) -> ExitCode:
    """Print the comparison and return the worse exit code of the two versions."""
    write_report = writer_for(WRITERS, report.output)
    emit_chunks(write_report(version_reports, display_options(report)), report)
    return ReportedAnswers(version_reports).exit_code(report)
