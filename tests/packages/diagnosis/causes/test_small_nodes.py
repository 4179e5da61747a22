"""Nodes that could never hold a pod are blamed only if the larger ones are no way out."""

import pytest

from tests.support import manifests as m
from tests.support.causes import run
from tests.support.check_clusters import app
from tests.support.own_nodes import pool_node

pytestmark = pytest.mark.usefixtures("in_tmp_path")

HOST_PORT = [{"containerPort": 80, "hostPort": 80}]


def large(name, *taints, **spec):
    node = pool_node(name, "large", *taints, cpu=16_000)
    return node | {"spec": node["spec"] | spec}


def web(replicas=1, cpu=8000, ports=(), **fields):
    spec = m.pod_spec(cpu, **fields)
    spec["containers"][0]["ports"] = list(ports)
    return m.deployment("web", replicas, spec)


OBSTACLES = {
    "anti-affinity": ([large("l1"), large("l2")], web(3, **m.one_per_node("web"))),
    "anti-affinity on full nodes": ([large("l1"), large("l2")], web(3, 9000, **m.one_per_node("web"))),
    "host port": ([large("l1")], web(2, ports=HOST_PORT)),
    "cordon": ([large("l1", unschedulable=True)], web()),
}


def cause(command, cluster, *manifests, flags=()):
    report = run(command, cluster, *manifests, flags=(*flags, "--no-fixes", "-o", "json")).report
    found = report["blocked"][0]["cause"]
    return found["code"], found["settings"][0]["object"], found["settings"][0]["path"]


@pytest.mark.parametrize("obstacle", OBSTACLES)
def test_small_node_changes_no_cause(obstacle):
    nodes, release = OBSTACLES[obstacle]
    assert cause("simulate", [*nodes, pool_node("s1")], release) == cause("simulate", nodes, release)


def test_size_is_the_cause_if_the_large_node_is_reserved():
    code, *_ = cause("simulate", [large("l1", "dedicated"), pool_node("s1")], web())
    assert code == "InsufficientResource"


def test_size_is_the_cause_if_the_large_node_is_drained():
    code, *_ = cause("drain", [large("l1"), pool_node("s1"), *app("web", "l1", cpu=8000)], flags=["l1"])
    assert code == "InsufficientResource"
