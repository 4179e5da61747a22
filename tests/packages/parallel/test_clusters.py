"""Sweeps on Dask and Ray. Every server listens on 127.0.0.1, and Ray runs only if there is no other interface."""

import json
import os
import pickle
import socket
import subprocess
import sys
from contextlib import ExitStack
from importlib.util import find_spec

import psutil
import pytest

from kschedctl import SweepQuestion, clusters_at, sweep
from kschedctl.parallel import Backend, Workers, job, parallel_map
from kschedctl.parallel.job import WorkerError
from tests.support.own_formats import VERSION, catalogue
from tests.support.whatif import node, replica

needs_isolated_ray = pytest.mark.skipif(
    not find_spec("ray") or [name for _, name in socket.if_nameindex()] != ["lo"],
    reason="needs Ray and a network namespace with only loopback",
)
# Ray leaves its log files and subprocess handles to the garbage collector.
RAY = [needs_isolated_ray, pytest.mark.filterwarnings("ignore")]

SERVER = """
import asyncio, os, signal, sys
from distributed import Scheduler, Worker

role, address_file, client_folder = sys.argv[1:]

def deny_client_files(event, arguments):
    if event == "open" and str(arguments[0]).startswith(client_folder):
        raise FileNotFoundError(arguments[0])

async def serve():
    options = dict(host="127.0.0.1", port=0, dashboard=False, dashboard_address="127.0.0.1:0")
    server = Scheduler(**options) if role == "scheduler" else Worker(open(address_file).read(), nthreads=2, **options)
    async with server:
        if role == "scheduler":
            open(address_file, "w").write(server.address)
            print(server.address, flush=True)
        await server.finished()

if role == "doomed":
    from kschedctl.operations.sweep import trials
    run, lives = trials._run_scenario, iter(range(3))
    die = lambda: os.kill(os.getpid(), signal.SIGKILL)
    trials._run_scenario = lambda *a: die() if next(lives, None) is None else run(*a)
if role == "successor":
    sys.stdin.read()  # until the doomed worker is dead
sys.addaudithook(deny_client_files)
asyncio.run(serve())
"""


@pytest.fixture
def run_sweep(tmp_path, monkeypatch):
    """Run a sweep that uses every kind of input file. Those and all temporary files are in `client/`."""
    folder = tmp_path / "client"
    folder.mkdir()
    objects = [obj for n in "abcd" for obj in (node(n), replica(f"web-{n}", n, cpu="3"))]
    files = {
        "cluster": {"apiVersion": "v1", "kind": "List", "items": objects},
        "release": replica("new", cpu="1"),
        "node": node("spare"),
        "catalogue": catalogue("a"),
        "sweep": VERSION
        | {
            "kind": "Sweep",
            "manifests": ["release.json"],
            "expectations": {
                "noUnread": True,
                "nodesNeeded": {"shape": "node.json", "atMost": 0},
                "cost": {"catalogue": "catalogue.json", "atMost": 5},
            },
            "axes": [
                {"loseNodes": "kubernetes.io/hostname!=a"},
                {"addNodes": {"shape": "node.json", "count": [0, 1, 2]}},
            ],
        },
    }
    for name, content in files.items():
        (folder / f"{name}.json").write_text(json.dumps(content))
    monkeypatch.setattr("tempfile.tempdir", str(folder))

    def run(workers):
        clusters = clusters_at(str(folder / "cluster.json"))
        trials = sweep(str(folder / "sweep.json"), clusters, SweepQuestion(workers=workers)).trials
        assert [trial.error for trial in trials] == [None] * 12  # b, c, d and the spare node can be lost
        return trials

    return run


