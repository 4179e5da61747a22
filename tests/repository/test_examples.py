"""The Python examples of the plugin page and of module docstrings run as written."""

import ast
import gzip
import importlib
import inspect
import json
import re
import textwrap
from pathlib import Path

import pytest
import yaml

from kschedctl import IN_TREE, scheduler_of
from kschedctl import testing as kit
from kschedctl.control_plane.scheduler.plugins.out_of_tree import load_plugin
from kschedctl.operations.cluster import Cluster
from kschedctl.operations.explain.api import explain
from kschedctl.plugin_api import AdmittedPod, NodeInfo
from kschedctl.testing import check_plugin, try_plugin
from tests.support.builders import node, pod

PLUGIN_PAGE = (Path(__file__).parents[2] / "docs/reference/plugin-api.md").read_text(encoding="utf-8")
BLOCKS = re.findall(r"^```python\n(.*?)^```$", PLUGIN_PAGE, re.MULTILINE | re.DOTALL)
MODULES = [
    "cluster",
    "explain.api",
    "preempt.api",
    "simulate.api",
    "drain.api",
    "capacity.api",
    "compare.api",
    "gate.api",
]

SCHEDULER = "kubescheduler.config.k8s.io/v1"
SCENARIO = {
    "apiVersion": "kschedctl.dev/v1alpha1",
    "kind": "Scenario",
    "metadata": {"name": "as-it-is"},
    "expectations": {"maxPending": 0},
}
PROFILE = {"plugins": {"multiPoint": {"enabled": [{"name": "QuietHours"}]}}}


@pytest.fixture(autouse=True)
def files(tmp_path, monkeypatch):
    """Create the files and objects that the examples reference."""
    monkeypatch.chdir(tmp_path)
    cluster = [*(node(f"n{i}") for i in range(1, 5)), pod("web-7", "n4", namespace="shop", priority=0)]
    candidate = yaml.safe_dump(pod("trainer", cpu="4", priority=100))
    Path("cluster.yaml").write_text(yaml.safe_dump_all(cluster))
    Path("prod.json.gz").write_bytes(gzip.compress(json.dumps({"kind": "List", "items": cluster}).encode()))
    Path("pod.yaml").write_text(candidate)
    Path("trainer.yaml").write_text(candidate)
    Path("release").mkdir()
    Path("release/pod.yaml").write_text(yaml.safe_dump(pod("worker", cpu="1")))
    Path("scheduler.yaml").write_text(yaml.safe_dump({"apiVersion": SCHEDULER, "kind": "KubeSchedulerConfiguration"}))
    own = {"apiVersion": SCHEDULER, "kind": "KubeSchedulerConfiguration", "profiles": [PROFILE]}
    Path("own-plugin.yaml").write_text(yaml.safe_dump(own))
    Path("scenarios.yaml").write_text(yaml.safe_dump(SCENARIO))


def run(code):
    names = {}
    exec(compile(ast.parse(code), "example", "exec"), names)
    return names


@pytest.mark.parametrize(("name", "cls", "instance_only"), [("pod", AdmittedPod, []), ("node", NodeInfo, ["node"])])
def test_plugin_docs_list_every_pod_and_node_attribute(name, cls, instance_only):
    public = {attribute for attribute in [*dir(cls), *instance_only] if not attribute.startswith("_")}
    assert set(re.findall(rf"`{name}\.(\w+)", PLUGIN_PAGE)) == public


def test_documented_plugin_scores_nodes_through_a_registry():
    registry = IN_TREE.with_plugins(run("\n".join(BLOCKS))["QuietHours"])
    cluster = Cluster.load("cluster.yaml", scheduler=scheduler_of("own-plugin.yaml", registry=registry))
    (answer,) = explain(cluster, "pod.yaml")
    assert {node.name: node.scores["QuietHours"].raw for node in answer.nodes} == {
        "n1": 100,
        "n2": 100,
        "n3": 100,
        "n4": 90,
    }


def test_documented_plugin_loads_from_a_file():
    (block,) = [block for block in BLOCKS if "class QuietHours(" in block]
    Path("quiet_hours.py").write_text(block)
    plugin = load_plugin("quiet_hours.py:QuietHours")
    check_plugin(plugin)
    quiet = kit.node("b", labels={"quiet": "yes"})
    answer = try_plugin(plugin, [kit.node("a"), quiet], kit.pod("p"))
    assert (answer.rejected, answer.scores) == ({"b": "node(s) had quiet hours"}, {"a": 100})
    answer = try_plugin(plugin, [kit.node("a"), quiet], kit.pod("p"), {"label": "loud"})
    assert answer.rejected == {}


@pytest.mark.parametrize("name", MODULES)
def test_module_docstring_examples_run(name, capsys):
    text = inspect.getdoc(importlib.import_module(f"kschedctl.operations.{name}"))
    example = re.search(r"^    from kschedctl(?:.*\n)(?:(?:    .*)?\n)*", text, re.MULTILINE)
    names = run(textwrap.dedent(example[0]))
    assert names["answer"].kind in {
        "Explanation",
        "Preemption",
        "Simulation",
        "Drain",
        "Capacity",
        "SideBySide",
        "Gate",
    }
