"""No output replaces an input, unless it updates a file of its own kind."""

import json
import os
import sys
from pathlib import Path

import pytest
import yaml

from commands.output_files import OUTPUT_OPTIONS
from tests.support import cli
from tests.support import manifests as m
from tests.support.input_files import write_list
from tests.support.pull_requests import app, write

VERSION = {"apiVersion": "kschedctl.dev/v1alpha1"}
WRITERS = {
    "--save-fix": "simulate -c cluster.dot -f release --save-fix {}",
    "--output-file": "gate -c cluster.dot -f release --output-file junit={}",
    "--output": "snapshot convert cluster.dot -o {}",
    "--extender-recording": "simulate -c cluster.dot --allow-extenders --extender-recording {}",
    "--graph": "preempt -c cluster.dot --graph {}",
    "--metrics-file": "explain -c cluster.dot --metrics-file {}",
    "--names-to": "snapshot convert cluster.dot --redact names --names-to {}",
    "--results": "sweep sweep.yaml -j 1 -c cluster.dot --resume --results {}",
}


def scenario(name, **fields):
    document = VERSION | {"kind": "Scenario", "metadata": {"name": name}, "expectations": {"schedulable": "all"}}
    write(f"{name}.yaml", [document | fields])


@pytest.fixture(autouse=True)
def _inputs(in_tmp_path):
    write("cluster.dot", [m.node("a")])  # --graph accepts this extension
    write("node.yaml", [m.node("b")])
    write("release/web.yaml", [app("web", 3, 3000)])
    write("release/more/api.yaml", [app("api")])
    write("changes.yaml", [[{"add-node": "node.yaml"}]])
    write("sweep.yaml", [VERSION | {"kind": "Sweep", "metadata": {"name": "s"}, "axes": [{"loseNodes": "a"}]}])
    generator = {"name": "settings", "files": ["key=app.ini"]}
    write("overlay/kustomization.yaml", [{"resources": ["../release/web.yaml"], "configMapGenerator": [generator]}])
    Path("overlay/app.ini").write_text("a = b")
    Path("plugin.py").write_text("class Mine: ...")
    scenario("with-manifests", manifests=["release"])
    scenario("with-change", changes=[{"add-node": "node.yaml=2"}])
    scenario("broken", cluster="absent.json", manifests=["release"])


def contents():
    return {path: path.read_bytes() for path in Path().rglob("*") if path.is_file()}


def assert_refused(command):
    before = contents()
    result = cli.run(*command.split(), exit_codes=[2])
    assert (result.stdout, "would overwrite the input" in result.stderr, contents()) == ("", True, before)


@pytest.mark.parametrize("flag", OUTPUT_OPTIONS)
def test_every_output_spares_an_input_under_any_name(flag):
    os.symlink("cluster.dot", "soft.dot")
    os.link("cluster.dot", "hard.dot")
    os.symlink(".", "here")
    for name in ("cluster.dot", "soft.dot", "hard.dot", "here/cluster.dot", "absent/../cluster.dot"):
        assert_refused(WRITERS[flag].format(name))
    Path("other.dot").touch()
    assert "error" not in cli.run(*WRITERS[flag].format("other.dot").split(), exit_codes=cli.ANY_VERDICT).stderr


@pytest.mark.parametrize(
    ("command", "target"),
    [
        *((f"{name} -f release/web.yaml", "release/web.yaml") for name in ("explain", "preempt", "capacity", "plan")),
        ("drain a -f release", "release/web.yaml"),
        ("simulate release -R", "release/more/api.yaml"),
        ("simulate -c release/**", "release/more/api.yaml"),
        ("simulate -k overlay", "release/web.yaml"),
        ("simulate -k overlay", "overlay/app.ini"),
        ("simulate --add-node node.yaml=2", "node.yaml"),
        ("simulate --changes changes.yaml", "node.yaml"),
        ("simulate --changes changes.yaml --changes later.yaml", "changes.yaml"),
        ("simulate --plugin plugin.py:Mine", "plugin.py"),
        ("simulate --kubeconfig node.yaml", "node.yaml"),
        ("simulate --scenario with-manifests.yaml", "release/web.yaml"),
        ("check --baseline node.yaml", "node.yaml"),
        ("gate -f node.yaml --base release", "release/web.yaml"),
        ("gate with-change.yaml", "with-change.yaml"),
        ("gate with-change.yaml", "node.yaml"),
        ("gate broken.yaml", "release/web.yaml"),
    ],
)
@pytest.mark.usefixtures("only_input_guard")
def test_every_kind_of_input_is_spared(command, target):
    assert_refused(f"{command} -c cluster.dot --save-fix {target}")


