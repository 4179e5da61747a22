"""A next step names everything that has to change, and offers nothing that cannot work."""

import pytest
from builders import made

from kschedctl.whatif.node_planning.own_node_types import own_node_types
from tests.consistency import manifests as m
from tests.reports.test_root_causes import result, run

pytestmark = pytest.mark.usefixtures("in_tmp_path")
both_commands = pytest.mark.parametrize("command", ["explain", "simulate"])
NO_NETWORK = "container runtime network not ready: NetworkPluginNotReady"


def not_ready(name, message=NO_NETWORK, pool="general"):
    node = m.node(name)
    node["metadata"]["labels"]["pool"] = pool
    node["spec"] = {"taints": [{"key": "node.kubernetes.io/not-ready", "effect": "NoSchedule"}]}
    condition = {"type": "Ready", "status": "False", "reason": "KubeletNotReady", "message": message}
    node["status"]["conditions"] = [condition]
    return node


@pytest.mark.parametrize(
    ("nodes", "copied"),
    [
        ([not_ready("n1"), not_ready("n2")], []),
        ([not_ready("n1")], []),
        ([not_ready("n1", "PLEG was active 3m ago"), not_ready("n2", "PLEG was active 14m ago")], []),
        ([not_ready("n1", pool="new"), not_ready("n2", pool="new"), m.node("n3")], ["n3"]),
        ([not_ready("n1", pool="new"), m.node("n2")], ["n1", "n2"]),
        ([not_ready("n1"), not_ready("n2"), m.node("n3")], ["n1"]),
        ([not_ready("n1"), not_ready("n2", "PLEG is not healthy")], ["n1"]),
        ([not_ready(name, "node is shutting down") for name in ("n1", "n2")], ["n1"]),
    ],
)
def test_nodes_with_a_shared_fault_are_no_node_type(nodes, copied):
    assert [each.like for each in own_node_types(list(map(made, nodes)), []).shapes] == copied


@both_commands
def test_shared_fault_is_quoted_and_no_node_is_added(command):
    cluster, pod = [not_ready("n1"), not_ready("n2")], m.pod("web", m.pod_spec(100))
    assert NO_NETWORK in result(command, cluster, pod)["cause"]["text"]
    assert "new-node" not in run(command, cluster, pod, flags=("-o", "json")).stdout


def test_one_not_ready_node_still_allows_a_new_one():
    report = result("explain", [not_ready("n1"), m.node("n2", cpu=500)], m.pod("web", m.pod_spec(1000)))
    assert "new-node" in {change["kind"] for fix in report["suggestions"] for change in fix["changes"]}
