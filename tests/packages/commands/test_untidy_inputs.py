"""Inputs that people really pass are read, or rejected with one error that helps."""

import json
import os
from pathlib import Path

import pytest

from kschedctl.errors import InputError, InputErrors
from kschedctl.sources.load import load
from kschedctl.sources.node_templates import load_nodes_with_drivers
from tests.support import cli
from tests.support import manifests as m
from tests.support.input_files import write_list
from tests.support.pull_requests import app, write

RUNNING = m.pod("dns", m.pod_spec(100, nodeName="a"))


@pytest.fixture(autouse=True)
def _inputs(in_tmp_path):
    write("export/all.yaml", [m.node("a"), RUNNING])
    write("release/web.yaml", [app("web")])


def error_of(command):
    return cli.run(*command.split(), exit_codes=[2]).stderr


@pytest.mark.parametrize(("name", "exit_code"), [(".#web.yaml", 0), ("api.yaml", 2)])
def test_only_an_editors_lock_may_be_a_broken_link(name, exit_code):
    os.symlink("user@host.123", f"release/{name}")
    assert cli.run("gate", "-f", "release", "-c", "export", exit_codes=[0, 2]).exit_code == exit_code


@pytest.mark.parametrize(
    ("name", "text", "verdict"),
    [
        ("helm.yaml", "- {name: web, chart: web-1.0}", "yes"),
        ("version.json", '{"major": "1"}', "yes"),
        ("masked.yaml", "kind: Secret\ndata: {a: [}", "yes"),
        ("pods.yaml", "timed out", "unknown"),
        ("running.yaml", "NAME  READY\nweb   1/1", "unknown"),
    ],
)
def test_stray_file_in_an_export_is_skipped_with_a_warning(name, text, verdict):
    Path("export", name).write_text(text)
    result = cli.run("simulate", "-c", "export", "-ojson")
    assert (result.report["verdict"], name in result.stderr) == (verdict, True)
    assert name in error_of(f"simulate -c export/all.yaml -c export/{name}")
    assert name in error_of("simulate -c export/all.yaml -f export")


@pytest.mark.parametrize("text", ["kind: Pod\nspec: {a: [}", "metadata: {name: b}", "kind: Secret\n---\n{kind: Pod"])
def test_broken_object_in_an_export_is_an_error(text):
    Path("export/more.yaml").write_text(text)
    with pytest.raises((InputError, InputErrors)):
        load(["export"])


def test_items_without_a_kind_give_one_error():
    for name in "ab":
        write_list(f"export/{name}.json", [{"metadata": {"name": name}}] * 9)
    with pytest.raises(InputError) as raised:
        load(["export"])
    assert (raised.value.place.field, bool(raised.value.hint)) == ("items[0].kind", True)


def test_array_is_a_cluster_but_no_manifest():
    Path("array.json").write_text(json.dumps([m.node("a"), RUNNING], indent=1))
    loaded = load(["array.json"])
    assert (loaded.objects, loaded.place_of(0).line) == (load(["export"]).objects, 2)
    assert "hint:" in error_of("simulate -c export -f array.json")


def test_deeply_nested_patch_is_bad_input():
    operation = {"op": "add", "path": "/spec/x", "value": json.loads("[" * 600 + "]" * 600)}
    Path("deep.json").write_text(json.dumps([{"json-patch": {"object": "node/a", "patch": [operation]}}]))
    assert error_of("simulate -c export --changes deep.json").startswith("error: deep.json, line 1")


def test_url_gets_a_hint():
    assert "curl" in error_of("simulate -c export -f https://example.invalid/web.yaml")


@pytest.mark.parametrize(("path", "has_nodes"), [("export/all.yaml", True), ("release/web.yaml", False)])
def test_cluster_passed_as_a_manifest_gets_a_hint(monkeypatch, path, has_nodes):
    monkeypatch.setenv("KUBECONFIG", "absent")
    monkeypatch.delenv("KUBERNETES_SERVICE_HOST", raising=False)
    assert (path in error_of(f"explain {path}")) == has_nodes


@pytest.mark.parametrize("command", ["check", "explain", "preempt"])
def test_export_without_nodes_gets_no_answer(command):
    assert "no Nodes" in error_of(f"{command} -c {write('pods.yaml', [RUNNING])}")


def test_cluster_without_nodes_can_be_sized():
    write("empty.yaml", [m.as_list([])])
    write("node.yaml", [m.node("a")])
    axes = [{"addNodes": {"shape": "node.yaml", "count": {"from": 0, "to": 1}}}]
    write("sweep.yaml", [m.manifest("kschedctl.dev/v1alpha1", "Sweep", "size", manifests=["release"], axes=axes)])
    for command in ("capacity release --target 9 --shape node.yaml", "sweep sweep.yaml -j 1"):
        assert cli.run(*command.split(), "-c", "empty.yaml", "-ojson").report["verdict"] == "no"
    assert "no Nodes" in cli.run("capacity", "release", "-c", "empty.yaml", exit_codes=[2]).text


def test_csinode_of_another_name_is_used_or_rejected():
    csi_node = m.manifest("storage.k8s.io/v1", "CSINode", "old")
    ((_, drivers),) = load_nodes_with_drivers(write("one.yaml", [m.node("new"), csi_node]))
    assert drivers.name == "old"
    with pytest.raises(InputError) as raised:
        load_nodes_with_drivers(write("two.yaml", [m.node("new"), m.node("other"), csi_node]))
    assert raised.value.place.document == 3


@pytest.mark.parametrize("command", ["explain", "preempt", "explain --autoscale"])
def test_unknown_node_name_beside_an_autoscaler_is_a_no(command):
    node_class = {"group": "karpenter.k8s.aws", "kind": "EC2NodeClass", "name": "default"}
    template = {"spec": {"nodeClassRef": node_class, "requirements": []}}
    write("export/pool.yaml", [m.manifest("karpenter.sh/v1", "NodePool", "general", spec={"template": template})])
    write("release/web.yaml", [app("web", nodeName="retired")])
    assert cli.run(*command.split(), "release", "-c", "export", "-ojson").report["verdict"] == "no"


@pytest.mark.parametrize("command", ["explain", "preempt", "simulate", "capacity", "gate", "drain b"])
def test_manifests_can_come_from_stdin(run, command):
    write("export/b.yaml", [m.node("b"), m.pdb("nothing", maxUnavailable=1)])
    arguments = [*command.split(), "-c", "export", "-f", "-", "--no-fixes"]
    assert [run(*arguments, stdin=json.dumps(app("web", 1, cpu)).encode()).code for cpu in (100, 9000)] == [0, 1]
