"""A screen names the fact that decides the answer, and a healthy twin gets no such remark."""

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.causes import bound_claim
from tests.support.karpenter import managed, node_class, pool

pytestmark = pytest.mark.usefixtures("in_tmp_path")

UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}


def first_blocked(cluster, spec):
    return cli.ask_json("explain --no-fixes", cluster, [m.pod("web", spec)]).report["blocked"][0]


@pytest.mark.parametrize("name", ["web-abc-1", "deploy/web"])
@pytest.mark.parametrize(
    ("is_cordoned", "rule", "is_held"),
    [(True, {"minAvailable": 1}, True), (True, {"maxUnavailable": 1}, False), (False, {"minAvailable": 1}, False)],
)
@pytest.mark.usefixtures("certain_answers")
def test_pod_on_a_cordoned_node_is_shown_with_the_pdb_that_holds_it(name, is_cordoned, rule, is_held):
    deployment, replica_set = s.deployment("web", 1, m.pod_spec(100))
    pod = s.pod("web-abc-1", replica_set, on="n1")
    pod["metadata"]["labels"] = replica_set["spec"]["template"]["metadata"]["labels"]
    nodes = [m.node("n1") | {"spec": {"unschedulable": is_cordoned}}, m.node("n2")]
    cluster = [*nodes, deployment, replica_set, pod, m.pdb("web", **rule)]
    command = f"explain {name} -n {m.NAMESPACE}"

    held = cli.ask_json(command, cluster).report["running"]["blockingDrain"]

    assert [entry["pdbs"] for entry in held] == [[f"{m.NAMESPACE}/web"]] * is_held
    assert ("PDB" in cli.ask(command, cluster).text) == is_held


@pytest.mark.parametrize(("healthy", "expected"), [("7", {"nvidia.com/gpu": 1}), ("8", {})])
def test_node_shows_its_unhealthy_devices(healthy, expected):
    node = m.node("n1")
    for field, count in {"capacity": "8", "allocatable": healthy}.items():
        node["status"][field] = node["status"][field] | {"nvidia.com/gpu": count}

    assert cli.ask_json("explain node/n1", [node]).report["unhealthyDevices"] == expected


def test_cause_names_the_volume_that_ties_a_pod_to_a_dead_node():
    claim, volume, storage_class = bound_claim("a")
    term = {"matchExpressions": [{"key": m.HOSTNAME, "operator": "In", "values": ["n1"]}]}
    volume["spec"]["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
    cluster = [m.node("n1") | {"spec": {"taints": [UNREACHABLE]}}, m.node("n2"), claim, volume, storage_class]

    assert "PVC data is on node n1" in first_blocked(cluster, s.with_pvc("data"))["cause"]["reason"]


def test_facts_quote_the_condition_behind_a_taint():
    node = m.node("n1")
    condition = {"type": "NetworkUnavailable", "status": "True", "reason": "NoRouteCreated", "message": "no route"}
    node["status"]["conditions"].append(condition)

    assert [record["message"] for record in first_blocked([node], m.pod_spec(100))["facts"]["recorded"]] == [
        "no route"
    ]


def test_cause_names_the_present_role_label():
    node = m.node("cp")
    node["metadata"]["labels"]["node-role.kubernetes.io/control-plane"] = ""
    spec = m.pod_spec(100, nodeSelector={"node-role.kubernetes.io/master": ""})

    assert "control-plane" in first_blocked([node, m.node("n1")], spec)["cause"]["reason"]


def test_cause_says_that_a_named_node_does_not_exist():
    reason = first_blocked([m.node("n1"), m.node("n2")], m.pod_spec(100, nodeName="gone"))["cause"]["reason"]

    assert "gone, which does not exist" in reason


def test_misspelled_priority_class_gets_the_existing_name():
    cluster = [m.node("n1"), m.priority_class("high", 10)]
    pod = m.pod("web", m.pod_spec(100, priorityClassName="hihg"))

    assert "to high" in cli.ask("explain", cluster, [pod], exit_codes=cli.ANY_VERDICT).text


@pytest.mark.parametrize(("resource", "is_dropped"), [("cpu", False), ("memory", True)])
def test_patch_that_repeats_a_list_entry_drops_nothing(resource, is_dropped):
    def hpa(name):
        metric = {"name": name, "target": {"type": "Utilization", "averageUtilization": 80}}
        target = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
        spec = {"maxReplicas": 2, "scaleTargetRef": target, "metrics": [{"type": "Resource", "resource": metric}]}
        return m.manifest("autoscaling/v2", "HorizontalPodAutoscaler", "web", m.NAMESPACE, spec=spec)

    cluster = [m.node("n1"), m.deployment("web", 1, m.pod_spec(100)), hpa("cpu")]

    report = cli.ask_json("simulate --patch patch.json", cluster, patch=hpa(resource)).report

    assert any(finding["code"] == "patch-replaces-list" for finding in report["findings"]) == is_dropped


@pytest.mark.parametrize(("expected_memory", "verdict"), [("1Gi", "unknown"), ("3Gi", "yes")])
def test_new_node_is_uncertain_if_its_node_claims_expect_too_little_memory(expected_memory, verdict):
    node, claim = managed("n1", "a")
    node["spec"]["unschedulable"] = True
    claim["status"]["allocatable"] = claim["status"]["allocatable"] | {"memory": expected_memory}
    spec = m.pod_spec(100)
    spec["containers"][0]["resources"]["requests"]["memory"] = "2Gi"
    cluster = [node, claim, pool(), node_class("a"), s.pod("old", on="n1")]
    command = "simulate --autoscale --kubernetes-version 1.34"

    assert (
        cli.ask_json(command, cluster, [m.pod("web", spec)], exit_codes=cli.ANY_VERDICT).report["verdict"] == verdict
    )
