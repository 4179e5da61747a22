"""Each pod of a DaemonSet has its own node, so the cause and the advice cover all of those nodes."""

import pytest

from tests.support import manifests as m
from tests.support.cases import Case
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")
AGENT = m.workload("DaemonSet", "agent", m.pod_spec(500))
LOW_CPU = {"cpu": "600m"}
LOW_MEMORY = {"memory": "200Mi"}
ONE_POD = {"pods": "1"}


def cause_on(command, **allocatable_by_node):
    nodes = [m.node(name) for name in allocatable_by_node]
    for node, allocatable in zip(nodes, allocatable_by_node.values(), strict=True):
        node["status"]["allocatable"].update(allocatable)
    cluster = [*nodes, *app("web", *allocatable_by_node)]
    return Case(f"{command} --no-fixes", cluster, [AGENT]).run().report["blocked"][0]["cause"]


@pytest.mark.parametrize("command", ["gate", "simulate"])
def test_each_reason_is_given_with_its_nodes(command):
    cause = cause_on(command, a1=LOW_CPU, a2=LOW_CPU, b1=ONE_POD, b2=ONE_POD, c1=LOW_MEMORY, d1={})
    assert "cpu" not in cause["reason"]
    for reason, nodes in (("cpu", "a1 and a2"), ("pod limit", "b1 and b2"), ("memory", "c1")):
        assert any(reason in sentence and nodes in sentence for sentence in cause["evidence"][:3])
        assert nodes in cause["nextStep"]


@pytest.mark.parametrize(("allocatable", "resource"), [(LOW_CPU, "cpu"), (ONE_POD, "pod slots")])
def test_shared_reason_stays_in_the_headline_and_covers_all_nodes(allocatable, resource):
    cause = cause_on("gate", a1=allocatable, a2=allocatable, d1={})
    assert resource in cause["reason"]
    assert "a1 and a2" in cause["evidence"][0]
    assert "a1 and a2" in cause["nextStep"]
