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


def run_on_loky(
    pickled_job: PickledJob, work_items: Sequence[object], process_count: int, folder: str
) -> Iterator[Any]:
    """Yield the results as they arrive. The file is created in `folder`, or else in the temporary directory."""
    with tempfile.TemporaryDirectory(prefix="kschedctl-", dir=folder or None) as temp_directory:
        job_path = Path(temp_directory, pickled_job.key)
        job_path.write_bytes(pickle.dumps(pickled_job))
        worker_pool = joblib.Parallel(process_count, backend="loky", return_as="generator_unordered")
        try:
            with closing(
                worker_pool(joblib.delayed(_run_item)(job_path, work_item) for work_item in work_items)
            ) as results:
                yield from results
        except BrokenProcessPool as error:
            raise worker_exited_error() from error


def _run_item(job_path: Path, work_item: object) -> Any:
    try:
        pickled_job = JobCache.get(job_path.name, lambda: pickle.loads(job_path.read_bytes()))
    except OSError as error:
        raise WorkerError(f"a worker cannot read {job_path}: {error.strerror}") from error
    return pickled_job.run(work_item)