@pytest.mark.usefixtures("only_input_guard")
def test_inputs_from_the_environment_and_stdin_are_spared(monkeypatch):
    monkeypatch.setenv("KUBECONFIG", "node.yaml")
    assert_refused("snapshot take -o node.yaml")
    monkeypatch.setenv("KSCHEDCTL_CLUSTER", "cluster.dot")
    assert_refused("simulate --save-fix cluster.dot")
    with open("release/web.yaml") as stdin:
        monkeypatch.setattr(sys, "stdin", stdin)
        assert_refused("simulate -f - --save-fix release/web.yaml")


def test_export_is_not_converted_in_place():
    write_list("release/nodes.json", [m.node("a")])
    assert_refused("snapshot convert release --to directory -o release")


def test_two_outputs_share_only_a_device():
    command = "gate -f release -c cluster.dot --no-fixes --output-file json={0} --output-file junit={0}"
    codes = [cli.run(*command.format(path).split(), exit_codes=[1, 2]).exit_code for path in ("out", os.devnull)]
    assert (codes, Path("out").exists()) == ([2, 1], False)


@pytest.mark.parametrize(
    ("form", "name"), [("snapshot", "out.json.gz"), ("list", "out.json.gz"), ("directory", "out")]
)
def test_converted_cluster_can_be_updated_in_place(form, name):
    cli.run("snapshot", "convert", "cluster.dot", "--to", form, "-o", name)
    cli.run("snapshot", "convert", name, "node.yaml", "--to", form, "-o", name)
    assert cli.run("simulate", "-c", name, "-o", "json").report["cluster"]["nodes"] == 2


@pytest.mark.parametrize(
    "option", ["--save-fix=release/out.yaml", "--output-file=json=release/out.json", "--output-file=junit=release/out"]
)
def test_own_output_in_an_input_directory_can_be_written_again(option):
    assert [cli.run("gate", "-f", "release", "-c", "cluster.dot", option).exit_code for _ in range(2)] == [1, 1]


@pytest.mark.parametrize("form", ["snapshot", "list", "directory"])
def test_redaction_never_replaces_its_original(form):
    cli.run("snapshot", "convert", "cluster.dot", "--to", form, "-o", "saved")
    assert_refused(f"snapshot convert saved --to {form} --redact names -o saved")


def test_new_fix_file_is_json_if_its_name_says_so():
    cli.run("simulate", "-f", "release", "-c", "cluster.dot", "--save-fix", "fix.json")
    assert json.loads(Path("fix.json").read_text())["kind"] == "Changes"


@pytest.mark.parametrize(
    ("text", "read_documents"),
    [
        ("# approved\n- add-node: node.yaml", yaml.safe_load_all),
        ('[{"add-node": "node.yaml"}]', json.loads),
    ],
)
def test_fix_is_appended_in_the_format_of_the_changes_that_it_needs(text, read_documents):
    Path("changes.yaml").write_text(text)
    command = ["simulate", "-f", "release", "-c", "cluster.dot", "--changes", "changes.yaml"]
    assert cli.run(*command, "--save-fix", "./changes.yaml").exit_code == 1
    assert cli.run(*command).passed
    saved = Path("changes.yaml").read_text()
    earlier_changes, fix = read_documents(saved)
    assert (earlier_changes, fix["kind"]) == ([{"add-node": "node.yaml"}], "Changes")
    assert read_documents is json.loads or saved.startswith(text)  # YAML keeps its comments
