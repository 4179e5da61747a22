"""Progress on stderr: bars on a terminal, and elsewhere a line at intervals.

Timers show that work goes on even in a phase that reports nothing. The first one counts CPU time, so it cannot cover
the prompt of a credential plugin, or of a program that writes to stdin. They are signals because the process forks.
"""

from __future__ import annotations

import os
import signal
import sys
import threading
import traceback
from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext, suppress
from contextvars import ContextVar
from functools import cached_property
from types import FrameType
from typing import TYPE_CHECKING, Final, NamedTuple, TypeVar

from kschedctl.observer import VERDICT_BY_PHASE, Observer

from .messages import print_stderr
from .options import OutputOptions, ReportOptions

if TYPE_CHECKING:
    from rich.progress import Progress, TaskID

T = TypeVar("T")

_MAX_BARS: Final = 4
_CPU_SECONDS_BEFORE_BARS: Final = 0.5
_CPU_SECONDS_BEFORE_LINES: Final = 5
_SECONDS_BETWEEN_LINES: Final = 30
_SECONDS_AFTER_IMPORT: Final = 0.1


class Phase(NamedTuple):
    """The arguments of the latest `Observer.progress`."""

    what: str = "reading and simulating the input"
    done: int = 0
    total: int | None = None

    def __str__(self) -> str:
        """Return the phase with its count."""
        if self.total:
            return f"{self.what} ({self.done} of {self.total})"
        return f"{self.what} ({self.done} so far)" if self.done else self.what


_display: Final = ContextVar[Observer | None]("display", default=None)


@contextmanager
def progress_observer(options: ReportOptions) -> Iterator[Observer]:
    """Yield an observer that shows progress, unless the user has asked for quiet. Nested blocks share one."""
    if (outer := _display.get()) is not None:
        yield outer
    elif options.quiet:
        yield StderrObserver(options)
    else:
        with ExitStack() as stack:
            display = _ProgressBars(options, stack) if sys.stderr.isatty() else _ProgressLines(options, stack)
            stack.callback(_display.reset, _display.set(display))
            yield display


@contextmanager
def working(options: OutputOptions | None = None) -> Iterator[None]:
    """Show that a block without an observer is at work. It must not write to stdout."""
    if not isinstance(options, ReportOptions):
        options = ReportOptions(quiet=options is not None and options.quiet)
    with progress_observer(options):
        yield


def computed_with_progress(results: Iterable[T], options: OutputOptions) -> Iterator[T]:
    """Show progress while each result is computed, and not while it is printed."""
    remaining = iter(results)
    while True:
        with working(options):
            result = next(remaining, None)
        if result is None:
            return
        yield result


@contextmanager
def reading_progress(observer: Observer) -> Iterator[None]:
    """Show that files are being read, if the observer prints warnings but no progress."""
    with working(observer.options) if type(observer) is StderrObserver else nullcontext():
        yield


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


class PausingProgress:
    """An observer for results that are printed one at a time. Its display is gone before each is printed."""

    def __init__(self, options: ReportOptions, messages: Observer) -> None:
        self._options = options
        self._messages = messages

    def shown(self) -> AbstractContextManager[None]:
        """Show the progress during a block."""
        return working(self._options)

    def between(self, results: Iterable[T]) -> Iterator[T]:
        """Show the progress while each result is computed."""
        return computed_with_progress(results, self._options)

    def progress(self, what: str, done: int, total: int | None) -> None:
        """See `Observer.progress`."""
        (_display.get() or self._messages).progress(what, done, total)

    def warning(self, text: str) -> None:
        """See `Observer.warning`."""
        self._messages.warning(text)

    def note(self, text: str) -> None:
        """See `Observer.note`."""
        self._messages.note(text)


