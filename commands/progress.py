"""Progress on stderr, on a terminal only."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from functools import cached_property
from typing import TYPE_CHECKING, Final

from kschedctl.observer import Observer

from .options import ReportOptions
from .output import StderrObserver

if TYPE_CHECKING:
    from rich.progress import Progress, TaskID

_MAX_BARS: Final = 4


@contextmanager
def progress_observer(options: ReportOptions) -> Iterator[Observer]:
    """Yield an observer that shows progress bars if stderr is a terminal."""
    with ExitStack() as stack:
        yield _ProgressBars(options, stack) if not options.quiet and sys.stderr.isatty() else StderrObserver(options)


class _ProgressBars(StderrObserver):
    """An observer with one progress bar per task. The display starts with the first, and ends with `stack`."""

    def __init__(self, options: ReportOptions, stack: ExitStack) -> None:
        super().__init__(options)
        self._stack = stack
        self._process_id = os.getpid()
        self._task_id_by_label: dict[str, TaskID] = {}
        self._shown_tasks: list[TaskID] = []

    @cached_property
    def _progress_bars(self) -> Progress:
        from rich.console import Console
        from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeElapsedColumn

        columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), TimeElapsedColumn())
        return self._stack.enter_context(Progress(*columns, console=Console(stderr=True), transient=True))

    def progress(self, what: str, done: int, total: int | None) -> None:
        """Update the task's bar."""
        if os.getpid() != self._process_id:
            return  # a fork has the display's locks, but not the thread that may hold them
        task_id = self._task_id_by_label.get(what)
        if task_id is None:
            task_id = self._task_id_by_label[what] = self._progress_bars.add_task(what, total=total, visible=False)
        self._progress_bars.update(task_id, completed=done, total=total)
        self._show_only_latest(task_id)

    def _show_only_latest(self, task_id: TaskID) -> None:
        """Hide the bar that has gone longest without an update. A live cluster has one for each of dozens of kinds."""
        if task_id in self._shown_tasks:
            self._shown_tasks.remove(task_id)
        elif len(self._shown_tasks) == _MAX_BARS:
            self._progress_bars.update(self._shown_tasks.pop(0), visible=False)
        self._shown_tasks.append(task_id)
        self._progress_bars.update(task_id, visible=True)
