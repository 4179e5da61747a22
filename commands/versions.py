"""Output for `--kubernetes-version A,B`."""

from __future__ import annotations

from collections.abc import Sequence

from kschedctl.reports.versions.model import ExplanationVersions, SimulationVersions
from kschedctl.writers.catalogue import CATALOGUE

from .errors import ExitCode
from .options import ReportOptions
from .output import ReportedAnswers, emit_pieces, look_of, writer_for

WRITERS = CATALOGUE["ExplanationVersions"].writers


def tell_of_versions(
    answers: Sequence[ExplanationVersions | SimulationVersions], report: ReportOptions
) -> ExitCode:
    """Print the comparison and return the worse exit code of the two versions."""
    write = writer_for(WRITERS, report.output)
    emit_pieces(write(answers, look_of(report)), report)
    return ReportedAnswers(answers).exit_code(report)
