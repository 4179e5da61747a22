"""An error in a gate's report never quotes a manifest's value."""

import copy
import json
from pathlib import Path

import pytest
import yaml

from kschedctl import Cluster
from kschedctl.errors import InputErrors, KschedError
from kschedctl.operations.shared.inputs.manifests import read_manifests
from kschedctl.reports.gate.errors import error_text
from tests.support import manifests as m
from tests.support.pull_requests import NODES, app, write

MARK = "zq7Mark"
NUMBER = 73519
TEXTS = [
    *(
        f"apiVersion: v1\nkind: Secret\nstringData:\n  password: {value}\n"
        for value in (
            *(f"{sign}{MARK}" for sign in "*@`%|>[{'\"\t"),
            *(f"!!{tag} {MARK}!" for tag in ("int", "float", "bool", "null", "binary", "timestamp")),
            f"&{MARK} [*{MARK}]",
            f"!{MARK}!a b",
            f"a: {MARK}",
            f'"\\q{MARK}"',
            f"{MARK}\x01",
            f"{{<<: {MARK}}}",
        )
    ),
    f"PASSWORD={MARK}\n",
    f'PASSWORD="a" {MARK} "b"\n',
    f"{NUMBER}\n",
    f"- {MARK}\n",
    f"%{MARK}\n---\na: b\n",
    f'{{"a": {MARK}"}}',
    f'{{"a": "{MARK}',
    f'["{MARK}"]',
    f"Error: {MARK}\n",
    f"apiVersion: v1\nkind: List\nitems: {MARK}\n",
    f"apiVersion: v1\nkind: List\nitems: [{MARK}]\n",
]
TEMPLATE = app("web", env={"A": "b"}, tolerations=[m.POOL_TAINT], **m.zone_spread("web"))["spec"]["template"]
OBJECTS = [
    app("web", env={"A": "b"}),
    m.deployment("web", 1, TEMPLATE["spec"], strategy={"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1}}),
    m.stateful_set("db", 1, m.pod_spec(1), zonal=True, podManagementPolicy="Parallel"),
    m.manifest("batch/v1", "Job", "a", spec={"completions": 1, "completionMode": "Indexed", "template": TEMPLATE}),
    m.manifest("argoproj.io/v1alpha1", "Rollout", "a", spec=app("a")["spec"] | {"strategy": {"canary": {}}}),
    m.manifest("postgresql.cnpg.io/v1", "Cluster", "a", spec={"instances": 1, "storage": {"size": "1Gi"}}),
    m.pdb("web", minAvailable=1),
    m.quota({"cpu": "1"}),
    m.priority_class("a", 1),
]
NAMES = ("apiVersion", "kind", "name", "namespace")


def variants(value, mark):
    """Yield copies with one value replaced. The type and name of an object identify it in every report."""
    yield mark
    for key in value if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else ():
        for variant in () if key in NAMES and isinstance(mark, str) else variants(value[key], mark):
            yield (changed := copy.copy(value), changed.__setitem__(key, variant))[0]


@pytest.fixture
def errors_of(in_tmp_path):
    cluster = Cluster.load(write("nodes.yaml", NODES))

    def errors(text):
        Path("input.yaml").write_text(text)
        try:
            read_manifests(cluster, ["input.yaml"])
        except KschedError as error:
            problems = error.problems if isinstance(error, InputErrors) else [error]
            return [f"{error_text(problem)} {problem.hint}" for problem in problems]
        return []

    return errors


def quoting(errors):
    return sorted({error for error in errors if MARK in error or str(NUMBER) in error})


def test_syntax_errors(errors_of):
    errors = [error for text in TEXTS for error in errors_of(text)]

    assert len(errors) >= len(TEXTS) - 3
    assert quoting(errors) == []


@pytest.mark.parametrize(
    "mark", [MARK, f'a": "{MARK}\n" {MARK}', NUMBER, -NUMBER, NUMBER * 10**15, NUMBER + 0.5, [MARK]]
)
@pytest.mark.parametrize("manifest", OBJECTS, ids=lambda manifest: manifest["kind"])
def test_errors_in_any_field(errors_of, manifest, mark):
    errors = [error for variant in variants(manifest, mark) for error in errors_of(json.dumps(variant))]

    assert errors
    assert quoting(errors) == []


@pytest.mark.parametrize(("head", "base"), [("bad", "good"), ("good", "bad"), ("both", "both")])
def test_no_format_quotes_the_value(run, in_tmp_path, head, base):
    Path("bad").write_text(f"PASSWORD={MARK}\n")
    Path("both").write_text(f"PASSWORD={MARK}\n---\n{yaml.safe_dump(app('web'))}")
    write("good", [app("web")])
    formats = ("markdown", "json", "junit", "sarif", "github", "html")
    outputs = [f"--output-file={name}=out.{name}" for name in formats]
    run("gate", "-c", write("nodes.yaml", NODES), "-f", head, "--base", base, *outputs)

    assert [name for name in formats if MARK in Path(f"out.{name}").read_text()] == []
    assert "expected an object" in Path("out.json").read_text()