def _start_timer(stack: ExitStack, on_expiry: Callable[[], None], seconds: float, *, counts_cpu: bool) -> None:
    """Call a function once after some CPU time, or else at intervals, until `stack` ends. Leave a busy timer alone."""
    if not hasattr(signal, "setitimer") or threading.current_thread() is not threading.main_thread():
        return
    timer, number = (signal.ITIMER_VIRTUAL, signal.SIGVTALRM) if counts_cpu else (signal.ITIMER_REAL, signal.SIGALRM)
    interval = 0 if counts_cpu else seconds

    def handle(_: int, interrupted: FrameType | None) -> None:
        if any(frame.f_code.co_name == "_find_and_load" for frame, _ in traceback.walk_stack(interrupted)):
            signal.setitimer(timer, _SECONDS_AFTER_IMPORT, interval)  # printing may need the unfinished module
            return
        with suppress(RuntimeError):  # the signal has interrupted another write to stderr
            on_expiry()

    if signal.getsignal(number) is signal.SIG_DFL:
        stack.callback(signal.signal, number, signal.signal(number, handle))
        stack.callback(signal.setitimer, timer, 0)
        signal.setitimer(timer, seconds, interval)


class _ProgressLines(StderrObserver):
    """An observer for logs. It names the current phase after some work, and then at intervals until `stack` ends."""

    def __init__(self, options: ReportOptions, stack: ExitStack) -> None:
        super().__init__(options)
        self._phase = Phase()
        _start_timer(stack, self._print_phase, _CPU_SECONDS_BEFORE_LINES, counts_cpu=True)
        _start_timer(stack, self._print_phase, _SECONDS_BETWEEN_LINES, counts_cpu=False)

    def progress(self, what: str, done: int, total: int | None) -> None:
        """Remember the current phase. Once the verdict is known, the steps of the search must not hide it."""
        if what in VERDICT_BY_PHASE or self._phase.what not in VERDICT_BY_PHASE:
            self._phase = Phase(what, done, total)

    def _print_phase(self) -> None:
        print_stderr(str(self._phase), "still working")


class _ProgressBars(StderrObserver):
    """An observer with one progress bar per task, and one that always moves.

    The display starts with the first task or after some work, and ends with `stack`.
    """

    def __init__(self, options: ReportOptions, stack: ExitStack) -> None:
        super().__init__(options)
        self._stack = stack
        self._process_id = os.getpid()
        self._task_id_by_label: dict[str, TaskID] = {}
        self._shown_tasks: list[TaskID] = []
        self._has_started = False
        _start_timer(stack, self._start, _CPU_SECONDS_BEFORE_BARS, counts_cpu=True)
        stack.callback(setattr, self, "_has_started", True)  # a late signal must not start it

    @cached_property
    def _progress_bars(self) -> Progress:
        from rich.console import Console
        from rich.progress import BarColumn, Progress, TextColumn, TimeElapsedColumn

        columns = (
            TextColumn("{task.description}"),
            BarColumn(),
            TextColumn("{task.fields[count]}"),
            TimeElapsedColumn(),
        )
        return Progress(*columns, console=Console(stderr=True), transient=True, redirect_stdout=False)

    def _start(self) -> None:
        if not self._has_started:
            self._has_started = True
            self._progress_bars.add_task("Working", total=None, count="")
            self._stack.enter_context(self._progress_bars)

    def progress(self, what: str, done: int, total: int | None) -> None:
        """Update the task's bar."""
        if os.getpid() != self._process_id:
            return  # a fork has the display's locks, but not the thread that may hold them
        task_id = self._task_id_by_label.get(what)
        if task_id is None:
            self._start()
            task_id = self._progress_bars.add_task(what, total=total, visible=False, count="")
            self._task_id_by_label[what] = task_id
        count = f"{done}/{total}" if total else str(done or "")
        self._progress_bars.update(task_id, completed=done, total=total, count=count)
        if what in VERDICT_BY_PHASE:
            self._show_verdict(task_id)
        else:
            self._show_only_latest(task_id)

    def _show_verdict(self, task_id: TaskID) -> None:
        """Replace the bars so far with one that stays until the report takes its place."""
        while self._shown_tasks:
            self._progress_bars.update(self._shown_tasks.pop(), visible=False)
        self._progress_bars.update(task_id, visible=True, refresh=True)

    def _show_only_latest(self, task_id: TaskID) -> None:
        """Hide the bar that has gone longest without an update. A live cluster has one for each of dozens of kinds."""
        if task_id in self._shown_tasks:
            self._shown_tasks.remove(task_id)
        elif len(self._shown_tasks) == _MAX_BARS:
            self._progress_bars.update(self._shown_tasks.pop(0), visible=False)
        self._shown_tasks.append(task_id)
        self._progress_bars.update(task_id, visible=True)
