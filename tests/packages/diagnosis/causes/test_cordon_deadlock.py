"""Drains that wait for pods which need the cordoned nodes, and what else keeps a node from being emptied."""

import pytest

from tests.support import manifests as m
from tests.support.causes import owned, result, run

pytestmark = pytest.mark.usefixtures("in_tmp_path")
JSON = ("-o", "json")


def cordoned(name):
    return m.node(name) | {"spec": {"unschedulable": True}}


def replica(index, node=None, app="db", **labels):
    pod = owned(
        f"{app}-{index}", m.pod_spec(100, **({"nodeName": node} if node else {})), "StatefulSet", app, **labels
    )
    ready = {"type": "Ready", "status": "True"}
    rejected = {"type": "PodScheduled", "status": "False"}
    pod["status"]["conditions"] = [ready if node else rejected]
    return pod


def half_drained(**rule):
    database = [m.stateful_set("db", 3, m.pod_spec(100)), replica(0, "a"), replica(1, "b"), replica(2)]
    return [cordoned("a"), cordoned("b"), *database, m.pdb("db", **rule)]


@pytest.mark.parametrize("command", ["explain", "simulate"])
@pytest.mark.parametrize(
    ("cluster", "is_deadlock"),
    [
        pytest.param(half_drained(maxUnavailable=1), True, id="maxUnavailable"),
        pytest.param(half_drained(minAvailable="60%"), True, id="minAvailable"),
        pytest.param([*half_drained(maxUnavailable=1), m.node("c", tainted=True)], True, id="reserved node"),
        pytest.param(half_drained(maxUnavailable=2), False, id="an eviction is left"),
        pytest.param([*half_drained(maxUnavailable=1), cordoned("c")], False, id="an empty node can return"),
    ],
)
def test_pending_pod_that_the_drain_waits_for(command, cluster, is_deadlock):
    assert (result(command, cluster)["cause"]["code"] == "Deadlock") == is_deadlock


@pytest.mark.parametrize("nodes", [("a",), ("a", "b")])
def test_drain_reports_the_same_deadlock(nodes):
    (pdb,) = run("drain", half_drained(maxUnavailable=1), flags=(*nodes, *JSON)).report["deadlocks"]
    assert (pdb["cause"]["code"], pdb["nextStep"]) == ("Deadlock", pdb["cause"]["nextStep"])


def test_drain_finishes_with_a_schedulable_node():
    cluster = [*half_drained(maxUnavailable=1), m.node("c")]
    assert run("drain", cluster, flags=("a", "b", *JSON)).report["completes"]


@pytest.mark.parametrize(("labels", "returns"), [({"upgrade.cattle.io/controller": "x"}, False), ({}, True)])
def test_pod_that_drains_its_own_node_stays(labels, returns):
    spec = m.pod_spec(100, nodeName="a")
    cluster = [m.node("a"), m.node("b"), m.stateful_set("up", 1, spec), replica(0, "a", "up", **labels)]
    assert bool(run("drain", cluster, flags=("a", *JSON)).report["returning"]) == returns


def test_the_broader_of_two_pdbs_is_narrowed():
    broad = m.pdb("db", "everything", maxUnavailable=1)
    broad["spec"]["selector"] = {}
    workloads = [m.stateful_set(app, 1, m.pod_spec(100)) for app in ("db", "web")]
    pods = [replica(0, "a"), replica(0, "b", "web")]
    cluster = [m.node("a"), m.node("b"), *workloads, *pods, m.pdb("db", maxUnavailable=1), broad]
    step = run("drain", cluster, flags=("a", *JSON)).report["deadlocks"][0]["nextStep"]
    assert f"PDB {m.NAMESPACE}/everything" in step
    assert f"PDB {m.NAMESPACE}/db" not in step


@pytest.mark.parametrize(("is_protected", "expected"), [(True, (0, 1)), (False, (1, None))])
def test_shrink_counts_protected_nodes_that_drain_would_empty(is_protected, expected):
    pods = [replica(0, "a"), replica(1, "b")]
    cluster = [m.node("a"), m.node("b"), m.stateful_set("db", 2, m.pod_spec(100)), *pods]
    for node in cluster[:2] if is_protected else ():
        node["metadata"]["annotations"] = {"cluster-autoscaler.kubernetes.io/scale-down-disabled": "true"}
    report = run("plan", cluster, flags=("--shrink", "--survive", "none", *JSON)).report
    assert (len(report["nodes"]), report["drainable"]) == expected
    assert run("drain", cluster, flags=("a", *JSON)).report["completes"]
