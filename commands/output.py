"""Write reports to stdout and everything else to stderr."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, datetime
from typing import Final, TypeVar

from kschedctl.errors import UsageError
from kschedctl.objects.text.phrases import lower_first
from kschedctl.observer import Observer
from kschedctl.reports.layout.document import DocumentContext
from kschedctl.reports.model import Caveat, Report, SimulatedAnswer, VerdictName, worst_answer, worst_verdict
from kschedctl.writers.formats import DisplayOptions, Format
from kschedctl.writers.writer_loading import WriterLoaders

from .asked_options import wide_command
from .errors import ExitCode
from .messages import print_stderr
from .options import HtmlOutputOptions, OutputOptions, ReportOptions
from .progress import StderrObserver, computed_with_progress
from .streams import use_utf8

R = TypeVar("R")
W = TypeVar("W")
_FORMATS_WITHOUT_NOTES: Final = (Format.NAME, Format.PROMETHEUS)
_TERMINAL_FORMATS: Final = (Format.TABLE, Format.WIDE)
"""Formats that follow the encoding of the terminal. All others are UTF-8."""
_EXIT_CODES: Final = {"yes": ExitCode.YES, "no": ExitCode.NO, "unknown": ExitCode.FAILED}
_MAX_WIDTH: Final = 1_000
"""Maximum table width. A larger COLUMNS would only add padding."""
_QUIET_WIDTH: Final = 100_000
"""The width for `-q`, which keeps each verdict on one line for scripts."""


def emit(text: str) -> None:
    """Print a complete report as UTF-8."""
    use_utf8()
    if text:
        print(text)
    sys.stdout.flush()


def emit_chunks(output_chunks: Iterable[str], options: OutputOptions) -> None:
    """Stream a report to stdout, or open it in a browser. Each piece consists of whole lines."""
    output_chunks = computed_with_progress(output_chunks, options)
    if isinstance(options, HtmlOutputOptions) and options.open_it:
        from .browser import open_page

        open_page(output_chunks)
        return
    if options.output not in _TERMINAL_FORMATS:
        use_utf8()
    for output_chunk in output_chunks:
        sys.stdout.write(output_chunk)
        sys.stdout.flush()


def print_report(writers: WriterLoaders[R], report: R, options: OutputOptions) -> None:
    """Print one report in the format that the options select."""
    emit_chunks(writer_for(writers, options.output)([report], display_options(options)), options)


def display_options(options: OutputOptions) -> DisplayOptions:
    """Choose the width, color and character set for stdout."""
    is_terminal = sys.stdout.isatty()
    use_color = is_terminal and not options.no_color and not os.environ.get("NO_COLOR")
    width = min(max(60, shutil.get_terminal_size((80, 24)).columns), _MAX_WIDTH)
    return DisplayOptions(
        width=_QUIET_WIDTH if options.quiet else width,
        color=use_color and os.environ.get("TERM") != "dumb",
        unicode=options.output not in _TERMINAL_FORMATS or (sys.stdout.encoding or "").lower().startswith("utf"),
        quiet=options.quiet,
        now=reading_time(options.output),
        wide_command=wide_command(),
    )


def document_context(display: DisplayOptions) -> DocumentContext:
    """Return the settings for a document that the command builds itself."""
    return DocumentContext(display.now, display.registry)


def reading_time(output_format: Format) -> datetime | None:
    """Return the time at which a report gives the age of its snapshot. None for a page, which is read later."""
    return None if output_format is Format.HTML else datetime.now(UTC)


def writer_for(writers: Mapping[Format, Callable[[], W]], output_format: Format) -> W:
    """Import and return the writer for a format.

    Raises:
        UsageError: The command does not support the format.
    """
    if output_format not in writers:
        raise UsageError(
            f"-o {output_format} is not available for this report", hint=f"Use one of {', '.join(writers)}."
        )
    return writers[output_format]()


class ReportedAnswers:
    """Collects what the exit code depends on, without keeping the reports."""

    def __init__(self, reports: Iterable[Report] = (), caveats: Iterable[Caveat] = ()) -> None:
        self._answers: set[SimulatedAnswer] = set()
        self._caveats = dict.fromkeys(caveats)
        self._verdicts: set[VerdictName] = {"unknown" for caveat in self._caveats if caveat.is_open}
        for report in reports:
            self.add(report)

    def add(self, report: Report) -> None:
        """Count a report."""
        self._answers.add(report.simulated_answer())
        self._verdicts.add(getattr(report, "verdict"))  # noqa: B009
        self._caveats.update(dict.fromkeys(report.all_caveats()))

    @property
    def verdict(self) -> VerdictName:
        """The verdict of all reports together."""
        return worst_verdict(self._verdicts)

    @property
    def is_uncertain_pass(self) -> bool:
        """Whether nothing fails, and only caveats keep the verdict from being yes."""
        return self.verdict == "unknown" and worst_answer(self._answers) == "yes"

    def exit_code(self, options: ReportOptions) -> ExitCode:
        """Return the exit code of the verdict. Unless a screen shows the doubts, print them to stderr."""
        if options.quiet or options.output not in _TERMINAL_FORMATS:
            self._print_unevaluated()
            self._print_doubts(is_quiet=options.quiet)
        if options.output in _FORMATS_WITHOUT_NOTES and self.verdict != "no":
            self._print_input_gaps()
        return _EXIT_CODES[self.verdict]

    def _print_unevaluated(self) -> None:
        messages = dict.fromkeys(caveat.message for caveat in self._caveats if caveat.is_unevaluated)
        for text in messages:
            print_stderr(text, "error" if self.verdict == "unknown" else "warning")
        if messages and any(caveat.code == "kind-missing" for caveat in self._caveats):
            print_stderr("for a snapshot, `kschedctl snapshot rbac` prints the required permissions", "hint")

    def _print_input_gaps(self) -> None:
        for caveat in (caveat for caveat in self._caveats if caveat.code == "quotas-not-checked"):
            print_stderr(caveat.message, "warning")
            print_stderr(f"{lower_first(caveat.next_step)}: {' '.join(caveat.commands)}", "hint")

    def _print_doubts(self, *, is_quiet: bool) -> None:
        texts = []
        for caveat in self._caveats:
            is_printed = caveat.is_unevaluated or caveat.code == "unknown-fields"  # a warning has named each field
            if self.is_uncertain_pass and caveat.is_open and not is_printed:
                texts.append(_doubt_text(caveat))
            elif is_quiet and caveat.code == "other-version":
                texts.append(caveat.message)
        for text in dict.fromkeys(texts):
            print_stderr(text, "warning")


def exit_code(report: Report, options: ReportOptions) -> ExitCode:
    """Return the exit code for one report."""
    return ReportedAnswers([report]).exit_code(options)


def _doubt_text(caveat: Caveat) -> str:
    from kschedctl.reports.diagnostic.findings import allow_flags  # slow to import

    return f"the answer is uncertain: {caveat.message} (to accept: {allow_flags([caveat])})"


def observer_for(options: ReportOptions) -> Observer:
    """Return an observer that prints warnings, and notes with `--verbose`."""
    return StderrObserver(options)
