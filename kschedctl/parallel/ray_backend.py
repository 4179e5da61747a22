"""Run a job on a Ray cluster."""

from __future__ import annotations

import socket
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from itertools import islice
from typing import Any, Final
from unittest.mock import patch
from urllib.parse import urlsplit

import ray

from kschedctl.errors import KschedError
from kschedctl.parallel.job import (
    CONNECT_TIMEOUT,
    INSTALL_HINT,
    JobCache,
    PickledJob,
    WorkerError,
    host_and_port,
    worker_exited_error,
)

_QUIET_OPTIONS: Final = {"logging_level": "error", "log_to_driver": False}
_LOCAL_ENVIRONMENT: Final = {"RAY_USAGE_STATS_ENABLED": "0", "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER": "0"}
"""Despite its name, the second variable selects loopback on Linux too."""


def run_on_ray(
    pickled_job: PickledJob, work_items: Sequence[object], address: str, process_count: int, max_in_flight: int
) -> Iterator[Any]:
    """Yield the results as they arrive. Without an address, use this process's Ray or start one on loopback."""
    with ExitStack() as exit_stack:
        if not ray.is_initialized():
            exit_stack.callback(ray.shutdown)
            if address in ("", "local"):
                exit_stack.enter_context(_loopback_only())
                ray.init("local", num_cpus=process_count, include_dashboard=False, **_QUIET_OPTIONS)
            else:
                _connect(address)
        try:
            yield from _stream_results(pickled_job, work_items, max_in_flight)
        except ray.exceptions.RayTaskError as error:
            if isinstance(error.cause, KschedError):
                raise error.cause from None
            last_error_line = str(error.cause).strip().rpartition("\n")[2]
            raise WorkerError(f"the Ray cluster cannot run the tasks: {last_error_line}", hint=INSTALL_HINT) from error
        except (ray.exceptions.WorkerCrashedError, ray.exceptions.OutOfMemoryError) as error:
            raise worker_exited_error() from error
        except (ray.exceptions.RayError, ConnectionError) as error:
            hint = "Use --results and --resume to continue an interrupted sweep."
            raise WorkerError(f"the Ray cluster failed with {type(error).__name__}", hint=hint) from error


@contextmanager
def _loopback_only() -> Iterator[None]:
    """Keep a new Ray cluster off the network. `ray.init` has no options for this."""
    ray_internals = ray._private
    start_process = ray_internals.services.start_ray_process

    def start_on_loopback(*args: Any, env_updates: dict[str, str] | None = None, **kwargs: Any) -> Any:
        return start_process(*args, env_updates=(env_updates or {}) | _LOCAL_ENVIRONMENT, **kwargs)

    with (
        # In cluster mode, Ray replaces 127.0.0.1 with the machine's network address.
        patch.object(ray_internals.ray_constants, "ENABLE_RAY_CLUSTER", False),
        patch.object(ray_internals.services, "start_ray_process", start_on_loopback),
        # The dashboard process queries cloud metadata servers even with the dashboard and usage statistics off.
        patch.object(ray_internals.node.Node, "start_api_server"),
    ):
        yield


def _connect(address: str) -> None:
    try:
        cluster_url = urlsplit(f"//{host_and_port(address)}")
        if cluster_url.port is not None:  # Ray itself retries for many minutes
            socket.create_connection((cluster_url.hostname, cluster_url.port), CONNECT_TIMEOUT).close()
        ray.init(address, **_QUIET_OPTIONS)
    except (OSError, ValueError, RuntimeError) as error:
        raise WorkerError(
            f"cannot connect to the Ray cluster at {host_and_port(address)}",
            hint="Check RAY_ADDRESS (ray://HOST:10001) and that the Ray and Python versions match the cluster's.",
        ) from error


def _stream_results(pickled_job: PickledJob, work_items: Sequence[object], max_in_flight: int) -> Iterator[Any]:
    # Ray would unpickle a top-level reference for every task, but leaves one in a list alone.
    remote_task = ray.remote(_run_item)
    job_reference = [ray.put(pickled_job)]
    unsubmitted_items = iter(work_items)
    running_tasks = list[Any]()
    while True:
        running_tasks += [
            remote_task.remote(pickled_job.key, job_reference, work_item)
            for work_item in islice(unsubmitted_items, max_in_flight - len(running_tasks))
        ]
        if not running_tasks:
            return
        finished_tasks, running_tasks = ray.wait(running_tasks)
        yield from ray.get(finished_tasks)


def _run_item(job_key: str, job_reference: Sequence[Any], work_item: object) -> Any:
    return JobCache.get(job_key, lambda: ray.get(job_reference[0])).run(work_item)
