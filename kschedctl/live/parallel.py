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
    pending_jobs: queue.SimpleQueue[tuple[int, Callable[[], _T]]] = queue.SimpleQueue()
    finished_jobs: queue.SimpleQueue[tuple[int, _T] | BaseException] = queue.SimpleQueue()
    for indexed_job in enumerate(jobs):
        pending_jobs.put(indexed_job)

    def run_pending_jobs() -> None:
        while True:
            try:
                index, job = pending_jobs.get_nowait()
            except queue.Empty:
                return
            try:
                finished_jobs.put((index, job()))
            except BaseException as error:  # pass it to the waiting thread
                finished_jobs.put(error)
                return

    for _ in range(min(workers, len(jobs))):
        threading.Thread(target=run_pending_jobs, name=READER_THREAD_NAME, daemon=True).start()
    try:
        return _collect_results(finished_jobs, len(jobs))
    except BaseException:
        stop()
        raise


def _collect_results(finished_jobs: queue.SimpleQueue[tuple[int, _T] | BaseException], job_count: int) -> list[_T]:
    result_by_job_index: dict[int, _T] = {}
    while len(result_by_job_index) < job_count:
        try:
            job_outcome = finished_jobs.get(timeout=_POLL_SECONDS)  # poll so interrupts get through
        except queue.Empty:
            continue
        if isinstance(job_outcome, BaseException):
            raise job_outcome
        result_by_job_index[job_outcome[0]] = job_outcome[1]
    return [result_by_job_index[i] for i in range(job_count)]
