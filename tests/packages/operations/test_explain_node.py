"""`explain node/NAME`: a node's state, what fills it, and what keeps it."""

from pathlib import Path

import pytest

from commands import mcp_results, mcp_tools
from kschedctl import Cluster
from kschedctl.observer import SILENT
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.autoscaled_nodes import karpenter
from tests.support.cases import Case, annotated, patched
from tests.support.check_clusters import app
from tests.support.input_files import write_list

pytestmark = pytest.mark.usefixtures("in_tmp_path")

A1 = s.node("a1")
CORDONED = patched(A1, spec={"unschedulable": True})
WEB = app("web", "a1", "b1")
NOT_READY = {"conditions": [s.condition("Ready", "False", "KubeletNotReady")]}
STUCK_POD = s.pod("web-x", WEB[1], deletionTimestamp=s.ago(25), finalizers=["example.com/cleanup"])
BLOCKED_EVICTIONS = {
    "pdb": [*WEB, m.pdb("web", maxUnavailable=0)],
    "two pdbs": [*WEB, m.pdb("web", maxUnavailable=1), m.pdb("web", "second", maxUnavailable=1)],
    "stopped scheduler": [
        *app("web", "a1", "a1"),
        m.pdb("web", maxUnavailable=1),
        s.lease("kube-scheduler", 30),
        s.pod("untried", on=""),
    ],
    "bare pod": [s.pod("bare")],
    "pending replacement": [
        *app("web", "a1", "a1", cpu=2000),
        *app("big", "b1", cpu=3000),
        m.pdb("web", minAvailable=1),
    ],
}


def tainted(key):
    return patched(A1, spec={"taints": [{"key": key, "effect": "NoSchedule"}]})


def case(command, node=A1, objects=()):
    return Case(command, [node, s.node("b1"), *app("other", "b1"), m.pdb("other", maxUnavailable=1), *objects])


STATES = {
    "healthy": (A1, WEB, "schedulable", 0),
    "reserved": (tainted("dedicated"), (), "tainted", 0),
    "no cpu": (A1, app("web", "a1", cpu=4000), "full", 0),
    "cordon alone": (CORDONED, WEB, "cordoned", 0),
    "cordon without spare capacity": (CORDONED, app("web", "a1", cpu=4000), "cordoned", 0),
    "scale-down": (tainted("karpenter.sh/disrupted"), WEB, "removing", 0),
    "stuck scale-down": (tainted("karpenter.sh/disrupted"), BLOCKED_EVICTIONS["pdb"], "removing", 1),
    "new": (patched(s.node("a1", age=1), status=NOT_READY), (), "starting", 0),
    "new but used": (patched(s.node("a1", age=1), status=NOT_READY), WEB, "unhealthy", 1),
    "not ready": (patched(A1, status=NOT_READY), (), "unhealthy", 1),
    "disk pressure": (tainted("node.kubernetes.io/disk-pressure"), (), "unhealthy", 1),
}


@pytest.mark.parametrize(("node", "objects", "state", "exit_code"), STATES.values(), ids=STATES)
@pytest.mark.usefixtures("certain_answers")
def test_state_and_strict_exit_code(node, objects, state, exit_code):
    result = case("explain node/a1", node, objects).run("--no-fixes")
    assert (result.report["state"], result.exit_code) == (state, exit_code)


@pytest.mark.parametrize("objects", BLOCKED_EVICTIONS.values(), ids=BLOCKED_EVICTIONS)
def test_blocked_eviction_has_the_cause_of_drain_and_fails_only_after_a_cordon(objects):
    stuck = case("explain node/a1", CORDONED, objects).report()
    assert stuck["verdict"] == "no"
    assert stuck["blocked"] == case("drain a1", CORDONED, objects).report()["blocked"] != []
    in_use = case("explain node/a1", A1, objects).report()
    assert (in_use["verdict"], in_use["drain"]["verdict"]) == ("yes", "no")


def test_drain_that_waits_for_a_finalizer_does_not_pass():
    assert case("explain node/a1", CORDONED, [*WEB, STUCK_POD]).report()["verdict"] != "yes"


def test_saved_fix_frees_a_stuck_drain():
    question = case("explain node/a1", CORDONED, BLOCKED_EVICTIONS["pdb"])
    assert question.run("--save-fix", "fix.yaml").exit_code == 1
    assert question.run("--changes", "fix.yaml").exit_code == 0


def test_saved_fix_lets_the_autoscaler_remove_the_node():
    nodes = [annotated(A1, {"karpenter.sh/do-not-disrupt": "true"}), s.node("b1")]
    question = Case("explain node/a1", [*karpenter(nodes, None), *nodes, *WEB])
    (fix,) = question.run("--save-fix", "fix.yaml").report["fixes"]
    assert fix["proof"] == "passes"
    assert question.run("--changes", "fix.yaml").report["drain"]["scaleDown"][0]["blockers"] == []


def test_workloads_add_up_to_the_node_with_the_largest_first():
    report = case("explain node/a1", objects=[*app("api", "a1"), *app("web", "a1", "a1", cpu=300)]).report()
    requests = [(entry["workload"]["name"], entry["requests"]["cpu"]) for entry in report["workloads"]]
    assert requests == [("web", 600), ("api", 500)]
    assert report["node"]["after"]["cpu"] == 1100


@pytest.mark.parametrize("arguments", ["no/a1 Node/b1", "nodes a1 b1", "nodes -l pool=general"])
def test_kubectl_spellings(arguments):
    assert [item["node"]["name"] for item in case(f"explain {arguments}").report()["items"]] == ["a1", "b1"]


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("node/a2", "node 'a2' not found"),
        ("node/A1", "node 'A1' not found"),
        ("node/", "node '' not found"),
        ("node/a1,b1", "no node matches"),
        ("node/a1.yaml", "no such file"),
        ("a1", "explain node/NAME"),
        ("node/a1 pod/web", "cannot be explained together"),
        ("node/a1 -l pool=general", "-l cannot be combined"),
        ("node/a1 --versus a1,b1", "apply to pods"),
    ],
)
def test_usage_errors(arguments, message):
    write_list("cluster.json", [A1])
    assert message in cli.run("explain", *arguments.split(), "-c", "cluster.json", exit_codes=[2]).stderr


@pytest.mark.parametrize("output", ["table", "wide", "markdown", "html", "name", "yaml"])
def test_saved_report_reads_the_same(output):
    question = case("explain node/a1 --no-fixes", CORDONED, BLOCKED_EVICTIONS["pdb"])
    Path("report.json").write_text(question.run().stdout)
    assert cli.run("view", "report.json", "-o", output).stdout == cli.run(*question.arguments, "-o", output).stdout


def test_mcp_answer_has_the_state_and_the_workloads():
    write_list("cluster.json", [CORDONED, s.node("b1"), *WEB])
    cluster = Cluster.load("cluster.json")
    reports = mcp_tools.ask("explain", {"namespace": None, "names": ["node/a1"]}, cluster, SILENT)
    (answer,) = mcp_results.tool_result(reports, cluster, [])["answers"]
    assert (answer["state"], answer["workloads"][0]["workload"]["name"]) == ("cordoned", "web")
