"""Why pods stay pending, group by group."""

import pytest

from kschedctl import SimulationQuestion, simulate
from kschedctl.operations.cluster import Cluster
from tests.support.builders import node, pod
from tests.support.input_files import write_list


def workload_requesting(kind, replicas=None, **requests):
    """Build a workload whose pods have these requests."""
    container = {"name": "c", "image": "app", "resources": {"requests": requests}}
    template = {"metadata": {"labels": {"app": "w"}}, "spec": {"containers": [container]}}
    spec = {"selector": {"matchLabels": {"app": "w"}}, "template": template}
    return {
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": {"name": "w"},
        "spec": spec | ({"replicas": replicas} if replicas else {}),
    }


NODES = [
    node("n1", cpu="1"),
    node("n2", cpu="1500m"),
    node("n3", memory="1Gi"),
    node("n4", cpu="4"),
]


@pytest.mark.parametrize(
    ("workload", "groups"),
    [
        (
            workload_requesting("DaemonSet", cpu="2", memory="2Gi"),
            [
                (2, {"Insufficient cpu: requests 2 cpu, only 1000m to 1500m allocatable": ["n1", "n2"]}),
                (1, {"Insufficient memory: requests 2Gi, only 1Gi allocatable": ["n3"]}),
            ],
        ),
        (
            workload_requesting("ReplicaSet", 2, cpu="5"),
            [(2, {"Insufficient cpu: requests 5, only 1 to 4 allocatable": ["n1", "n2", "n3", "n4"]})],
        ),
    ],
    ids=["daemons are judged by their own nodes", "others by all"],
)
def test_daemonset_pod_reasons_cover_only_their_target_nodes(workload, groups, tmp_path):
    cluster = Cluster.load(write_list(tmp_path / "cluster.json", NODES))
    result = simulate(cluster, SimulationQuestion(manifests=[write_list(tmp_path / "workload.json", [workload])]))

    assert [(len(g.pods), {r.text: r.nodes for r in g.reasons}) for g in result.pending] == groups


def bare_pod(name, cpu, **more):
    return pod(name, cpu=cpu, labels={"name": name}, **more)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("pods", "told"),
    [
        pytest.param(
            [bare_pod(f"p{i}", "9") for i in range(1003)],
            [("Pod/p0", 1003, 1003)],
            id="a thousand equal pods, each with its name",
        ),
        pytest.param(
            [bare_pod("a", "9"), bare_pod("b", "8"), bare_pod("c", "9")],
            [("Pod/a", 2, 2), ("Pod/b", 1, 1)],
            id="two shapes",
        ),
        pytest.param(
            [bare_pod("a", "9"), bare_pod("b", "9", namespace="other")],
            [("Pod/a", 1, 1), ("other/Pod/b", 1, 1)],
            id="two namespaces",
        ),
        pytest.param(
            [bare_pod("a", "9", nodeSelector={"x": "1"}), bare_pod("b", "9", nodeSelector={"x": "2"})],
            [("Pod/a", 1, 1), ("Pod/b", 1, 1)],
            id="the same event for other reasons",
        ),
    ],
)
def test_pods_pending_for_the_same_reason_are_grouped(pods, told, tmp_path):
    cluster = Cluster.load(write_list(tmp_path / "cluster.json", [*NODES, *pods]))
    result = simulate(cluster)

    assert [(g.workload, g.workloads, len(g.pods)) for g in result.pending] == told
