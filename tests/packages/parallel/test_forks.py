"""Trials in forked processes: same results, no process left behind, and no more processes than CPUs."""

import os
import signal
import subprocess
import sys

import pytest
from msgspec.structs import replace

from kschedctl.control_plane.scheduler.cycle.options import SchedulingOptions
from kschedctl.parallel import forks
from kschedctl.parallel.forks import forked_map, usable_cpus
from kschedctl.whatif.orders import compare_orders
from tests.support.running_workloads import random_question

pytestmark = pytest.mark.skipif(not forks.CAN_FORK, reason="forks are used only on Linux")


def with_process(item):
    return item, os.getpid()


def is_running(pid):
    return os.path.exists(f"/proc/{pid}")


@pytest.mark.parametrize("jobs", [1, 2, 3])
def test_results_come_in_order_from_as_many_processes_as_jobs(jobs):
    items, pids = zip(*forked_map(with_process, range(7), jobs), strict=True)
    assert items == tuple(range(7))
    assert len(set(pids)) == jobs
    assert list(filter(is_running, set(pids))) == [os.getpid()]


@pytest.mark.parametrize(("seconds_each", "cpus", "processes"), [(0.01, 4, 1), (10, 1, 1), (10, 3, 3)])
def test_by_default_the_work_and_the_cpus_limit_the_processes(monkeypatch, seconds_each, cpus, processes):
    monkeypatch.setattr(forks, "usable_cpus", lambda: cpus)
    assert len({pid for _, pid in forked_map(with_process, range(6), None, seconds_each)}) == processes


@pytest.mark.parametrize(
    ("files", "cpus"),
    [
        ({}, 16),
        ({"cpu.max": "max 100000\n"}, 16),
        ({"cpu.max": "150000 100000\n"}, 2),
        ({"cpu.max": "10000 100000\n"}, 1),
        ({"cpu/cpu.cfs_quota_us": "-1\n", "cpu/cpu.cfs_period_us": "100000\n"}, 16),
        ({"cpu/cpu.cfs_quota_us": "300000\n", "cpu/cpu.cfs_period_us": "100000\n"}, 3),
    ],
)
def test_the_cpu_limit_of_a_container_counts(monkeypatch, tmp_path, files, cpus):
    (tmp_path / "cpu").mkdir()
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    monkeypatch.setattr(forks, "_CGROUP_ROOT", tmp_path)
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(16))
    assert usable_cpus() == cpus


def test_the_error_of_a_child_is_raised_in_its_place():
    results = forked_map(lambda item: 6 // item, [3, 2, 1, 0, 6], 2)
    assert [next(results) for _ in range(3)] == [2, 3, 6]
    with pytest.raises(ZeroDivisionError):
        next(results)


def test_the_work_of_a_killed_child_is_done_again():
    parent = os.getpid()

    def double(item):
        if os.getpid() != parent:
            os.kill(os.getpid(), signal.SIGKILL)
        return 2 * item

    assert list(forked_map(double, range(4), 2)) == [0, 2, 4, 6]


def test_an_interrupt_leaves_no_process():
    program = (
        "import os, signal\n"
        "from kschedctl.parallel.forks import forked_map\n"
        "signal.signal(signal.SIGINT, signal.default_int_handler)\n"
        "def wait(_):\n"
        "    os.write(1, b'%d\\n' % os.getpid())\n"
        "    while True: pass\n"
        "list(forked_map(wait, range(3), 3))\n"
    )
    with subprocess.Popen([sys.executable, "-c", program], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as run:
        pids = [int(run.stdout.readline()) for _ in range(3)]
        run.send_signal(signal.SIGINT)
    assert not any(map(is_running, pids))


def test_repeated_orders_give_the_same_result_in_forks():
    differing = 0
    for seed in range(28, 36):
        question, session, spec = random_question(seed)
        results = []
        for jobs in (1, 2):
            options = SchedulingOptions(jobs=jobs, orders=4)
            first = question.run(session, options, replace(spec, measures_slack=True))
            comparison = compare_orders(question, session, options, spec, first)
            results.append(comparison and (comparison.failed_orders, comparison.failure.problem))
        assert results[0] == results[1], seed
        differing += results[0] is not None
    assert differing
