"""The everyday questions get a certain yes on a healthy cluster, however that cluster is given."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.input_files import write_yaml
from tests.support.live.server import NODES, PODS, items

pytestmark = pytest.mark.usefixtures("in_tmp_path")

QUESTIONS = ["explain pod.yaml", "simulate", "simulate -f pod.yaml", "preempt --dry-run -f pod.yaml"]
ROOM = {"cpu": "4", "memory": "16Gi", "pods": "110"}
HANDWRITTEN = [m.manifest("v1", "Node", name, status={"allocatable": ROOM}) for name in ("a1", "b1")]
HANDWRITTEN += [m.deployment("web", 2, m.pod_spec(500))]


@pytest.fixture
def live(server, kubeconfig):
    """Return the options for the recorded server, with healthy nodes and pods in place of its own."""
    server.always(NODES, items("Node", s.node("a1"), s.node("b1")))
    server.always(PODS, items("Pod", s.pod("web", namespace="default")))
    return ["--kubeconfig", str(kubeconfig)]


@pytest.fixture(params=["handwritten", "live", "snapshot", "handwritten snapshot"])
def cluster_options(request, live):
    write_yaml("pod.yaml", [m.pod("probe", m.pod_spec(100), "default")])
    write_yaml("cluster.yaml", HANDWRITTEN)
    if request.param == "live":
        return live
    if request.param == "handwritten":
        return ["--cluster", "cluster.yaml"]
    source = ["take", *live] if request.param == "snapshot" else ["convert", "cluster.yaml"]
    cli.run("snapshot", *source, "-o", "snapshot.json")
    return ["--cluster", "snapshot.json"]


@pytest.mark.parametrize("question", QUESTIONS)
def test_healthy_cluster_gets_a_certain_yes(question, cluster_options):
    result = cli.run(*question.split(), *cluster_options, "-o", "json", exit_codes=cli.ANY_VERDICT)

    assert [finding["message"] for finding in result.report["findings"] if finding["weight"] != "note"] == []
    assert (result.report["verdict"], result.exit_code) == ("yes", 0)
