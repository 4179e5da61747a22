"""Start the program once for each command, as a user does. `.ci/run --quick` includes this module."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from commands.program import root_command
from tests.support import manifests as m
from tests.support.live import server as api_server
from tests.support.mcp_client import connected
from tests.support.option_inputs import write_inputs

RUNS = {
    "explain": ("-f new.json -c free.json", 0, "b1"),
    "preempt": ("-f new.json -c full.json", 1, "shop/new"),
    "check": ("-c full.json", 1, "shop/web"),
    "simulate": ("-f new.json -c free.json", 0, "1 pod scheduled"),
    "drain": ("a1 -c full.json", 1, "shop/web"),
    "capacity": ("-f new.json -c free.json", 0, "shop/new"),
    "gate": ("-f huge.json -c free.json", 1, "shop/huge"),
    "plan": ("-f new.json -c free.json --catalogue tiny-types.json", 0, "node"),
    "sweep": ("sweep.json -c free.json", 0, "seed"),
    "compare": ("-f new.json -c free.json --cordon b1", 0, "<pending>"),
    "render": ("nested --output rendered", 0, "rendered"),
    "view": ("report.json -o markdown", 0, "shop/web"),
    "completion": ("bash", 0, "complete"),
    "conformance": ("wrong.jsonl", 1, "default/p0"),
    "config view": ("", 0, "default-scheduler"),
    "config validate": ("config.json", 0, "accepts"),
    "config translate": ("policy.json", 0, "KubeSchedulerConfiguration"),
    "snapshot take": ("--kubeconfig kubeconfig-admin.json -o -", 0, "ClusterSnapshot"),
    "snapshot info": ("free.json", 0, "1 on nodes"),
    "snapshot diff": ("free.json full.json", 1, "filler"),
    "snapshot convert": ("free.json -o -", 0, "ClusterSnapshot"),
    "snapshot rbac": ("", 0, "ClusterRole"),
}
"""The arguments of each command, its exit code, and a word of its output."""


@pytest.fixture(scope="module")
def inputs(tmp_path_factory):
    directory = tmp_path_factory.mktemp("inputs")
    subprocess.run(["git", "init", "--quiet", directory], check=True)  # for render
    with api_server.running() as api:
        with pytest.MonkeyPatch.context() as patch:
            patch.chdir(directory)
            write_inputs(api.url, extender_url=api.url)
        yield directory


def command_names(command, path=()):
    if not hasattr(command, "list_commands"):
        return {" ".join(path)}
    names = command.list_commands(None)
    return {leaf for name in names for leaf in command_names(command.get_command(None, name), (*path, name))}


def test_every_command_is_started():
    assert command_names(root_command()) == {*RUNS, "mcp"}


@pytest.mark.needs("git")
@pytest.mark.parametrize("command", RUNS)
def test_command_prints_its_result(inputs, command):
    arguments, exit_code, word = RUNS[command]
    line = [sys.executable, "-m", "kschedctl", *command.split(), *arguments.split()]
    environment = os.environ | {"PYTHONPATH": str(Path(__file__).parents[3]), "KUBECONFIG": "no-kubeconfig"}

    result = subprocess.run(line, cwd=inputs, env=environment, capture_output=True, text=True, check=False)

    assert result.returncode == exit_code, result.stderr
    assert word in result.stdout + result.stderr


def test_mcp_answers_a_tool_call(tmp_path):
    (tmp_path / "cluster.json").write_text(json.dumps(m.as_list([m.node("a1"), m.pod("huge", m.pod_spec(9000))])))

    with connected(tmp_path, "-c", "cluster.json") as assistant:
        assert assistant.call("explain")["verdict"] == "no"
