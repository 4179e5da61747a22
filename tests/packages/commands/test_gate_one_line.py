"""`gate` takes manifests as arguments, and expectations about capacity as options."""

import json
import os
from pathlib import Path

import pytest

from tests.support import cli
from tests.support import manifests as m
from tests.support.cases import web
from tests.support.check_clusters import app
from tests.support.input_files import write_list
from tests.support.own_formats import scenario

CLUSTER = [m.node("a1"), m.node("b1", "b"), *app("api", "a1"), m.manifest("v1", "Namespace", "shop")]
RELEASE = json.dumps(web(2, 2500))
SCENARIO = scenario({"survives": {"nodes": 1}})
DEFAULTS = {"schedulable", "no-preemption", "no-unread"}


@pytest.fixture
def gate(run, in_tmp_path):
    write_list("cluster.json", CLUSTER)
    Path("release").mkdir()
    Path("release/web.json").write_text(RELEASE)
    Path("scenario.json").write_text(json.dumps(SCENARIO))
    return lambda line, **options: run("gate", *line.split(), "-c", "cluster.json", "--no-fixes", **options)


def rules(done):
    return {item["rule"] for item in json.loads(done.out)["scenarios"][0]["expectations"]}


@pytest.mark.slow
@pytest.mark.parametrize("path", ["-", "release/web.json", "release", "release -R"])
def test_argument_means_the_same_as_filename(gate, path):
    options = "--survive nodes=1 --max-utilization cpu=80% -o json"

    positional, named = (gate(f"{flag} {path} {options}", stdin=RELEASE.encode()) for flag in ("", "-f"))

    assert positional == named
    assert positional.code == 1
    assert rules(positional) >= DEFAULTS | {"survives", "max-utilization"}


@pytest.mark.parametrize(
    ("text", "other"), [(RELEASE, "scenario.json"), (json.dumps(SCENARIO), "release")], ids=["release", "scenario"]
)
def test_pipe_is_read_once(gate, text, other):
    reader, writer = os.pipe()
    os.write(writer, text.encode())
    os.close(writer)
    with os.fdopen(reader):
        assert gate(f"/dev/fd/{reader} {other}").code == 1


MISTYPED = {
    "kind": json.dumps(SCENARIO | {"kind": "Senario"}),
    "group": json.dumps(SCENARIO | {"apiVersion": "kshedctl.dev/v1alpha1"}),
    "both": json.dumps(SCENARIO | {"apiVersion": "example.com/v1", "kind": "Gate"}),
    "under spec": "{apiVersion: kshedctl.dev/v1, kind: Scenario, metadata: {name: a}, spec: {expectations: {}}}",
    "no header": "expectations: {survives: {nodes: 1}}",
    "no key either": "survives: {nodes: 1}",
    "syntax": "apiVersion: kschedctl.dev/v1alpha1\nkind: [",
    "among manifests": f"{RELEASE}\n{json.dumps(SCENARIO)}",
    "empty": "",
}


@pytest.mark.parametrize("name", MISTYPED)
@pytest.mark.parametrize("others", ["release", "release --base release"])
def test_mistyped_scenario_is_an_error(gate, name, others):
    Path("typo.yaml").write_text(MISTYPED[name])

    assert gate(f"typo.yaml {others}").code == 2


@pytest.mark.parametrize("kind", ["Scenario", "Senario"])
def test_scenario_in_a_directory_is_not_skipped(gate, kind):
    Path("release/scenario.json").write_text(json.dumps(SCENARIO | {"kind": kind}))

    assert gate("release").code == 2


@pytest.mark.parametrize(
    ("options", "hint"),
    [
        *((f"--max-utilization {value}", "cpu=80%") for value in ("80", "cpu=0.8", "cpu=101%", "cpu=nan%", "=8%")),
        ("--max-utilization memroy=80%", "memory"),
        ("--survive nodes=0", "nodes=N"),
        ("--survive today", "--base"),
        ("--except-pinned", "--survive"),
        ("scenario.json --survive zones=1 --except-pinned", "exceptPinned"),
    ],
)
def test_bad_value_is_an_error_with_a_hint(gate, options, hint):
    done = gate(f"release {options} -q")

    assert done.code == 2
    assert hint in done.err


@pytest.mark.usefixtures("certain_answers")
def test_options_add_to_a_scenario(gate):
    done = gate("scenario.json --survive zones=1 --max-utilization cpu=80% -o json")

    expectations = json.loads(done.out)["scenarios"][0]["expectations"]
    assert done.code == 0
    assert [item["rule"] for item in expectations] == ["max-utilization", "survives", "survives"]


@pytest.mark.usefixtures("in_tmp_path")
def test_new_failure_does_not_make_that_of_another_pool_worse():
    pinned = {"nodeSelector": {"pool": "batch"}, "tolerations": [{"operator": "Exists"}]}
    cluster = [*CLUSTER, m.node("c1", tainted=True), *app("trainer", "c1", pod=pinned)]

    report = cli.ask_json("gate --survive nodes=1 --no-fixes", cluster, [web(2, 2500)]).report

    findings = [finding for item in report["scenarios"][0]["expectations"] for finding in item["findings"]]
    assert {item["failed"][0]: item["change"] for item in findings} == {"a1": "new", "b1": "new", "c1": "existing"}


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("gate --headroom cpu=20%", "--max-utilization"),
        ("snapshot take -c a", "convert"),
        ("snapshot -f a", "convert"),
    ],
)
def test_option_of_another_command_gets_a_pointer(run, line, hint):
    assert hint in run(*line.split()).err
