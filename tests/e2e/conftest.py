"""Start one control plane per session. Without E2E_BINARIES, which `.ci/e2e` sets, no test is collected."""

import os
import signal
from pathlib import Path

import pytest

BINARIES = os.environ.get("E2E_BINARIES")
collect_ignore_glob = [] if BINARIES else ["test_*.py"]


def pytest_configure(config):
    config.addinivalue_line("markers", "smoke: an end-to-end scenario that .ci/run includes")


@pytest.fixture(scope="session")
def control_plane(tmp_path_factory):
    from tests.support.control_plane import ControlPlane

    # A canceled CI job must stop the servers too.
    previous = signal.signal(signal.SIGTERM, signal.default_int_handler)
    with ControlPlane(Path(BINARIES).resolve(), tmp_path_factory.mktemp("control-plane")) as plane:
        yield plane
    signal.signal(signal.SIGTERM, previous)


@pytest.fixture
def cluster(control_plane, tmp_path, monkeypatch):
    from tests.e2e.cluster import Cluster

    monkeypatch.setenv("KUBECONFIG", str(control_plane.kubeconfig))
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    with Cluster(control_plane, tmp_path) as cluster:
        yield cluster
