"""No command gives a yes, a no or a list of nodes that rests on pods or PVCs which the input lacks."""

import contextlib
import json
import re
from pathlib import Path

import pytest

from kschedctl import Cluster
from kschedctl.diagnosis.findings.checks.kinds import NOT_JUDGED
from kschedctl.objects.core import PriorityClass
from kschedctl.objects.text.phrases import lower_first
from tests.support import cli
from tests.support import manifests as m
from tests.support import recorded_states as s
from tests.support.input_files import write_list

NODES = [m.node(f"n{index}") for index in range(3)]
SYSTEM_POD = m.pod("dns", m.pod_spec(100, nodeName="n0"), "kube-system")
CLAIM = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}


def workload(**fields):
    deployment, replica_set = s.deployment("web", 1, m.pod_spec(100, **fields))
    replica_set["status"] = replica_set.get("status", {}) | {"replicas": 1}
    return [deployment, replica_set, s.pod("web-abc-1", replica_set, on="n1")]


def export(items):
    items = [item | {"metadata": item["metadata"] | {"resourceVersion": "1"}} for item in items]
    write_list("c.json", items)
    return ["-c", "c.json", "--kubernetes-version", "1.34", "-o", "json"]


COMPLETE = [*NODES, SYSTEM_POD, *workload()]
PARTIAL = {
    "no pods": (NODES, "no-pods"),
    "one namespace": ([*NODES, *workload()], "namespace-only"),
    "workloads without their pods": (COMPLETE[:-1], "namespace-only"),
}


@pytest.mark.parametrize("command", ["explain", "preempt"])
@pytest.mark.parametrize(("items", "code"), PARTIAL.values(), ids=PARTIAL)
def test_no_pending_pods_is_unknown(in_tmp_path, command, items, code):
    report = cli.run(command, *export(items), exit_codes=[2]).report
    assert (report["verdict"], [finding["code"] for finding in report["findings"]]) == ("unknown", [code])
    assert cli.run(command, *export(items), "--allow-caveat", code).report["verdict"] == "yes"


@pytest.mark.parametrize(("items", "flags"), [(COMPLETE, []), ([*NODES, *workload()], ["-n", m.NAMESPACE])])
def test_input_that_covers_the_question_passes_for_certain(in_tmp_path, items, flags):
    assert cli.run("explain", *export(items), *flags).report["verdict"] == "yes"


@pytest.mark.parametrize(("items", "code"), PARTIAL.values(), ids=PARTIAL)
def test_shrink_names_no_node_unless_the_caveat_is_allowed(in_tmp_path, items, code):
    with pytest.raises(cli.NoAnswerError, match=f"--allow-caveat {code}"):
        cli.run("plan", "--shrink", *export(items))
    assert cli.run("plan", "--shrink", *export(items), "--allow-caveat", code).report["nodes"]


def test_shrink_names_nodes_of_a_complete_export(in_tmp_path):
    assert cli.run("plan", "--shrink", *export(COMPLETE)).report["nodes"]


@pytest.mark.parametrize(("is_collected", "verdict"), [(False, "unknown"), (True, "no")])
def test_pvc_that_was_not_collected_does_not_fail_the_loss_of_a_node(in_tmp_path, is_collected, verdict):
    missing = {"resource": "persistentvolumeclaims", "reason": "Forbidden", "weakens": "PVCs are unknown"}
    snapshot = {
        "apiVersion": "kschedctl.dev/v1alpha1",
        "kind": "ClusterSnapshot",
        "missing": [missing] * (not is_collected),
    }
    Path("c.json").write_text(json.dumps(snapshot | {"items": [*NODES, *workload(volumes=[CLAIM])]}))
    scenario = m.manifest("kschedctl.dev/v1alpha1", "Scenario", "loss", expectations={"survives": {"nodes": 1}})
    Path("s.json").write_text(json.dumps(scenario | {"failMode": "gone"}))
    with contextlib.suppress(cli.NoAnswerError):
        cli.run("gate", "s.json", "-c", "c.json", "--output-file", "json=report.json")
    report = json.loads(Path("report.json").read_text())
    assert report["verdict"] == verdict
    assert is_collected or not report["fixes"]


def answer(*arguments):
    """Return the exit code, the verdict, and the mark and next steps of the terminal report."""
    report = cli.run(*arguments, "-o", "json", exit_codes=cli.ANY_VERDICT).report
    screen = cli.run(*arguments, "-o", "table", exit_codes=cli.ANY_VERDICT)
    return screen.exit_code, report["verdict"], screen.stdout[0], screen.stdout


