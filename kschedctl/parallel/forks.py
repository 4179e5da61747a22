"""Share independent trials with forked copies of this process, which start in milliseconds and need no input."""

from __future__ import annotations

import gc
import os
import pickle
import signal
import sys
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import ExitStack, suppress
from math import ceil
from pathlib import Path
from time import monotonic
from typing import BinaryIO, Final, NoReturn, TypeVar

from kschedctl.parallel.meter import is_metered
from kschedctl.parallel.side_results import received, with_side_results

T = TypeVar("T")
R = TypeVar("R")

CAN_FORK: Final = sys.platform == "linux"
"""Elsewhere, system libraries are not safe to use in a fork."""
MIN_SECONDS: Final = 0.4
"""The least work that is worth a process of its own."""
_MAX_PROCESSES: Final = 8
"""Each process comes to need a good part of this one's memory, so more take an explicit request."""
_CGROUP_ROOT: Final = Path("/sys/fs/cgroup")
_QUOTA_FILES: Final = (("cpu.max",), ("cpu/cpu.cfs_quota_us", "cpu/cpu.cfs_period_us"))


def usable_cpus() -> int:
    """Return how many CPUs this process can keep busy, within the CPU limit of its container."""
    count = len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1
    for names in _QUOTA_FILES:
        with suppress(OSError, ValueError):  # another cgroup version, or the quota `max`
            quota, period = map(int, " ".join((_CGROUP_ROOT / name).read_text() for name in names).split())
            count = min(count, ceil(quota / period)) if quota > 0 else count
    return count


def forked_map(
    function: Callable[[T], R], items: Sequence[T], jobs: int | None, seconds_each: float = 0
) -> Generator[R, None, None]:
    """Yield `function(item)` for each item, in order. The function must leave no change that later calls see.

    Args:
        function: Its results must be picklable.
        items: The items.
        jobs: The number of processes, including this one. None starts as many as the work and the CPUs justify.
        seconds_each: An estimate for one item. Without it, the first items are timed.
    """
    jobs = 1 if is_metered() else jobs
    start = monotonic()
    for done_count in range(len(items)):
        left = len(items) - done_count
        if done_count and (elapsed := monotonic() - start) > MIN_SECONDS / 2:
            seconds_each = elapsed / done_count
        count = min(left, jobs or min(int(left * seconds_each / MIN_SECONDS), _MAX_PROCESSES)) if CAN_FORK else 1
        if count > 1 and (count := count if jobs else min(count, usable_cpus())) > 1:
            yield from _share(function, items[done_count:], count)
            return
        yield function(items[done_count])


def _share(function: Callable[[T], R], items: Sequence[T], process_count: int) -> Iterator[R]:
    """This process takes every nth item, and any that a child leaves undone. So it raises a child's error itself."""
    with ExitStack() as stack:
        pipes: dict[int, BinaryIO] = {}
        with suppress(OSError):  # too many processes or too little memory
            for offset in range(1, process_count):
                pipes[offset] = _start_child(function, items[offset::process_count], stack)
        for index, item in enumerate(items):
            results: list[R] = []
            if (pipe := pipes.get(index % process_count)) is not None:
                with suppress(EOFError, pickle.UnpicklingError):
                    results.append(received(pickle.load(pipe)))
            yield results[0] if results else function(item)


def _start_child(function: Callable[[T], R], items: Sequence[T], stack: ExitStack) -> BinaryIO:
    read_end, write_end = os.pipe()
    pipe = stack.enter_context(os.fdopen(read_end, "rb"))
    # A signal must neither find a child that would not be killed, nor unwind the child into its parent's code.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT, signal.SIGTERM, signal.SIGHUP})
    try:
        if not (pid := os.fork()):
            os.close(read_end)
            _run_child(function, items, write_end)
        stack.callback(os.waitpid, pid, 0)
        stack.callback(os.kill, pid, signal.SIGKILL)
    finally:
        os.close(write_end)
        signal.pthread_sigmask(signal.SIG_SETMASK, mask)
    return pipe


def _run_child(function: Callable[[T], R], items: Sequence[T], write_end: int) -> NoReturn:
    """If the parent is killed, the next write fails, which ends the child."""
    gc.freeze()  # a collection would write to the parent's objects, and so copy their memory
    try:
        with os.fdopen(write_end, "wb") as pipe:
            for item in items:
                pipe.write(pickle.dumps(with_side_results(function, item), pickle.HIGHEST_PROTOCOL))
                pipe.flush()
    finally:
        os._exit(0)
