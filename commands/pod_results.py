"""Print the results of `explain` and `preempt`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import cache
from typing import Any, Generic, TypeVar

from msgspec import Struct

from kschedctl.operations.shared.inputs.pod_selection import (
    PodEvaluationRequest,
    overview_of,
)
from kschedctl.reports.explain.model import Explanation
from kschedctl.reports.explain.pending_overview import HeadlineBuilder, no_pending_pods_document, overview_document
from kschedctl.reports.fixes import FixReport
from kschedctl.reports.layout.document import ReportDocument
from kschedctl.reports.model import Report
from kschedctl.reports.report_list import ReportList
from kschedctl.writers.formats import Format
from kschedctl.writers.writer_loading import Writer

from .errors import ExitCode
from .one_screen import MAX_REPORTS, document_context, one_screen
from .options import ReportOptions
from .output import ReportedAnswers, display_options, emit_chunks
from .pod_selection import SelectedPods
from .save_fix import FixFile, save_first_fix

A = TypeVar("A", bound=Report)


class _OutcomeRecorder(Struct, Generic[A], frozen=True):
    """Passes results to the writer and records what the exit code depends on."""

    results: Iterable[A]
    verdicts: ReportedAnswers

    def __iter__(self) -> Iterator[A]:
        for pod_report in self.results:
            self.verdicts.add(pod_report)
            yield pod_report


def print_pod_results(
    selection: SelectedPods,
    pod_reports: Iterable[A],
    write_report: Writer[A],
    headline: HeadlineBuilder,
    report: ReportOptions,
    *,
    has_details: bool = False,
    fix_file: FixFile | None = None,
) -> ExitCode:
    """Print the results and return the exit code.

    The default view is one screen, unless `has_details` says that an option asks for more. In other views, a list of
    several pending pods or stuck workloads starts with an overview. `fix_file` gets the first fix.
    """
    named_reports = [] if selection.pending else list(pod_reports)
    outcome_recorder = _OutcomeRecorder(named_reports or pod_reports, ReportedAnswers(caveats=selection.caveats))
    display = display_options(report)
    shared_fixes = cache(selection.shared_fixes)
    report_list = ReportList(outcome_recorder, shared_fixes, selection.caveats)

    def find_fixes() -> list[FixReport]:
        summary = report_list.summary
        # The pods of a long list have no fixes of their own.
        return summary.fixes or (shared_fixes() if summary.verdict == "no" else [])

    if selection.is_empty:
        scope = f"namespace {selection.namespace}" if selection.namespace else "the cluster"
        document = no_pending_pods_document(selection.caveats, document_context(display), scope, selection.hint)
        chunks = write_report(report_list, display, [document])
    elif report.output is Format.TABLE and not report.quiet and not has_details:
        reports = [
            pod_report if index < MAX_REPORTS else pod_report.outline() for index, pod_report in enumerate(report_list)
        ]
        chunks = one_screen(write_report, reports, display, find_fixes)
    else:
        overviews = _overviews(selection, named_reports, headline, report, shared_fixes)
        may_repeat = report.output is Format.TABLE and not report.quiet and len(named_reports) > 1
        chunks = write_report(_without_repeats(list(report_list)) if may_repeat else report_list, display, overviews)
    emit_chunks(chunks, report)
    save_first_fix(fix_file, report_list.summary.fixes if fix_file else ())
    return outcome_recorder.verdicts.exit_code(report)


def _without_repeats(reports: Sequence[Any]) -> Sequence[Any]:
    if not all(isinstance(report, Explanation) for report in reports):
        return reports
    from kschedctl.reports.explain.several import without_additional_replicas

    return without_additional_replicas(reports)


def _overviews(
    selection: SelectedPods,
    named_reports: Sequence[Report],
    headline: HeadlineBuilder,
    report: ReportOptions,
    find_fixes: Callable[[], Sequence[FixReport]],
) -> list[ReportDocument]:
    """Return what precedes the reports. Building an overview raises any error before output starts."""
    stuck = selection.stuck
    failures = [named for named in named_reports if isinstance(named, Explanation) and named.verdict == "no"]
    if not (failures[1:] or (stuck is not None and stuck.has_several_causes)):
        return (
            [_pending_overview(selection.requests, headline)] if selection.pending and selection.requests[1:] else []
        )
    is_quiet_terminal = report.quiet and report.output in (Format.TABLE, Format.WIDE)
    if is_quiet_terminal or report.output in (Format.JSON, Format.YAML, Format.NAME):
        if stuck is not None:
            overview_of(selection.requests)  # only for its errors
        return []
    from kschedctl.reports.explain.several import overview_documents
    from kschedctl.reports.masking import masked

    context = document_context(display_options(report))
    listed = stuck.outlines() if stuck else failures
    if report.output.is_published:  # only the reports show which values of the fixes are rejected
        is_page = report.output is Format.HTML
        return overview_documents(masked(listed), context, lambda: masked((listed, find_fixes()))[1], is_page=is_page)
    return overview_documents(listed, context, find_fixes)


def _pending_overview(requests: Sequence[PodEvaluationRequest], headline: HeadlineBuilder) -> ReportDocument:
    overview = overview_of(requests)
    first_request = requests[0]
    overview_headline = headline(overview)
    summary = first_request.cluster_summary
    if first_request.cluster.autoscales and (scale_up := first_request.simulate_scale_up()):
        summary = scale_up.summarize(summary)
        overview_headline = f"{overview_headline} (with autoscaling)"
    return overview_document(overview, overview_headline, summary)