def question(text):
    """Return the arguments for a command line, or for a gate or sweep with one expectation."""
    Path("new.json").write_text(json.dumps(m.deployment("new", 1, m.pod_spec(100))))
    command, _, name = text.partition(" ")
    values = {"survives": {"nodes": 1}, "drainable": "n1", "upgradable": "n1"}
    if name not in values:
        return text.split()
    kind, fields = ("Sweep", {"axes": [{"seeds": [0]}]}) if command == "sweep" else ("Scenario", {})
    scenario = m.manifest("kschedctl.dev/v1alpha1", kind, "s", expectations={name: values[name]}, **fields)
    Path("s.json").write_text(json.dumps(scenario | {"failMode": "gone"}))
    return [command, "s.json", "--allow-caveat", "upgrade-assumed", *["--jobs", "1"] * (command == "sweep")]


DISRUPTIONS = [
    *("drain n1", "simulate --drain n1", "simulate --remove-node n1"),
    *("gate survives", "gate drainable", "gate upgradable", "sweep survives"),
]


@pytest.mark.parametrize("text", DISRUPTIONS)
@pytest.mark.parametrize(("items", "code"), PARTIAL.values(), ids=PARTIAL)
def test_disruption_is_unknown_if_pods_are_missing(in_tmp_path, text, items, code):
    arguments = [*question(text), *export(items)]
    *result, table = answer(*arguments)
    assert result == [2, "unknown", "!"]
    assert table.startswith("! Cannot tell")
    assert "Cannot tell" not in answer(*arguments, "--allow-caveat", code, "--allow-caveat", "kind-absent")[3]


@pytest.mark.parametrize("text", DISRUPTIONS)
@pytest.mark.usefixtures("certain_answers")
def test_disruption_of_a_complete_export_passes_for_certain(in_tmp_path, text):
    items = [*COMPLETE, m.pdb("unused", maxUnavailable=1), m.workload("DaemonSet", "agent", m.pod_spec(1))]
    items[3] = items[3] | {"spec": m.pod_spec(100, nodeName="n0"), "status": {"phase": "Succeeded"}}
    assert answer(*question(text), *export(items))[:2] == (0, "yes")


def test_handwritten_nodes_may_well_be_empty(in_tmp_path):
    write_list("c.json", NODES)
    assert "Apart from that" in answer("drain", "n1", "-c", "c.json")[3]


WITH_CLAIM = [*NODES, SYSTEM_POD | {"status": {"phase": "Succeeded"}}, *workload(volumes=[CLAIM])]
OTHER_CLAIM = m.manifest("v1", "PersistentVolumeClaim", "other", m.NAMESPACE)


@pytest.mark.parametrize(
    "text",
    [
        *(f"{command} -f web.json" for command in ("simulate", "gate", "plan", "capacity", "explain", "preempt")),
        *("drain n1", "gate survives", "sweep survives"),
    ],
)
def test_export_without_pvcs_fails_nothing_that_needs_them(in_tmp_path, text):
    Path("web.json").write_text(json.dumps(m.deployment("copy", 1, m.pod_spec(100, volumes=[CLAIM]))))
    *result, table = answer(*question(text), *export(WITH_CLAIM))
    assert result == [2, "unknown", "!"]
    assert " ".join(table.split()).partition("Next step: ")[2].startswith(lower_first(NOT_JUDGED.next_step))
    assert answer(*question(text), *export([*WITH_CLAIM, OTHER_CLAIM]))[:3] == (1, "no", "✗")


@pytest.mark.parametrize(
    "text",
    [
        *(f"{command} -f new.json" for command in ("simulate", "gate", "capacity", "explain", "preempt")),
        "gate survives",
    ],
)
def test_input_without_nodes_has_no_answer(in_tmp_path, text):
    assert answer(*question(text), *export([SYSTEM_POD]))[:3] == (2, "unknown", "!")
    snapshot = {"apiVersion": "kschedctl.dev/v1alpha1", "kind": "ClusterSnapshot", "takenAt": "2026-01-01T00:00:00Z"}
    Path("c.json").write_text(json.dumps(snapshot | {"items": []}))
    assert answer(*question(text), "-c", "c.json")[:2] == (1, "no")


@pytest.mark.parametrize("name", ["high", "other"])
@pytest.mark.usefixtures("certain_answers")
def test_running_pod_proves_its_priority_class(in_tmp_path, name):
    items = [*NODES, SYSTEM_POD, *workload(priorityClassName="high", priority=700)]
    Path("new.json").write_text(json.dumps(m.pod("new", m.pod_spec(100, priorityClassName=name))))
    if name == "other":
        assert answer("explain", "new.json", *export(items))[:3] == (2, "unknown", "!")
        return
    assert cli.run("explain", "new.json", *export(items)).report["pod"]["priority"] == 700
    listed = m.manifest("scheduling.k8s.io/v1", "PriorityClass", "system-node-critical", value=2000001000)
    assert answer("explain", "new.json", *export([*items, listed]))[:2] == (1, "no")