@pytest.fixture
def start_dask(tmp_path):
    """Start a scheduler or a worker that cannot open the client's files."""
    with ExitStack() as stack:

        def start(role, **streams):
            (home := tmp_path / role).mkdir()
            command = [sys.executable, "-c", SERVER, role, tmp_path / "address", tmp_path / "client"]
            environment = os.environ | {"TMPDIR": str(home)}
            process = subprocess.Popen(
                command, cwd=home, env=environment, stdout=subprocess.PIPE, text=True, **streams
            )
            stack.enter_context(process)
            stack.callback(process.kill)
            return process

        yield start


@pytest.mark.slow
def test_dask_needs_no_shared_folder_and_survives_a_killed_worker(run_sweep, start_dask, monkeypatch):
    scheduler = start_dask("scheduler")
    address = scheduler.stdout.readline().strip()
    assert address.startswith("tcp://127.0.0.1:")
    workers = Workers(None, Backend.DASK, address)
    with monkeypatch.context() as patch:
        patch.setattr("kschedctl.parallel.dask_backend._MAX_WAIT_FOR_WORKERS", 0)
        patch.setattr("kschedctl.parallel.dask_backend._POLL_INTERVAL", 0.01)
        with pytest.raises(WorkerError, match="no workers"):
            list(parallel_map(max, 0, [1], workers))

    # The worker that dies in its fourth scenario is the only one that has the cluster data.
    doomed = start_dask("doomed")
    start_dask("successor", stdin=doomed.stdout)
    assert run_sweep(workers) == run_sweep(Workers())
    assert doomed.wait() == -9

    results = parallel_map(max, 0, range(5), Workers(1, Backend.DASK, address))
    assert next(results) == 0
    scheduler.kill()
    with pytest.raises(WorkerError, match="lost the connection"):
        list(results)


@pytest.mark.parametrize("backend", [Backend.DASK, pytest.param(Backend.RAY, marks=RAY)])
def test_local_cluster_listens_on_loopback(backend):
    results = parallel_map(max, 2, [3], Workers(1, backend))
    assert next(results) == 3
    processes = [psutil.Process(), *psutil.Process().children(recursive=True)]
    pids = {process.pid for process in processes}
    listening = {c.laddr.ip for c in psutil.net_connections() if c.pid in pids and c.status == "LISTEN"}
    assert not any(word.endswith("dashboard.py") for p in processes if p.status() != "zombie" for word in p.cmdline())
    assert list(results) == []
    assert {ip.removeprefix("::ffff:") for ip in listening} == {"127.0.0.1"}


@pytest.mark.parametrize(("backend", "scheme"), [(Backend.DASK, "tcp"), pytest.param(Backend.RAY, "ray", marks=RAY)])
def test_unreachable_dask_or_ray_cluster_raises_worker_error(backend, scheme, monkeypatch):
    monkeypatch.setattr(f"kschedctl.parallel.{backend}_backend.CONNECT_TIMEOUT", 0.2)
    with socket.socket() as reserved:
        reserved.bind(("127.0.0.1", 0))
        target = f"127.0.0.1:{reserved.getsockname()[1]}"
        with pytest.raises(WorkerError, match=f"cannot connect to .* at {target}"):
            list(parallel_map(max, 0, [1], Workers(1, backend, f"{scheme}://{target}")))


@needs_isolated_ray
@pytest.mark.filterwarnings("ignore")
def test_ray_sweep_matches_serial_sweep(run_sweep, monkeypatch):
    monkeypatch.undo()  # the paths of Ray's sockets would be too long in `client/`
    assert run_sweep(Workers(2, Backend.RAY)) == run_sweep(Workers())


def test_worker_with_another_version_is_rejected(monkeypatch):
    sent = pickle.dumps(job.PickledJob(max, 0, ()))
    monkeypatch.setattr(job, "__version__", "0.0.1")
    with pytest.raises(WorkerError, match=r"a worker has kschedctl 0\.0\.1"):
        pickle.loads(sent).run(1)


def test_cluster_address_in_errors_omits_credentials():
    assert job.host_and_port("ray://me:secret@head:10001/?token=secret") == "head:10001"
