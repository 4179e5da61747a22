"""The work that is sent to other processes, and the errors of running it there."""

from __future__ import annotations

import os
import pickle
import threading
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import cached_property
from types import ModuleType
from typing import Any, Final

from kschedctl._version import __version__
from kschedctl.errors import KschedError

CONNECT_TIMEOUT: Final = 10.0
"""Seconds to wait for a cluster to accept a connection."""
INSTALL_HINT: Final = "Install the client's versions of Python and kschedctl on every machine of the cluster."

_LOCK: Final = threading.Lock()


class WorkerError(KschedError):
    """A worker process failed to start or exited unexpectedly, or its cluster is unreachable."""

    code = "workers"


def worker_exited_error() -> WorkerError:
    """Return the error for an item whose worker died, on a cluster after all retries."""
    return WorkerError(
        "a worker process exited unexpectedly", hint="It may have run out of memory. Try a lower --jobs."
    )


def host_and_port(address: str) -> str:
    """Return an address without its scheme and anything that may hold credentials."""
    return address.rpartition("://")[2].rpartition("@")[2].partition("?")[0].partition("/")[0]


class PickledJob:
    """A function and its shared data. They stay pickled until a worker runs the first item."""

    def __init__(
        self, work_function: Callable[[Any, Any], Any], shared_input: object, by_value_modules: Sequence[ModuleType]
    ) -> None:
        import cloudpickle

        self.key = f"kschedctl-{os.urandom(16).hex()}"
        self._version = __version__
        with ExitStack() as exit_stack:
            for module in by_value_modules:
                cloudpickle.register_pickle_by_value(module)
                exit_stack.callback(cloudpickle.unregister_pickle_by_value, module)
            self._content: bytes = cloudpickle.dumps((work_function, shared_input), protocol=pickle.HIGHEST_PROTOCOL)

    def __getstate__(self) -> dict[str, object]:
        """Omit the unpickled data, because Dask copies a job from workers that are using it."""
        return {"key": self.key, "_version": self._version, "_content": self._content}

    @cached_property
    def _unpickled_content(self) -> Any:
        if self._version != __version__:
            message = f"a worker has kschedctl {__version__}, but the client has {self._version}"
            raise WorkerError(message, hint=INSTALL_HINT)
        try:
            return pickle.loads(self._content)
        except (ImportError, AttributeError) as error:
            raise WorkerError(f"a worker cannot load its input: {error}", hint=INSTALL_HINT) from error

    def run(self, work_item: object) -> Any:
        """Process one item. A worker's threads take turns, because simulations modify the shared caches."""
        with _LOCK:
            work_function, shared_input = self._unpickled_content
            return work_function(shared_input, work_item)


class JobCache:
    """The last job of this process. One entry is enough because a client's jobs run one at a time."""

    _job: PickledJob | None = None

    @classmethod
    def get(cls, job_key: str, fetch_job: Callable[[], PickledJob]) -> PickledJob:
        """Return a job, calling `fetch_job` unless it is cached."""
        if cls._job is None or cls._job.key != job_key:
            cls._job = fetch_job()
        return cls._job
