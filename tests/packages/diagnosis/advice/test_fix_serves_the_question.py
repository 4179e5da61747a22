"""The first fix keeps a pod on nodes that are meant for it, and does not undo what the user is doing."""

import pytest

from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import Case, labeled, patched, web
from tests.support.check_clusters import app

pytestmark = pytest.mark.usefixtures("in_tmp_path")

CONTROL_PLANE = "node-role.kubernetes.io/control-plane"


def tainted(name, key):
    return labeled(m.node(name), {key: ""}) | {"spec": {"taints": [{"key": key, "effect": "NoSchedule"}]}}


def first_toleration(case):
    fix = case.run().report["fixes"][0]
    return fix["changes"][0]["patch"][0]["value"][0]["key"], fix["risk"]


@pytest.mark.parametrize("other_taint", ["CriticalAddonsOnly", CONTROL_PLANE, "analytics"])
def test_pod_tolerates_the_nodes_of_its_neighbors(other_taint):
    neighbor = app("api", "a2", pod={"tolerations": [{"key": "apps", "operator": "Exists"}]})
    cluster = [tainted("a1", other_taint), tainted("a2", "apps"), *neighbor]

    assert first_toleration(Case("explain", cluster, [web()])) == ("apps", "trade-off")


def test_pod_that_selects_the_control_plane_may_tolerate_it():
    case = Case("explain", [tainted("a1", CONTROL_PLANE), m.node("a2")], [web(nodeSelector={CONTROL_PLANE: ""})])

    assert first_toleration(case) == (CONTROL_PLANE, "trade-off")


@pytest.mark.parametrize("command", ["simulate", "gate"])
def test_priority_that_repairs_a_daemon_set_is_not_undone(command):
    agent = s.observed(m.workload("DaemonSet", "agent", m.pod_spec(100)))
    own_node = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["a1"]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [own_node]}}}
    pending = s.unschedulable("agent-x", agent, spec=m.pod_spec(100, affinity=affinity))
    cluster = [s.node("a1"), m.priority_class("high", 1000), *app("train", "a1", cpu=3950), agent, pending]
    repair = m.workload("DaemonSet", "agent", m.pod_spec(100, priorityClassName="high"))

    fixes = Case(command, cluster, [repair]).run().report["fixes"]

    assert (fixes[0]["kinds"], fixes[0]["proof"]) == (["request"], "passes")
    assert fixes[0]["changes"][0]["object"]["name"] == "agent"
    assert all("undo" not in fix["kinds"] for fix in fixes)


@pytest.mark.parametrize(
    ("cpu", "kinds"), [(100, [["pod-limit"], ["uncordon"]]), (1200, [["uncordon"], ["new-node"]])]
)
def test_drained_node_is_uncordoned_after_a_free_fix_and_before_a_new_node(cpu, kinds):
    full = patched(labeled(m.node("a1"), {"pool": None}), status={"allocatable": {"pods": "2"}})
    cluster = [full, m.node("a2") | {"spec": {"unschedulable": True}}, *app("api", "a1", "a1", cpu=cpu)]

    fixes = Case("explain", cluster, [web(1, 100)]).run().report["fixes"]

    assert [fix["kinds"] for fix in fixes[:2]] == kinds


@pytest.mark.parametrize("removal", ["--remove-node b1", "--fail-domain kubernetes.io/hostname=b1"])
def test_only_a_node_that_still_exists_is_uncordoned(removal):
    cordoned = [m.node(name) | {"spec": {"unschedulable": True}} for name in ("a2", "b1")]
    cluster = [m.node("a1"), *cordoned, *app("api", "a1", "b1", cpu=3000)]

    result = Case(f"simulate {removal}", cluster).run()

    assert "internal error" not in result.stderr
    assert [change["object"]["name"] for change in result.report["fixes"][0]["changes"]] == ["a2"]
