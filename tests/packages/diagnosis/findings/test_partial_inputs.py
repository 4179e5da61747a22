"""A partial input is never a clean yes: in any command, and after any conversion."""

import json
from pathlib import Path

import pytest

pytestmark = pytest.mark.usefixtures("files")

HEAD = {"apiVersion": "kschedctl.dev/v1alpha1", "metadata": {"name": "s"}, "manifests": ["new.json"]}
PLUGIN = """
from kschedctl.plugin_api import ExtensionPoint, NodePlugin, PluginSpec

class Frozen(NodePlugin):
    spec = PluginSpec(name="Frozen", points=frozenset({ExtensionPoint.FILTER}), annotations=%r)

    def filter_node(self, pod, node):
        return "frozen" if "example.com/frozen" in node.node.metadata.annotations else None
"""


def node(name, annotations):
    status = {"allocatable": {"cpu": "4", "memory": "16384000Ki", "pods": "10"}}
    metadata = {"name": name, "annotations": annotations}
    return {"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status}


def pod(name, node_name="n1", **metadata):
    spec = {"nodeName": node_name, "containers": [{"name": "c", "image": "i"}]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, **metadata}, "spec": spec}


def list_of(*items, **metadata):
    return {"apiVersion": "v1", "kind": "List", "metadata": metadata, "items": items}


NODES = [node(name, {"example.com/frozen": "yes", "other": "x"}) for name in ("n1", "n2")]
PARTIAL = {
    "no-pods": list_of(*NODES),
    "list-truncated": list_of(*NODES, pod("a"), **{"continue": "x"}),
    "namespace-only": list_of(*NODES, *(pod("a", namespace=ns, resourceVersion="1") for ns in ("x", "y"))),
}


@pytest.fixture
def files(in_tmp_path):
    contents = {
        **PARTIAL,
        "whole": list_of(*NODES, pod("a")),
        "directories-left-out/a.json": list_of(*NODES, pod("a")),
        "directories-left-out/more/b.json": pod("b"),
        "new.json": pod("new", ""),
        "scenario.json": {**HEAD, "kind": "Scenario", "expectations": {"schedulable": "all"}},
        "sweep.json": {**HEAD, "kind": "Sweep", "axes": [{"loseNodes": "n2"}]},
    }
    for name, data in contents.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(json.dumps(data))


@pytest.mark.parametrize("code", PARTIAL)
@pytest.mark.parametrize(
    "command",
    [
        "explain new.json",
        "preempt new.json",
        "simulate -f new.json --cordon n2",
        "capacity new.json",
        "drain n2",
        "compare new.json --to-version 1.36",
        "plan --shrink",
        "gate scenario.json",
        "sweep sweep.json",
    ],
)
def test_every_command_reports_partial_input_caveat(run, command, code):
    result = run(*command.split(), "-c", code, "-o", "json")

    assert result.code == 2
    assert f"--allow-caveat {code}" in result.err
    assert (f'"code": "{code}"' in result.out) == (command != "plan --shrink")  # which refuses to make a report


@pytest.mark.parametrize("code", [*PARTIAL, "directories-left-out", "whole"])
def test_caveat_survives_a_chain_of_conversions(run, code):
    source = code
    for step, options in enumerate(["--to snapshot", "--to list", "--to directory", "--redact names"]):
        assert run("snapshot", "convert", source, *options.split(), "-o", f"step{step}").code == 0
        source = f"step{step}"
        result = run("explain", "new.json", "-c", source, "-o", "json")

        codes = [caveat["code"] for caveat in json.loads(result.out)["findings"]]
        assert (result.code, codes.count(code)) == ((0, 0) if code == "whole" else (2, 1))


@pytest.mark.parametrize(
    ("declared", "conversions", "exit_code"),
    [
        (None, [], 1),
        (None, ["none"], 2),
        (None, ["*"], 1),
        (None, ["none", "*"], 2),
        ((), ["none"], 0),
        (("example.com/frozen",), ["other"], 2),
        (("example.com/frozen",), ["example.com/*", "*"], 1),
    ],
)
def test_dropping_annotations_a_plugin_reads_is_uncertain(run, declared, conversions, exit_code):
    Path("frozen.py").write_text(PLUGIN % (declared,))
    source = "whole"
    for step, pattern in enumerate(conversions):
        assert run("snapshot", "convert", source, "--keep-annotation", pattern, "-o", f"step{step}").code == 0
        source = f"step{step}"

    result = run("explain", "new.json", "-c", source, "--plugin", "frozen.py:Frozen")

    assert (result.code, "--keep-annotation" in result.out) == (exit_code, exit_code == 2)


def test_keep_annotation_wildcard_drops_last_applied_configuration(run):
    applied = node("n1", {"kubectl.kubernetes.io/last-applied-configuration": "hunter2", "a": "kept-value"})
    result = run("snapshot", "convert", "-", "--keep-annotation", "*", stdin=json.dumps(applied).encode())

    assert ("kept-value" in result.out, "hunter2" in result.out) == (True, False)


@pytest.mark.parametrize(
    ("key", "removed"),
    [
        ("karpenter.sh/do-not-disrupt", []),
        ("cluster-autoscaler.kubernetes.io/scale-down-disabled", []),
        ("example.com/unrelated", ["n2"]),
    ],
)
def test_snapshot_keeps_nodes_protected_from_scale_down(run, key, removed):
    Path("held").write_text(json.dumps(list_of(NODES[0], node("n2", {key: "true"}), pod("a"))))
    run("snapshot", "convert", "held", "-o", "snapshot")

    for path in ("held", "snapshot"):
        result = run(
            "plan", "--shrink", "--survive", "none", "--allow-caveat", "kind-absent", "-c", path, "-o", "name"
        )

        assert result.out.split() == removed
        assert result.code == (0 if removed else 1)


def test_namespace_node_selector_survives_redaction(run):
    metadata = {"name": "default", "annotations": {"openshift.io/node-selector": "team=fraud"}}
    Path("ns").write_text(json.dumps({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata}))
    run("snapshot", "convert", "whole", "ns", "--redact", "names", "-o", "snapshot")

    assert "fraud" not in Path("snapshot").read_text()
    assert "node-selector=team=v" in run("explain", "new.json", "-c", "snapshot", "-o", "json").out
