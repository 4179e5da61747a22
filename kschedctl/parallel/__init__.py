"""A parallel map that runs in this process or on local, Dask or Ray workers."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from enum import StrEnum
from functools import partial
from importlib.util import find_spec
from time import monotonic
from types import ModuleType
from typing import Final, TypeVar

from msgspec import Struct

from kschedctl.errors import UsageError
from kschedctl.parallel.forks import forked_map, usable_cpus
from kschedctl.parallel.job import PickledJob
from kschedctl.parallel.meter import is_metered
from kschedctl.parallel.side_results import is_collecting, received, with_side_results

S = TypeVar("S")
T = TypeVar("T")
R = TypeVar("R")

_LIBRARIES: Final = {"loky": ("joblib",), "dask": ("dask", "distributed"), "ray": ("ray",)}
_MAX_IN_FLIGHT: Final = 1024
_SERIAL_SECONDS_BEFORE_POOL: Final = 1.0
"""Seconds of serial work after which starting worker processes pays off."""


class Backend(StrEnum):
    """The engine that runs the workers."""

    LOKY = "loky"
    """Worker processes on the local machine."""
    DASK = "dask"
    """A dask cluster."""
    RAY = "ray"
    """A ray cluster."""


class Workers(Struct, frozen=True):
    """Worker pool settings.

    Attributes:
        jobs: The number of processes. With `LOKY`, 1 means the current process. None means one per CPU,
            started only once the work has proved slow enough. With an `address`, it limits the items in progress.
        backend: The engine.
        address: The address of the Dask or Ray cluster. If empty, a local one is started.
        folder: The directory through which `LOKY` passes the data. If empty, the temporary directory is used.
        forks: Whether to fork this process instead. Results then arrive in order.
    """

    jobs: int | None = 1
    backend: Backend = Backend.LOKY
    address: str = ""
    folder: str = ""
    forks: bool = False

    @property
    def is_this_process(self) -> bool:
        """Whether all work runs in the current process, so that nothing is pickled."""
        return (self.jobs == 1 and self.backend is Backend.LOKY) or is_metered()

    @property
    def count(self) -> int:
        """The number of worker processes to start."""
        return usable_cpus() if self.jobs is None else self.jobs


IN_PROCESS: Final = Workers()


def parallel_map(
    work_function: Callable[[S, T], R],
    shared_input: S,
    work_items: Sequence[T],
    workers: Workers = IN_PROCESS,
    *,
    by_value_modules: Sequence[ModuleType] = (),
) -> Iterator[R]:
    """Yield `work_function(shared, item)` for every item as results arrive, in no particular order.

    Args:
        work_function: A module-level function that workers can import. It must not raise.
        shared_input: Data common to all items. Each worker loads it once.
        work_items: The items to process.
        workers: Worker pool settings.
        by_value_modules: Modules to pickle by value because workers cannot import them.

    Raises:
        UsageError: A required library is not installed.
        WorkerError: A worker process exited, or the cluster is unreachable.
    """
    remaining_items = list(work_items)
    if workers.is_this_process or workers.forks:
        yield from forked_map(partial(work_function, shared_input), remaining_items, workers.jobs)
        return
    if workers.jobs is None and workers.backend is Backend.LOKY:
        can_parallelize = workers.count > 1 and find_spec("joblib") is not None
        serial_deadline = monotonic() + _SERIAL_SECONDS_BEFORE_POOL
        while remaining_items and not (can_parallelize and monotonic() > serial_deadline):
            yield work_function(shared_input, remaining_items.pop(0))
    if remaining_items and is_collecting():
        reporting = partial(with_side_results, work_function)
        yield from map(received, _map_in_workers(reporting, shared_input, remaining_items, workers, by_value_modules))
    elif remaining_items:
        yield from _map_in_workers(work_function, shared_input, remaining_items, workers, by_value_modules)


def _map_in_workers(
    work_function: Callable[[S, T], R],
    shared_input: S,
    work_items: Sequence[T],
    workers: Workers,
    by_value_modules: Sequence[ModuleType],
) -> Iterator[R]:
    _require_libraries(workers.backend)
    pickled_job = PickledJob(work_function, shared_input, by_value_modules)
    max_in_flight = workers.jobs if workers.address and workers.jobs else _MAX_IN_FLIGHT
    match workers.backend:
        case Backend.LOKY:
            from kschedctl.parallel.loky_backend import run_on_loky

            return run_on_loky(pickled_job, work_items, workers.count, workers.folder)
        case Backend.DASK:
            from kschedctl.parallel.dask_backend import run_on_dask

            return run_on_dask(pickled_job, work_items, workers.address, workers.count, max_in_flight)
        case Backend.RAY:
            from kschedctl.parallel.ray_backend import run_on_ray

            return run_on_ray(pickled_job, work_items, workers.address, workers.count, max_in_flight)


def _require_libraries(backend: Backend) -> None:
    """Raise UsageError if one of a backend's libraries is not installed."""
    for library in (*_LIBRARIES[backend], "cloudpickle"):
        if find_spec(library) is None:
            extra = "sweep" if backend == Backend.LOKY else backend
            hint = f"pip install 'kschedctl[{extra}]', or use --jobs 1."
            if getattr(sys, "frozen", False):
                hint = f"The archive cannot load it. Omit --backend, or use the Python package with the {extra} extra."
            raise UsageError(f"running in parallel requires {library}, which is not installed", hint=hint)
