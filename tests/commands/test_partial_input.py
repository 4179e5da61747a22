"""No command gives a yes, a no or a list of nodes that rests on pods or PVCs which the input lacks."""

import contextlib
import json
from pathlib import Path

import pytest

from tests.consistency import cli
from tests.consistency import manifests as m
from tests.findings import recorded_states as s

NODES = [m.node(f"n{index}") for index in range(3)]
SYSTEM_POD = m.pod("dns", m.pod_spec(100, nodeName="n0"), "kube-system")
CLAIM = {"name": "data", "persistentVolumeClaim": {"claimName": "data"}}


def workload(**fields):
    deployment, replica_set = s.deployment("web", 1, m.pod_spec(100, **fields))
    replica_set["status"] = replica_set.get("status", {}) | {"replicas": 1}
    return [deployment, replica_set, s.pod("web-abc-1", replica_set, on="n1")]


def export(items):
    items = [each | {"metadata": each["metadata"] | {"resourceVersion": "1"}} for each in items]
    Path("c.json").write_text(json.dumps(m.as_list(items)))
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
    report = cli.run(command, *export(items)).report
    assert (report["verdict"], [each["code"] for each in report["findings"]]) == ("unknown", [code])
    with pytest.raises(cli.NoAnswerError):
        cli.run(command, *export(items), "--strict-caveats")
    assert cli.run(command, *export(items), "--strict-caveats", "--allow-caveat", code).report["verdict"] == "yes"


@pytest.mark.parametrize(("items", "flags"), [(COMPLETE, []), ([*NODES, *workload()], ["-n", m.NAMESPACE])])
def test_input_that_covers_the_question_passes_in_strict_mode(in_tmp_path, items, flags):
    assert cli.run("explain", *export(items), *flags, "--strict-caveats").report["verdict"] == "yes"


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
