"""Run jobs in daemon threads, which cannot delay the program's exit."""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable, Sequence
from typing import TypeVar

_T = TypeVar("_T")
READER_THREAD_NAME = "kschedctl-reader"
"""The name of the reader threads."""
_POLL_SECONDS = 0.2


def run_all(jobs: Sequence[Callable[[], _T]], workers: int, stop: Callable[[], None]) -> list[_T]:
    """Run the jobs and return their results in order.

    On the first error or interrupt, call `stop` and raise without waiting for the running jobs.
    """
    waiting: queue.SimpleQueue[tuple[int, Callable[[], _T]]] = queue.SimpleQueue()
    finished: queue.SimpleQueue[tuple[int, _T] | BaseException] = queue.SimpleQueue()
    for entry in enumerate(jobs):
        waiting.put(entry)

    def work() -> None:
        while True:
            try:
                index, job = waiting.get_nowait()
            except queue.Empty:
                return
            try:
                finished.put((index, job()))
            except BaseException as error:  # pass it to the waiting thread
                finished.put(error)
                return

    for _ in range(min(workers, len(jobs))):
        threading.Thread(target=work, name=READER_THREAD_NAME, daemon=True).start()
    try:
        return _collect(finished, len(jobs))
    except BaseException:
        stop()
        raise


def _collect(finished: queue.SimpleQueue[tuple[int, _T] | BaseException], count: int) -> list[_T]:
    results: dict[int, _T] = {}
    while len(results) < count:
        try:
            outcome = finished.get(timeout=_POLL_SECONDS)  # poll so interrupts get through
        except queue.Empty:
            continue
        if isinstance(outcome, BaseException):
            raise outcome
        results[outcome[0]] = outcome[1]
    return [results[i] for i in range(count)]
