"""The k9s plugin file, run as k9s runs it."""

import os
import subprocess
from pathlib import Path
from string import Template

import pytest
import yaml

from commands.program import root_command

PLUGINS = yaml.safe_load((Path(__file__).parents[2] / "contrib/k9s/kschedctl.yaml").read_text())["plugins"]


@pytest.mark.parametrize("name", PLUGINS)
def test_selection_reaches_the_command_as_text(name, tmp_path):
    program = tmp_path / "kschedctl"
    program.write_text('#!/bin/sh\nprintf "%s\\n" "$KUBECONFIG" "$KSCHEDCTL_CLUSTER" "$@" >&2\nexit 1\n')
    program.chmod(0o755)
    odd = "a b'\"$(echo c);"
    row = {"KUBECONFIG": "x:y z", "CONTEXT": odd, "NAMESPACE": "shop", "RESOURCE_NAME": "pods", "NAME": odd}
    command = [
        PLUGINS[name]["command"],
        *(Template(argument).safe_substitute(row) for argument in PLUGINS[name]["args"]),
    ]
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}", "KSCHEDCTL_CLUSTER": "other.json"}

    result = subprocess.run(command, env=environment, input="\n", capture_output=True, text=True, check=True)

    kubeconfig, cluster, verb, *arguments = result.stderr.splitlines()
    options = root_command().get_command(None, verb).make_context(verb, arguments).params
    assert (kubeconfig, cluster, options["kube_context"]) == ("x:y z", "", odd)
    assert list(options.get("nodes") or options["pods"]) == [odd if verb == "drain" else f"shop/pods/{odd}"]


def test_no_view_has_a_key_twice():
    keys = [(scope, plugin["shortCut"]) for plugin in PLUGINS.values() for scope in plugin["scopes"]]
    assert len(keys) == len(set(keys))
