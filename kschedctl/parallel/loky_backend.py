"""Run a job in local processes, which read it from a temporary file."""

from __future__ import annotations

import pickle
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import closing
from pathlib import Path
from typing import Any

import joblib
from joblib.externals.loky.process_executor import BrokenProcessPool

from kschedctl.parallel.job import JobCache, PickledJob, WorkerError, worker_exited_error


def run_on_loky(job: PickledJob, items: Sequence[object], processes: int, folder: str) -> Iterator[Any]:
    """Yield the results as they arrive. The file is created in `folder`, or else in the temporary directory."""
    with tempfile.TemporaryDirectory(prefix="kschedctl-", dir=folder or None) as directory:
        path = Path(directory, job.key)
        path.write_bytes(pickle.dumps(job))
        parallel = joblib.Parallel(processes, backend="loky", return_as="generator_unordered")
        try:
            with closing(parallel(joblib.delayed(_run_item)(path, item) for item in items)) as results:
                yield from results
        except BrokenProcessPool as error:
            raise worker_exited_error() from error


def _run_item(path: Path, item: object) -> Any:
    try:
        job = JobCache.get(path.name, lambda: pickle.loads(path.read_bytes()))
    except OSError as error:
        raise WorkerError(f"a worker cannot read {path}: {error.strerror}") from error
    return job.run(item)
