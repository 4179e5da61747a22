"""Run a job on a Dask cluster."""

from __future__ import annotations

import logging
from collections.abc import Iterator, Sequence
from concurrent.futures import CancelledError
from contextlib import ExitStack, suppress
from copy import copy
from itertools import islice
from queue import Empty, SimpleQueue
from time import monotonic
from typing import Any, Final

import dask
import distributed

from kschedctl.errors import KschedError
from kschedctl.parallel.job import (
    CONNECT_TIMEOUT,
    INSTALL_HINT,
    PickledJob,
    WorkerError,
    host_and_port,
    worker_exited_error,
)

_POLL_INTERVAL: Final = 2.0
_MAX_WAIT_FOR_WORKERS: Final = 300.0
"""Seconds. An adaptive cluster starts its workers only once it has tasks."""


def run_on_dask(
    pickled_job: PickledJob, work_items: Sequence[object], address: str, process_count: int, max_in_flight: int
) -> Iterator[Any]:
    """Yield the results as they arrive. Without an address, start a cluster of `process_count` workers on loopback."""
    with ExitStack() as exit_stack:
        exit_stack.enter_context(dask.config.set({"distributed.admin.large-graph-warning-threshold": "1TB"}))
        address = address or exit_stack.enter_context(_local_cluster(process_count))
        dask_client = exit_stack.enter_context(_connect(address))
        try:
            yield from _stream_results(dask_client, pickled_job, work_items, max_in_flight)
        except distributed.KilledWorker as error:
            raise worker_exited_error() from error
        except KschedError:
            raise
        except Exception as error:  # the exception for a closed client differs between Dask versions
            if dask_client.status != "running" or isinstance(error, CancelledError | OSError):
                hint = "Use --results and --resume to continue an interrupted sweep."
                raise WorkerError("lost the connection to the Dask scheduler", hint=hint) from error
            message = f"the Dask cluster cannot run the tasks: {error.__cause__ or error}"
            raise WorkerError(message, hint=INSTALL_HINT) from error


def _local_cluster(process_count: int) -> Any:
    return distributed.LocalCluster(
        n_workers=process_count,
        threads_per_worker=1,
        host="127.0.0.1",
        dashboard_address=None,
        scheduler_kwargs={"dashboard_address": "127.0.0.1:0"},  # its health endpoint would take port 8787
        silence_logs=logging.CRITICAL,
    )


def _connect(cluster: Any) -> Any:
    try:
        # A client outside the cluster can usually reach only the scheduler.
        return distributed.Client(cluster, timeout=CONNECT_TIMEOUT, set_as_default=False, direct_to_workers=False)
    except (OSError, ValueError, TypeError) as error:
        raise WorkerError(
            f"cannot connect to the Dask scheduler at {host_and_port(getattr(cluster, 'scheduler_address', cluster))}",
            hint="Check DASK_SCHEDULER_ADDRESS (tcp://HOST:PORT), or unset it to run on this machine.",
        ) from error


def _stream_results(
    dask_client: Any, pickled_job: PickledJob, work_items: Sequence[object], max_in_flight: int
) -> Iterator[Any]:
    # Scattered data is lost with its workers. The result of a task is computed again from the scheduler's copy.
    remote_job = dask_client.submit(copy, pickled_job, key=pickled_job.key)
    unsubmitted_items = iter(work_items)
    running_futures = set[Any]()
    finished_futures = SimpleQueue[Any]()
    last_active_time = monotonic()
    while True:
        for work_item in islice(unsubmitted_items, max_in_flight - len(running_futures)):
            future = dask_client.submit(PickledJob.run, remote_job, work_item, pure=False)
            future.add_done_callback(finished_futures.put)
            running_futures.add(future)
        if not running_futures:
            return
        with suppress(Empty):
            future = finished_futures.get(timeout=_POLL_INTERVAL)
            if future.done():
                yield future.result()
                running_futures.remove(future)
            else:  # the result was lost with its worker, and is being computed again
                future.add_done_callback(finished_futures.put)
            last_active_time = monotonic()
            continue
        if dask_client.status != "running":
            raise ConnectionError
        if dask_client.nthreads():
            last_active_time = monotonic()
        elif monotonic() - last_active_time > _MAX_WAIT_FOR_WORKERS:
            message = f"the Dask cluster has had no workers for {_MAX_WAIT_FOR_WORKERS:g}s"
            raise WorkerError(message, hint="Start workers with: dask worker ADDRESS")
