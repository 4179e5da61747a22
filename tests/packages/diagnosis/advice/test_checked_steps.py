"""A step is printed only if its premise holds, and one that works is not lost on the way to a patch."""

import json
from pathlib import Path

import pytest

from kschedctl.diagnosis.advice.template_patches import translate_patches
from kschedctl.whatif.own_nodes import node_demands
from kschedctl.whatif.unmet_demands import unmet_demands
from tests.support import agent_clusters as a
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.cases import parsed
from tests.support.report_fixes import commands_of, workload_fixes

pytestmark = pytest.mark.usefixtures("in_tmp_path")

HASH = "pod-template-hash"
MERGED_SELECTOR = m.selector("web") | {"matchExpressions": [{"key": HASH, "operator": "In", "values": ["abc"]}]}
TERM = {"topologyKey": m.HOSTNAME, "labelSelector": m.selector("web"), "matchLabelKeys": [HASH]}
SPREAD = TERM | {"maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}


def owned_pod(name, spec, kind, owner, **status):
    pod = m.pod(name, spec) | {"status": status}
    reference = {"apiVersion": "apps/v1", "kind": kind, "name": owner, "controller": True}
    pod["metadata"] |= {"labels": {"app": owner, HASH: "abc"}, "ownerReferences": [reference]}
    return pod


def deployment_with_pods(template_fields, pod_fields, *node_names):
    """Return a Deployment with a pod on each node, and a pending one. Admission has given them `pod_fields`."""
    workload = m.workload("ReplicaSet", "web", m.pod_spec(100, **template_fields), replicas=len(node_names) + 1)
    workload["spec"]["template"]["metadata"]["labels"][HASH] = "abc"
    deployment = m.deployment("web", len(node_names) + 1, m.pod_spec(100, **template_fields))
    owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web", "controller": True}
    workload["metadata"]["ownerReferences"] = [owner]
    spec = m.pod_spec(100, **pod_fields)
    running = [owned_pod(f"web-{name}", spec | {"nodeName": name}, "ReplicaSet", "web") for name in node_names]
    return [deployment, workload, *running, owned_pod("web-new", spec, "ReplicaSet", "web", phase="Pending")]


def test_spread_constraint_with_label_keys_can_be_edited():
    stored = {"topologySpreadConstraints": [SPREAD | {"labelSelector": MERGED_SELECTOR}]}
    workload = deployment_with_pods({"topologySpreadConstraints": [SPREAD]}, stored, "a1")
    cluster = [m.node("a1"), m.node("t1", tainted=True), *workload]

    fixes = cli.ask_json("explain pod/web-new -n shop --suggest", cluster).report["fixes"]

    paths = [operation["path"] for fix in fixes for change in fix["changes"] for operation in change["patch"]]
    assert "/spec/template/spec/topologySpreadConstraints/0/nodeTaintsPolicy" in paths
    assert "new-node" in [fix["steps"][0]["kind"] for fix in fixes]


def test_hash_of_one_pod_never_gets_into_a_template():
    stored_term = TERM | {"labelSelector": MERGED_SELECTOR}
    patch = [{"op": "remove", "path": "/required/0"}, {"op": "add", "path": "/preferred", "value": [stored_term]}]

    translated = translate_patches([patch], {"required": [stored_term]}, {"required": [TERM]})

    assert translated == [[patch[0], {"op": "add", "path": "/preferred", "value": [TERM]}]]


def test_candidate_without_a_patch_is_still_reported():
    cluster = [
        m.node("a1"),
        m.node("t1", tainted=True),
        *deployment_with_pods({}, {"topologySpreadConstraints": [SPREAD]}, "a1"),
    ]

    fixes = workload_fixes(cli.ask_json("explain pod/web-new -n shop --suggest", cluster).report)

    (unwritten,) = [fix for fix in fixes if fix["kinds"][0] == "spread-relax"]
    assert (unwritten["proof"], commands_of(unwritten), unwritten["changes"]) == ("one-pod", [], [])


@pytest.mark.parametrize(
    ("fields", "nodes", "expected"),
    [
        ({"gpus": 1}, [a.node("n1", gpus=0)], "has nvidia.com/gpu"),
        ({"gpus": 0, "nodeSelector": {"pool": "x"}}, [a.node("n1")], "matches its nodeSelector"),
        ({"gpus": 1}, [a.node("n1", m.POOL_TAINT)], "has only taints that its tolerations cover"),
        (
            {"gpus": 1, "nodeSelector": {"pool": "x"}},
            [a.node("n1"), a.node("n2", gpus=0, labels={"pool": "x"})],
            "has nvidia.com/gpu and matches its nodeSelector",
        ),
        ({"gpus": 1}, [a.node("n1", a.NOT_READY)], "is in service"),
    ],
)
def test_only_constraints_that_rule_out_a_node_are_named(fields, nodes, expected):
    spec = a.model(**fields)["spec"]["template"]["spec"]
    resources = spec["containers"][0]["resources"]
    resources["requests"] |= resources.get("limits", {})
    pod, *nodes = parsed(m.pod("model", spec), *nodes)

    assert unmet_demands(node_demands(pod, lambda *_: None), nodes, "its") == expected


@pytest.mark.parametrize(("pod_limit", "cpu", "is_cut"), [(1, 100, False), (110, 4000, False), (110, 3500, True)])
def test_daemon_set_is_told_to_shrink_only_if_that_avoids_the_preemption(pod_limit, cpu, is_cut):
    victim = a.running(a.model(gpus=0, cpu=cpu), "g1")
    agent = a.daemon_set("logs", cpu=1000, priorityClassName="high")
    cluster = [a.node("g1", pods=pod_limit), m.priority_class("high", 1000), *victim]

    report = cli.ask_json("gate --no-fixes", cluster, [agent]).report

    assert report["verdict"] == "no"
    assert ("Lower the requests" in json.dumps(report)) is is_cut


@pytest.mark.parametrize(
    "reason",
    [
        "Insufficient cpu",
        "Insufficient nvidia.com/gpu",
        "Too many pods",
        "node(s) didn't have free ports for the requested pod ports",
        "node(s) exceed max volume count",
        "node(s) didn't match pod anti-affinity rules",
        "node(s) didn't satisfy existing pods anti-affinity rules",
    ],
)
def test_recorded_advice_for_a_daemon_set_pod_is_about_its_node(reason):
    pin = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [pin]}}}
    message = f"0/3 nodes are available: 1 {reason}, 2 node(s) didn't satisfy plugin(s) [NodeAffinity]."
    condition = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}
    spec = m.pod_spec(500, affinity=affinity)
    pod = owned_pod("logs-x", spec, "DaemonSet", "logs", phase="Pending", conditions=[condition])

    (blocked,) = cli.ask_json("explain", [pod]).report["blocked"]

    assert "n1" in blocked["cause"]["nextStep"].replace(",", " ").split()


