"""Write reports to stdout and everything else to stderr."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Callable, Iterable, Mapping
from datetime import UTC, datetime
from typing import Final, TypeVar

from kschedctl.errors import UsageError
from kschedctl.observer import Observer
from kschedctl.reports.model import Caveat, Report, SimulatedAnswer, worst_answer
from kschedctl.writers.formats import DisplayOptions, Format
from kschedctl.writers.writer_loading import WriterLoaders

from .asked_options import wide_command
from .errors import ExitCode
from .messages import print_stderr
from .options import HtmlOutputOptions, OutputOptions, ReportOptions
from .streams import use_utf8

R = TypeVar("R")
W = TypeVar("W")
_TERMINAL_FORMATS: Final = (Format.TABLE, Format.WIDE)
"""Formats that follow the encoding of the terminal. All others are UTF-8."""
_EXIT_CODES: Final = {"yes": ExitCode.YES, "no": ExitCode.NO, "undecided": ExitCode.FAILED, "error": ExitCode.FAILED}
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
    allowed_caveats = None
    if isinstance(options, ReportOptions) and options.strict_caveats:
        allowed_caveats = tuple(options.allow_caveat or ())
    return DisplayOptions(
        width=_QUIET_WIDTH if options.quiet else width,
        color=use_color and os.environ.get("TERM") != "dumb",
        unicode=options.output not in _TERMINAL_FORMATS or (sys.stdout.encoding or "").lower().startswith("utf"),
        quiet=options.quiet,
        now=reading_time(options.output),
        allowed_caveats=allowed_caveats,
        wide_command=wide_command(),
    )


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
        self._lacks_resources = False
        for report in reports:
            self.add(report)

    def add(self, report: Report) -> None:
        """Count a report."""
        self._answers.add(report.simulated_answer())
        self._caveats.update(dict.fromkeys(report.all_caveats()))
        self._lacks_resources |= any(entry.lacks_resources for entry in getattr(report, "blocked_workloads", ()))

    def exit_code(self, options: ReportOptions) -> ExitCode:
        """Return the exit code of the worst report. In strict mode, an unknown that could reverse it gives 2.

        Pods that could not be evaluated and version mismatches go to stderr, so that `-q` cannot hide them.
        """
        result = worst_answer(self._answers)
        is_blocked = any(caveat.blocks for caveat in self._caveats)
        verdict_exit_code = ExitCode.NO if is_blocked and result != "error" else _EXIT_CODES[result]
        is_on_screen = options.output in _TERMINAL_FORMATS and not options.quiet
        self._print_unevaluated(verdict_exit_code, is_on_screen=is_on_screen)
        if options.quiet:
            for text in self._messages("other-version"):
                print_stderr(text, "warning")
        open_caveats = [
            caveat for caveat in self._caveats if caveat.could_reverse(result, lacks_resources=self._lacks_resources)
        ]
        if not options.strict_caveats or not open_caveats or is_blocked:
            return verdict_exit_code
        for text in dict.fromkeys(_strict_error(caveat, is_on_screen=is_on_screen) for caveat in open_caveats):
            print_stderr(text, "error")
        return ExitCode.FAILED

    def _print_unevaluated(self, verdict_exit_code: ExitCode, *, is_on_screen: bool) -> None:
        unevaluated_messages = self._messages("not-judged")
        if is_on_screen and unevaluated_messages and verdict_exit_code is ExitCode.FAILED:
            first = next(caveat for caveat in self._caveats if caveat.code == "not-judged")
            print_stderr(first.reason or first.message, "error")  # the screen has the evidence and the step
            return
        for text in unevaluated_messages:
            print_stderr(text, "error" if verdict_exit_code is ExitCode.FAILED else "warning")
        if any(caveat.code == "kind-missing" for caveat in self._caveats) and unevaluated_messages:
            print_stderr("for a snapshot, `kschedctl snapshot rbac` prints the required permissions", "hint")

    def _messages(self, code: str) -> list[str]:
        return list(dict.fromkeys(caveat.message for caveat in self._caveats if caveat.code == code))


def exit_code(report: Report, options: ReportOptions) -> ExitCode:
    """Return the exit code for one report."""
    return ReportedAnswers([report]).exit_code(options)


def _strict_error(caveat: Caveat, *, is_on_screen: bool) -> str:
    if caveat.code == "unknown-fields":  # a warning has already named each field
        return f"the answer may be wrong (caveat {caveat.code}). {caveat.next_step}"
    if caveat.code == "replicas-do-not-fit":  # nothing is in doubt, but exit code 0 would mislead
        scope = f"the verdict is for the first replica; use gate for all (to accept: --allow-caveat {caveat.code})"
        return scope if is_on_screen else f"{caveat.reason or caveat.message}, and {scope}"
    finding = "" if is_on_screen else f": {caveat.message}"
    return f"the answer may be wrong{finding} (to accept: --allow-caveat {caveat.narrower_id or caveat.code})"


def observer_for(options: ReportOptions) -> Observer:
    """Return an observer that prints warnings, and notes with `--verbose`."""
    return StderrObserver(options)


class StderrObserver:
    """An observer that prints to stderr."""

    def __init__(self, options: ReportOptions) -> None:
        self.options = options
        self._prints_notes = options.verbose and not options.quiet
        self._printed_warnings: set[str] = set()

    def progress(self, what: str, done: int, total: int | None) -> None:
        """Ignore progress."""

    def warning(self, text: str) -> None:
        """Print a warning once, even if its file is read repeatedly."""
        if text not in self._printed_warnings:
            self._printed_warnings.add(text)
            print_stderr(text, "warning")

    def note(self, text: str) -> None:
        """Print a note if notes are enabled."""
        if self._prints_notes:
            print_stderr(text, "note")
