"""A headline never passes if strict mode fails the command."""

import json
from pathlib import Path

import pytest

from tests.support.builders import node, pod
from tests.support.own_formats import catalogue, scenario


@pytest.mark.parametrize(
    "command",
    [
        "explain pod.json",
        "explain pod.json --kubernetes-version 1.36,1.37",
        "preempt pod.json",
        "simulate pod.json",
        "capacity pod.json",
        "drain n1",
        "plan pod.json --catalogue catalogue.json",
        "gate gate.json",
        "sweep sweep.json",
    ],
)
def test_headline_agrees_with_exit_code(run, in_tmp_path, command):
    gate = scenario({"schedulable": "all"}, manifests=["pod.json"])
    exported_node = node("n2", memory="8148236Ki")
    files = {
        "nodes": {"apiVersion": "v1", "kind": "List", "items": [node("n1"), exported_node]},
        "pod": pod("web", cpu="1"),
        "catalogue": catalogue("n1", "small"),
        "gate": gate,
        "sweep": {**gate, "kind": "Sweep", "axes": [{"loseNodes": "*"}]},
    }
    for name, data in files.items():
        Path(f"{name}.json").write_text(json.dumps(data))
    arguments = [*command.split(), "-c", "nodes.json", "--strict-caveats"]

    strict = run(*arguments)
    allowed = run(*arguments, "--allow-caveat", "no-pods")

    assert (strict.code, strict.out.split()[:3]) == (2, ["!", "Cannot", "tell"])
    assert (allowed.code, allowed.out[0]) == (0, "✓")
    if command.startswith("gate"):
        junit = [run(*arguments, "-o", "junit", *flags).out for flags in ([], ["--allow-caveat", "no-pods"])]
        assert ["<error " in text for text in junit] == [True, False]