@pytest.mark.parametrize(
    ("ready", "age", "is_removed"), [("True", 60, True), ("True", 1, False), ("False", 60, False)]
)
def test_startup_taint_is_removed_only_if_its_agent_has_long_been_ready(ready, age, is_removed):
    node = s.node("g1") | {"spec": {"taints": [a.STARTUP_TAINT]}}
    agent, pod = a.running(a.daemon_set("cilium", a.EVERY_TAINT), "g1")
    pod["metadata"]["creationTimestamp"] = s.ago(age)
    pod["status"]["conditions"] = [{"type": "Ready", "status": ready}]

    report = cli.ask_json("simulate", [node, agent, pod], [a.model(gpus=0)]).report

    commands = [command for fix in report["fixes"] for change in fix["changes"] for command in change["commands"]]
    assert any(command.startswith("kubectl taint") for command in commands) is is_removed


def test_equal_workloads_get_one_fix():
    neighbor = m.pod("other", m.pod_spec(4000, nodeName="n1"))
    release = [m.deployment(name, 1, m.pod_spec(10_000)) for name in "abc"]

    fix = cli.ask_json("simulate", [m.node("n1", cpu=8000), neighbor], release).report["fixes"][0]

    assert ([step["kind"] for step in fix["steps"]], len(fix["helps"]), fix["proof"]) == (["new-node"], 3, "passes")


@pytest.mark.parametrize(("label", "is_orphaned"), [("helm.sh/chart", True), ("team", False)])
def test_version_label_of_a_claim_template_is_not_set_back(label, is_orphaned):
    def stateful_set(value):
        workload = m.stateful_set("db", 1, m.pod_spec(100), zonal=True)
        workload["spec"]["volumeClaimTemplates"] = [
            {"metadata": {"name": "data", "labels": {label: value}}, "spec": m.CLAIM_SPEC}
        ]
        return workload

    live = a.running(stateful_set("db-1.0.0"), "n1")
    live[0]["metadata"]["uid"] = "db"

    report = cli.ask_json("gate", [m.node("n1"), m.storage_class(), *live], [stateful_set("db-1.1.0")]).report

    (finding,) = [finding for finding in report["findings"] if finding["code"] == "apply-rejected"]
    assert (finding["commands"] == ["kubectl delete statefulset db -n shop --cascade=orphan"]) is is_orphaned
    assert (not report["fixes"]) is is_orphaned


COMPONENTS = """
{{- range $name := list "api" "worker" }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: {{ $name }}}
spec:
  selector: {matchLabels: {app: {{ $name }}}}
  template:
    metadata: {labels: {app: {{ $name }}}}
    spec:
      containers: [{name: main, image: "example.com/web:1"}]
      nodeSelector: {{ toJson (default $.Values.nodeSelector (get $.Values $name).nodeSelector) }}
{{- end }}
"""


@pytest.mark.needs("helm")
def test_shared_value_is_corrected_where_it_is_set():
    Path("chart/templates").mkdir(parents=True)
    Path("chart/Chart.yaml").write_text("{apiVersion: v2, name: web, version: 1.0.0}")
    Path("chart/values.yaml").write_text("{nodeSelector: {}, api: {nodeSelector: {}}, worker: {nodeSelector: {}}}")
    Path("chart/templates/all.yaml").write_text(COMPONENTS)
    Path("own.yaml").write_text("nodeSelector:\n  pool: genral\n")

    fix = cli.ask_json("gate --helm install web ./chart -f own.yaml", [m.node("n1")]).report["fixes"][0]

    assert [(edit["file"], edit["line"]) for step in fix["steps"] for edit in step["edits"]] == [("own.yaml", 2)]