@pytest.mark.parametrize("options", ["--to snapshot", "--to list", "--redact names"])
def test_proven_priority_class_survives_a_conversion_and_completes_no_list(in_tmp_path, options):
    export([*NODES, SYSTEM_POD, *workload(priorityClassName="high", priority=700)])
    cli.run("snapshot", "convert", "c.json", *options.split(), "-o", "copy.json")
    cluster = Cluster.load("copy.json")
    assert [obj.value for obj in cluster.objects if type(obj) is PriorityClass] == [700]
    assert PriorityClass in cluster.gaps


@pytest.mark.parametrize("has_pods", [False, True])
def test_bound_volume_shows_a_missing_namespace(in_tmp_path, has_pods):
    claim = {"namespace": m.NAMESPACE, "name": "data"}
    volume = m.manifest("v1", "PersistentVolume", "pv", spec={"claimRef": claim}, status={"phase": "Bound"})
    arguments = export([*NODES, SYSTEM_POD, volume, *workload() * has_pods])
    assert answer("explain", *arguments)[1] == ("yes" if has_pods else "unknown")


@pytest.mark.parametrize(("token", "verdict"), [("null", "yes"), ("eyJ2IjoibWV0YSJ9", "unknown")])
def test_continue_token_null_is_no_token(in_tmp_path, token, verdict):
    Path("more.json").write_text(json.dumps(m.as_list([]) | {"metadata": {"continue": token}}))
    assert answer("explain", *export(COMPLETE), "-c", "more.json")[1] == verdict


@pytest.mark.parametrize("text", ["simulate -f new.json", "explain new.json", "capacity new.json", "drain n1"])
@pytest.mark.parametrize("status", ["False", "Unknown", "True"])
def test_node_that_is_not_ready_counts_without_its_taint(in_tmp_path, text, status):
    node = NODES[0] | {"status": NODES[0]["status"] | {"conditions": [{"type": "Ready", "status": status}]}}
    node["metadata"] = node["metadata"] | {"uid": "1"}  # a handwritten node would get the taint
    full = NODES[1] | {"spec": {"unschedulable": True}}
    arguments = export([node, full, SYSTEM_POD, *workload()])[2:]
    cli.run("snapshot", "convert", "c.json", "-o", "snapshot.json")
    for path in ("c.json", "snapshot.json"):
        codes = {finding["code"] for finding in cli.run(*question(text), "-c", path, *arguments).report["findings"]}
        assert ("recorded-start-failure" in codes) == (status != "True")


@pytest.mark.parametrize("replicas", [0, 1])
def test_replicas_prove_their_service_account(in_tmp_path, replicas):
    spec = m.pod_spec(100, serviceAccountName="web")
    deployment, replica_set = s.deployment("web", 1, spec)
    deployment["status"] = {"replicas": replicas}
    replica_set["status"] = {"replicas": replicas}
    Path("new.json").write_text(json.dumps(m.deployment("new", 1, spec)))
    for live in ([deployment], [deployment, replica_set]):
        findings = cli.run("gate", "-f", "new.json", *export([*NODES, *live])).report["findings"]
        assert any(finding["code"] == "service-account-missing" for finding in findings) == (not replicas)


@pytest.mark.parametrize(
    ("api_version", "verdict"),
    [("machine.openshift.io/v1beta1", "yes"), ("cluster.x-k8s.io/v1beta1", "yes"), ("example.com/v1", "unknown")],
)
def test_machine_that_fails_to_be_created_is_no_workload(in_tmp_path, api_version, verdict):
    machine = s.aged(m.manifest(api_version, "Machine", "worker", m.NAMESPACE), 30)
    event = s.event(machine, "FailedCreate", "failed to create machine")
    assert answer("explain", *export([*COMPLETE, event]))[1] == verdict


@pytest.mark.parametrize("is_surge", [False, True])
def test_headline_does_not_call_a_workload_short_and_fully_ready(in_tmp_path, is_surge):
    deployment, replica_set, ready = workload()
    crashing = s.pod("web-abc-2", replica_set, on="n1", waiting="CrashLoopBackOff", phase="Running")
    items = [*NODES, SYSTEM_POD, s.lease("kube-scheduler"), deployment, replica_set, crashing, *[ready] * is_surge]
    code, *_, table = answer("explain", *export(items))
    assert code == 1
    assert re.findall(r"\d of 1\b", table) == ([] if is_surge else ["0 of 1"])


@pytest.mark.usefixtures("certain_answers")
def test_cluster_info_dump_cannot_show_that_new_pods_are_admitted(in_tmp_path):
    def page(kind, items=()):
        return json.dumps({"apiVersion": "v1", "kind": f"{kind}List", "items": list(items)}, indent=1)

    pages = [
        page(kind, pods) for items in ([SYSTEM_POD], [], [], []) for kind, pods in (("Event", ()), ("Pod", items))
    ]
    Path("dump.txt").write_text("\n".join([page("Node", NODES), *pages]))
    arguments = ["-c", "dump.txt", "--kubernetes-version", "1.34"]
    assert answer(*question("gate -f new.json"), *arguments)[:2] == (2, "unknown")
    assert answer("explain", *arguments)[:2] == (0, "yes")
