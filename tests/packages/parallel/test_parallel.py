"""Work gives the same results in one process and in several."""

import os
import sys

import pytest

from kschedctl import parallel
from kschedctl.errors import UsageError
from kschedctl.parallel import Backend, Workers, parallel_map
from kschedctl.parallel.job import WorkerError


def total(shared, item):
    return sum(shared) + item


def worker_pid(shared, item):
    return os.getpid()


def crash(shared, item):
    os._exit(1)


def test_serial_run_keeps_result_order():
    assert list(parallel_map(total, [1, 2], [10, 20])) == [13, 23]


def test_serial_run_stays_in_current_process():
    assert set(parallel_map(worker_pid, None, range(5))) == {os.getpid()}


def test_two_workers_compute_all_results():
    workers = Workers(2)
    assert sorted(parallel_map(total, [1, 2], range(40), workers)) == [3 + item for item in range(40)]


def test_workers_run_in_separate_processes():
    result = set(parallel_map(worker_pid, None, range(8), Workers(2)))
    assert os.getpid() not in result


def test_auto_mode_runs_small_jobs_in_current_process():
    assert set(parallel_map(worker_pid, None, range(5), Workers(None))) == {os.getpid()}


def test_auto_mode_runs_slow_jobs_in_worker_processes(monkeypatch):
    monkeypatch.setattr(parallel, "_SERIAL_SECONDS_BEFORE_POOL", -1.0)
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: {0, 1}, raising=False)
    assert os.getpid() not in set(parallel_map(worker_pid, None, range(4), Workers(None)))


def test_worker_crash_raises_worker_error():
    with pytest.raises(WorkerError, match="exited unexpectedly"):
        list(parallel_map(crash, None, range(4), Workers(2)))


@pytest.mark.parametrize(
    ("backend", "missing", "hint"),
    [
        pytest.param(Backend.LOKY, "joblib", r"kschedctl\[sweep\]", id="joblib"),
        pytest.param(Backend.DASK, "dask", r"kschedctl\[dask\]", id="dask"),
        pytest.param(Backend.RAY, "ray", r"kschedctl\[ray\]", id="ray"),
    ],
)
def test_missing_backend_library_gives_install_hint(monkeypatch, backend, missing, hint):
    monkeypatch.setitem(sys.modules, missing, None)
    with pytest.raises(UsageError, match=f"requires {missing}") as error:
        list(parallel_map(total, [], [1, 2], Workers(2, backend)))
    assert hint.replace("\\", "") in error.value.hint
