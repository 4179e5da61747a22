"""A line on the terminal that shows that a command is still working, whenever it has printed nothing for a second."""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from threading import current_thread, main_thread
from time import monotonic
from typing import Final

_SILENT_SECONDS: Final = 1.0
_TICK_SECONDS: Final = 0.1
_ERASE_LINE: Final = "\r\x1b[K"


@contextmanager
def status_line() -> Iterator[None]:
    """Show the line during a block. Any write to stdout or stderr erases it first.

    The timer counts CPU time, so the line never covers the prompt of a credential plugin or text that the user types.
    Unlike a thread, it does not exist in forks.
    """
    if os.environ.get("TERM") == "dumb" or not hasattr(signal, "setitimer") or current_thread() is not main_thread():
        yield
        return
    line = _StatusLine()
    with ExitStack() as stack:
        stack.callback(line.erase)
        for stream in (sys.stdout, sys.stderr):
            if not stream.seekable() or stream.isatty():  # what goes to a file does not reach the terminal
                vars(stream)["write"] = partial(line.write, stream.write)
                stack.callback(vars(stream).pop, "write")
        stack.callback(signal.signal, signal.SIGVTALRM, signal.signal(signal.SIGVTALRM, lambda *_: line.draw()))
        signal.setitimer(signal.ITIMER_VIRTUAL, _TICK_SECONDS, _TICK_SECONDS)
        stack.callback(signal.setitimer, signal.ITIMER_VIRTUAL, 0)
        yield


class _StatusLine:
    def __init__(self) -> None:
        self._start_time = self._last_write_time = monotonic()
        self._text = ""
        self._descriptor = sys.stderr.fileno()

    def draw(self) -> None:
        if (now := monotonic()) - self._last_write_time >= _SILENT_SECONDS:
            self._show(f"Working ({now - self._start_time:.0f}s)")

    def erase(self) -> None:
        self._show("")

    def write(self, write: Callable[[str], int], text: str) -> int:
        self._last_write_time = monotonic()
        self.erase()
        return write(text)

    def _show(self, text: str) -> None:
        if text != self._text:
            self._text = text
            # A signal handler must not enter the stream's buffer, and a closed terminal is no reason to stop.
            with suppress(OSError):
                os.write(self._descriptor, f"{_ERASE_LINE}{text}".encode())
