"""Answer for two versions, as with `--kubernetes-version A,B`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from kschedctl.reports.versions.model import ExplanationVersions, SimulationVersions
from kschedctl.writers.formats import Format
from kschedctl.writers.report_kinds import REPORT_KINDS

from .errors import ExitCode
from .one_screen import one_screen
from .options import ReportOptions
from .output import ReportedAnswers, display_options, emit_chunks, writer_for

if TYPE_CHECKING:
    from kschedctl.observer import Observer

    from .change_options import PreparedChanges
    from .options import ClusterOptions, ManifestOptions, SchedulerOptions

WRITERS = REPORT_KINDS["ExplanationVersions"].writers


def print_version_comparison(
    version_reports: Sequence[ExplanationVersions | SimulationVersions], report: ReportOptions
) -> ExitCode:
    """Print the comparison and return the worse exit code of the two versions."""
    write_report = writer_for(WRITERS, report.output)
    display = display_options(report)
    if report.output is Format.TABLE and not report.quiet:
        emit_chunks(one_screen(write_report, version_reports, display), report)
    else:
        emit_chunks(write_report(version_reports, display), report)
    return ReportedAnswers(version_reports).exit_code(report)


def explain_with_versions(
    arguments: Sequence[str],
    manifest_options: ManifestOptions,
    cluster: ClusterOptions,
    scheduler: SchedulerOptions,
    versions: tuple[str, str],
    observer: Observer,
    changes: PreparedChanges,
    selector: str | None = None,
    allowed: Sequence[str] = (),
) -> list[ExplanationVersions]:
    """Load the cluster for each of two versions, and explain the selected pods in both."""
    from kschedctl.operations.compare.selected_pods import explain_selection_in_versions  # `simulate` needs none
    from kschedctl.operations.explain.selection import PodSelection

    from .inputs import load_clusters
    from .selection_options import scope_of, with_arguments, with_inputs

    selection = with_arguments(PodSelection(), arguments, manifest_options, selector)
    first, second = load_clusters(
        cluster,
        scheduler,
        observer,
        versions,
        other_paths=selection.manifests,
        every_failure=True,
        allowed=allowed,
        scope=scope_of(selection, manifest_options, changes),
    )
    return explain_selection_in_versions((first, second), with_inputs(selection, changes), observer)
