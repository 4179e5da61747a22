"""`explain` recognizes a pod that is blocked by its own predecessor, and says when pods were evaluated alone."""

import json

import pytest

from tests.support.builders import HOST, node, pod
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")

LABELS = {"app": "web"}
TERM = {"topologyKey": HOST, "labelSelector": {"matchLabels": LABELS}}
CONFLICTS = {
    "resources": {"cpu": "3"},
    "anti-affinity": {"affinity": {"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [TERM]}}},
    "host port": {"containers": [{"name": "c", "image": "app", "ports": [{"containerPort": 80, "hostPort": 80}]}]},
    "spread": {"topologySpreadConstraints": [{**TERM, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}]},
    "volume": {"volumes": [{"name": "d", "persistentVolumeClaim": {"claimName": "data"}}]},
}
BASE = [
    node("n1"),
    node("n2", taints=["gpu:NoSchedule"]),
    {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "pv"}},
    {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": "data",
            "namespace": "default",
            "annotations": {"pv.kubernetes.io/bind-completed": "yes"},
        },
        "spec": {"accessModes": ["ReadWriteOncePod"], "volumeName": "pv"},
    },
]


def replica(name, revision, on="", workload="web", **spec):
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"{workload}-{revision}"}
    data = pod(name, on, labels={**LABELS, "pod-template-hash": str(revision)}, owner=owner, **spec)
    data["metadata"]["creationTimestamp"] = f"2026-01-0{revision}T00:00:00Z"
    if spec.get("terminating"):
        data["metadata"]["deletionTimestamp"] = "2026-01-10T00:00:00Z"
    return data


def deployment(spec, **more):
    template = {"metadata": {"labels": LABELS}, "spec": pod("", **spec)["spec"]}
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web"},
        "spec": {"replicas": 1, "selector": {"matchLabels": LABELS}, "template": template, **more},
    }


def predecessors(run, target, *pods):
    result = run("explain", target, "-c", write_list("cluster.json", [*BASE, *pods]), "-o", "json")
    assert result.code == 1
    return json.loads(result.out)["predecessors"]


@pytest.mark.parametrize("spec", CONFLICTS.values(), ids=CONFLICTS)
def test_surge_pod_is_blocked_by_its_predecessor(run, spec):
    old = replica("old", 1, "n1", **spec)

    pending = predecessors(run, "pod/new", old, replica("new", 2, **spec))
    updated = predecessors(run, write_list("web.json", [deployment(spec)]), old)

    assert (pending["pods"], pending["node"]) == (["old"], "n1")
    assert (updated["pods"], updated["maxSurge"], updated["maxUnavailable"]) == (["old"], 1, 0)


@pytest.mark.parametrize(
    ("other", "cpu"),
    [
        pytest.param(replica("other", 2, "n1", cpu="3"), "3", id="same revision"),
        pytest.param(replica("other", 3, "n1", cpu="3"), "3", id="newer revision"),
        pytest.param(replica("other", 1, "n1", "api", cpu="3"), "3", id="another workload"),
        pytest.param(replica("other", 1, "n1", cpu="3"), "5", id="too large anyway"),
    ],
)
def test_other_causes_are_not_blamed_on_a_rollout(run, other, cpu):
    assert predecessors(run, "pod/new", other, replica("new", 2, cpu=cpu)) is None


def test_only_old_pods_that_block_the_new_pod_are_listed(run):
    old = [replica(name, 1, "n1", cpu="2") for name in "ab"]

    assert predecessors(run, "pod/new", *old, replica("new", 2, cpu="2"))["pods"] == ["a"]


@pytest.mark.parametrize(
    ("strategy", "terminating", "advice"),
    [
        ("RollingUpdate", False, "Or (tested): at the cost of an outage"),
        ("RollingUpdate", True, "wait for default/old to terminate on n1. No change is needed"),
        ("Recreate", False, "may remove 1 of 1 replicas first"),
    ],
)
def test_suggested_fix_depends_on_deployment_strategy(run, strategy, terminating, advice):
    cluster = write_list("cluster.json", [*BASE, replica("old", 1, "n1", cpu="3", terminating=terminating)])
    manifest = write_list("web.json", [deployment({"cpu": "3"}, strategy={"type": strategy})])

    assert advice in " ".join(run("explain", manifest, "-c", cluster, "-o", "wide").out.split())


def test_several_pods_fail_together_as_in_simulate(run):
    pods = write_list("pods.json", [pod("a", cpu="3"), pod("b", cpu="3")])

    cluster = write_list("cluster.json", BASE)

    assert [run(command, "-f", pods, "-c", cluster).code for command in ("explain", "simulate")] == [1, 1]
