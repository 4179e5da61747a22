"""A cluster that someone typed gets a plain answer, and an export never passes as one."""

import pickle
import re
from pathlib import Path

import pytest

from kschedctl import Cluster
from tests.support import cli
from tests.support.builders import node, pod
from tests.support.input_files import write_list, write_yaml

pytestmark = pytest.mark.usefixtures("in_tmp_path")

WEB = pod("web", cpu="1")
TIME = "2026-01-01T00:00:00Z"
TRACES = {
    "uid": node("n2") | {"metadata": {"name": "n2", "uid": "1"}},
    "providerID": node("n2") | {"spec": {"providerID": "aws:///i-1"}},
    "nodeInfo": node("n2", nodeInfo={"kubeletVersion": "v1.34.1"}),
    "heartbeat": node("n2", conditions=[{"type": "Ready", "status": "True", "lastHeartbeatTime": TIME}]),
    "reason": node("n2", conditions=[{"type": "Ready", "status": "True", "reason": "KubeletReady"}]),
    "Ki": node("n2", memory="16069004Ki"),
    "bytes": node("n2", memory="16454660096"),
    "huge pages": node("n2", more={"hugepages-2Mi": "0"}),
    "beta label": node("n2", labels={"beta.kubernetes.io/os": "linux"}),
    "other object": {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default", "resourceVersion": "1"}},
}


def no_pods(report):
    return next(finding for finding in report["findings"] if finding["code"] == "no-pods")


@pytest.mark.parametrize("command", ["explain", "simulate", "gate"])
@pytest.mark.usefixtures("certain_answers")
def test_handwritten_nodes_without_pods_are_a_note(command):
    report = cli.ask_json(command, [node("n1")], [WEB]).report

    assert (report["verdict"], no_pods(report)["weight"]) == ("yes", "note")
    assert "kubectl" not in str(report)


@pytest.mark.parametrize("trace", TRACES.values(), ids=TRACES)
def test_one_trace_of_a_real_cluster_keeps_the_doubt(trace):
    report = cli.ask_json("explain", [node("n1"), trace], [WEB]).report

    assert (report["verdict"], no_pods(report)["weight"]) == ("unknown", "unknown")


def apply_edit(edit):
    """Edit block-style YAML as a reader of the screen would."""
    lines = Path(edit["file"]).read_text().splitlines()
    start = edit["line"] - 1
    indent = re.match(" *", lines[start])[0]
    if edit["removed"]:
        lines[start : edit["lastLine"]] = [indent + line for line in edit["added"]]
    else:
        lines[start + 1 : start + 1] = [f"{indent}  {line}" for line in edit["added"]]
    Path(edit["file"]).write_text("\n".join(lines))


BLOCKED = {
    "cordon": [node("n1", cordoned=True), WEB],
    "cordon and its taint": [node("n1", cordoned=True, taints=["node.kubernetes.io/unschedulable:NoSchedule"]), WEB],
    "label": [node("n1"), pod("web", nodeSelector={"disk": "ssd"})],
    "bare pod": [node("n1", labels={"pool": "general"}), pod("web", nodeSelector={"pool": "genral"})],
}


@pytest.mark.parametrize("command", ["explain", "simulate"])
@pytest.mark.parametrize("objects", BLOCKED.values(), ids=BLOCKED)
def test_fix_is_an_edit_of_the_cluster_file_that_passes(command, objects):
    question = [command, "-c", write_yaml("cluster.yaml", objects)]
    (step,) = cli.run(*question, "-o", "json").report["fixes"][0]["steps"]
    assert "kubectl" not in cli.run(*question).text

    for edit in reversed(step["edits"]):
        apply_edit(edit)

    assert cli.run(*question, "-o", "json").report["verdict"] == "yes"


def test_fix_for_an_export_is_a_command():
    cluster = [node("n1", cordoned=True, memory="16069004Ki"), WEB]

    assert "kubectl uncordon n1" in cli.ask("explain", cluster).text


@pytest.mark.parametrize("write", [write_list, write_yaml])
def test_sources_survive_pickling(write):
    cluster = Cluster.load(write("cluster", [node("n1")]))

    (document,) = pickle.loads(pickle.dumps(cluster)).documents.values()

    assert document.place.line == 1


@pytest.mark.parametrize("cpu", ["1", "10"])
def test_explain_names_a_dozen_nodes_and_their_taints(cpu):
    taints = ["dedicated=gpu:NoSchedule", "dedicated=db:NoExecute", "node-role.kubernetes.io/control-plane:NoSchedule"]
    nodes = [node(f"worker-{letter}") for letter in "abcdefghi"]
    nodes += (node(f"reserved-{index}", taints=[taint]) for index, taint in enumerate(taints))

    text = cli.ask("explain --no-fixes", nodes, [pod("web", cpu=cpu)]).text

    assert all(each["metadata"]["name"] in text for each in nodes)
    assert all(f"reserved-{index} Untolerated taint {taint}" in text for index, taint in enumerate(taints))
