"""Usage is read from the real metrics-server. A missing, empty, forbidden, hung or dead one changes no result."""

import os
import shutil
import signal
from pathlib import Path

import pytest

from tests.e2e.cluster import Cluster
from tests.e2e.metrics_server import API_SERVICE, MetricsPlane
from tests.support import cli
from tests.support import usage as u

BINARIES = os.environ["E2E_BINARIES"]
PROGRAM = shutil.which(os.environ.get("E2E_METRICS_SERVER") or Path(BINARIES, "metrics-server"))

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        PROGRAM is None, reason="no metrics-server binary; .ci/e2e --full builds one if Go is installed"
    ),
]


@pytest.fixture
def metrics_cluster(tmp_path, monkeypatch):
    (directory := tmp_path / "plane").mkdir()
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    with MetricsPlane(Path(BINARIES).resolve(), directory, Path(PROGRAM).resolve()) as plane:
        monkeypatch.setenv("KUBECONFIG", str(plane.kubeconfig))
        with Cluster(plane, tmp_path) as cluster:
            yield cluster


def grant_role(cluster, user, *, with_metrics):
    role = cli.run("snapshot", "rbac", "-o", "json").report
    role["metadata"]["name"] = user
    role["rules"] = [rule for rule in role["rules"] if with_metrics or rule["apiGroups"] != ["metrics.k8s.io"]]
    cluster.kubectl("apply", "-f", cluster.write(role))
    cluster.kubectl("create", "clusterrolebinding", user, f"--clusterrole={user}", f"--user={user}")


def drain(*options):
    """Return the verdict and the findings of a drain."""
    report = cli.run("drain", "a1", "-o", "json", *options).report
    return report["verdict"], [finding["code"] for finding in report["findings"]]


def test_usage_is_read_and_no_failure_of_its_api_matters(metrics_cluster, tmp_path):
    cluster, plane = metrics_cluster, metrics_cluster.plane
    cluster.add_nodes("a1", "b1")
    plane.usage["indexer"] = (40, 8000)
    cluster.apply(u.deployment("indexer", 2, u.container(limit=9000)))
    assert cluster.nodes_of("indexer") == ["a1", "b1"]
    grant_role(cluster, "old", with_metrics=False)
    grant_role(cluster, "new", with_metrics=True)

    def snapshot(name, *options):
        path = str(tmp_path / f"{name}.json")
        cli.run("snapshot", "take", "-o", path, *options)
        return path, cli.run("snapshot", "info", path, "-o", "json").report

    missing_path, missing = snapshot("missing")
    without_usage = drain()
    assert (missing["usage"], without_usage[0]) == (None, "yes")

    def assert_as_without_api(name, *options):
        path, info = snapshot(name, *options)
        assert [info[key] for key in ("usage", "missing", "notes")] == [None, missing["missing"], missing["notes"]]
        assert drain(*options) == without_usage
        assert drain("-c", path) == drain("-c", missing_path)

    plane.start_metrics_server()
    plane.wait("the metrics API", lambda: plane.metrics_reply() == (200, 0))
    assert_as_without_api("empty")

    for node in ("a1", "b1"):
        plane.add_kubelet(node)
    plane.wait("the samples", lambda: plane.metrics_reply() == (200, 2))
    path, info = snapshot("healthy", "--as", "new")
    (export := tmp_path / "podmetrics.yaml").write_text(cluster.kubectl("get", "podmetrics", "-A", "-o", "yaml"))
    assert info["usage"]["pods"] == 2
    for options in (["--as", "new"], ["-c", path], ["-c", missing_path, "-c", str(export)]):
        verdict, codes = drain(*options)
        assert (verdict, codes[0]) == ("unknown", "node-memory-usage")
    (pool,) = cli.run("capacity", "-c", path, "-o", "json").report["pools"]
    assert pool["usage"]["used"] == {"cpu": pytest.approx(80, abs=2), "memory": 16000 * 2**20}
    release = cluster.write(u.deployment("indexer", 2, u.container(limit=7000)))
    assert "limit-below-usage" in cli.run("gate", "-f", release, "-o", "json").stdout

    assert_as_without_api("forbidden", "--as", "old")

    plane.send_signal("metrics-server", signal.SIGSTOP)
    assert_as_without_api("hung")

    plane.stop("metrics-server")
    plane.wait("an unavailable API", lambda: plane.metrics_reply() == (503, 0))
    assert_as_without_api("unavailable")
    plane.request("DELETE", API_SERVICE)
